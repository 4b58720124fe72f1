//! The part of a message that is the same each time, from which a crash gets its name.

const WORDS_MAX: usize = 24;

/// The words of a message, without dates, numbers, ids and folders.
pub(super) fn stable_words(message: &str) -> String {
    let changing = pattern!(concat!(
        r"(?i-u)\b(mon|tues?|wed(nes)?|thu(rs)?|fri|sat(ur)?|sun)(day)?\b",
        r"|(\d+[ /-])?\b(jan|feb|mar|apr|may|jun|jul|aug|sep|oct|nov|dec)(r?uary|ch|il|e|y|ust|tember|ober|ember)?[ /-]+\d+",
        r"|\d:\d\d[\d.,]* (?-i:[AP]M|UTC|[A-Z]{2,3}T)\b|\b[0-9a-f]{8}[0-9a-f-]*\b|\d ?([nmu]s|[kmg]i?b)\b"
    ));
    let message = changing.replace_all(message, "0");
    let names = message.split_whitespace().filter_map(|part| part.rsplit('/').next());
    let words = names.flat_map(|name| name.split(|letter: char| !letter.is_alphanumeric()));
    let words = words.filter(|word| word.len() > 1 && word.chars().all(char::is_alphabetic));
    Vec::from_iter(words.take(WORDS_MAX)).join(" ")
}

/// The comparisons in a message, as words. They are all that tells `a < b` from `a > b`.
pub(super) fn comparisons(message: &str) -> Vec<&'static str> {
    const SIGNS: [(&str, &str); 6] =
        [("<", "lt"), ("<=", "le"), (">", "gt"), (">=", "ge"), ("==", "eq"), ("!=", "ne")];
    // Rust has these words for each `assert_eq!` and `assert_ne!`.
    let message = without_values(&pattern!(r"`\(?left .. right\)?`").replace(message, ""));
    let word = |part| SIGNS.iter().find(|(sign, _)| *sign == part).map(|(_, word)| *word);
    message.split_whitespace().filter_map(word).collect()
}

/// The message of a panic or an exception, without the values that the program has printed into it.
pub(super) fn without_values(message: &str) -> String {
    // These quote names from the source, which tell two bugs in one function apart.
    if pattern!("^(NullPointerException|AttributeError|NameError|TypeError|UnboundLocalError)")
        .is_match(message)
    {
        return message.into();
    }
    let values = pattern!(concat!(
        // The key of a `KeyError`, and the error of an `unwrap`.
        r"(?<kept>^KeyError|on an `Err` value).*",
        // A struct or a map, and the variant of an enum. They can nest, so the rest of the message goes too.
        r"|( [A-Z][\w:]* ?)?\{.*| [A-Z][a-z]\w*\([^)].*",
        // A text in quotes, a list, and the value of a named field.
        r#"|(^|[ (=])("[^"]*"|'[^']*')|\[[^\]]*[,'"][^\]]*\]|(?<field>\w=)[^ ,=]+"#
    ));
    values.replace_all(message, "${kept}${field} ").into_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_message_has_one_name_whatever_values_it_prints() {
        for (name, messages) in [
            (
                "unexpected message",
                ["unexpected message Append { term: 3, ok: true }", "unexpected message Vote(None)"],
            ),
            (
                "called Result unwrap on an Err value",
                [
                    "called `Result::unwrap()` on an `Err` value: Closed",
                    "called `Result::unwrap()` on an `Err` value: Os { code: 5 }",
                ],
            ),
            (
                "panic no peer for role",
                ["panic: no peer \"alpha\" for role=leader", "panic: no peer \"beta\" for role=learner"],
            ),
            ("KeyError", ["KeyError: 'alpha'", "KeyError: ('beta', 7)"]),
            (
                "IllegalStateException members differ",
                [
                    "IllegalStateException: members [one, two] differ",
                    "IllegalStateException: members [1, 2, 3] differ",
                ],
            ),
        ] {
            assert_eq!(messages.map(|message| stable_words(&without_values(message))), [name; 2]);
        }
    }

    #[test]
    fn words_from_the_source_stay() {
        for message in [
            "AttributeError: 'NoneType' object has no attribute 'term'",
            "panic: tocommit(7) is out of range [lastIndex(3)]. Was the raft log corrupted?",
            "assertion failed: self.term >= other.term",
            "the leader's log isn't empty",
        ] {
            assert_eq!(stable_words(&without_values(message)), stable_words(message));
        }
    }
}
