//! The text format of Prometheus and OpenMetrics, as it is saved from `/metrics`.

use std::collections::BTreeMap;

use super::Problem;
use super::durations::Durations;

/// The samples of one file, by the name of their metric.
#[derive(Debug, Default)]
pub(super) struct Metrics<'a>(BTreeMap<&'a str, Vec<Sample<'a>>>);

#[derive(Debug)]
struct Sample<'a> {
    line: usize,
    /// Values keep their escapes: they are only compared.
    labels: BTreeMap<&'a str, &'a str>,
    value: f64,
    /// Milliseconds since 1970, or seconds in OpenMetrics.
    time: Option<f64>,
}

/// The durations of one metric.
#[derive(Debug, Clone)]
pub(super) struct Timer {
    pub(super) durations: Durations,
    /// Its quantiles are those of a recent window, and cannot be subtracted.
    pub(super) is_summary: bool,
    /// Of a summary: the sum of all its durations in seconds, also of those before its window.
    pub(super) sum: Option<f64>,
}

impl Timer {
    /// The durations of all the time. A window of a few seconds can have far more stalls than that time, or none.
    pub(super) fn all_durations(&self) -> Durations {
        match self.sum.filter(|sum| *sum > 0.0 && self.durations.count() > 0.0) {
            Some(sum) => self.durations.with_mean(1e9 * sum / self.durations.count()),
            None => self.durations.clone(),
        }
    }
}

/// Whether a text has a line that only this format has.
pub(super) fn is_metrics(text: &str) -> bool {
    let has_name = |line: &str| sample(line, 0).is_some_and(|(name, _)| name.contains('_'));
    text.lines().map(str::trim).any(|line| line.starts_with("# TYPE ") || has_name(line))
}

/// `name{label="value",…} value time`.
fn sample(line: &str, number: usize) -> Option<(&str, Sample<'_>)> {
    let is_letter = |letter: char| letter.is_ascii_alphanumeric() || "_:".contains(letter);
    let (name, mut rest) = line.split_at(line.find(|letter| !is_letter(letter))?);
    let mut labels = BTreeMap::new();
    if let Some(inner) = rest.trim_start().strip_prefix('{') {
        rest = inner.trim_start();
        while !rest.starts_with('}') {
            let (label, value) = rest.split_once('=')?;
            let (value, mut is_escaped) = (value.trim_start().strip_prefix('"')?, false);
            let end = value.find(|letter| {
                let was_escaped = std::mem::take(&mut is_escaped);
                is_escaped = letter == '\\' && !was_escaped;
                letter == '"' && !was_escaped
            })?;
            labels.insert(label.trim(), &value[..end]);
            rest = value[end + 1..].trim_start_matches([' ', '\t', ',']);
        }
        rest = &rest[1..];
    }
    // An exemplar may follow the `#`.
    let mut words = rest.split('#').next()?.split_whitespace().map(str::parse::<f64>);
    let (value, time) = (words.next()?.ok()?, words.next().transpose().ok()?);
    let is_name = name.starts_with(|first: char| !first.is_ascii_digit());
    (is_name && words.next().is_none()).then_some((name, Sample { line: number, labels, value, time }))
}

impl<'a> Metrics<'a> {
    /// The head of an answer, as `curl -i` saves it, is left out.
    pub(super) fn parse(text: &'a str) -> Result<Metrics<'a>, Problem> {
        let (mut metrics, mut is_head) = (Metrics::default(), false);
        for (number, line) in (1..).zip(text.lines().map(str::trim)) {
            is_head = line.starts_with("HTTP/") || is_head && !line.is_empty();
            if is_head || line.is_empty() || line.starts_with('#') {
                continue;
            }
            let start: String = line.chars().take(60).collect();
            let wrong = || {
                (
                    number,
                    format!(
                        "`{start}` is no sample (hint: save the whole answer of /metrics, and nothing else)"
                    ),
                )
            };
            let (name, sample) = sample(line, number).ok_or_else(wrong)?;
            metrics.0.entry(name).or_default().push(sample);
        }
        Ok(metrics)
    }

    /// A sample that stands twice comes from two nodes or from two moments.
    fn samples(&self, name: &str) -> Result<&[Sample<'a>], Problem> {
        let samples = self.0.get(name).map_or(&[][..], Vec::as_slice);
        let mut seen = std::collections::BTreeSet::new();
        match samples.iter().find(|sample| !seen.insert(&sample.labels)) {
            Some(twice) => Err((
                twice.line,
                format!("`{name}` stands twice (hint: one file for each node and each moment)"),
            )),
            None => Ok(samples),
        }
    }

    /// The value of a metric that has one.
    pub(super) fn value(&self, name: &str) -> Result<Option<f64>, Problem> {
        match self.samples(name)? {
            [] => Ok(None),
            [one] => Ok(Some(one.value).filter(|value| value.is_finite())),
            [_, second, ..] => {
                Err((second.line, format!("`{name}` has several values (hint: one file for each node)")))
            }
        }
    }

    pub(super) fn label(&self, name: &str, label: &str) -> Option<&'a str> {
        self.0.get(name)?.first()?.labels.get(label).copied()
    }

    /// The time of its samples in seconds since 1970, if they have one.
    pub(super) fn time(&self) -> Option<f64> {
        let time = self.0.values().flatten().find_map(|sample| sample.time)?;
        // As seconds, this would be after the year 5000.
        Some(if time > 1e11 { time / 1e3 } else { time })
    }

    /// The names of its histograms and summaries.
    pub(super) fn timers(&self) -> impl Iterator<Item = &str> {
        let is_summary = |samples: &[Sample<'_>]| samples[0].labels.contains_key("quantile");
        self.0.iter().filter_map(move |(name, samples)| {
            name.strip_suffix("_bucket").or(is_summary(samples).then_some(*name))
        })
    }

    /// All series of a histogram or a summary together. `unit` is that of its values, in seconds.
    pub(super) fn timer(&self, name: &str, unit: f64) -> Result<Option<Timer>, Problem> {
        let buckets = self.samples(&format!("{name}_bucket"))?;
        let is_summary = buckets.is_empty();
        let (samples, key) = if is_summary { (self.samples(name)?, "quantile") } else { (buckets, "le") };
        let mut series: BTreeMap<_, (usize, Vec<(f64, f64)>)> = BTreeMap::new();
        for Sample { line, labels, value, .. } in samples {
            let mut others = labels.clone();
            let place =
                others.remove(key).and_then(|text| text.parse::<f64>().ok()).filter(|place| *place >= 0.0);
            let place = place.ok_or_else(|| (*line, format!("`{name}` has no number in a label `{key}`")))?;
            series.entry(others).or_insert((*line, Vec::new())).1.push((place, *value));
        }
        let (counts, mut durations) = (self.samples(&format!("{name}_count"))?, Durations::default());
        let (sums, mut sum) = (self.samples(&format!("{name}_sum"))?, is_summary.then_some(0.0));
        for (labels, (line, points)) in series {
            let count = counts.iter().find(|count| count.labels == labels).map(|count| count.value);
            let is_number = |value: f64| value.is_finite() && value >= 0.0;
            let own = if !is_summary {
                let is_whole = points.iter().any(|(bound, _)| bound.is_infinite())
                    && points.iter().all(|(_, count)| is_number(*count));
                Durations::of_buckets(points.iter().map(|(bound, count)| (bound * unit, *count)).collect())
                    .filter(|_| is_whole)
            } else if points.iter().all(|(_, value)| value.is_nan()) {
                // Nothing was measured in its window.
                continue;
            } else {
                let quantiles: Vec<_> = points.iter().map(|(share, value)| (*share, value * unit)).collect();
                let is_whole = points.iter().all(|(_, value)| is_number(*value));
                count
                    .filter(|count| is_whole && is_number(*count))
                    .and_then(|count| Durations::of_quantiles(&quantiles, count))
            };
            let wrong = || {
                (
                    line,
                    format!(
                        "`{name}` is not complete, or its numbers fall (hint: the file may be cut off; save it again)"
                    ),
                )
            };
            durations.add(&own.ok_or_else(wrong)?);
            let own = sums.iter().find(|own| own.labels == labels && is_number(own.value));
            sum = sum.zip(own).map(|(sum, own)| sum + own.value * unit);
        }
        Ok((!samples.is_empty()).then_some(Timer { durations, is_summary, sum }))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TEXT: &str = "# TYPE t histogram\nt_bucket{to=\"a\\\",}\",le=\"0.5\"} 3\nt_bucket{to=\"a\\\",}\",le=\"+Inf\"} 4\n\
                        t_bucket{ le = \"5e-1\", } 1e1 1700000000000 # {id=\"x\"} 1\nt_bucket{le=\"+Inf\"} 10\n";

    /// The count of all durations of `t`, and of those in an open bucket.
    fn timer(text: &str) -> Result<Option<[f64; 2]>, Problem> {
        let durations = Metrics::parse(text)?.timer("t", 1.0)?.map(|timer| timer.durations);
        Ok(durations.map(|all| [all.count(), all.open().map_or(0.0, |(_, count)| count)]))
    }

    #[test]
    fn all_series_of_a_histogram_are_added() {
        for text in [TEXT.to_owned(), format!("HTTP/1.1 200 OK\nContent-Type: text/plain\n\n{TEXT}# EOF")] {
            assert_eq!(timer(&text), Ok(Some([14.0, 1.0])));
        }
        assert_eq!(Metrics::parse(TEXT).expect("metrics").time(), Some(1.7e9));
        assert_eq!(timer("u 1"), Ok(None));
    }

    #[test]
    fn a_summary_without_recent_values_has_no_durations() {
        let summary = "t{quantile=\"0.5\"} 1\nt{quantile=\"0.75\"} 2\nt_count 8\n";
        assert_eq!(timer(summary), Ok(Some([8.0, 2.0])));
        assert_eq!(timer(&summary.replace("} 1", "} NaN").replace("} 2", "} NaN")), Ok(Some([0.0, 0.0])));
    }

    #[test]
    fn what_is_cut_off_or_joined_is_named() {
        for (text, line, message) in [
            (TEXT.repeat(2), 7, "stands twice"),
            (TEXT.replace("t_bucket{le=\"+Inf\"} 10\n", ""), 4, "not complete"),
            (TEXT[..TEXT.len() - 8].to_owned(), 5, "is no sample"),
            (TEXT.replace("} 4", "} 2"), 2, "numbers fall"),
        ] {
            let problem = timer(&text).expect_err(&text);
            assert!(problem.0 == line && problem.1.contains(message), "{problem:?}");
        }
    }
}
