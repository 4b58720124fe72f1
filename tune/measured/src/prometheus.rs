//! Series of Prometheus, and its text format as it is saved from `/metrics`. Only the metrics that matter here are kept.

use std::collections::{BTreeMap, BTreeSet};

use super::durations::{Durations, Timer};
use super::{Problem, text};

pub(super) const RAW_QUERY: &str =
    "query the metric without a function, such as `etcd_disk_wal_fsync_duration_seconds_bucket`";
/// The first of these labels that a series has names its node.
const NODE_LABELS: [&str; 9] = [
    "exported_instance",
    "instance",
    "pod",
    "kubernetes_pod_name",
    "node",
    "node_id",
    "host",
    "hostname",
    "member",
];
/// The places of the samples that are neither buckets nor quantiles.
const VALUE: f64 = -1.0;
const COUNT: f64 = -2.0;
const SUM: f64 = -3.0;

/// The series of one file.
#[derive(Default)]
pub(super) struct Metrics<'a> {
    /// For each wanted metric and each node: the series by their other labels.
    wanted: BTreeMap<&'a str, BTreeMap<String, BTreeMap<String, Series>>>,
    /// Some other histograms and summaries that may have syncs or round trips.
    pub(super) likely: BTreeSet<String>,
    /// Whether it has metrics of HashiCorp's write-ahead log, which replaces BoltDB.
    pub(super) has_wal: bool,
}

/// A gauge, a counter, or all parts of a histogram or a summary.
#[derive(Default)]
pub(super) struct Series {
    line: usize,
    is_histogram: bool,
    samples: Vec<Sample>,
}

#[derive(Clone, Copy)]
struct Sample {
    /// Seconds since 1970, or 0.
    time: f64,
    /// The bound of a bucket, or the share of a quantile.
    place: f64,
    value: f64,
}

/// A timestamp is in milliseconds if, as seconds, it would be after the year 5000.
pub(super) fn seconds(time: f64) -> f64 {
    if time > 1e11 { time / 1e3 } else { time }
}

/// Whether an early line is one that only this format has.
pub(super) fn is_metrics(text: &str) -> bool {
    let has_name =
        |line: &str| sample(line, &mut Vec::new()).is_some_and(|(name, _)| name.contains(['_', '.']));
    text.lines().take(1000).map(str::trim).any(|line| line.starts_with("# TYPE ") || has_name(line))
}

/// A quoted text or a name, and what follows it. Escapes are kept, because texts are only compared.
fn word(text: &str) -> Option<(&str, &str)> {
    let (bytes, mut end) = (text.as_bytes(), 0);
    if bytes.first() == Some(&b'"') {
        end = 1;
        while end < bytes.len() && bytes[end] != b'"' {
            end += if bytes[end] == b'\\' { 2 } else { 1 };
        }
        return Some((text.get(1..end)?, text.get(end + 1..)?.trim_ascii_start()));
    }
    while end < bytes.len()
        && matches!(bytes[end], b'a'..=b'z' | b'_' | b'A'..=b'Z' | b'0'..=b':' | b'.' | b'-')
    {
        end += 1;
    }
    Some((&text[..end], text[end..].trim_ascii_start()))
}

/// Reads `name{label="value",…}` or `{"name",label="value",…}`. Returns the name and what follows.
pub(super) fn series<'t>(text: &'t str, labels: &mut Vec<(&'t str, &'t str)>) -> Option<(&'t str, &'t str)> {
    labels.clear();
    let (mut name, mut rest) = word(text)?;
    if let Some(inner) = rest.strip_prefix('{') {
        rest = inner.trim_ascii_start();
        while !rest.starts_with('}') {
            let (label, after) = word(rest).filter(|(label, _)| !label.is_empty())?;
            let (label, (value, after)) = match after.strip_prefix('=') {
                Some(value) => (label, word(value.trim_ascii_start())?),
                None if name.is_empty() => ("__name__", (label, after)),
                None => return None,
            };
            if label == "__name__" {
                name = value;
            }
            labels.push((label, value));
            rest = after.strip_prefix(',').unwrap_or(after).trim_ascii_start();
        }
        rest = &rest[1..];
    }
    name.starts_with(|first: char| !first.is_ascii_digit()).then_some((name, rest))
}

/// Reads `series value time`. Returns the name, the time and the value.
fn sample<'t>(line: &'t str, labels: &mut Vec<(&'t str, &'t str)>) -> Option<(&'t str, (f64, f64))> {
    let (name, rest) = series(line, labels)?;
    // An exemplar may follow the `#`.
    let mut words = rest.split('#').next()?.split_ascii_whitespace().map(str::parse::<f64>);
    let (value, time) = (words.next()?.ok()?, words.next().transpose().ok()?);
    words.next().is_none().then_some((name, (time.map_or(0.0, seconds), value)))
}

impl<'a> Metrics<'a> {
    pub(super) fn new(wanted: impl IntoIterator<Item = &'a str>) -> Metrics<'a> {
        Metrics {
            wanted: wanted.into_iter().map(|name| (name, BTreeMap::new())).collect(),
            ..Metrics::default()
        }
    }

    /// Prompts are left out, and so is the head of an answer as `curl -i` saves it.
    pub(super) fn parse(&mut self, text: &str) -> Result<(), Problem> {
        let (mut labels, mut is_head, mut is_continued) = (Vec::new(), false, false);
        for (number, line) in (1..).zip(text.lines().map(str::trim_ascii)) {
            is_head = line.starts_with("HTTP/") || is_head && !line.is_empty();
            let is_command = std::mem::replace(&mut is_continued, line.ends_with('\\'));
            if is_head || line.is_empty() || line.starts_with('#') {
                continue;
            }
            if let Some((name, sample)) = sample(line, &mut labels) {
                self.add(name, &mut labels, &[sample], number)?;
            } else if !is_command && !text::is_prompt(line) {
                let hint = "save the whole answer of /metrics, and nothing else";
                return Err((number, format!("`{}` is no sample (hint: {hint})", text::start(line))));
            }
        }
        Ok(())
    }

    /// Each sample is a time and a value.
    pub(super) fn add(
        &mut self,
        name: &str,
        labels: &mut [(&str, &str)],
        samples: &[(f64, f64)],
        line: usize,
    ) -> Result<(), Problem> {
        let label = |key: &str| labels.iter().find(|(label, _)| *label == key).copied();
        let number = |key: &str| label(key)?.1.parse().ok().filter(|place: &f64| *place >= 0.0);
        let (metric, place) = match name.rsplit_once('_') {
            Some((metric, "bucket")) => (metric, number("le")),
            Some((metric, "count")) if self.wanted.contains_key(metric) => (metric, Some(COUNT)),
            Some((metric, "sum")) if self.wanted.contains_key(metric) => (metric, Some(SUM)),
            _ if label("quantile").is_some() => (name, number("quantile")),
            _ => (name, Some(VALUE)),
        };
        let Some(nodes) = self.wanted.get_mut(metric) else {
            self.has_wal |= name.split_once('_').is_some_and(|(_, rest)| rest.starts_with("raft_wal_"));
            // One look at each series is enough.
            let is_new = (place == Some(f64::INFINITY) || place == Some(0.5)) && self.likely.len() < 5;
            let words = ["sync", "disk", "wal", "trip", "rtt", "commit", "append", "Log"];
            self.likely.extend(
                (is_new && words.iter().any(|word| metric.contains(word))).then(|| text::start(metric)),
            );
            return Ok(());
        };
        let place =
            place.ok_or_else(|| (line, format!("`{metric}` has no number in a label `le` or `quantile`")))?;
        let (node_label, node) = NODE_LABELS.into_iter().find_map(label).unwrap_or_default();
        labels.sort_unstable();
        let mut others = String::new();
        for (label, value) in labels
            .iter()
            .filter(|(label, _)| !matches!(*label, "le" | "quantile" | "__name__") && *label != node_label)
        {
            others.extend([if others.is_empty() { "" } else { "," }, label, "=", value]);
        }
        let series = nodes.entry(node.to_owned()).or_default().entry(others).or_default();
        series.line = line;
        series.is_histogram |= name.ends_with("_bucket");
        series.samples.extend(samples.iter().map(|&(time, value)| Sample { time, place, value }));
        Ok(())
    }

    /// Each series of a metric, with its node and its other labels.
    pub(super) fn all(&self, name: &str) -> impl Iterator<Item = (&str, &str, &Series)> + use<'_> {
        let nodes = self.wanted.get(name).into_iter().flatten();
        nodes.flat_map(|(node, all)| {
            all.iter().map(move |(labels, series)| (node.as_str(), labels.as_str(), series))
        })
    }

    /// Some systems name the node only in some of their metrics.
    fn of_node(&self, name: &str, node: &str) -> Option<&BTreeMap<String, Series>> {
        let nodes = self.wanted.get(name)?;
        nodes.get(node).or_else(|| nodes.get(""))
    }

    /// The last value of a metric that has one for each node.
    pub(super) fn value(&self, name: &str, node: &str) -> Result<Option<f64>, Problem> {
        let mut all = self.of_node(name, node).into_iter().flat_map(BTreeMap::values);
        match (all.next(), all.next()) {
            (Some(_), Some(second)) => {
                Err((second.line, format!("`{name}` has several values (hint: one file for each node)")))
            }
            (one, _) => Ok(one
                .and_then(|one| one.samples.last())
                .map(|last| last.value)
                .filter(|value| value.is_finite())),
        }
    }

    pub(super) fn label(&self, (name, label): (&str, &str), node: &str) -> Option<&str> {
        let mut pairs = self.of_node(name, node)?.keys().flat_map(|labels| labels.split(','));
        pairs.find_map(|pair| pair.strip_prefix(label)?.strip_prefix('='))
    }
}

impl Series {
    /// Whether it has buckets or quantiles.
    pub(super) fn is_timer(&self) -> bool {
        self.samples.iter().any(|sample| sample.place >= 0.0)
    }

    /// Its first and its last state, and those around a restart, each with its time. `unit` is that of its values, in seconds.
    pub(super) fn states(&self, name: &str, unit: f64) -> Result<Vec<(Option<f64>, Timer)>, Problem> {
        let mut samples: Vec<&Sample> = self.samples.iter().collect();
        samples.sort_by(|one, other| one.place.total_cmp(&other.place).then(one.time.total_cmp(&other.time)));
        if samples.windows(2).any(|pair| (pair[0].place, pair[0].time) == (pair[1].place, pair[1].time)) {
            return Err((
                self.line,
                format!("`{name}` stands twice (hint: one file for each node and each moment)"),
            ));
        }
        let places = || samples.chunk_by(|one, other| one.place == other.place);
        let is_range = places().any(|place| place.len() > 1);
        let is_quantile = |sample: &Sample| !self.is_histogram && sample.place >= 0.0;
        // A quantile is NaN if nothing was measured in its window. In a range, the mean of all other windows counts.
        let quantile = |windows: &[&Sample]| {
            let known = || windows.iter().map(|sample| sample.value * unit).filter(|value| !value.is_nan());
            known().next().map(|_| (windows[0].place, known().sum::<f64>() / known().count() as f64))
        };
        let quantiles: Vec<_> = places().filter(|place| is_quantile(place[0])).filter_map(quantile).collect();

        samples.retain(|sample| !is_quantile(sample));
        samples.sort_by(|one, other| one.time.total_cmp(&other.time));
        let moments: Vec<_> = samples.chunk_by(|one, other| !is_range || one.time == other.time).collect();
        let falls_after = |index: usize| {
            moments[index].iter().zip(moments[index + 1]).any(|(one, next)| next.value < one.value)
        };
        let is_needed = |index: &usize| {
            *index == 0 || index + 1 == moments.len() || falls_after(index - 1) || falls_after(*index)
        };
        let state = |index: usize| {
            let time = moments[index].iter().map(|sample| sample.time).find(|time| *time > 0.0);
            Some((time, self.timer(moments[index], &quantiles, unit)?))
        };
        let states: Option<Vec<_>> = (0..moments.len()).filter(is_needed).map(state).collect();
        let hint = "it needs all buckets up to +Inf, or its quantiles and `_count`; the file may be cut off";
        states.filter(|states| !states.is_empty()).ok_or_else(|| {
            (self.line, format!("`{name}` is not complete, or its numbers fall (hint: {hint})"))
        })
    }

    fn timer(&self, moment: &[&Sample], quantiles: &[(f64, f64)], unit: f64) -> Option<Timer> {
        let at = |place: f64| moment.iter().find(|sample| sample.place == place).map(|sample| sample.value);
        let durations = if self.is_histogram {
            let buckets = moment.iter().filter(|sample| sample.place >= 0.0);
            at(f64::INFINITY).filter(|count| *count == 0.0 || buckets.clone().count() > 1)?;
            Durations::of_buckets(buckets.map(|sample| (sample.place * unit, sample.value)).collect())
        } else {
            // A counter is a summary without quantiles.
            Durations::of_quantiles(quantiles, at(COUNT).or(at(VALUE))?)
        };
        let sum = at(SUM).filter(|sum| sum.is_finite() && *sum >= 0.0).map(|sum| sum * unit);
        Some(Timer { durations: durations?, is_summary: !self.is_histogram, sum })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TEXT: &str = "# TYPE t histogram\nt_bucket{to=\"a\\\",}\",le=\"0.5\"} 3\nt_bucket{to=\"a\\\",}\",le=\"+Inf\"} 4\n\
                        t_bucket{ le = \"5e-1\", } 1e1 1700000000000 # {id=\"x\"} 1\nt_bucket{le=\"+Inf\"} 10\n";

    /// The time and the count of each state of each series of `t`.
    fn states(text: &str) -> Result<Vec<(Option<f64>, f64)>, Problem> {
        let mut metrics = Metrics::new(["t"]);
        metrics.parse(text)?;
        let all: Vec<_> =
            metrics.all("t").map(|(.., series)| series.states("t", 1.0)).collect::<Result<_, _>>()?;
        Ok(all.concat().iter().map(|(time, timer)| (*time, timer.durations.count())).collect())
    }

    #[test]
    fn the_series_of_a_histogram_stay_apart() {
        for before in [
            "",
            "HTTP/1.1 200 OK\nContent-Type: text/plain\n\n",
            "[me@db1 ~]$ curl \\\n  db1/metrics\n",
            "{\"a.b\",\"c d\"=\"e\"} 1\n",
        ] {
            assert_eq!(states(&format!("{before}{TEXT}# EOF")), Ok(vec![(Some(1.7e9), 10.0), (None, 4.0)]));
        }
        assert_eq!(states("u 1"), Ok(Vec::new()));
    }

    #[test]
    fn what_is_cut_off_or_joined_is_named() {
        for (text, line, message) in [
            (TEXT.repeat(2), 10, "stands twice"),
            (TEXT.replace("t_bucket{le=\"+Inf\"} 10\n", ""), 4, "not complete"),
            (TEXT[..TEXT.len() - 8].to_owned(), 5, "is no sample"),
            (TEXT.replace("} 4", "} 2"), 3, "numbers fall"),
        ] {
            let problem = states(&text).expect_err(&text);
            assert!(problem.0 == line && problem.1.contains(message), "{problem:?}");
        }
    }
}
