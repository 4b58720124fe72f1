//! Values of several sizes. The values of workloads are short numbers, so their writes would seldom span two pages, packets or segments.

use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;

use super::Options;
use crate::operation::{Access, Operation};

/// The name of the option, its values and its summary.
pub(super) const NAME: &str = "value-sizes";
pub(super) const VALUES: [&str; 2] = ["small", "mixed"];
pub(super) const SUMMARY: &str =
    "with `mixed`, a quarter of the written values get a padding of up to 60,000 spaces";

/// A description with this placeholder in the body of a request has the option.
pub(super) const PLACEHOLDER: &str = "{value-padding}";

/// Its values always get the largest padding. No workload has so many keys.
pub(crate) const FILLER_KEY: &str = "k999999999";
/// Some servers refuse more than 64 KiB.
const PADDING_MAX: usize = 60_000;

/// A value of the option.
#[derive(Clone, Copy, Default)]
pub(super) struct ValueSizes {
    is_mixed: bool,
}

impl ValueSizes {
    pub(super) fn of(options: &Options) -> ValueSizes {
        ValueSizes { is_mixed: options.get(NAME).is_some_and(|value| value == VALUES[1]) }
    }

    /// The padding for the first value that an operation writes.
    pub(super) fn padding(self, operation: &Operation) -> String {
        if operation.steps.iter().any(|step| step.key == FILLER_KEY) {
            return " ".repeat(PADDING_MAX);
        }
        let written = operation.steps.iter().find_map(|step| match step.access {
            Access::Write(value) | Access::Insert(value) | Access::Push(value) => Some(value),
            _ => None,
        });
        " ".repeat(written.filter(|_| self.is_mixed).map_or(0, padding_bytes))
    }

    /// The value as a client stores it. JSON allows spaces after a number, so readers need not know the option.
    pub(super) fn padded(self, value: u64, operation: &Operation) -> String {
        format!("{value}{}", self.padding(operation))
    }
}

/// The size follows from the value, so the seed of a run repeats it.
/// Large values are rare, because a night has measured the throughput with small ones.
fn padding_bytes(value: u64) -> usize {
    let mut random = ChaCha8Rng::seed_from_u64(value);
    let most = match random.random_range(0..100) {
        0 => PADDING_MAX,
        1..8 => 9_000,
        8..25 => 1_000,
        _ => 0,
    };
    random.random_range(0..=most)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::node_commands;

    #[test]
    fn mixed_values_have_all_sizes_and_are_read_as_their_numbers() {
        let sizes = |name: &str| {
            Vec::from_iter((0..2000).map(|value| {
                let text = ValueSizes::of(&[(NAME.into(), name.into())].into())
                    .padded(value, &Operation::write("k", value));
                assert_eq!(node_commands::value(text.as_bytes()), value);
                text.len()
            }))
        };
        assert_eq!(sizes("small").into_iter().max(), Some(4));
        let mixed = sizes("mixed");
        assert!(
            [1..5, 513..4096, 4097..16_384, 32_768..60_005]
                .iter()
                .all(|range| mixed.iter().any(|size| range.contains(size)))
        );
        assert!(mixed.iter().sum::<usize>() < 1000 * mixed.len());
    }
}
