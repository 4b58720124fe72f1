//! Names anomalies of strings that grow: the key-value map with `get`, `put` and `append`.
//!
//! The string that the culprit read is decomposed into the operations that produced it: possibly a put, followed by
//! appends. If this is not possible, the string was never written, or an append took effect twice. If it is possible,
//! the decomposition shows which operation is missing or in the wrong place.

use std::rc::Rc;

use hashbrown::HashMap;

use super::{Explanation, Suspects, aborted_read, lost_write, overwritten, times};
use crate::anomaly::Anomaly;
use crate::history::{Operation, Outcome};
use crate::lists::sorted;
use crate::models::TextEffect;

/// The maximum number of steps to decompose one string. Beyond it, the anomaly gets no name.
const STEPS_MAX: usize = 1_000_000;

impl Suspects<'_, '_> {
    /// `None` if the culprit does not read a string, or if none of these anomalies explains the violation.
    pub(super) fn text_anomaly(&self) -> Option<Explanation> {
        let effects = self.all().map(|at| self.key.calls.text_effect(at));
        let effects: Vec<TextEffect> = effects.collect::<Option<_>>()?;
        let TextEffect::Read(text) = &effects[self.culprit] else {
            return None;
        };
        let mut invoked: HashMap<&TextEffect, usize> = HashMap::new();
        effects.iter().for_each(|effect| *invoked.entry(effect).or_default() += 1);
        let culprit = self.operation(self.culprit);
        let had_begun = |other: &usize| !self.precedes(self.culprit, *other);
        if let Some(sources) = decompose(&effects, self.all().filter(had_begun), text, true)? {
            let read = Read { found: self, effects: &effects, invoked: &invoked, sources: &sources };
            return read.reordered().or_else(|| read.overwritten()).or_else(|| read.missing());
        }
        if let Some(sources) = decompose(&effects, self.all(), text, true)? {
            let later =
                sources.iter().find(|at| !had_begun(at)).expect("otherwise the first attempt succeeds");
            let later = self.operation(*later);
            let sentence = format!("{culprit}, but a part of it was written only later: {later}");
            return Some((Anomaly::FutureRead, sentence));
        }
        if let Some(writer) = self.failed_source(&effects, text)? {
            return Some(aborted_read(&culprit, &self.describer.aborted(writer, "wrote a part of it")));
        }
        let Some(sources) = decompose(&effects, self.all(), text, false)? else {
            let sentence = format!("{culprit}, but no `put` and `append` operations produce this string");
            return Some((Anomaly::PhantomRead, sentence));
        };
        let mut contained: HashMap<&TextEffect, usize> = HashMap::new();
        sources.iter().for_each(|&at| *contained.entry(&effects[at]).or_default() += 1);
        let repeated = sources.into_iter().find(|&at| contained[&effects[at]] > invoked[&effects[at]])?;
        let [contained, invoked] = [contained, invoked].map(|counts| times(counts[&effects[repeated]]));
        let repeated = self.operation(repeated);
        let sentence = format!(
            "{culprit}, but an operation that was invoked {invoked} took effect {contained}: {repeated}"
        );
        Some((Anomaly::DuplicatedAppend, sentence))
    }

    /// A failed operation that is needed to produce the string. The outer `None`: there are too many combinations to try.
    fn failed_source(&self, effects: &[TextEffect], text: &str) -> Option<Option<&Operation>> {
        let (key, end) = (self.key, self.key.timed[self.culprit].deadline());
        let history = key.history;
        let is_failed = |operation: &&Operation| {
            operation.key == key.name && operation.outcome == Outcome::Fail && operation.invoked_at < end
        };
        let effect = |operation: &Operation| {
            let text = Rc::new(history.values.as_text(operation.argument)?.to_owned());
            match history.f(operation) {
                "put" | "write" => Some(TextEffect::Put(text)),
                "append" => Some(TextEffect::Append(text)),
                _ => None,
            }
        };
        let failed = history.operations.iter().filter(is_failed);
        let failed: Vec<(&Operation, TextEffect)> =
            failed.filter_map(|operation| Some((operation, effect(operation)?))).collect();
        if failed.is_empty() {
            return Some(None);
        }
        let mut all = effects.to_vec();
        all.extend(failed.iter().map(|(_, effect)| effect.clone()));
        let sources = decompose(&all, 0..all.len(), text, true)?;
        let source = sources.iter().flatten().find_map(|at| at.checked_sub(effects.len()));
        Some(source.map(|at| failed[at].0))
    }
}

/// The culprit, whose string was decomposed.
struct Read<'w, 'k, 'h> {
    found: &'w Suspects<'k, 'h>,
    effects: &'w [TextEffect],
    /// How often each effect was invoked.
    invoked: &'w HashMap<&'w TextEffect, usize>,
    /// The operations that produced the string, in this order. Only the first can be a put.
    sources: &'w [usize],
}

impl Read<'_, '_, '_> {
    /// Whether no other operation can have produced the same part of the string.
    fn is_unique(&self, source: usize) -> bool {
        self.invoked[&self.effects[source]] == 1
    }

    /// An operation took effect before another one that had completed before it was invoked.
    fn reordered(&self) -> Option<Explanation> {
        let pair = self.sources.windows(2).find(|pair| {
            self.found.precedes(pair[1], pair[0]) && pair.iter().all(|&source| self.is_unique(source))
        })?;
        let [read, first, second] = [self.found.culprit, pair[1], pair[0]].map(|at| self.found.operation(at));
        let sentence = format!("{read}, but the operations had the opposite order: {first}, then {second}");
        Some((Anomaly::Reordered, sentence))
    }

    /// A put completed before the read, and was invoked after the operation that the string starts with.
    fn overwritten(&self) -> Option<Explanation> {
        let first = self.sources.first().copied();
        if first.is_some_and(|first| !self.is_unique(first)) {
            return None;
        }
        let put = (0..self.effects.len()).rev().find(|&at| {
            matches!(&self.effects[at], TextEffect::Put(_))
                && Some(at) != first
                && self.found.precedes(at, self.found.culprit)
                && first.is_none_or(|first| self.found.precedes(first, at))
        })?;
        let (read, write) = (self.found.operation(self.found.culprit), self.found.operation(put));
        Some(match self.is_observed(put) {
            true => (Anomaly::StaleRead, overwritten(&read, &write)),
            false => lost_write(Anomaly::LostWrite, &read, &write),
        })
    }

    /// An append completed before the read, no put can have removed it, and the string does not contain it.
    fn missing(&self) -> Option<Explanation> {
        let timed = &self.found.key.timed;
        let is_put = |at: &usize| matches!(&self.effects[*at], TextEffect::Put(_));
        let began = (0..timed.len()).filter(|&at| !self.found.precedes(self.found.culprit, at));
        let put_until = began.filter(is_put).map(|at| timed[at].deadline()).max().unwrap_or(0);
        let append = (0..timed.len()).find(|&at| {
            matches!(&self.effects[at], TextEffect::Append(text) if !text.is_empty())
                && self.found.precedes(at, self.found.culprit)
                && timed[at].invoked > put_until
                && self.sources.iter().all(|&source| self.effects[source] != self.effects[at])
        })?;
        let (read, missing) = (self.found.operation(self.found.culprit), self.found.operation(append));
        Some(match self.is_observed(append) {
            true => (Anomaly::StaleRead, format!("{read}, but an earlier append is missing: {missing}")),
            false => lost_write(Anomaly::LostAppend, &read, &missing),
        })
    }

    /// Whether any read returned the effect of this operation.
    fn is_observed(&self, at: usize) -> bool {
        self.effects.iter().any(|effect| match (effect, &self.effects[at]) {
            (TextEffect::Read(read), TextEffect::Put(text)) => read.starts_with(text.as_str()),
            (TextEffect::Read(read), TextEffect::Append(text)) => read.contains(text.as_str()),
            _ => false,
        })
    }
}

/// The operations among `sources` that produce `text`, in order. `None` if there are none; the outer `None` if there
/// are too many combinations to try. If `is_once`, each operation is used at most once.
fn decompose(
    edits: &[TextEffect],
    sources: impl Iterator<Item = usize>,
    text: &str,
    is_once: bool,
) -> Option<Option<Vec<usize>>> {
    let (mut pieces, mut puts) = (HashMap::<&str, Piece>::new(), Vec::new());
    for at in sources {
        match &edits[at] {
            TextEffect::Put(put) if text.starts_with(put.as_str()) => puts.push((at, put.len())),
            TextEffect::Append(piece) if !piece.is_empty() => {
                pieces.entry(piece).or_default().sources.push(at);
            }
            _ => {}
        }
    }
    let lengths = sorted(pieces.keys().map(|piece| piece.len())).into_iter().rev().collect();
    let mut decomposition = Decomposition { text, pieces, lengths, is_once, steps: 0 };
    if let Some(appends) = decomposition.appends(0) {
        return Some(Some(appends));
    }
    for (put, length) in puts {
        if let Some(appends) = decomposition.appends(length) {
            return Some(Some([vec![put], appends].concat()));
        }
    }
    (decomposition.steps < STEPS_MAX).then_some(None)
}

/// The operations that append the same string, and how many of them are in use.
#[derive(Default)]
struct Piece {
    sources: Vec<usize>,
    taken: usize,
}

struct Decomposition<'e> {
    text: &'e str,
    pieces: HashMap<&'e str, Piece>,
    /// The lengths of all pieces, the longest first.
    lengths: Vec<usize>,
    is_once: bool,
    steps: usize,
}

impl Decomposition<'_> {
    /// The appends that produce the rest of the text from `start` on.
    fn appends(&mut self, start: usize) -> Option<Vec<usize>> {
        self.pieces.values_mut().for_each(|piece| piece.taken = 0);
        // A backtracking search. Each step has the start of a piece, its source, and the index of its length. `next` is
        // the index of the next length to try.
        let (text, mut ways, mut at, mut next) = (self.text, Vec::new(), start, 0);
        while at < text.len() {
            self.steps += 1;
            if self.steps >= STEPS_MAX {
                return None;
            }
            let Some(&length) = self.lengths.get(next) else {
                let (before, _, tried) = ways.pop()?;
                self.pieces.get_mut(&text[before..at]).expect("it was taken").taken -= 1;
                (at, next) = (before, tried + 1);
                continue;
            };
            match text.get(at..at + length).and_then(|piece| self.take(piece)) {
                Some(source) => {
                    ways.push((at, source, next));
                    (at, next) = (at + length, 0);
                }
                None => next += 1,
            }
        }
        Some(ways.into_iter().map(|(_, source, _)| source).collect())
    }

    /// Uses the piece once more, and returns its source. `None` if there is no such piece, or none of it is left.
    fn take(&mut self, piece: &str) -> Option<usize> {
        let Piece { sources, taken } = self.pieces.get_mut(piece)?;
        if self.is_once && *taken == sources.len() {
            return None;
        }
        *taken += 1;
        Some(sources[(*taken).min(sources.len()) - 1])
    }
}
