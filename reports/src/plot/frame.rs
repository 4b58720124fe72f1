//! The frame of every plot over time: title, legend, faults, leaders, grid and axes.
//!
//! ```text
//!  title
//!  ● legend
//!         ▭▭▭▭ faults ▭▭▭
//!         ▾ n2 t3
//!   100 ┤
//!       └──────────────────
//!         0      5     10 s
//! ```

use super::axis::{Axis, Unit, extent};
use super::bands::Bands;
use super::legend::Entry;
use super::palette::QUIET;
use super::panel::{Names, Panel, sheet};
use super::scene::{Anchor, Scene, Text};

/// Space for the labels of new leaders.
const LEADERS_HEIGHT: f64 = 16.0;

pub(super) struct Heading<'a> {
    pub(super) title: &'a str,
    /// The unit of the vertical axis.
    pub(super) unit: &'a str,
    pub(super) legend: Vec<Entry>,
}

/// A plot without its data. `span` is the time span in nanoseconds, `height` that of the area for the data.
pub(super) fn frame(
    heading: Heading<'_>,
    span: (u64, u64),
    values: Axis,
    bands: &Bands,
    height: f64,
) -> (Scene, Panel) {
    let legend = [heading.legend, bands.legend()].concat();
    let above = bands.height() + LEADERS_HEIGHT;
    let (mut scene, areas) = sheet(heading.title, &legend, (1, 1), height + above);
    let mut area = areas[0];
    area.top += above;
    let panel = Panel::new(&mut scene, area, [time_axis(span), values], Names::default());
    let unit = Text::new(area.left - 8.0, area.top - 9.0, 12.0, heading.unit);
    scene.text(unit.anchor(Anchor::End).color(QUIET));
    bands.paint(&mut scene, &panel);
    (scene, panel)
}

/// The horizontal axis for a time span in nanoseconds.
pub(super) fn time_axis((from_ns, until_ns): (u64, u64)) -> Axis {
    Axis::linear((from_ns as f64, until_ns as f64), Unit::RunTime)
}

/// A logarithmic axis for these latencies in milliseconds.
pub(super) fn latency_axis(latencies_ms: impl Iterator<Item = f64>) -> Axis {
    let [min_ms, max_ms] = extent(latencies_ms).unwrap_or([0.1, 100.0]);
    Axis::logarithmic((min_ms.max(0.001) * 0.8, max_ms * 1.2), Unit::Plain)
}
