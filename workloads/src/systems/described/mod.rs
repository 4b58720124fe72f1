//! `FILE.toml`: a program that nobody here knows, described by its owner.
//!
//! A module imports only from the rows above it.
//!
//! | module | content |
//! |---|---|
//! | `secrets` | the values that a file takes from the environment |
//! | `file` | the keys, as the file has them |
//! | `plan` | what they mean together, checked once; the command of a node |
//! | `clients` | the clients of workloads, and probes: all other requests to a node |
//! | `health` | whether a node is ready, and whether it leads |
//! | `groups` | the kinds and groups of a running cluster: members, leaders, keys, and when each must serve |
//! | `own` | the workloads that the file defines: their operations and their rules |
//! | `admin` | the steps around the start, and commands such as `snapshot` |
//! | `operator` | what happens to a running cluster: steps after a restart, and faults |
//! | `profile` | its properties, as plain data |
//! | `system` | these capabilities behind the trait `System` |
//! | `kits` | the client processes that `rafture init --client` writes |
//! | `shipped` | the descriptions that come with rafture |
//! | [`smoke_test`] | each part by itself, for `rafture doctor` |

mod admin;
mod clients;
mod file;
pub mod groups;
mod health;
pub mod kits;
pub mod operator;
pub mod own;
mod plan;
mod profile;
mod secrets;
mod shipped;
pub mod smoke_test;
mod system;

use std::path::Path;

use super::Options;
use super::package::{self, Package, Recipe};
pub use plan::Kept;
use plan::Plan;
pub use secrets::Secrets;
pub use shipped::{SHIPPED, Shipped};
pub use system::Described;

/// A description with comments, as `rafture init` writes it.
pub const EXAMPLE: &str = include_str!("example.toml");

/// Whether this value of `--system` names a description: a file, or one that is shipped.
pub fn is_description(system: &str) -> bool {
    let (system, _) = package::split(system);
    let is_toml = system.to_ascii_lowercase().ends_with(".toml");
    is_toml && !system.starts_with("maelstrom:") || Shipped::named(system).is_some()
}

/// Reads a description, and sets these options. It does not check them.
///
/// # Errors
/// What is wrong with the file, and where.
pub(super) fn read(name: &str, options: &Options) -> Result<Described, String> {
    let ((file, _), package) = (package::split(name), Package::named(name)?);
    if let Some(shipped) = Shipped::named(file) {
        return Ok(shipped.described_as(name, package, options));
    }
    if std::fs::metadata(file).is_ok_and(|about| about.len() > FILE_BYTES_MAX) {
        let hint = "hint: a step of `before-node` can copy a large file";
        return Err(format!(
            "`{file}` has more than {} MiB, which is the limit ({hint})",
            FILE_BYTES_MAX >> 20
        ));
    }
    let bytes = std::fs::read(file).map_err(|error| {
        format!("cannot read `{file}`: {error} (hint: `rafture init {file}` writes an example)")
    })?;
    let text = rafture_types::text::decode_with_comments(&bytes)
        .map_err(|error| format!("cannot read `{file}`: {error}"))?;
    let folder = Path::new(file).parent().map(Path::to_owned).unwrap_or_default();
    let plan = Plan::parse_with(&text, &folder, package).map_err(|error| format!("{file}:{error}"))?;
    Ok(Described::new(name, "a program that a file describes", plan, options))
}

/// Parsed TOML takes many times as much memory.
const FILE_BYTES_MAX: u64 = 1 << 20;

/// The `[package]` of a description, or else the first one of a kind that has no version of its own.
pub(super) fn recipe(file: &str) -> Result<Option<Recipe>, String> {
    let file = &read(file, &Options::new())?.plan.file;
    let mut of_kinds =
        file.kinds.0.iter().filter(|(_, kind)| kind.version.is_none()).flat_map(|(_, kind)| &kind.package);
    Ok(file.package.as_ref().or(of_kinds.next()).cloned())
}

/// The packages of the kinds of `NAME@VERSION`.
pub(super) fn packages(system: &str) -> Result<Vec<Package>, String> {
    Ok(read(system, &Options::new())?.plan.packages.clone())
}

#[cfg(test)]
mod tests {
    //! What the tests of the other modules share.

    use std::net::SocketAddr;
    use std::sync::Arc;
    use std::time::Duration;

    use super::*;
    use crate::systems::{Layout, NodeLayout, Settings};

    #[track_caller]
    pub(super) fn described(text: &str) -> Arc<Plan> {
        Arc::new(Plan::parse(text, Path::new("")).expect("a description"))
    }

    /// Nodes that do not run.
    pub(super) fn layout(nodes: u16) -> Layout {
        let address = |port| SocketAddr::from(([127, 0, 0, 1], port));
        let node = |number| NodeLayout {
            name: format!("n{number}"),
            client: address(7000 + number),
            peer: address(8000 + number),
            peers: (8001..=8000 + nodes).map(address).collect(),
            folder: format!("/nodes/n{number}").into(),
            tokens: Arc::default(),
        };
        Layout { nodes: (1..=nodes).map(node).collect() }
    }

    pub(super) fn settings(seed: u64) -> Settings {
        Settings {
            rafture: "rafture".into(),
            election_timeout: (Duration::from_millis(150), Duration::from_millis(300)),
            heartbeat: Duration::from_millis(50),
            seed,
            workload: "register".into(),
            traced: true,
            varies: true,
            has_correct_clocks: true,
            ..Settings::default()
        }
    }
}
