//! How long a disk sync takes: on the disk of this machine, or as given with `--sync`. Real nodes get slower disks through FUSE.

use std::fs::File;
use std::io::{self, Write};
use std::path::Path;
use std::time::{Duration, Instant};

use rafture_nemesis::disk::DiskCondition;
use rafture_nemesis::duration::Span;
use rafture_simulated_node::elections::{Delay, Distribution};

use crate::error::Error;

const SYNCS: usize = 50;
/// Bytes of each write, as many as a vote or a few entries need.
const BYTES: usize = 4096;
/// A measured sync that takes longer than this hangs.
const HANG_NS: f64 = 50e6;

/// The duration of a sync.
#[derive(Debug, Clone, Copy)]
pub(super) struct Syncs {
    /// On the disks that the user asked about.
    pub(super) wanted: Delay,
    /// On the disk of this machine.
    here: Delay,
    /// The mean of the measured syncs that hang, and of how many syncs one does.
    stalls: Option<(Duration, u32)>,
}

impl Syncs {
    /// Measures the disk of a folder. `asked` has `--sync` and `--sync-jitter`. Jitter alone is added to the fastest syncs of this disk.
    pub(super) fn measure(folder: &Path, asked: [Option<Span>; 2]) -> Result<Syncs, Error> {
        let here = measure(folder).map_err(|error| {
            Error::Cluster(format!(
                "cannot measure the disk at `{}`: {error} (hint: another --store)",
                folder.display()
            ))
        })?;
        let wanted = match asked.map(|span| span.map(|span| span.0.as_nanos() as u64)) {
            [None, None] => here,
            [base, tail] => Delay { base_ns: base.unwrap_or(here.base_ns), tail_ns: tail.unwrap_or(0) },
        };
        Ok(Syncs { wanted, here, stalls: None })
    }

    /// Disks like those that were measured: the median sync, and some that hang for their mean time. Each measured duration has `each`
    /// syncs.
    pub(super) fn like(self, measured: &Distribution, each: f64) -> Syncs {
        let median = measured.exceeded_by(0.5);
        let share = measured.share_above(HANG_NS.max(10.0 * median));
        let parts =
            (0..100).map(|part| measured.exceeded_by(share * (f64::from(part) + 0.5) / 100.0) / 100.0);
        let stalls = (share > 0.0).then(|| {
            (Duration::from_nanos(parts.sum::<f64>() as u64), (each / share).round().min(1e9) as u32)
        });
        Syncs { wanted: Delay { base_ns: (median / each) as u64, tail_ns: 0 }, stalls, ..self }
    }

    /// What simulated disks must add; `None` if the disk of this machine is wanted.
    pub(super) fn disk_condition(&self) -> Option<DiskCondition> {
        let base_ns = self.wanted.base_ns.saturating_sub(self.here.mean_ns());
        let (stall, stall_in) = self.stalls.unwrap_or_default();
        (self.wanted != self.here).then(|| DiskCondition {
            stall,
            stall_in,
            ..slower_disk(Delay { base_ns, ..self.wanted })
        })
    }

    /// A warning if the disk of this machine is slower than the wanted one.
    pub(super) fn warning(&self) -> Option<String> {
        let (wanted, here) = (self.wanted.mean_ns(), self.here.mean_ns());
        (wanted < here).then(|| {
            format!(
                "real nodes have slower disks than those that were asked for: a sync takes {:.2} ms on this machine",
                here as f64 / 1e6
            )
        })
    }
}

/// `syncs of 0.35 ms`.
pub fn description(sync: Delay) -> String {
    format!("syncs of {:.2} ms", sync.mean_ns() as f64 / 1e6)
}

/// A simulated disk that adds this delay to each sync.
pub fn slower_disk(more: Delay) -> DiskCondition {
    let [slow_sync, uneven_sync] = [more.base_ns, more.tail_ns].map(Duration::from_nanos);
    DiskCondition { slow_sync, uneven_sync, ..DiskCondition::default() }
}

/// Writes and syncs a temporary file several times.
fn measure(folder: &Path) -> io::Result<Delay> {
    let mut file = tempfile::tempfile_in(folder)?;
    let mut times = Vec::with_capacity(SYNCS);
    for _ in 0..SYNCS {
        times.push(sync(&mut file)?);
    }
    times.sort_unstable();
    let base_ns = times[SYNCS / 20];
    // The slowest tenth is not typical.
    let usual = &times[..SYNCS * 9 / 10];
    let mean = usual.iter().sum::<u64>() / usual.len() as u64;
    Ok(Delay { base_ns, tail_ns: mean.saturating_sub(base_ns) })
}

fn sync(file: &mut File) -> io::Result<u64> {
    let began = Instant::now();
    file.write_all(&[7; BYTES])?;
    file.sync_data()?;
    Ok(began.elapsed().as_nanos() as u64)
}
