//! Simulates questions that the Raft dissertation leaves open (chapter 9), and its formula for split votes.

use std::fmt::Write as _;

use clap::Args;
use rafture::error::Error;
use rafture_checker::verdict::Verdict;
use rafture_reports::plot::{Chart, Line, LineStyle};
use rafture_reports::tune::statistics::{quantile, quantile_interval, share_interval};
use rafture_simulated_node::elections::closed_form::split_vote_share;
use rafture_simulated_node::elections::{Delay, LeaderFault, LinkSpec, Setup};
use rafture_tune::{seed, simulate, without_stalls};
use serde_json::{Value, json};

use super::experiment::{Experiment, ExperimentFlags};

/// Simulate questions about elections that the Raft dissertation leaves open
#[derive(Debug, Args)]
pub(crate) struct StudyArguments {
    /// asymmetric-links, heavy-loss, drifting-clocks, mixed-ranges, range-width, or `all`
    #[arg(required = true, value_delimiter = ',', value_name = "NAME")]
    names: Vec<String>,
    #[command(flatten)]
    flags: ExperimentFlags,
}

/// The name, the question, and its simulation.
type Study = (&'static str, &'static str, fn(&mut Lab) -> Vec<Chart>);

const STUDIES: [Study; 5] = [
    ("asymmetric-links", "Do elections suffer if links are slower in one direction?", asymmetric_links),
    ("heavy-loss", "What does packet loss do to elections?", heavy_loss),
    ("drifting-clocks", "How wrong may clocks be before elections suffer?", drifting_clocks),
    ("mixed-ranges", "What happens if nodes have different ranges of election timeouts?", mixed_ranges),
    ("range-width", "How wide must the range of election timeouts be?", range_width),
];
const SETUP: &str = "Unless a chart varies it: five nodes, timeouts from 150 to 300 ms, a heartbeat every 30 ms, and links of 5 ms.";

const MS: u64 = 1_000_000;
const NODES: usize = 5;
/// Simulated heartbeats for each rate of false elections.
const HEARTBEATS: u64 = 100_000;

/// A name, and the setup for each value on the horizontal axis.
type Series<'a> = (&'a str, &'a dyn Fn(f64) -> Setup);

/// The studies with these names, each once.
fn named(names: &[String]) -> Result<Vec<Study>, Error> {
    let known = STUDIES.map(|(name, ..)| name);
    if let Some(name) = names.iter().find(|name| *name != "all" && !known.contains(&name.as_str())) {
        return Err(Error::Argument(format!(
            "unknown study `{name}` (hint: all, or some of {})",
            known.join(", ")
        )));
    }
    let is_named = |study: &Study| names.iter().any(|name| name == "all" || name == study.0);
    Ok(STUDIES.into_iter().filter(is_named).collect())
}

/// Simulates the studies that the arguments name.
pub(crate) fn study(StudyArguments { names, flags }: &StudyArguments) -> Result<Verdict, Error> {
    let (mut values, mut pictures, mut text) = (Vec::new(), Vec::new(), format!("{SETUP}\n"));
    for (name, question, simulation) in named(names)? {
        let mut lab = Lab { seed: flags.seed, trials: flags.simulated_trials, simulations: 0 };
        let charts = simulation(&mut lab);
        let findings: Vec<String> = charts.iter().flat_map(findings).collect();
        let records: Vec<Value> = charts.iter().map(record).collect();
        values.push(json!({ "name": name, "question": question, "setup": SETUP, "findings": findings, "charts": records }));
        text += &format!("\n{name}: {question}\n{}", charts.iter().map(table).collect::<String>());
        pictures.extend((1..).zip(charts).map(|(number, chart)| (format!("{name}-{number}"), vec![chart])));
    }
    let (title, network) = ("Studies of elections", "as each study describes it".into());
    let record = json!({ "studies": values });
    Experiment { title, network, text, record, pictures, ..Experiment::default() }.report(flags)
}

/// One sentence for each line of a chart: its first and its last point.
fn findings(chart: &Chart) -> impl Iterator<Item = String> {
    chart.lines.iter().filter_map(move |line| {
        let (&[from, first, ..], &[to, last, ..]) = (line.points.first()?, line.points.last()?);
        let (Chart { title, x, y, .. }, name) = (chart, &line.name);
        Some(format!("{title}, {name}: from {first:.1} to {last:.1} ({y}) between {from} and {to} ({x})."))
    })
}

fn record(chart: &Chart) -> Value {
    let line = |line: &Line| {
        // JSON has no number for an outage that never ended.
        let points: Vec<_> =
            line.points.iter().filter(|point| point.iter().all(|value| value.is_finite())).collect();
        json!({ "name": line.name, "points": points })
    };
    let lines: Vec<Value> = chart.lines.iter().map(line).collect();
    json!({ "title": chart.title, "x": chart.x, "y": chart.y, "is_log": chart.is_log[1], "lines": lines })
}

fn table(chart: &Chart) -> String {
    let mut text = format!("\n{}\n", chart.title);
    // Writing to a string cannot fail.
    for line in &chart.lines {
        let _ = writeln!(text, "  {}: {} by {}", line.name, chart.y, chart.x);
        for [x, y, low, high] in &line.points {
            let _ = writeln!(text, "    {x:>6.1}  {y:>9.2}  (95 % confidence: {low:.2} to {high:.2})");
        }
    }
    text
}

/// Links with round trips of 40 ms that are slower in one direction, and followers that receive nothing from the leader.
fn asymmetric_links(lab: &mut Lab) -> Vec<Chart> {
    let skewed = |percent: f64, is_slow: &dyn Fn(usize, usize) -> bool| {
        let mut setup = usual();
        let slow = (40.0 * MS as f64 * percent / 100.0) as u64;
        for (from, row) in setup.links.iter_mut().enumerate() {
            for (to, link) in row.iter_mut().enumerate() {
                link.delay.base_ns = if is_slow(from, to) { slow } else { 40 * MS - slow };
            }
        }
        setup
    };
    let deaf = |count: f64, pre_vote| {
        let mut setup = Setup { pre_vote, retransmits: false, ..usual() };
        setup.links[0][NODES - count as usize..].iter_mut().for_each(|link| link.loss = 1.0);
        setup
    };
    let mut charts = lab.outages(
        "% of the round trip in the slower direction",
        &[50.0, 60.0, 70.0, 80.0, 90.0, 100.0],
        &[
            ("all links", &|percent| skewed(percent, &|from, to| from < to)),
            ("slow from one node", &|percent| {
                skewed(percent, &|from, to| from == 1 || (to != 1 && from < to))
            }),
        ],
    );
    charts.push(lab.false_elections(
        ("Followers that receive nothing from the leader", "number of such followers"),
        &[0.0, 1.0, 2.0],
        &[("PreVote", &|count| deaf(count, true)), ("no PreVote", &|count| deaf(count, false))],
    ));
    charts
}

/// Lost packets, with TCP and without retransmission.
fn heavy_loss(lab: &mut Lab) -> Vec<Chart> {
    const LOSSES: [f64; 7] = [0.0, 1.0, 2.0, 5.0, 10.0, 20.0, 30.0];
    let lossy = |percent: f64, retransmits, heartbeats: u64, pre_vote| {
        let low = heartbeats * 30 * MS;
        let timeouts_ns = vec![(low, 2 * low); NODES];
        let mut setup = Setup { retransmits, pre_vote, timeouts_ns, ..usual() };
        setup.links.iter_mut().flatten().for_each(|link| link.loss = percent / 100.0);
        setup
    };
    let x = "% of packets lost";
    let mut charts = lab.outages(
        x,
        &LOSSES,
        &[("TCP", &|loss| lossy(loss, true, 5, true)), ("datagrams", &|loss| lossy(loss, false, 5, true))],
    );
    for (title, retransmits, pre_vote) in [
        ("TCP, PreVote", true, true),
        ("TCP, no PreVote", true, false),
        ("datagrams, no PreVote", false, false),
    ] {
        let of = |heartbeats| move |loss| lossy(loss, retransmits, heartbeats, pre_vote);
        charts.push(lab.false_elections(
            (title, x),
            &LOSSES,
            &[
                ("3 heartbeats in the shortest timeout", &of(3)),
                ("5 heartbeats", &of(5)),
                ("10 heartbeats", &of(10)),
                ("20 heartbeats", &of(20)),
            ],
        ));
    }
    charts
}

/// Clocks that are too fast or too slow.
fn drifting_clocks(lab: &mut Lab) -> Vec<Chart> {
    let spread = |percent: f64| {
        let mut setup = usual();
        for (node, rate) in setup.rates_ppm.iter_mut().enumerate() {
            let position = node as f64 / (NODES - 1) as f64 * 2.0 - 1.0;
            *rate = (1e6 * (1.0 + position * percent / 100.0)) as u64;
        }
        setup
    };
    let fast = |speed: f64, count: usize, pre_vote| {
        let mut setup = Setup { pre_vote, ..usual() };
        setup.rates_ppm[NODES - count..].fill((1e6 * speed) as u64);
        setup
    };
    let mut charts = lab.outages(
        "maximum error of a clock, %",
        &[0.0, 1.0, 5.0, 10.0, 25.0, 50.0],
        &[("all clocks", &spread), ("one fast follower", &|percent| fast(1.0 + percent / 100.0, 1, true))],
    );
    charts.push(lab.false_elections(
        ("Fast clocks", "speed of the clock (1: correct)"),
        &[1.0, 2.0, 3.0, 4.0, 5.0, 5.5, 6.0, 7.0],
        &[
            ("one follower, PreVote", &|speed| fast(speed, 1, true)),
            ("one follower, no PreVote", &|speed| fast(speed, 1, false)),
            ("three followers, PreVote", &|speed| fast(speed, 3, true)),
        ],
    ));
    charts
}

/// Some nodes have 150 to 300 ms, the others 300 to 600 ms. The leader has the longer range if there is one. Then: ranges that do not overlap.
fn mixed_ranges(lab: &mut Lab) -> Vec<Chart> {
    let mixed = |count: f64| {
        let mut timeouts_ns = vec![(300 * MS, 600 * MS); NODES];
        timeouts_ns[NODES - count as usize..].fill((150 * MS, 300 * MS));
        Setup { timeouts_ns, ..usual() }
    };
    let stairs = |width: f64| {
        let width = width as u64 * MS;
        let range = |node: u64| (150 * MS + node * width, 150 * MS + (node + 1) * width);
        // The first node leads and fails.
        Setup {
            timeouts_ns: (0..NODES as u64).map(|node| range(node.saturating_sub(1))).collect(),
            ..usual()
        }
    };
    let mut charts =
        lab.outages("nodes with the shorter range", &[0.0, 1.0, 2.0, 3.0, 4.0, 5.0], &[("", &mixed)]);
    charts.extend(lab.outages(
        "ms per node, if each range begins where the last one ends",
        &[10.0, 20.0, 40.0, 80.0],
        &[("", &stairs)],
    ));
    charts
}

/// Split votes by the width of the range, compared with the dissertation's formula.
fn range_width(lab: &mut Lab) -> Vec<Chart> {
    const WIDTHS: [f64; 9] = [1.5, 2.0, 3.0, 4.0, 6.0, 8.0, 12.0, 24.0, 48.0];
    let wide = |width: f64| {
        let range = (150 * MS, 150 * MS + (width * 5.0 * MS as f64) as u64);
        Setup { timeouts_ns: vec![range; NODES], pre_vote: false, ..usual() }
    };
    let mut charts = lab.outages("width of the range ÷ message delay", &WIDTHS, &[("simulated", &wide)]);
    let formula = WIDTHS.map(|width| {
        let percent = 100.0 * split_vote_share(NODES as u32, NODES as u32 - 1, 1.0 / width);
        [width, percent, percent, percent]
    });
    charts[1].lines.push(Line { name: "formula".into(), style: LineStyle::Solid, points: formula.to_vec() });
    charts
}

fn usual() -> Setup {
    let link = LinkSpec { delay: Delay { base_ns: 5 * MS, tail_ns: 0 }, loss: 0.0 };
    Setup::uniform(NODES, (150 * MS, 300 * MS), 30 * MS, link)
}

/// Runs simulations, each with other seeds.
struct Lab {
    seed: u64,
    /// Leader failures for each point.
    trials: u64,
    simulations: usize,
}

impl Lab {
    fn next_seed(&mut self) -> u64 {
        self.simulations += 1;
        seed(self.seed, self.simulations, 32)
    }

    /// Two charts: outages after a leader failure, and split votes.
    fn outages(&mut self, x: &str, xs: &[f64], series: &[Series<'_>]) -> Vec<Chart> {
        let (mut outages, mut splits) = (Vec::new(), Vec::new());
        for (name, setup) in series {
            let mut points = [Vec::new(), Vec::new(), Vec::new()];
            for &x in xs {
                let found = simulate(&setup(x), LeaderFault::Kill, self.next_seed(), self.trials);
                let found: Vec<_> = found.into_iter().flatten().collect();
                let ms = |ns: Option<u64>| ns.map_or(f64::INFINITY, |ns| ns as f64 / MS as f64);
                let mut times: Vec<f64> = found.iter().map(|trial| ms(trial.write_ns)).collect();
                times.sort_by(f64::total_cmp);
                for (points, q) in points.iter_mut().zip([0.5, 0.99]) {
                    let value = quantile(&times, q).unwrap_or(f64::INFINITY);
                    let [low, high] = quantile_interval(&times, q).map(|end| end.unwrap_or(value));
                    points.push([x, value, low, high]);
                }
                let split = found.iter().filter(|trial| trial.split_votes > 0).count() as u64;
                let [low, high] = share_interval(split, found.len() as u64);
                let share = split as f64 / found.len().max(1) as f64;
                points[2].push([x, 100.0 * share, 100.0 * low, 100.0 * high]);
            }
            let [p50, p99, split] = points;
            let line = |name: String, points| Line { name, style: LineStyle::Marked, points };
            outages.push(line(format!("{name} median").trim().to_owned(), p50));
            outages.push(line(format!("{name} p99").trim().to_owned(), p99));
            splits.push(line(if name.is_empty() { "split votes" } else { name }.to_owned(), split));
        }
        vec![
            chart("Outage after a leader failure", x, "ms until a write succeeds", outages),
            chart("First elections that no candidate won", x, "split votes, %", splits),
        ]
    }

    /// A chart of the elections per hour without any failure.
    fn false_elections(&mut self, (title, x): (&str, &str), xs: &[f64], series: &[Series<'_>]) -> Chart {
        let mut lines = Vec::new();
        for (name, setup) in series {
            let point = |&x: &f64| {
                let steady = without_stalls(&setup(x), HEARTBEATS, self.next_seed());
                let [low, high] = steady.per_hour_interval;
                [x, steady.per_hour, low, high]
            };
            let points = xs.iter().map(point).collect();
            lines.push(Line { name: (*name).into(), style: LineStyle::Marked, points });
        }
        chart(&format!("False elections: {title}"), x, "false elections per hour", lines)
    }
}

fn chart(title: &str, x: &str, y: &str, lines: Vec<Line>) -> Chart {
    Chart { title: title.into(), x: x.into(), y: y.into(), is_log: [false, false], lines }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_study_has_a_point_for_each_value() {
        let mut lab = Lab { seed: 3, trials: 200, simulations: 0 };
        let charts = lab.outages("x", &[1.0, 2.0], &[("usual", &|_| usual())]);
        assert_eq!(charts.iter().map(|chart| chart.lines.len()).collect::<Vec<_>>(), [2, 1]);
        assert!(charts.iter().flat_map(|chart| &chart.lines).all(|line| line.points.len() == 2));
        let chart = lab.false_elections(("none", "x"), &[1.0], &[("usual", &|_| usual())]);
        assert_eq!(chart.lines[0].points[0][1], 0.0);
    }
}
