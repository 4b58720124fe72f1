//! All settings by outage and false elections, with their intervals, and with the target. Settings below the limit are pale.

use rafture_checker::sorting::SharedSort;

use crate::plot::axis::{Axis, Unit, extent};
use crate::plot::legend::{Entry, Look};
use crate::plot::palette::{BLUE, Color, GREEN, PAPER, QUIET, VERMILION};
use crate::plot::panel::{Area, Names, Panel, sheet};
use crate::plot::render::text_width;
use crate::plot::scene::{Scene, Text};
use crate::tune::{Target, Tuning, labels};
use crate::wording::{duration, frequency};

const SIZE: f64 = 12.0;
/// Bold text is wider by this factor.
const BOLD: f64 = 1.15;
/// Space for labels like `once in 30 days`.
const LABELS: f64 = 70.0;
/// Length of the arrow that stands for "at most".
const ARROW: f64 = 20.0;
/// Once a year. Rarer false elections are not told apart: nobody knows that well how long processes stall.
const RATE_MIN: f64 = 1.0 / 8_766.0;
/// Space below the lowest rate for the arrow, as a factor.
const BELOW: f64 = 8.0;

struct Point {
    name: String,
    outage: f64,
    outage_interval: [f64; 2],
    /// False elections per hour; the upper bound if none was seen, or if they are very rare.
    rate: f64,
    rate_interval: Option<[f64; 2]>,
    is_bound: bool,
    is_below_limit: bool,
    is_recommended: bool,
    /// It is the default, or the setting with which the cluster runs.
    is_present: bool,
}

/// The plot; `None` if no setting has results.
pub(super) fn plot(tuning: &Tuning) -> Option<(&'static str, String, Scene)> {
    let mut points = points(tuning);
    let axes = axes(&points, tuning.target)?;
    // The most important points are painted last.
    points.order_by_key(|point| (point.is_recommended, point.is_present, !point.is_below_limit));
    let title = "Outages and false elections of each setting";
    let (mut scene, areas) = sheet(title, &entries(&points), (1, 1), 360.0);
    let area = Area { left: areas[0].left + LABELS, ..areas[0] };
    let names = Names { x: "outage, p99", y: "false elections", title: "" };
    let panel = Panel::new(&mut scene, area, axes, names);
    match tuning.target {
        Target::OutageMs(ms) => {
            let label = format!("target: {}", duration(ms));
            // A grid line would strike the label through.
            let (x, width) = (panel.x(ms), text_width(&label, SIZE) + 10.0);
            scene.rectangle(x - width, area.top, 2.0 * width, 16.0, PAPER);
            panel.vertical_mark(&mut scene, ms, &label);
        }
        Target::FalseElectionsPerHour(rate) => {
            panel.horizontal_mark(&mut scene, rate, &format!("target: {}", frequency(rate)));
        }
    }
    for point in &points {
        paint_point(&mut scene, &panel, point);
    }
    paint_names(&mut scene, &panel, &points, tuning.target);
    let caption = "Each setting by its p99 outage and its rate of false elections, with their intervals; lower left is better. An \
                   arrow means that the rate is at most this high.";
    Some(("frontier", caption.into(), scene))
}

fn points(tuning: &Tuning) -> Vec<Point> {
    let all = tuning.settings.iter().zip(labels::names(&tuning.settings));
    let points = all.enumerate().map(|(index, (setting, name))| {
        let (outage, rate) = (setting.outage_p99_ms, setting.false_elections_per_hour);
        let rate_interval = setting.false_elections_per_hour_interval;
        let bound = if rate >= RATE_MIN { rate } else { rate_interval.map_or(0.0, |[_, high]| high) };
        let is_present = [tuning.default, tuning.current].contains(&Some(index));
        let is_recommended = tuning.recommended() == Some(index);
        Point {
            name: if is_present || is_recommended {
                format!("{name}, {}", labels::marks(tuning, index))
            } else {
                name
            },
            outage,
            outage_interval: setting.outage_p99_interval_ms.map(|end| end.unwrap_or(outage)),
            rate: bound.max(RATE_MIN),
            rate_interval,
            is_bound: rate < RATE_MIN,
            is_below_limit: setting.is_below_limit,
            is_recommended,
            is_present,
        }
    });
    points.filter(|point| point.outage.is_finite() && point.outage > 0.0 && point.rate.is_finite()).collect()
}

/// Axes that show all intervals and the target.
fn axes(points: &[Point], target: Target) -> Option<[Axis; 2]> {
    let (target_ms, target_rate) = match target {
        Target::OutageMs(ms) => (Some(ms), None),
        Target::FalseElectionsPerHour(rate) => (None, Some(rate)),
    };
    let outages =
        points.iter().flat_map(|point| [point.outage, point.outage_interval[0], point.outage_interval[1]]);
    let [least, most] = ends(outages.chain(target_ms)).filter(|_| !points.is_empty())?;
    let rates =
        points.iter().flat_map(|point| [point.rate, point.rate_interval.map_or(0.0, |[_, high]| high)]);
    let [low, high] = ends(rates.chain(target_rate)).unwrap_or([0.1, 1.0]);
    let x = match most / least > 6.0 {
        true => Axis::logarithmic((least * 0.85, most * 1.3), Unit::Time),
        false => Axis::linear((0.0, most * 1.12), Unit::Time),
    };
    Some([x, Axis::logarithmic((low.max(RATE_MIN) / BELOW, high.max(RATE_MIN) * 3.0), Unit::Frequency)])
}

/// The smallest and the largest positive value. An interval has no end if about one of a hundred trials has none.
fn ends(values: impl Iterator<Item = f64>) -> Option<[f64; 2]> {
    extent(values.filter(|value| *value > 0.0))
}

fn entries(points: &[Point]) -> Vec<Entry> {
    let has = |test: fn(&Point) -> bool| points.iter().any(test);
    let entries = [
        (has(|point| point.is_recommended), "recommended", Look::Disc, GREEN),
        (has(|point| point.is_present && !point.is_recommended), "default or current", Look::Disc, VERMILION),
        (has(|point| point.is_below_limit), "below the limit", Look::Faint, BLUE),
    ];
    let shown = entries.into_iter().filter(|(is_shown, ..)| *is_shown);
    shown.map(|(_, name, look, color)| (name.to_owned(), look, color)).collect()
}

fn paint_point(scene: &mut Scene, panel: &Panel, point: &Point) {
    let (color, strength): (Color, f64) = match point {
        Point { is_recommended: true, .. } => (GREEN, 1.0),
        Point { is_present: true, .. } => (VERMILION, 1.0),
        _ => (BLUE, if point.is_below_limit { 0.4 } else { 1.0 }),
    };
    let faint = color.faint(0.55 * strength);
    if point.outage_interval[0] < point.outage_interval[1] {
        panel.interval(scene, point.outage_interval.map(|outage| (outage, point.rate)), faint);
    }
    let (x, y) = panel.place(point.outage, point.rate);
    if point.is_recommended {
        scene.ring(x, y, 9.0, color);
    }
    if point.is_bound {
        scene.line(vec![(x, y), (x, y + ARROW)], 1.5, color.faint(strength));
        let tip = vec![(x - 4.5, y + ARROW - 5.0), (x + 4.5, y + ARROW - 5.0), (x, y + ARROW + 3.0)];
        scene.polygon(tip, color.faint(strength));
    } else if let Some(interval) = point.rate_interval {
        panel.interval(scene, interval.map(|rate| (point.outage, rate)), faint);
    }
    scene.disc(x, y, 5.0, PAPER);
    scene.disc(x, y, 5.0, color.faint(strength));
}

/// Writes each name beside its point if there is room. The table has all names.
fn paint_names(scene: &mut Scene, panel: &Panel, points: &[Point], target: Target) {
    let area = panel.area;
    let places = points.iter().map(|point| {
        let (x, y) = panel.place(point.outage, point.rate);
        let below = if point.is_bound { ARROW + 4.0 } else { 6.0 };
        [x - 6.0, y - 6.0, x + 6.0, y + below]
    });
    // The line of the target would strike a name through.
    let line = match target {
        Target::OutageMs(ms) => [panel.x(ms) - 2.0, area.top, panel.x(ms) + 2.0, area.bottom],
        Target::FalseElectionsPerHour(rate) => {
            [area.left, panel.y(rate) - 2.0, area.right, panel.y(rate) + 2.0]
        }
    };
    let mut taken: Vec<[f64; 4]> = places.chain([line]).collect();
    for point in points.iter().rev() {
        let name = point.name.clone();
        let width = text_width(&name, SIZE) * if point.is_recommended { BOLD } else { 1.0 };
        let (x, y) = panel.place(point.outage, point.rate);
        // Settings with the same rate stand in a row, so their names need several lines above it.
        let above = [-14.0, -28.0, -42.0].map(|down| (-width / 2.0, down));
        let beside =
            [-9.0, 17.0, -23.0, 31.0].into_iter().flat_map(|down| [(12.0, down), (-width - 12.0, down)]);
        let places = above.into_iter().filter(|_| point.is_bound).chain(beside).chain(above);
        let rectangles =
            places.map(|(right, down)| [x + right, y + down - 10.0, x + right + width, y + down + 2.0]);
        let is_free = |one: &[f64; 4]| {
            let is_inside =
                one[0] >= area.left && one[2] <= area.right && one[1] >= area.top && one[3] <= area.bottom;
            is_inside && !taken.iter().any(|other| overlap(one, other))
        };
        let Some(free) = rectangles.into_iter().find(is_free) else { continue };
        taken.push(free);
        scene.rectangle(free[0] - 1.0, free[1], width + 2.0, free[3] - free[1], PAPER);
        let text = Text::new(free[0], free[3] - 2.0, SIZE, name);
        scene.text(match (point.is_recommended, point.is_below_limit && !point.is_present) {
            (true, _) => text.bold(),
            (false, true) => text.color(QUIET),
            (false, false) => text,
        });
    }
}

fn overlap(one: &[f64; 4], other: &[f64; 4]) -> bool {
    one[0] < other[2] && other[0] < one[2] && one[1] < other[3] && other[1] < one[3]
}

#[cfg(test)]
mod tests {
    use super::super::super::sample;
    use super::*;
    use crate::plot::scene::Shape;

    /// Settings with p99 outages from 456 ms on, and these rates of false elections.
    fn tuning(rates: &[f64]) -> Tuning {
        let mut tuning = sample::tuning(rates.len());
        for (setting, rate) in tuning.settings.iter_mut().zip(rates) {
            setting.false_elections_per_hour = *rate;
            setting.false_elections_per_hour_interval = Some([0.9 * rate, 1.1 * rate]);
        }
        tuning
    }

    fn texts(tuning: &Tuning) -> Vec<Text> {
        let (.., scene) = plot(tuning).expect("there are results");
        let text = |shape| if let Shape::Text(text) = shape { Some(text) } else { None };
        scene.shapes.into_iter().filter_map(text).collect()
    }

    #[test]
    fn the_axis_ends_at_once_a_year() {
        let tuning = tuning(&[2.0, 1e-3, 1e-9, 1e-15]);
        let [_, rates] = axes(&points(&tuning), tuning.target).expect("points");
        let ticks = rates.ticks(10.0);
        assert_eq!(ticks.last().map(|tick| frequency(*tick)).as_deref(), Some("once a year"));
        assert!(rates.from > 1e-7, "{rates:?}");
        let rare: Vec<bool> = points(&tuning).iter().map(|point| point.is_bound).collect();
        assert_eq!(rare, [false, false, true, true], "the others have an arrow");
    }

    /// The outages of the first setting are just below the target, so its name would cross the line of the target.
    #[test]
    fn no_name_is_struck_through_by_the_target() {
        let tuning = Tuning { target: Target::OutageMs(500.0), ..tuning(&[2.0, 1e-2, 1e-9]) };
        let [x, _] = axes(&points(&tuning), tuning.target).expect("points");
        let texts = texts(&tuning);
        let name = texts.iter().find(|text| text.text.ends_with(", recommended")).expect("a name");
        let target = texts.iter().find(|text| text.text.starts_with("target: ")).expect("a target");
        assert!(x.contains(500.0) && name.x + text_width(&name.text, SIZE) < target.x, "{name:?} {target:?}");
    }

    #[test]
    fn two_ticks_never_read_the_same() {
        for rates in [&[2000.0, 1900.0][..], &[2.0, 1.9], &[0.04, 0.03], &[1e-3, 1e-9], &[100.0, 1e-12]] {
            let tuning = tuning(rates);
            for axis in axes(&points(&tuning), tuning.target).expect("points") {
                let labels: Vec<String> = axis.ticks(10.0).into_iter().map(|tick| axis.label(tick)).collect();
                let unique: std::collections::BTreeSet<&String> = labels.iter().collect();
                assert_eq!(unique.len(), labels.len(), "{labels:?}");
            }
        }
    }
}
