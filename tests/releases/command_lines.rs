//! The parser accepts every command line of the releases. This is a module of `src/cli.rs`, because the commands must not run.

use clap::Parser;

#[test]
fn every_command_line_is_accepted() {
    for lines in [
        include_str!("4b444a4.txt"),
        include_str!("3367b60.txt"),
        include_str!("d5153fe.txt"),
        include_str!("0fb9686c.txt"),
        include_str!("08d8ff00.txt"),
        include_str!("65f40556.txt"),
    ] {
        for line in lines.lines().filter(|line| !line.starts_with('#')) {
            let parsed = super::Cli::try_parse_from(["rafture"].into_iter().chain(line.split(' ')));
            parsed.unwrap_or_else(|error| panic!("{line}: {error}"));
        }
    }
}
