//! Finds the lines of a log that tell why a process ended. The message of a crash is seldom the last line: stacks follow it.
//!
//! `rafture_reports::migrate` derives signatures from these lines. With other lines, some crashes that users have accepted would be new again.

use std::fs::File;
use std::io::{self, Read, Seek, SeekFrom};
use std::path::Path;

use super::cause::is_go_signal;
use super::{Cause, is_in_stack, without_colors};

/// How much of the end of a log is searched for the message of a crash.
const TAIL_BYTES: u64 = 1 << 20;
/// How many lines are shown.
const LINES: usize = 3;
const LINE_CHARACTERS: usize = 300;
/// A program may survive an exception or the panic of a thread. If more lines than this follow the message, stacks aside, it has.
const LINES_AFTER_MAX: usize = 20;
const TRACEBACK: &str = "Traceback (most recent call last):";
const ERROR_LEVELS: [&str; 3] = ["ERROR", "FATAL", "SEVERE"];
/// How C and C++ programs, their sanitizers and logging libraries report a failed assertion.
const ASSERTIONS: [&str; 6] = [
    "Assertion `",
    "Assertion failed",
    "ASSERTION FAILED",
    "Check failed: ",
    "Sanitizer: ",
    "assertion failed",
];

/// How the logs of a process end.
#[derive(Debug, Default)]
pub(crate) struct LastWords {
    /// The message of a crash, or else the last lines, as one line.
    pub(crate) lines: String,
    /// The panic or the fatal line.
    pub(crate) fatal: Option<Cause>,
    /// The last error, or else the last line. It explains an exit code, but not a signal.
    pub(crate) last: Option<Cause>,
    /// What that line looks like.
    pub(crate) tone: Tone,
}

/// How much a line looks like the reason for an exit.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Tone {
    /// Its level is lower than that of an error, or there is no line.
    #[default]
    Routine,
    /// It has no level.
    Plain,
    Error,
}

/// The end of a log, from the offset `start` on.
pub(crate) fn tail(log: &Path, start: u64) -> io::Result<String> {
    let (mut log, mut text) = (File::open(log)?, Vec::new());
    log.seek(SeekFrom::Start(log.metadata()?.len().saturating_sub(TAIL_BYTES).max(start)))?;
    log.read_to_end(&mut text)?;
    Ok(String::from_utf8_lossy(&text).into_owned())
}

/// `errors` and `output` are the standard error and the standard output.
pub(crate) fn read(errors: &str, output: &str) -> LastWords {
    let logs = [errors, output].map(without_colors);
    let [errors, output] = logs.each_ref().map(|log| {
        let is_useful = |line: &&str| !line.trim().is_empty() && !is_notice(line) && !is_file_name(line);
        without_survived_exceptions(log.lines().filter(is_useful))
    });
    let log = if errors.is_empty() { &output } else { &errors };
    let last = || log[log.len().saturating_sub(LINES)..].to_vec();
    let crashed = [&errors, &output].into_iter().find_map(|log| Some((crash(log)?, log)));
    let panic = crashed.as_ref().and_then(|(shown, log)| cause(shown[0], log));
    let shown = crashed.map_or_else(last, |(shown, _)| shown);
    let cut = |line: &&str| line.trim().chars().take(LINE_CHARACTERS).collect::<String>();
    let recent = |level: &regex::Regex| {
        let mut ends = [&errors, &output].into_iter().flat_map(|log| log.iter().rev().take(LINES_AFTER_MAX));
        ends.find(|line| level.is_match(line))
    };
    let fatal = recent(pattern!(
        r#"(?-u)\b(FATAL|PANIC|CRITICAL|FTL)\b|(level"?[=:] ?"?|\[)(fatal|panic|critical)|"level": ?60\b|^F\d{4}"#
    ));
    // A server logs the steps of its shutdown after the reason for it.
    let routine =
        pattern!(r#"(?-u)\b(INFO?|DEBUG|TRACE)\b|(level"?[=:] ?"?|\[)(info|debug)|"level": ?[123]0\b"#);
    let error = pattern!(r#"(?-u)\b(ERROR|ERR|SEVERE)\b|(level"?[=:] ?"?|\[)error|"level": ?50\b|^[Ee]rror"#);
    let reason = log.last().filter(|line| routine.is_match(line)).and(recent(error)).or(log.last());
    let tone = match reason {
        Some(line) if error.is_match(line) => Tone::Error,
        Some(line) if !routine.is_match(line) => Tone::Plain,
        _ => Tone::Routine,
    };
    LastWords {
        lines: shown.iter().take(LINES).map(cut).collect::<Vec<_>>().join(" / "),
        fatal: panic.or_else(|| Some(Cause::of(&[fatal?]))),
        last: reason.map(|line| Cause::of(&[line])),
        tone,
    }
}

/// The cause of the crash that begins with this line of the log.
fn cause(first: &str, log: &[&str]) -> Option<Cause> {
    let start = log.iter().position(|line| std::ptr::eq(*line, first))?;
    match log.iter().rposition(|line| line.ends_with(TRACEBACK)) {
        // Python has the message below the stack. If the log goes on, the program has survived it.
        Some(head) if python(log).is_some_and(|shown| std::ptr::eq(shown[0], first)) => {
            let is_end = log[head + 1..log.len() - 1].iter().all(|line| is_in_stack(line));
            is_end.then(|| Cause::of(&log[head..]))
        }
        _ => Some(Cause::of(&log[start..])),
    }
}

/// Leaves out the Java exceptions that were logged as warnings. Other threads may log hundreds while a server exits.
fn without_survived_exceptions<'a>(lines: impl Iterator<Item = &'a str>) -> Vec<&'a str> {
    let (mut kept, mut lines) = (Vec::<&str>::new(), lines.peekable());
    while let Some(line) = lines.next() {
        let is_logged = lines.peek().is_some_and(|next| is_thrown(line, next)) && !is_uncaught(line);
        if is_logged && kept.pop_if(|before| matches!(level(before), Some("WARN" | "WARNING"))).is_some() {
            while lines.next_if(|line| is_in_stack(line) || is_cause(line)).is_some() {}
        } else {
            kept.push(line);
        }
    }
    kept
}

/// Whether a runtime prints this line at each start or after each crash, whatever the reason is.
fn is_notice(line: &str) -> bool {
    pattern!(concat!(
        r"^(note: |(NOTE: )?Picked up \w*JAVA\w*OPTIONS: |(OpenJDK|Java HotSpot).* VM warning: |SLF4J(\(.\))?: ",
        r"|WARNING: (A (restricted|terminally deprecated) method|Restricted methods|Use --|Please consider reporting|Using incubator",
        r"|(java\.lang\.System|sun\.misc\.Unsafe)::|.*llegal (reflective )?access)",
        r"|Node\.js v[0-9.]+$|exit status [0-9]+$)"
    ))
    .is_match(line)
}

/// Whether a line only says from which log file the next ones were copied.
fn is_file_name(line: &str) -> bool {
    line.starts_with("==> ") && line.ends_with(" <==")
}

fn level(line: &str) -> Option<&str> {
    let mut words = line.split(|letter: char| !letter.is_alphabetic());
    words.find(|word| ERROR_LEVELS.contains(word) || ["WARN", "WARNING", "INFO", "DEBUG"].contains(word))
}

fn is_cause(line: &str) -> bool {
    line.starts_with("Caused by: ")
}

fn is_uncaught(line: &str) -> bool {
    line.starts_with("Exception in thread \"")
}

fn is_thrown(line: &str, next: &str) -> bool {
    !is_in_stack(line) && !is_cause(line) && next.starts_with("\tat ")
}

fn crash<'a>(log: &[&'a str]) -> Option<Vec<&'a str>> {
    let mut outside = log.iter().enumerate().rev().filter(|(_, line)| !is_in_stack(line));
    let recent = &log[outside.nth(LINES_AFTER_MAX).map_or(0, |(number, _)| number)..];
    go(log)
        .or_else(|| go_signal(log))
        .or_else(|| [rust, native, java, python, json, node].iter().find_map(|find| find(recent)))
}

/// The runtime of Go ends the process after the message and the stacks of all goroutines.
fn go<'a>(log: &[&'a str]) -> Option<Vec<&'a str>> {
    let start =
        log.iter().rposition(|line| line.starts_with("panic: ") || line.starts_with("fatal error: "))?;
    let is_message = |line: &&str| !line.starts_with("goroutine ") && *line != "runtime stack:";
    // The first frames are those of the runtime and of the logger.
    let is_place = |line: &&str| {
        let is_helper = ["/runtime/", "zap", "logger", "/log/"].iter().any(|name| line.contains(name));
        line.starts_with('\t') && line.contains(".go:") && !is_helper
    };
    let lines = log[start..].iter().copied();
    let place =
        lines.clone().find(is_place).and_then(|line| line.split_whitespace().next()?.rsplit('/').next());
    Some(lines.take_while(is_message).chain(place).collect())
}

/// A signal in the C code of a Go program. An assertion that has raised the signal says more.
fn go_signal<'a>(log: &[&'a str]) -> Option<Vec<&'a str>> {
    let start = log.windows(2).rposition(|two| is_go_signal(two[0], two[1]))?;
    let call = log[start..].iter().find(|line| line.contains("._Cfunc_"));
    native(&log[start.saturating_sub(LINES)..start])
        .or_else(|| Some([log[start]].into_iter().chain(call.copied()).collect()))
}

/// The first panic: the later ones are those of threads that find a lock poisoned or a channel closed.
fn rust<'a>(log: &[&'a str]) -> Option<Vec<&'a str>> {
    let is_panic = |line: &str| line.contains("thread '") && line.contains(" panicked at ");
    let start = log.iter().position(|line| is_panic(line))?;
    let mut lines = vec![log[start]];
    // Since Rust 1.73, the message is in the next line. `assert_eq!` adds two indented ones.
    if log[start].ends_with(':') {
        lines.extend(log.get(start + 1));
        lines.extend(log.iter().skip(start + 2).take_while(|line| line.starts_with(' ')));
    }
    Some(lines)
}

fn native<'a>(log: &[&'a str]) -> Option<Vec<&'a str>> {
    let is_start = |line: &&str| {
        let is_assertion = ASSERTIONS.iter().any(|words| line.contains(words)) && !line.contains("Error: ");
        line.starts_with("terminate called ") || is_assertion && !is_in_stack(line)
    };
    let start = log.iter().position(is_start)?;
    let what = log.get(start + 1).filter(|line| line.contains("what():") || line.contains("==> "));
    Some([log[start]].into_iter().chain(what.copied()).collect())
}

/// The exception, its root cause, and the place where that was thrown. A logged exception counts only as an error, or at the end of the log.
fn java<'a>(log: &[&'a str]) -> Option<Vec<&'a str>> {
    if let Some(start) = log.iter().position(|line| line.starts_with("# A fatal error has been detected")) {
        return Some(log[start..].iter().copied().filter(|line| *line != "#").take(2).collect());
    }
    let is_last = |&start: &usize| {
        log[start + 1..].iter().filter(|line| !is_in_stack(line) && !is_cause(line)).count() <= LINES
    };
    let is_error = |&start: &usize| {
        log[..start].last().and_then(|line| level(line)).is_some_and(|level| ERROR_LEVELS.contains(&level))
    };
    let logged = log.windows(2).rposition(|two| is_thrown(two[0], two[1]));
    let start = log
        .iter()
        .position(|line| is_uncaught(line))
        .or(logged.filter(|start| is_last(start) || is_error(start)))?;
    let (mut cause, mut place) = (None, None);
    for &line in log[start + 1..].iter().take_while(|line| is_in_stack(line) || is_cause(line)) {
        if is_cause(line) {
            (cause, place) = (Some(line), None);
        } else if line.starts_with("\tat ") && !line.starts_with("\tat java.") {
            // A frame of the standard library does not tell bugs apart.
            place = place.or(Some(line));
        }
    }
    Some([log[start]].into_iter().chain(cause).chain(place).collect())
}

/// The exception of the last traceback, and the place where it was raised. Servers also log exceptions that they survive. So if the log
/// goes on, its last lines are shown.
fn python<'a>(log: &[&'a str]) -> Option<Vec<&'a str>> {
    let start = log.iter().rposition(|line| line.ends_with(TRACEBACK))?;
    let end = start + 1 + log[start + 1..].iter().position(|line| !is_in_stack(line))?;
    let place = log[start..end].iter().rfind(|line| line.starts_with("  File \""));
    if end + 1 < log.len() {
        return Some(log[end.max(log.len().saturating_sub(LINES))..].to_vec());
    }
    Some([log[end]].into_iter().chain(place.copied()).collect())
}

/// The fatal line of a JSON log. Other threads may log around it.
fn json<'a>(log: &[&'a str]) -> Option<Vec<&'a str>> {
    log.iter()
        .rfind(|line| pattern!(r#""level":("fatal"| ?60(?-u:\b))"#).is_match(line))
        .map(|line| vec![*line])
}

/// The exception with which Node.js ends, and its first frame. The fields of the exception may follow the stack.
fn node<'a>(log: &[&'a str]) -> Option<Vec<&'a str>> {
    let start = log.iter().rposition(|line| !is_in_stack(line) && *line != "}")?;
    log.get(start..start + 2).filter(|two| two[1].starts_with("    at ")).map(<[_]>::to_vec)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn of(errors: &str, output: &str) -> String {
        read(errors, output).lines
    }

    #[test]
    fn the_steps_of_a_shutdown_do_not_hide_its_reason() {
        let (caught, steps) =
            (format!("{TRACEBACK}\n  File \"a.py\", line 9\nOSError\n"), "10:00 INFO closing\n".repeat(5));
        for reason in ["10:00 FATAL bad record", "10:00 ERROR bad record", "level=error msg=\"bad record\""] {
            let LastWords { fatal, last, .. } = read(&format!("{caught}{reason}\n{steps}"), "");
            assert_eq!(fatal.or(last).expect("a cause").name, "bad record");
        }
        assert_eq!(read(&caught, "").fatal.expect("a cause").name, "OSError a.py");
    }

    #[test]
    fn no_notice_register_or_step_of_a_shutdown_is_the_reason() {
        let signal = |name: &str, call: &str| {
            format!(
                "{name}\nPC=0x48b452 m=0\n\ngoroutine 1 [syscall]:\nruntime.cgocall(0x4)\n\truntime/cgocall.go:167\n\
                 main._Cfunc_{call}(0x0)\n\t_cgo_gotypes.go:58 +0x45\n\n{}gs     0x0\nexit status 2\n",
                "rax    0x0\n".repeat(30)
            )
        };
        let jvm = "#\n# A fatal error has been detected by the Java Runtime Environment:\n#\n#  SIGSEGV (0xb) at pc=0x7f, pid=7\n#\n\
                   # Problematic frame:\n# C  [librocksdbjni81.so+0x2c]  rocksdb::Get+0x1c\n#\n";
        let numbered = |level| {
            format!("{{\"level\":{level},\"msg\":\"bad record\"}}\n{{\"level\":30,\"msg\":\"closing\"}}")
        };
        for (errors, output, name) in [
            ("Picked up JAVA_TOOL_OPTIONS: -Xmx1g".into(), "10:00 ERROR bad record", "bad record"),
            ("NOTE: Picked up JDK_JAVA_OPTIONS: -ea\nSLF4J: No providers".into(), "bad record", "bad record"),
            (
                signal("SIGSEGV: segmentation violation", "get"),
                "",
                "SIGSEGV segmentation violation _cgo_gotypes.go _Cfunc_get",
            ),
            (signal("SIGABRT: abort", "put"), "", "SIGABRT abort _cgo_gotypes.go _Cfunc_put"),
            (
                signal("kv: log.c:8: put: Assertion `index' failed.\nSIGABRT: abort", "put"),
                "",
                "Assertion index failed log.c",
            ),
            (String::new(), jvm, "SIGSEGV in rocksdb Get"),
            (
                "RangeError: no entry\n    at Log.get (/a/log.js:3:9)\n\nNode.js v22.1.0".into(),
                "",
                "RangeError no entry log.js get",
            ),
            (numbered(50), "", "bad record"),
            (numbered(60), "", "bad record"),
        ] {
            let LastWords { fatal, last, .. } = read(&errors, output);
            assert_eq!(fatal.or(last).expect("a cause").name, name);
        }
    }

    #[test]
    fn without_a_crash_the_last_lines_are_shown() {
        assert_eq!(of("one\ntwo\n\nthree\nfour\n", "output"), "two / three / four");
        assert_eq!(of("", "\x1b[1;31mno such option\x1b[0m\n"), "no such option");
        assert_eq!(of("", ""), "");
        let survived = format!("thread 'a' panicked at a.rs:1:1:\nold\n{}", "serving\n".repeat(30));
        assert_eq!(of(&survived, ""), "serving / serving / serving");
        let logged =
            "Traceback (most recent call last):\n  File \"a.py\", line 9\nOSError\none\ntwo\nthe end\n";
        assert_eq!(of(logged, ""), "one / two / the end");
    }

    #[test]
    fn warnings_of_other_threads_do_not_hide_the_fatal_exception() {
        let noise =
            "10:00 WARN closed\njava.io.IOException: not running\n\tat Port.read(Port.java:5)\n".repeat(40);
        let stop = "10:00 INFO stopping\n".repeat(5);
        let log = format!(
            "{noise}10:00 ERROR exiting\njava.io.EOFException\n\tat Log.open(Log.java:7)\n{stop}{noise}"
        );
        assert_eq!(of("", &log), "java.io.EOFException / at Log.open(Log.java:7)");
    }

    #[test]
    fn a_crash_is_quoted_by_its_message_in_each_language() {
        let go = "goroutine 1 [running]:\nmain.main()\n\tmain.go:7 +0x1d\n".repeat(50);
        let rust = "   0: rust_begin_unwind\n             at library/std/src/panicking.rs:1\n".repeat(50);
        let java = "\tat Log.read(Log.java:7)\n".repeat(50);
        for (log, expected) in [
            (format!("fatal error: out of memory\n\nruntime stack:\n{go}"), "fatal error: out of memory / main.go:7"),
            (format!("panic: tocommit(7) is out of range\n\n{go}exit status 2\n"), "panic: tocommit(7) is out of range / main.go:7"),
            (
                format!(
                    "thread 'raft' (7) panicked at src/log.rs:9:5:\nno entry 7\nstack backtrace:\n{rust}\
                     thread 'main' panicked at src/main.rs:2:1:\nPoisonError\nnote: run with `RUST_BACKTRACE=1`\n"
                ),
                "thread 'raft' (7) panicked at src/log.rs:9:5: / no entry 7",
            ),
            (
                "Traceback (most recent call last):\n  File \"a.py\", line 9, in <module>\n    main()\n  \
                 File \"a.py\", line 4, in main\n    log[7]\n    ~~~^^^\nKeyError: 7\n"
                    .to_owned(),
                "KeyError: 7 / File \"a.py\", line 4, in main",
            ),
            (
                format!(
                    "Exception in thread \"main\" java.lang.IllegalStateException: no log\n{java}\
                     Caused by: java.io.EOFException\n\tat java.base/java.io.In.read(In.java:1)\n\tat Header.read(Header.java:2)\n{java}\t... 3 more\n"
                ),
                "Exception in thread \"main\" java.lang.IllegalStateException: no log / Caused by: java.io.EOFException / at Header.read(Header.java:2)",
            ),
            (
                "raft: log.c:88: append: Assertion `index > 0' failed.\na\nb\nAborted\n".to_owned(),
                "raft: log.c:88: append: Assertion `index > 0' failed.",
            ),
            (
                "terminate called after throwing an instance of 'std::out_of_range'\n  what():  at\nAborted\n".to_owned(),
                "terminate called after throwing an instance of 'std::out_of_range' / what():  at",
            ),
            ("{\"level\":\"fatal\"}\n{\"level\":\"info\"}\n".to_owned(), r#"{"level":"fatal"}"#),
        ] {
            assert_eq!(of(&format!("started\n{log}"), "serving"), expected);
            assert_eq!(of("a warning", &log), expected, "on the standard output");
        }
    }
}
