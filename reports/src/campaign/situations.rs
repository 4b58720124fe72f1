//! The attempts of a campaign to steer a cluster into each situation, and which situations they have proved.

use std::collections::BTreeMap;

use rafture_checker::verdict::Verdict;
use serde::{Deserialize, Serialize};

use super::{Entry, Untested};
use crate::results::figures::Visit;
use crate::terminal::Row;
use crate::wording::counted;

pub(super) const LEGEND: &str = "Proved: the nodes have reported a fact that shows the situation, such as an installed snapshot. \
    Tried: an attempt has worked, but rafture knows no such fact for this situation and this system. \
    An attempt has worked if each fault took effect, and each expected election, write and recovery came.";
/// A sentence names at most so many situations.
const NAMED_MAX: usize = 5;

/// The attempts to steer a cluster into one situation.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct Visits {
    /// The situation in words. The file of a single run leaves it out.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    what: String,
    /// All attempts.
    pub tried: u64,
    /// The attempts in which the run has confirmed each step.
    pub reached: u64,
    /// The attempts in which the nodes could report the fact that proves it.
    #[serde(default)]
    pub provable: u64,
    /// Those in which they did.
    #[serde(default)]
    pub proved: u64,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum State {
    NotReached,
    Tried,
    Proved,
}

impl Visits {
    /// A situation that is possible.
    pub fn none(what: &str) -> Visits {
        Visits { what: what.into(), ..Visits::default() }
    }

    pub(super) fn of(visit: &Visit) -> Visits {
        let (provable, proved) = (visit.proved.is_some().into(), (visit.proved == Some(true)).into());
        Visits { what: String::new(), tried: 1, reached: visit.reached.into(), provable, proved }
    }

    /// Adds further attempts.
    pub fn add(&mut self, more: &Visits) {
        (self.tried, self.reached) = (self.tried + more.tried, self.reached + more.reached);
        (self.provable, self.proved) = (self.provable + more.provable, self.proved + more.proved);
        if self.what.is_empty() {
            self.what.clone_from(&more.what);
        }
    }

    /// Where the nodes can show a situation, the steps that lead to it count for nothing.
    fn state(&self) -> State {
        match self {
            Visits { proved: 1.., .. } => State::Proved,
            Visits { provable: 0, reached: 1.., .. } => State::Tried,
            _ => State::NotReached,
        }
    }

    /// Whether it is proved or tried.
    pub fn is_reached(&self) -> bool {
        self.state() != State::NotReached
    }
}

/// The situations that were reached least come first, after the heading.
pub(super) fn table(situations: &BTreeMap<String, Visits>) -> Vec<Row> {
    let mut all = Vec::from_iter(situations);
    all.sort_by_key(|(_, visits)| (visits.state(), visits.reached));
    let rows = all.into_iter().map(|(name, visits @ Visits { what, tried, reached, provable, proved })| {
        let state = match visits.state() {
            State::NotReached => "not reached",
            State::Tried => "tried",
            State::Proved => "proved",
        };
        let proved = if *provable > 0 { proved.to_string() } else { "–".into() };
        vec![format!("{what} ({name})"), state.into(), tried.to_string(), reached.to_string(), proved]
    });
    let heading = ["situation", "state", "attempts", "worked", "proved"];
    [heading.map(str::to_owned).to_vec()].into_iter().chain(rows).collect()
}

/// Names the `situations` that no night has reached. The runs of this night show how long an attempt takes.
pub(super) fn untested(situations: &BTreeMap<String, Visits>, runs: &[Entry]) -> Option<Untested> {
    let open = Vec::from_iter(situations.iter().filter(|(_, visits)| !visits.is_reached()));
    let mut names = Vec::from_iter(open.iter().take(NAMED_MAX).map(|(name, _)| format!("`{name}`")));
    names.extend((open.len() > NAMED_MAX).then(|| format!("and {} more", open.len() - NAMED_MAX)));
    let sentence = format!(
        "Not reached in any night so far: {} of the {} ({}).",
        open.len(),
        counted(situations.len() as u64, "situation"),
        names.join(", ")
    );
    let attempts: u64 =
        runs.iter().flat_map(|run| run.facts.reached.situations.values()).map(|one| one.tried).sum();
    let spent_s = runs.iter().map(|run| run.facts.after_s).fold(0.0, f64::max);
    let mut advice = match attempts {
        0 => "This night has tried no situation. Give it a longer `--time-budget`.".to_owned(),
        _ => {
            let minutes = (spent_s / attempts as f64 * open.len() as f64 / 60.0).ceil().max(1.0);
            let time = counted(minutes as u64, "minute");
            format!(
                "One more attempt at each situation that was not reached would add about {time} to `--time-budget`."
            )
        }
    };
    if open.iter().any(|(_, visits)| visits.reached > 0) {
        advice += " More time may not help where all steps have worked and the proof is still missing.";
    }
    (!open.is_empty()).then(|| Untested::new("each situation was reached", Verdict::Valid, sentence, &advice))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each attempt is whether its steps have worked, and whether it was proved.
    fn sum(attempts: &[(bool, Option<bool>)]) -> Visits {
        let mut sum = Visits::none("It");
        for &(reached, proved) in attempts {
            sum.add(&Visits::of(&Visit { reached, proved, ..Visit::default() }));
        }
        sum
    }

    #[test]
    fn steps_count_only_where_no_fact_can_prove_the_situation() {
        let all = BTreeMap::from([
            ("a".to_owned(), sum(&[(true, Some(false)), (false, Some(true))])),
            ("b".to_owned(), sum(&[(true, None)])),
            ("c".to_owned(), sum(&[(true, Some(false)), (true, None)])),
            ("d".to_owned(), sum(&[(false, None)])),
        ]);
        let rows = Vec::from_iter(table(&all)[1..].iter().map(|row| row.join(" ")));
        assert_eq!(
            rows,
            [
                "It (d) not reached 1 0 –",
                "It (c) not reached 2 2 0",
                "It (b) tried 1 1 –",
                "It (a) proved 2 1 1"
            ]
        );
        let gap = untested(&all, &[]).expect("two are open");
        assert_eq!(gap.sentence, "Not reached in any night so far: 2 of the 4 situations (`c`, `d`).");
    }

    #[test]
    fn stored_attempts_without_a_count_of_proofs_are_tried() {
        let visits: Visits = serde_json::from_str(r#"{"tried":2,"reached":1}"#).expect("two counts");
        assert_eq!(visits.state(), State::Tried);
        assert_eq!(untested(&[("a".into(), visits)].into(), &[]), None);
    }
}
