//! The nights of all campaigns, newest first, and the page of each night.

use axum::extract::{self, State};
use axum::http::StatusCode;
use axum::response::{Redirect, Response};
use maud::{Markup, html};

use super::frame::{self, encoded};
use super::{LISTED_MAX, Names, Server, Shared, blocking, is_folder_name, read_json};
use crate::campaign::Night;
use crate::campaign::failures::Status;
use crate::migrate::File;
use crate::page::Column::{Number, Text};
use crate::page::{prose, table};

/// The nights on the first page, and the new failures that a row names.
const LATEST: usize = 5;
const NAMED_MAX: usize = 3;

/// A night in the list. It has no summary if it is still active or damaged.
struct Listed {
    name: String,
    night: String,
    summary: Option<Night>,
}

pub(super) async fn page(State(server): Shared) -> Response {
    blocking(move || {
        let nights = nights(&server, LISTED_MAX);
        let content = html! {
            h1.plain { "Nights" }
            @if nights.is_empty() { p.lead { "There is no night yet. Start one with " code { "rafture campaign --system NAME" } "." } }
            @else { (list(&nights)) }
        };
        Ok(frame::page("Nights", "/nights", &content))
    })
    .await
}

/// For the first page; `None` without any night.
pub(super) fn latest(server: &Server) -> Option<Markup> {
    let nights = nights(server, LATEST);
    (!nights.is_empty()).then(|| html! { h2 { "Latest nights" } (list(&nights)) })
}

fn list(nights: &[Listed]) -> Markup {
    let columns = [
        Text("night"),
        Text("campaign"),
        Text("verdict"),
        Number("runs"),
        Number("failed"),
        Number("causes"),
        Text("new failures"),
    ];
    table("Nights", &columns, &html! { @for night in nights { (row(night)) } })
}

pub(super) async fn night(State(server): Shared, extract::Path((name, night)): Names) -> Response {
    blocking(move || {
        let Some(mut summary) = summary(&server, &name, &night) else {
            let why =
                format!("There is no summary of the night {name}/{night}. An active night has none yet.");
            return Ok(frame::failure(StatusCode::NOT_FOUND, &why));
        };
        summary.forget_deleted_runs(&server.store);
        let content = summary.content(&frame::run_url);
        Ok(frame::with_script(&format!("{name} {night}"), "", &content, Some(frame::SCRIPT_ADDRESS)))
    })
    .await
}

/// Reports link to the page in the folder of their night.
pub(super) async fn stored_page(extract::Path((name, night)): Names) -> Redirect {
    Redirect::to(&frame::under("night", &format!("{name}/{night}")))
}

/// A file about the line coverage of a night.
pub(super) async fn coverage(
    State(server): Shared,
    extract::Path((name, night, file)): extract::Path<(String, String, String)>,
) -> Response {
    blocking(move || {
        let nights =
            server.folder(&name, "nights").filter(|_| is_folder_name(&night) && is_folder_name(&file));
        let sent = nights.and_then(|nights| {
            super::files::send(&server.access, &nights.join(night), &format!("coverage/{file}"))
        });
        Ok(sent.unwrap_or_else(|| frame::failure(StatusCode::NOT_FOUND, "The night has no such file.")))
    })
    .await
}

fn row(listed: &Listed) -> Markup {
    let address = format!("/night/{}/{}/", encoded(&listed.name), encoded(&listed.night));
    html! {
        tr {
            td { a href=(address) { (listed.night) } }
            td { (listed.name) }
            @match &listed.summary {
                Some(summary) => (cells(summary, &address)),
                None => td colspan="5" { "active or not readable" },
            }
        }
    }
}

fn cells(night: &Night, address: &str) -> Markup {
    let groups = night.groups();
    let new =
        Vec::from_iter(groups.iter().enumerate().filter(|(_, group)| group.status == Some(Status::New)));
    html! {
        td { (frame::verdict(&night.verdict.to_string())) }
        td.number { (night.entries.len()) @if night.entries.len() < night.share { " of " (night.share) } }
        td.number { (night.entries.iter().filter(|entry| entry.is_failure()).count()) }
        td.number { (groups.len()) }
        td.failures {
            @for (number, group) in new.iter().take(NAMED_MAX) { a href={ (address) "#cause-" (number) } { (prose(&group.title)) } }
            @if new.len() > NAMED_MAX { small { "and " (new.len() - NAMED_MAX) " more" } }
            @if new.is_empty() { "none" }
        }
    }
}

fn nights(server: &Server, most: usize) -> Vec<Listed> {
    let listed =
        |(night, name): (String, String)| Listed { summary: summary(server, &name, &night), name, night };
    server.newest("nights", most).into_iter().map(listed).collect()
}

fn summary(server: &Server, name: &str, night: &str) -> Option<Night> {
    let folder = server.folder(name, "nights").filter(|_| is_folder_name(night))?;
    read_json(&server.access, File::Night, &folder.join(night).join("summary.json"))
}
