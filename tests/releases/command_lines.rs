//! The parser accepts the commands in the user docs of the last release. This is a module of `src/cli.rs`, because the commands must not run.

use clap::Parser;

#[test]
fn every_documented_command_is_accepted() {
    let lines = include_str!("commands.txt").lines().filter(|line| !line.starts_with('#'));
    let errors = lines.filter_map(|line| {
        let words = shlex::split(&format!("rafture {line}")).expect(line);
        Some(format!("{line}: {}", super::Cli::try_parse_from(words).err()?))
    });
    assert_eq!(Vec::from_iter(errors), [""; 0]);
}
