//! The files of a tuning that has charts and a table instead of a recommendation: Figure 16 of the Raft paper, and studies.

use std::path::Path;

use maud::html;
use serde_json::Value;

use super::write::write_data;
use super::{Timing, Trial, Tuning};
use crate::page::{SCRIPT, STYLE, command, document, picture};
use crate::plot::{Chart, charts_scene, draw_chart, render, svg};
use crate::store::RunFolder;
use crate::write::ReportError;

/// What the reports of an experiment show.
#[derive(Debug, Clone, PartialEq)]
pub struct Experiment {
    /// The heading.
    pub title: String,
    /// The figures, as lines for a terminal.
    pub text: String,
    /// The name of each file in `plots/`, and the charts in it.
    pub pictures: Vec<(String, Vec<Chart>)>,
    /// The timing for each value of [`Trial::setting`].
    pub timings: Vec<Timing>,
}

/// Writes the same files as [`write`](super::write()), with `record` as the content of `tune.json`.
///
/// # Errors
/// When a file cannot be written, or a plot cannot be drawn.
pub fn write_experiment(
    folder: &Path,
    tuning: &Tuning,
    record: &Value,
    trials: &[Trial],
    experiment: &Experiment,
) -> Result<(), ReportError> {
    let Experiment { title, text, pictures, timings } = experiment;
    let folder = RunFolder::at(folder.to_path_buf());
    write_data(&folder, record, timings, trials)?;
    for (name, charts) in pictures {
        let scene = charts_scene("", 1, charts);
        folder.write_atomic(&format!("plots/{name}.svg"), svg::svg(&scene).as_bytes())?;
        folder.write_atomic(&format!("plots/{name}.png"), &render::png(&scene)?)?;
    }
    folder.write_atomic("summary.md", format!("## {title}\n\n```\n{text}```\n").as_bytes())?;
    let main = html! {
        h1.plain { (title) }
        p { (tuning.network.description) }
        @for chart in pictures.iter().flat_map(|(_, charts)| charts) {
            (picture(&chart.title, &draw_chart(chart)))
        }
        div.scroll { pre { (text) } }
        (command("command", &tuning.command))
        p { a href="tune.json" { "tune.json" } " has all results." }
    };
    let page = document(title, &[STYLE], &main, &html! {}, &[SCRIPT]);
    Ok(folder.write_atomic("report.html", page.as_bytes())?)
}
