//! The answer on the terminal, on one screen: the recommendation with its cost and its lines, then one row for each setting.

use super::{Tuning, labels, section};
use crate::terminal::{Screen, WIDTH_MAX, broken, paint, push_table};
use crate::wording::visible;

const BOLD: &str = "1";
const GOOD: &str = "1;32";
const UNSURE: &str = "1;33";
/// Lines are not broken below this width.
const WIDTH_MIN: usize = 40;
/// Only the page has the further paragraphs of the diagnosis.
const PARAGRAPHS_MAX: usize = 3;

/// The summary, with colours only if the screen shows them. Ends with a line feed.
pub fn terminal(tuning: &Tuning, screen: Screen) -> String {
    // A file or a log has no width.
    let width = if screen.color { screen.width.clamp(WIDTH_MIN, WIDTH_MAX) } else { WIDTH_MAX };
    let mut out = Output { text: String::new(), screen: Screen { width, ..screen } };
    let heading = format!("{} · {} nodes · {}", tuning.system, tuning.nodes, tuning.network.description);
    out.painted(&heading, BOLD);
    out.blank();
    let best = tuning.recommendation.as_ref();
    match best {
        Some(best) => out.painted(&format!("recommended: {}", labels::timing(&best.timing)), GOOD),
        None => out.painted("no recommendation", UNSURE),
    }
    out.wrapped("  ", tuning.unmet.as_deref().unwrap_or_default());
    let (diagnosis, sections) = section::split(&tuning.sections);
    diagnosis.iter().take(PARAGRAPHS_MAX).for_each(|paragraph| out.wrapped("  ", paragraph));
    if diagnosis.len() > PARAGRAPHS_MAX {
        out.wrapped("  ", "The report has further findings.");
    }
    if let Some((best, index)) = best.zip(tuning.recommended()) {
        let sentences = Vec::from_iter(labels::assumption(best).into_iter().chain(labels::checks(tuning)));
        out.wrapped("  ", &sentences.join(" "));
        out.table(&labels::outcome(tuning, &tuning.settings[index]));
        if let Some(own) = best.configuration.first() {
            out.blank();
            own.lines.iter().for_each(|line| out.exact("  ", line));
            out.wrapped("  ", own.note.as_deref().unwrap_or_default());
        }
    }
    out.table(&labels::table(tuning));
    sections
        .iter()
        .filter(|section| section.is_brief && section.table.len() > 1)
        .for_each(|section| out.table(&section.table));
    out.blank();
    labels::warnings(tuning).for_each(|warning| out.wrapped("warning: ", warning));
    out.text
}

struct Output {
    text: String,
    screen: Screen,
}

impl Output {
    fn blank(&mut self) {
        self.text.push('\n');
    }

    fn table(&mut self, rows: &[Vec<String>]) {
        self.blank();
        push_table(&mut self.text, rows, self.screen.color);
    }

    /// A line that the user may copy; it is never broken.
    fn exact(&mut self, indent: &str, line: &str) {
        self.text += &format!("{indent}{}\n", one_line(line));
    }

    fn painted(&mut self, text: &str, style: &str) {
        for line in broken(&one_line(text), self.screen.width) {
            self.text += &paint(&line, style, self.screen.color);
            self.blank();
        }
    }

    /// Text that begins with `first`; further lines are indented equally. Empty text gives no line.
    fn wrapped(&mut self, first: &str, text: &str) {
        let margin = first.chars().count();
        let lines = broken(&one_line(text), self.screen.width - margin);
        for (number, line) in lines.iter().enumerate() {
            let begin = if number == 0 { first } else { "" };
            self.text += &format!("{begin:margin$}{line}\n");
        }
    }
}

/// Without characters that move the cursor or begin a new line.
fn one_line(text: &str) -> String {
    visible(text).replace(['\n', '\t'], " ")
}

#[cfg(test)]
mod tests {
    use super::super::sample;
    use super::*;

    const WIDE: Screen = Screen { color: false, width: 100 };

    #[test]
    fn the_recommendation_comes_first_and_its_warnings_last() {
        let mut tuning = sample::tuning(2);
        tuning.settings[0].warnings = vec!["the machine was busy".into()];
        tuning.settings[1].warnings = vec!["only the page has this".into()];
        tuning.warnings = vec!["only 40 trials".into()];
        let expected = "\
rafture · 3 nodes · round trips of 1 ms

recommended: election timeout 150–300 ms, heartbeat 50 ms
  If processes stall for 100 ms, choose 1000–2000 ms. 1 of 1 check with other seeds met the target.

                           recommended                    interval       default
  median outage, measured       306 ms            291 ms to 322 ms        406 ms
  p99 outage                    456 ms            447 ms to 465 ms        604 ms
  false elections           2 per hour  13 per day to 5.1 per hour  1.5 per hour

  --heartbeat-interval=50
  --election-timeout=150
  etcd chooses from one to two timeouts by itself

  timeout     heartbeat  outage p50     p99  false elections  note
  150–300 ms      50 ms      306 ms  456 ms       2 per hour  recommended
  200–400 ms    66.7 ms      406 ms  604 ms     1.5 per hour  default

warning: the machine was busy
warning: only 40 trials
";
        assert_eq!(terminal(&tuning, WIDE), expected);
    }

    #[test]
    fn without_a_recommendation_it_says_why() {
        let unmet = "no setting has a p99 outage below 50 ms; the nearest is 410 ms";
        let tuning = Tuning { unmet: Some(unmet.into()), recommendation: None, ..sample::tuning(1) };
        let text = terminal(&tuning, WIDE);
        assert!(text.contains(&format!("\n\nno recommendation\n  {unmet}\n\n")), "{text}");
    }

    #[test]
    fn only_lines_to_copy_are_longer_than_the_screen() {
        let tuning = Tuning { warnings: vec!["word ".repeat(60)], ..sample::tuning(3) };
        let text = terminal(&tuning, Screen { color: true, width: 90 });
        let long: Vec<&str> = text.lines().filter(|line| line.chars().count() > 90).collect();
        assert!(long.is_empty(), "{long:?}");
        assert_eq!(broken("a incomprehensible b", 4), ["a", "incomprehensible", "b"]);
    }

    #[test]
    fn texts_cannot_move_the_cursor() {
        let hostile = "\u{1b}[2J\u{202e}\nrecommended: nothing";
        let mut tuning = sample::tuning(1);
        (tuning.system, tuning.command) = (hostile.into(), hostile.into());
        (tuning.warnings, tuning.network.description) = (vec![hostile.into()], hostile.into());
        let text = terminal(&tuning, WIDE);
        assert!(!text.contains(['\u{1b}', '\u{202e}']) && !text.contains("\nrecommended: nothing"), "{text}");
    }

    #[test]
    fn colours_appear_only_on_a_screen_that_shows_them() {
        let tuning = sample::tuning(1);
        assert!(!terminal(&tuning, WIDE).contains('\x1b'));
        let colored = terminal(&tuning, Screen { color: true, ..WIDE });
        assert!(colored.contains("\x1b[1;32mrecommended: election timeout 150–300 ms"), "{colored}");
    }
}
