//! How long elections take: cumulative distributions, as in Figure 16 of the Raft paper. Each setting has a panel, with a colour for each
//! kind of failure.

use super::samples::{self, Samples};
use crate::plot::axis::{Axis, Unit};
use crate::plot::legend::{Entry, Look};
use crate::plot::palette::{INK, LINES, QUIET};
use crate::plot::panel::{Names, Panel, sheet};
use crate::plot::scene::Scene;
use crate::tune::statistics::quantile;
use crate::tune::{FailureKind, Source, Trial, Tuning, labels};

/// More panels are unreadable. The recommended setting always has one.
const PANELS_MAX: usize = 24;

pub(super) fn plots(tuning: &Tuning, trials: &[Trial]) -> Vec<(&'static str, String, Scene)> {
    type Time = fn(&Trial) -> Option<f64>;
    let plots: [(Time, _, _); 2] = [
        (|trial| trial.heartbeat_ms, "leader", "Time until a follower hears from the new leader"),
        (|trial| trial.write_ms, "write", "Time until a write succeeds"),
    ];
    let plot = |(time, name, title): (Time, &'static str, &str)| {
        let samples = samples::of(trials, time);
        let mut shown = shown(tuning);
        let left_out = tuning.settings.len() - shown.len();
        shown.retain(|shown| {
            samples.iter().any(|((setting, ..), sample)| setting == shown && !sample.times.is_empty())
        });
        let scene = scene(tuning, &samples, &shown, title)?;
        let mut caption = format!(
            "{title}: the share of leader failures by time since the failure. Solid: real processes, with the 95 % confidence interval. Dashed: \
             simulation. A line that ends below 100 % had trials that were stopped."
        );
        if left_out > 0 {
            caption += &format!(" {left_out} settings are not shown.");
        }
        Some((name, caption, scene))
    };
    plots.into_iter().filter_map(plot).collect()
}

/// The settings that get a panel, from the shortest timeout on.
fn shown(tuning: &Tuning) -> Vec<usize> {
    let all = tuning.ascending().into_iter().enumerate();
    all.filter(|(place, index)| place + 1 < PANELS_MAX || tuning.recommended() == Some(*index))
        .map(|(_, index)| index)
        .collect()
}

fn scene(tuning: &Tuning, samples: &Samples, shown: &[usize], title: &str) -> Option<Scene> {
    let times = time_axis(samples)?;
    // A small panel has no pixels for many points.
    let (columns, height, points) = match shown.len() {
        0 | 1 => (1, 262.0, 300),
        2..=4 => (2, 217.0, 300),
        5..=12 => (3, 150.0, 140),
        _ => (4, 115.0, 80),
    };
    let (mut scene, areas) = sheet(title, &entries(samples), (shown.len(), columns), height);
    let names = labels::names(&tuning.settings);
    for (&setting, area) in shown.iter().zip(areas) {
        let recommended = if tuning.recommended() == Some(setting) { ", recommended" } else { "" };
        let title = format!("{}{recommended}", names[setting]);
        let x = if columns <= 2 { "since the failure" } else { "" };
        let panel = Panel::new(&mut scene, area, [times, Axis::SHARES], Names { title: &title, x, y: "" });
        // Dashed lines come last, or solid ones would hide them where both agree.
        for source in Source::ALL {
            for (failure, color) in FailureKind::ALL.into_iter().zip(LINES) {
                let Some(sample) = samples.get(&(setting, source, failure)) else { continue };
                let (line, band) = sample.curve(points);
                match source {
                    Source::Real => {
                        panel.band(&mut scene, &line, &band, color);
                        panel.line(&mut scene, &line, 2.0, color);
                    }
                    Source::Simulated => panel.dashed(&mut scene, &line, 1.5, color.darker()),
                }
            }
        }
    }
    Some(scene)
}

/// Leaves out the rarest 0.2 % on each side, which would squeeze the rest.
fn time_axis(samples: &Samples) -> Option<Axis> {
    let at = |q: f64| samples.values().filter_map(move |sample| quantile(&sample.times, q));
    let least = at(0.002).min_by(f64::total_cmp)?;
    let most = at(0.998).max_by(f64::total_cmp)?;
    Some(Axis::suiting((least.max(0.1) * 0.9, most.max(1.0) * 1.02), Unit::Time))
}

fn entries(samples: &Samples) -> Vec<Entry> {
    let has = |wanted: Source| samples.keys().any(|(_, source, _)| *source == wanted);
    let failures = FailureKind::ALL.into_iter().zip(LINES);
    let failures = failures.filter(|(wanted, _)| samples.keys().any(|(.., failure)| failure == wanted));
    let mut entries: Vec<Entry> =
        failures.map(|(failure, color)| (labels::failure(failure).to_owned(), Look::Solid, color)).collect();
    if has(Source::Real) {
        entries.push(("real".to_owned(), Look::Solid, INK));
        entries.push(("95 % confidence interval".to_owned(), Look::Band, QUIET));
    }
    if has(Source::Simulated) {
        entries.push(("simulated".to_owned(), Look::Dashed, INK));
    }
    entries
}
