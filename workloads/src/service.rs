//! Which kinds of operations get service on which keys. The recorder keeps this account while the history grows.
//!
//! An operation gets *service* if the system has carried it out, or has answered that the stored value does not allow it: a comparison
//! did not match, or a lock is held. A refusal, an error and a timeout are no service.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use rafture_checker::effect::Effect;
use rafture_checker::sorting::SharedSort;
use serde::{Deserialize, Serialize};

use crate::footprint::{Footprint, Kind};
use crate::operation::{Completion, DECLINED, Operation, UNKNOWN_ERROR};

/// The account forgets half of its keys when it has this many. A workload may use each key only once.
const KEYS_MAX: usize = 4096;
/// Failed requests that begin within this time count as one, so that a fast refusal needs little memory.
const GRAIN_NS: u64 = 50_000_000;
/// A streak keeps this many answers beside its last one.
const EARLIER_MAX: usize = 2;
/// Fewer failed requests in a row can be chance, for example at a node that is down.
pub const MISSES_MIN: usize = 5;

/// The name of the workload if a run has several, and a key. An operation without steps has the empty key.
pub(crate) type Place = (String, String);

/// Requests of one kind on one key that got no service, with no other one between them.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct Streak {
    /// The kind of operation.
    pub f: String,
    /// Whether it changes nothing.
    pub is_read: bool,
    /// It is empty for operations without steps.
    pub key: String,
    /// In order.
    pub misses: Vec<Miss>,
    /// What the last request got.
    pub reason: String,
    /// The latest other answers, oldest first. A follower refuses every request, so the last answer may not be the one that explains.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub earlier: Vec<String>,
    /// When the last such request with service was invoked, if there was one.
    pub served_ns: Option<u64>,
    /// When one got service again.
    pub ended_ns: Option<u64>,
}

/// A request without service.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Miss {
    /// From its invocation to its completion, in nanoseconds since the start of the run.
    pub time: Range<u64>,
    /// Whether the same kind of operation has got service on another key since the miss before it. Then only this key is out of service.
    pub is_alone: bool,
}

#[derive(Default)]
pub(crate) struct Account {
    workloads: BTreeMap<String, Keys>,
    /// Those with at least [`MISSES_MIN`] misses.
    ended: Vec<Streak>,
}

#[derive(Default)]
struct Keys {
    /// When each kind has last got service on any key.
    served_ns: BTreeMap<Kind, u64>,
    /// The kinds that were carried out at least once.
    succeeded: BTreeSet<Kind>,
    keys: BTreeMap<String, Key>,
}

#[derive(Default)]
struct Key {
    used_ns: u64,
    kinds: BTreeMap<Kind, Requests>,
}

#[derive(Default)]
struct Requests {
    /// The latest invocation and the latest completion of a request that got service.
    served: Option<Range<u64>>,
    streak: Option<Streak>,
}

pub(crate) fn is_service(completion: &Completion) -> bool {
    match completion {
        Completion::Ok(_) => true,
        Completion::Fail(reason) => reason.starts_with(DECLINED) || completion.is_unexpected(),
        Completion::Info(_) => false,
    }
}

/// Answers say the same if they differ only in a number, in an address, or in whether the outcome is known.
fn letters(answer: &str) -> String {
    answer.trim_start_matches(UNKNOWN_ERROR).chars().filter(|one| one.is_alphabetic()).collect()
}

impl Streak {
    /// From its first request to the end of its last one.
    pub fn time(&self) -> Range<u64> {
        let start = self.misses.first().map_or(0, |first| first.time.start);
        start..self.misses.iter().map(|miss| miss.time.end).max().unwrap_or(start)
    }

    /// A few answers of these streaks that differ from its own last one. Those that most streaks have got come first.
    /// One streak is not enough, because its requests may all have gone to followers, or have timed out at the leader.
    pub fn other_answers<'s>(&self, streaks: &[&'s Streak]) -> Vec<&'s str> {
        let mut counted: BTreeMap<String, (usize, &str)> = BTreeMap::new();
        for answer in streaks.iter().flat_map(|streak| streak.earlier.iter().chain([&streak.reason])) {
            counted.entry(letters(answer)).or_insert((0, answer)).0 += 1;
        }
        counted.remove(&letters(&self.reason));
        let mut ranked = Vec::from_iter(counted.into_values());
        ranked.order_by_key(|&(count, _)| Reverse(count));
        ranked.into_iter().take(EARLIER_MAX).map(|(_, answer)| answer).collect()
    }

    fn got(&mut self, reason: &str) {
        if reason != self.reason {
            let new = letters(reason);
            let last = std::mem::replace(&mut self.reason, reason.into());
            self.earlier.extend(Some(last).filter(|last| !last.is_empty()));
            self.earlier.retain(|old| letters(old) != new);
            self.earlier.drain(..self.earlier.len().saturating_sub(EARLIER_MAX));
        }
    }
}

impl Key {
    fn is_failing(&self) -> bool {
        self.kinds.values().any(|requests| requests.streak.is_some())
    }
}

impl Account {
    /// Notes an operation that took this `time`.
    pub(crate) fn note(
        &mut self,
        workload: &str,
        operation: &Operation,
        completion: &Completion,
        time: Range<u64>,
    ) {
        let footprint = Footprint::of(operation);
        if footprint.kind.effect == Effect::Local {
            return;
        }
        let (kind, own) = (&footprint.kind, self.workloads.entry(workload.into()).or_default());
        let failure = match completion {
            Completion::Fail(reason) | Completion::Info(reason) if !is_service(completion) => Some(reason),
            _ => None,
        };
        if failure.is_none() {
            own.served_ns.insert(kind.clone(), time.end);
        }
        own.succeeded.extend(matches!(completion, Completion::Ok(_)).then(|| kind.clone()));
        for key in footprint.keys() {
            if !own.keys.contains_key(key) {
                own.add(key);
            }
            let entry = own.keys.get_mut(key).expect("it was just added");
            entry.used_ns = time.end;
            let Requests { served, streak } = entry.kinds.entry(kind.clone()).or_default();
            let Some(reason) = failure else {
                *served = Some(served.as_ref().map_or(0, |last| last.start).max(time.start)..time.end);
                let long = streak.take().filter(|streak| streak.misses.len() >= MISSES_MIN);
                self.ended.extend(long.map(|streak| Streak { ended_ns: Some(time.end), ..streak }));
                continue;
            };
            // It has waited at a slow node, while another request got service.
            if served.as_ref().is_some_and(|served| time.start < served.end) {
                continue;
            }
            let streak = streak.get_or_insert_with(|| Streak {
                f: kind.f.to_string(),
                is_read: !kind.effect.writes(),
                key: key.into(),
                served_ns: served.as_ref().map(|served| served.start),
                ..Streak::default()
            });
            streak.got(reason);
            match streak.misses.last_mut() {
                Some(last) if time.start < last.time.start + GRAIN_NS => last.time.end = time.end,
                last => {
                    let since_ns = last.map_or(time.start, |last| last.time.end.min(time.start));
                    // The last operations of a run ask for nothing else when only one key is left.
                    let is_alone = operation.is_final || own.served_ns.get(kind) >= Some(&since_ns);
                    streak.misses.push(Miss { time: time.clone(), is_alone });
                }
            }
        }
    }

    /// These kinds have got service before the account began.
    pub(crate) fn add_kinds(&mut self, workload: &str, kinds: impl Iterator<Item = Kind>) {
        for kind in kinds {
            self.workloads.entry(workload.into()).or_default().served_ns.entry(kind).or_insert(0);
        }
    }

    /// The kinds that have ever got service.
    pub(crate) fn kinds(&self, workload: &str) -> Vec<Kind> {
        self.workloads.get(workload).iter().flat_map(|own| own.served_ns.keys().cloned()).collect()
    }

    /// Each kind whose latest request on any key got no service, with what that request got.
    pub(crate) fn failing_kinds(&self, workload: &str) -> BTreeMap<Kind, String> {
        let Some(own) = self.workloads.get(workload) else { return BTreeMap::new() };
        let failing = own.keys.values().flat_map(|key| &key.kinds).filter_map(|(kind, requests)| {
            let (streak, &served_ns) = requests.streak.as_ref().zip(own.served_ns.get(kind))?;
            (streak.time().end > served_ns).then(|| (kind.clone(), streak.reason.clone()))
        });
        failing.collect()
    }

    pub(crate) fn has_succeeded(&self, workload: &str, kind: &Kind) -> bool {
        self.workloads.get(workload).is_some_and(|own| own.succeeded.contains(kind))
    }

    /// Whether a kind has got service on any key since this time.
    pub(crate) fn has_served_kind(&self, workload: &str, kind: &Kind, since_ns: u64) -> bool {
        self.workloads.get(workload).and_then(|own| own.served_ns.get(kind)) >= Some(&since_ns)
    }

    /// The latest keys whose last request of some kind got no service, and the latest other keys. At most `most` of each.
    pub(crate) fn keys_in_use(&self, workload: &str, most: usize) -> [Vec<String>; 2] {
        let mut keys = Vec::from_iter(self.workloads.get(workload).into_iter().flat_map(|own| &own.keys));
        keys.order_by_key(|(_, key)| Reverse(key.used_ns));
        [true, false].map(|is_failing| {
            let wanted = keys.iter().filter(|(_, key)| key.is_failing() == is_failing);
            wanted.take(most).map(|(name, _)| (*name).clone()).collect()
        })
    }

    /// Whether a request that began at `since_ns` or later has got service.
    pub(crate) fn has_served(&self, place: &Place, kind: &Kind, since_ns: u64) -> bool {
        self.requests(place, kind)
            .and_then(|one| one.served.as_ref())
            .is_some_and(|one| one.start >= since_ns)
    }

    /// The requests since the last one that got service.
    pub(crate) fn streak(&self, place: &Place, kind: &Kind) -> Option<&Streak> {
        self.requests(place, kind)?.streak.as_ref()
    }

    /// All streaks with at least [`MISSES_MIN`] misses.
    pub(crate) fn streaks(&self) -> Vec<Streak> {
        let keys = self.workloads.values().flat_map(|own| own.keys.values());
        let open = keys.flat_map(|key| key.kinds.values()).filter_map(|requests| requests.streak.as_ref());
        self.ended.iter().chain(open.filter(|streak| streak.misses.len() >= MISSES_MIN)).cloned().collect()
    }

    fn requests(&self, (workload, key): &Place, kind: &Kind) -> Option<&Requests> {
        self.workloads.get(workload)?.keys.get(key)?.kinds.get(kind)
    }
}

impl Keys {
    fn add(&mut self, key: &str) {
        if self.keys.len() >= KEYS_MAX {
            let rank = |key: &Key| (key.is_failing(), key.used_ns);
            let mut ranks = Vec::from_iter(self.keys.values().map(rank));
            ranks.sort_unstable();
            self.keys.retain(|_, key| rank(key) > ranks[KEYS_MAX / 2]);
        }
        self.keys.insert(key.into(), Key::default());
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::operation::Unexpected;

    const TENTH: u64 = 100_000_000;

    /// Each letter is a request in its own tenth of a second: `x` and `y` are writes of these keys that get service, and `X` and `Y`
    /// are refused. `c` is a comparison on `x` that does not match.
    fn account(requests: &str) -> Account {
        let mut account = Account::default();
        for (time, letter) in (1..).map(|tenth| tenth * TENTH).zip(requests.chars()) {
            let write = Operation::write(letter.to_ascii_lowercase(), 1);
            let (completion, operation) = match letter {
                'c' => (Unexpected.into(), Operation::cas("x", 1, 2)),
                'x' | 'y' => (write.done(), write),
                _ => (Completion::Fail("503".into()), write),
            };
            account.note("", &operation, &completion, time..time + 1);
        }
        account
    }

    #[test]
    fn a_streak_says_whether_other_keys_got_service_meanwhile() {
        let alone = |requests| {
            let streaks = account(requests).streaks().into_iter();
            Vec::from_iter(streaks.map(|one| one.misses.iter().filter(|miss| miss.is_alone).count()))
        };
        assert_eq!(alone("xXyXyXyXyXyX"), [5]);
        assert_eq!(alone("xyXYXYXYXYXY"), [0, 0]);
        assert_eq!(alone("XXXXxXXXXx"), [0; 0], "each is too short");
        assert_eq!(account("xXXXXXx").streaks()[0].ended_ns, Some(7 * TENTH + 1));
    }

    #[test]
    fn a_streak_keeps_its_latest_different_answers() {
        let mut streak = Streak::default();
        for reason in
            ["timeout", "no leader", "421", "no services at 7", "421", "no services at 8", "421", "421"]
        {
            streak.got(reason);
        }
        assert_eq!(
            (streak.earlier.join("; "), streak.reason),
            ("no leader; no services at 8".into(), "421".into())
        );
    }

    #[test]
    fn the_answer_that_explains_an_outage_is_found_in_any_of_its_streaks() {
        for (each, expected) in [
            // All reads have gone to followers.
            (&["421", "unknown error: no services"][..], &["unknown error: no services"][..]),
            // Timeouts have displaced it in the first streak.
            (
                &["no services,no connection,no reply,421", "no services,421", "no reply,no services"],
                &["no reply", "no services"],
            ),
            (&["no services at 1,421", "unknown error: no services at 2"], &["no services at 1"]),
            (&["no services", "unknown error: no services"], &[]),
        ] {
            let streaks = Vec::from_iter(each.iter().map(|answers| {
                let mut streak = Streak::default();
                answers.split(',').for_each(|answer| streak.got(answer));
                streak
            }));
            assert_eq!(streaks[0].other_answers(&Vec::from_iter(&streaks)), expected, "{each:?}");
        }
    }

    #[test]
    fn a_comparison_that_does_not_match_is_service() {
        let (account, place) = (account("ccccccX"), (String::new(), "x".to_owned()));
        let [cas, write] = ["cas", "write"].map(|f| Kind { f: f.into(), effect: Effect::Write });
        assert!(account.has_served(&place, &cas, 6 * TENTH) && !account.has_served(&place, &cas, 7 * TENTH));
        assert_eq!(account.kinds(""), [cas]);
        assert_eq!(account.streak(&place, &write).map(|streak| &*streak.reason), Some("503"));
    }

    #[test]
    fn a_kind_is_failing_until_it_gets_service_on_any_key() {
        for (requests, expected) in [("xXc", 1), ("xXy", 0), ("xyXYy", 0), ("XY", 0)] {
            assert_eq!(account(requests).failing_kinds("").len(), expected, "{requests}");
        }
    }

    #[test]
    fn a_key_without_service_is_not_forgotten_among_many_others() {
        let mut account = account("xX");
        for number in 0..3 * KEYS_MAX as u64 {
            let write = Operation::write(format!("r{number}"), 1);
            account.note("", &write, &write.done(), 3 * TENTH + number..4 * TENTH + number);
        }
        assert_eq!(account.keys_in_use("", 1), [["x"], ["r12287"]]);
        assert!(account.workloads[""].keys.len() <= KEYS_MAX);
    }
}
