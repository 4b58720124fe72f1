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
    fn a_system_without_lines_gets_no_empty_block() {
        let mut tuning = sample::tuning(2);
        let full = summary(&tuning);
        assert!(
            full.starts_with("## Recommended: election timeout 150–300 ms, heartbeat 50 ms\n\n"),
            "{full}"
        );
        assert!(full.contains("\n\n```\n--heartbeat-interval=50\n--election-timeout=150\n```\n\n"), "{full}");
        tuning.recommendation.as_mut().expect("a recommendation").configuration[0].lines.clear();
        assert_eq!(summary(&tuning).matches("```").count(), 2, "only the command has a block");
    }
}
