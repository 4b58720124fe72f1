//! Tables whose first row names the columns. Tabs, commas, semicolons or bars separate them.

use csv_core::{ReadRecordResult, ReaderBuilder};

use super::super::EventKind;
use super::super::values::{Datum, Values};
use super::edn::Parser;
use super::field_names::{FieldMap, Meaning, Role};
use super::whole_operations;

const SEPARATORS: [u8; 4] = [b'\t', b',', b';', b'|'];

/// The header of a table.
#[derive(Debug)]
pub(super) struct Header {
    separator: u8,
    /// The name of each column, and what it is.
    pub(super) columns: Vec<(String, Meaning)>,
}

impl Header {
    /// The header in this line; `None` if the line is none.
    pub(super) fn of(line: &str, map: &FieldMap) -> Option<Header> {
        SEPARATORS.into_iter().filter(|&separator| line.contains(char::from(separator))).find_map(
            |separator| {
                let names = cells(line, separator)?;
                let is_event = names.iter().any(|name| {
                    EventKind::from_name(name.as_bytes()).is_some_and(|kind| kind != EventKind::Info)
                });
                // A table of whole operations may have a column `ok`.
                let has_both_times = whole_operations::has_both_times(names.iter().map(String::as_str));
                if is_event && !has_both_times {
                    return None;
                }
                let columns: Vec<_> = names.iter().map(|name| (name.clone(), map.meaning(name))).collect();
                let header = Header { separator, columns };
                let has = |role| header.column(role).is_some();
                let is_whole = has_both_times && has(Role::F);
                ((has(Role::Type) || is_whole) && [Role::Process, Role::F, Role::Value].into_iter().any(has))
                    .then_some(header)
            },
        )
    }

    /// The place of the last column with this role.
    pub(super) fn column(&self, role: Role) -> Option<usize> {
        self.columns.iter().rposition(|(_, meaning)| matches!(meaning, Meaning::Part(own, _) if *own == role))
    }

    /// The cells of a row; `None` if it ends within quotes, so that the next line belongs to it.
    pub(super) fn cells(&self, row: &str) -> Option<Vec<String>> {
        cells(row, self.separator)
    }
}

/// The error for a line that looks like a header, but has not the columns of a history.
pub(super) fn unknown_header(line: &str) -> Option<String> {
    let is_name =
        |name: &String| name.trim_start_matches(':').starts_with(char::is_alphabetic) && name.len() <= 30;
    let names = SEPARATORS
        .into_iter()
        .filter_map(|separator| cells(line, separator))
        .find(|names| names.len() > 2 && names.iter().all(is_name))?;
    let names = names.join("`, `");
    Some(format!(
        "the columns `{names}` are not those of a history (hint: name them with `--map type=NAME,f=NAME,…`)"
    ))
}

fn cells(row: &str, separator: u8) -> Option<Vec<String>> {
    if separator == b'\t' || !row.contains('"') {
        return Some(row.split(char::from(separator)).map(|cell| unquoted(cell.trim())).collect());
    }
    let mut reader = ReaderBuilder::new().delimiter(separator).build();
    let (mut text, mut ends) = (vec![0; row.len() + 1], vec![0; row.len() + 2]);
    let (result, _, _, count) = reader.read_record(format!("{row}\n").as_bytes(), &mut text, &mut ends);
    let starts = std::iter::once(&0).chain(&ends);
    let cell =
        |(&start, &end): (&usize, &usize)| String::from_utf8_lossy(&text[start..end]).trim().to_owned();
    (result == ReadRecordResult::Record).then(|| starts.zip(&ends[..count]).map(cell).collect())
}

/// Between tabs, quotes belong to a text as EDN writes it. But a spreadsheet doubles the quotes of a cell, and puts the cell in quotes.
fn unquoted(cell: &str) -> String {
    match cell.strip_prefix('"').and_then(|cell| cell.strip_suffix('"')) {
        Some(inner) if inner.contains("\"\"") && !inner.replace("\"\"", "").contains('"') => {
            inner.replace("\"\"", "\"")
        }
        _ => cell.to_owned(),
    }
}

/// The value in a cell: EDN or JSON if the whole cell is that, else its text.
///
/// # Errors
/// The cell begins like a list or a map, and is none.
pub(super) fn value(values: &mut Values, cell: &str) -> Result<Datum, String> {
    let is_collection = matches!(cell.as_bytes(), [b'[' | b'{', ..] | [b'#', b'{', ..]);
    let is_letter = |byte: &u8| byte.is_ascii_alphanumeric() || *byte == b'-';
    let is_literal = match cell.as_bytes() {
        [] | b"nil" | b"null" | b"NULL" | b"None" => return Ok(Datum::NULL),
        // `007` is another text than `7`.
        [b'0', b'0'..=b'9', ..] => false,
        // Most cells are keywords and small numbers, which need no parser.
        [b':', name @ ..] if !name.is_empty() && name.iter().all(is_letter) => {
            return Ok(values.text(&cell[1..]));
        }
        digits if digits.iter().all(u8::is_ascii_digit) => return Ok(values.number(cell)),
        [b'"' | b':' | b'(' | b'#' | b'-' | b'+' | b'0'..=b'9', ..] | b"true" | b"false" => true,
        _ => is_collection,
    };
    let text = [cell, " "].concat();
    let mut parse = |is_json| {
        let mut parser = Parser::new(text.as_bytes(), 0, is_json);
        parser.value(values).ok().filter(|_| parser.at == cell.len())
    };
    let may_be_json = is_collection && cell.contains('"') && cell.contains("\":");
    let parsed =
        is_literal.then(|| may_be_json.then(|| parse(true)).flatten().or_else(|| parse(false))).flatten();
    match parsed {
        Some(value) => Ok(value),
        None if is_collection => Err(format!("`{cell}` is not an EDN value")),
        None => Ok(values.text(cell)),
    }
}
