//! The formula of the Raft dissertation for split votes (Ongaro 2014, section 9.3). It assumes equal message delays, disks that take no time, and
//! logs of equal length.

/// The probability that no candidate wins the first election. Of `nodes` nodes, `live` are left. They choose their timeouts from the same range, and
/// a message takes `latency` of its width, less than 1.
///
/// The first candidate gets the votes of all nodes that do not time out within one message delay after it.
pub fn split_vote_share(nodes: u32, live: u32, latency: f64) -> f64 {
    // The vote is split if at least this many nodes time out too early.
    let needed = live + 1 - (nodes / 2 + 1);
    (needed..=live)
        .map(|k| binomial(live, k) * latency.powi(k as i32) * (1.0 - latency).powi((live - k) as i32))
        .sum()
}

fn binomial(n: u32, k: u32) -> f64 {
    (1..=k).map(|i| f64::from(n - k + i) / f64::from(i)).product()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// For five nodes, four of them live, and for nine nodes, five of them live.
    #[test]
    fn the_values_are_those_in_the_dissertation() {
        for (latency, percent) in [(0.01, 0.06), (0.1, 5.2), (0.2, 18.1)] {
            let share = 100.0 * split_vote_share(5, 4, latency);
            assert!((share - percent).abs() < 0.05, "{latency}: {share}");
        }
        assert!((100.0 * split_vote_share(9, 5, 0.2) - 67.2).abs() < 0.05);
    }
}
