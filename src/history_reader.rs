//! Reads history files, plain or packed.
//!
//! One thread reads and unpacks the file while another parses it, piece by piece. So neither waits for the other, and the text is
//! never in memory as a whole. A limit holds for the memory of the parsed history.

use std::fs::File;
use std::io::{self, BufRead, BufReader, Read};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::sync::mpsc::sync_channel;

use flate2::bufread::MultiGzDecoder;
use rafture_checker::ParseError;
use rafture_checker::history::{Format, JepsenStore, ParsedHistory, Reader};
use ruzstd::decoding::StreamingDecoder;

use crate::error::Error;

/// Size of a piece, and how many pieces may wait for the parser.
const PIECE_BYTES: usize = 1 << 20;
const PIECES_WAITING: usize = 4;

const GZIP: [u8; 2] = [0x1f, 0x8b];
const ZSTD: [u8; 4] = [0x28, 0xb5, 0x2f, 0xfd];

/// The files of one client in a report of etcd's robustness tests.
const REPORT_FILES: [&str; 2] = ["operations.json", "watch.json"];

/// The histories that the folder of a run can have, the most complete first. Jepsen and Maelstrom write all but the first. If a test
/// is killed, the last part of its history is missing in `test.jepsen`.
const RUN_FILES: [&str; 5] = ["history.jsonl", "history.edn", "history.txt", "jepsen.log", "test.jepsen"];

/// What the name of a file ends with if it is plain, or packed.
const PACKED: [&str; 3] = ["", ".gz", ".zst"];

/// The text of a file, piece by piece.
type Pieces = Box<dyn Iterator<Item = io::Result<Vec<u8>>> + Send>;

/// Limits for reading a history.
#[derive(Clone, Copy)]
pub(crate) struct ReadingLimits<'a> {
    /// Memory of the parsed history.
    pub(crate) memory_bytes: usize,
    /// Called after every piece with the number of operations so far. Reading stops when it returns false.
    pub(crate) may_continue: &'a dyn Fn(usize) -> bool,
}

/// Why a file was not read completely.
pub(crate) struct Stopped {
    /// Which limit was reached, how much was read, and a hint, in one line.
    pub(crate) reason: String,
    pub(crate) operations: usize,
}

/// Reads a history. Without a format, it is detected. A folder is a run, or a report of etcd's robustness tests. With
/// [`Reader::keeping_events`] as the `reader`, all events are kept as they were recorded.
pub(crate) fn read(
    file: &Path,
    format: Option<Format>,
    reader: fn(Option<Format>) -> Reader,
) -> Result<ParsedHistory, Error> {
    let limits = ReadingLimits { memory_bytes: 4 << 30, may_continue: &|_| true };
    let read = read_within(file, format, &limits, reader)?;
    read.map_err(|stopped| Error::Argument(format!("{}: {}", file.display(), stopped.reason)))
}

/// Reads a history, unless that exceeds the limits. Without a format, it is detected.
pub(crate) fn read_within(
    file: &Path,
    format: Option<Format>,
    limits: &ReadingLimits<'_>,
    reader: fn(Option<Format>) -> Reader,
) -> Result<Result<ParsedHistory, Stopped>, Error> {
    let mut notices = Vec::new();
    let of_run = history_of_run(file);
    if let Some(history) = &of_run {
        notices.push(format!("reading `{}`", history.display()));
    }
    let file = of_run.as_deref().unwrap_or(file);
    let files = match report_of(file, format) {
        Some(folder) => {
            if folder != file {
                notices
                    .push(format!("this is one client of a report; reading all of `{}`", folder.display()));
            }
            report_files(&folder)?
        }
        None => vec![file.to_owned()],
    };
    let is_report = files.len() > 1 || file.is_dir();
    let mut reader = reader(if is_report { Some(Format::EtcdReport) } else { format });
    let mut read_bytes = 0;
    for (number, file) in files.iter().enumerate() {
        if number > 0 {
            reader.begin_file().map_err(invalid(&files[number - 1]))?;
        }
        let mut source = open(file).map_err(unreadable(file))?;
        let (sender, pieces) = sync_channel(PIECES_WAITING);
        let exceeded = std::thread::scope(|scope| -> Result<Option<&str>, Error> {
            // It ends with the receiver, which ends at the first error.
            scope.spawn(move || source.try_for_each(|piece| sender.send(piece)));
            for piece in pieces {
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
            let reason = format!(
                "the {limit} limit was reached while reading; {operations} operations in {gigabytes:.2} GB of text had been read \
                 (hint: a higher `--{limit}-limit`, or check a part: `rafture history cut --key`)"
            );
            return Ok(Err(Stopped { reason, operations }));
        }
    }
    let name = if is_report { file } else { &files[0] };
    let mut recorded = reader.finish().map_err(invalid(name))?;
    recorded.notices.splice(0..0, notices);
    Ok(Ok(recorded))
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
fn history_of_run(folder: &Path) -> Option<PathBuf> {
    let folders = [folder.to_owned(), folder.join("latest")];
    let names: Vec<String> =
        RUN_FILES.iter().flat_map(|name| PACKED.map(|end| format!("{name}{end}"))).collect();
    let mut all = folders.iter().flat_map(|folder| names.iter().map(|name| folder.join(name)));
    all.find(|history| history.is_file())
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
    if found.is_empty() {
        return Err(Error::Argument(format!(
            "`{}` is a folder without a history (hint: give a file, the folder of a run, or a report of etcd's robustness tests)",
            folder.display()
        )));
    }
    found.sort();
    Ok(found)
}

fn open(file: &Path) -> io::Result<Pieces> {
    let mut source = BufReader::with_capacity(PIECE_BYTES, File::open(file)?);
    let head = source.fill_buf()?;
    if head.starts_with(&GZIP) {
        return Ok(pieces(MultiGzDecoder::new(source)));
    }
    if head.starts_with(&ZSTD) {
        return Ok(pieces(StreamingDecoder::new(source).map_err(io::Error::other)?));
    }
    if head.starts_with(JepsenStore::MAGIC) {
        let file = source.into_inner();
        let store = JepsenStore::open(file.metadata()?.len(), move |buffer: &mut [u8], place| {
            file.read_exact_at(buffer, place).map_err(|error| error.to_string())
        });
        let texts = store.map_err(io::Error::other)?;
        return Ok(Box::new(texts.map(|text| text.map(String::into_bytes).map_err(io::Error::other))));
    }
    Ok(pieces(source))
}

fn pieces(mut source: impl Read + Send + 'static) -> Pieces {
    Box::new(std::iter::from_fn(move || {
        let mut piece = Vec::with_capacity(PIECE_BYTES);
        let read = source.by_ref().take(PIECE_BYTES as u64).read_to_end(&mut piece);
        read.map(|length| (length > 0).then_some(piece)).transpose()
    }))
}
