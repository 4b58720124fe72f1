//! The layout of a counterexample, for drawings in which only the order of the events matters.

use std::collections::BTreeMap;

use rafture_checker::counterexample::ShownOperation;
use rafture_checker::history::ProcessName;

/// Each invocation and each completion has a column of its own, regardless of the time between them.
pub(crate) struct EventOrder {
    /// The time of each column, in nanoseconds since the start of the run.
    pub(crate) times_ns: Vec<u64>,
    /// The columns of each operation's invocation and completion. An operation with unknown outcome ends after all columns.
    pub(crate) spans: Vec<(usize, usize)>,
    /// Whether the history has no times. Then the positions of the events, from 1, stand for their times.
    pub(crate) is_untimed: bool,
    decimals: usize,
}

impl EventOrder {
    pub(crate) fn of(operations: &[ShownOperation]) -> EventOrder {
        let mut events: Vec<(u64, bool, usize)> = Vec::new();
        for (at, operation) in operations.iter().enumerate() {
            events.push((operation.invoked_ns, false, at));
            events.extend(operation.completed_ns.map(|time_ns| (time_ns, true, at)));
        }
        events.sort_unstable();
        let mut spans = vec![(0, events.len()); operations.len()];
        for (column, &(_, is_completion, at)) in events.iter().enumerate() {
            match is_completion {
                true => spans[at].1 = column,
                false => spans[at].0 = column,
            }
        }
        let times_ns: Vec<u64> = events.into_iter().map(|(time_ns, ..)| time_ns).collect();
        let is_untimed = operations.iter().any(|operation| operation.is_untimed);
        EventOrder { decimals: decimals(&times_ns), times_ns, spans, is_untimed }
    }

    /// The time of a column in seconds, with enough decimals that no two times look the same. Without times, the position of the event.
    pub(crate) fn time(&self, column: usize) -> String {
        if self.is_untimed {
            return self.times_ns[column].to_string();
        }
        let (seconds, rest) = (self.times_ns[column] / 1_000_000_000, self.times_ns[column] % 1_000_000_000);
        let decimals = self.decimals;
        format!("{seconds}.{:0decimals$} s", rest / unit_ns(decimals))
    }
}

/// The decimals of seconds that distinguish these ascending times. With nine, they always differ.
fn decimals(times_ns: &[u64]) -> usize {
    let differ = |decimals: &usize| {
        let unit_ns = unit_ns(*decimals);
        times_ns.windows(2).all(|pair| pair[0] == pair[1] || pair[0] / unit_ns != pair[1] / unit_ns)
    };
    (3..9).find(differ).unwrap_or(9)
}

/// Times are cut and not rounded, as in the sentence of a violation.
fn unit_ns(decimals: usize) -> u64 {
    10u64.pow(9 - decimals as u32)
}

/// The label of a bar: `client 3: write 4`. A question mark stands for an unknown outcome.
pub(crate) fn label(operation: &ShownOperation) -> String {
    let unknown = if operation.completed_ns.is_none() { " ?" } else { "" };
    format!("{}: {}{unknown}", operation.process.client(), operation.label)
}

/// Puts the operations into rows. Each process has one row, or several if its operations overlap in `extents`.
///
/// Returns the row of each operation, and the process of each row.
pub(crate) fn rows<T: PartialOrd + Copy>(
    operations: &[ShownOperation],
    extents: &[(T, T)],
) -> (Vec<usize>, Vec<ProcessName>) {
    let mut by_process: BTreeMap<&ProcessName, Vec<usize>> = BTreeMap::new();
    for (at, operation) in operations.iter().enumerate() {
        by_process.entry(&operation.process).or_default().push(at);
    }
    let (mut rows, mut processes) = (vec![0; operations.len()], Vec::new());
    for (process, mut own) in by_process {
        own.sort_by_key(|&at| operations[at].invoked_ns);
        let first = processes.len();
        let mut free_from: Vec<T> = Vec::new();
        for at in own {
            let (from, until) = extents[at];
            let row = free_from.iter().position(|&free| free <= from).unwrap_or(free_from.len());
            if row == free_from.len() {
                free_from.push(until);
                processes.push(process.clone());
            }
            free_from[row] = until;
            rows[at] = first + row;
        }
    }
    (rows, processes)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn two_times_never_look_the_same() {
        let shown = |times_ns: &[u64]| {
            let times_ns = times_ns.to_vec();
            let order =
                EventOrder { decimals: decimals(&times_ns), times_ns, spans: Vec::new(), is_untimed: false };
            (0..order.times_ns.len()).map(|column| order.time(column)).collect::<Vec<String>>()
        };
        assert_eq!(shown(&[498_000_000, 779_000_000]), ["0.498 s", "0.779 s"]);
        assert_eq!(shown(&[498_000_000, 779_106_117, 779_390_941]), ["0.4980 s", "0.7791 s", "0.7793 s"]);
        assert_eq!(shown(&[1, 2, 2]), ["0.000000001 s", "0.000000002 s", "0.000000002 s"]);
    }
}
