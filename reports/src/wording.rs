//! Texts that all reports share: the sentence and the meaning of a verdict, numbers, durations.

use std::borrow::Cow;

use rafture_checker::consistency::Consistency;
use rafture_checker::counterexample::Counterexample;
use rafture_checker::verdict::Verdict;

use crate::results::{Results, StoredCheck};

const DAY_H: f64 = 24.0;
const YEAR_H: f64 = 8_766.0;

/// One sentence that says why the run has its verdict.
pub(crate) fn verdict_sentence(results: &Results) -> String {
    let sentence = main_sentence(results);
    let shortfall = results.figure(|figures| figures.shortfall.as_deref());
    // A violation stands, however little the run did.
    match shortfall
        .map(capitalized)
        .filter(|text| results.verdict != Verdict::Invalid && !sentence.starts_with(text))
    {
        Some(shortfall) => format!("{} {}", ended(&sentence), ended(&shortfall)),
        None => sentence,
    }
}

fn main_sentence(results: &Results) -> String {
    if results.verdict == Verdict::Valid {
        return valid_sentence(results);
    }
    let violation =
        |(_, failure): &(&str, Counterexample)| format!("{}: {}", failure.anomaly, failure.sentence);
    let main = match results.verdict {
        Verdict::Invalid => results.failures().first().map(violation),
        Verdict::Unknown => results.interruption().map(str::to_owned),
        _ => None,
    };
    let reason = main.or_else(|| results.reasons.first().cloned()).or_else(|| checker_sentence(results));
    reason.map_or_else(|| "No reason was recorded.".to_owned(), |reason| capitalized(&reason))
}

/// The warning for a run whose nodes have spent time on self-checks.
pub(crate) fn self_checks(results: &Results) -> Option<&'static str> {
    let has_them = results.figure(|figures| figures.self_checks) == Some(true);
    has_them.then_some("The latencies include the self-checks of the nodes.")
}

/// The reasons that [`verdict_sentence`] does not already contain, how far the run came if it was stopped, and the remarks of checkers.
pub(crate) fn further_reasons(results: &Results) -> Vec<&str> {
    let sentence = main_sentence(results);
    let mut reasons: Vec<&str> = results.reasons.iter().map(String::as_str).collect();
    reasons.extend(results.interruption().filter(|reason| !reasons.contains(reason)));
    reasons.extend(results.checkers.values().flat_map(|checker| &checker.remarks).map(String::as_str));
    reasons.retain(|reason| capitalized(reason) != sentence);
    reasons
}

/// The [`further_reasons`] that are violations, and the others.
pub(crate) fn further_violations_and_remarks(results: &Results) -> (Vec<&str>, Vec<&str>) {
    let is_violation = |reason: &&str| {
        results.verdict == Verdict::Invalid && results.reasons.iter().any(|one| one == reason)
    };
    further_reasons(results).into_iter().partition(is_violation)
}

fn valid_sentence(results: &Results) -> String {
    let ok: u64 = results.operations.values().map(|count| count.ok).sum();
    let proven: u64 = results.faults.values().map(|count| count.proven).sum();
    let faults = match proven {
        0 => "No fault was injected.".to_owned(),
        some => format!("{} took effect.", counted(some, "fault")),
    };
    format!("No violation in {} successful operations. {faults}", grouped(ok))
}

/// The first sentence of a checker that has the same verdict as the run.
fn checker_sentence(results: &Results) -> Option<String> {
    let worst = results.checkers.values().filter(|checker| checker.verdict == results.verdict);
    worst.flat_map(StoredCheck::sentences).next()
}

/// The text as the start of a sentence. A name such as `n2` stays as it is.
pub fn capitalized(text: &str) -> String {
    if text.chars().nth(1).is_some_and(|second| second.is_ascii_digit()) {
        return text.to_owned();
    }
    let mut rest = text.chars();
    rest.next().map_or_else(String::new, |first| first.to_uppercase().chain(rest).collect())
}

/// The promise that a violation breaks, for readers who do not know the name of the consistency model. Weaker models have none.
pub(crate) fn promise(consistency: Consistency) -> Option<&'static str> {
    match consistency {
        Consistency::Linearizable => Some(
            "The violated guarantee: the cluster behaves like a single server, so every client sees the effect of an operation as soon as it is complete.",
        ),
        Consistency::StrictSerializable => Some(
            "The violated guarantee: transactions behave as if they ran one after the other, each at some moment between its start and its end.",
        ),
        Consistency::Integrity => Some(
            "The violated guarantee: everything that was acknowledged is kept, and nothing else appears. If there are replicas, they agree in the end.",
        ),
        _ => None,
    }
}

/// What a client is, for a reader of a counterexample.
pub(crate) const CLIENT: &str = "A client is one connection to the system, with one operation at a time. ";

/// `text` with a full stop at its end.
pub(crate) fn ended(text: &str) -> String {
    format!("{}.", text.trim_end_matches('.'))
}

/// What a verdict means, for a reader who sees it for the first time.
pub(crate) fn verdict_meaning(verdict: Verdict) -> &'static str {
    match verdict {
        Verdict::Valid => "every checker accepts the run",
        Verdict::Vacuous => "the run proves nothing",
        Verdict::Unknown => "the run or a checker was stopped before its end",
        Verdict::Harness => "the test suite itself failed",
        Verdict::Invalid => "a checker found a violation",
    }
}

/// `1,234,567`.
pub(crate) fn grouped(number: u64) -> String {
    let digits = number.to_string();
    let mut grouped = String::with_capacity(digits.len() + digits.len() / 3);
    for (position, digit) in digits.chars().enumerate() {
        if position > 0 && (digits.len() - position).is_multiple_of(3) {
            grouped.push(',');
        }
        grouped.push(digit);
    }
    grouped
}

/// `1 node`, `1,234 nodes`.
pub fn counted(number: u64, noun: &str) -> String {
    format!("{} {noun}{}", grouped(number), if number == 1 { "" } else { "s" })
}

/// A number without trailing zeros: `0.25`, `3`, `12.5`.
pub(crate) fn number(value: f64) -> String {
    match trimmed(&format!("{value:.6}")) {
        "-0" => "0".to_owned(),
        text => text.to_owned(),
    }
}

/// A number with decimals, without the zeros at its end.
pub(crate) fn trimmed(decimals: &str) -> &str {
    decimals.trim_end_matches('0').trim_end_matches('.')
}

/// Milliseconds with a unit and three digits: `0.41 ms`, `37.0 ms`, `1.50 s`.
pub fn duration(ms: f64) -> String {
    match ms {
        ms if !ms.is_finite() => "never".to_owned(),
        ms if ms < 10.0 => format!("{ms:.2} ms"),
        ms if ms < 100.0 => format!("{ms:.1} ms"),
        ms if ms < 1_000.0 => format!("{ms:.0} ms"),
        ms => format!("{:.2} s", ms / 1_000.0),
    }
}

pub(crate) fn duration_or_dash(ms: Option<f64>) -> String {
    ms.map_or_else(|| "–".to_owned(), duration)
}

/// A time of the run: `12.34 s`.
pub(crate) fn seconds(time_ns: u64) -> String {
    format!("{:.2} s", time_ns as f64 / 1e9)
}

/// A size with its unit: `12.0 kB`.
pub(crate) fn bytes(size: u64) -> String {
    match size {
        0..1_000 => format!("{size} B"),
        1_000..1_000_000 => format!("{:.1} kB", size as f64 / 1e3),
        1_000_000..1_000_000_000 => format!("{:.1} MB", size as f64 / 1e6),
        _ => format!("{:.1} GB", size as f64 / 1e9),
    }
}

/// Operations per second as a whole number, or a dash if there is none.
pub(crate) fn rate(per_second: Option<f64>) -> String {
    per_second.map_or_else(|| "–".to_owned(), |rate| grouped(rate.round() as u64))
}

/// How often something happens: `12 per hour`, `3 per day`, `once in 26 days`. A rate below once a year rests on assumptions alone.
pub fn frequency(per_hour: f64) -> String {
    let every = |count: f64, unit: &str| match rounded(count).as_str() {
        "1" => format!("once per {unit}"),
        count => format!("{count} per {unit}"),
    };
    match per_hour {
        often if often >= 1.0 => every(often, "hour"),
        some if some * DAY_H >= 0.96 => every(some * DAY_H, "day"),
        rare if rare * YEAR_H >= 1.04 => format!("once in {} days", rounded(1.0 / (rare * DAY_H))),
        rare if rare * YEAR_H >= 0.96 => "once a year".to_owned(),
        _ => "less than once a year".to_owned(),
    }
}

/// A rate that was measured. If nothing was seen, it may still happen.
pub(crate) fn measured_frequency(per_hour: f64) -> String {
    if per_hour > 0.0 { frequency(per_hour) } else { "none seen".to_owned() }
}

/// Two digits are enough for a rate.
fn rounded(value: f64) -> String {
    let unit = 10f64.powf(value.log10().floor() - 1.0);
    let value = (value / unit).round() * unit;
    if value >= 10.0 { grouped(value.round() as u64) } else { number((value * 10.0).round() / 10.0) }
}

/// At most `characters_max` characters of `text`, then an ellipsis if something is missing.
pub fn shortened(text: &str, characters_max: usize) -> Cow<'_, str> {
    match text.char_indices().nth(characters_max) {
        Some((end, _)) => Cow::Owned(format!("{}…", &text[..end])),
        None => Cow::Borrowed(text),
    }
}

/// Like [`shortened`], for our own sentences. It closes a code span that was cut, because pages need backticks in pairs.
pub(crate) fn shortened_prose(text: &str, characters_max: usize) -> String {
    let is_open = |text: &str| text.matches('`').count() % 2 == 1;
    let short = shortened(text, characters_max).into_owned();
    if is_open(&short) && !is_open(text) { short + "`" } else { short }
}

/// `text` without the sequences that set the colours of a terminal.
pub(crate) fn without_colors(text: &str) -> String {
    let mut parts = text.split("\x1b[");
    let mut kept = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        let after = part.trim_start_matches(|character: char| character.is_ascii_digit() || character == ';');
        kept.extend(after.strip_prefix('m').map_or(["\x1b[", part], |rest| ["", rest]));
    }
    kept
}

/// `text` with every invisible character written as its code: `\u0007`. Tabs and line feeds stay.
///
/// Invisible are control characters, marks that change the direction of writing (they make text read backwards),
/// and two further code points that XML forbids.
pub fn visible(text: &str) -> Cow<'_, str> {
    if !text.contains(is_invisible) {
        return Cow::Borrowed(text);
    }
    let mut shown = String::with_capacity(text.len() + 16);
    for character in text.chars() {
        match is_invisible(character) {
            true => shown.push_str(&format!("\\u{:04x}", u32::from(character))),
            false => shown.push(character),
        }
    }
    Cow::Owned(shown)
}

fn is_invisible(character: char) -> bool {
    let changes_direction =
        matches!(character, '\u{200e}' | '\u{200f}' | '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}');
    let is_forbidden = matches!(character, '\u{fffe}' | '\u{ffff}');
    changes_direction || is_forbidden || (character.is_control() && !matches!(character, '\n' | '\t'))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_name_of_a_node_is_not_capitalized() {
        assert_eq!(["no leader", "n2 leads", ""].map(capitalized), ["No leader", "n2 leads", ""]);
    }

    #[test]
    fn invisible_characters_are_written_as_codes() {
        assert_eq!(visible("a\tb\nç 漢"), "a\tb\nç 漢");
        assert_eq!(
            visible("\0\x1b[31m\r\u{85}\u{202e}\u{ffff}"),
            r"\u0000\u001b[31m\u000d\u0085\u202e\uffff"
        );
    }

    #[test]
    fn numbers_and_durations_are_rounded_and_have_units() {
        assert_eq!([0, 999, 1_000, 1_234_567].map(grouped), ["0", "999", "1,000", "1,234,567"]);
        let durations = [0.414, 37.04, 250.0, 1_500.0].map(duration);
        assert_eq!(durations, ["0.41 ms", "37.0 ms", "250 ms", "1.50 s"]);
    }

    #[test]
    fn one_thing_is_singular() {
        assert_eq!([0, 1, 1_500].map(|count| counted(count, "node")), ["0 nodes", "1 node", "1,500 nodes"]);
    }

    #[test]
    fn frequencies_have_the_unit_that_a_person_would_use() {
        let rates = [0.0, 1234.0, 12.0, 1.0, 0.5, 1.0 / 24.0, 1.0 / 631.2, 1.0 / 8_760.0, 1.0 / 87_660.0];
        let expected = [
            "less than once a year",
            "1,200 per hour",
            "12 per hour",
            "once per hour",
            "12 per day",
            "once per day",
            "once in 26 days",
            "once a year",
            "less than once a year",
        ];
        assert_eq!(rates.map(frequency), expected);
        assert_eq!([1.04, 2.5].map(frequency), ["once per hour", "2.5 per hour"]);
    }

    #[test]
    fn a_long_text_is_cut_between_characters() {
        assert_eq!([shortened("çç漢", 2), shortened("çç", 2)], ["çç…", "çç"]);
    }

    #[test]
    fn a_cut_code_span_is_closed_only_in_prose() {
        let texts = ["`a` `bcd` e", "`abcde`", "`a` bcd `e`", "it`s a text"];
        assert_eq!(
            texts.map(|text| shortened_prose(text, 6)),
            ["`a` `b…`", "`abcde…`", "`a` bc…", "it`s a…"]
        );
        assert_eq!(shortened("`abcde`", 6), "`abcde…");
    }
}
