//! Further results of a tuning, such as the measurements behind it. Each has the same parts in Markdown and on the page.

use maud::{Markup, html};
use serde::Serializer;
use serde_json::Value;

use crate::page::markdown::{self, cell};
use crate::page::{figures, picture, prose};
use crate::plot::{Chart, draw_chart};

/// The title of the section that stands beside the recommendation. It has only paragraphs.
pub const DIAGNOSIS: &str = "Diagnosis";

/// One further result.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Section {
    /// The heading.
    pub title: String,
    /// Rows of equal length, of which the first has the headings. The first column has names, and the others figures. It may be empty.
    pub table: Vec<Vec<String>>,
    /// What follows the table, a few sentences each.
    pub paragraphs: Vec<String>,
    /// Whether the terminal shows its table too.
    pub is_brief: bool,
    /// Only the page shows these.
    pub charts: Vec<Chart>,
    /// Its key in `tune.json`.
    pub key: &'static str,
    /// What `tune.json` has under that key.
    pub record: Value,
}

/// Writes the sections as keys of the record.
pub(super) fn by_key<S: Serializer>(sections: &[Section], serializer: S) -> Result<S::Ok, S::Error> {
    serializer.collect_map(sections.iter().map(|section| (section.key, &section.record)))
}

/// The paragraphs of the diagnosis, and the other sections.
pub(super) fn split(sections: &[Section]) -> (&[String], &[Section]) {
    match sections {
        [first, others @ ..] if first.title == DIAGNOSIS => (&first.paragraphs, others),
        _ => (&[], sections),
    }
}

impl Section {
    pub(super) fn html(&self) -> Markup {
        html! { section {
            h2 { (self.title) }
            @if !self.table.is_empty() { (figures(&self.title, &self.table)) }
            @for paragraph in &self.paragraphs { p { (prose(paragraph)) } }
            @for chart in &self.charts { (picture(&chart.title, &draw_chart(chart))) }
        } }
    }

    pub(super) fn markdown(&self) -> String {
        let mut text = format!("\n### {}\n", cell(&self.title));
        if !self.table.is_empty() {
            text += &markdown::table(&self.table);
        }
        text.extend(self.paragraphs.iter().map(|paragraph| format!("\n{}\n", cell(paragraph))));
        text
    }
}
