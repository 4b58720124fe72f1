//! The JSON of a tuning in both of its forms. The first form (4b444a4) has more percentiles, and other names for two keys. A record is written
//! with the keys of both forms, so that every script finds its own.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use super::statistics::{quantile, quantile_interval};
use super::{Elections, Failure, Source, Trial, Tuning};

/// One of the times of a trial, in milliseconds.
type Time = fn(&Trial) -> Option<f64>;

/// The record with the keys of both forms. `split_votes`, `figure16` and `studies` are empty lists: [`Tuning`] has no such results.
pub fn record(tuning: &Tuning, trials: &[Trial]) -> Value {
    let mut groups: BTreeMap<(usize, Source), Vec<&Trial>> = BTreeMap::new();
    trials.iter().for_each(|trial| groups.entry((trial.setting, trial.source)).or_default().push(trial));
    let mut record = json!(tuning);
    record["format"] = json!(crate::migrate::Format);
    for ((setting, source), trials) in groups {
        let Some(setting) = record["candidates"].get_mut(setting) else { continue };
        add_first_form(&mut setting["together"], source.name(), &trials);
        for failure in Failure::ALL {
            let trials: Vec<&Trial> =
                trials.iter().copied().filter(|trial| trial.failure == failure).collect();
            add_first_form(&mut setting[source.name()], failure.name(), &trials);
        }
    }
    let settings = record["candidates"].as_array_mut().into_iter().flatten();
    for steady in settings.filter_map(|setting| setting["steady"].as_array_mut()).flatten() {
        steady["burden"] = steady["condition"].clone();
        // No release has measured it.
        steady["longest_silence_ms"] = Value::Null;
    }
    for key in ["split_votes", "figure16", "studies"] {
        record[key] = json!([]);
    }
    record
}

/// The summary of trials of one setting and source, with the keys of both forms; `null` without any trial.
pub fn elections(trials: &[&Trial]) -> Value {
    let mut parent = json!({ "all": (!trials.is_empty()).then(|| Elections::of(trials.iter().copied())) });
    add_first_form(&mut parent, "all", trials);
    parent["all"].take()
}

/// Adds the keys of the first form to the [`Elections`] at `key`, if there are any.
fn add_first_form(parent: &mut Value, key: &str, trials: &[&Trial]) {
    let Some(summary) = parent.get_mut(key).filter(|summary| summary.is_object()) else { return };
    summary["without_end"] = summary["unfinished"].clone();
    summary["terms_mean"] = json!(summary["elections"].as_f64().map(|sum| sum / trials.len() as f64));
    let times: [(&str, Time); 3] = [
        ("detected", |trial| trial.detected_ms),
        ("heartbeat", |trial| trial.heartbeat_ms.or(Some(f64::INFINITY))),
        ("write", |trial| trial.write_ms.or(Some(f64::INFINITY))),
    ];
    for (key, time) in times {
        let Some(spread) = summary[key].as_object_mut() else { continue };
        let mut ms: Vec<f64> = trials.iter().copied().filter_map(time).collect();
        ms.sort_unstable_by(f64::total_cmp);
        spread.insert("mean".into(), json!(ms.iter().sum::<f64>() / ms.len() as f64));
        spread.insert("p50_interval".into(), json!(quantile_interval(&ms, 0.5)));
        for percent in [5, 25, 75, 90] {
            spread.insert(format!("p{percent}"), json!(quantile(&ms, f64::from(percent) / 100.0)));
        }
    }
}
