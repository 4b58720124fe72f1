//! Restores the report of a death to the lines that its runtime would print by itself.
//!
//! A logger may have packed it into one line of JSON, a panic hook may have its own words for it, and other threads may have written into it.

use serde_json::Value;

use super::is_in_stack;

/// A report is read up to this many lines.
const LINES_MAX: usize = 400;
/// A traceback of Python begins within this many lines of its announcement.
const TRACEBACK_WITHIN: usize = 20;
const TRACEBACK: &str = "Traceback (most recent call last):";

/// The first of these lines begins the report.
pub(super) fn restore(lines: &[&str]) -> Vec<String> {
    let lines = &lines[..lines.len().min(LINES_MAX)];
    let first = lines.first().copied().unwrap_or_default();
    let lines = match of_json(first) {
        Some(text) => text.lines().filter(|line| !line.trim().is_empty()).map(str::to_owned).collect(),
        // A logger writes each record at once.
        None if record_at(first, true) == Some(0) => lines.iter().map(|&line| line.to_owned()).collect(),
        None => without_other_threads(lines),
    };
    of_hook(&lines).unwrap_or_else(|| with_plain_traceback(lines))
}

/// The message of a line of JSON, and below it the stack from any of its fields.
fn of_json(line: &str) -> Option<String> {
    fn texts<'j>(value: &'j Value, name: &'j str, all: &mut Vec<(&'j str, &'j str)>) {
        match value {
            Value::String(text) => all.push((name, text)),
            Value::Object(fields) => fields.iter().for_each(|(name, inner)| texts(inner, name, all)),
            _ => {}
        }
    }
    let (record, mut all) = (line.starts_with('{').then(|| serde_json::from_str(line).ok())??, Vec::new());
    texts(&record, "", &mut all);
    let field =
        |wanted: &str| all.iter().find(|(name, _)| name.trim_start_matches('@') == wanted).map(|one| one.1);
    let is_stack = |(name, text): &&(&str, &str)| {
        pattern!("(?i-u)stack|trace|exc|throw|error").is_match(name) && text.contains('\n')
    };
    let stack = all.iter().find(is_stack).map_or("", |one| one.1);
    Some(match field("panic.location") {
        Some(place) => {
            format!("panicked at {place}:\n{}\n{stack}", field("panic.payload").unwrap_or(NO_TEXT))
        }
        None => format!("{}\n{stack}", ["msg", "message", "event"].into_iter().find_map(field)?),
    })
}

/// What Rust prints for a panic whose value is no text.
const NO_TEXT: &str = "Box<dyn Any>";

/// A panic in the words of log-panics, tracing-panic, color-eyre, color-backtrace or better-panic.
fn of_hook(lines: &[String]) -> Option<Vec<String>> {
    let hooks = [
        pattern!(r"(?s)^[^\n]*panicked at '(?<message>.*?)': (?<place>\S+\.rs:[0-9]+)"),
        pattern!(
            r#"^.*A panic occurred.*?(panic\.payload="(?<message>.*)" )?panic\.location="(?<place>\S+\.rs:[0-9]+)"#
        ),
        pattern!(
            r"^.*The application panicked \(crashed\)\.\n(Message:)? +(?<message>.*)(?s:.*?)\n(Location:\s+|in )(?<place>\S+\.rs:[0-9]+)"
        ),
    ];
    let text =
        lines.first()?.contains("panic").then(|| lines[..lines.len().min(TRACEBACK_WITHIN)].join("\n"))?;
    let found = hooks.iter().find_map(|hook| hook.captures(&text))?;
    let message =
        found.name("message").and_then(|message| message.as_str().lines().next()).unwrap_or(NO_TEXT);
    let stack = lines[found[0].lines().count()..].iter().cloned();
    Some([format!("panicked at {}:1:", &found["place"]), message.into()].into_iter().chain(stack).collect())
}

/// Where a record of a logger begins in a line. Without `by_level`, only one with a time counts.
fn record_at(line: &str, by_level: bool) -> Option<usize> {
    let timed = pattern!(r"\[?([0-9]{4}[-/][0-9]{2}[-/][0-9]{2}[ T])?[0-9]{2}:[0-9]{2}:[0-9]{2}").find(line);
    let level = pattern!(
        r#"^(\[?(TRACE|DEBUG|INFO|WARN|WARNING|ERROR|CRITICAL)[\]: ]|\{")|(DEBUG|INFO|WARNING|ERROR|CRITICAL):[\w.]+:"#
    );
    timed.into_iter().chain(level.find(line).filter(|_| by_level)).map(|found| found.start()).min()
}

/// Python and Java write a line in several pieces, so the record of another thread can also begin inside of a line.
fn without_other_threads(lines: &[&str]) -> Vec<String> {
    let has_pieces = lines.first().is_some_and(|first| {
        first.starts_with("Exception ") || first.starts_with("Process ") || first.ends_with(TRACEBACK)
    });
    let (mut kept, mut is_open) = (Vec::<String>::new(), false);
    for line in lines {
        let is_between = |own: &&str| {
            own.is_empty() || has_pieces && (needs_more(own) || own.ends_with(char::is_alphanumeric))
        };
        let cut = record_at(line, has_pieces).map(|at| &line[..at]).filter(is_between);
        match (cut.unwrap_or(line), kept.last_mut()) {
            ("", _) => continue,
            (own, Some(begun)) if is_open && (needs_more(begun) || own.starts_with(':')) => *begun += own,
            (own, _) => kept.push(own.into()),
        }
        is_open = cut.is_some();
    }
    kept
}

/// Whether a runtime always writes another piece after this beginning of a line.
fn needs_more(begun: &str) -> bool {
    pattern!(r#"^( *|[\w.]+: |Exception in thread (".*" )?)$"#).is_match(begun)
}

/// Leaves only the announcement and the tracebacks of Python. Of an exception group, the first innermost exception stays.
fn with_plain_traceback(mut lines: Vec<String>) -> Vec<String> {
    let is_python = pattern!(
        r"Exception in (callback|thread .*:$)|Task exception was never|^Process [\w-]+:$|Traceback \(most"
    );
    let start = lines.iter().take(TRACEBACK_WITHIN).position(|line| line.ends_with(TRACEBACK));
    let Some(mut start) = start.filter(|_| is_python.is_match(&lines[0])) else { return lines };
    if lines[start].contains("Exception Group ") {
        let is_inner = |line: &String| line.trim_start() == format!("| {TRACEBACK}");
        start = lines.iter().position(is_inner).unwrap_or(start);
        for line in &mut lines {
            *line = pattern!(r"^ *[|+] ").replace(line, "").into_owned();
        }
    }
    lines.drain(start.min(1)..start);
    let (exception, mut is_in_frames) = (pattern!(r"^([\w<>]+\.[\w.<>]+|_*[A-Z]\w*[a-z]\w*)(: |:?$)"), false);
    lines.retain(|line| {
        let is_foreign = is_in_frames && !is_in_stack(line) && !exception.is_match(line);
        is_in_frames = line.ends_with(TRACEBACK) || is_in_frames && (is_foreign || is_in_stack(line));
        !is_foreign
    });
    lines
}
