//! The comparisons of two builds that `rafture compare` has made, newest first, and the files of each.

use axum::extract::{self, State};
use axum::http::StatusCode;
use axum::response::Response;
use maud::{Markup, html};
use serde::Deserialize;

use super::frame::{self, encoded};
use super::{LISTED_MAX, Server, Shared, blocking, files, is_folder_name, read};
use crate::page::Column::Text;
use crate::page::{prose, table};

const FOLDER: &str = "comparisons";

/// What the list shows of `comparison.json`.
#[derive(Deserialize)]
struct Summary {
    sentence: String,
    signature: Option<String>,
}

pub(super) async fn page(State(server): Shared) -> Response {
    blocking(move || {
        let all = server.newest(FOLDER, LISTED_MAX);
        let rows = html! { @for (comparison, name) in &all { (row(&server, name, comparison)) } };
        let columns = [Text("comparison"), Text("name"), Text("subject"), Text("answer")];
        let content = html! {
            h1.plain { "Comparisons" }
            @if all.is_empty() { p.lead { "There is no comparison of two builds yet. Start one with " code { "rafture compare" } "." } }
            @else { (table("Comparisons", &columns, &rows)) }
        };
        Ok(frame::page("Comparisons", "/comparisons", &content))
    })
    .await
}

pub(super) async fn file(
    State(server): Shared,
    extract::Path((name, comparison, file)): extract::Path<(String, String, String)>,
) -> Response {
    blocking(move || {
        let all = server.folder(&name, FOLDER).filter(|_| is_folder_name(&comparison));
        let sent = all.and_then(|all| {
            // The folder of a comparison is the store of its runs.
            let (folder, file) = match Vec::from_iter(file.splitn(3, '/'))[..] {
                [name, run, file] if is_folder_name(name) && is_folder_name(run) => {
                    (all.join(&comparison).join(name).join(run), file)
                }
                _ => (all.join(&comparison), &*file),
            };
            files::send(&server.access, &folder, file)
        });
        Ok(sent.unwrap_or_else(|| frame::failure(StatusCode::NOT_FOUND, "The comparison has no such file.")))
    })
    .await
}

fn row(server: &Server, name: &str, comparison: &str) -> Markup {
    let file = server.store.join(name).join(FOLDER).join(comparison).join("comparison.json");
    let summary = read(&server.access, &file).and_then(|text| serde_json::from_slice::<Summary>(&text).ok());
    html! {
        tr {
            @match summary {
                Some(Summary { sentence, signature }) => {
                    td { a href={ "/comparison/" (encoded(name)) "/" (encoded(comparison)) "/comparison.html" } { (comparison) } }
                    td { (name) }
                    td { (signature.as_deref().unwrap_or("recovery time and latency")) }
                    td { (prose(&sentence)) }
                },
                None => { td { (comparison) } td { (name) } td colspan="2" { "active or not readable" } },
            }
        }
    }
}
