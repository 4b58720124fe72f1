//! The frame of every page of the server, and helpers for addresses and common texts.

use axum::http::{StatusCode, header};
use axum::response::{IntoResponse, Response};
use maud::{Markup, html};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};

use crate::page::{self, SCRIPT, STYLE};

/// The characters that an address cannot have as they are, by RFC 3986.
const RESERVED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'_').remove(b'.').remove(b'~');
/// The script that copies commands.
pub(super) const SCRIPT_ADDRESS: &str = "/report.js";
/// The pages that every page links to.
const PAGES: [(&str, &str); 5] = [
    ("/", "Runs"),
    ("/nights", "Nights"),
    ("/comparisons", "Comparisons"),
    ("/tunings", "Tunings"),
    ("/trends", "Trends"),
];

/// A page with links to the main pages above its content. `address` is its own address, if it is a main page.
pub(super) fn page(title: &str, address: &str, content: &Markup) -> Response {
    with_script(title, address, content, None)
}

/// The same with one of the server's scripts.
pub(super) fn with_script(title: &str, address: &str, content: &Markup, script: Option<&str>) -> Response {
    let head = html! {
        link rel="stylesheet" href="/style.css";
        link rel="icon" href="data:,";
        @if let Some(script) = script { script src=(script) defer {} }
    };
    let body = html! {
        nav {
            b { "rafture" }
            @for (to, name) in PAGES { a href=(to) aria-current=[(to == address).then_some("page")] { (name) } }
        }
        main { (content) }
    };
    super::html(page::frame(&format!("{title} · rafture"), &head, &body))
}

pub(super) fn failure(status: StatusCode, why: &str) -> Response {
    let title = status.canonical_reason().unwrap_or("Error");
    let content = html! {
        header.unknown {
            p.eyebrow { (status.as_u16()) }
            h1 { (title) }
            p.why { (page::prose(why)) }
        }
        p { a href="/" { "Show all runs" } }
    };
    (status, page(title, "", &content)).into_response()
}

/// The styles of `report.html`, and those for lists and charts.
pub(super) async fn style() -> Response {
    let style = format!("{STYLE}\n{}", include_str!("web.css"));
    ([(header::CONTENT_TYPE, "text/css; charset=utf-8")], style).into_response()
}

pub(super) async fn script() -> Response {
    ([(header::CONTENT_TYPE, "text/javascript; charset=utf-8")], SCRIPT).into_response()
}

/// `text` encoded as one part of a path, or as a value in a query.
pub(super) fn encoded(text: &str) -> String {
    utf8_percent_encode(text, RESERVED).to_string()
}

pub(super) fn run_url(path: &str) -> String {
    under("run", path)
}

/// The address of a page about the run `name/run`.
pub(super) fn under(place: &str, path: &str) -> String {
    let (name, run) = path.split_once('/').unwrap_or(("", path));
    format!("/{place}/{}/{}/", encoded(name), encoded(run))
}

/// The last value of this name in a query, if it is not empty.
pub(super) fn parameter<'q>(query: &'q [(String, String)], name: &str) -> Option<&'q str> {
    let value = query.iter().rev().find(|(key, _)| key == name).map(|(_, value)| value.trim());
    value.filter(|value| !value.is_empty())
}

/// A verdict, or the state of a run without verdict, in its colour.
pub(super) fn verdict(verdict: &str) -> Markup {
    let class = match verdict {
        "valid" => "verdict valid",
        "invalid" | "harness" => "verdict invalid",
        "vacuous" | "unknown" => "verdict vacuous",
        _ => "verdict",
    };
    html! { span class=(class) { (verdict) } }
}

/// A comma-separated list with spaces: `kill, pause`.
pub(super) fn spaced(list: Option<&str>) -> String {
    match list {
        None => "–".to_owned(),
        Some("") => "none".to_owned(),
        Some(list) => list.replace(',', ", "),
    }
}

/// `2026-07-24 09:15:02`, from `2026-07-24T09:15:02Z`.
pub(super) fn date(started_at: Option<&str>) -> String {
    started_at.map_or_else(|| "–".to_owned(), |text| text.replacen('T', " ", 1).replace('Z', ""))
}

/// A commit hash in its short form.
pub(super) fn short(commit: &str) -> &str {
    let is_hash = commit.len() >= 12 && commit.bytes().all(|byte| byte.is_ascii_hexdigit());
    if is_hash { &commit[..9] } else { commit }
}
