//! Commands that a user can copy into a shell.

use std::borrow::Cow;

/// An argument, quoted if a shell would change it.
pub fn quoted(argument: &str) -> String {
    let quote = |text: &str| shlex::try_quote(text).map_or_else(|_| text.to_owned(), Cow::into_owned);
    // `shlex` quotes `,` and `=` too, but shells do not change them, and lists of faults are easier to read without quotes.
    let rest: String = argument.replace([',', '='], "");
    let is_plain = !rest.is_empty() && quote(&rest) == rest;
    if is_plain { argument.to_owned() } else { quote(argument) }
}

/// A command of rafture with the program as the user started this process: what is not installed has no short name.
pub fn as_started(command: &str) -> String {
    let program = std::env::args().next().unwrap_or_default();
    // Cargo tells this to the programs that it runs.
    let is_run_by_cargo = std::env::var("CARGO_PKG_NAME").is_ok_and(|name| name == "rafture");
    with_program(command, &program, is_run_by_cargo)
}

fn with_program(command: &str, program: &str, is_run_by_cargo: bool) -> String {
    let Some(arguments) = command.strip_prefix("rafture ") else { return command.to_owned() };
    let program = match (is_run_by_cargo, program.contains('/')) {
        (true, _) if cfg!(debug_assertions) => "cargo run --".to_owned(),
        (true, _) => "cargo run --release --".to_owned(),
        (false, true) => quoted(program),
        (false, false) => "rafture".to_owned(),
    };
    format!("{program} {arguments}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_command_names_the_program_as_it_was_started() {
        let command = |program, by_cargo| with_program("rafture run --seed 7", program, by_cargo);
        assert_eq!(command("rafture", false), "rafture run --seed 7");
        assert_eq!(command("./target/release/rafture", false), "./target/release/rafture run --seed 7");
        assert_eq!(command("/my tools/rafture", false), "'/my tools/rafture' run --seed 7");
        assert!(command("target/debug/rafture", true).starts_with("cargo run "));
    }

    #[test]
    fn a_quoted_argument_is_read_back_unchanged() {
        for argument in ["runs", "my runs", "it's", "", "a'b 'c", "150ms..300ms", "kill@n1,partition:ring"] {
            let command = format!("rafture --x {}", quoted(argument));
            assert_eq!(shlex::split(&command).expect("it is quoted"), ["rafture", "--x", argument]);
        }
        assert_eq!(quoted("kill@n1,partition:ring"), "kill@n1,partition:ring");
    }
}
