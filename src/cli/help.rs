//! The help. `-h` fits one screen: the main commands, or the frequent flags of a command. `--help` has everything.

use clap::{Arg, Command};

use super::ignored::is_among;

/// The main jobs come first.
const GROUPS: [(&str, &[&str]); 5] = [
    ("Main commands", &["run", "campaign", "check", "tune", "sim"]),
    ("Set up", &["init", "doctor", "systems", "completions", "man"]),
    ("Look into a failure", &["compare", "shrink", "hunt", "replay", "history"]),
    ("Stored runs", &["serve", "report", "prune", "clean"]),
    ("The built-in node", &["node", "defects", "bench"]),
];

/// The flags in `-h` of the commands and subcommands that have too many for one screen.
const FREQUENT_FLAGS: [(&str, &str); 9] = [
    ("run", "system nodes workload faults time-limit rate seed defect dry-run json"),
    ("hunt", "budget jobs system nodes workload faults time-limit defect json"),
    ("campaign", "system time-budget shard jobs store json"),
    ("compare", "old new bisect time-budget system json"),
    ("check", "format model consistency time-limit html json"),
    ("tune", "system nodes rtt target-outage real sim metrics"),
    ("sim", "adaptor lab defect budget seeds case scenario"),
    ("bench", "system f concurrency rate time-limit nodes json"),
    ("node", "id client peer members data join"),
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

/// clap has only one heading for all subcommands. So each group is rendered as a command of its own, and put before the flags.
pub(super) fn arrange(program: Command) -> Command {
    let entry = |name: &&'static str| {
        let about = program.find_subcommand(name).and_then(Command::get_about);
        Command::new(*name).about(about.expect("each command has a description").clone())
    };
    let groups = GROUPS.map(|(heading, names)| {
        let group = Command::new(heading).subcommands(names.iter().map(entry)).disable_help_subcommand(true);
        group.help_template("{name}:\n{subcommands}").render_help().to_string()
    });
    let others = GROUPS[1..].iter().map(|(heading, names)| format!("\n{heading}: {}", names.join(", ")));
    program
        .before_help(format!("{}{}", groups[0], others.collect::<String>()))
        .before_long_help(groups.join("\n").trim_end().to_owned())
        .help_template("{about}\n\nUsage: {usage}\n\n{before-help}Options:\n{options}{after-help}")
        .mut_subcommands(shorten)
}

/// Hides the rare flags from `-h`. clap then says there that `--help` has more.
fn shorten(command: Command) -> Command {
    let frequent = FREQUENT_FLAGS.iter().find(|(name, _)| *name == command.get_name());
    let hide_if_rare = |flag: Arg| {
        let is_rare = !flag.is_positional() && frequent.is_some_and(|(_, names)| !is_among(&flag, names));
        flag.hide_short_help(is_rare)
    };
    command.mut_args(hide_if_rare).mut_subcommands(shorten)
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::path::Path;

    use super::*;
    use crate::cli::program;
    use crate::cli::tests::visible_commands;

    fn help(line: &str) -> String {
        let parsed = arrange(program()).term_width(100).try_get_matches_from(line.split(' '));
        parsed.expect_err("the help").to_string()
    }

    /// `REWRITE=1` writes the snapshots again. Read their diff before you commit it.
    #[test]
    fn each_help_is_that_of_its_snapshot() {
        let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/help");
        let commands = visible_commands("rafture", &program());
        for (line, _) in &commands {
            let both =
                ["-h", "--help"].map(|flag| format!("$ {line} {flag}\n{}", help(&format!("{line} {flag}"))));
            let today =
                String::from_iter(both.join("\n").lines().map(|line| format!("{}\n", line.trim_end())));
            let file = folder.join(format!("{}.txt", line.replace(' ', "-")));
            if std::env::var_os("REWRITE").is_some() {
                fs::write(&file, &today).expect("a snapshot");
            }
            let stored = fs::read_to_string(&file).unwrap_or_default();
            let difference = stored.lines().zip(today.lines()).find(|(stored, today)| stored != today);
            assert!(stored == today, "{} differs: {difference:#?} (hint: REWRITE=1)", file.display());
        }
        assert_eq!(fs::read_dir(folder).expect("snapshots").count(), commands.len(), "a command is gone");
    }

    #[test]
    fn the_help_lists_each_visible_command_once() {
        let help = help("rafture --help");
        for command in program().get_subcommands() {
            let listed = help.matches(&format!("\n  {} ", command.get_name())).count();
            assert_eq!(listed, usize::from(!command.is_hide_set()), "{}: {help}", command.get_name());
        }
    }

    #[test]
    fn each_short_help_fits_one_screen_and_the_long_one_has_the_rest() {
        for (line, command) in visible_commands("rafture", &program()) {
            let (short, long) = (help(&format!("{line} -h")), help(&format!("{line} --help")));
            let rows: usize = short.lines().map(|line| line.chars().count().div_ceil(100).max(1)).sum();
            assert!(!long.contains("docs/"), "an installed program has no such folder: {long}");
            assert!(rows <= 24, "{rows} rows: {short}");
            assert!(short == long || short.contains("see more with '--help'"), "{short}");
            let visible = command.get_arguments().filter(|flag| !flag.is_hide_set());
            for flag in visible.filter_map(Arg::get_long) {
                assert!(long.contains(&format!(" --{flag}")), "{flag}: {long}");
            }
        }
    }
}
