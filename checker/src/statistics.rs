//! Counts operations by kind and outcome. This shows whether the history was able to prove anything.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::history::{History, Name, Outcome};

/// So many successful operations of a kind are enough in any case.
pub(crate) const OK_MIN: u64 = 100;

/// The number of operations of one kind, by outcome.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Counts {
    /// All operations.
    pub invoked: u64,
    /// Operations that took effect.
    pub ok: u64,
    /// Operations that certainly did not take effect.
    pub fail: u64,
    /// Operations with unknown outcome, including those that never completed.
    pub info: u64,
}

/// The counts for each kind of operation (`f`).
pub fn counts(history: &History) -> BTreeMap<String, Counts> {
    let mut by_name: BTreeMap<Name, Counts> = BTreeMap::new();
    for operation in &history.operations {
        let of_kind = by_name.entry(operation.f).or_default();
        of_kind.invoked += 1;
        match operation.outcome {
            Outcome::Ok => of_kind.ok += 1,
            Outcome::Fail => of_kind.fail += 1,
            Outcome::Info => of_kind.info += 1,
        }
    }
    let named = history.names().filter_map(|(name, text)| Some((text.to_owned(), *by_name.get(&name)?)));
    named.collect()
}

/// The kinds of `expected` that hardly ever succeeded: never, or fewer than `OK_MIN` times and in less than 1 % of all cases. The
/// run proves nothing about these.
pub fn untested<'a>(counts: &BTreeMap<String, Counts>, expected: &[&'a str]) -> Vec<(&'a str, Counts)> {
    let counted = expected.iter().map(|&f| (f, counts.get(f).copied().unwrap_or_default()));
    let is_untested = |of_kind: &Counts| of_kind.ok == 0 || of_kind.ok < OK_MIN.min(of_kind.invoked / 100);
    counted.filter(|(_, of_kind)| is_untested(of_kind)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::history::Reader;

    #[test]
    fn every_outcome_is_counted_and_what_never_succeeded_is_named() {
        let text = r#"
{"index":0,"time":0,"process":0,"type":"invoke","f":"read","value":null}
{"index":1,"time":1,"process":0,"type":"ok","f":"read","value":null}
{"index":2,"time":2,"process":0,"type":"invoke","f":"cas","value":[1,2]}
{"index":3,"time":3,"process":0,"type":"fail","f":"cas","value":[1,2]}
{"index":4,"time":4,"process":0,"type":"invoke","f":"cas","value":[1,2]}
"#;
        let mut reader = Reader::new(None);
        let read = reader.feed(text.as_bytes()).and_then(|()| reader.finish());
        let counts = counts(&read.expect("a history").history);
        let (read, cas) = (counts["read"], counts["cas"]);
        assert_eq!((read.invoked, read.ok, read.fail, read.info), (1, 1, 0, 0));
        assert_eq!((cas.invoked, cas.ok, cas.fail, cas.info), (2, 0, 1, 1));
        let untested = untested(&counts, &["read", "write", "cas"]);
        assert_eq!(untested, [("write", Counts::default()), ("cas", cas)]);
    }

    #[test]
    fn a_kind_with_few_successes_in_many_attempts_is_untested() {
        for (ok, invoked, expected) in
            [(1, 1, false), (1, 199, false), (1, 200, true), (99, 25_000, true), (100, 1_000_000, false)]
        {
            let counts = BTreeMap::from([("cas".to_owned(), Counts { ok, invoked, ..Counts::default() })]);
            assert_eq!(!untested(&counts, &["cas"]).is_empty(), expected, "{ok} of {invoked}");
        }
    }
}
