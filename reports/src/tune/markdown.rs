//! `summary.md`: half a page for a CI job's summary or a ticket.

use super::{Section, Tuning, labels, section};
use crate::page::markdown::{cell, code, table};

pub(super) fn summary(tuning: &Tuning) -> String {
    let (diagnosis, sections) = section::split(&tuning.sections);
    let best = tuning.recommendation.as_ref();
    let heading = best
        .map_or("No recommendation".into(), |best| format!("Recommended: {}", labels::timing(&best.timing)));
    let mut parts = vec![format!("## {heading}")];
    let sentences = tuning.unmet.iter().chain(diagnosis).cloned();
    parts.extend(
        sentences
            .chain(best.and_then(labels::assumption))
            .chain(labels::checks(tuning))
            .map(|text| cell(&text)),
    );
    parts.extend(tuning.recommended().map(|index| table(&labels::outcome(tuning, &tuning.settings[index]))));
    if let Some(own) = best.and_then(|best| best.configuration.first()) {
        let lines: Vec<String> = own.lines.iter().map(|line| code(line)).collect();
        parts.extend((!lines.is_empty()).then(|| format!("```\n{}\n```", lines.join("\n"))));
        parts.extend(own.note.as_deref().map(cell));
    }
    parts.push(table(&labels::table(tuning)));
    parts.extend(labels::warnings(tuning).map(|warning| format!("- {}", cell(warning))));
    let (system, network) = (cell(&tuning.system), cell(&tuning.network.description));
    parts.push(format!("{system} · {} nodes · {network} · seed {}", tuning.nodes, tuning.seed));
    parts.push(format!("```sh\n{}\n```", code(&tuning.command)));
    parts.extend(sections.iter().map(Section::markdown));
    Vec::from_iter(parts.iter().map(|part| part.trim_matches('\n'))).join("\n\n") + "\n"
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
