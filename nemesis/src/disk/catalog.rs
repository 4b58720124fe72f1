//! The crash points of a cluster: how often each was seen and hit, and which one a fault takes next.
//!
//! Nobody knows which operation comes next, so a fault cannot choose among points. It decides for each one that comes, and takes more of
//! them the longer it has waited. A rare point that was never tried is taken at once. A frequent one is the last resort.

use std::collections::BTreeMap;
use std::fmt;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::patterns::Patterns;

/// A point is rare if the most frequent one was seen this many times as often,
const RARE_RATIO: u64 = 10;
/// or if it was not seen more often than this.
const RARE_SEEN_MAX: u64 = 10;
/// Waits are counted in such parts of the duration of a fault. No point needs more than six of them.
const PARTS: u32 = 8;

/// An operation of a node on its data folder, at which a fault can end the node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct CrashPoint {
    /// Its kind and the pattern of its file: `sync snap/*.tmp`.
    pub operation: String,
    /// The operation before it. `None` if it was the first since the node or the run started.
    pub follows: Option<String>,
    /// How often any node carried it out, or was about to.
    pub seen: u64,
    /// Whether it was rare, so that faults preferred it.
    pub rare: bool,
    /// How often a node was ended just before it.
    pub hit_before: u64,
    /// How often a node was ended just after it.
    pub hit_after: u64,
}

/// The kind of an operation.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Verb {
    Create,
    Allocate,
    Write,
    Truncate,
    Sync,
    Rename,
    Remove,
    SyncFolder,
}

/// An operation, with patterns in place of its files.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Operation {
    pub(super) file: String,
    pub(super) verb: Verb,
    /// The new name of a rename.
    pub(super) to: Option<String>,
}

/// The name of a crash point.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Point {
    pub(super) operation: Operation,
    pub(super) follows: Option<Operation>,
}

/// What a fault does at a point.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Attempt {
    Before,
    After,
    Hang,
}

/// How long a fault has waited for a point, and how long it lasts.
#[derive(Debug, Clone, Copy)]
pub(super) struct Wait {
    pub(super) waited: Duration,
    pub(super) lasts: Duration,
}

/// All nodes share one catalog, because they run the same program.
#[derive(Debug, Default)]
pub(super) struct Catalog {
    pub(super) patterns: Patterns,
    points: BTreeMap<Point, Counts>,
    /// How often the most frequent point was seen.
    seen_max: u64,
}

#[derive(Debug, Clone, Copy, Default)]
struct Counts {
    seen: u64,
    /// For each kind of [`Attempt`].
    tries: [u64; 3],
}

impl Catalog {
    pub(super) fn note_seen(&mut self, point: &Point) {
        let counts = self.points.entry(point.clone()).or_default();
        counts.seen += 1;
        self.seen_max = self.seen_max.max(counts.seen);
    }

    pub(super) fn note_tried(&mut self, point: &Point, attempt: Attempt) {
        self.points.entry(point.clone()).or_default().tries[attempt as usize] += 1;
    }

    /// The first of these attempts that was tried least, if a fault has waited long enough for it.
    pub(super) fn choose(&self, point: &Point, attempts: &[Attempt], wait: Wait) -> Option<Attempt> {
        let counts = self.points.get(point)?;
        let attempt = *attempts.iter().min_by_key(|&&attempt| counts.tries[attempt as usize])?;
        // The logarithm, so that a long run still finds points that it may take.
        let order = u64::BITS - counts.tries[attempt as usize].leading_zeros();
        let parts = match (self.is_rare(counts), order.min(2)) {
            (true, 0) => 0,
            // Longer than a start usually takes. Otherwise its first points would be taken again and again, and never the later ones.
            (true, order) => 2 + order,
            (false, order) => 4 + order,
        };
        (wait.waited >= wait.lasts * parts / PARTS).then_some(attempt)
    }

    /// All points, in the order of their files.
    pub(super) fn list(&self) -> Vec<CrashPoint> {
        let listed = |(point, counts): (&Point, &Counts)| CrashPoint {
            operation: point.operation.to_string(),
            follows: point.follows.as_ref().map(Operation::to_string),
            seen: counts.seen,
            rare: self.is_rare(counts),
            hit_before: counts.tries[Attempt::Before as usize],
            hit_after: counts.tries[Attempt::After as usize],
        };
        self.points.iter().map(listed).collect()
    }

    pub(super) fn seen(&self, point: &Point) -> u64 {
        self.points.get(point).map_or(0, |counts| counts.seen)
    }

    pub(super) fn has_rare(&self, point: &Point) -> bool {
        self.points.get(point).is_some_and(|counts| self.is_rare(counts))
    }

    fn is_rare(&self, counts: &Counts) -> bool {
        counts.seen <= RARE_SEEN_MAX.max(self.seen_max / RARE_RATIO)
    }
}

impl fmt::Display for Operation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let verb = match self.verb {
            Verb::Create => "create",
            Verb::Allocate => "allocate",
            Verb::Write => "write",
            Verb::Truncate => "truncate",
            Verb::Sync => "sync",
            Verb::Rename => "rename",
            Verb::Remove => "remove",
            Verb::SyncFolder => "sync folder",
        };
        write!(f, "{verb} {}", self.file)?;
        self.to.iter().try_for_each(|to| write!(f, " to {to}"))
    }
}

impl fmt::Display for Point {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.follows {
            Some(follows) => write!(f, "`{}` (follows `{follows}`)", self.operation),
            None => write!(f, "the first `{}`", self.operation),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::Attempt::{After, Before};
    use super::*;

    #[test]
    fn rare_points_come_before_frequent_ones_and_the_least_tried_first() {
        let point =
            |verb| Point { operation: Operation { file: "log".into(), verb, to: None }, follows: None };
        let (write, rename, mut catalog) = (point(Verb::Write), point(Verb::Rename), Catalog::default());
        (0..1000).for_each(|_| catalog.note_seen(&write));
        (0..20).for_each(|_| catalog.note_seen(&rename));
        // The second of a fault of 8 s from which on it takes the point, and how.
        let taken = |catalog: &Catalog, point| {
            (0..8).find_map(|second| {
                let wait = Wait { waited: Duration::from_secs(second), lasts: Duration::from_secs(8) };
                Some((second, catalog.choose(point, &[Before, After], wait)?))
            })
        };
        assert_eq!(
            [taken(&catalog, &rename), taken(&catalog, &write)],
            [Some((0, Before)), Some((4, Before))]
        );
        catalog.note_tried(&rename, Before);
        assert_eq!(taken(&catalog, &rename), Some((0, After)));
        catalog.note_tried(&rename, After);
        assert_eq!(taken(&catalog, &rename), Some((3, Before)));
        for attempt in [Before, After].repeat(500) {
            catalog.note_tried(&write, attempt);
        }
        assert_eq!(taken(&catalog, &write), Some((6, Before)), "every fault finds a point");
    }
}
