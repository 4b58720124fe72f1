//! Which operations of a run get an image. An image is cheap and its test is not, so a run takes many, and the choice among them comes
//! after the run, when it is known what was rare.
//!
//! The dangerous moment of a snapshot is often an ordinary sync of the log in the middle of it. So an operation soon after a much rarer one
//! belongs to a class of its own. Each class keeps a few images, evenly from the whole run (reservoir sampling).

use std::collections::{BTreeMap, VecDeque};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;

use super::super::catalog::{Catalog, Point};
use super::super::{content, locked};
use super::{Image, Side};

/// An operation is in the shadow of a rare one for so many operations of its node,
const SHADOW: usize = 12;
/// if it is at least this many times as frequent.
const SHADOW_RATIO: u64 = 3;
/// The images of a class. A point that was seen more often than [`FREQUENT`] has many states, and gets more.
const KEPT: usize = 3;
const KEPT_OF_FREQUENT: usize = 8;
const FREQUENT: u64 = 50;
/// The most images of a run.
const IMAGES_MAX: usize = 4000;
/// The disks are frozen for at most this share of the time, apart from bursts of this length, or of twice that for new operations.
const FROZEN_SHARE: f64 = 0.05;
const BURST: Duration = Duration::from_secs(3);
/// An image shows so many operations before its own, and after it.
const AROUND: usize = 8;

/// What makes two images alike.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Class {
    pub(super) point: Point,
    pub(super) side: Side,
    /// The rare operation that came just before.
    pub(super) shadow: Option<Point>,
}

/// The place for an image that is about to be taken.
#[derive(Debug)]
pub(super) struct Place {
    pub(super) class: Class,
    slot: usize,
}

/// Some operations of one node in their order, each with its number.
pub(super) type Operations = Arc<Mutex<Vec<(u64, String)>>>;

#[derive(Debug)]
pub(super) struct Choice {
    /// Each with the number of its operations so far.
    classes: BTreeMap<Class, (u64, Vec<Image>)>,
    count: usize,
    nodes: Vec<Node>,
    /// The time for which the disks may still be frozen, in seconds, and when that was computed.
    credit: (f64, Instant),
    random: ChaCha8Rng,
}

#[derive(Debug, Default)]
struct Node {
    /// The number of its operations so far.
    count: u64,
    /// The last ones, each with its text.
    latest: VecDeque<(Point, String)>,
    /// The lists that wait for its next operations, each with the last number that it needs.
    open: Vec<(u64, Operations)>,
}

impl Choice {
    pub(super) fn new(nodes: usize, seed: u64) -> Choice {
        Choice {
            classes: BTreeMap::new(),
            count: 0,
            nodes: (0..nodes).map(|_| Node::default()).collect(),
            credit: (BURST.as_secs_f64(), Instant::now()),
            random: ChaCha8Rng::seed_from_u64(seed),
        }
    }

    /// Notes an operation that is about to begin. Returns its number, and the places for its images before and after.
    pub(super) fn note(
        &mut self,
        node: usize,
        (point, text): (&Point, String),
        catalog: &Catalog,
    ) -> (u64, [Option<Place>; 2]) {
        let (own, seen) = (&mut self.nodes[node], catalog.seen(point));
        let earlier = own.latest.iter().rev().map(|(other, _)| (catalog.seen(other), other));
        let shadow = earlier
            .min_by_key(|(seen, _)| *seen)
            .filter(|(rare, other)| SHADOW_RATIO * rare <= seen && catalog.has_rare(other))
            .map(|(_, other)| other.clone());
        own.count += 1;
        let number = own.count;
        own.open.retain(|(last, _)| number <= *last);
        own.open.iter().for_each(|(_, list)| locked(list).push((number, text.clone())));
        own.latest.push_back((point.clone(), text));
        own.latest.drain(..own.latest.len().saturating_sub(SHADOW));

        let class = |side, shadow| Class { point: point.clone(), side, shadow };
        let before = self.place(class(Side::Before, None), catalog);
        // The state before an operation is that after the one before it, so one side is enough in a shadow.
        let in_shadow = shadow.and_then(|shadow| self.place(class(Side::After, Some(shadow)), catalog));
        (number, [before, in_shadow.or_else(|| self.place(class(Side::After, None), catalog))])
    }

    fn place(&mut self, class: Class, catalog: &Catalog) -> Option<Place> {
        let now = Instant::now();
        let credit_s = self.credit.0 + FROZEN_SHARE * (now - self.credit.1).as_secs_f64();
        self.credit = (credit_s.min(BURST.as_secs_f64()), now);
        let (seen, images) = self.classes.entry(class.clone()).or_default();
        *seen += 1;
        let kept = if *seen > FREQUENT && class.shadow.is_none() { KEPT_OF_FREQUENT } else { KEPT };
        // Most of the time is left for the first images of each class, and half of the memory.
        let (of_time, share) = match images.len() {
            // On a busy machine, a few restarts use up the time. A snapshot that comes only once must still get its images.
            0 if catalog.seen(class.shadow.as_ref().unwrap_or(&class.point)) <= 1 => (2.0, 1.0),
            0 => (1.0, 1.0),
            1..KEPT => (0.5, 0.5),
            _ => (0.05, 0.5),
        };
        let has_room = self.credit.0 > (1.0 - of_time) * BURST.as_secs_f64()
            && (content::bytes_in_use() as f64) < 0.8 * share * content::BYTES_MAX as f64
            && (self.count as f64) < share * IMAGES_MAX as f64;
        let slot = match images.len() < kept.min(KEPT) {
            true => images.len(),
            false => self.random.random_range(0..*seen) as usize,
        };
        (has_room && slot < kept).then_some(Place { class, slot })
    }

    /// The operations of a node up to now. The next ones are added as they come.
    pub(super) fn operations(&mut self, node: usize) -> Operations {
        let Node { count, latest, open } = &mut self.nodes[node];
        let numbered = (1..=*count).rev().zip(latest.iter().rev()).take(AROUND + 1);
        let mut list = Vec::from_iter(numbered.map(|(number, (_, text))| (number, text.clone())));
        list.reverse();
        let list = Arc::new(Mutex::new(list));
        open.push((*count + AROUND as u64, Arc::clone(&list)));
        list
    }

    /// The disks were frozen for this long.
    pub(super) fn spend(&mut self, time: Duration) {
        self.credit.0 -= time.as_secs_f64();
    }

    pub(super) fn keep(&mut self, Place { class, slot }: Place, image: Image) {
        let (_, images) = self.classes.entry(class).or_default();
        match images.get_mut(slot) {
            Some(old) => *old = image,
            None => {
                images.push(image);
                self.count += 1;
            }
        }
    }

    /// Takes all images out, each with its class.
    pub(super) fn take(&mut self) -> impl Iterator<Item = (Class, Image)> + use<> {
        let all = std::mem::take(&mut self.classes).into_iter();
        all.flat_map(|(class, (_, images))| images.into_iter().map(move |image| (class.clone(), image)))
    }
}

#[cfg(test)]
mod tests {
    use super::super::super::catalog::{Operation, Verb};
    use super::*;

    #[test]
    fn a_frequent_operation_gets_an_image_of_its_own_just_after_a_rare_one() {
        let point =
            |verb| Point { operation: Operation { file: "log".into(), verb, to: None }, follows: None };
        let (sync, rename) = (point(Verb::Sync), point(Verb::Rename));
        let (mut choice, mut catalog) = (Choice::new(1, 1), Catalog::default());
        let mut shadow_of = |point: &Point| {
            catalog.note_seen(point);
            let (_, [_, after]) = choice.note(0, (point, String::new()), &catalog);
            after.and_then(|place| place.class.shadow)
        };
        assert!((0..1000).all(|_| shadow_of(&sync).is_none()));
        assert_eq!(shadow_of(&rename), None);
        assert!((0..SHADOW).all(|_| shadow_of(&sync).as_ref() == Some(&rename)));
        assert_eq!(shadow_of(&sync), None);
    }
}
