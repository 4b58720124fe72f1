//! Reads history files, plain or packed.
//!
//! One thread reads and unpacks a long file while another parses it, piece by piece. So neither waits for the other, and the text is
//! never in memory as a whole. A limit holds for the memory of the parsed history.

#[cfg(test)]
mod tests;
pub mod unpack;

use std::io;
use std::path::{Path, PathBuf};
use std::sync::mpsc::sync_channel;
use std::thread::Scope;

use nix::sys::resource::{Resource, getrlimit};
use rafture_checker::ParseError;
use rafture_checker::history::{Format, ParsedHistory, Reader};

use crate::error::{Error, shown};
use unpack::{PIECE_BYTES, Pieces};

/// How many pieces may wait for the parser.
const PIECES_WAITING: usize = 4;

/// The files of one client in a report of etcd's robustness tests.
const REPORT_FILES: [&str; 2] = ["operations.json", "watch.json"];

/// The histories that the folder of a run can have, the most complete first. Jepsen and Maelstrom write all but the first. If a test
/// is killed, the last part of its history is missing in `test.jepsen`.
const RUN_FILES: [&str; 5] = ["history.jsonl", "history.edn", "history.txt", "jepsen.log", "test.jepsen"];

/// What the name of a file ends with if it is plain, or packed.
const PACKED: [&str; 3] = ["", ".gz", ".zst"];

/// Limits for reading a history.
#[derive(Clone, Copy)]
pub struct ReadingLimits<'a> {
    /// Memory of the parsed history.
    pub memory_bytes: usize,
    /// Called after every piece with the number of operations so far. Reading stops when it returns false.
    pub may_continue: &'a dyn Fn(usize) -> bool,
}

/// Why a file was not read completely.
pub struct Stopped {
    /// Which limit was reached, how much was read, and a hint, in one line.
    pub reason: String,
    pub operations: usize,
}

/// Reads a history. Without a format, it is detected. A folder is a run, a report of etcd's robustness tests, or has one
/// file for each client. `-` is standard input. With
/// [`Reader::keeping_events`] as the `reader`, all events are kept as they were recorded.
pub fn read(
    file: &Path,
    format: Option<Format>,
    reader: impl Fn(Option<Format>) -> Reader,
) -> Result<ParsedHistory, Error> {
    let limits = ReadingLimits { memory_bytes: within_process_limits(4 << 30), may_continue: &|_| true };
    let read = read_within(file, format, &limits, reader)?;
    read.map_err(|stopped| Error::Argument(format!("{}: {}", shown(file), stopped.reason)))
}

/// Reads a history, unless that exceeds the limits. Without a format, it is detected.
pub fn read_within(
    file: &Path,
    format: Option<Format>,
    limits: &ReadingLimits<'_>,
    reader: impl Fn(Option<Format>) -> Reader,
) -> Result<Result<ParsedHistory, Stopped>, Error> {
    let mut notices = Vec::new();
    let of_run = history_of_run(file);
    if let Some(history) = &of_run {
        notices.push(format!("reading `{}`", shown(history)));
    }
    let file = of_run.as_deref().unwrap_or(file);
    let report = report_of(file, format)
        .map(|folder| report_files(&folder).map(|files| (folder, files)))
        .transpose()?;
    let (files, is_report) = match report {
        Some((folder, files)) if !files.is_empty() => {
            if folder != file {
                notices.push(format!("this is one client of a report; reading all of `{}`", shown(&folder)));
            }
            (files, true)
        }
        _ if file.is_dir() => (client_files(file)?, false),
        _ => (vec![file.to_owned()], false),
    };
    let is_merged = !is_report && files.len() > 1;
    if is_merged {
        notices.push(format!("its {} files are one history, merged by time", files.len()));
    }
    let mut reader = reader(if is_report { Some(Format::EtcdReport) } else { format });
    let mut read_bytes = 0;
    for (number, file) in files.iter().enumerate() {
        let previous = invalid(&files[number.saturating_sub(1)]);
        if is_merged {
            reader
                .begin_client(&file.file_prefix().unwrap_or_default().to_string_lossy())
                .map_err(previous)?;
        } else if number > 0 {
            reader.begin_file().map_err(previous)?;
        }
        let source = unpack::open(file).map_err(unreadable(file))?;
        let exceeded = std::thread::scope(|scope| -> Result<Option<&str>, Error> {
            for piece in read_ahead(source, scope) {
                let piece = piece.map_err(unreadable(file))?;
                read_bytes += piece.len();
                reader.feed(&piece).map_err(invalid(file))?;
                if reader.memory_bytes() > limits.memory_bytes {
                    return Ok(Some("memory"));
                }
                if !(limits.may_continue)(reader.operations()) {
                    return Ok(Some("time"));
                }
            }
            Ok(None)
        })?;
        if let Some(limit) = exceeded {
            let operations = reader.operations();
            let gigabytes = read_bytes as f64 / 1e9;
            let is_lowered =
                limit == "memory" && within_process_limits(limits.memory_bytes + 1) <= limits.memory_bytes;
            let higher = if is_lowered { "ulimit".to_owned() } else { format!("--{limit}-limit") };
            let reason = format!(
                "the {limit} limit was reached while reading; {operations} operations in {gigabytes:.2} GB of text had been read \
                 (hint: a higher `{higher}`, or check a part: `rafture history cut --key`)"
            );
            return Ok(Err(Stopped { reason, operations }));
        }
    }
    let name = if is_report || is_merged { file } else { &files[0] };
    let mut recorded = reader.finish().map_err(invalid(name))?;
    recorded.notices.splice(0..0, notices);
    Ok(Ok(recorded))
}

/// The same pieces. From the first full one on, a thread reads them ahead. For a short file, that would cost more than it saves.
fn read_ahead<'s>(mut source: Pieces, scope: &'s Scope<'s, '_>) -> Pieces {
    let (mut first, mut bytes) = (Vec::new(), 0);
    while bytes < PIECE_BYTES {
        match source.next() {
            Some(Ok(piece)) => {
                bytes += piece.len();
                first.push(Ok(piece));
            }
            end => return Box::new(first.into_iter().chain(end)),
        }
    }
    let (sender, rest) = sync_channel(PIECES_WAITING);
    // It ends with the receiver, which ends at the first error.
    scope.spawn(move || source.try_for_each(|piece| sender.send(piece)));
    Box::new(first.into_iter().chain(rest))
}

fn invalid(file: &Path) -> impl Fn(ParseError) -> Error {
    |error| Error::InvalidFile(file.to_owned(), error.into())
}

fn unreadable(file: &Path) -> impl Fn(io::Error) -> Error {
    |source| {
        // Some errors have a better hint of their own.
        let hint = if source.to_string().contains("(hint: ") { "" } else { " (hint: give a history file)" };
        Error::UnreadableFile(file.to_owned(), source, hint)
    }
}

/// The history of the run whose folder this is. In a store of Jepsen, `latest` is the last run.
pub fn history_of_run(folder: &Path) -> Option<PathBuf> {
    if !folder.is_dir() {
        return None;
    }
    let folders = [folder.to_owned(), folder.join("latest")];
    let names: Vec<String> =
        RUN_FILES.iter().flat_map(|name| PACKED.map(|end| format!("{name}{end}"))).collect();
    let mut all = folders.iter().flat_map(|folder| names.iter().map(|name| folder.join(name)));
    all.find(|history| history.is_file())
}

/// The folder of the run that `path` is, or whose history it is.
pub fn folder_of_run(path: &Path) -> Option<PathBuf> {
    let history = history_of_run(path).unwrap_or_else(|| path.to_owned());
    let name = history.file_name()?.to_str()?;
    let is_of_run =
        RUN_FILES.iter().any(|known| name.strip_prefix(known).is_some_and(|end| PACKED.contains(&end)));
    history.parent().filter(|_| is_of_run).map(Path::to_owned)
}

/// The folder of the report that `file` is, or belongs to. One client alone has gaps that the other clients fill.
fn report_of(file: &Path, format: Option<Format>) -> Option<PathBuf> {
    if file.is_dir() {
        return Some(file.to_owned());
    }
    let is_part = file.file_name().is_some_and(|name| REPORT_FILES.iter().any(|known| name == *known));
    let client = file.parent().filter(|_| is_part && matches!(format, None | Some(Format::EtcdReport)))?;
    let is_client =
        |folder: &Path| folder.file_name().is_some_and(|name| name.to_string_lossy().starts_with("client-"));
    let client = std::path::absolute(client).ok()?;
    let report = client.parent().filter(|_| is_client(&client))?;
    let clients = report.read_dir().ok()?.flatten().filter(|entry| is_client(&entry.path()));
    (clients.count() > 1).then(|| report.to_owned())
}

/// The files of a report below a folder, sorted by name.
fn report_files(folder: &Path) -> Result<Vec<PathBuf>, Error> {
    let mut found = Vec::new();
    let mut folders = vec![folder.to_owned()];
    while let Some(folder) = folders.pop() {
        for entry in folder.read_dir().map_err(unreadable(&folder))? {
            let entry = entry.map_err(unreadable(&folder))?;
            if entry.file_type().map_err(unreadable(&folder))?.is_dir() {
                folders.push(entry.path());
            } else if REPORT_FILES.iter().any(|known| entry.file_name() == *known) {
                found.push(entry.path());
            }
        }
    }
    found.sort();
    Ok(found)
}

/// The files of a folder that has one for each client, sorted by name. Hidden and empty files are none.
fn client_files(folder: &Path) -> Result<Vec<PathBuf>, Error> {
    let mut found = Vec::new();
    for entry in folder.read_dir().map_err(unreadable(folder))? {
        let entry = entry.map_err(unreadable(folder))?;
        let is_empty = entry.path().metadata().is_ok_and(|file| file.is_file() && file.len() == 0);
        if !is_empty && !entry.file_name().to_string_lossy().starts_with('.') {
            found.push(entry.path());
        }
    }
    if found.is_empty() || found.iter().any(|path| path.is_dir()) {
        return Err(Error::Argument(format!(
            "`{}` is a folder without a history (hint: give a file, the folder of a run, a folder with only one file for each client, or a \
             report of etcd's robustness tests)",
            shown(folder)
        )));
    }
    found.sort();
    Ok(found)
}

/// A memory limit that is low enough for `ulimit -v` and `ulimit -d`. Beyond those, the process would end without a message.
pub fn within_process_limits(memory_bytes: usize) -> usize {
    // Growing lists reserve up to twice their content, and each thread reserves memory that it does not use.
    const RESERVED_PER_USED: u64 = 3;
    const RESERVED_BY_THREADS: u64 = 300 << 20;
    let limits =
        [Resource::RLIMIT_AS, Resource::RLIMIT_DATA].into_iter().filter_map(|limit| getrlimit(limit).ok());
    let reservable = limits.map(|(soft, _)| soft).min().unwrap_or(u64::MAX);
    let usable = reservable.saturating_sub(RESERVED_BY_THREADS).max(reservable / 4) / RESERVED_PER_USED;
    memory_bytes.min(usize::try_from(usable).unwrap_or(usize::MAX))
}
