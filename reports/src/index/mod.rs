//! `index.sqlite`: one row for each run of a store, for lists, trends and your own queries.
//!
//! The index is only a cache. If it is damaged or from another version, it is deleted and built again from the run folders.
//! If a file of that name is not provably an index of rafture, it stays as it is, and the index is kept in memory.
//! Several processes may write at the same time; each run is one transaction.
//!
//! `schema.sql` defines the tables, `facts` fills them from one folder, and `query` has the queries.

mod facts;
mod query;

use std::collections::BTreeMap;
use std::fs;
use std::io::Read;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use rusqlite::{Connection, ErrorCode, OptionalExtension, TransactionBehavior};

pub(crate) use facts::{State, recipe};
pub(crate) use query::{Filter, Listing, Row, Sample, Setting};

use crate::store::{is_run, note_created, subfolders};
use facts::{Facts, fingerprint};

const FILE: &str = "index.sqlite";

/// Increase this whenever `schema.sql` or the meaning of a column changes.
const VERSION: i64 = 3;
const SCHEMA: &str = include_str!("schema.sql");

/// How long a writer waits for others. One row takes milliseconds.
const BUSY_TIMEOUT: Duration = Duration::from_secs(20);
/// The number of runs in one transaction, so that the first synchronization does not block other writers for long.
const BATCH: usize = 200;
/// The index cannot be used. No data is lost, because everything is in the run folders.
#[derive(Debug, thiserror::Error)]
pub enum IndexError {
    /// SQLite reports an error for this file.
    #[error("cannot use the index `{path}`: {1} (hint: delete the file; it is built again)", path = .0.display())]
    Database(PathBuf, #[source] rusqlite::Error),
    /// The folder of the store cannot be read.
    #[error("cannot read the store `{path}`: {1}", path = .0.display())]
    Store(PathBuf, #[source] std::io::Error),
}

/// The index of one store.
#[derive(Debug)]
pub struct Index {
    store: PathBuf,
    connection: Connection,
    /// Identifies the open file, because another process may replace it.
    inode: Option<u64>,
}

/// The changes of one [`Index::sync`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(crate) struct Synced {
    /// Rows written for new runs and for runs with a new `results.json`.
    pub(crate) written: usize,
    /// Rows removed because their folder no longer exists.
    pub(crate) removed: usize,
}

impl Index {
    /// Opens the index of `store`, or creates an empty one, which `sync` fills.
    ///
    /// # Errors
    /// If the file cannot be read and cannot be replaced.
    pub fn open(store: impl AsRef<Path>) -> Result<Index, IndexError> {
        let store = store.as_ref().to_path_buf();
        let path = store.join(FILE);
        let connection = match connect(if is_foreign(&path) { Path::new(":memory:") } else { &path }) {
            Err(error) if is_damage(&error) => discard(&path).and_then(|()| connect(&path)),
            done => done,
        };
        let connection = connection.map_err(|source| IndexError::Database(path.clone(), source))?;
        Ok(Index { store, connection, inode: inode(&path) })
    }

    /// Adds the run in the folder `run`. If the index is new, adds all other runs as well.
    ///
    /// # Errors
    /// If the index cannot be written.
    pub fn record(run: &Path) -> Result<(), IndexError> {
        let names = run.file_name().zip(run.parent().and_then(Path::file_name));
        let store = run.parent().and_then(Path::parent).filter(|store| !store.as_os_str().is_empty());
        let (Some((run, name)), store) = (names, store.unwrap_or(Path::new("."))) else { return Ok(()) };
        if is_foreign(&store.join(FILE)) {
            return Ok(());
        }
        let mut index = Index::open(store)?;
        let path = format!("{}/{}", name.to_string_lossy(), run.to_string_lossy());
        index.repaired(|index| {
            if index.is_empty()? {
                return index.sync_folders().map(drop);
            }
            index.write(std::slice::from_ref(&path))
        })
    }

    /// Updates the index from the folders: adds new runs, updates changed runs and removes deleted runs.
    pub(crate) fn sync(&mut self) -> Result<Synced, IndexError> {
        if inode(&self.store.join(FILE)) != self.inode {
            *self = Index::open(&self.store)?;
        }
        self.repaired(Index::sync_folders)
    }

    fn sync_folders(&mut self) -> Result<Synced, IndexError> {
        let mut known = self.fingerprints()?;
        let names =
            subfolders(&self.store).map_err(|source| IndexError::Store(self.store.clone(), source))?;
        // The folder of a name that cannot be read has no runs.
        let runs = |name: &String| subfolders(&self.store.join(name)).unwrap_or_default();
        let paths =
            names.iter().flat_map(|name| runs(name).into_iter().map(move |run| format!("{name}/{run}")));
        let is_changed = |path: &String| {
            let folder = self.store.join(path);
            is_run(&folder) && known.remove(path) != Some(fingerprint(&folder))
        };
        let changed: Vec<String> = paths.filter(is_changed).collect();
        let removed: Vec<String> = known.into_keys().collect();
        for batch in changed.chunks(BATCH) {
            self.write(batch)?;
        }
        if !removed.is_empty() {
            self.write(&removed)?;
        }
        Ok(Synced { written: changed.len(), removed: removed.len() })
    }

    /// Runs `work`. If the file is damaged, builds the index again and repeats `work`.
    fn repaired<T>(&mut self, work: impl Fn(&mut Index) -> Result<T, IndexError>) -> Result<T, IndexError> {
        match work(self) {
            Err(IndexError::Database(path, source)) if is_damage(&source) => {
                discard(&path).map_err(|source| IndexError::Database(path, source))?;
                *self = Index::open(&self.store)?;
                self.sync_folders()?;
                work(self)
            }
            done => done,
        }
    }

    /// Reads these folders and writes their rows in one transaction. Removes the row of a folder that is not a run any more.
    fn write(&mut self, paths: &[String]) -> Result<(), IndexError> {
        let facts: Vec<(&String, Option<Facts>)> =
            paths.iter().map(|path| (path, Facts::read(&self.store, path))).collect();
        let write = |connection: &mut Connection| {
            let transaction = connection.transaction_with_behavior(TransactionBehavior::Immediate)?;
            for (path, facts) in &facts {
                transaction.execute("DELETE FROM runs WHERE path = ?1", [path])?;
                if let Some(facts) = facts {
                    facts.insert(&transaction)?;
                }
            }
            transaction.commit()
        };
        write(&mut self.connection).map_err(|source| IndexError::Database(self.store.join(FILE), source))
    }

    fn ask<T>(&self, work: impl FnOnce(&Connection) -> rusqlite::Result<T>) -> Result<T, IndexError> {
        work(&self.connection).map_err(|source| IndexError::Database(self.store.join(FILE), source))
    }

    fn is_empty(&self) -> Result<bool, IndexError> {
        self.ask(|connection| {
            let any = connection.query_row("SELECT 1 FROM runs LIMIT 1", [], |_| Ok(())).optional()?;
            Ok(any.is_none())
        })
    }

    /// All runs of the index, with the fingerprints of their `results.json`.
    fn fingerprints(&self) -> Result<BTreeMap<String, Option<(i64, i64)>>, IndexError> {
        let sql = "SELECT path, results_mtime_ns, results_size FROM runs";
        let rows = self.rows(sql, [], |row| {
            let file = row.get::<_, Option<i64>>(1)?.zip(row.get::<_, Option<i64>>(2)?);
            Ok((row.get(0)?, file))
        })?;
        Ok(rows.into_iter().collect())
    }
}

fn inode(path: &Path) -> Option<u64> {
    fs::metadata(path).ok().map(|metadata| metadata.ino())
}

/// Whether a file has content, but not the tables of any release. SQLite stores their definitions as text in its first pages, where they can
/// be found even if the file is damaged.
fn is_foreign(path: &Path) -> bool {
    let mut start = Vec::new();
    let read = fs::File::open(path).and_then(|file| file.take(1 << 16).read_to_end(&mut start));
    read.is_ok_and(|length| length > 0) && !String::from_utf8_lossy(&start).contains("results_mtime_ns")
}

/// Opens the file and creates the tables if they are missing.
fn connect(path: &Path) -> rusqlite::Result<Connection> {
    let is_new = !path.exists();
    let mut connection = Connection::open(path)?;
    if is_new {
        note_created(path);
    }
    connection.busy_timeout(BUSY_TIMEOUT)?;
    // A power loss may lose the last rows. The next synchronization adds them again.
    connection.pragma_update(None, "synchronous", "NORMAL")?;
    connection.pragma_update(None, "foreign_keys", true)?;
    let version =
        |connection: &Connection| connection.query_row("PRAGMA user_version", [], |row| row.get::<_, i64>(0));
    if version(&connection)? == VERSION {
        return Ok(connection);
    }
    let transaction = connection.transaction_with_behavior(TransactionBehavior::Immediate)?;
    match version(&transaction)? {
        // Another process has created the tables meanwhile.
        VERSION => {}
        0 => {
            transaction.execute_batch(SCHEMA)?;
            transaction.pragma_update(None, "user_version", VERSION)?;
        }
        _ => {
            // It is deleted, like a damaged file.
            let code = rusqlite::ffi::Error::new(rusqlite::ffi::SQLITE_NOTADB);
            return Err(rusqlite::Error::SqliteFailure(code, Some("it is from another version".into())));
        }
    }
    transaction.commit()?;
    Ok(connection)
}

/// Whether the file itself is damaged. A busy file or a full disk is another kind of error.
fn is_damage(error: &rusqlite::Error) -> bool {
    match error {
        rusqlite::Error::SqliteFailure(failure, message) => {
            let is_missing =
                |message: &String| message.contains("no such table") || message.contains("no such column");
            matches!(failure.code, ErrorCode::DatabaseCorrupt | ErrorCode::NotADatabase)
                || message.as_ref().is_some_and(is_missing)
        }
        // A column is missing or has another type, because another program changed the tables.
        rusqlite::Error::SqlInputError { .. }
        | rusqlite::Error::InvalidColumnName(_)
        | rusqlite::Error::InvalidColumnType(..)
        | rusqlite::Error::FromSqlConversionFailure(..) => true,
        _ => false,
    }
}

/// Deletes the damaged file. Its journal must go first, because SQLite would apply it to the new file.
fn discard(path: &Path) -> rusqlite::Result<()> {
    if is_foreign(path) {
        return Ok(());
    }
    for suffix in ["-journal", "-wal", "-shm", ""] {
        let mut file = path.as_os_str().to_owned();
        file.push(suffix);
        match fs::remove_file(&file) {
            Err(error) if error.kind() != std::io::ErrorKind::NotFound => {
                let failure = rusqlite::ffi::Error::new(rusqlite::ffi::SQLITE_IOERR_DELETE);
                return Err(rusqlite::Error::SqliteFailure(failure, Some(error.to_string())));
            }
            _ => {}
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests;
