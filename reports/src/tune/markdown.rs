//! `summary.md`: half a page for a CI job's summary or a ticket.

use std::fmt::Write;

use super::{Tuning, labels};
use crate::page::markdown::{cell, code, table};

pub(super) fn summary(tuning: &Tuning) -> String {
    let mut text = String::new();
    write_summary(&mut text, tuning).expect("writing to a string cannot fail");
    text
}

fn write_summary(text: &mut String, tuning: &Tuning) -> std::fmt::Result {
    match &tuning.recommendation {
        Some(recommendation) => {
            writeln!(text, "## Recommended: {}\n", labels::timing(&recommendation.timing))?;
            writeln!(text, "{} {}\n", labels::outcome(recommendation), cell(&recommendation.reason))?;
            let more =
                [labels::default(tuning), labels::longer_stalls(recommendation), labels::checks(tuning)];
            for sentences in more.into_iter().flatten() {
                writeln!(text, "{}\n", cell(&sentences))?;
            }
            for configuration in &recommendation.configuration {
                let note = configuration.note.as_ref().map(|note| format!(" ({})", cell(note)));
                writeln!(text, "{}{}:\n", cell(&configuration.system), note.unwrap_or_default())?;
                let lines: Vec<String> = configuration.lines.iter().map(|line| code(line)).collect();
                writeln!(text, "```\n{}\n```\n", lines.join("\n"))?;
            }
        }
        None => {
            let unmet = tuning.unmet.as_deref().unwrap_or_default();
            writeln!(text, "## No recommendation\n\n{}\n", cell(unmet))?;
        }
    }
    writeln!(text, "{}", table(&labels::table(tuning)).trim_start())?;
    let warnings = tuning.settings.iter().flat_map(|setting| &setting.warnings).chain(&tuning.warnings);
    for warning in warnings {
        writeln!(text, "- {}", cell(warning))?;
    }
    let (system, network) = (cell(&tuning.system), cell(&tuning.network.description));
    writeln!(text, "\n{system} · {} nodes · {network} · seed {}\n", tuning.nodes, tuning.seed)?;
    writeln!(text, "```sh\n{}\n```", code(&tuning.command))
}

#[cfg(test)]
mod tests {
    use super::super::sample;
    use super::*;

    #[test]
    fn texts_cannot_become_html_or_end_their_block() {
        let evil = "</td><img onerror=x>\0|\n```\n# big".to_owned();
        let mut tuning = sample::tuning(1);
        (tuning.system, tuning.command) = (evil.clone(), evil.clone());
        (tuning.network.description, tuning.warnings) = (evil.clone(), vec![evil.clone()]);
        tuning.settings[0].warnings = vec![evil.clone()];
        let recommendation = tuning.recommendation.as_mut().expect("a recommendation");
        recommendation.reason = evil.clone();
        recommendation.configuration[0].lines = vec![evil.clone()];
        recommendation.configuration[0].note = Some(evil);
        let summary = summary(&tuning);
        let outside: String = summary.split("```").step_by(2).collect();
        assert!(!outside.contains("<img"), "{summary}");
        assert!(!summary.contains('\0') && !summary.contains("\n# big"), "{summary}");
    }

    #[test]
    fn a_summary_is_half_a_page() {
        let mut tuning = sample::tuning(2);
        tuning.warnings = vec!["only 40 trials".into()];
        let expected = "\
## Recommended: election timeout 150–300 ms, heartbeat 50 ms

Outage after a leader failure: 306 ms (median), 456 ms (p99). False elections: about 2 per hour. It has the fewest false elections of those that meet the target.

The default of rafture is election timeout 200–400 ms, heartbeat 66.7 ms. Outage: 406 ms (median), 604 ms (p99). False elections: about 1.5 per hour.

This assumes that each process stalls 60 times per hour, for 20 ms on average (`--stalls`, `--stall`). With stalls of 100 ms there are more false elections: about 12 per hour. The recommendation is then election timeout 1000–2000 ms, heartbeat 200 ms.

1 of 1 check with other seeds met the target.

etcd (etcd chooses from one to two timeouts by itself):

```
--heartbeat-interval=50
--election-timeout=150
```

| timeout | heartbeat | outage p50 | p99 | false elections |  |
|---|--:|--:|--:|--:|--:|
| 150–300 ms | 50 ms | 306 ms | 456 ms | 2 per hour | recommended |
| 200–400 ms | 66.7 ms | 406 ms | 604 ms | 1.5 per hour | default |

- only 40 trials

rafture · 3 nodes · round trips of 1 ms · seed 7

```sh
rafture tune --seed 7
```
";
        assert_eq!(summary(&tuning), expected);
    }
}
