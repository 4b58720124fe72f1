//! Selects the operations that a plot of latency over time shows.
//!
//! Operations close to each other in time and latency look like one point. A grid puts them into cells, and the slowest
//! operation of a cell represents the others. The grid gets coarser until the number of points fits the budget.
//! The slowest operations of the whole run are always shown.

use hashbrown::{HashMap, HashSet};

use super::Operation;

/// The first grid: columns over the run, and rows for each doubling of latency.
const COLUMNS: f64 = 1_600.0;
const ROWS_PER_DOUBLING: f64 = 40.0;

const COARSEST: f64 = 1e6;

/// An operation that is drawn.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Point {
    /// Its index among the operations.
    pub(crate) operation: usize,
    /// How many operations it represents, itself included.
    pub(crate) count: u32,
}

/// At most `budget` points and those of `kept` (indexes of operations), in order of invocation.
pub(crate) fn points(operations: &[Operation], end_ns: u64, budget: usize, kept: &[usize]) -> Vec<Point> {
    let completed = |(at, operation): (usize, &Operation)| {
        operation.latency_ns().map(|_| Point { operation: at, count: 1 })
    };
    let mut all = operations.iter().enumerate().filter_map(completed);
    let mut points: Vec<Point> = all.by_ref().take(budget + 1).collect();
    if points.len() > budget {
        points = slowest_per_cell(points.into_iter().chain(all), operations, end_ns, 1.0);
    }
    let mut coarseness = 1.2;
    // At this limit, each kind of operation has a single cell, so no coarser grid helps.
    while points.len() > budget && coarseness < COARSEST {
        points = slowest_per_cell(points.into_iter(), operations, end_ns, coarseness);
        coarseness *= 1.2;
    }
    let drawn: HashSet<usize> = points.iter().map(|point| point.operation).collect();
    let missing = kept.iter().filter(|at| !drawn.contains(*at) && operations[**at].completed_ns().is_some());
    points.extend(missing.map(|&operation| Point { operation, count: 1 }));
    // Operations of an open loop may start in another order than planned.
    points.sort_unstable_by_key(|point| (operations[point.operation].invoked_ns, point.operation));
    points
}

fn slowest_per_cell(
    points: impl Iterator<Item = Point>,
    operations: &[Operation],
    end_ns: u64,
    coarseness: f64,
) -> Vec<Point> {
    let column_ns = end_ns.max(1) as f64 / COLUMNS * coarseness;
    let rows = ROWS_PER_DOUBLING / coarseness;
    let mut place_of_cell = HashMap::new();
    let mut slowest = Vec::<Point>::new();
    for point in points {
        let operation = &operations[point.operation];
        let latency_ns = operation.latency_ns().unwrap_or(0).max(1);
        let row = ((latency_ns as f64).log2() * rows) as u32;
        let cell = ((operation.invoked_ns as f64 / column_ns) as u32, row, operation.outcome, operation.f);
        let place = *place_of_cell.entry(cell).or_insert(slowest.len());
        match slowest.get_mut(place) {
            Some(other) => {
                let is_slower = operations[other.operation].latency_ns() < operation.latency_ns();
                let count = other.count + point.count;
                *other = Point { operation: if is_slower { point } else { *other }.operation, count };
            }
            None => slowest.push(point),
        }
    }
    slowest
}

#[cfg(test)]
mod tests {
    use rand::{RngExt, SeedableRng};
    use rand_chacha::ChaCha8Rng;

    use super::*;
    use crate::measure::Outcome;

    const END_NS: u64 = 30_000_000_000;

    fn operations(count: usize, random: &mut ChaCha8Rng) -> Vec<Operation> {
        // Unordered, like the operations of an open loop that waited for a free client.
        (0..count)
            .map(|_| {
                let invoked_ns = random.random_range(0..END_NS);
                let f = random.random_range(0..2);
                let completed_ns = invoked_ns + 200_000 + random.random_range(0..5_000_000);
                Operation { f, ..Operation::completed(invoked_ns, completed_ns, Outcome::Ok) }
            })
            .collect()
    }

    #[test]
    fn points_fit_the_budget_represent_everything_and_include_all_outliers() {
        for seed in 0..3 {
            let operations = operations(60_000, &mut ChaCha8Rng::seed_from_u64(seed));
            let mut sorted: Vec<usize> = (0..operations.len()).collect();
            sorted.sort_by_key(|&at| (std::cmp::Reverse(operations[at].latency_ns()), at));
            let slowest = &sorted[..50];
            let points = points(&operations, END_NS, 2_000, slowest);
            assert!((1_000..=2_050).contains(&points.len()), "seed {seed}: {} points", points.len());
            let drawn: Vec<usize> = points.iter().map(|point| point.operation).collect();
            assert!(slowest.iter().all(|at| drawn.contains(at)), "seed {seed}");
            assert!(drawn.is_sorted_by_key(|at| operations[*at].invoked_ns), "seed {seed}");
            let counted: u32 = points.iter().map(|point| point.count).sum();
            assert!(counted as usize >= operations.len(), "seed {seed}: {counted}");
        }
    }

    #[test]
    fn a_few_operations_are_all_drawn() {
        let operations = operations(100, &mut ChaCha8Rng::seed_from_u64(1));
        let points = points(&operations, END_NS, 2_000, &[]);
        assert_eq!(points.len(), 100);
        assert!(points.iter().all(|point| point.count == 1));
    }
}
