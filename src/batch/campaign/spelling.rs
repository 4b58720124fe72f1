//! Finds the lines of known failures that can never accept anything, because a name in them does not exist.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

use rafture_nemesis::fault::{self, FaultKind};
use rafture_nemesis::toml_file;
use rafture_reports::campaign::failures::Accepted;
use rafture_reports::campaign::{Feature, names};
use rafture_workloads::systems::package;
use rafture_workloads::workload;
use walkdir::WalkDir;

use crate::run::features;

/// Descriptions are sought this many folders below the current one.
const DEPTH_MAX: usize = 2;
/// The hint for a wrong size of a cluster.
const NODES: &str = "a number, as in `nodes=3`";

/// Returns the names that the user's descriptions define in a table, such as `faults`.
type Described<'a> = &'a dyn Fn(&str) -> BTreeSet<String>;

/// One warning for each wrong name in a line.
pub(super) fn warnings(line: &Accepted, described: Described<'_>) -> Vec<String> {
    // The checker of an own workload chooses its names freely.
    let is_own = || line.signature.starts_with("history/") && !described("workloads").is_empty();
    let signature =
        nearest(&line.signature, names::candidates(&line.signature)).filter(|_| !is_own()).map(|right| {
            format!("no failure can have the signature `{}` (hint: the nearest is `{right}`)", line.signature)
        });
    signature.into_iter().chain(line.with.iter().filter_map(|one| of_feature(one, described))).collect()
}

/// Each system has other options, so any other `NAME=VALUE` can exist.
fn of_feature(feature: &Feature, described: Described<'_>) -> Option<String> {
    let word = feature.to_string();
    let hint = match feature {
        Feature::Workload(name) => {
            let own = workload::all().into_iter().map(|one| one.name().to_owned());
            let others = workload::OTHER_NAMES.iter().map(|(other, _)| (*other).to_owned());
            format!(
                "the nearest is `workload={}`",
                nearest(name, own.chain(others).chain(described("workloads")).collect())?
            )
        }
        Feature::Nodes(1..) => return None,
        Feature::Nodes(0) => NODES.into(),
        Feature::Option(name, _) if name == "nodes" => NODES.into(),
        Feature::System(name) if package::split(name).0 == name => return None,
        Feature::System(name) => format!("leave out the version: `system={}`", package::split(name).0),
        Feature::Option(name, _) if !name.contains([':', '@']) => return None,
        Feature::Option(..) | Feature::Fault(_) => {
            let kind = features::name(&word);
            let built_in = fault::kinds().map(|kind| kind.to_string());
            let right = kind
                .parse::<FaultKind>()
                .err()
                .and_then(|_| nearest(kind, built_in.chain(described("faults")).collect()));
            match right {
                Some(right) => {
                    format!("the nearest fault is `{right}`; no description in this folder defines `{kind}`")
                }
                None if kind == word => return None,
                None => format!("only the kind of a fault counts: `{kind}`"),
            }
        }
    };
    Some(format!("no run can have `{feature}` (hint: {hint})"))
}

/// `None` if `text` is among `all`.
fn nearest(text: &str, all: Vec<String>) -> Option<String> {
    // A right name below a wrong kind is nearer than any open name below a similar kind.
    let name = |signature: &str| signature.rsplit('/').next().map(str::to_owned);
    let (fixed, is_right) = (names::fixed(), all.iter().any(|one| one == text));
    let distance = |one: &String| {
        (!(fixed.contains(one) && name(one) == name(text)), strsim::damerau_levenshtein(text, one))
    };
    all.into_iter().filter(|_| !is_right).min_by_key(distance)
}

/// The names in a table, such as `[faults.NAME]`, of the descriptions in the current folder.
pub(super) fn described(table: &str) -> BTreeSet<String> {
    names_below(Path::new("."), table)
}

fn names_below(folder: &Path, table: &str) -> BTreeSet<String> {
    let mut all = BTreeSet::new();
    let entries = WalkDir::new(folder).follow_links(true).min_depth(1).max_depth(DEPTH_MAX + 1).into_iter();
    let entries = entries.filter_entry(|entry| !entry.is_hidden()).flatten();
    for entry in entries
        .filter(|entry| entry.file_type().is_file() && entry.path().extension() == Some("toml".as_ref()))
    {
        let text = fs::read_to_string(entry.path()).unwrap_or_default();
        let Ok(file) = toml_file::parse(&text) else { continue };
        let names = file.get_ref().get(table).and_then(|names| names.get_ref().as_table());
        all.extend(names.into_iter().flatten().map(|(name, _)| name.get_ref().to_string()));
    }
    all
}

#[cfg(test)]
mod tests {
    use super::*;

    fn warned(line: &str) -> String {
        let mut words = line.split(' ');
        let line = Accepted {
            signature: words.next().expect("a word").into(),
            with: words.collect(),
            reason: "why".into(),
        };
        warnings(&line, &|table| (table == "faults").then(|| "seal".into()).into_iter().collect()).join("\n")
    }

    #[test]
    fn a_wrong_name_gets_the_nearest_right_one() {
        for (line, right) in [
            ("history/lost-write powerloss", "`power-loss`"),
            ("history/lost-write sael", "`seal`"),
            ("history/lost-write kill@all", "`kill`"),
            ("history/lost-write partition:isolate=2s", "`partition`"),
            ("history/lost-write workload=regsiter", "`workload=register`"),
            ("history/lost-write nodes=three", "`nodes=3`"),
            ("history/lost-write system=etcd@3.7.4", "`system=etcd`"),
            ("history/stale-reads", "`history/stale-read`"),
            ("histroy/stale-read", "`history/stale-read`"),
            ("history/G2-item", "`history/g2-item`"),
            ("rule/one-leadre", "`rule/one-leader`"),
            ("rule/catch-up", "`liveness/catch-up`"),
            ("liveness/outages", "`liveness/outage`"),
            ("crahs/index-is-full", "`crash/index-is-full`"),
            ("crash/Index-Is-Full", "`crash/index-is-full`"),
        ] {
            assert!(warned(line).contains(right), "{line}: {}", warned(line));
        }
    }

    #[test]
    fn a_line_that_can_match_gets_no_warning() {
        let open = ["crash/any-words", "start/nodes-7", "checks/anytime-sum", "assertions/it-holds"];
        for signature in names::fixed().iter().map(String::as_str).chain(open) {
            let features = "power-loss seal workload=lin-kv workload=set nodes=1 system=mine.toml fsync=off";
            assert_eq!(warned(&format!("{signature} {features}")), "");
        }
    }

    #[test]
    fn the_faults_of_descriptions_are_found_below_the_current_folder() {
        let folder = tempfile::tempdir().expect("a folder");
        fs::create_dir(folder.path().join("tests")).expect("a folder");
        for (file, text) in
            [("tests/a.toml", "[faults.seal]"), ("night.toml", "faults = 'x'"), ("b.toml", "[")]
        {
            fs::write(folder.path().join(file), text).expect("a file");
        }
        assert_eq!(Vec::from_iter(names_below(folder.path(), "faults")), ["seal"]);
    }
}
