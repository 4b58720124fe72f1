//! Shortens the text of a message to its terms, indexes and flags, under the library's own names.
//!
//! It reads what Rust's `Debug`, JSON, Python's `repr`, Go's `%+v` and the text format of Protocol Buffers have in common: names and brackets.

/// A number is shown if its name has one of these parts.
const TELLING: [&str; 13] = [
    "index", "idx", "term", "log", "commit", "match", "next", "prev", "last", "hint", "conflict", "offset",
    "len",
];
/// A list is shown if its name has one of these parts.
const LISTS: [&str; 3] = ["entries", "suffix", "log"];
/// Deeper brackets and later bytes are not read.
const DEPTH_MAX: usize = 24;
const BYTES_MAX: usize = 1 << 16;

/// `name: word(inner)`. Each part may be missing.
#[derive(Default)]
struct Field<'a> {
    name: &'a str,
    word: &'a str,
    bracket: Option<char>,
    inner: Vec<Field<'a>>,
}

/// Such as `index 3, entries 4@2..6@2, commit 3`. What the `title` says already is left out.
pub(crate) fn label(title: &str, text: &str) -> String {
    let mut parts = Vec::new();
    collect(&parse(&mut &text[..text.floor_char_boundary(BYTES_MAX)], 0), "", &mut parts);
    let title = format!(" {} ", title.to_lowercase());
    parts.retain(|part| !title.contains(&format!(" {} ", part.to_lowercase())));
    parts.dedup();
    parts.join(", ")
}

/// Reads up to a closing bracket.
fn parse<'a>(rest: &mut &'a str, depth: usize) -> Vec<Field<'a>> {
    let (mut fields, mut name) = (Vec::new(), "");
    while let Some(first) = rest.chars().next().filter(|_| depth < DEPTH_MAX) {
        let word = take_word(rest);
        if let Some(value) = rest.strip_prefix([':', '=']) {
            (name, *rest) = (word.trim_matches(['"', '\'']), value);
            continue;
        }
        *rest = rest.strip_prefix(' ').filter(|next| next.starts_with('{')).unwrap_or(rest);
        let bracket = rest.chars().next().filter(|next| "([{".contains(*next));
        if word.is_empty() && bracket.is_none() {
            *rest = &rest[first.len_utf8()..];
            if ")]}".contains(first) {
                return fields;
            }
            continue;
        }
        let mut field = Field { name: std::mem::take(&mut name), word, bracket, inner: Vec::new() };
        if bracket.is_some() {
            *rest = &rest[1..];
            field.inner = parse(rest, depth + 1);
            // Protocol Buffers have no colon before a brace.
            if field.name.is_empty() && word.starts_with(char::is_lowercase) {
                field.name = word;
            }
        }
        fields.push(field);
    }
    *rest = "";
    fields
}

/// A name, a number, or a string with its quotes.
fn take_word<'a>(rest: &mut &'a str) -> &'a str {
    let mut is_escaped = false;
    let end = match rest.chars().next().filter(|first| "\"'".contains(*first)) {
        Some(quote) => {
            let is_end = |letter| {
                let was_escaped = is_escaped;
                is_escaped = letter == '\\' && !was_escaped;
                letter == quote && !was_escaped
            };
            rest[1..].find(is_end).map(|end| end + 2)
        }
        None => rest.find(|letter: char| !letter.is_alphanumeric() && !"_-/.".contains(letter)),
    };
    let word;
    (word, *rest) = rest.split_at(end.unwrap_or(rest.len()));
    word
}

/// A single value without a name, as in `Some(3)`, has the `outer` name.
fn collect(fields: &[Field<'_>], outer: &str, parts: &mut Vec<String>) {
    for repeated in fields.chunk_by(|one, next| !one.name.is_empty() && one.name == next.name) {
        let field = &repeated[0];
        let name = if field.name.is_empty() && fields.len() == 1 { outer } else { field.name };
        let has = |any: &[&str]| any.iter().any(|part| name.to_lowercase().contains(part));
        let value = if field.bracket == Some('[') || repeated.len() > 1 {
            has(&LISTS).then(|| list(if repeated.len() > 1 { repeated } else { &field.inner }))
        } else if let Some(position) =
            field.position().filter(|_| field.is_position() || field.word == "entries")
        {
            (!name.is_empty()).then_some(position)
        } else if field.bracket.is_some() {
            collect(&field.inner, name, parts);
            None
        } else {
            let is_flag = ["true", "false", "True", "False"].contains(&field.word);
            let is_variant =
                name.is_empty() && field.word.starts_with(char::is_uppercase) && field.word != "None";
            (if is_flag { !name.is_empty() } else { is_variant } || field.is_number() && has(&TELLING))
                .then(|| field.word.to_owned())
        };
        parts.extend(value.map(|value| format!("{name} {value}").trim_start().to_owned()));
    }
}

fn list(elements: &[Field<'_>]) -> String {
    // The Go package shortens long lists in this way.
    let (elements, more) = match elements {
        [shown @ .., Field { word: "and", .. }, count, Field { word: "more", .. }] => {
            (shown, count.word.parse().unwrap_or(0_u32))
        }
        all => (all, 0),
    };
    if elements.iter().any(|element| element.bracket.is_none()) || elements.is_empty() {
        let numbers = Vec::from_iter(elements.iter().filter(|one| one.is_number()).map(|one| one.word));
        let rest = if numbers.len() > 4 || more > 0 || numbers.len() < elements.len() { "…" } else { "" };
        return format!("[{}{rest}]", numbers[..numbers.len().min(4)].join(" "));
    }
    match (elements[0].position(), elements[elements.len() - 1].position()) {
        (Some(first), _) if elements.len() == 1 => first,
        (Some(first), Some(last)) if more == 0 => format!("{first}..{last}"),
        _ => format!("×{}", elements.len() + more as usize),
    }
}

impl Field<'_> {
    fn is_number(&self) -> bool {
        self.word.trim_start_matches('-').starts_with(|first: char| first.is_ascii_digit())
    }

    /// The first number of this name, at any depth.
    fn number(&self, name: &str) -> Option<&str> {
        if !self.name.eq_ignore_ascii_case(name) {
            return self.inner.iter().find_map(|field| field.number(name));
        }
        Some(self.inner.first().unwrap_or(self)).filter(|field| field.is_number()).map(|field| field.word)
    }

    fn position(&self) -> Option<String> {
        Some(format!("{}@{}", self.number("index")?, self.number("term")?))
    }

    /// Whether it has an index and only one more field.
    fn is_position(&self) -> bool {
        self.inner.len() == 2 && self.inner.iter().any(|field| field.name.eq_ignore_ascii_case("index"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_language_gives_its_terms_and_indexes() {
        for (text, expected) in [
            (
                r#"to: 1 term: 2 index: 3 entries {term: 2 index: 3 data: "}\""} entries {term: 2 index: 4} commit: 2"#,
                "index 3, entries 3@2..4@2, commit 2",
            ),
            (
                "Append(Call { from: Id(1), prev: Some(LogId { by: Id { term: 1, node: 5 }, index: Index(7) }), entries: [] })",
                "prev 7@1, entries []",
            ),
            (
                "{entries: Span { prev: At { term: 1, index: 2 }, last: At { term: 2, index: 3 } }}",
                "prev 2@1, last 3@2",
            ),
            ("Reply((1, 11), Append(Conflict))", "Conflict"),
            (
                r"{'term': 2, 'entries': [(b'\'(', 3, 1)], 'prevLogIdx': 2, 'reset': False}",
                "entries ×1, prevLogIdx 2, reset False",
            ),
            (r#"{"term":21,"nextIndex":-1,"note":"index: 9"}"#, "term 21, nextIndex -1"),
            (
                "{Term:2 Leader: PrevLogIndex:4 Entries:[{Term:2} {Term:2} and 5 more]}",
                "PrevLogIndex 4, Entries ×7",
            ),
        ] {
            assert_eq!(label("append from n1, term 2", text), expected);
        }
    }

    #[test]
    fn a_broken_text_keeps_what_comes_before_the_damage() {
        for end in ["(".repeat(100_000), "\"ü".repeat(40_001), "]→:=".into()] {
            assert_eq!(label("", &format!("index: 3 {end}")), "index 3");
        }
    }
}
