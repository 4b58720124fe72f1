//! The first page: the latest nights, and the list of all runs, newest first, with filters. The address of the page contains the filters.

use axum::extract::{Query, State};
use axum::response::Response;
use maud::{Markup, html};

use super::frame::{self, encoded, parameter};
use super::{Parameters, Server, Shared, blocking, live, nights};
use crate::index::{Filter, Listing, Row, State as RunState};
use crate::page::Column::{Number, Text};
use crate::page::{recovery_cells, table};
use crate::store::disk_bytes;
use crate::wording::{bytes, counted, grouped, rate};

const PAGE: u64 = 100;

/// Filters with a list of values.
const SELECTS: [&str; 6] = ["system", "workload", "fault", "verdict", "name", "campaign"];
/// Filters with a field: their names, labels and types.
const FIELDS: [(&str, &str, &str); 3] =
    [("from", "from", "date"), ("until", "to", "date"), ("commit", "commit", "text")];

pub(super) async fn page(State(server): Shared, Query(query): Parameters) -> Response {
    blocking(move || {
        let is_filter = |name: &str| SELECTS.contains(&name) || FIELDS.iter().any(|field| field.0 == name);
        let filter = query.iter().filter(|(name, value)| is_filter(name) && !value.trim().is_empty());
        let filter: Filter = filter.map(|(name, value)| (name.clone(), value.trim().to_owned())).collect();
        let number = parameter(&query, "page").and_then(|page| page.parse::<u64>().ok());
        let number = number.unwrap_or(1).clamp(1, 1 << 32);
        let (listing, choices) = server.ask(|index| {
            let choices = SELECTS.map(|name| index.choices(name)).into_iter().collect::<Result<Vec<_>, _>>()?;
            Ok((index.list(&filter, (number - 1) * PAGE, PAGE)?, choices))
        })?;
        let nights = query.is_empty().then(|| nights::latest(&server)).flatten();
        let content = html! {
            h1.plain { @if nights.is_some() { "Nights and runs" } @else { "Runs" } }
            @if let Some(nights) = nights { (nights) h2 { "Runs" } }
            (tally(&listing))
            (form(&filter, &choices))
            @if listing.rows.is_empty() {
                p.lead { @if listing.total() == 0 { "No run matches these filters." } @else { "There are no more runs." } }
            } @else {
                (runs(&server, &listing.rows))
            }
            (pages(&query, number, listing.total()))
        };
        Ok(frame::with_script("Runs", "/", &content, Some(frame::SCRIPT_ADDRESS)))
    })
    .await
}

fn tally(listing: &Listing) -> Markup {
    html! {
        p.tally {
            b { (counted(listing.total(), "run")) }
            @for (verdict, count) in &listing.tally {
                // The index does not know which of the unfinished runs are still running.
                @let verdict = if verdict == RunState::Unfinished.as_str() { "without results" } else { verdict };
                span { (grouped(*count)) " " (frame::verdict(verdict)) }
            }
        }
    }
}

fn form(filter: &Filter, choices: &[Vec<String>]) -> Markup {
    html! {
        form.filters method="get" action="/" {
            @for (name, choices) in SELECTS.iter().zip(choices) { (select(name, filter.get(*name), choices)) }
            @for (name, label, kind) in FIELDS {
                label {
                    span { (label) }
                    input name=(name) type=(kind) value=[filter.get(name)] autocomplete="off" spellcheck="false";
                }
            }
            div.send {
                button type="submit" { "Filter" }
                @if !filter.is_empty() { a href="/" { "Show all" } }
            }
        }
    }
}

fn select(name: &str, chosen: Option<&String>, choices: &[String]) -> Markup {
    // A chosen value stays in the list, even if no run has it any more.
    let other = chosen.filter(|chosen| *chosen != "none" && !choices.contains(chosen));
    html! {
        label {
            span { (name) }
            // After Back, a browser would otherwise show the later choice above the earlier list.
            select name=(name) autocomplete="off" {
                option value="" { "any" }
                @if name == "fault" { option selected[chosen.is_some_and(|chosen| chosen == "none")] { "none" } }
                @for choice in choices.iter().chain(other) {
                    option value=(choice) selected[chosen == Some(choice)] { (choice) }
                }
            }
        }
    }
}

fn runs(server: &Server, rows: &[Row]) -> Markup {
    let columns = [
        Text("compare"),
        Text("verdict"),
        Text("run"),
        Text("system"),
        Text("faults"),
        Number("median recovery"),
        Number("longest"),
        Number("ok/s"),
        Number("size"),
        Text("commit"),
    ];
    html! {
        form method="get" action="/compare" {
            div.runs { (table("Runs", &columns, &html! { @for row in rows { (line(server, row)) } })) }
            p.note { button.plain type="submit" { "Compare two runs" } " Select two runs to compare their figures." }
        }
    }
}

fn line(server: &Server, row: &Row) -> Markup {
    let verdict = match row.state {
        RunState::Finished => row.verdict.as_deref().unwrap_or("–"),
        RunState::Unfinished if live::is_running(&server.store.join(&row.path)) => "running",
        state => state.as_str(),
    };
    html! {
        tr {
            td.tick { input type="checkbox" name="run" value=(row.path) aria-label=(format!("compare {}", row.path)); }
            td { (frame::verdict(verdict)) @if let Some(anomaly) = &row.anomaly { small { (anomaly) } } }
            td.run {
                a href=(frame::run_url(&row.path)) { (row.name) }
                small { (frame::date(row.started_at.as_deref())) }
                @if let Some(seed) = &row.seed { small { "seed " (seed) } }
            }
            td {
                (frame::spaced(row.system.as_deref()))
                small { (frame::spaced(row.workload.as_deref())) @if let Some(nodes) = row.nodes { " · " (counted(nodes.cast_unsigned(), "node")) } }
            }
            td.faults { (frame::spaced(row.faults.as_deref())) }
            (recovery_cells(row.recovery_times(), row.recovery_max_ms))
            td.number { (rate(row.throughput)) @if row.overloaded { small { "times disturbed" } } }
            td.number { (bytes(disk_bytes(&server.store.join(&row.path)))) }
            td { @if let Some(commit) = &row.commit_id { code title=(commit) { (frame::short(commit)) } } @else { "–" } }
        }
    }
}

fn pages(query: &[(String, String)], number: u64, total: u64) -> Markup {
    let last = total.div_ceil(PAGE).max(1);
    let address = |page: u64| {
        let rest = query.iter().filter(|(name, value)| name != "page" && !value.is_empty());
        let pairs = rest.map(|(name, value)| format!("{}={}&", encoded(name), encoded(value)));
        format!("/?{}page={page}", pairs.collect::<String>())
    };
    html! {
        @if last > 1 {
            p.pages {
                @if number > 1 { a href=(address((number - 1).min(last))) { "Newer" } }
                span { "page " (number) " of " (last) }
                @if number < last { a href=(address(number + 1)) { "Older" } }
            }
        }
    }
}
