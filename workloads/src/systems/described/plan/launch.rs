//! The command of a node, with the settings that the seed chooses and the steps that come before its program.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use rand::SeedableRng;
use rand::seq::SliceRandom;
use rand_chacha::ChaCha8Rng;
use serde_json::{Value, json};

use super::{Plan, logs};
use crate::systems::built_in::BuiltIn;
use crate::systems::described::file::expression::{Variables, shown};
use crate::systems::described::file::kinds::Setup;
use crate::systems::described::file::probe::Probe;
use crate::systems::described::file::start::Preparation;
use crate::systems::described::file::values::{Texts, filled};
use crate::systems::described::file::{Description, timing};
use crate::systems::timing::Timing;
use crate::systems::{Launch, Layout, Settings, find_program, quoted};

/// The variables of a condition, besides the settings.
pub(crate) const FACTS: [&str; 5] = ["number", "nodes", "joins", "correct_clocks", "changes_members"];

impl Plan {
    /// The settings and options of a node. Nodes get the values of a list in turns, so that a run shows what several of them do.
    fn chosen(&self, node: usize, seed: u64) -> Vec<(&str, &Value)> {
        let mut random = ChaCha8Rng::seed_from_u64(seed);
        let mut chosen = Vec::new();
        for (_, name, values) in self.file.settings.lists() {
            let turn = if self.file.settings.each_node.contains_key(name) { node } else { 0 };
            let mut values: Vec<&Value> = values.iter().collect();
            values.shuffle(&mut random);
            let fixed = values.iter().find(|value| self.is_set(name, value));
            chosen.push((name, *fixed.unwrap_or(&values[turn % values.len()])));
        }
        chosen.extend(self.options());
        chosen
    }

    /// Whether the `if` of a probe holds for a node.
    pub(crate) fn is_due(&self, probe: &Probe, node: usize, layout: &Layout) -> bool {
        let facts = [json!(node + 1), json!(layout.nodes.len())];
        let setup = self.file.setup_at(node, layout.nodes.len());
        probe
            .condition
            .as_ref()
            .is_none_or(|condition| condition.holds(&variables(facts, &self.options(), setup)))
    }

    /// How many of the nodes a new cluster begins with.
    pub(crate) fn initial_members(&self, nodes: usize, settings: &Settings) -> usize {
        let variables =
            variables(facts(0, nodes, false, settings), &self.chosen(0, settings.seed), self.file.setup(0));
        let count =
            self.file.start.founders.as_ref().and_then(|count| count.value(&variables).ok()?.as_u64());
        count.map_or(nodes, |count| (count as usize).clamp(1, nodes))
    }

    pub(crate) fn launch(&self, node: usize, layout: &Layout, settings: &Settings) -> Launch {
        let (nodes, folder) = (layout.nodes.len(), &layout.nodes[node].folder);
        let initial_members = self.initial_members(nodes, settings);
        let joins = settings.joins || node >= initial_members;
        // A node that joins must be able to answer every leader.
        let known = Layout { nodes: layout.nodes[..if joins { nodes } else { initial_members }].to_vec() };
        let chosen = self.chosen(node, settings.seed);
        let setup = self.file.setup_at(node, nodes);
        let variables = variables(facts(node, nodes, joins, settings), &chosen, setup);
        let asked = Timing { election_timeout: settings.election_timeout, heartbeat: settings.heartbeat };
        *self.launched.lock().expect("no panic with the lock") =
            timing::placeholders(self.file.timing.as_ref(), &asked);
        let mut of_run: Vec<_> = chosen.iter().map(|&(name, value)| (name, shown(value))).collect();
        of_run.push(("rafture-program", settings.rafture.display().to_string()));
        of_run.push(("run-seed", settings.seed.to_string()));
        let fill = |text: &String| self.fill(&filled(text, &of_run), node, &known);
        let fill_all = |texts: &Texts| texts.iter().map(|(name, text)| (name.clone(), fill(text))).collect();
        let mut words = setup.command.iter().flat_map(|word| word.chosen(&variables)).map(fill);
        let mut launch = Launch {
            program: PathBuf::from(words.next().expect("the command was checked")),
            arguments: words.collect(),
            environment: fill_all(setup.environment),
            files: fill_all(setup.files),
            runs_in_data: true,
            ..Launch::default()
        };
        if !setup.before_node.is_empty() {
            let steps = setup.before_node.iter().enumerate();
            let steps =
                steps.filter(|(_, step)| step.condition.as_ref().is_none_or(|is| is.holds(&variables)));
            let lines: Vec<String> = steps.map(|(number, step)| step.script(number, folder, &fill)).collect();
            // Only the arguments of a node change when it joins again, so the steps are the first of them.
            launch.arguments.insert(0, lines.join("\n"));
            launch.setup = "eval \"$1\"\nshift\n".into();
        }
        if self
            .file
            .tables_of(setup.number)
            .map(Some)
            .chain([None])
            .any(|table| self.has_status_in_log(table))
        {
            launch.setup += &logs::start_script(folder);
        }
        launch.setup.extend(self.file.node.setup.iter().map(fill));
        launch
    }

    /// The first program of the description that this machine lacks, with a hint.
    pub(crate) fn missing_program(&self) -> Option<String> {
        let is_missing = |program: &&String| match Path::new(program) {
            // A placeholder has no value before the run.
            _ if program.contains('{') => false,
            path if program.contains('/') => !path.is_file(),
            name => find_program(name).is_none(),
        };
        if let Some(dialect) = self.file.built_in().and_then(BuiltIn::dialect)
            && let Some(missing) = dialect.missing_client()
        {
            return Some(missing);
        }
        let of_probes = self.file.probes().map(|(_, probe)| probe.program());
        let programs =
            self.file.setups().map(Setup::program).chain([self.client_command().first()]).chain(of_probes);
        let Some(program) = programs.flatten().find(is_missing) else {
            let Some(missing) = self.file.needs.iter().find(is_missing) else { return self.missing_jars() };
            let hint = self.file.install.as_deref().unwrap_or("install it");
            return Some(format!("there is no `{missing}` (hint: {hint})"));
        };
        Some(match &self.file.install {
            Some(hint) => format!("there is no program `{program}` (hint: {hint})"),
            None if self.file.package.as_ref().is_some_and(|recipe| recipe.program == *program) => {
                format!("there is no program `{program}` (hint: add @VERSION to the name of the system)")
            }
            None if program.contains('/') => format!("there is no program `{program}`"),
            None => format!("there is no program `{program}` (hint: apt-get install {program})"),
        })
    }
}

impl Preparation {
    /// A line for the shell. `folder` is that of the node: disk faults do not reach it, and a node that joins again gets an empty one.
    fn script(&self, number: usize, folder: &Path, fill: &dyn Fn(&String) -> String) -> String {
        let command: Vec<String> = self.command.iter().map(|word| quoted(&fill(word))).collect();
        let command = command.join(" ");
        if let Some(file) = &self.creates {
            return format!("[ -e {} ] || {command} || exit", quoted(&fill(file)));
        }
        let mark = quoted(&folder.join(format!("prepared-{}", number + 1)).display().to_string());
        format!("[ -e {mark} ] || {{ {command} && : >{mark}; }} || exit")
    }
}

/// Checks that each condition has a value, and that `founders` is a number. Otherwise a mistake would pass for `false`.
/// The error has the condition, and what is wrong with it.
pub(crate) fn check_conditions(file: &Description) -> Result<(), (String, String)> {
    let options = file.options.iter().map(|(name, option)| (name.as_str(), &option.values[0]));
    let chosen: Vec<_> =
        file.settings.lists().map(|(_, name, values)| (name, &values[0])).chain(options).collect();
    let settings: Vec<String> = chosen.iter().map(|(name, _)| variable(name)).collect();
    // A value that some kind has stands in for those of the others.
    let values = Vec::from_iter(file.setups().flat_map(Setup::values));
    let of_kinds = Vec::from_iter(BTreeSet::from_iter(values.iter().map(|(name, _)| variable(name))));
    let known: Vec<&str> =
        FACTS.into_iter().chain(settings.iter().chain(&of_kinds).map(String::as_str)).collect();
    let chosen = Vec::from_iter(chosen.into_iter().chain(values.iter().map(|(name, value)| (*name, value))));
    let variables =
        variables([json!(1), json!(3), json!(false), json!(true), json!(true)], &chosen, file.setup(0));
    // A probe has the first two facts, and the options and the values of kinds, which are the last.
    let of_probes = [&known[..2], &known[known.len() - file.options.len() - of_kinds.len()..]].concat();
    let all = file
        .conditions()
        .map(|one| (one, &known))
        .chain(file.probe_conditions().map(|one| (one, &of_probes)));
    for (condition, known) in all {
        let checked = condition.check_variables(known).and_then(|()| condition.value(&variables));
        checked.map_err(|error| (condition.to_string(), error))?;
    }
    match &file.start.founders {
        Some(founders) if !founders.value(&variables).is_ok_and(|count| count.is_u64()) => {
            Err((founders.to_string(), format!("`{founders}` is no number of nodes (hint: \"1\")")))
        }
        _ => Ok(()),
    }
}

/// The name of a setting in a condition, where `-` would subtract.
pub(crate) fn variable(setting: &str) -> String {
    setting.replace('-', "_")
}

fn facts(node: usize, nodes: usize, joins: bool, settings: &Settings) -> [Value; FACTS.len()] {
    let Settings { has_correct_clocks, changes_members, .. } = settings;
    [json!(node + 1), json!(nodes), json!(joins), json!(has_correct_clocks), json!(changes_members)]
}

/// `facts` are the first of [`FACTS`].
fn variables(
    facts: impl IntoIterator<Item = Value>,
    chosen: &[(&str, &Value)],
    setup: Setup<'_>,
) -> Variables {
    let chosen = chosen.iter().map(|&(name, value)| (variable(name), value.clone()));
    Variables::new(
        FACTS
            .map(str::to_owned)
            .into_iter()
            .zip(facts)
            .chain(chosen)
            .chain(setup.values().map(|(name, value)| (variable(name), value))),
    )
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;
    use std::process::Command;

    use super::*;
    use crate::systems::described::tests::{described, layout, settings};

    #[test]
    fn initial_members_know_each_other_and_the_rest_joins() {
        let description = described(
            r#"client = "resp"
            node.command = ["a", "{members}", { if = "joins", then = ["--join", "{first-peer}"], else = ["--found"] }]
            node.member = "{name}"
            start.founders = "nodes - 1"
            commands.add.resp = ["ADD"]
            commands.remove.resp = ["REMOVE"]
            leader = { path = "/", is = "yes" }"#,
        );
        let words =
            |node, joins| description.launch(node, &layout(3), &Settings { joins, ..settings(1) }).arguments;
        assert_eq!(words(1, false), ["n1,n2", "--found"]);
        assert_eq!(words(2, false), ["n1,n2,n3", "--join", "127.0.0.1:8001"]);
        assert_eq!(words(1, true), words(2, false));
    }

    #[test]
    fn the_seed_chooses_settings() {
        let description = described(
            r#"client = "resp"
            node.command = ["a", "{own}", "{common}"]
            settings = { each-node.own = [1, 2, 3], all-nodes.common = ["x", "y"] }"#,
        );
        let word = |seed, node, at: usize| {
            description.launch(node, &layout(3), &settings(seed)).arguments[at].clone()
        };
        let of_nodes = |at| (0..3).map(|node| word(1, node, at)).collect::<BTreeSet<_>>().len();
        assert_eq!((of_nodes(0), of_nodes(1)), (3, 1));
        assert_eq!((0..20).map(|seed| word(seed, 0, 1)).collect::<BTreeSet<_>>().len(), 2);
    }

    #[test]
    fn a_step_runs_once_before_the_program() {
        let description = described(
            r#"client = "resp"
            node.command = ["echo", "{name}'s program"]
            start.before-node = [
                { command = ["echo", "it's {name}"] },
                { if = "number == 2", command = ["echo", "second"] },
                { command = ["mkdir", "db"], creates = "db" },
            ]"#,
        );
        let (folder, mut layout) = (tempfile::tempdir().expect("a folder"), layout(1));
        layout.nodes[0].folder = folder.path().into();
        let Launch { setup, program, arguments, .. } = description.launch(0, &layout, &settings(1));
        for expected in ["it's n1\nn1's program\n", "n1's program\n"] {
            let mut shell = Command::new("sh");
            shell.arg("-c").arg(format!("{setup}\nexec \"$0\" \"$@\"")).arg(&program).args(&arguments);
            let output = shell.current_dir(&folder).output().expect("a shell");
            assert_eq!(String::from_utf8_lossy(&output.stdout), expected);
        }
    }
}
