//! The frame of every page, and small parts that several pages share.

use maud::{DOCTYPE, Markup, PreEscaped, html};
use serde::Serialize;

use crate::figures::Row;
use crate::wording;

/// The heading of a column.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Column<'a> {
    Text(&'a str),
    /// Numbers are aligned at the right.
    Number(&'a str),
}

/// A self-contained page: one file with its styles and scripts. `data` has elements that the scripts read.
pub fn document(title: &str, styles: &[&str], main: &Markup, data: &Markup, scripts: &[&str]) -> String {
    let head = html! { style { @for style in styles { (PreEscaped(style)) } } };
    let body = html! {
        main { (main) }
        (data)
        @for script in scripts { script { (PreEscaped(script)) } }
    };
    frame(title, &head, &body)
}

/// A whole page with this `head` and `body`. Invisible characters of any source become visible.
pub(crate) fn frame(title: &str, head: &Markup, body: &Markup) -> String {
    let page = html! {
        (DOCTYPE)
        html lang="en" {
            head {
                meta charset="utf-8";
                meta name="viewport" content="width=device-width, initial-scale=1";
                title { (title) }
                (head)
            }
            body { (body) }
        }
    };
    wording::visible(&page.into_string()).into_owned()
}

/// A list of names with their values.
pub(crate) fn facts<'a>(facts: impl IntoIterator<Item = (&'a str, String)>) -> Markup {
    html! { dl { @for (name, value) in facts { div { dt { (name) } dd { (value) } } } } }
}

/// A plot as a part of the page. Only screen readers show the caption.
pub fn picture(caption: &str, svg: &str) -> Markup {
    html! { figure role="img" aria-label=(caption) { (PreEscaped(svg)) } }
}

/// A command with a button that copies it. `id` is unique in the page.
pub fn command(id: &str, command: &str) -> Markup {
    html! {
        div.command {
            pre tabindex="0" { code id=(id) { (command) } }
            button type="button" data-copy=(id) hidden { "Copy" }
        }
    }
}

/// Where the command of a run works, if its system is a file. `run` is the address of the folder of that run.
pub(crate) fn folder_of_command(system: &str, run: Option<&str>) -> Markup {
    html! { @if let Some((name, _)) = system.rsplit_once(".toml") {
        p.note {
            @if name.starts_with('/') { "It needs " } @else { "Run it in the folder that has " } code { (name) ".toml" } "."
            @if let Some(run) = run { " The run has kept " a href={ (run) "description.toml" } { "a copy of that description" } "." }
        }
    } }
}

/// `text` with its names in backticks as code. If a backtick has no partner, the text stays unchanged.
pub(crate) fn prose(text: &str) -> Markup {
    let parts: Vec<&str> = text.split('`').collect();
    let is_paired = parts.len() % 2 == 1;
    html! {
        @if is_paired {
            @for (number, part) in parts.iter().enumerate() {
                @if number % 2 == 1 { code { (part) } } @else { (part) }
            }
        } @else { (text) }
    }
}

/// With more columns, a table does not fit on a phone. Its rows are shown as cards there.
const NARROW_COLUMNS_MAX: usize = 3;

/// A table that scrolls sideways if it is wider than the page. Only screen readers show the caption.
pub(crate) fn table(caption: &str, columns: &[Column<'_>], rows: &Markup) -> Markup {
    html! {
        div.scroll.wide[columns.len() > NARROW_COLUMNS_MAX] tabindex="0" role="region" aria-label=(caption) {
            table {
                caption { (caption) }
                thead { tr {
                    @for column in columns {
                        @match column {
                            Column::Text(name) => th scope="col" { (name) },
                            Column::Number(name) => th.number scope="col" { (name) },
                        }
                    }
                } }
                tbody { (labelled(columns, &rows.0)) }
            }
        }
    }
}

/// A table that is hidden until the reader opens it.
pub(crate) fn folded(title: &str, columns: &[Column<'_>], rows: &Markup) -> Markup {
    html! { details { summary { (title) " (table)" } (table(title, columns, rows)) } }
}

/// The rows, in which every figure has the name of its column for pages without room for a heading.
fn labelled(columns: &[Column<'_>], rows: &str) -> PreEscaped<String> {
    let mut text = String::with_capacity(rows.len() * 5 / 4);
    for row in rows.split_inclusive("</tr>") {
        let is_cell = |&(at, _): &(usize, &str)| row[at..].starts_with("<td") || row[at..].starts_with("<th");
        let mut written = 0;
        for ((at, tag), column) in row.match_indices("<t").filter(is_cell).zip(columns) {
            if let Column::Number(name) = column {
                let end = at + tag.len() + 1;
                text += &row[written..end];
                text += &format!(" data-label=\"{}\"", html! { (name) }.0);
                written = end;
            }
        }
        text += &row[written..];
    }
    PreEscaped(text)
}

/// A table of names and their figures. The first row is the heading.
pub(crate) fn figures(caption: &str, rows: &[Row]) -> Markup {
    let columns: Vec<Column<'_>> = rows[0].iter().map(|name| Column::Number(name)).collect();
    let columns = [&[Column::Text(&rows[0][0])], &columns[1..]].concat();
    let body = html! {
        @for row in &rows[1..] {
            tr { th scope="row" { (row[0]) } @for figure in &row[1..] { td.number { (figure) } } }
        }
    };
    table(caption, &columns, &body)
}

/// `data` as JSON that cannot end its HTML element or start another one.
pub(super) fn json(data: &impl Serialize) -> String {
    let json = serde_json::to_string(data).expect("plain data");
    // In JSON, these characters occur only inside strings.
    json.replace('<', "\\u003c").replace('>', "\\u003e").replace('&', "\\u0026")
}

/// Checks what screen readers need: headings in order, and for every table a caption and the scope of its headings.
/// Returns the number of tables.
#[cfg(test)]
pub(crate) fn check_structure(page: &str) -> usize {
    let digit = |(at, _): (usize, &str)| page[at + 2..].chars().next()?.to_digit(10);
    let levels: Vec<u32> = page.match_indices("<h").filter_map(digit).collect();
    assert_eq!((levels[0], levels.iter().filter(|&&level| level == 1).count()), (1, 1));
    assert!(levels.windows(2).all(|pair| pair[1] <= pair[0] + 1), "{levels:?}");
    let tables: Vec<&str> = page.split("<table>").skip(1).collect();
    for table in &tables {
        let table = table.split("</table>").next().unwrap_or_default();
        assert!(table.starts_with("<caption>"), "{table}");
        let headings = table.matches("<th ").count() + table.matches("<th>").count();
        assert_eq!(headings, table.matches("scope=").count(), "{table}");
    }
    tables.len()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_in_backticks_become_code_and_are_escaped() {
        assert_eq!(prose("`n1` lost <b>").into_string(), "<code>n1</code> lost &lt;b&gt;");
        assert_eq!(prose("it`s").into_string(), "it`s");
    }
}
