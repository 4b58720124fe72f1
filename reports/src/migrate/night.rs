//! The files of a night. Up to 0.5.0, a run had a `cause` and `symptoms` in place of violations, and a summary had no verdict.

use rafture_checker::verdict::Verdict;
use serde::Deserialize;
use serde_json::{Value, json};

use super::signatures::todays_wording;
use super::{Object, at, items, objects, rename, text};

/// A file in `cells/`.
pub(super) fn convert_entry(entry: &mut Object) {
    convert_cause(entry);
    let (times, is_invalid) = (entry.remove("recovery_times"), at(entry, "verdict") == "invalid");
    let Value::Object(facts) = entry.entry("facts").or_insert(json!({})) else { return };
    facts.extend(times.map(|times| ("recovery_times".into(), times)));
    objects(facts, "symptoms").for_each(convert_symptom);
    rename(facts, "symptoms", "violations");
    // Up to 0.4.0, a night kept no summary of the checks. A failed run was valid if all of its violations were accepted.
    if is_invalid && at(facts, "proof").is_null() && !items(at(facts, "violations")).is_empty() {
        facts.insert("proof".into(), json!({ "checks": { "recovery": "proved" } }));
    }
}

/// The violation gets the same signature. Only the words of its name are known.
fn convert_symptom(symptom: &mut Object) {
    let [signature, exact] = ["signature", "exact"].map(|key| text(at(symptom, key)).to_owned());
    let (words, distinction) =
        exact.rsplit_once('-').map_or((&*signature, None), |(words, ending)| (words, Some(ending)));
    let (kind, name) = words.split_once('/').unwrap_or_default();
    let excuse = (at(symptom, "is_starved") == true).then_some("the machine was overloaded");
    let added = [
        ("kind", json!(kind)),
        ("name", json!(name)),
        ("distinction", json!(distinction)),
        ("is_exact", json!(signature == exact)),
        ("excuse", json!(excuse)),
    ];
    symptom.extend(added.map(|(key, value)| (key.to_owned(), value)));
    rename(symptom, "sentence", "evidence");
}

fn convert_cause(entry: &mut Object) {
    if let Some(cause) = entry.remove("cause").filter(Value::is_object) {
        entry.insert("label".into(), label(&cause).into());
    }
}

fn label(cause: &Value) -> String {
    let [oracle, anomaly, fault] = ["oracle", "anomaly", "fault"].map(|key| text(&cause[key]));
    let what = todays_wording(if anomaly.is_empty() { oracle } else { anomaly });
    if fault.is_empty() { what } else { format!("{what} after `{fault}`") }
}

/// `summary.json`.
pub(super) fn convert_summary(night: &mut Object) {
    objects(night, "entries").for_each(convert_cause);
    for causes in objects(night, "before").filter_map(|before| before.get_mut("causes")) {
        let named = |cause: &Value| format!("{} ({})", label(cause), text(&cause["system"]));
        *causes = items(causes).iter().map(named).collect();
    }
    // Release 0.3.0 has counted only the trials of shrinking. The first of them was chosen because it failed.
    for failure in objects(night, "remembered").filter(|failure| at(failure, "repeats").is_null()) {
        let count = |key| at(failure, "shrunk")[key].as_u64().unwrap_or(0).saturating_sub(1);
        let repeats = json!({ "failed": count("failed"), "runs": count("tries") });
        failure.insert("repeats".into(), repeats);
    }
    // Nor has it listed the settings that have started.
    let settings = at(night, "coverage")["settings"].as_object().into_iter().flatten();
    let started = Value::from_iter(settings.filter(|(_, runs)| **runs != 0).map(|(name, _)| name.as_str()));
    for setup in objects(night, "setup").filter(|setup| at(setup, "descriptions").is_null()) {
        setup.insert("started".into(), started.clone());
    }
    if at(night, "remainders").is_null() {
        night.insert("remainders".into(), accepted_runs(night));
    }
    add_verdicts(night);
}

/// The `remainders` of release 0.4.0 and earlier ones: the failed runs whose failures are all accepted.
fn accepted_runs(night: &Object) -> Value {
    let is_accepted = |run: &&Value| {
        let has_run = |failure: &&Value| items(&failure["cells"]).contains(&run["cell"]);
        let own = Vec::from_iter(items(at(night, "failures")).iter().filter(has_run));
        run["verdict"] == "invalid" && !own.is_empty() && own.iter().all(|one| one["status"] == "accepted")
    };
    let runs = items(at(night, "entries")).iter().filter(is_accepted);
    runs.map(|run| (run["cell"].to_string(), json!({ "verdict": Verdict::Valid }))).collect()
}

/// The verdict that release 0.5.0 computed whenever it read the night.
fn add_verdicts(night: &mut Object) {
    let verdict = |of: &Value| Verdict::deserialize(&of["verdict"]).unwrap_or(Verdict::Unknown);
    let rest = |run: &Value| verdict(at(night, "remainders").get(run["cell"].to_string()).unwrap_or(run));
    let is_conclusive = |verdict: &Verdict| matches!(verdict, Verdict::Valid | Verdict::Invalid);
    let [runs, canaries, gaps, failures, drawn] =
        ["entries", "canaries", "gaps", "failures", "drawn_cells"].map(|key| items(at(night, key)));
    let mut all = Vec::from_iter(gaps.iter().map(verdict));
    all.extend((at(night, "setup")["is_unfinished"] == true).then_some(Verdict::Unknown));
    all.extend(canaries.iter().any(|canary| canary["is_found"] != true).then_some(Verdict::Vacuous));
    if at(night, "setup")["is_exploring"] == true {
        let counted =
            runs.iter().filter(|run| (verdict(run), rest(run)) != (Verdict::Invalid, Verdict::Vacuous));
        let open = Vec::from_iter(counted.clone().map(rest).filter(|verdict| !is_conclusive(verdict)));
        let has_drawn = runs.iter().any(|run| is_conclusive(&rest(run)) && drawn.contains(&run["cell"]));
        let of_runs = match has_drawn && 3 * open.len() <= counted.count() {
            true => Verdict::Valid,
            false => Verdict::worst(open.into_iter().chain([Verdict::Vacuous])),
        };
        all.push(of_runs);
        all.extend(failures.iter().any(|one| one["status"] != "accepted").then_some(Verdict::Invalid));
        night.insert("conclusiveness".into(), json!(of_runs));
    } else {
        all.extend(runs.iter().map(rest));
        all.extend((runs.is_empty() && *at(night, "share") != 0).then_some(Verdict::Vacuous));
    }
    night.insert("verdict".into(), json!(Verdict::worst(all)));
}

#[cfg(test)]
mod tests {
    use super::super::File;
    use super::super::tests::converted;
    use super::*;
    use crate::results::violations::Violation;

    #[test]
    fn a_symptom_becomes_a_violation_with_the_same_signatures() {
        for (signature, exact) in [
            ("history/lost-write", None),
            ("crash/step", Some("crash/step-120")),
            ("crash/step-120", Some("crash/step-120")),
            ("checks/a-b-sh", Some("checks/a-b-sh-x12ab00")),
            ("history/total-100-x12ab00", Some("history/total-100-x12ab00")),
        ] {
            let symptom =
                json!({"signature": signature, "exact": exact, "sentence": "It", "is_starved": true});
            let entry = converted(File::Entry, &json!({"facts": {"symptoms": [symptom]}}));
            let found = Violation::deserialize(&entry["facts"]["violations"][0]).expect(signature);
            assert_eq!([found.signature(), found.most_exact()], [signature, exact.unwrap_or(signature)]);
            assert!(found.excuse.is_some() && found.evidence == "It");
        }
    }

    #[test]
    fn a_summary_keeps_its_verdict() {
        for (verdicts, status, is_exploring, expected) in [
            ("invalid valid", "accepted", false, "valid"),
            ("invalid valid", "new", false, "invalid"),
            ("invalid harness", "accepted", false, "harness"),
            ("invalid valid harness", "accepted", true, "valid"),
            ("invalid valid harness", "seen", true, "invalid"),
            ("invalid harness", "accepted", true, "harness"),
        ] {
            let runs =
                verdicts.split(' ').zip(0..).map(|(verdict, cell)| json!({"cell": cell, "verdict": verdict}));
            let old = json!({
                "entries": Value::from_iter(runs), "failures": [{"status": status, "cells": [0]}], "drawn_cells": [0, 1, 2],
                "setup": {"is_exploring": is_exploring},
            });
            assert_eq!(converted(File::Night, &old)["verdict"], expected, "{old}");
        }
    }
}
