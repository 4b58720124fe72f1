//! The nights of all campaigns, newest first, and the page of each night.

use axum::extract::{self, State};
use axum::http::StatusCode;
use axum::response::Response;
use maud::{Markup, html};
use rafture_checker::sorting::SharedSort;

use super::frame::{self, encoded};
use super::{LISTED_MAX, Names, Server, Shared, blocking, is_folder_name, read_json};
use crate::campaign::Night;
use crate::campaign::failures::Status;
use crate::migrate::File;
use crate::page::Column::{Number, Text};
use crate::page::table;
use crate::store::subfolders;

/// A night in the list. It has no summary if it is still active or damaged.
struct Listed {
    name: String,
    night: String,
    summary: Option<Night>,
}

pub(super) async fn page(State(server): Shared) -> Response {
    blocking(move || {
        let nights = nights(&server);
        let columns = [
            Text("night"),
            Text("campaign"),
            Text("verdict"),
            Number("runs"),
            Number("failed"),
            Number("causes"),
            Number("new causes"),
        ];
        let content = html! {
            h1.plain { "Nights" }
            @if nights.is_empty() { p.lead { "There is no night yet. Start one with " code { "rafture campaign FILE.toml" } "." } }
            @else { (table("Nights", &columns, &html! { @for night in &nights { (row(night)) } })) }
        };
        Ok(frame::page("Nights", "/nights", &content))
    })
    .await
}

pub(super) async fn night(State(server): Shared, extract::Path((name, night)): Names) -> Response {
    blocking(move || {
        let Some(summary) = summary(&server, &name, &night) else {
            let why =
                format!("There is no summary of the night {name}/{night}. An active night has none yet.");
            return Ok(frame::failure(StatusCode::NOT_FOUND, &why));
        };
        let content = summary.content(&|run| format!("{}report.html", frame::run_url(run)));
        Ok(frame::page(&format!("{name} {night}"), "", &content))
    })
    .await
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
    html! {
        tr {
            td { a href=(format!("/night/{}/{}/", encoded(&listed.name), encoded(&listed.night))) { (listed.night) } }
            td { (listed.name) }
            @match &listed.summary {
                Some(summary) => (cells(summary)),
                None => td colspan="5" { "active or not readable" },
            }
        }
    }
}

fn cells(night: &Night) -> Markup {
    let groups = night.groups();
    let new = groups.iter().filter(|group| group.status == Some(Status::New)).count();
    html! {
        td { (frame::verdict(&night.verdict.to_string())) }
        td.number { (night.entries.len()) @if night.entries.len() < night.share { " of " (night.share) } }
        td.number { (night.entries.iter().filter(|entry| entry.is_failure()).count()) }
        td.number { (groups.len()) }
        td.number { @if night.before.is_some() { (new) } @else { "–" } }
    }
}

fn nights(server: &Server) -> Vec<Listed> {
    let names = subfolders(&server.store).unwrap_or_default().into_iter();
    let nights = names.flat_map(|name| {
        let nights = server.folder(&name, "nights").and_then(|nights| subfolders(&nights).ok());
        nights.unwrap_or_default().into_iter().map(move |night| (night, name.clone()))
    });
    let mut nights: Vec<(String, String)> = nights.collect();
    // By default, the name of a night starts with its time.
    nights.order_by(|a, b| b.0.cmp(&a.0).then_with(|| a.1.cmp(&b.1)));
    nights.truncate(LISTED_MAX);
    let listed =
        |(night, name): (String, String)| Listed { summary: summary(server, &name, &night), name, night };
    nights.into_iter().map(listed).collect()
}

fn summary(server: &Server, name: &str, night: &str) -> Option<Night> {
    let folder = server.folder(name, "nights").filter(|_| is_folder_name(night))?;
    read_json(&server.access, File::Night, &folder.join(night).join("summary.json"))
}
