//! The run that both builds make: the smallest one that is known for a failure, or else one that takes the leader away again and again.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use rafture_reports::RunFolder;
use rafture_reports::comparison::Repeats;
use rafture_reports::migrate::OldName;
use rafture_reports::results::violations::Violation;
use rafture_workloads::systems::Leadership;

use super::answer::Reference;
use super::builds::changed;
use super::observe;
use crate::batch::campaign::{campaign_file, night_of};
use crate::batch::journal::{read_json, write_json};
use crate::error::{Error, require};
use crate::run::flags::{self, Flag};
use crate::run::history::read_history;
use crate::run::{Arguments, DESCRIPTION_FILE, KEEP_GOING, RunPlan, SCHEDULE_FILE, SHRUNK_FILE, description};

/// In the folder of a failed run: how often each recipe has repeated its failure.
const REPEATS_FILE: &str = "repeats.json";
/// Operations per second, unless the system has a usual rate. Several clusters must fit on a machine without slowing each other.
const RATE: f64 = 50.0;
const FAULTS: [&str; 3] = ["kill", "pause", "partition:isolate"];
/// How often a run has each fault. The statistics need many runs, so each is short.
const ROUNDS: usize = 2;
/// The time before the first fault, in which the latency is measured.
const CALM_MS: u128 = 2000;
/// The time between a recovery and the next fault.
const REST_MS: u128 = 300;

/// The failure of a stored run.
pub(super) struct StoredFailure {
    pub(super) signature: String,
    /// The checker that has found it.
    pub(super) check: String,
    /// Set if a new run may give it another signature.
    pub(super) old_name: Option<OldName>,
    pub(super) reference: Reference,
    pub(super) recipe: Arguments,
    /// How often the recipe has failed on builds with the bug.
    pub(super) known: Repeats,
    /// It has the [`StoredFailure::known`] rates.
    pub(super) file: PathBuf,
}

/// The system of a stored run. If the run is from another checkout, its description may have another path here.
fn system_here(stored: &Arguments, run: &Path, typed: &[Flag]) -> Result<String, Error> {
    let (name, file) = (stored.system.to_string(), stored.system.without_version());
    let Ok(text) = std::fs::read_to_string(run.join(DESCRIPTION_FILE)) else { return Ok(name) };
    if description(stored).is_some() {
        return Ok(name);
    }
    let mut ends = std::iter::successors(Some(file), |path| Some(path.split_once('/')?.1));
    let same = ends.find(|end| crate::run::read_text(Path::new(end), "").is_ok_and(|here| here == text));
    let given = typed.iter().find(|flag| flag.name == "system").map(|flag| flag.value.clone());
    given.or(same.map(|end| name.replacen(file, end, 1))).ok_or_else(|| {
        Error::Argument(format!("the run has used `{file}`, which does not exist here (hint: --system names that description in this checkout)"))
    })
}

impl StoredFailure {
    /// The `typed` flags replace those of the recipe.
    pub(super) fn read(run: &Path, signature: Option<&str>, typed: &[Flag]) -> Result<StoredFailure, Error> {
        let folder = RunFolder::open(run)?;
        let (path, results) = (folder.path(), folder.results()?);
        let faults = folder.faults()?;
        let violations = results.violations();
        let all = Vec::from_iter(violations.iter().map(Violation::signature));
        let (shown, verdict) = (run.display(), results.verdict);
        require(
            !all.is_empty(),
            &format!(
                "the run `{shown}` is {verdict}, and has no violation (hint: leave it out to compare recovery times)"
            ),
        )?;
        // A night adds the line to the signature of a crash if another of its runs has crashed elsewhere.
        let wanted = signature.unwrap_or(&all[0]);
        let Some(found) = violations.into_iter().find(|one| one.has_signature(wanted)) else {
            let message = format!("the run `{shown}` has no `{wanted}` (hint: it has {})", all.join(", "));
            return Err(Error::Argument(message));
        };
        let (old_name, signature, check) = (OldName::of(&results, &found), found.signature(), found.check);
        // The history only adds to what is known of the old build, and it may have been deleted.
        let service = read_history(&path.join("history.jsonl"))
            .map(|history| observe::service(&results, &history, &faults));
        let reference =
            Reference { signatures: all.iter().cloned().collect(), service: service.unwrap_or_default() };

        let mut own = RunPlan::read(&folder)?.arguments;
        own.system = system_here(&own, path, typed)?.as_str().into();
        let shrunk = night_of(path, &results)
            .and_then(|night| night.shrunk(wanted, &format!("{}/{}", results.name, results.run)));
        let (recipe, known) = match shrunk {
            Some(shrunk) => {
                let flag = |(name, value): &(String, String)| {
                    Flag::new(name, if name == "system" { &*own.system } else { value })
                };
                let flags = Vec::from_iter(shrunk.example.flags.iter().map(flag));
                (campaign_file::meaning(&flags).map_err(Error::Argument)?, shrunk.repeats())
            }
            None if signature == all[0] && path.join(SHRUNK_FILE).exists() => {
                (own.with_schedule(&path.join(SHRUNK_FILE)), Repeats::default())
            }
            None if own.schedule_file.is_some() => {
                (own.with_schedule(&path.join(SCHEDULE_FILE)), Repeats::default())
            }
            None => (own, Repeats::default()),
        };
        // A run may have been copied out of its store.
        let store = path.parent().filter(|runs| runs.ends_with(&results.name)).and_then(Path::parent);
        let store = store.map_or_else(|| Arguments::default().store, Path::to_owned);
        let name = Some(results.name);
        let recipe =
            Arguments { store, name, exact: false, disturb: None, with: Vec::new(), kernel: None, ..recipe };
        let mut failure = StoredFailure {
            signature,
            check,
            old_name,
            reference,
            recipe,
            known,
            file: path.join(REPEATS_FILE),
        };
        let usual_key = failure.key();
        failure.recipe = changed(&failure.recipe, typed)?;
        let of_night = (failure.key() == usual_key).then_some(known);
        failure.known = failure.stored()?.remove(&failure.key()).or(of_night).unwrap_or_default();
        Ok(failure)
    }

    /// Adds the runs of one build to what is known, if that build has the bug.
    pub(super) fn remember(&self, more: Repeats) {
        let add = |mut all: BTreeMap<_, _>| {
            all.insert(self.key(), self.known.plus(more));
            write_json(&self.file, &all)
        };
        if more.failed > 0
            && let Err(error) = self.stored().and_then(add)
        {
            tracing::warn!("warning: `--bisect` will not know how often the failure repeats: {error}");
        }
    }

    fn stored(&self) -> Result<BTreeMap<String, Repeats>, Error> {
        let all: BTreeMap<String, Repeats> =
            if self.file.exists() { read_json(&self.file)? } else { BTreeMap::new() };
        Ok(all.into_iter().map(|(key, repeats)| (in_order(&key), repeats)).collect())
    }

    /// A rate holds only for one signature and one recipe.
    fn key(&self) -> String {
        let mut flags = flags::of(&self.recipe);
        flags.retain(|flag| !["store", "name", "keep", "label"].contains(&&*flag.name));
        in_order(&format!("{} {}", self.signature, flags::words(&flags).join(" ")))
    }
}

/// A key of `repeats.json` with its flags in alphabetical order. Their order means nothing.
fn in_order(key: &str) -> String {
    let mut words = Vec::from_iter(key.split(" --"));
    words[1..].sort_unstable();
    words.join(" --")
}

/// A small cluster of `system` at a fixed rate, as far as the `typed` flags leave that open.
pub(super) fn light_run(system: Option<&Flag>, typed: &[Flag]) -> Result<Arguments, Error> {
    let usual = campaign_file::meaning(system.cloned().as_slice()).map_err(Error::Argument)?;
    let system = usual.configured_system()?;
    let sizes = system.profile().guarantees.cluster_sizes.clone();
    let mut light = vec![
        Flag::new("rate", usual.rate.unwrap_or(RATE)),
        Flag::new("recovery-time", "300ms"),
        Flag::new(KEEP_GOING, "on"),
    ];
    if !system.profile().usual_run.contains("--nodes") {
        light.push(Flag::new("nodes", sizes.into_iter().filter(|&nodes| nodes >= 3).min().unwrap_or(3)));
    }
    changed(&changed(&usual, &light)?, typed)
}

/// The text of a schedule in which each fault lasts until the clients write again. `None` if the user has chosen the faults.
pub(super) fn failovers(sides: &[Arguments; 2], typed: &[Flag]) -> Result<Option<String>, Error> {
    let has = |names: &[&str]| typed.iter().any(|flag| names.contains(&&*flag.name));
    if has(&["faults", "schedule", "storm"]) {
        return Ok(None);
    }
    require(
        !has(&["time-limit", "interval", "files"]),
        "`--time-limit`, `--interval` and `--files` need `--faults` here (hint: --time-budget limits the comparison)",
    )?;
    let system = sides[1].configured_system()?;
    let is_fair = |fault: &&str| {
        let is_avoided = system
            .profile()
            .avoided_faults
            .iter()
            .any(|avoided| format!("{fault}@leader").starts_with(avoided));
        !(is_avoided || *fault == "kill" && system.profile().forgets_when_killed)
    };
    let faults = Vec::from_iter(FAULTS.into_iter().filter(is_fair)).repeat(ROUNDS);
    let fails_over = RunPlan::new(&sides[1])?.topology().tolerated_failures() > 0
        && !faults.is_empty()
        && !system.profile().guarantees.lacks_safe_failover;
    require(
        fails_over,
        "this cluster cannot replace its leader (hint: --nodes 3, or `--faults none` to compare only the latency)",
    )?;
    let target = if matches!(system.profile().leadership, Leadership::Unknown(_)) { "one" } else { "leader" };
    // A wait ends early, so its limit can be generous.
    let wait_ms = 2 * sides[1].longest_outage().as_millis();
    let (mut text, mut at_ms) = (String::from("fault = [\n"), CALM_MS);
    for fault in faults {
        // A few answers may be under way when the fault begins.
        for (entry, after_ms) in
            [(&*format!("{fault}@{target}"), 0), ("wait:writes=4ops", 0), ("wait:recovery", wait_ms + 1)]
        {
            text += &format!(
                "    {{ fault = \"{entry}\", at = \"{}ms\", for = \"{wait_ms}ms\" }},\n",
                at_ms + after_ms
            );
        }
        at_ms += 2 * wait_ms + REST_MS;
    }
    Ok(Some(format!("{text}]\nend.at = \"{at_ms}ms\"\n")))
}
