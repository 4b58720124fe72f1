//! All runs that a night may make: what the system supports and guarantees, within what the campaign file fixes.

use std::collections::BTreeMap;

use rafture_checker::consistency::Consistency;
use rafture_nemesis::fault::FaultSpec;
use rafture_nemesis::fault::steering::{Proof, SITUATIONS, Situation};
use rafture_nemesis::schedule::steered::Tour;
use rafture_reports::campaign::POWER_LOSS;
use rafture_reports::campaign::coverage::{Coverage, Visits};
use rafture_reports::campaign::failures::Example;
use rafture_workloads::systems::described::groups::Outline;
use rafture_workloads::systems::guarantees::{self, GivesUp, Guarantees};
use rafture_workloads::systems::{Leadership, System};
use rafture_workloads::workload;

use super::draw::time;
use super::measure::Measured;
use super::settings::{Settings, key};
use crate::batch::campaign::campaign_file::{Campaign, meaning};
use crate::duration::Span;
use crate::error::Error;
use crate::run::features;
use crate::run::flags::Flag;
use crate::run::{Arguments, FaultList, RunPlan, STORM};

/// The flags that a night chooses.
const DRAWN: &str = "nodes workload option rate concurrency operation-timeout election-timeout heartbeat faults storm files interval \
                     time-limit recovery-time seed crash-images";
pub(super) const CRASH_IMAGES: &str = "crash-images";
/// A system whose usual workload is one of these guarantees less than linearizability. For other systems they add nothing.
const WEAK_WORKLOADS: [&str; 6] = ["g-set", "broadcast", "g-counter", "pn-counter", "at-least-once", "echo"];
/// Each of these faults is possible and fair if the default fault before it is.
const FURTHER_FAULTS: [(&str, &str); 5] = [
    ("loss", "delay"),
    ("loss", "reorder"),
    ("loss", "duplicate"),
    ("loss", "reset"),
    ("membership", "wipe"),
];
/// These faults cause no failover.
const MILD_FAULTS: &str = "delay=20ms,slow-disk=20ms";

pub(super) struct Space {
    pub(super) system: Box<dyn System>,
    /// The run that the file and the usual flags of the system make.
    pub(super) usual: Arguments,
    fixed: Vec<Flag>,
    pub(super) axes: Vec<Vec<Flag>>,
    pub(super) sizes: Vec<usize>,
    /// With the number of their different requests.
    pub(super) workloads: Vec<(String, usize)>,
    /// The first value is the plain one: the default, unless that gives up a guarantee.
    pub(super) options: BTreeMap<String, Vec<String>>,
    pub(super) faults: FaultList,
    /// Whether the night gives crash images to its runs.
    pub(super) has_images: bool,
    guarantees: Guarantees,
}

impl Space {
    pub(super) fn new(campaign: &Campaign) -> Result<Space, Error> {
        let (mut fixed, axes) = campaign.given_flags();
        let listed_faults = fixed.extract_if(.., |flag| flag.name == "faults").last();
        let usual = meaning(&fixed).map_err(Error::Argument)?;
        if fixed.iter().all(|flag| flag.name != "option") {
            // Any `--option` replaces all options in the usual flags of a system.
            let is_typed =
                |option: &String| fixed.iter().any(|flag| *option == format!("{}={}", flag.name, flag.value));
            let options = Vec::from_iter(
                usual.options.iter().filter(|one| !is_typed(one)).map(|one| Flag::new("option", one)),
            );
            fixed.extend(options);
        }
        let system = usual.configured_system()?;
        let (guarantees, faults, (sizes, workloads, options)) =
            (system.profile().guarantees.clone(), FaultList::none(), <_>::default());
        let mut space = Space {
            system,
            usual,
            fixed,
            axes,
            sizes,
            workloads,
            options,
            faults,
            has_images: false,
            guarantees,
        };
        (space.sizes, space.workloads, space.options) =
            (space.possible_sizes(), space.fair_workloads(), space.safe_options());
        space.faults = match &listed_faults {
            Some(list) => list.value.as_str().into(),
            None => space.fair_faults()?,
        };
        // Images have each shape of `crash-point`, at any node.
        space.has_images = (listed_faults.is_none() || space.has_open("crash-point"))
            && !space.is_given(CRASH_IMAGES)
            && space
                .plan(&space.plain().with(CRASH_IMAGES, "1s"))
                .is_ok_and(|(plan, _)| plan.arguments.can_take_images());
        Ok(space)
    }

    /// Whether the campaign file decides a flag.
    pub(super) fn is_given(&self, name: &str) -> bool {
        self.fixed.iter().chain(self.axes.iter().flatten()).any(|flag| key(&flag.name, &flag.value) == name)
    }

    fn possible_sizes(&self) -> Vec<usize> {
        match &self.guarantees.cluster_sizes[..] {
            _ if self.is_given("nodes") || self.usual.nodes == 1 => vec![self.usual.nodes],
            [] => (1..=7)
                .filter(|&nodes| {
                    nodes == 1
                        || self.system.described().and_then(|one| one.missing_connection(nodes)).is_none()
                })
                .collect(),
            sizes => sizes.to_vec(),
        }
    }

    fn fair_workloads(&self) -> Vec<(String, usize)> {
        let usual = &self.usual;
        let is_special = WEAK_WORKLOADS.contains(&&*usual.workload)
            || usual.model.is_some()
            || usual.system.is_maelstrom();
        let only = (self.is_given("workload") || is_special)
            .then_some(&*usual.workload)
            .or(self.guarantees.workload.as_deref());
        let consistency: Option<Consistency> = usual.consistency.as_ref().and_then(|name| name.parse().ok());
        let fits = |name: &str| {
            // An own workload has its own checker.
            workload::find(name).map_or(true, |one| consistency.is_none_or(|asked| asked.fits(one.model())))
        };
        let mut all = guarantees::workloads_by_variety(&*self.system);
        all.retain(|(name, _)| only.is_none() && !WEAK_WORKLOADS.contains(&&**name) && fits(name));
        if all.is_empty() {
            return vec![(only.unwrap_or(&usual.workload).to_owned(), 1)];
        }
        // The first one is that of the plain run.
        all.sort_by_key(|(name, _)| !usual.workload.split(',').any(|part| part == *name));
        all
    }

    fn safe_options(&self) -> BTreeMap<String, Vec<String>> {
        let open = self
            .system
            .profile()
            .options
            .iter()
            .filter(|option| !self.is_given(&format!("option {}", option.name)));
        let safe = open.filter_map(|option| {
            let loss =
                |value: &String| self.guarantees.options.get(&format!("{}={value}", option.name)).copied();
            let mut values = option.values.to_vec();
            values.retain(|value| loss(value) != Some(GivesUp::Consistency));
            values.sort_by_key(loss);
            (!values.is_empty()).then(|| (option.name.clone(), values))
        });
        safe.collect()
    }

    /// The default faults of a long run are those that this machine allows, and that the system should survive.
    fn fair_faults(&self) -> Result<FaultList, Error> {
        let long = meaning(&self.flags(&self.plain())).map_err(Error::Argument)?;
        let time_limit = Some(Span(std::time::Duration::from_secs(120)));
        let chosen =
            RunPlan::new(&Arguments { faults: None, time_limit, upgrade_to: None, ..long })?.arguments.faults;
        let mut all = Vec::from_iter(chosen.iter().flat_map(|list| list.iter()).map(|fault| fault.spec));
        for (known, further) in FURTHER_FAULTS {
            all.extend(all.contains(&FaultSpec::recorded(known)).then(|| FaultSpec::recorded(further)));
        }
        if self.guarantees.lacks_safe_failover {
            let mild = FaultList::from(MILD_FAULTS);
            all = mild
                .iter()
                .map(|fault| fault.spec)
                .filter(|mild| all.contains(&FaultSpec::of(mild.kind)))
                .collect();
        }
        let is_avoided = |fault| {
            features::of_fault(fault).iter().any(|name| self.system.profile().avoided_faults.contains(name))
        };
        let all = all.into_iter().map(|fault| {
            if fault.is("crash-point") && is_avoided(fault) { features::killing_crash_point() } else { fault }
        });
        let mut all = Vec::from_iter(all.filter(|&fault| !is_avoided(fault)));
        // A system that keeps its writes in a power loss must not acknowledge those that its disk has refused.
        let io_error = FaultSpec::recorded("io-error");
        if all.iter().any(|fault| fault.is(POWER_LOSS)) && !all.contains(&io_error) && !is_avoided(io_error) {
            all.push(io_error);
        }
        Ok(all.into_iter().collect())
    }

    /// The faults of the night, with the partition of the clients that situations use.
    pub(super) fn storm_faults(&self) -> Vec<FaultSpec> {
        // Lossy links need the same network namespaces.
        let clients = Some(FaultSpec::recorded("partition:clients"))
            .filter(|clients| self.faults.has("loss") && self.has_open("partition") && !self.avoids(clients));
        self.faults.iter().map(|fault| fault.spec).chain(clients).collect()
    }

    /// The `--interval` of a storm. A plan cannot tell the usual one from none, and would then time the faults by the election timeout.
    pub(super) fn pace(&self, measured: &Measured) -> Span {
        let pace = time(measured.pace_s());
        if pace.0 == self.usual.interval.0 { time(measured.pace_s() + 0.1) } else { pace }
    }

    /// The situations for which a storm has the nodes and the faults, each with its possible sequences.
    pub(super) fn situations_for(&self, storm: &Settings) -> Vec<(Situation, Vec<usize>)> {
        let Ok((plan, _)) = self.plan(storm) else { return Vec::new() };
        let (outline, list) = (
            Outline::of(&*self.system, plan.arguments.nodes),
            Vec::from_iter(storm.faults().iter().map(|one| one.spec)),
        );
        let tour = Tour::within_storm(
            &list,
            features::avoided(&*self.system),
            outline.parts,
            self.usual.interval.0,
            0,
        );
        let Some(tour) = tour.ok().filter(|_| plan.arguments.storm && !self.is_given("faults")) else {
            return Vec::new();
        };
        let is_possible = |one: &Situation| {
            one.lack(outline.kinds.len(), outline.groups()).is_none()
                && (one.proof() != Some(Proof::NewLogFile) || plan.may_fill_log(&*self.system))
        };
        let possible = SITUATIONS.iter().copied().filter(is_possible).map(|one| (one, tour.choices(one)));
        // The parts of a cluster are often tested one by one, so the situations between them come first.
        let (of_parts, others): (Vec<_>, Vec<_>) = possible
            .filter(|(_, choices)| !choices.is_empty())
            .partition(|(one, _)| one.lack(0, 0).is_some());
        [of_parts, others].concat()
    }

    /// Whether the night may use this kind of fault with any shape, strength and target.
    pub(super) fn has_open(&self, kind: &str) -> bool {
        self.faults.contains(&FaultSpec::recorded(kind).into())
    }

    /// Whether the system avoids a fault that the night would choose by itself.
    pub(super) fn avoids(&self, fault: &FaultSpec) -> bool {
        features::avoided(&*self.system)
            .iter()
            .any(|one| (one.shape.is_some() || one.target.is_some()) && one.covers(fault))
    }

    /// `option` is `NAME=VALUE`.
    pub(super) fn gives_up_durability(&self, option: &str) -> bool {
        self.guarantees.options.get(option) == Some(&GivesUp::Durability)
    }

    pub(super) fn knows_leader(&self) -> bool {
        self.system.profile().leadership == Leadership::Reported
    }

    pub(super) fn plain_size(&self) -> usize {
        *self.sizes.iter().min_by_key(|nodes| nodes.abs_diff(3)).expect("there is a size")
    }

    /// The simplest run: about three nodes, the usual workload, plain options, and no faults.
    pub(super) fn plain(&self) -> Settings {
        let plain = Settings::default()
            .with_nodes(self.plain_size())
            .with("workload", &self.workloads[0].0)
            .with("recovery-time", "1s");
        let plain = self.axes.iter().fold(plain, |plain, axis| plain.with(&axis[0].name, &axis[0].value));
        self.with_plain_options(plain).with_faults(FaultList::none())
    }

    pub(super) fn with_plain_options(&self, settings: Settings) -> Settings {
        self.options
            .iter()
            .fold(settings, |all, (name, values)| all.with("option", format!("{name}={}", values[0])))
    }

    /// The options that differ from the plain ones, each with its plain value.
    pub(super) fn changed_options(&self, settings: &Settings) -> Vec<(String, String)> {
        let pairs = self.options.iter().filter_map(|(name, values)| {
            Some((settings.get(&format!("option {name}"))?.to_owned(), format!("{name}={}", values[0])))
        });
        pairs.filter(|(value, plain)| value != plain).collect()
    }

    /// The choices of a stored run. Its program and its other flags are those of an earlier night.
    pub(super) fn settings_of(&self, example: &Example) -> Settings {
        let is_chosen = |name: &str| {
            DRAWN.split(' ').any(|one| one == name) || self.axes.iter().any(|axis| axis[0].name == name)
        };
        // A stored run leaves out what is usual.
        let mut settings =
            Settings::default().with_nodes(self.usual.nodes).with("workload", &self.usual.workload);
        settings.faults.clone_from(&self.usual.faults);
        for option in
            self.system.profile().options.iter().filter(|option| self.options.contains_key(&option.name))
        {
            settings.set("option", format!("{}={}", option.name, option.values[0]));
        }
        example
            .flags
            .iter()
            .filter(|(name, _)| is_chosen(name))
            .for_each(|(name, value)| settings.set(name, value));
        settings
    }

    fn flags(&self, settings: &Settings) -> Vec<Flag> {
        let is_fixed = |name: &str| self.fixed.iter().any(|flag| key(&flag.name, &flag.value) == name);
        let is_default = |value: &str| {
            self.system.profile().options.iter().any(|one| value == format!("{}={}", one.name, one.values[0]))
        };
        // After a crash, a run would only wait for a dead cluster.
        let all = settings
            .clone()
            .with("fail-fast", settings.get("fail-fast").unwrap_or("true"))
            .texts()
            .into_iter();
        let chosen = all.filter(|(name, value)| !is_fixed(name) && !is_default(value));
        let chosen = chosen.map(|(name, value)| Flag::new(name.split(' ').next().unwrap_or_default(), value));
        self.fixed.iter().cloned().chain(chosen).collect()
    }

    /// The plan for these settings, and the flags that have an effect on it. An error says why the night must not make it.
    pub(super) fn plan(&self, settings: &Settings) -> Result<(RunPlan, Vec<Flag>), Error> {
        let mut flags = self.flags(settings);
        if !settings.faults().iter().any(|fault| fault.spec.is("upgrade")) {
            flags.retain(|flag| flag.name != "upgrade-to");
        }
        let plan = RunPlan::new(&meaning(&flags).map_err(Error::Argument)?)?;
        flags.retain(|flag| plan.ignores(flag, &*self.system).is_none());
        let loses_durability = features::gives_up_durability(&plan.arguments, &*self.system);
        let is_unfair = loses_durability
            && plan.schedule.injected().any(|fault| features::needs_durability(fault.into()));
        match is_unfair {
            true => Err(Error::Argument(
                "the system does not guarantee to survive these faults with these options".into(),
            )),
            false => Ok((plan, flags)),
        }
    }

    /// All that the night can reach.
    pub(super) fn possible(&self) -> Coverage {
        let sizes =
            self.sizes.iter().filter(|_| !self.is_given("nodes")).map(|nodes| format!("nodes={nodes}"));
        let workloads = self
            .workloads
            .iter()
            .filter(|_| !self.is_given("workload"))
            .map(|(name, _)| format!("workload={name}"));
        let options = self.system.profile().options.iter().flat_map(|option| {
            let values = self
                .options
                .get(&option.name)
                .into_iter()
                .flatten()
                .filter(|value| **value != option.values[0]);
            values.map(|value| format!("{}={value}", option.name))
        });
        let mut possible = Coverage::default();
        possible.settings.extend(sizes.chain(workloads).chain(options).map(|setting| (setting, 0)));
        possible
            .faults
            .extend(self.faults.iter().map(|fault| (fault.spec.kind.to_string(), BTreeMap::new())));
        let nodes = self.sizes.iter().copied().max().unwrap_or(1);
        let faults = self.storm_faults().into_iter().filter(|spec| spec.check(nodes).is_ok());
        let largest = self
            .plain()
            .with_nodes(nodes)
            .with_faults(faults.collect())
            .with(STORM, true)
            .with("time-limit", "1s");
        let situations = self.situations_for(&largest).into_iter();
        possible.situations.extend(situations.map(|(one, _)| (one.name.into(), Visits::none(one.what))));
        possible
    }
}
