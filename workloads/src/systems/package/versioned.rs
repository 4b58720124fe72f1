//! A built-in system whose nodes run the program of a package. All else is left to that system.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use rafture_checker::samples::Promises;

use super::Package;
use crate::bench::BenchConnection;
use crate::operation::Operation;
use crate::systems::described::Description;
use crate::systems::elections::ElectionEvent;
use crate::systems::timing::{Timing, TimingConfig, TimingLimits};
use crate::systems::{
    AdminCommand, Boxed, Client, Launch, Layout, Leadership, NodeLayout, Route, Sampler, Settings, Status,
    System, SystemOption,
};

pub(crate) struct Versioned {
    pub(crate) system: Box<dyn System>,
    pub(crate) package: Package,
}

macro_rules! forward {
    ($($method:ident $(<$life:lifetime>)? ($($argument:ident: $kind:ty),*) -> $result:ty;)*) => {
        $(fn $method $(<$life>)? (&$($life)? self, $($argument: $kind),*) -> $result {
            self.system.$method($($argument),*)
        })*
    };
}

// A default method would hide what the system can do.
#[deny(clippy::missing_trait_methods)]
impl System for Versioned {
    fn launch(&self, node: usize, layout: &Layout, settings: &Settings) -> Launch {
        Launch { program: self.package.program(), ..self.system.launch(node, layout, settings) }
    }

    fn program(&self) -> Option<PathBuf> {
        (!self.package.recipe.is_java()).then(|| self.package.program())
    }

    fn version(&self) -> Option<String> {
        Some(self.package.title())
    }

    fn missing_requirement(&self) -> Option<String> {
        let missing =
            || format!("{} is not installed (hint: `rafture run` installs it)", self.package.title());
        (!self.package.program().is_file()).then(missing)
    }

    fn set_option(&mut self, name: &str, value: &str) {
        self.system.set_option(name, value);
    }

    forward! {
        as_description() -> Option<Description>;
        name() -> &str;
        summary() -> &'static str;
        status<'a>(node: &'a NodeLayout, timeout: Duration) -> Boxed<'a, Option<Status>>;
        client(layout: Arc<Layout>, route: Route) -> Box<dyn Client>;
        supports(operation: &Operation) -> bool;
        forgets_when_killed() -> bool;
        leadership() -> Leadership;
        accepts_writes(node: usize) -> bool;
        accompany(layout: Arc<Layout>) -> Boxed<'static, ()>;
        before_start<'a>(layout: &'a Layout) -> Boxed<'a, Result<(), String>>;
        wait_for_node<'a>(layout: &'a Layout, node: usize) -> Boxed<'a, ()>;
        start_timeout() -> Duration;
        prepare<'a>(layout: &'a Layout) -> Boxed<'a, Result<(), String>>;
        usual_run() -> &'static str;
        client_command() -> &[String];
        needs_few_clients() -> bool;
        complaint<'a>(node: &'a NodeLayout) -> Boxed<'a, Option<String>>;
        missing_connection(nodes: usize) -> Option<String>;
        takes_program() -> bool;
        restarts_silent_nodes_after() -> Option<Duration>;
        options() -> &'static [SystemOption];
        supports_proxies() -> bool;
        avoided_faults() -> &[String];
        has_strict_disk() -> bool;
        fatal_line(folder: &Path) -> Option<String>;
        admin_commands() -> &'static [AdminCommand];
        administer<'a>(command: AdminCommand, node: usize, layout: &'a Layout) -> Boxed<'a, Result<String, String>>;
        adds_running_nodes() -> bool;
        sampler(layout: Arc<Layout>, node: usize) -> Option<Box<dyn Sampler>>;
        promises() -> Promises;
        election_timeout(asked: Duration) -> Option<Duration>;
        local_reader(layout: Arc<Layout>, node: usize) -> Option<Box<dyn Client>>;
        writes_traces() -> bool;
        has_planted_bugs() -> bool;
        timing_config(timing: &Timing) -> Result<TimingConfig, String>;
        default_timing() -> Option<Timing>;
        timing_limits() -> Option<TimingLimits>;
        election_log(node: &NodeLayout) -> PathBuf;
        election_event(line: &[u8]) -> Option<ElectionEvent>;
        bench_connection<'a>(node: &'a NodeLayout) -> Boxed<'a, Result<Arc<dyn BenchConnection>, String>>;
    }
}
