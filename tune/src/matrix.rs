//! A table of round trips as people type it: in milliseconds, perhaps with the names of its sites, and with dashes for what is obvious.

use rafture_measured::text;
use rafture_types::duration;

use crate::timing::milliseconds;

/// The number of a line, and what is wrong there.
type Problem = (usize, String);

fn is_gap(word: &str) -> bool {
    ["-", "--", "–", "—", "n/a", "N/A"].contains(&word)
}

fn milliseconds_of(word: &str) -> Option<f64> {
    word.parse().ok().filter(|ms: &f64| ms.is_finite()).or_else(|| duration::parse(word).map(milliseconds))
}

/// The cells after the name of the site. A dash is `None`.
fn row(line: &str) -> Result<Vec<Option<f64>>, String> {
    let content = line.split('#').next().unwrap_or_default();
    let is_ruler = content.contains("---") && !content.contains(char::is_alphanumeric);
    let words =
        content.split([' ', '\t', ',', ';', '|', '"']).filter(|word| !["", "ms"].contains(word) && !is_ruler);
    let cell = |word: &str| match milliseconds_of(word).filter(|ms| (0.0..=60_000.0).contains(ms)) {
        None if !is_gap(word) => {
            Err(format!("`{}` is not a round trip (hint: milliseconds, 0 to 60000)", text::start(word)))
        }
        ms => Ok(ms),
    };
    let cells = Vec::from_iter(words.skip_while(|word| !is_gap(word) && milliseconds_of(word).is_none()));
    // A heading can have a dash in its corner.
    let is_heading =
        cells.len() > 1 && cells[1..].iter().all(|word| !is_gap(word) && milliseconds_of(word).is_none());
    if is_heading && is_gap(cells[0]) { Ok(Vec::new()) } else { cells.into_iter().map(cell).collect() }
}

/// Lines without a figure are headings, and `#` starts a comment. A dash stands for 0 on the diagonal, and elsewhere for the other direction.
pub(super) fn parse(text: &str) -> Result<Vec<Vec<f64>>, Problem> {
    let mut rows = Vec::new();
    for (number, line) in (1..).zip(text.lines()) {
        let cells = row(line).map_err(|complaint| (number, complaint))?;
        rows.extend((!cells.is_empty()).then_some((number, cells)));
    }
    let count = rows.len();
    // The diagonal of a spreadsheet is often empty. With a 0 in the table, a column is missing instead.
    if rows.iter().all(|(_, row)| row.len() + 1 == count && !row.contains(&Some(0.0))) {
        rows.iter_mut().enumerate().for_each(|(place, (_, row))| row.insert(place, None));
    }
    if let Some((number, row)) = rows.iter().find(|(_, row)| row.len() != count) {
        let hint =
            "one row and one column for each node, a dash in each empty cell, and no name that is a number";
        return Err((
            *number,
            format!("the matrix is not square: this row has {} of {count} columns (hint: {hint})", row.len()),
        ));
    }
    if count < 3 {
        return Err((1, format!("a matrix for {count} nodes (hint: at least 3, with one row each)")));
    }
    let cell = |from: usize, to: usize| match rows[from].1[to].or(rows[to].1[from]) {
        Some(ms) if from == to && ms != 0.0 => {
            Err(format!("the round trip of a node to itself is {ms} ms (hint: column {} must be 0)", to + 1))
        }
        None if from != to => {
            Err(format!("column {} has no round trip, in either direction (hint: fill one in)", to + 1))
        }
        ms => Ok(ms.unwrap_or(0.0)),
    };
    let filled =
        |from: usize| (0..count).map(|to| cell(from, to).map_err(|why| (rows[from].0, why))).collect();
    (0..count).map(filled).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tables_as_people_type_them_give_the_same_matrix() {
        for text in [
            "# three\n0 10 20\n10, 0, 30ms\n20 30 0 # the last\n",
            "     ny1 ny2 lon\nny1   0  10  20\nny2  10   0  30\nlon  20  30   0",
            "- 10 20\n10 - 30\n20 30 -",
            "-,New York,us-west-2,London\nNew York,–,10 ms,20 ms\nus-west-2,–,–,30 ms\nLondon,–,–,–",
            "| site | a | b | c |\n|---|--:|:-:|---|\n| a | 0 | 10 | 20 |\n| b | 10 | 0 | 30 |\n| c | 20 | 30 | 0 |",
            ";a;b;c\n\"a\";;10;20\n\"b\";10;;30\n\"c\";20;30;",
        ] {
            let expected = vec![vec![0.0, 10.0, 20.0], vec![10.0, 0.0, 30.0], vec![20.0, 30.0, 0.0]];
            assert_eq!(parse(text), Ok(expected), "{text}");
        }
    }

    #[test]
    fn errors_name_the_line() {
        for (text, line, words) in [
            ("0 1 2\n1 0\n2 1 0", 2, "this row has 2 of 3 columns"),
            ("0 1 2\n1 0 1", 1, "not square"),
            ("0 1\n1 0\n2 1", 1, "not square"),
            ("0 1 2\n1 0 x\n2 1 0", 2, "`x` is not a round trip"),
            ("0 -1 2\n1 0 1\n2 1 0", 1, "`-1`"),
            ("b a c\na 1 0 2\nb 0 1 2\nc 2 2 0", 2, "to itself"),
            ("- - 2\n- - 1\n2 1 -", 1, "column 2 has no round trip"),
            ("", 1, "0 nodes"),
        ] {
            assert!(
                parse(text).is_err_and(|problem| problem.0 == line && problem.1.contains(words)),
                "{text}"
            );
        }
    }
}
