//! The plots of a run, each as SVG and PNG, and the parts that all plots share.
//!
//! A plot is a pure function from data to a `scene`: a list of shapes. `svg` and `render` write a scene to a file.
//! A font is built in, so that the machine needs none. `panel` draws a coordinate system with the axes of `axis`; `legend` explains the
//! colours. Plots over time also have the faults and leaders of a run (`frame`, `bands`). `chart` draws lines of any data.

pub(crate) mod axis;
mod bands;
mod chart;
mod frame;
pub(crate) mod legend;
mod over_time;
pub(crate) mod palette;
pub(crate) mod panel;
mod recovery;
pub(crate) mod render;
pub(crate) mod scene;
pub(crate) mod svg;
mod violation;

use crate::measure;
use crate::recovery_time::RecoveryTimes;
use crate::store::{RunFolder, StoreError};
use crate::write::RunView;
use bands::Bands;
pub use chart::{Chart, Line, LineStyle, charts_png, draw_chart, draw_charts};
pub(crate) use palette::{fault_colors, operation_color};
pub use render::RenderError;
use scene::Scene;

#[derive(Debug, Clone)]
pub(crate) struct Plot {
    /// The file name without extension.
    pub(crate) name: &'static str,
    /// A description for readers who cannot see the plot.
    pub(crate) caption: String,
    pub(crate) svg: String,
    pub(crate) png: Vec<u8>,
}

impl Plot {
    pub(crate) fn of((name, caption, scene): (&'static str, String, Scene)) -> Result<Plot, RenderError> {
        Ok(Plot { name, caption, svg: svg::svg(&scene), png: render::png(&scene)? })
    }
}

pub(crate) const NAMES: [&str; 5] = ["latency", "quantiles", "throughput", "recovery", "violation"];

/// Draws the plots for which there is data. Without operations, there are none.
pub(crate) fn draw(run: &RunView<'_>) -> Result<Vec<Plot>, RenderError> {
    let history = run.history;
    if history.is_empty() {
        return Ok(Vec::new());
    }
    let bands = Bands::new(run.faults, run.leaders, history.end_ns);
    let windows = measure::windows(&history.operations, history.end_ns, measure::WINDOWS_MAX);
    let mut scenes = Vec::new();
    if let Some((checker, failure)) = run.results.failures().first() {
        let caption = format!("The operations of the {} that `{checker}` found.", failure.anomaly);
        scenes.push(("violation", caption, violation::scene(failure, &bands)));
    }
    scenes.extend([
        (
            "latency",
            "Latency of each operation over time, on a logarithmic scale.".to_owned(),
            over_time::latency(history, &bands),
        ),
        (
            "quantiles",
            "Latency quantiles of successful operations over time, on a logarithmic scale.".to_owned(),
            over_time::quantiles(&windows, &bands),
        ),
        (
            "throughput",
            "Completed operations per second over time, by outcome.".to_owned(),
            over_time::throughput(&windows, &bands),
        ),
    ]);
    let times = RecoveryTimes::or_outages(run.results);
    if !times.each.is_empty() {
        let caption = format!("The {} after each fault that disturbed the clients.", times.name());
        scenes.push(("recovery", caption, recovery::scene(&times, &run.results.recovery.each)));
    }
    scenes.into_iter().map(Plot::of).collect()
}

/// Writes the plots to `plots/`, and removes those of `names` that an earlier report has left.
pub(crate) fn write(folder: &RunFolder, plots: &[Plot], names: &[&str]) -> Result<(), StoreError> {
    for name in names.iter().filter(|name| !plots.iter().any(|plot| plot.name == **name)) {
        folder.remove(&format!("plots/{name}.svg"))?;
        folder.remove(&format!("plots/{name}.png"))?;
    }
    for plot in plots {
        folder.write_atomic(&format!("plots/{}.svg", plot.name), plot.svg.as_bytes())?;
        folder.write_atomic(&format!("plots/{}.png", plot.name), &plot.png)?;
    }
    Ok(())
}
