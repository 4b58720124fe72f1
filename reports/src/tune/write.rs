//! Writes all files of a tuning.
//!
//! All contents are ready before the first file is written. Each file is replaced atomically, and `report.html` comes last: if it exists, the
//! other files exist too.

use std::io::{self, Write};
use std::path::Path;

use flate2::Compression;
use flate2::write::GzEncoder;

use super::{Source, Timing, Trial, Tuning, markdown, page, plot, trials};
use crate::store::{RunFolder, StoreError};
use crate::write::ReportError;

/// The file with the record.
pub(crate) const RECORD: &str = "tune.json";
const SIMULATED: &str = "simulated.csv.gz";

/// Writes `tune.json`, `trials.csv` and `trials.jsonl` (real trials), `simulated.csv.gz` (simulated ones), `plots/`, `summary.md` and
/// `report.html` into a folder, which is created if necessary.
///
/// # Errors
/// When a file cannot be written, or a plot cannot be drawn.
pub fn write(folder: &Path, tuning: &Tuning, all: &[Trial]) -> Result<(), ReportError> {
    let folder = RunFolder::at(folder.to_path_buf());
    let plots = plot::draw(tuning, all)?;
    let has_simulated = all.iter().any(|trial| trial.source == Source::Simulated);
    let report = page::html(tuning, &plots, has_simulated);
    write_data(&folder, tuning, all)?;
    crate::plot::write(&folder, &plots, &plot::NAMES)?;
    folder.write_atomic("summary.md", markdown::summary(tuning).as_bytes())?;
    folder.write_atomic("report.html", report.as_bytes())?;
    Ok(())
}

/// Writes the record and all trials.
fn write_data(folder: &RunFolder, tuning: &Tuning, all: &[Trial]) -> Result<(), StoreError> {
    let timings = &Vec::from_iter(tuning.settings.iter().map(|setting| setting.timing));
    folder.write_atomic(RECORD, format!("{:#}\n", serde_json::json!(tuning)).as_bytes())?;
    folder.write_atomic("trials.csv", &made(|out| trials::csv(out, timings, all, Source::Real)))?;
    folder.write_atomic("trials.jsonl", &made(|out| trials::json_lines(out, all, Source::Real)))?;
    if all.iter().any(|trial| trial.source == Source::Simulated) {
        folder.write_atomic(SIMULATED, &made(|out| compressed(out, timings, all)))
    } else {
        folder.remove(SIMULATED)
    }
}

fn made(make: impl FnOnce(&mut Vec<u8>) -> io::Result<()>) -> Vec<u8> {
    let mut bytes = Vec::new();
    make(&mut bytes).expect("writing to memory cannot fail");
    bytes
}

fn compressed(out: &mut Vec<u8>, timings: &[Timing], all: &[Trial]) -> io::Result<()> {
    // A call of the encoder is expensive and a row is short, so rows are buffered.
    let mut buffer = io::BufWriter::with_capacity(1 << 16, GzEncoder::new(out, Compression::fast()));
    trials::csv(&mut buffer, timings, all, Source::Simulated)?;
    buffer.flush()?;
    buffer.into_inner().map_err(io::IntoInnerError::into_error)?.finish()?;
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;
    use std::fs;
    use std::io::Read;

    use super::super::sample;
    use super::*;

    fn written(tuning: &Tuning, trials: &[Trial]) -> tempfile::TempDir {
        let folder = tempfile::tempdir().expect("a folder");
        write(folder.path(), tuning, trials).expect("written");
        folder
    }

    fn read(folder: &tempfile::TempDir, file: &str) -> String {
        fs::read_to_string(folder.path().join(file)).expect(file)
    }

    fn both(tuning: &Tuning) -> Vec<Trial> {
        Source::ALL.map(|source| sample::trials(tuning, source)).concat()
    }

    /// The outages in a CSV file, by setting and failure.
    fn outages(csv: &str) -> BTreeMap<(String, String), Vec<f64>> {
        let mut writes: BTreeMap<(String, String), Vec<f64>> = BTreeMap::new();
        for line in csv.lines().skip(1) {
            let cells: Vec<&str> = line.split(',').collect();
            let key = (cells[0].to_owned(), cells[5].to_owned());
            writes.entry(key).or_default().extend(cells[9].parse::<f64>());
        }
        writes
    }

    #[test]
    fn the_record_and_every_trial_come_back() {
        let tuning = sample::tuning(3);
        let trials = both(&tuning);
        let folder = written(&tuning, &trials);
        let record: Tuning = serde_json::from_str(&read(&folder, RECORD)).expect("a record");
        assert_eq!(record, tuning);
        let mut zipped = String::new();
        let file = fs::File::open(folder.path().join(SIMULATED)).expect("simulated trials");
        flate2::read::GzDecoder::new(file).read_to_string(&mut zipped).expect("gzip");
        for (text, source) in [(read(&folder, "trials.csv"), Source::Real), (zipped, Source::Simulated)] {
            let of_source = trials.iter().filter(|trial| trial.source == source);
            assert_eq!(text.lines().count() - 1, of_source.count());
            let table = outages(&text);
            for (index, setting) in tuning.settings.iter().enumerate() {
                for (failure, elections) in setting.elections(source) {
                    let writes = table[&(index.to_string(), failure.name().to_owned())].clone();
                    let read = super::super::Spread::of(writes).expect("some writes");
                    let kept = elections.write.as_ref().expect("a spread");
                    assert!((read.p50 - kept.p50).abs() < 1e-3, "{index} {failure:?}: {read:?} {kept:?}");
                }
            }
        }
        for plot in plot::NAMES {
            assert!(folder.path().join(format!("plots/{plot}.png")).is_file(), "{plot}");
            assert!(read(&folder, &format!("plots/{plot}.svg")).contains("<svg"), "{plot}");
        }
    }

    #[test]
    fn one_record_is_written_to_the_same_bytes() {
        let tuning = sample::tuning(2);
        let trials = both(&tuning);
        let [one, other] = [(); 2].map(|()| written(&tuning, &trials));
        for file in
            ["report.html", "summary.md", "trials.csv", "plots/write.svg", "plots/write.png", SIMULATED]
        {
            let bytes = |folder: &tempfile::TempDir| fs::read(folder.path().join(file)).expect(file);
            assert!(bytes(&one) == bytes(&other), "{file} differs");
        }
    }

    #[test]
    fn outdated_plots_are_removed_and_other_files_stay() {
        let tuning = sample::tuning(2);
        let folder = written(&tuning, &both(&tuning));
        fs::write(folder.path().join("plots/mine.png"), "mine").expect("a file");
        let bare = sample::bare();
        write(folder.path(), &bare, &[]).expect("written again");
        let left: Vec<String> = fs::read_dir(folder.path().join("plots"))
            .expect("a folder")
            .map(|entry| entry.expect("an entry").file_name().to_string_lossy().into_owned())
            .collect();
        assert_eq!(left, ["mine.png"]);
        assert!(!folder.path().join(SIMULATED).exists());
    }

    /// Only simulated, only real, and no finished trial: all files are written, without empty columns.
    #[test]
    fn missing_results_do_not_stop_the_rest() {
        let full = sample::tuning(2);
        for missing in [Source::Real, Source::Simulated] {
            let mut tuning = full.clone();
            for setting in &mut tuning.settings {
                match missing {
                    Source::Real => setting.real.clear(),
                    Source::Simulated => setting.simulated.clear(),
                }
            }
            let folder = written(&tuning, &both(&tuning));
            let page = read(&folder, "report.html");
            assert!(!page.contains(&format!("{} outage, median", missing.name())), "{missing:?}");
            assert!(
                page.contains("outage, median") && page.contains("Time until a write succeeds"),
                "{missing:?}"
            );
            assert_eq!(folder.path().join(SIMULATED).exists(), missing == Source::Real);
        }
        let mut never = full;
        for setting in &mut never.settings {
            for elections in setting.real.values_mut().chain(setting.simulated.values_mut()) {
                (elections.detected, elections.heartbeat, elections.write) = (None, None, None);
            }
            setting.steady.clear();
        }
        never.recommendation = None;
        let folder = written(&never, &[]);
        let page = read(&folder, "report.html");
        assert!(page.contains("<h1>No recommendation") && page.contains("All settings"), "{page}");
        assert_eq!(read(&folder, "trials.csv"), trials::HEADER);
    }

    #[test]
    fn an_error_is_one_line() {
        let folder = tempfile::tempdir().expect("a folder");
        fs::write(folder.path().join("file"), "").expect("a file");
        let error =
            write(&folder.path().join("file"), &sample::bare(), &[]).expect_err("a file is not a folder");
        let error = error.to_string();
        assert!(error.starts_with("cannot write `") && !error.contains('\n'), "{error}");
    }
}
