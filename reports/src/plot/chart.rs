//! Line charts for any data, in the style of the other plots. `cargo xtask figure16` and `examples/growth` draw with them.

use super::axis::{Axis, Unit, extent};
use super::legend::{Entry, Look};
use super::palette::{Color, LINES};
use super::panel::{Names, Panel, sheet};
use super::scene::Scene;
use super::svg;

/// A line chart.
#[derive(Debug, Clone, PartialEq)]
pub struct Chart {
    /// What the chart shows.
    pub title: String,
    /// Label of the horizontal axis, with its unit.
    pub x: String,
    /// Label of the vertical axis, with its unit.
    pub y: String,
    /// Whether the horizontal and the vertical axis are logarithmic.
    pub is_log: [bool; 2],
    /// The lines. Lines with the same name have the same colour.
    pub lines: Vec<Line>,
}

/// One line of a chart.
#[derive(Debug, Clone, PartialEq)]
pub struct Line {
    /// Its name in the legend.
    pub name: String,
    /// How it looks.
    pub style: LineStyle,
    /// `[x, y, low, high]`, ordered by x; `low` and `high` are the ends of a confidence interval, or equal to y.
    pub points: Vec<[f64; 4]>,
}

/// How a line looks.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LineStyle {
    /// A line with a dot and an interval at each point.
    Marked,
    /// A plain line.
    Solid,
    /// A dashed line.
    Dashed,
    /// Only the dots.
    Dots,
    /// A dashed line to a cross. An infinite value is at the upper edge.
    Stopped,
}

/// Draws the chart as an SVG document. Values that are not finite are left out.
pub fn draw_chart(chart: &Chart) -> String {
    draw_charts(&chart.title, 1, &[Chart { title: String::new(), ..chart.clone() }])
}

/// Draws several charts as one SVG document, `columns` side by side. Charts with the same label of an axis have the same axis.
pub fn draw_charts(title: &str, columns: usize, charts: &[Chart]) -> String {
    svg::svg(&charts_scene(title, columns, charts))
}

/// Draws the same as [`draw_charts`], as a PNG file.
pub fn charts_png(title: &str, columns: usize, charts: &[Chart]) -> Result<Vec<u8>, super::RenderError> {
    super::render::png(&charts_scene(title, columns, charts))
}

/// The shapes that [`draw_charts`] writes.
fn charts_scene(title: &str, columns: usize, charts: &[Chart]) -> Scene {
    let mut names: Vec<&str> = Vec::new();
    for line in charts.iter().flat_map(|chart| &chart.lines) {
        if !names.contains(&line.name.as_str()) {
            names.push(&line.name);
        }
    }
    let entries: Vec<Entry> = names
        .iter()
        .zip(LINES.into_iter().cycle())
        .map(|(name, color)| ((*name).to_owned(), Look::Solid, color))
        .collect();
    let height = if columns == 1 { 260.0 } else { 170.0 };
    let (mut scene, areas) = sheet(title, &entries, (charts.len(), columns), height);
    for (chart, area) in charts.iter().zip(areas) {
        let x = axis(charts.iter().filter(|other| other.x == chart.x), &[0], chart.is_log[0]);
        let y = axis(charts.iter().filter(|other| other.y == chart.y), &[1, 2, 3], chart.is_log[1]);
        let panel =
            Panel::new(&mut scene, area, [x, y], Names { x: &chart.x, y: &chart.y, title: &chart.title });
        for line in &chart.lines {
            let color =
                entries.iter().find(|(name, ..)| *name == line.name).map_or(LINES[0], |entry| entry.2);
            paint(&mut scene, &panel, line, color);
        }
    }
    scene
}

fn paint(scene: &mut Scene, panel: &Panel, line: &Line, color: Color) {
    let points = || line.points.iter().filter(|point| point.iter().all(|value| value.is_finite()));
    let through: Vec<(f64, f64)> = points().map(|[x, y, ..]| (*x, *y)).collect();
    match line.style {
        LineStyle::Marked | LineStyle::Solid => panel.line(scene, &through, 2.0, color),
        LineStyle::Dashed => panel.dashed(scene, &through, 1.5, color),
        LineStyle::Dots => {}
        LineStyle::Stopped => {
            let through: Vec<(f64, f64)> = line.points.iter().map(|[x, y, ..]| panel.place(*x, *y)).collect();
            scene.dashed(&through, 1.2, color);
            through.last().into_iter().for_each(|(x, y)| scene.cross(*x, *y, 4.0, color));
        }
    }
    if matches!(line.style, LineStyle::Marked | LineStyle::Dots) {
        for &[x, y, low, high] in points() {
            if low < high {
                panel.interval(scene, [(x, low), (x, high)], color.faint(0.55));
            }
            let (x, y) = panel.place(x, y);
            scene.disc(x, y, 4.0, color);
        }
    }
}

/// The axis for these columns of all points. On a logarithmic axis, values that are not positive are drawn at its end.
fn axis<'a>(charts: impl Iterator<Item = &'a Chart>, columns: &[usize], is_log: bool) -> Axis {
    let points = charts.flat_map(|chart| &chart.lines).flat_map(|line| &line.points);
    let values = points.flat_map(|point| columns.iter().map(|&column| point[column]));
    let extent = extent(values.filter(|value| !is_log || *value > 0.0));
    let [least, most] = extent.unwrap_or_default();
    match is_log && extent.is_some() {
        true => Axis::logarithmic((least * 0.9, most * 1.1), Unit::Plain),
        false => Axis::linear((least.min(0.0), most.max(0.0) * 1.03), Unit::Plain),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_chart_has_its_texts_and_skips_values_that_are_not_finite() {
        let line = |name: &str, style| Line {
            name: name.into(),
            style,
            points: vec![[0.0, 1.0, 0.5, 1.5], [1.0, f64::NAN, 0.0, 0.0], [2.0, 0.0, 0.0, 300.0]],
        };
        let styles = [LineStyle::Marked, LineStyle::Solid, LineStyle::Dashed, LineStyle::Dots];
        let chart = Chart {
            title: "Loss & elections".into(),
            x: "packets lost, %".into(),
            y: "elections per hour".into(),
            is_log: [false, true],
            lines: styles.map(|style| line("5 nodes", style)).to_vec(),
        };
        let svg = draw_chart(&chart);
        for text in ["Loss &amp; elections", "packets lost, %", "elections per hour"] {
            assert!(svg.contains(text), "{text}");
        }
        assert_eq!(svg.matches("5 nodes").count(), 1, "one entry in the legend");
        assert!(!svg.contains("NaN"));
        let empty = Chart { lines: Vec::new(), ..chart };
        assert!(draw_chart(&empty).contains("</svg>"));
    }

    #[test]
    fn charts_of_a_picture_share_legend_and_axes() {
        let chart = |title: &str, y: f64, style| Chart {
            title: title.into(),
            x: "operations".into(),
            y: "seconds".into(),
            is_log: [true, true],
            lines: vec![Line {
                name: "search".into(),
                style,
                points: vec![[1.0, 2.0, 2.0, 2.0], [10.0, y, y, y]],
            }],
        };
        let charts =
            [chart("register", 100.0, LineStyle::Marked), chart("queue", f64::INFINITY, LineStyle::Stopped)];
        let svg = draw_charts("Growth", 2, &charts);
        for (text, count) in [("register", 1), ("queue", 1), ("search", 1), ("seconds", 2), (">100<", 2)] {
            assert_eq!(svg.matches(text).count(), count, "{text}");
        }
    }
}
