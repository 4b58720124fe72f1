//! The summary at the end of a run, for the terminal. The verdict and the command that repeats the run come last.

use rafture_checker::verdict::Verdict;

use crate::figures;
pub(crate) use crate::figures::Row;
use crate::recovery_time::RecoveryTimes;
use crate::results::Results;
use crate::text_drawing::drawing;
use crate::wording::{self, visible};

/// Longer lines are hard to read.
pub(crate) const WIDTH_MAX: usize = 100;

/// The terminal, or the file, that the text is for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Screen {
    /// Whether it shows colours.
    pub color: bool,
    /// Characters in a line.
    pub width: usize,
}

impl Screen {
    /// A file or a pipe.
    pub const PLAIN: Screen = Screen { color: false, width: 80 };
}

/// The summary as plain text. It ends with a line feed, and has colours only if the screen shows them.
pub fn summary(results: &Results, screen: Screen) -> String {
    let color = screen.color;
    let mut text = String::new();
    let nodes = wording::counted(results.nodes as u64, "node");
    let heading = format!("{} · {} · {nodes} · {}", results.system, results.workload, results.network);
    line(&mut text, &paint(&visible(&heading), BOLD, color));
    line(&mut text, "");
    let times = RecoveryTimes::or_outages(results);
    if let Some(headline) = figures::recovery_headline(&times) {
        line(&mut text, &format!("{headline}\n"));
    }
    for table in figures::all(results, &times) {
        push_table(&mut text, &table, color);
        line(&mut text, "");
    }
    let resolution = figures::recovery_resolution(&times);
    let (violations, remarks) = wording::further_violations_and_remarks(results);
    let notes = remarks
        .into_iter()
        .chain(resolution.as_deref())
        .chain(wording::self_checks(results))
        .chain([&*results.note]);
    for note in notes.filter(|note| !note.is_empty()) {
        line(&mut text, &format!("note: {}", visible(note)));
    }
    let story = results.leading_timeline().map(|story| story.lines()).unwrap_or_default();
    if !story.is_empty() {
        line(&mut text, &format!("\n{}\n  {}\n", paint("what led to it", DIM, color), story.join("\n  ")));
    }
    if let Some((_, failure)) = results.failures().first() {
        text += &drawing(failure, screen);
        line(&mut text, "");
    }
    let verdict = paint(&results.verdict.to_string(), verdict_color(results.verdict), color);
    line(&mut text, &format!("{verdict}: {}", visible(&wording::verdict_sentence(results))));
    if let Some(answer) = &results.answer {
        line(&mut text, &format!("  {}", visible(answer)));
    }
    for violation in violations {
        line(
            &mut text,
            &format!("{}: {}", paint("also", verdict_color(results.verdict), color), visible(violation)),
        );
    }
    line(&mut text, &format!("repeat: {}", visible(&results.command)));
    text
}

/// Appends a table with its names at the left and its figures at the right of their columns.
pub(crate) fn push_table(text: &mut String, table: &[Row], color: bool) {
    let table: Vec<Vec<_>> = table.iter().map(|row| row.iter().map(|cell| visible(cell)).collect()).collect();
    let columns = table.first().map_or(0, Vec::len);
    let widths: Vec<usize> = (0..columns)
        .map(|column| table.iter().map(|row| row[column].chars().count()).max().unwrap_or(0))
        .collect();
    for (number, row) in table.iter().enumerate() {
        let mut cells = format!("  {:<width$}", row[0], width = widths[0]);
        for ((cell, width), heading) in row.iter().zip(&widths).zip(&table[0]).skip(1) {
            cells += &match figures::has_words(heading) {
                true => format!("  {cell:<width$}"),
                false => format!("  {cell:>width$}"),
            };
        }
        let style = if number == 0 { DIM } else { PLAIN };
        line(text, &paint(cells.trim_end(), style, color));
    }
}

/// Lines of at most `width` characters; a longer word gets a line of its own. A user may copy what stands in backticks, so that
/// counts as one word.
pub(crate) fn broken(text: &str, width: usize) -> Vec<String> {
    let mut lines: Vec<String> = Vec::new();
    let (is_paired, mut is_code) = (text.matches('`').count().is_multiple_of(2), false);
    let ends_word = |character: char| {
        is_code ^= is_paired && character == '`';
        character.is_whitespace() && !is_code
    };
    for word in text.split(ends_word).filter(|word| !word.is_empty()) {
        match lines.last_mut() {
            Some(last) if last.chars().count() + 1 + word.chars().count() <= width => {
                *last += " ";
                *last += word;
            }
            _ => lines.push(word.to_owned()),
        }
    }
    lines
}

fn line(text: &mut String, content: &str) {
    text.push_str(content);
    text.push('\n');
}

const PLAIN: &str = "";
const BOLD: &str = "1";
const DIM: &str = "2";

fn verdict_color(verdict: Verdict) -> &'static str {
    match verdict {
        Verdict::Valid => "1;32",
        Verdict::Vacuous | Verdict::Unknown => "1;33",
        Verdict::Harness | Verdict::Invalid => "1;31",
    }
}

/// `text` in the style of an ANSI escape sequence, if the screen shows colours.
pub(crate) fn paint(text: &str, style: &str, color: bool) -> String {
    if !color || style.is_empty() {
        return text.to_owned();
    }
    format!("\x1b[{style}m{text}\x1b[0m")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sample;

    #[test]
    fn a_summary_ends_with_the_verdict_and_the_command_that_repeats_the_run() {
        let expected = "\
rafture · register · 5 nodes · netns: root

Recovery time: 251 ms (1 gap in the writes).

  recovery time after  count  longest
  kill                     1   251 ms

  fault  planned  applied  proven  disturbed no client
  kill         1        1       1                    0

  operation   ok  fail  info  latency p50      p99  p99.9      max
  read       937     0     1      1.00 ms  1.00 ms      –  1.00 ms
  write      938     0     0      1.00 ms  1.00 ms      –  1.00 ms

  checker          verdict  seen
  linearizability    valid  –
  recovery           valid  1.0 s after the healing

note: recovery times have a resolution of 20 ms, and leave out the forced time without a majority
note: the seed repeats the plan, not the interleaving
valid: No violation in 1,875 successful operations. 1 fault took effect.
repeat: rafture run --workload register --faults kill --seed 7
";
        let summary = summary(&sample::results(), Screen::PLAIN);
        assert_eq!(summary, expected);
    }

    #[test]
    fn the_outages_of_an_older_run_are_not_called_recovery_times() {
        let mut results = sample::results();
        results.checkers.remove("recovery");
        let summary = summary(&results, Screen::PLAIN);
        assert!(summary.contains("Outage: 252 ms (1 fault)") && !summary.contains("ecovery"), "{summary}");
    }

    #[test]
    fn a_violation_is_described_once_with_the_node_that_answered() {
        let mut results = sample::invalid_results();
        results.reasons = vec!["stale read: client 4 read x = 3 after 4 had been written".into()];
        results.answer = Some("n3 answered; n4 was leader of term 7".into());
        results.nodes = 1;
        let summary = summary(&results, Screen::PLAIN);
        let end = "\
invalid: Stale read: client 4 read x = 3 after 4 had been written
  n3 answered; n4 was leader of term 7
repeat: rafture run --workload register --faults kill --seed 7
";
        assert!(summary.ends_with(end) && summary.matches("had been written").count() == 1, "{summary}");
        assert!(summary.starts_with("rafture · register · 1 node · "), "{summary}");
    }

    #[test]
    fn a_second_violation_stands_below_the_verdict() {
        let mut results = sample::invalid_results();
        results.reasons = vec!["wrong-price: client 2 completed `book → 3`".into()];
        let summary = summary(&results, Screen::PLAIN);
        assert!(
            summary.contains("\nalso: wrong-price: client 2 completed `book → 3`\nrepeat: "),
            "{summary}"
        );
    }

    #[test]
    fn texts_of_systems_and_histories_cannot_control_the_terminal() {
        let mut results = sample::invalid_results();
        let hostile = "\u{1b}[2J\u{202e}";
        results.system = hostile.into();
        results.command = hostile.into();
        results.reasons = vec![hostile.into()];
        let counts = results.operations.values().next().copied().expect("a count");
        results.operations.insert(hostile.into(), counts);
        let summary = summary(&results, Screen::PLAIN);
        assert!(!summary.contains(['\u{1b}', '\u{202e}']), "{summary:?}");
        assert!(summary.contains(r"repeat: \u001b[2J\u202e"), "{summary}");
    }

    #[test]
    fn a_line_is_not_broken_inside_of_backticks() {
        assert_eq!(broken("add `a  # why` to  it", 8), ["add", "`a  # why`", "to it"]);
        assert_eq!(broken("it`s a b c d", 8), ["it`s a b", "c d"]);
    }

    #[test]
    fn only_a_screen_with_colours_gets_colours() {
        let results = sample::results();
        assert!(!summary(&results, Screen::PLAIN).contains('\x1b'));
        assert!(
            summary(&results, Screen { color: true, ..Screen::PLAIN })
                .contains("\x1b[1;32mvalid\x1b[0m: No violation")
        );
    }
}
