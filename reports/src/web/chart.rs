//! Line charts as SVG in a page, in the colours of its styles.
//!
//! All columns have the same width, so commits are in order but not to scale in time.

use maud::{Markup, html};

use crate::plot::axis::linear_ticks;

const WIDTH: f64 = 1000.0;
const HEIGHT: f64 = 240.0;
const LEFT: f64 = 78.0;
const RIGHT: f64 = 14.0;
const TOP: f64 = 14.0;
const BOTTOM: f64 = 30.0;
/// The space for a label below the axis.
const LABEL: f64 = 96.0;
/// With more columns, the values have no dots.
const DOTS_MAX: usize = 160;

pub(super) struct Chart<'a> {
    /// The description for screen readers.
    pub(super) caption: &'a str,
    /// The label below each column. Labels without enough space are left out.
    pub(super) labels: &'a [String],
    /// The lines, each with one value for each column.
    pub(super) lines: &'a [Line],
    /// The lowest and the highest value of each column.
    pub(super) ranges: &'a [Option<[f64; 2]>],
    /// Highlighted columns, and whether they show a change for the worse.
    pub(super) marks: &'a [(usize, bool)],
    /// Highlighted ranges of columns, with their descriptions.
    pub(super) bands: &'a [(f64, f64, String)],
    /// Formats a value with its unit.
    pub(super) unit: fn(f64) -> String,
}

pub(super) struct Line {
    pub(super) name: &'static str,
    /// The class of its colour: `a` or `b`.
    pub(super) class: &'static str,
    pub(super) values: Vec<Option<f64>>,
}

impl Chart<'_> {
    pub(super) fn svg(&self) -> Markup {
        let top = self.top();
        let ticks = linear_ticks(0.0, top, 4.0);
        html! {
            figure.chart {
                @if self.lines.len() > 1 {
                    figcaption { @for line in self.lines { span class=(line.class) { (line.name) } } }
                }
                svg viewBox=(format!("0 0 {WIDTH} {HEIGHT}")) role="img" aria-label=(self.caption) {
                    @for (from, until, description) in self.bands {
                        @let (left, right) = (self.x(*from), self.x(*until).max(self.x(*from) + 2.0));
                        rect .band x=(px(left)) y=(TOP) width=(px(right - left)) height=(HEIGHT - TOP - BOTTOM) { title { (description) } }
                    }
                    @for tick in &ticks {
                        @let y = px(y(*tick, top));
                        line .grid x1=(LEFT) x2=(WIDTH - RIGHT) y1=(y) y2=(y) {}
                        text .tick x=(LEFT - 10.0) y=(px(self::y(*tick, top) + 4.5)) text-anchor="end" { @if *tick == 0.0 { "0" } @else { ((self.unit)(*tick)) } }
                    }
                    (self.column_labels())
                    @for (column, is_worse) in self.marks {
                        @let x = px(self.x(*column as f64 - 0.5));
                        line .change .bad[*is_worse] x1=(x) x2=(x) y1=(TOP) y2=(HEIGHT - BOTTOM) {}
                        path .change .bad[*is_worse] d=(format!("M{x} {} l-6 -10 l12 0 z", TOP + 8.0)) {}
                    }
                    @for (column, range) in self.ranges.iter().enumerate() {
                        @if let Some([low, high]) = range {
                            @let x = px(self.x(column as f64));
                            line .range x1=(x) x2=(x) y1=(px(y(*low, top))) y2=(px(y(high.min(top), top))) {}
                        }
                    }
                    @for line in self.lines { (self.line(line, top)) }
                }
            }
        }
    }

    /// The upper end of the axis. Ranges far above the lines are cut off.
    fn top(&self) -> f64 {
        let values = self.lines.iter().flat_map(|line| line.values.iter().flatten());
        let highest = values.copied().fold(0.0, f64::max);
        let ranges = self.ranges.iter().flatten().map(|[_, high]| *high);
        let reach = ranges.fold(highest, f64::max).min(highest * 1.6);
        if reach > 0.0 { reach * 1.06 } else { 1.0 }
    }

    fn x(&self, column: f64) -> f64 {
        let columns = self.labels.len().max(1) as f64;
        LEFT + (column + 0.5).clamp(0.0, columns) * (WIDTH - LEFT - RIGHT) / columns
    }

    fn column_labels(&self) -> Markup {
        let mut free = 0.0;
        let mut fits = |x: f64| {
            let fits = x - LABEL / 2.0 >= free;
            free = if fits { x + LABEL / 2.0 } else { free };
            fits
        };
        html! {
            @for (column, label) in self.labels.iter().enumerate() {
                @let x = self.x(column as f64);
                @if !label.is_empty() && fits(x) {
                    text .tick x=(px(x.clamp(LEFT, WIDTH - LABEL / 2.0))) y=(HEIGHT - 8.0) text-anchor="middle" { (label) }
                }
            }
        }
    }

    /// The line is interrupted where values are missing.
    fn line(&self, line: &Line, top: f64) -> Markup {
        let points = line.values.iter().enumerate().filter_map(|(column, value)| Some((column, (*value)?)));
        let mut path = String::new();
        let mut last = None;
        for (column, value) in points.clone() {
            let is_next = last.is_some_and(|last| last + 1 == column);
            path.push_str(&format!(
                "{}{} {}",
                if is_next { "L" } else { "M" },
                px(self.x(column as f64)),
                px(y(value, top))
            ));
            last = Some(column);
        }
        html! {
            path class=(format!("line {}", line.class)) d=(path) {}
            @if line.values.len() <= DOTS_MAX {
                @for (column, value) in points {
                    circle class=(format!("dot {}", line.class)) cx=(px(self.x(column as f64))) cy=(px(y(value, top))) r="3.2" {
                        title { (self.labels.get(column).map_or("", String::as_str)) ": " ((self.unit)(value)) }
                    }
                }
            }
        }
    }
}

fn y(value: f64, top: f64) -> f64 {
    let part = (value / top).clamp(0.0, 1.0);
    HEIGHT - BOTTOM - part * (HEIGHT - TOP - BOTTOM)
}

/// A coordinate with enough digits for a browser.
fn px(value: f64) -> String {
    format!("{:.1}", if value.is_finite() { value } else { 0.0 })
}
