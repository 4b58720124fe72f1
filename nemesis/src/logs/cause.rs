//! The message and the place of a crash, in the forms of Rust, Go, Java, Python, C and C++, and of the usual loggers.
//!
//! Users accept a crash by its name. So the name must be the same in each run, and should survive an edit elsewhere in the file.

use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

use super::name::{comparisons, stable_words, without_values};
use super::{is_in_stack, report};

const MESSAGE_CHARACTERS: usize = 300;

/// Why a thread or a process has died.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Cause {
    /// Without the prefix of its log line.
    pub message: String,
    /// Such as `log.go:7`.
    pub place: Option<String>,
    /// The path of that file, as the log has it.
    #[serde(default)]
    pub file: Option<PathBuf>,
    /// Words that tell it from other causes: those of the message, the file and the function.
    pub name: String,
    /// Whether it is a panic, an uncaught exception, a failed assertion or the report of a sanitizer.
    pub is_panic: bool,
    /// Whether the name ends with the number of a line, which an edit of the file can change.
    #[serde(default)]
    pub has_line: bool,
}

/// A frame of a stack. The function may be empty.
#[derive(Clone, Copy)]
struct Frame<'a> {
    file: &'a str,
    line: &'a str,
    function: &'a str,
}

impl Cause {
    /// The cause in these lines of a log. The first one begins a panic, or is the message.
    pub fn of(lines: &[&str]) -> Cause {
        Cause::of_panic(lines, &report::restore(lines))
            .unwrap_or_else(|| of_line(lines.first().unwrap_or(&"")))
    }

    /// `None` if the first line begins no panic. `restored` is what [`report::restore`] makes of the lines.
    pub(super) fn of_panic(lines: &[&str], restored: &[String]) -> Option<Cause> {
        let read = |lines: &[&str]| {
            let (first, rest) = lines.split_first()?;
            [rust, go, go_signal, race, python, hotspot, java, sanitizer, native]
                .iter()
                .find_map(|read| read(first, rest))
        };
        let found = read(&Vec::from_iter(restored.iter().map(String::as_str))).or_else(|| read(lines))?;
        Some(Cause { is_panic: true, ..found })
    }

    /// The number of its line in the source.
    pub fn line(&self) -> Option<&str> {
        Some(self.place.as_ref()?.rsplit_once(':')?.1)
    }

    /// Whether both are the same within one build.
    pub(crate) fn is_same(&self, other: &Cause) -> bool {
        self.name == other.name && self.place == other.place
    }

    /// The same with the comparisons of its message in its name, unless the line is there already.
    #[must_use]
    pub fn with_comparisons(mut self) -> Cause {
        let words = comparisons(&self.message);
        if !words.is_empty() && !self.has_line {
            self.name = format!("{} {}", self.name, words.join(" "));
        }
        self
    }

    /// Whether a line of the same log, with this cause, is a part of it. The line may lack the place, or have other printed values.
    pub fn includes(&self, line: &Cause) -> bool {
        let has = |all: &str, part: &str| !part.is_empty() && all.contains(part);
        let [own, other] = [self, line].map(|one| stable_words(&without_values(&one.message)));
        let has_message = has(&stable_words(&self.message), &stable_words(&line.message))
            || own == other && !own.is_empty();
        has(&self.name, &line.name) || has_message && (line.place.is_none() || line.place == self.place)
    }

    /// Leaves the file out of the name if it is the script among these words of a command, or a module beside it. Another build has
    /// another script, which may import the old one.
    pub(crate) fn without_script(mut self, command: &[PathBuf]) -> Cause {
        let is_python = |path: &Path| path.extension().is_some_and(|ending| ending == "py");
        let is_script = |file: &&Path| {
            let is_beside =
                |word: &Path| is_python(word) && is_python(file) && word.parent() == file.parent();
            self.is_panic
                && command.iter().any(|word| word.file_name() == file.file_name() || is_beside(word))
        };
        if let Some(file) = self.file.as_deref().filter(is_script).and_then(|file| file.file_name()?.to_str())
            && let Some((words, function)) = self.name.rsplit_once(&format!(" {file}"))
        {
            self.name = format!("{words}{function}");
        }
        self
    }

    /// The end of a process that has logged no reason, such as `signal 11`.
    pub(crate) fn of_status(status: String) -> Cause {
        Cause { message: status.clone(), name: status, ..Cause::default() }
    }

    fn new(message: &str, frame: Option<Frame<'_>>) -> Cause {
        let message: String = message.trim().chars().take(MESSAGE_CHARACTERS).collect();
        let file = frame.map(|frame| frame.file.into());
        let frame =
            frame.map(|frame| Frame { file: frame.file.rsplit('/').next().unwrap_or_default(), ..frame });
        let place =
            frame.map(|Frame { file, function, .. }| format!(" {file} {function}")).unwrap_or_default();
        let name = (stable_words(&message) + &place).trim().to_owned();
        Cause {
            message,
            place: frame.map(|frame| format!("{}:{}", frame.file, frame.line)),
            file,
            name,
            ..Cause::default()
        }
    }

    /// The same for a message into which a program may have printed values.
    fn printed(message: &str, frame: Option<Frame<'_>>) -> Cause {
        let whole = Cause::new(message, frame);
        Cause { name: Cause::new(&without_values(&whole.message), frame).name, ..whole }
    }
}

impl std::fmt::Display for Cause {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(&self.message)?;
        self.place.as_ref().map_or(Ok(()), |place| write!(f, " (at {place})"))
    }
}

/// The groups `file`, `line` and `function` of a pattern.
fn frame<'a>(pattern: &regex::Regex, text: &'a str) -> Option<Frame<'a>> {
    let found = pattern.captures(text)?;
    let [file, line, function] =
        ["file", "line", "function"].map(|name| found.name(name).map_or("", |part| part.as_str()));
    Some(Frame { file, line, function })
}

fn source(text: &str) -> Option<Frame<'_>> {
    frame(pattern!(r"(?-u)(?<file>[\w+-]+\.(rs|go|c|cc|cpp|cxx|h|hh|hpp|py|java)):(?<line>\d+)"), text)
}

fn rust(first: &str, rest: &[&str]) -> Option<Cause> {
    let (_, after) = first.split_once("panicked at ")?;
    // Before Rust 1.73, the message came first. A hook may write both parts into one line.
    let (message, place) = match after.strip_prefix('\'') {
        Some(quoted) => quoted.rsplit_once("', ").or_else(|| Some((quoted, rest.get(1)?)))?,
        None => match pattern!(r"^\S+?:[0-9]+:[0-9]+:(\\n| )?").find(after)? {
            place if place.end() < after.len() => (&after[place.end()..], place.as_str()),
            place => (rest.first().copied().unwrap_or_default(), place.as_str()),
        },
    };
    // The messages of Rust's library are the same in many places. Without a backtrace, only the line can tell them apart.
    let general = pattern!(
        "^(called `|index out of|range |attempt to |explicit panic|assertion `left .. right` failed$|internal error: entered unreachable code$|not (yet )?implemented$)"
    );
    let (place, is_general) = (source(place)?, general.is_match(message));
    let needs_function = is_general || stable_words(&without_values(message)).is_empty();
    let function = if needs_function { rust_function(rest).unwrap_or(place.line) } else { "" };
    let found = Cause::printed(message, Some(Frame { function, ..place }));
    Some(Cause { has_line: function == place.line, ..found })
}

/// The first function of the program in the backtrace below a message.
fn rust_function<'a>(lines: &[&'a str]) -> Option<&'a str> {
    let call = pattern!(r"^ +[0-9]+: +(0x[0-9a-f]+ - )?(?<function>.*?)(::h[0-9a-f]{16})?$");
    let runtime = pattern!(
        r"^<?(std|core|alloc|backtrace|log_panics|tracing_panic|__rustc)(::|\[)|^<\w+ as core::|^<unknown>|^_*rust_"
    );
    let stack = lines.iter().skip(1).take_while(|line| is_in_stack(line));
    let mut paths = stack.filter_map(|line| Some(frame(call, line)?.function));
    // A hook of the program comes before the frames of the panic.
    let path =
        paths.by_ref().skip_while(|path| !path.contains("panicking")).find(|path| !runtime.is_match(path))?;
    path.rsplit("::").find(|name| name.starts_with(|first: char| first.is_alphabetic() || first == '_'))
}

fn go(first: &str, rest: &[&str]) -> Option<Cause> {
    let start = pattern!(r"^(panic|fatal error): |http2?: panic serving ").find(first)?;
    let stack = &rest[rest
        .iter()
        .take(20)
        .position(|line| line.starts_with("goroutine ") || *line == "runtime stack:")?..];
    // A program that has recovered prints its stack with this function.
    let is_caught = stack.get(1).is_some_and(|line| line.starts_with("runtime/debug.Stack"));
    (!is_caught).then(|| {
        Cause::printed(
            first[start.start()..].split(" [recovered").next().unwrap_or_default(),
            go_frame(stack),
        )
    })
}

/// Go reports a signal in C code without the word `panic`. The first goroutine besides the scheduler's has called that code.
fn go_signal(first: &str, rest: &[&str]) -> Option<Cause> {
    is_go_signal(first, rest.first()?).then(|| {
        let is_head = |line: &&str| line.starts_with("goroutine ") && !line.starts_with("goroutine 0 ");
        let stack = rest.split(is_head).nth(1).unwrap_or_default();
        let mut calls = stack.windows(2).filter(|two| !two[0].starts_with("runtime."));
        Cause::new(first, calls.find_map(go_frame))
    })
}

pub(super) fn is_go_signal(line: &str, next: &str) -> bool {
    next.starts_with("PC=") && pattern!("^SIG[A-Z]+: ").is_match(line)
}

/// A signal in the JVM or in a native library. The first line is the same for all of them.
fn hotspot(first: &str, rest: &[&str]) -> Option<Cause> {
    first.starts_with("# A fatal error has been detected").then_some(())?;
    let mut lines =
        rest.iter().map_while(|line| line.strip_prefix('#')).map(str::trim).filter(|line| !line.is_empty());
    let what = lines.next()?.split(" (").next()?;
    let frame = lines.skip_while(|line| *line != "Problematic frame:").nth(1);
    // The name of a library that was unpacked from a jar has a random number.
    let function = frame.map(|frame| frame.rsplit_once("]  ").map_or(frame, |(_, function)| function));
    Some(Cause::new(&function.map_or_else(|| what.into(), |function| format!("{what} in {function}")), None))
}

fn race(first: &str, rest: &[&str]) -> Option<Cause> {
    // Either of the two accesses can come first.
    let is_access = |(_, line): &(usize, &&str)| line.contains(" at 0x") && line.contains("goroutine");
    let frames =
        rest.iter().enumerate().filter(is_access).take(2).filter_map(|(at, _)| go_frame(&rest[at..]));
    (first == "WARNING: DATA RACE")
        .then(|| Cause::new("data race", frames.min_by_key(|one| (one.file, one.function))))
}

/// The first frame outside of the runtime and the logger. Each frame has a line for the function, and one for the file.
fn go_frame<'a>(stack: &[&'a str]) -> Option<Frame<'a>> {
    let is_helper = |line: &str| {
        ["/runtime/", "zap", "logger", "/log/", "/net/http/"].iter().any(|name| line.contains(name))
    };
    stack.windows(2).filter(|two| is_in_stack(two[1]) && !is_helper(two[1])).find_map(|two| {
        let mut names = two[0].rsplit_once('(')?.0.rsplit('.');
        let function = names.find(|name| {
            !name.trim_start_matches("func").starts_with(|first: char| first.is_ascii_digit())
        })?;
        Some(Frame { function, ..source(two[1])? })
    })
}

/// The exception at the end of a chain of tracebacks is the one that was not caught.
fn python(first: &str, rest: &[&str]) -> Option<Cause> {
    let is_start = |line: &str| line.ends_with("Traceback (most recent call last):");
    let mut rest = if is_start(first) {
        rest
    } else {
        &rest[rest.iter().take(3).position(|line| is_start(line))? + 1..]
    };
    loop {
        let end = rest.iter().position(|line| !is_in_stack(line))?;
        if rest.get(end + 2).is_some_and(|line| is_start(line) && rest[end + 1].contains("above exception")) {
            rest = &rest[end + 3..];
            continue;
        }
        let call = pattern!(r#"^  File "(?<file>.*)", line (?<line>[0-9]+)(, in (?<function>.*))?"#);
        let frames = rest[..end].iter().rev().filter_map(|line| frame(call, line));
        let is_in_library =
            |frame: &Frame<'_>| frame.file.contains("/lib/python") && !frame.file.contains("-packages/");
        return Some(Cause::printed(rest[end], frames.min_by_key(is_in_library)));
    }
}

/// One exception wraps many different root causes, so the last `Caused by` counts.
fn java(first: &str, rest: &[&str]) -> Option<Cause> {
    let is_frame = |line: &&str| is_in_stack(line) && line.trim_start().starts_with("at ");
    let start = rest.iter().take(3).position(is_frame);
    let mut message = match pattern!(r#"Exception in thread ".*?" (.+)"#).captures(first) {
        Some(uncaught) => uncaught.get(1)?.as_str(),
        // Only in asyncio do these words announce an exception that nobody has caught.
        None if first.contains("Exception in callback ") => return None,
        None => start?.checked_sub(1).map_or(first, |before| rest[before]),
    };
    let mut place = None;
    for line in &rest[start.unwrap_or(0)..] {
        if let Some(cause) = line.strip_prefix("Caused by: ") {
            (message, place) = (cause, None);
        } else if !is_in_stack(line) {
            break;
        } else if !pattern!(r"at (java|jdk|sun|scala|kotlin)\.").is_match(line) {
            place = place.or(frame(
                pattern!(r"\.(lambda\$)?(?<function>[^.$(]+)[^.(]*\((?<file>[^:]+):(?<line>[0-9]+)"),
                line,
            ));
        }
    }
    Some(Cause::printed(&pattern!(r"^([a-z0-9_]+\.)+").replace(message, ""), place))
}

fn sanitizer(first: &str, rest: &[&str]) -> Option<Cause> {
    let message =
        pattern!(r"(?:ERROR|WARNING): ([A-Za-z]+Sanitizer: .*?)( on | \(pid|$)").captures(first)?.get(1)?;
    let call = pattern!(r"#[0-9]+ (0x[0-9a-f]+ in )?(?<function>[^ (<]+).* (?<file>[^ :]+):(?<line>[0-9]+)");
    let mut frames = rest.iter().filter_map(|line| frame(call, line));
    let is_own = |frame: &Frame<'_>| {
        !["sanitizer", "compiler-rt", "/usr/include"].iter().any(|name| frame.file.contains(name))
    };
    Some(Cause::new(message.as_str(), frames.find(is_own)))
}

/// A line of C or C++ counts only with its place. Other lines have the same words, as in `Health Check failed: timeout`.
fn native(first: &str, rest: &[&str]) -> Option<Cause> {
    if first.starts_with("terminate called ") {
        let what =
            rest.first().and_then(|line| line.split_once("what():")).map_or("", |(_, what)| what.trim());
        let class = first.replace("terminate called after throwing an instance of", "uncaught");
        return Some(Cause::new(&format!("{class} {what}"), None));
    }
    let with_place = pattern!(
        r"\.(?:c|cc|cpp|cxx|h|hh|hpp):[0-9]+(?:: .*(Assertion [`'].*' failed)|\] (Check failed: .*)|:[0-9]+: (runtime error: .*))|^(Assertion failed: .*[0-9][).]?)$"
    );
    Some(Cause::new(with_place.captures(first)?.iter().skip(1).flatten().next()?.as_str(), source(first)))
}

/// A line in JSON, in logfmt, or with a prefix such as time, level and thread.
fn of_line(line: &str) -> Cause {
    let pairs = pattern!(r#"(?:"@?([a-z]+)": ?|(?:^| )([a-z]+)=)(?:"((?:[^"\\]|\\.)*)|([^ ,{]+))"#);
    let field = |names: &[&str]| {
        pairs.captures_iter(line).find_map(|pair| {
            let mut parts = pair.iter().skip(1).flatten().map(|part| part.as_str());
            parts.next().filter(|name| names.contains(name)).and(parts.next())
        })
    };
    if let Some(message) = field(&["msg", "message"]) {
        // One message wraps many different errors.
        let error = field(&["error", "err"]).map(|error| format!(": {error}")).unwrap_or_default();
        return Cause::new(&format!("{message}{error}"), field(&["caller", "source"]).and_then(source));
    }
    let prefix = pattern!(concat!(
        // All up to the level, or the prefix of syslog, or that of glog, or a time. Then threads and places.
        r"^(?:.{0,80}?(?-u:\b(?:FATAL|PANIC|CRITICAL|CRIT|SEVERE|ERROR|WARNING|WARN|INFO|DEBUG|FTL|ERR)\b *\]?|(?i:\[(?:fatal|critical|error|warning|info)\]))",
        r"|.{0,60}?[0-9]:[0-9]{2}.{0,80}?\[[0-9]+\]:|[FEWI][0-9]{4,8} .*?\]|\[?[0-9][0-9TZ:/., +-]+[ \t\]])?",
        r"(?:[ \t:|-]+|\[[^\]]*\]|\([^)]*\)|[^ \t]+\.[a-z]+:[0-9]+)*"
    ));
    let end = prefix.find(line).map(|prefix| prefix.end()).filter(|&end| end < line.len()).unwrap_or(0);
    Cause::new(&line[end..], source(&line[..end]))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_prefix_of_a_log_line_is_in_the_name() {
        for prefix in [
            "",
            "Fri Jan  1 20:00:10 2027 FATAL",
            "Saturday, 02 May 2026 08:00:10 PM",
            "Fri Jan  1 20:00:10 CEST 2027",
            "Dec 31 23:59:59 runner-abc kv[812]:",
            "2027-01-01T20:00:10.123Z [raft-worker] ERROR [node alpha] -",
            "[2027-01-01 20:00:10.123] [kv] [critical]",
            "2027/01/01 20:00:10",
            "17889:S 02 Jan 2027 08:06:55.202 #",
        ] {
            let line = format!("{prefix} entry 17 of deadbeef-aaaa-4bbb is gone after 3 ms from /ci/abc/wal");
            assert_eq!(Cause::of(&[&line]).name, "entry of is gone after from wal", "{line}");
        }
    }

    #[test]
    fn a_name_has_no_script_and_has_a_line_only_without_a_function() {
        let cause = Cause::of(&[
            "Traceback (most recent call last):",
            "  File \"/a/kv.py\", line 4, in tick",
            "KeyError: 'alpha'",
        ]);
        let (own, library) = (
            cause.clone().without_script(&["/a/main.py".into()]),
            cause.without_script(&["/b/main.py".into()]),
        );
        assert_eq!([&own.name, &library.name], ["KeyError tick", "KeyError kv.py tick"]);
        let is_part = |line| own.includes(&Cause::of(&[line]));
        assert!(own.includes(&library) && is_part("KeyError: 'alpha'") && is_part("KeyError: 'beta'"));
        assert!(!is_part("ValueError: 'alpha'") && !is_part("ERROR other.py:9 KeyError: 'alpha'"));
        let lines = [
            "thread 'a' panicked at a.rs:9:5:",
            "explicit panic",
            "stack backtrace:",
            "   0: std::panicking::begin",
            "   1: kv::step",
        ];
        let (traced, plain) = (Cause::of(&lines), Cause::of(&lines[..2]));
        assert_eq!(
            (&*traced.name, traced.has_line, plain.has_line),
            ("explicit panic a.rs step", false, true)
        );
    }

    #[test]
    fn opposite_assertions_have_different_names() {
        let cause = |message| Cause::of(&["thread 'a' panicked at a.rs:9:5:", message]).with_comparisons();
        let (less, greater) = (cause("assertion failed: a < b"), cause("assertion failed: a >= b"));
        assert_eq!([&less.name, &greater.name], ["assertion failed a.rs lt", "assertion failed a.rs ge"]);
        assert_eq!(
            cause("assertion `left == right` failed: term").name,
            "assertion left right failed term a.rs"
        );
    }

    #[test]
    fn a_line_with_fields_is_named_by_its_message_its_error_and_its_file() {
        for line in [
            r#"ts=1.5 level=fatal service=kv caller=apply.go:88 msg="no start" err="torn record 7""#,
            r#"{"level":"fatal","caller":"kv/apply.go:88","msg":"no start","error":"torn record 7","stack":"ma"#,
            r#"{"time": "Fri", "fields": {"message": "no start: torn record 7"}, "source": "apply.go:88"}"#,
            "F0101 20:00:10.123456    812 apply.go:88] no start: torn record 7",
        ] {
            let cause = Cause::of(&[line]);
            assert_eq!(cause.to_string(), "no start: torn record 7 (at apply.go:88)", "{line}");
            assert_eq!((&*cause.name, cause.is_panic), ("no start torn record apply.go", false));
        }
    }
}
