//! Stable sorts whose code exists once.
//!
//! The standard library copies its sort for every type and every closure, and each copy takes long to compile. So use it only for lists
//! of plain numbers and of pairs of them, whose copies exist already. [`SharedSort::order_by_number`] is about as fast. The other methods
//! call the comparison through a pointer, which is slower.

use std::cmp::Ordering;

/// Stable sorting with little generic code.
pub trait SharedSort<T> {
    /// As [`slice::sort_by`].
    fn order_by(&mut self, compare: impl Fn(&T, &T) -> Ordering);

    /// As [`slice::sort_by_cached_key`] with a number as the key. `pair` makes one of two.
    fn order_by_number<K: Into<u64>>(&mut self, key: impl Fn(&T) -> K);

    /// As [`slice::sort`].
    fn order(&mut self)
    where
        T: Ord,
    {
        self.order_by(T::cmp);
    }

    /// As [`slice::sort_by_key`].
    fn order_by_key<K: Ord>(&mut self, key: impl Fn(&T) -> K) {
        self.order_by(|one, other| key(one).cmp(&key(other)));
    }
}

impl<T> SharedSort<T> for [T] {
    fn order_by(&mut self, compare: impl Fn(&T, &T) -> Ordering) {
        let sources = sorted_places(self.len(), &|one, other| compare(&self[one], &self[other]));
        permute(self, sources);
    }

    fn order_by_number<K: Into<u64>>(&mut self, key: impl Fn(&T) -> K) {
        if self.len() > 1 {
            let sources = places_by_number(self.len(), &|place| key(&self[place]).into());
            permute(self, sources);
        }
    }
}

/// A number that is ordered as the pair is.
pub(crate) fn pair(first: u32, second: u32) -> u64 {
    u64::from(first) << 32 | u64::from(second)
}

/// All different items in ascending order, for types that are no plain numbers.
pub(crate) fn ordered<T: Ord>(items: impl IntoIterator<Item = T>) -> Vec<T> {
    let mut items = Vec::from_iter(items);
    items.order();
    items.dedup();
    items
}

/// Collects into a `BTreeMap` or a `BTreeSet`. Their own `collect` contains another copy of the standard sort for each caller.
pub(crate) fn inserted<T, C: Default + Extend<T>>(items: impl IntoIterator<Item = T>) -> C {
    let mut all = C::default();
    all.extend(items);
    all
}

/// Moves the item at `sources[place]` to each place. Without sources, nothing moves.
#[inline(never)]
fn permute<T>(items: &mut [T], mut sources: Vec<usize>) {
    // Each cycle of the permutation is followed once.
    for start in 0..sources.len() {
        let mut place = start;
        while sources[place] != start {
            let source = std::mem::replace(&mut sources[place], place);
            items.swap(place, source);
            place = source;
        }
        sources[place] = place;
    }
}

#[inline(never)]
fn places_by_number(count: usize, key: &dyn Fn(usize) -> u64) -> Vec<usize> {
    let mut keys: Vec<u64> = (0..count).map(key).collect();
    if keys.is_sorted() {
        return Vec::new();
    }
    // Each key gets its place as its lowest bits, so equal keys keep their order.
    let bits = usize::BITS - count.leading_zeros();
    if keys.iter().all(|key| key.leading_zeros() >= bits) {
        keys.iter_mut().zip(0..).for_each(|(key, place)| *key = *key << bits | place);
        keys.sort_unstable();
        return keys.into_iter().map(|key| (key & !(u64::MAX << bits)) as usize).collect();
    }
    let mut long: Vec<u128> =
        keys.into_iter().zip(0..).map(|(key, place)| u128::from(key) << 64 | place).collect();
    long.sort_unstable();
    long.into_iter().map(|key| key as usize).collect()
}

#[inline(never)]
fn sorted_places(count: usize, compare: &dyn Fn(usize, usize) -> Ordering) -> Vec<usize> {
    let mut places: Vec<usize> = (0..count).collect();
    places.sort_by(|&one, &other| compare(one, other));
    places
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn it_agrees_with_the_standard_sort() {
        for length in 0..60_u32 {
            let mut items: Vec<(u32, u32)> =
                (0..length).map(|at| ((at * at + length) * 7919 % 11, at)).collect();
            let mut expected = items.clone();
            expected.sort_by_key(|item| item.0);
            for shift in [0, 56, 60] {
                let mut items = items.clone();
                items.order_by_number(|item| u64::from(item.0) << shift);
                assert_eq!(items, expected);
            }
            items.order_by_key(|item| item.0);
            assert_eq!(items, expected);
        }
    }
}
