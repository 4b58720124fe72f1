//! `rafture serve`: the store in a browser.
//!
//! The server only reads, and only files inside the store. The one file that it writes is the index. JavaScript copies commands, resets filters,
//! and makes the live page request its content again every second.
//!
//! `guard` decides which requests are allowed, and `frame` is common to all pages. The pages are `list`, `run_page`, `files`,
//! `trends`, `compare`, `nights`, `comparisons`, `tunings` and `live`. `chart` draws for several of them.

mod chart;
mod compare;
mod comparisons;
mod files;
mod frame;
mod guard;
mod list;
mod live;
mod nights;
mod run_page;
mod trends;
mod tunings;

use std::collections::BTreeMap;
use std::io::{self, Read};
use std::net::SocketAddr;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use axum::Router;
use axum::extract::{self, Query, State};
use axum::http::{StatusCode, header};
use axum::response::{IntoResponse, Response};
use axum::routing::get;
use rafture_checker::sorting::SharedSort;

use crate::index::{Index, IndexError};
use crate::migrate::File;
use crate::store::subfolders;
use live::Live;

/// The minimum time between two synchronizations of the index with the folders.
const SYNC_EVERY: Duration = Duration::from_secs(1);
/// A shorter token could be guessed by trying all of them.
const TOKEN_MIN: usize = 16;

const JSON_BYTES_MAX: u64 = 64 << 20;
/// Pages that list nights or tunings have at most this many.
const LISTED_MAX: usize = 100;

/// Configuration of the server.
#[derive(Debug, Clone)]
pub struct Settings {
    /// The folder of the store.
    pub store: PathBuf,
    /// The address to listen on. Any address except loopback needs a token.
    pub listen: SocketAddr,
    /// The token that a browser must send. Without a token, every user of this machine has access, but only to files that are not private.
    pub token: Option<String>,
}

/// Why the server did not start, or stopped. Each message is one line.
#[derive(Debug, thiserror::Error)]
pub enum ServeError {
    /// The store does not exist.
    #[error("no store at `{path}`: {1} (hint: choose one with `--store`, or start a run first)", path = .0.display())]
    NoStore(PathBuf, #[source] io::Error),
    /// Without a token, everyone on the network could read the store.
    #[error("`{0}` can be reached from other machines (hint: set a `--token`, or listen on 127.0.0.1)")]
    NeedsToken(SocketAddr),
    /// Without a token, every user of this machine could read a store that is private.
    #[error("other users may not read `{path}` (hint: set a `--token`, or `chmod o+rX` it)", path = .0.display())]
    Private(PathBuf),
    /// The token is too short, or has characters that a cookie cannot contain.
    #[error(
        "this token cannot be used (hint: use {TOKEN_MIN} or more letters, digits, `-`, `_`, `.` and `~`)"
    )]
    BadToken,
    /// The address is in use, or does not belong to this machine.
    #[error("cannot listen on `{0}`: {1} (hint: `--listen 127.0.0.1:0` takes any free port)")]
    Listen(SocketAddr, #[source] io::Error),
    /// The index of the store cannot be used.
    #[error(transparent)]
    Index(#[from] IndexError),
    /// An error of the operating system.
    #[error("cannot serve: {0}")]
    Io(#[from] io::Error),
}

/// Serves the store until `stop` completes. Calls `ready` with the address and its port when the server accepts connections.
///
/// # Errors
/// If the store, the address or the token cannot be used.
// The caller's crate compiles an inline function. So the generic code of the web server is not optimized, which saves build time.
#[inline]
pub fn serve(
    settings: &Settings,
    ready: impl FnOnce(SocketAddr),
    stop: impl Future<Output = ()> + Send + 'static,
) -> Result<(), ServeError> {
    check(settings)?;
    let server = Server::open(settings)?;
    let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(2).enable_all().build()?;
    let done = runtime.block_on(async {
        let listen = settings.listen;
        let listener = tokio::net::TcpListener::bind(listen)
            .await
            .map_err(|source| ServeError::Listen(listen, source))?;
        ready(listener.local_addr()?);
        let serving = axum::serve(listener, router(Arc::new(server)));
        // An open page or a download must not keep the process alive, so connections are closed at once.
        tokio::select! {
            done = serving.into_future() => done.map_err(ServeError::Io),
            () = stop => Ok(()),
        }
    });
    runtime.shutdown_background();
    done
}

fn check(settings: &Settings) -> Result<(), ServeError> {
    match &settings.token {
        None if !settings.listen.ip().is_loopback() => Err(ServeError::NeedsToken(settings.listen)),
        Some(token) if token.len() < TOKEN_MIN || frame::encoded(token) != *token => {
            Err(ServeError::BadToken)
        }
        _ => Ok(()),
    }
}

#[inline]
fn router(server: Arc<Server>) -> Router {
    Router::new()
        .route("/", get(list::page))
        .route("/trends", get(trends::page))
        .route("/compare", get(compare::page))
        .route("/nights", get(nights::page))
        .route("/night/{name}/{night}/", get(nights::night))
        .route("/night/{name}/{night}/coverage/{file}", get(nights::coverage))
        .route("/run/{name}/nights/{night}/night.html", get(nights::stored_page))
        .route("/comparisons", get(comparisons::page))
        .route("/comparison/{name}/{comparison}/{*file}", get(comparisons::file))
        .route("/tunings", get(tunings::page))
        .route("/tuning/{tuning}/", get(tunings::report))
        .route("/tuning/{tuning}/{*file}", get(tunings::file))
        .route("/run/{name}/{run}", get(run_page::with_slash))
        .route("/run/{name}/{run}/", get(run_page::page))
        .route("/run/{name}/{run}/archive.tar.gz", get(files::archive))
        .route("/run/{name}/{run}/{*file}", get(files::file))
        .route("/live/{name}/{run}/", get(live::page))
        .route("/live/{name}/{run}/state", get(live::state))
        .route("/style.css", get(frame::style))
        .route(frame::SCRIPT_ADDRESS, get(frame::script))
        .route("/live.js", get(live::script))
        .fallback(async || frame::failure(StatusCode::NOT_FOUND, "This page does not exist."))
        .layer(axum::middleware::from_fn_with_state(server.clone(), guard::guard))
        .with_state(server)
}

/// What handlers take: the state that all requests share, the query of the address, and two names in its path.
type Shared = State<Arc<Server>>;
type Parameters = Query<Vec<(String, String)>>;
type Names = extract::Path<(String, String)>;

struct Server {
    /// The real path without links, to test whether a file is inside the store.
    store: PathBuf,
    access: Access,
    index: Mutex<(Index, Instant)>,
    lives: Mutex<BTreeMap<String, Live>>,
    token: Option<String>,
    is_loopback: bool,
}

/// Which files may be read. Each local user can connect to loopback, so without a token the server shows only what each may read anyway.
#[derive(Clone)]
struct Access {
    store: PathBuf,
    has_token: bool,
}

impl Access {
    /// Whether this file or folder may be shown. The folders above the store do not count: to serve a store is to share it.
    fn allows(&self, path: &Path) -> bool {
        let is_private = |path: &Path| {
            path.metadata().is_ok_and(|found| {
                let needed = if found.is_dir() { 0o005 } else { 0o004 };
                found.mode() & needed != needed
            })
        };
        self.has_token || !path.ancestors().take_while(|path| path.starts_with(&self.store)).any(is_private)
    }

    /// The same for the files of a run from which pages are made.
    fn allows_pages(&self, run: &Path) -> bool {
        ["plan.json", "results.json", "history.jsonl", "faults.jsonl"]
            .iter()
            .all(|file| self.allows(&run.join(file)))
    }
}

impl Server {
    fn open(settings: &Settings) -> Result<Server, ServeError> {
        let no_store = |source| ServeError::NoStore(settings.store.clone(), source);
        let store = settings.store.canonicalize().map_err(no_store)?;
        let access = Access { store: store.clone(), has_token: settings.token.is_some() };
        if !access.allows(&store) {
            return Err(ServeError::Private(settings.store.clone()));
        }
        let mut index = Index::open(&store)?;
        index.sync()?;
        Ok(Server {
            store,
            access,
            index: Mutex::new((index, Instant::now())),
            lives: Mutex::default(),
            token: settings.token.clone(),
            is_loopback: settings.listen.ip().is_loopback(),
        })
    }

    /// Runs a query on the index. The index is at most a second behind the folders.
    fn ask<T>(&self, question: impl FnOnce(&Index) -> Result<T, IndexError>) -> Result<T, IndexError> {
        let mut guard = locked(&self.index);
        let (index, synced) = &mut *guard;
        if synced.elapsed() >= SYNC_EVERY {
            index.sync()?;
            *synced = Instant::now();
        }
        question(index)
    }

    /// The latest folders in the folder `kind` of all names, each with that name.
    fn newest(&self, kind: &str, most: usize) -> Vec<(String, String)> {
        let mut all =
            Vec::from_iter(subfolders(&self.store).unwrap_or_default().into_iter().flat_map(|name| {
                let folders = self.folder(&name, kind).and_then(|parent| subfolders(&parent).ok());
                folders.unwrap_or_default().into_iter().map(move |folder| (folder, name.clone()))
            }));
        // By default, the name of such a folder starts with its time.
        all.order_by(|a, b| b.0.cmp(&a.0).then_with(|| a.1.cmp(&b.1)));
        all.truncate(most);
        all
    }

    /// The folder of a run. `None` for links, hidden and private folders, and anything outside the store.
    fn folder(&self, name: &str, run: &str) -> Option<PathBuf> {
        let path = (is_folder_name(name) && is_folder_name(run)).then(|| self.store.join(name).join(run))?;
        let is_itself = path.canonicalize().is_ok_and(|real| real == path);
        (is_itself && path.is_dir() && self.access.allows(&path)).then_some(path)
    }
}

/// The lock of a mutex. It remains usable after another request panicked, because no request leaves partial changes.
fn locked<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Runs `work`, which reads files, on a thread where it does not block other requests.
async fn blocking(work: impl FnOnce() -> Result<Response, IndexError> + Send + 'static) -> Response {
    match tokio::task::spawn_blocking(work).await {
        Ok(Ok(response)) => response,
        Ok(Err(error)) => frame::failure(StatusCode::INTERNAL_SERVER_ERROR, &error.to_string()),
        Err(_) => frame::failure(
            StatusCode::INTERNAL_SERVER_ERROR,
            "This page has a bug. The terminal of the server shows the error.",
        ),
    }
}

/// The same for the folder of one run. Returns an error page if the run does not exist.
async fn of_run(
    server: Arc<Server>,
    name: String,
    run: String,
    work: impl FnOnce(&Server, &str, &Path) -> Result<Response, IndexError> + Send + 'static,
) -> Response {
    blocking(move || {
        let path = format!("{name}/{run}");
        match server.folder(&name, &run).filter(|folder| server.access.allows_pages(folder)) {
            Some(folder) => work(&server, &path, &folder),
            None => Ok(run_page::missing(&path)),
        }
    })
    .await
}

fn html(page: String) -> Response {
    ([(header::CONTENT_TYPE, "text/html; charset=utf-8")], page).into_response()
}

/// Whether `name` is a single folder that is not hidden.
fn is_folder_name(name: &str) -> bool {
    !name.is_empty() && !name.starts_with('.') && !name.contains(['/', '\0'])
}

fn exists(folder: &Path, file: &str) -> bool {
    folder.join(file).is_file()
}

/// Parses a JSON file of a folder in the store. `None` if it is missing, damaged, private or a link.
fn read_json<T: serde::de::DeserializeOwned>(access: &Access, kind: File, path: &Path) -> Option<T> {
    serde_json::from_slice(&kind.current(path, read(access, path)?).ok()?).ok()
}

fn read(access: &Access, path: &Path) -> Option<Vec<u8>> {
    if !path.canonicalize().is_ok_and(|real| real == path) || !path.is_file() || !access.allows(path) {
        return None;
    }
    let mut text = Vec::new();
    std::fs::File::open(path).ok()?.take(JSON_BYTES_MAX).read_to_end(&mut text).ok()?;
    Some(text)
}
