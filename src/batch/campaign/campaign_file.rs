//! The TOML file of a campaign, checked before the first run starts.
//!
//! Each key is a flag of `rafture run`, and its value is parsed like the argument of that flag. So a campaign supports every flag
//! of `run`, with the same error messages. In a campaign of searches, each key is a flag of `rafture sim`.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::time::Duration;

use rafture_nemesis::schedule::file::Position;
use rafture_nemesis::toml_file::{self, Key, Keys, TomlError, Value, whole_number};
use rafture_reports::migrate::campaign_file::{self as old_keys, TABLE};
use rafture_reports::store;
use rafture_simulated_node::adaptor::SELF_CHECKS;
use rafture_workloads::systems;
use toml::de::DeValue;

use super::searches;
use crate::error::Error;
use crate::run::flags::{self, Flag};
use crate::run::{self, Arguments, RunPlan, read_text};
use rafture_runner::run::build::Build;

/// Most runs of one campaign. Its summary is in memory, and people read it.
pub(super) const CELLS_MAX: usize = 100_000;
/// The planted bug of a campaign that names none.
const CANARY_DEFECT: &str = "read-local";
/// Flags of `run` that the campaign sets itself.
const OWN_FLAGS: [&str; 6] = ["store", "name", "seed", "json", "label", "help"];
const TOP_KEYS: [&str; 11] = [
    "name",
    "time-budget",
    "stop-after",
    "jobs",
    "seed",
    "matrix",
    "run",
    "canary",
    "labels",
    TABLE.name,
    "explore",
];

#[derive(Debug, Clone)]
pub(crate) struct Campaign {
    /// The name under which its runs are stored.
    pub(super) name: String,
    pub(super) kind: Kind,
    /// Whether the night draws the flags that the file leaves open.
    pub(super) is_exploring: bool,
    /// Whether it looks for a planted bug in the built-in node.
    pub(super) has_canary: bool,
    /// Whether the file says `canary = false`.
    pub(super) is_canary_off: bool,
    /// No run starts after this time.
    pub(super) time_budget: Option<Duration>,
    /// No run starts after so many failures.
    pub(super) stop_after: Option<usize>,
    /// Number of clusters that run at the same time.
    pub(super) jobs: Option<usize>,
    /// The seed from which the seeds of the runs are made. With it, they are the same every night.
    pub(super) seed: Option<u64>,
    /// Flags that all runs have in common.
    fixed: Vec<Setting>,
    /// For each flag in the matrix, its values.
    axes: Vec<Vec<Setting>>,
    seeds: Seeds,
    /// The planted bug that must be found.
    pub(super) canary: Canary,
    pub(super) labels: BTreeMap<String, String>,
    /// What its runs will warn of.
    warnings: BTreeSet<String>,
    /// The text of the file.
    pub(super) text: String,
}

/// What the runs of a campaign are.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    /// With real processes.
    Runs,
    /// In the simulator.
    Searches,
}

/// A flag of `run` in the file.
#[derive(Debug, Clone)]
struct Setting {
    flag: Flag,
    /// Position of the value in the file, in bytes.
    at: usize,
}

#[derive(Debug, Clone)]
enum Seeds {
    Count(u64),
    List(Vec<u64>),
}

#[derive(Debug, Clone)]
pub(super) struct Canary {
    pub(super) defect: String,
    /// Runs to make before the bug counts as not found.
    pub(super) tries: usize,
    flags: Vec<Flag>,
}

/// One run of the matrix.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Cell {
    /// Its position in the matrix.
    pub(super) index: usize,
    /// The number of its seed, from 1. All combinations get their first run before any gets its second.
    pub(super) round: usize,
    /// Its values in the matrix and the number of its seed. It is the same every night.
    pub(super) title: String,
    pub(super) seed: u64,
    pub(super) system: String,
    /// The arguments of `rafture run`, or of `rafture sim`.
    pub(crate) arguments: Vec<String>,
    /// As in [`crate::run::process::RunProcess`].
    pub(super) is_disposable: bool,
}

/// Reads a campaign file, and installs the versions that it names. So a missing one stops the campaign before its first run.
pub(super) fn read(path: &Path) -> Result<Campaign, Error> {
    let text = read_text(path, "")?;
    let campaign = parse(&text).map_err(|TomlError { at, message }| {
        Error::InvalidFile(path.to_owned(), format!("{}: {message}", Position::of(&text, at)).into())
    })?;
    prepare(campaign)
}

/// The campaign of `--system`. It is a file too, so a night can tell whether it continues the same campaign.
pub(super) fn of_system(system: &str, program: Option<&Path>, options: &[String]) -> Result<Campaign, Error> {
    let name =
        Arguments { system: system.into(), workload: String::new(), ..Arguments::default() }.run_name();
    // A string of JSON is also one of TOML.
    let line = |key: &str, value: &str| format!("{key} = {}\n", serde_json::json!(value));
    let program = program.map(|path| line("run.program", &path.to_string_lossy())).unwrap_or_default();
    let fixed = if options.is_empty() {
        String::new()
    } else {
        format!("run.option = {}\n", serde_json::json!(options))
    };
    let text = format!(
        "{}explore = true\n{}{program}{fixed}",
        line("name", name.trim_end_matches('-')),
        line("run.system", system)
    );
    let campaign = prepare(parse(&text).map_err(|error| Error::Argument(error.message))?)?;
    systems::configured(system, &run::pairs("option", options)?).map_err(Error::Argument)?;
    Ok(campaign)
}

fn prepare(campaign: Campaign) -> Result<Campaign, Error> {
    run::warn(campaign.warnings.clone());
    if campaign.kind == Kind::Runs {
        let runs = campaign.combinations().into_iter().map(|combination| campaign.flags(&combination, 1));
        for flags in runs.chain([campaign.canary.flags(Kind::Runs, 1)]) {
            meaning(&flags).map_err(Error::Argument)?.install()?;
        }
    }
    let flags = campaign.axes.iter().flatten().chain(&campaign.fixed).map(|setting| &setting.flag);
    let has_program = flags.clone().any(|flag| flag.name == "program");
    for Flag { value: name, .. } in flags.filter(|flag| flag.name == "system" && !has_program) {
        if let Some(missing) = systems::named(name).map_err(Error::Argument)?.missing_requirement() {
            return Err(Error::MissingRequirement(format!("`{name}` cannot run here: {missing}")));
        }
    }
    Ok(campaign)
}

/// Parses the text of a campaign file, and checks it.
pub(crate) fn parse(text: &str) -> Result<Campaign, TomlError> {
    let parsed = toml_file::parse(text)?;
    let top = Keys::new(parsed.get_ref(), 0, &TOP_KEYS)?;
    let Some((name, name_at)) = top.name("name")? else {
        return Err(TomlError::new(0, "the campaign has no name (hint: name = \"nightly\")"));
    };
    store::check_name(&name).map_err(|error| TomlError::new(name_at, error))?;
    let keys = [top.entries("matrix")?, top.entries("run")?].concat();
    let has_adaptor = keys.iter().any(|(key, _)| key.get_ref() == searches::ADAPTOR);
    let kind = if has_adaptor { Kind::Searches } else { Kind::Runs };
    let (axes, seeds) = parse_matrix(kind, &top)?;
    let label = |(key, value): (Key<'_>, Value<'_>)| {
        Ok((key.get_ref().to_string(), toml_file::text(value)?.to_owned()))
    };
    let run = top.entries("run")?.into_iter().map(|(key, value)| parse_settings(kind, "run", key, value));
    let fixed: Vec<Vec<Setting>> = run.collect::<Result<_, TomlError>>()?;
    let is_exploring = parse_explore(&top)?;
    let is_canary_off = top.get("canary").is_some_and(is_false);
    let mut campaign = Campaign {
        name,
        kind,
        is_exploring,
        has_canary: !is_canary_off && (!is_exploring || top.get("canary").is_some()),
        is_canary_off,
        time_budget: top.time("time-budget")?.map(Duration::from_millis),
        stop_after: top.get("stop-after").map(as_count).transpose()?,
        jobs: top.get("jobs").map(as_count).transpose()?,
        seed: top.get("seed").map(whole_number).transpose()?,
        fixed: fixed.into_iter().flatten().chain(parse_moved_table(kind, &top)?).collect(),
        axes,
        seeds,
        canary: parse_canary(kind, &top)?,
        labels: top.entries("labels")?.into_iter().map(label).collect::<Result<_, TomlError>>()?,
        warnings: BTreeSet::new(),
        text: text.to_owned(),
    };
    campaign.check().map(|()| campaign)
}

fn parse_explore(top: &Keys<'_>) -> Result<bool, TomlError> {
    let Some(value) = top.get("explore") else { return Ok(false) };
    let DeValue::Boolean(is_exploring) = *value.get_ref() else {
        return Err(toml_file::expected(value, "`true` or `false`"));
    };
    let unfit = [
        ("matrix", "system program faults", "put one value into [run]"),
        ("matrix", "seeds", "`time-budget` ends the night"),
        ("matrix", "adaptor schedule exact hosts", "leave one of them out"),
        ("run", "adaptor schedule exact hosts", "leave one of them out"),
    ];
    for (table, names, hint) in unfit.into_iter().filter(|_| is_exploring) {
        if let Some((key, _)) =
            top.entries(table)?.iter().find(|(key, _)| names.split(' ').any(|name| name == key.get_ref()))
        {
            let message =
                format!("`{}` in [{table}] does not work with `explore` (hint: {hint})", key.get_ref());
            return Err(TomlError::new(key.span().start, message));
        }
    }
    Ok(is_exploring)
}

fn parse_matrix(kind: Kind, top: &Keys<'_>) -> Result<(Vec<Vec<Setting>>, Seeds), TomlError> {
    let mut seeds = Seeds::Count(1);
    let mut axes = Vec::new();
    for (key, value) in top.entries("matrix")? {
        if key.get_ref() == "seeds" {
            seeds = match value.get_ref() {
                DeValue::Array(values) => {
                    Seeds::List(values.iter().map(whole_number).collect::<Result<_, TomlError>>()?)
                }
                _ => Seeds::Count(as_count(value)? as u64),
            };
            continue;
        }
        let DeValue::Array(values) = value.get_ref() else {
            let message =
                format!("`{}` in [matrix] must be a list (hint: put a single value in [run])", key.get_ref());
            return Err(problem(value, &message));
        };
        if values.is_empty() {
            return Err(problem(value, &"the list is empty, so there are no runs"));
        }
        axes.push(
            values.iter().map(|value| parse_setting(kind, key, value)).collect::<Result<_, TomlError>>()?,
        );
    }
    Ok((axes, seeds))
}

/// Parses a key of `table`, which is not the matrix. Only a repeatable flag can have a list there.
fn parse_settings(
    kind: Kind,
    table: &str,
    key: Key<'_>,
    value: Value<'_>,
) -> Result<Vec<Setting>, TomlError> {
    let DeValue::Array(values) = value.get_ref() else {
        return Ok(vec![parse_setting(kind, key, value)?]);
    };
    if !kind.is_repeatable(&flag_name(kind, key)?) {
        let message =
            format!("`{}` in [{table}] must be one value (hint: put a list in [matrix])", key.get_ref());
        return Err(problem(value, &message));
    }
    values.iter().map(|value| parse_setting(kind, key, value)).collect()
}

fn parse_setting(kind: Kind, key: Key<'_>, value: Value<'_>) -> Result<Setting, TomlError> {
    parse_value(kind, &flag_name(kind, key)?, value)
}

/// The name of the flag that a key stands for.
fn flag_name(kind: Kind, key: Key<'_>) -> Result<String, TomlError> {
    let (name, at): (&str, _) = (key.get_ref(), key.span().start);
    if OWN_FLAGS.contains(&name) {
        return Err(TomlError::new(
            at,
            format!("`{name}` is set by the campaign itself (hint: leave it out)"),
        ));
    }
    if kind == Kind::Searches {
        return searches::flag_name(old_keys::key_of_search(name))
            .map(str::to_owned)
            .map_err(|message| TomlError { at, message });
    }
    let (run, name) = (flags::all(), old_keys::key_of_run(name));
    let mut names: Vec<&str> = run.get_arguments().filter_map(clap::Arg::get_long).collect();
    names.retain(|name| !OWN_FLAGS.contains(name));
    if !names.contains(&name) {
        let message = format!("unknown key `{name}` (hint: a flag of `rafture run`: {})", names.join(", "));
        return Err(TomlError { at, message });
    }
    Ok(name.to_owned())
}

fn parse_value(kind: Kind, name: &str, value: Value<'_>) -> Result<Setting, TomlError> {
    let flag = match value.get_ref() {
        DeValue::String(text) => Flag::new(name, text),
        DeValue::Integer(number) => Flag::new(name, number),
        DeValue::Float(number) => Flag::new(name, number),
        DeValue::Boolean(yes) => Flag::new(name, yes),
        _ => return Err(problem(value, &format!("`{name}` must be a string, a number, `true` or `false`"))),
    };
    let alone = std::slice::from_ref(&flag);
    let checked =
        if kind == Kind::Runs { meaning(alone).map(drop) } else { check_run(kind, alone).map(drop) };
    checked.map_err(|message| problem(value, &message))?;
    Ok(Setting { flag, at: toml_file::start(value) })
}

/// Reads [`TABLE`] as the flag in `[run]` that it stands for.
fn parse_moved_table(kind: Kind, top: &Keys<'_>) -> Result<Option<Setting>, TomlError> {
    let Some(table) = top.get(TABLE.name) else { return Ok(None) };
    if kind == Kind::Searches {
        return Err(problem(
            table,
            &format!("searches keep only their findings (hint: leave [{}] out)", TABLE.name),
        ));
    }
    let value = Keys::of_value(table, &[TABLE.key])?.get(TABLE.key);
    let default = Setting { flag: Flag::new(TABLE.flag, TABLE.default), at: toml_file::start(table) };
    value.map_or(Ok(default), |value| parse_value(kind, TABLE.flag, value)).map(Some)
}

fn parse_canary(kind: Kind, top: &Keys<'_>) -> Result<Canary, TomlError> {
    let mut canary = Canary { defect: CANARY_DEFECT.into(), tries: 3, flags: Vec::new() };
    let Some(value) = top.get("canary").filter(|value| !is_false(value)) else { return Ok(canary) };
    if value.get_ref().as_table().is_none() {
        return Err(toml_file::expected(value, "a table, or `false` for no canary"));
    }
    for (key, value) in top.entries("canary")? {
        match &**key.get_ref() {
            "tries" => canary.tries = as_count(value)?,
            "defect" => canary.defect = parse_setting(kind, key, value)?.flag.value,
            _ => canary
                .flags
                .extend(parse_settings(kind, "canary", key, value)?.into_iter().map(|setting| setting.flag)),
        }
    }
    check_run(kind, &canary.flags(kind, 1)).map_err(|message| problem(value, &message))?;
    Ok(canary)
}

impl Canary {
    /// Turns off the oracles that `run` lacks, unless `[canary]` asks for them. A bug that such an oracle finds says nothing about `run`.
    fn limit_to_oracles_of(&mut self, run: &RunPlan) {
        let Ok(own) = meaning(&self.flags) else { return };
        for (name, asked, has_oracle) in [
            (run::SELF_CHECKS, &own.self_checks, run.has_self_checks() || own.audit_disks == Some(true)),
            (run::OBSERVER, &own.observer, run.arguments.has_observer()),
        ] {
            if !has_oracle && asked.is_none() {
                self.flags.push(Flag::new(name, "off"));
            }
        }
    }

    /// Without self-checks, the usual bug shows only at a partitioned leader. The default faults do that too rarely for a short run.
    fn aim_faults(&mut self) {
        let mut aimed = self.clone();
        aimed.flags.push(Flag::new("faults", "partition:isolate@leader"));
        let lacks_self_checks = meaning(&self.flags).is_ok_and(|own| own.wants_self_checks() == Some(false));
        let is_needed = self.defect == CANARY_DEFECT && lacks_self_checks;
        // The run is not possible if `[canary]` has faults of its own, or too few nodes.
        if is_needed && check_run(Kind::Runs, &aimed.flags(Kind::Runs, 1)).is_ok() {
            *self = aimed;
        }
    }

    /// The flags of the run that looks for the bug.
    pub(super) fn flags(&self, kind: Kind, seed: u64) -> Vec<Flag> {
        let mut flags = self.flags.clone();
        let time = if kind == Kind::Runs { "time-limit" } else { "budget" };
        if !flags.iter().any(|flag| flag.name == time) {
            flags.push(Flag::new(time, "20s"));
        }
        // The canary of searches shows that the checks for any library work.
        flags.extend((kind == Kind::Searches).then(|| Flag::new("option", format!("{SELF_CHECKS}=false"))));
        flags.extend([Flag::new("defect", &self.defect), Flag::new("seed", seed)]);
        flags
    }
}

impl Kind {
    fn is_repeatable(self, name: &str) -> bool {
        match self {
            Kind::Runs => flags::is_repeatable(name),
            Kind::Searches => searches::REPEATABLE.contains(&name),
        }
    }

    /// The flags as the arguments of a process.
    pub(super) fn words(self, flags: &[Flag]) -> Vec<String> {
        match self {
            Kind::Runs => flags::words(flags),
            Kind::Searches => searches::words(flags),
        }
    }
}

fn first_line(error: &clap::Error) -> String {
    error.to_string().lines().next().unwrap_or_default().replacen("error: ", "", 1)
}

/// What the flags mean, or the first line of clap's message.
pub(in crate::batch) fn meaning(flags: &[Flag]) -> Result<Arguments, String> {
    flags::meaning(flags).map_err(|error| first_line(&error))
}

/// Checks that a run with these flags is possible. Returns its plan, unless it is a search.
fn check_run(kind: Kind, flags: &[Flag]) -> Result<Option<RunPlan>, String> {
    match kind {
        Kind::Runs => RunPlan::new(&meaning(flags)?).map(Some).map_err(|error| error.to_string()),
        Kind::Searches => searches::check(flags).map(|()| None).map_err(|error| first_line(&error)),
    }
}

impl Campaign {
    /// The flags of `[run]`, and the values of each flag in `[matrix]`.
    pub(super) fn given_flags(&self) -> (Vec<Flag>, Vec<Vec<Flag>>) {
        let flags = |settings: &Vec<Setting>| settings.iter().map(|setting| setting.flag.clone()).collect();
        (flags(&self.fixed), self.axes.iter().map(flags).collect())
    }

    /// A checksum of the descriptions of its systems.
    pub(super) fn descriptions(&self) -> String {
        let flags = self.axes.iter().flatten().chain(&self.fixed).map(|setting| &setting.flag);
        let systems = flags.filter(|flag| flag.name == "system").map(|flag| flag.value.as_str().into());
        let texts =
            systems.filter_map(|system| run::description(&Arguments { system, ..Arguments::default() }));
        format!("{:x}", hash(&String::from_iter(texts)))
    }

    /// A checksum of the servers that it tests. A new rafture may continue a night, so the built-in node does not count.
    pub(super) fn build(&self) -> Result<String, Error> {
        let mut build = Build::default();
        for flags in self.combinations().iter().map(|combination| self.flags(combination, 1)) {
            match flags.iter().find(|flag| flag.name == searches::ADAPTOR) {
                Some(adaptor) => adaptor.value.split(' ').for_each(|word| build.add_file(Path::new(word))),
                None => build.add_run(&meaning(&flags).map_err(Error::Argument)?, Path::new(""))?,
            }
        }
        Ok(build.checksum())
    }

    /// All combinations of the axes. The last axis changes fastest.
    fn combinations(&self) -> Vec<Vec<&Setting>> {
        let mut combinations: Vec<Vec<&Setting>> = vec![Vec::new()];
        for axis in &self.axes {
            let longer = combinations
                .iter()
                .flat_map(|combination| axis.iter().map(|flag| [combination.as_slice(), &[flag]].concat()));
            combinations = longer.collect();
        }
        combinations
    }

    /// The flags of a run of the matrix.
    fn flags(&self, combination: &[&Setting], seed: u64) -> Vec<Flag> {
        let settings = self.fixed.iter().chain(combination.iter().copied());
        settings.map(|setting| setting.flag.clone()).chain([Flag::new("seed", seed)]).collect()
    }

    /// All runs of a night. `base` decides the seeds, unless the file lists them.
    pub(crate) fn cells(&self, base: u64) -> Vec<Cell> {
        let mut cells = Vec::new();
        for (number, combination) in self.combinations().into_iter().enumerate() {
            let seeds: Vec<u64> = match &self.seeds {
                Seeds::List(seeds) => seeds.clone(),
                Seeds::Count(count) => (0..*count).map(|seed| make_seed(base, number as u64, seed)).collect(),
            };
            let flags = self.flags(&combination, 1);
            let adaptor =
                flags.iter().find(|flag| flag.name == searches::ADAPTOR).map(|flag| flag.value.clone());
            let system =
                adaptor.unwrap_or_else(|| meaning(&flags).expect("it was checked").system.to_string());
            for (run, seed) in (1..).zip(seeds) {
                let values = combination.iter().map(|setting| setting.flag.value.clone());
                let title: Vec<String> = values.chain([format!("run {run}")]).collect();
                let (system, arguments) = (system.clone(), self.kind.words(&self.flags(&combination, seed)));
                let (index, title) = (cells.len(), title.join(" · "));
                cells.push(Cell { index, round: run, title, seed, system, arguments, ..Cell::default() });
            }
        }
        cells
    }

    /// Checks that every combination is a possible run. Collects the warnings of these runs, and fits the canary to them.
    fn check(&mut self) -> Result<(), TomlError> {
        for Setting { flag: Flag { name, .. }, at } in &self.fixed {
            if self.axes.iter().any(|axis| axis[0].flag.name == *name) && !self.kind.is_repeatable(name) {
                return Err(TomlError::new(
                    *at,
                    format!("`{name}` is in [matrix] too (hint: leave it out here)"),
                ));
            }
        }
        let combinations = self.combinations();
        let seeds = match &self.seeds {
            Seeds::Count(count) => *count as usize,
            Seeds::List(seeds) => seeds.len(),
        };
        let cells = combinations.len().saturating_mul(seeds);
        if !(1..=CELLS_MAX).contains(&cells) {
            let message = format!("the campaign has {cells} runs (hint: 1 to {CELLS_MAX})");
            return Err(TomlError::new(0, message));
        }
        let (mut canary, mut warnings) = (self.canary.clone(), BTreeSet::new());
        // The file of a night that explores is no whole run. Its first run shows whether the flags fit.
        for combination in combinations.into_iter().filter(|_| !self.is_exploring) {
            let plan = check_run(self.kind, &self.flags(&combination, 1))
                .map_err(|message| self.locate(&combination, &message))?;
            if let Some(plan) = plan {
                canary.limit_to_oracles_of(&plan);
                let (typed, system) = (self.flags(&combination, 1), plan.arguments.configured_system());
                warnings.extend(system.iter().flat_map(|system| plan.warnings_for(&typed, &**system)));
            }
        }
        canary.aim_faults();
        (self.canary, self.warnings) = (canary, warnings);
        Ok(())
    }

    /// Finds the position for an error in a combination: the value that the message names, or else the last axis.
    fn locate(&self, combination: &[&Setting], message: &str) -> TomlError {
        let all = || combination.iter().copied().chain(&self.fixed);
        let is_quoted = |Setting { flag, .. }: &&Setting| message.contains(&format!("`{}`", flag.value));
        let is_named =
            |Setting { flag, .. }: &&Setting| message.contains(&flag.name) || message.contains(&flag.value);
        let setting = all().find(is_quoted).or_else(|| all().find(is_named)).or_else(|| all().last());
        let values: Vec<String> = combination
            .iter()
            .map(|Setting { flag, .. }| format!("{} = {}", flag.name, flag.value))
            .collect();
        let place = (!values.is_empty()).then(|| format!(" (in the combination {})", values.join(", ")));
        TomlError::new(
            setting.map_or(0, |setting| setting.at),
            message.to_owned() + &place.unwrap_or_default(),
        )
    }
}

/// The seed of a run: at most nine digits, so that it is short enough to type.
fn make_seed(base: u64, combination: u64, seed: u64) -> u64 {
    1 + mix_bits(base ^ mix_bits(combination ^ mix_bits(seed))) % 999_999_999
}

/// Spreads a number over all bits (splitmix64: Steele, Lea, Flood, OOPSLA 2014).
pub(super) fn mix_bits(number: u64) -> u64 {
    let mut z = number.wrapping_add(0x9e37_79b9_7f4a_7c15);
    z = (z ^ (z >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    z = (z ^ (z >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    z ^ (z >> 31)
}

pub(super) fn hash(text: &str) -> u64 {
    text.bytes().fold(0, |hash, byte| mix_bits(hash ^ u64::from(byte)))
}

fn problem(value: Value<'_>, message: &impl ToString) -> TomlError {
    TomlError::new(toml_file::start(value), message.to_string())
}

fn is_false(value: Value<'_>) -> bool {
    matches!(value.get_ref(), DeValue::Boolean(false))
}

fn as_count(value: Value<'_>) -> Result<usize, TomlError> {
    match whole_number(value)? {
        0 => Err(problem(value, &"expected at least 1")),
        number => Ok(number as usize),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn campaign(tables: &str) -> Campaign {
        parse(&format!("name = 'n'\n{tables}")).unwrap_or_else(|error| panic!("{tables}: {}", error.message))
    }

    #[test]
    fn a_canary_has_only_the_oracles_that_all_runs_of_its_night_have() {
        let aimed = "--self-checks=off --faults=partition:isolate@leader";
        for (tables, expected) in [
            ("", ""),
            ("run = { rate = 100, faults = 'kill' }", aimed),
            ("run = { rate = 100, faults = 'kill', self-checks = 'on' }", ""),
            ("run.rate = 100\nmatrix.faults = ['power-loss', 'kill', 'pause']", aimed),
            ("matrix.system = ['rafture', 'etcd']", aimed),
            ("run.observer = 'off'", "--observer=off"),
            ("run.system = 'etcd'\ncanary.faults = 'pause'", "--faults=pause --self-checks=off"),
            ("run.system = 'etcd'\ncanary.defect = 'mem-log'", "--self-checks=off"),
            ("run.system = 'etcd'\ncanary.self-checks = 'on'", "--self-checks=on"),
        ] {
            let words = flags::words(&campaign(tables).canary.flags(Kind::Runs, 1));
            assert_eq!(words[..words.len() - 3].join(" "), expected, "{tables}");
        }
    }

    #[test]
    fn a_key_that_the_migration_converts_means_the_same() {
        for (stored, today) in [
            ("run = { adaptor = 'rafture', threads = 2 }", "run = { adaptor = 'rafture', jobs = 2 }"),
            (
                "run = { adaptor = 'rafture', set = ['a=1'] }",
                "run = { adaptor = 'rafture', option = ['a=1'] }",
            ),
            ("run.quiet = '1s'", "run.recovery-time = '1s'"),
            ("run.patience = '2s'", "run.operation-timeout = '2s'"),
            ("matrix.audit-disks = [true]", "matrix.trial-crashes = [true]"),
            ("retention.passed = 'all'", "run.keep = 'all'"),
            ("[retention]", "run.keep = 'reports'"),
        ] {
            assert_eq!(campaign(stored).cells(0), campaign(today).cells(0), "{stored}");
        }
    }

    #[test]
    fn a_warning_of_many_runs_comes_once() {
        let warnings = campaign("run.pack = true\nmatrix.nodes = [3, 5]").warnings;
        assert_eq!(
            Vec::from_iter(warnings),
            ["`--pack` has no effect without `--exact` or `--crash-images` (hint: leave it out)"]
        );
    }
}
