//! `summary.md`: the run on half a page, for the summary of a CI job.

use crate::figures::{self, Row};
use crate::recovery_time::RecoveryTimes;
use crate::results::Results;
use crate::wording::{self, without_colors};

pub(crate) fn summary_markdown(results: &Results) -> String {
    let mut text = format!(
        "## {}: **{}**\n\n{}\n\n",
        cell(&results.name),
        results.verdict,
        cell(&wording::verdict_sentence(results))
    );
    let answer = results.answer.as_deref();
    let reasons: Vec<&str> = answer.into_iter().chain(wording::further_reasons(results)).collect();
    text.extend(reasons.iter().map(|reason| format!("- {}\n", cell(reason))));
    if !reasons.is_empty() {
        text.push('\n');
    }
    text.extend(results.leading_timeline().map(|story| story.markdown()));
    text += &format!(
        "{} · {} · {} · {} · seed {} · {} ok/s\n\n```sh\n{}\n```\n",
        cell(&results.system),
        cell(&results.workload),
        wording::counted(results.nodes as u64, "node"),
        cell(&results.network),
        results.seed,
        wording::rate(Some(results.throughput)),
        code(&results.command)
    );
    let times = RecoveryTimes::or_outages(results);
    text.extend(figures::recovery_headline(&times).map(|headline| format!("\n{headline}\n")));
    text.extend(figures::all(results, &times).map(|rows| table(&rows)));
    text.extend(
        figures::recovery_resolution(&times).map(|note| format!("\n{}.\n", wording::capitalized(&note))),
    );
    text + &wording::self_checks(results).map(|sentence| format!("\n{sentence}\n")).unwrap_or_default()
}

/// An empty line and the table.
pub(crate) fn table(rows: &[Row]) -> String {
    let line = |row: &Row| row.iter().map(|text| format!("| {} ", cell(text))).collect::<String>() + "|\n";
    let alignments =
        rows[0][1..].iter().map(|heading| if figures::has_words(heading) { "|---" } else { "|--:" });
    let rule = format!("|---{}|\n", alignments.collect::<String>());
    format!("\n{}{rule}{}", line(&rows[0]), rows[1..].iter().map(line).collect::<String>())
}

/// Text that cannot end a table cell, become an HTML element, a link or emphasis, or be invisible.
pub(crate) fn cell(text: &str) -> String {
    let text = code(&without_colors(text)).replace('&', "&amp;").replace('<', "&lt;");
    let parts = Vec::from_iter(text.split('`'));
    let is_code = |number: usize| number % 2 == 1 && number + 1 < parts.len();
    let parts = parts
        .iter()
        .enumerate()
        .map(|(number, &part)| if is_code(number) { part.into() } else { literal(part) });
    let text = Vec::from_iter(parts).join("`").replace('|', "\\|");
    // Other brackets stay, because a backslash would show inside of code. A link can be defined only at the start of a line.
    let defines_link = text.trim_start().starts_with('[') && text.contains("]:");
    let text = if defines_link { text.replace("]:", "]\\:") } else { text };
    text.replace("](", "]\\(")
}

/// Writes the marks of emphasis, strikethrough and formulas as entities. Unlike backslashes, these also work inside of HTML.
fn literal(text: &str) -> String {
    let shown = |(at, mark): (usize, char)| {
        let (before, after) = (&text[..at], &text[at + mark.len_utf8()..]);
        let is_markup = match mark {
            '_' => !(before.ends_with(char::is_alphanumeric) && after.starts_with(char::is_alphanumeric)),
            '\\' => !after.starts_with(char::is_alphanumeric),
            _ => "*~$".contains(mark),
        };
        if is_markup { format!("&#{};", u32::from(mark)) } else { mark.into() }
    };
    text.char_indices().map(shown).collect()
}

/// Exactly this line as inline code in a table. Its fence is longer than any run of backticks in it.
pub(crate) fn inline(line: &str) -> String {
    let longest = line.split(|letter| letter != '`').map(str::len).max().unwrap_or(0);
    let (fence, space) = ("`".repeat(longest + 1), if longest > 0 { " " } else { "" });
    format!("{fence}{space}{}{space}{fence}", crate::text_drawing::plain(line).replace('|', "\\|"))
}

/// A line that cannot end the code block that contains it.
pub(crate) fn code(text: &str) -> String {
    wording::visible(text).replace("```", "` ` `").replace('\n', " ")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sample;

    #[test]
    fn no_text_becomes_an_html_element_or_ends_its_code_block() {
        let evil = "</td><img onerror=x>\0|\n```\n# big".to_owned();
        let results = Results {
            name: evil.clone(),
            system: evil.clone(),
            reasons: vec![evil.clone()],
            command: evil.clone(),
            ..sample::results()
        };
        let summary = summary_markdown(&results);
        let outside: String = summary.split("```").step_by(2).collect();
        assert!(
            !outside.contains("<img") && !summary.contains('\0') && !summary.contains("\n# big"),
            "{summary}"
        );
        assert!(summary.contains(r"&lt;img onerror=x>\u0000\|"), "{summary}");
    }

    #[test]
    fn no_text_becomes_a_link_or_shows_a_colour_code() {
        assert_eq!(cell("![a](http://b) [1, 2]"), r"![a]\(http://b) [1, 2]");
        assert_eq!(cell("[a]: http://b"), r"[a]\: http://b");
        assert_eq!(cell("\x1b[1;31mERROR\x1b[0m full"), "ERROR full");
    }

    #[test]
    fn text_keeps_its_marks_and_a_command_its_backticks() {
        assert_eq!(cell(r"*a* ~b~ _c_d \* `*_`"), "&#42;a&#42; &#126;b&#126; &#95;c_d &#92;&#42; `*_`");
        assert_eq!(
            [inline("a|b"), inline("'a`b'"), inline("a``")],
            [r"`a\|b`", "`` 'a`b' ``", "``` a`` ```"]
        );
    }

    #[test]
    fn a_summary_has_the_verdict_the_command_and_the_tables() {
        let expected = "\
## register: **valid**

No violation in 1,875 successful operations. 1 fault took effect.

rafture · register · 5 nodes · netns: root · seed 7 · 469 ok/s

```sh
rafture run --workload register --faults kill --seed 7
```

Recovery time: 251 ms (1 gap in the writes).

| recovery time after | count | longest |
|---|--:|--:|
| kill | 1 | 251 ms |

| fault | planned | applied | proven | disturbed no client |
|---|--:|--:|--:|--:|
| kill | 1 | 1 | 1 | 0 |

| operation | ok | fail | info | latency p50 | p99 | p99.9 | max |
|---|--:|--:|--:|--:|--:|--:|--:|
| read | 937 | 0 | 1 | 1.00 ms | 1.00 ms | – | 1.00 ms |
| write | 938 | 0 | 0 | 1.00 ms | 1.00 ms | – | 1.00 ms |

| checker | verdict | seen |
|---|--:|---|
| linearizability | valid | – |
| recovery | valid | 1.0 s after the healing |

Recovery times have a resolution of 20 ms, and leave out the forced time without a majority.
";
        assert_eq!(summary_markdown(&sample::results()), expected);
    }
}
