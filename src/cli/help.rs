//! The page of `rafture --help`: the commands in groups, and the exit codes.

use clap::Command;

/// The main jobs come first.
const GROUPS: [(&str, &[&str]); 6] = [
    ("Main commands", &["run", "campaign", "check", "tune", "sim"]),
    ("Set up", &["init", "doctor", "systems", "completions", "man"]),
    ("Look into a failure", &["shrink", "hunt", "replay", "history"]),
    ("Stored runs", &["serve", "report", "prune", "clean"]),
    ("The built-in node", &["node", "defects"]),
    ("Benchmarks", &["bench", "record"]),
];

/// No line has more than 80 characters, because clap would wrap it without the indentation of its column.
pub(super) const EXIT_CODES: &str = "\
Exit codes:
    0  valid     no checker found a violation, and the run was able to find one
    1  invalid   a checker found a violation
    2  unknown   the run was stopped, or a checker could not decide
    3  vacuous   the run proves nothing: operations or faults had no effect
    4  harness   the suite or the machine failed, or a node did not start
  254            bad arguments or a bad input file
  255            a bug in rafture";

/// clap has only one heading for all subcommands. So each group is rendered as a command of its own, and put into the template.
pub(super) fn with_groups(program: Command) -> Command {
    let entry = |name: &&'static str| {
        let about = program.find_subcommand(name).and_then(Command::get_about);
        Command::new(*name).about(about.expect("each command has a description").clone())
    };
    let groups = GROUPS.map(|(heading, names)| {
        let group = Command::new(heading).subcommands(names.iter().map(entry)).disable_help_subcommand(true);
        group.help_template("{name}:\n{subcommands}").render_help().to_string()
    });
    let groups = groups.join("\n");
    program.help_template(format!(
        "{{about}}\n\nUsage: {{usage}}\n\n{groups}\nOptions:\n{{options}}{{after-help}}"
    ))
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory;

    use super::*;

    #[test]
    fn the_help_lists_each_visible_command_once() {
        let program = crate::cli::Cli::command();
        let help = with_groups(program.clone()).render_help().to_string();
        for command in program.get_subcommands() {
            let listed = help.matches(&format!("\n  {} ", command.get_name())).count();
            assert_eq!(listed, usize::from(!command.is_hide_set()), "{}: {help}", command.get_name());
        }
    }
}
