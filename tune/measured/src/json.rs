//! Files of JSON: answers of Prometheus to `/api/v1/query` and `/api/v1/query_range`, and the output of fio.

use std::collections::BTreeMap;

use serde::Deserialize;
use serde_json::Value;
use serde_json::value::RawValue;

use super::prometheus::{Metrics, RAW_QUERY};
use super::{Problem, Reading, fio, text};

#[derive(Deserialize)]
struct Document<'a> {
    #[serde(borrow)]
    data: Option<Data<'a>>,
    error: Option<String>,
    jobs: Option<Vec<Value>>,
}

#[derive(Deserialize)]
struct Data<'a> {
    /// One series is parsed at a time. All together would take many times the size of the file.
    #[serde(borrow)]
    result: Option<Vec<&'a RawValue>>,
}

#[derive(Deserialize)]
struct Series<'a> {
    metric: BTreeMap<String, String>,
    #[serde(borrow)]
    value: Option<(f64, &'a str)>,
    #[serde(default)]
    values: Vec<(f64, &'a str)>,
}

/// Where the JSON begins, after a prompt or the warnings of fio.
pub(super) fn start(text: &str) -> Option<usize> {
    let is_json = |line: &str| {
        let Some(rest) = line.trim().strip_prefix('{') else { return false };
        // A sample of Prometheus 3 can begin with `{"name",`.
        rest.is_empty() || rest.splitn(3, '"').nth(2).is_some_and(|after| after.trim_start().starts_with(':'))
    };
    let place = text.lines().take(30).position(is_json)?;
    Some(text.split_inclusive('\n').take(place).map(str::len).sum())
}

/// Returns the jobs of fio, and adds series to `metrics`. A paste can have several documents.
pub(super) fn read(mut text: &str, metrics: &mut Metrics<'_>) -> Result<Vec<Reading>, Problem> {
    let (mut readings, mut line) = (Vec::new(), 1);
    while let Some(start) = start(text) {
        line += text[..start].matches('\n').count();
        let mut documents = serde_json::Deserializer::from_str(&text[start..]).into_iter::<Document<'_>>();
        let Some(document) = documents.next() else { break };
        let broken = |error: serde_json::Error| {
            (
                line + error.line().saturating_sub(1),
                format!(
                    "its JSON cannot be read: {} (hint: save the whole answer)",
                    text::start(&error.to_string())
                ),
            )
        };
        match document.map_err(broken)? {
            Document { jobs: Some(jobs), .. } => readings.extend(fio::read_json(&jobs)?),
            Document { error: Some(error), .. } => return Err((line, format!("the query failed: {} (hint: {RAW_QUERY})", text::start(&error)))),
            Document { data: Some(Data { result: Some(all) }), .. } => all.iter().try_for_each(|series| add(series, line, metrics))?,
            _ => return Err((line, "this JSON is neither of Prometheus nor of fio (hint: ask Vault, Consul or Nomad with `?format=prometheus`)".into())),
        }
        let (document, rest) = text[start..].split_at(documents.byte_offset());
        (text, line) = (rest, line + document.matches('\n').count());
    }
    Ok(readings)
}

fn add(series: &RawValue, line: usize, metrics: &mut Metrics<'_>) -> Result<(), Problem> {
    let wrong = |what: &str| (line, format!("{what} (hint: {RAW_QUERY})"));
    let Series { metric, value, values } =
        serde_json::from_str(series.get()).map_err(|_| wrong("a result is no series"))?;
    let name = metric
        .get("__name__")
        .ok_or_else(|| wrong("a series has no name, so it may have rates, counts or quantiles"))?;
    let mut labels: Vec<_> = metric.iter().map(|(label, value)| (label.as_str(), value.as_str())).collect();
    let samples: Result<Vec<_>, _> =
        value.iter().chain(&values).map(|(time, value)| value.parse().map(|value| (*time, value))).collect();
    metrics.add(name, &mut labels, &samples.map_err(|_| wrong("a value is no number"))?, line)
}
