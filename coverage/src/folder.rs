//! The sum of a night or of one run on disk, and its reports.
//!
//! ```text
//! coverage/
//!   counts-1-of-4.json    the sum of one shard, so that merging a shard twice does not count it twice
//!   sources.json          the source files, so that the page needs no checkout
//!   index.html lcov.info summary.json
//! ```

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

use rafture_reports::line_coverage::{LineCoverage, PAGE, page};
use rafture_reports::store::replace;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::changes::Changes;
use crate::counts::{Circumstances, Counts, Problem, RunCounts};
use crate::tool::entries;
use crate::{FOLDER, lcov, report, source};

const COUNTS: &str = "counts-";
const SOURCES: &str = "sources.json";
const SUMMARY: &str = "summary.json";

#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct Sources {
    /// By the name of the file.
    pub(crate) texts: BTreeMap<String, String>,
    pub(crate) changes: Option<Changes>,
}

/// The sum of one shard, while its runs are made.
#[derive(Debug)]
pub struct Sum {
    file: PathBuf,
    counts: Counts,
    sources: Sources,
}

impl Sum {
    /// Begins or continues the sum in the folder `owner`. The `trials` had no faults. `shard` is a name such as `1/4`.
    ///
    /// # Errors
    /// If the sum has counts of another build, or cannot be read or written.
    pub fn open(
        owner: &Path,
        shard: &str,
        trials: Vec<RunCounts>,
        changes: Option<Changes>,
    ) -> Result<Sum, String> {
        let file = owner.join(FOLDER).join(format!("{COUNTS}{}.json", shard.replace('/', "-of-")));
        let mut sum = Sum {
            counts: read_or_default(&file)?,
            sources: read_or_default(&file.with_file_name(SOURCES))?,
            file,
        };
        trials.into_iter().try_for_each(|trial| sum.counts.add(Counts::of(trial, None))).map_err(|name| {
            format!(
                "`{}` has counts of another build of {name} (hint: --night NAME starts another night)",
                owner.display()
            )
        })?;
        sum.sources.changes = changes;
        sum.save(true).map(|()| sum)
    }

    /// Adds a run. One of another build only leaves a note.
    ///
    /// # Errors
    /// If the sum cannot be written.
    pub fn add(&mut self, run: RunCounts, circumstances: &Circumstances) -> Result<(), String> {
        if let Err(name) = self.counts.add(Counts::of(run, Some(circumstances))) {
            self.counts.note(Problem::OtherBuild(name));
        }
        self.save(false)
    }

    /// Deletes the sum and the sources. The reports stay.
    pub fn remove(self) {
        // They only cost space.
        let _ = fs::remove_file(self.file.with_file_name(SOURCES)).and_then(|()| fs::remove_file(&self.file));
    }

    fn save(&mut self, has_new_changes: bool) -> Result<(), String> {
        let known = self.sources.texts.len();
        for (name, file) in &self.counts.files {
            self.sources
                .texts
                .entry(name.clone())
                .or_insert_with(|| source::text(&file.path).unwrap_or_default());
        }
        if has_new_changes || self.sources.texts.len() > known {
            write_json(&self.file.with_file_name(SOURCES), &self.sources)?;
        }
        write_json(&self.file, &self.counts)
    }
}

/// The sums of the shards in the folder `owner`, by the names of their files.
fn shards(owner: &Path) -> Result<BTreeMap<String, Counts>, String> {
    let files = entries(&owner.join(FOLDER)).into_iter().filter(|(name, _)| name.starts_with(COUNTS));
    files.map(|(name, file)| Ok((name, read_json(&file)?))).collect()
}

/// Whether the counts of two nights can be added up.
///
/// # Errors
/// If they are of different builds.
pub fn check_merge(from: &Path, to: &Path) -> Result<(), String> {
    let (new, known) = (shards(from)?, shards(to)?);
    let Some(name) = new.values().find_map(|new| known.values().find_map(|known| known.conflict(new))) else {
        return Ok(());
    };
    let (one, other) = (from.display(), to.display());
    Err(format!(
        "`{one}` and `{other}` have counts of different builds of {name} (hint: give all shards the same program)"
    ))
}

/// Copies the counts of a night into another, after [`check_merge`]. Of two sums of one shard, that with more runs stays.
///
/// # Errors
/// If a file cannot be read or written.
pub fn merge(from: &Path, to: &Path) -> Result<(), String> {
    let (new, known) = (shards(from)?, shards(to)?);
    if new.is_empty() {
        return Ok(());
    }
    let [mut sources, own]: [Sources; 2] =
        [read_json(&from.join(FOLDER).join(SOURCES))?, read_or_default(&to.join(FOLDER).join(SOURCES))?];
    sources.texts.extend(own.texts);
    sources.changes = own.changes.or(sources.changes);
    write_json(&to.join(FOLDER).join(SOURCES), &sources)?;
    let mut later =
        new.iter().filter(|(name, new)| known.get(*name).is_none_or(|known| known.runs < new.runs));
    later.try_for_each(|(name, counts)| write_json(&to.join(FOLDER).join(name), counts))
}

/// Writes the page, LCOV and the summary for the counts in the folder `owner`, if it has any. `subject` names the run or the night.
///
/// # Errors
/// If a file cannot be read or written.
pub fn write_reports(owner: &Path, subject: &str) -> Result<Option<LineCoverage>, String> {
    let (shards, folder, mut counts) = (shards(owner)?, owner.join(FOLDER), Counts::default());
    if shards.is_empty() {
        return Ok(None);
    }
    for shard in shards.into_values() {
        counts
            .add(shard)
            .map_err(|name| format!("`{}` has counts of different builds of {name}", folder.display()))?;
    }
    let (summary, details) = report::of(&counts, &read_json(&folder.join(SOURCES))?);
    write(&folder.join("lcov.info"), lcov::text(&counts).as_bytes())?;
    write(&owner.join(PAGE), page(subject, &summary, &details).as_bytes())?;
    write_json(&folder.join(SUMMARY), &summary).map(|()| Some(summary))
}

/// What [`write_reports`] has last returned.
pub fn stored_summary(owner: &Path) -> Option<LineCoverage> {
    read_json(&owner.join(FOLDER).join(SUMMARY)).ok()
}

pub(crate) fn read_json<T: DeserializeOwned>(file: &Path) -> Result<T, String> {
    let read = fs::read(file).and_then(|bytes| Ok(serde_json::from_slice(&bytes)?));
    read.map_err(|error| format!("cannot read `{}`: {error}", file.display()))
}

fn read_or_default<T: DeserializeOwned + Default>(file: &Path) -> Result<T, String> {
    if file.exists() { read_json(file) } else { Ok(T::default()) }
}

pub(crate) fn write_json(file: &Path, value: &impl Serialize) -> Result<(), String> {
    write(
        file,
        &serde_json::to_vec(value).map_err(|error| format!("cannot write `{}`: {error}", file.display()))?,
    )
}

fn write(file: &Path, bytes: &[u8]) -> Result<(), String> {
    replace(file, bytes)
        .map_err(|error| format!("cannot write `{}`: {error} (hint: check the free space)", file.display()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::counts::tests::{run, under};

    fn night(folder: &Path, shard: &str, build: &str, runs: &[&str]) -> Result<(), String> {
        let mut sum = Sum::open(folder, shard, vec![run(build, "x---")], None)?;
        runs.iter().try_for_each(|lines| sum.add(run(build, lines), &under("kill")))
    }

    #[test]
    fn resumed_and_merged_nights_count_each_run_once_and_refuse_another_build() {
        let folder = tempfile::tempdir().expect("a folder");
        let [one, two, other, all] = ["one", "two", "other", "all"].map(|name| folder.path().join(name));
        night(&one, "1/2", "a", &["xx--"])
            .and_then(|()| night(&two, "2/2", "a", &["x-x-"]))
            .expect("two shards");
        merge(&one, &all).expect("a merge");
        night(&one, "1/2", "a", &["x---"]).expect("the same build");
        for shard in [&one, &two, &two] {
            check_merge(shard, &all).and_then(|()| merge(shard, &all)).expect("the same build");
        }
        let summary = write_reports(&all, "").expect("reports").expect("counts");
        assert_eq!([summary.runs, summary.lines, summary.ran, summary.only_under_faults], [3, 4, 3, 2]);
        assert!(night(&one, "1/2", "b", &[]).is_err_and(|error| error.contains("another build of `a`")));
        night(&other, "2/2", "b", &["xxxx"]).expect("a night");
        assert!(check_merge(&other, &all).is_err_and(|error| error.contains("different builds of `a`")));
    }

    #[test]
    fn only_the_digits_of_a_sum_grow_with_its_runs() {
        let folder = tempfile::tempdir().expect("a folder");
        let size = |runs: usize| {
            night(folder.path(), "1/1", "a", &vec!["xxx-"; runs]).expect("a night");
            rafture_reports::store::disk_bytes(folder.path())
                + fs::metadata(folder.path().join("coverage/counts-1-of-1.json")).expect("a file").len()
        };
        assert_eq!(size(10), size(80));
    }
}
