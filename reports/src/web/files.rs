//! Sends the files of a run or a tuning, one by one or all in one archive. Files of any size are sent while they are read.
//!
//! A file is opened first, and then its real path is tested. So the tested file is the one that is sent. Systems under test may
//! write HTML with scripts, so only our own pages are sent as HTML.

use std::fs::{self, File};
use std::io::{self, BufWriter, Read, Write};
use std::os::fd::AsRawFd;
use std::os::unix::fs::FileExt;
use std::path::Path;

use axum::body::{Body, Bytes};
use axum::extract::{self, State};
use axum::http::{StatusCode, header};
use axum::response::{IntoResponse, Response};
use flate2::Compression;
use flate2::write::GzEncoder;
use tokio::sync::mpsc::{Sender, channel};
use tokio_stream::wrappers::ReceiverStream;
use walkdir::WalkDir;

use super::frame::failure;
use super::{Access, Names, Shared, of_run};

/// Files are read in pieces of this size. At most [`PIECES_WAITING`] of them wait for the network.
const PIECE: usize = 64 * 1024;
const PIECES_WAITING: usize = 8;

/// Our pages contain their styles and scripts, and load nothing.
const REPORT_POLICY: &str = "default-src 'none'; style-src 'unsafe-inline'; script-src 'unsafe-inline'; img-src data:; \
    base-uri 'none'; form-action 'none'; frame-ancestors 'none'";
/// Other files may not run scripts.
const FILE_POLICY: &str =
    "default-src 'none'; style-src 'unsafe-inline'; img-src data:; sandbox; frame-ancestors 'none'";

const PAGES: [&str; 4] =
    ["report.html", "counterexample.html", "comparison.html", crate::line_coverage::PAGE];

/// Whether a file of a run is one of our pages. The fork of a crash image has its own.
fn is_page(file: &str) -> bool {
    match Vec::from_iter(file.split('/'))[..] {
        [name] | [crate::results::images::FOLDER, _, name] => PAGES.contains(&name),
        _ => false,
    }
}

pub(super) async fn file(
    State(server): Shared,
    extract::Path((name, run, file)): extract::Path<(String, String, String)>,
) -> Response {
    of_run(server, name, run, move |server, _, folder| {
        let sent = send(&server.access, folder, &file);
        Ok(sent.unwrap_or_else(|| {
            failure(
                StatusCode::NOT_FOUND,
                &format!("The run has no file {file}. It may have been deleted to save space, or it is private and needs `--token`."),
            )
        }))
    })
    .await
}

/// A regular file inside a folder. `None` if there is no such file.
pub(super) fn send(access: &Access, folder: &Path, file: &str) -> Option<Response> {
    let (opened, size) = open(access, folder, file)?;
    let policy = if is_page(file) { REPORT_POLICY } else { FILE_POLICY };
    let headers = [
        (header::CONTENT_TYPE, content_type(file).to_owned()),
        (header::CONTENT_SECURITY_POLICY, policy.to_owned()),
    ];
    // A file that grows is sent with the size that it had at the start.
    let body = streamed(move |out| io::copy(&mut opened.take(size), out).map(drop));
    Some((headers, body).into_response())
}

pub(super) async fn archive(State(server): Shared, extract::Path((name, run)): Names) -> Response {
    of_run(server, name.clone(), run.clone(), move |server, _, folder| {
        let (access, folder) = (server.access.clone(), folder.to_path_buf());
        let plain =
            |text: &str| text.replace(|c: char| !c.is_ascii_alphanumeric() && !"-_.".contains(c), "_");
        let file = format!("attachment; filename=\"{}-{}.tar.gz\"", plain(&name), plain(&run));
        let headers =
            [(header::CONTENT_TYPE, "application/gzip".to_owned()), (header::CONTENT_DISPOSITION, file)];
        let body = streamed(move |out| write_archive(&access, &folder, &run, out));
        Ok((headers, body).into_response())
    })
    .await
}

/// Opens `file` and returns it with its size, if it is a regular file inside the folder that may be shown.
fn open(access: &Access, folder: &Path, file: &str) -> Option<(File, u64)> {
    let is_hidden = file.split('/').any(|part| part.is_empty() || part.starts_with('.'));
    let path = folder.join(file);
    // Opening a pipe would block until another process writes.
    if is_hidden || file.contains('\0') || !fs::metadata(&path).ok()?.is_file() {
        return None;
    }
    let opened = File::open(&path).ok()?;
    let real = fs::read_link(format!("/proc/self/fd/{}", opened.as_raw_fd())).ok()?;
    let metadata = opened.metadata().ok()?;
    let is_allowed = access.allows(&real) && (access.has_token || !is_core_dump(&opened));
    (real.starts_with(folder) && metadata.is_file() && is_allowed).then_some((opened, metadata.len()))
}

/// A dump has the environment of its process. A stored run may have one, and may not be private.
fn is_core_dump(file: &File) -> bool {
    const ET_CORE: u16 = 4;
    let mut header = [0; 18];
    file.read_exact_at(&mut header, 0).is_ok()
        && header.starts_with(b"\x7fELF")
        && header.ends_with(&ET_CORE.to_ne_bytes())
}

fn content_type(file: &str) -> &'static str {
    if is_page(file) {
        return "text/html; charset=utf-8";
    }
    match file.rsplit('.').next() {
        Some("svg") => "image/svg+xml",
        Some("png") => "image/png",
        Some("json") => "application/json",
        Some("gz") => "application/gzip",
        Some("csv" | "jsonl" | "log" | "md" | "toml" | "xml" | "txt" | "edn" | "html") => {
            "text/plain; charset=utf-8"
        }
        _ => "application/octet-stream",
    }
}

/// A response body that `write` produces on its own thread, no faster than the client reads. It stops when the client disconnects.
fn streamed(write: impl FnOnce(&mut dyn Write) -> io::Result<()> + Send + 'static) -> Body {
    let (pieces, received) = channel::<io::Result<Bytes>>(PIECES_WAITING);
    tokio::task::spawn_blocking(move || {
        let mut out = BufWriter::with_capacity(PIECE, Pieces(pieces.clone()));
        if let Err(error) = write(&mut out).and_then(|()| out.flush()) {
            // Abort the connection, so that the client does not take a part for the whole file.
            let _ = pieces.blocking_send(Err(error));
        }
    });
    Body::from_stream(ReceiverStream::new(received))
}

/// Sends each write as a piece of the response.
struct Pieces(Sender<io::Result<Bytes>>);

impl Write for Pieces {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.blocking_send(Ok(Bytes::copy_from_slice(bytes))).map_err(|_| io::ErrorKind::BrokenPipe)?;
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

type Archive<'a> = tar::Builder<GzEncoder<&'a mut dyn Write>>;

/// Writes the run's folder as a gzipped tar archive: regular files and folders, sorted by name, below the name of the run.
/// A core dump is sent only to a request for that file.
fn write_archive(access: &Access, folder: &Path, run: &str, out: &mut dyn Write) -> io::Result<()> {
    let mut archive = tar::Builder::new(GzEncoder::new(out, Compression::fast()));
    let entries = WalkDir::new(folder).min_depth(1).sort_by_file_name().into_iter();
    for entry in entries.filter_entry(|entry| !entry.is_hidden()) {
        let file = entry?.relative_path().to_owned();
        if let Some((opened, size)) = file.to_str().and_then(|file| open(access, folder, file))
            && !is_core_dump(&opened)
        {
            append_file(&mut archive, &Path::new(run).join(file), &opened, size)?;
        }
    }
    archive.into_inner()?.finish()?;
    Ok(())
}

/// Adds a file with a fixed size. If the file becomes shorter meanwhile, the rest is filled with zeros.
fn append_file(archive: &mut Archive<'_>, inside: &Path, file: &File, size: u64) -> io::Result<()> {
    let mut header = tar::Header::new_gnu();
    header.set_metadata_in_mode(&file.metadata()?, tar::HeaderMode::Deterministic);
    header.set_size(size);
    archive.append_data(&mut header, inside, file.chain(io::repeat(0)).take(size))
}
