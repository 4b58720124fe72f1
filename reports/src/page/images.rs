//! The section of `report.html` on the crash images that have failed: the operation, those around it, and how their images have ended.

use maud::{Markup, html};

use super::Column::Text;
use super::document::{command, prose};
use super::table;
use crate::results::Results;
use crate::results::images::FailedImage;
use crate::wording::capitalized;

/// For a run whose images have failed, and for the fork of one. Otherwise it is empty.
pub(super) fn failures(results: &Results) -> Markup {
    let of_run =
        results.figure(|figures| figures.images.as_ref()).into_iter().flat_map(|images| &images.failed);
    html! {
        @for image in of_run {
            (section(image, html! { a href={ (image.folder) "/report.html" } { "The report of its fork" } " has the history and the logs." }))
        }
        @if let Some(image) = results.figure(|figures| figures.image.as_ref()) {
            (section(image, html! { "This run is a fork: until that instant, it has the history of the run that has taken the image." }))
        }
    }
}

fn section(image: &FailedImage, relation: Markup) -> Markup {
    let outcome = |has_passed: Option<bool>| match has_passed {
        Some(true) => html! { "passes" },
        Some(false) => html! { b { "fails" } },
        None => html! { "–" },
    };
    let rows = html! {
        @for operation in &image.operations {
            tr {
                th scope="row" { @if operation.is_point { mark { code { (operation.text) } } } @else { code { (operation.text) } } }
                td { (outcome(operation.passed_before)) }
                td { (outcome(operation.passed_after)) }
            }
        }
    };
    html! {
        section {
            h2 { "A crash image has failed" }
            p { (prose(&capitalized(&image.sentence()))) ". " (relation) }
            @match &image.replay {
                Some(replay) => (command(&image.folder.replace('/', "-"), replay)),
                None => p { (prose("The image is not kept, because it may hold a value of `{env-NAME}`.")) },
            }
            @if !image.operations.is_empty() {
                p.note { "The marked operation is that of this image. A dash means that no image was tried there." }
                (table("Operations around the crash", &[Text("operation of that node"), Text("image before it"), Text("image after it")], &rows))
            }
        }
    }
}
