//! Databases that speak SQL. Each client is a process of the command-line client that comes with the database.
//!
//! There is one table: a key, and its value as JSON. An operation is a transaction that reads the values it needs and writes those that it
//! has changed.

use std::collections::BTreeMap;
use std::io;
use std::process::Stdio;
use std::sync::Arc;

use serde_json::Value;
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader, Lines};
use tokio::process::{Child, ChildStdin, ChildStdout, Command};
use tokio::task::JoinHandle;

use super::client::{Attempt, Protocol, Refusal};
use super::outcome::{self, NoEffect};
use super::{Layout, NodeLayout};
use crate::node_commands;
use crate::operation::{Access, Completion, Operation, Step};

/// Marks the end of an answer.
const END: &str = "--end--";

/// What is special about a database.
#[derive(Debug)]
pub(crate) struct Dialect {
    /// The command-line client, and its Debian package.
    pub(super) program: (&'static str, &'static str),
    /// Its arguments for one node. It reads statements from its standard input, and prints columns with tabs between them.
    pub(super) client: fn(&NodeLayout) -> Vec<String>,
    /// Makes the client print a line that begins with `--end--`.
    pub(super) end: &'static str,
    /// The first statement of a session. It gives single statements the isolation level of transactions, if they have another one.
    pub(super) first: &'static str,
    /// Makes the table, unless it is there.
    pub(super) create: &'static str,
    /// Begins a transaction.
    pub(super) begin: &'static str,
    /// Sets a value. `{key}` and `{value}` are replaced.
    pub(super) write: &'static str,
    /// The code of an error, if the line has one.
    pub(super) error_code: fn(&str) -> Option<&str>,
    /// Codes of errors that say that the transaction had no effect.
    pub(super) no_effect: NoEffect<'static, &'static str>,
    /// Those of them that do not prove it if they answer a commit, or a single statement that commits.
    pub(super) uncertain_at_commit: &'static [&'static str],
}

impl Dialect {
    pub(super) fn missing_client(&self) -> Option<String> {
        super::missing_program(self.program.0, self.program.1)
    }
}

/// Why a statement did not succeed.
#[derive(Debug)]
pub(super) struct SqlError {
    /// `None` if the connection is gone.
    code: Option<String>,
    pub(super) message: String,
}

impl From<io::Error> for SqlError {
    fn from(error: io::Error) -> SqlError {
        SqlError { code: None, message: error.to_string() }
    }
}

/// A client process with one connection. It is killed when it is dropped.
pub(super) struct Session {
    _child: Child,
    input: ChildStdin,
    output: Lines<BufReader<ChildStdout>>,
    dialect: &'static Dialect,
    /// Whether it must not be used again: the connection may be gone, or a transaction may be open.
    is_over: bool,
}

impl Session {
    /// Connects to a node. The further `arguments` come last, so they replace the usual user and database.
    pub(super) async fn open(
        dialect: &'static Dialect,
        node: &NodeLayout,
        arguments: &[String],
    ) -> Result<Session, SqlError> {
        // Errors and results come in order if they use one pipe.
        let mut command = Command::new("sh");
        command
            .args(["-c", "exec \"$0\" \"$@\" 2>&1", dialect.program.0])
            .args((dialect.client)(node))
            .args(arguments);
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).kill_on_drop(true);
        let mut child = command.spawn()?;
        let (input, output) = (child.stdin.take().expect("a pipe"), child.stdout.take().expect("a pipe"));
        let mut session =
            Session { _child: child, input, output: BufReader::new(output).lines(), dialect, is_over: false };
        session.call(dialect.first).await?;
        Ok(session)
    }

    /// Executes a statement, and returns the lines of its result.
    pub(super) async fn call(&mut self, statement: &str) -> Result<Vec<String>, SqlError> {
        super::transcript::sent(|| statement.into());
        self.input.write_all(format!("{statement};\n{}\n", self.dialect.end).as_bytes()).await?;
        let (mut lines, mut code) = (Vec::new(), None);
        while let Some(line) = self.output.next_line().await? {
            code = code.or_else(|| (self.dialect.error_code)(&line).map(str::to_owned));
            if !line.starts_with(END) {
                lines.push(line);
            } else if code.is_none() {
                return Ok(lines);
            } else {
                return Err(SqlError { code, message: lines.into_iter().next().unwrap_or_default() });
            }
        }
        let message = lines.pop().unwrap_or_else(|| "the connection is closed".to_owned());
        Err(SqlError { code: None, message })
    }

    /// The stored values of these keys.
    async fn values(&mut self, keys: &[&str]) -> Result<BTreeMap<String, Value>, SqlError> {
        let names = keys.iter().map(|key| format!("'{key}'")).collect::<Vec<_>>().join(",");
        let lines = self.call(&format!("select name, value from kv where name in ({names})")).await?;
        let columns = lines.iter().filter_map(|line| line.split_once('\t'));
        Ok(columns.map(|(key, value)| (key.to_owned(), node_commands::value(value.as_bytes()))).collect())
    }

    async fn write(&mut self, key: &str, value: &Value) -> Result<(), SqlError> {
        let statement = self.dialect.write.replace("{key}", key).replace("{value}", &value.to_string());
        self.call(&statement).await.map(drop)
    }

    /// Does everything of a transaction but its end. `None` if a stored value is not the expected one.
    async fn transact(&mut self, operation: &Operation) -> Result<Option<Vec<Value>>, SqlError> {
        let mut keys: Vec<&str> = operation.steps.iter().map(|step| &*step.key).collect();
        keys.sort_unstable();
        keys.dedup();
        self.call(self.dialect.begin).await?;
        let before = self.values(&keys).await?;
        let (mut after, mut results) = (before.clone(), Vec::new());
        for Step { key, access } in &operation.steps {
            match access.apply(after.entry(key.clone()).or_default()) {
                Ok(result) => results.push(result),
                Err(_) => return Ok(None),
            }
        }
        for (key, value) in
            after.iter().filter(|(key, value)| !value.is_null() && before.get(*key) != Some(value))
        {
            self.write(key, value).await?;
        }
        Ok(Some(results))
    }
}

pub(super) struct SqlProtocol {
    /// The further arguments for each node.
    arguments: Vec<Vec<String>>,
    layout: Arc<Layout>,
    dialect: &'static Dialect,
    /// Processes that are starting, by node. On a busy machine, that can take longer than an operation may wait.
    starting: BTreeMap<usize, JoinHandle<Result<Session, SqlError>>>,
}

/// Whether an operation needs only stored values, and no repetition.
pub(super) fn supports(operation: &Operation) -> bool {
    let is_simple = operation.steps.iter().all(|step| step.access.is_simple());
    !operation.steps.is_empty() && is_simple && !operation.is_repeatable
}

impl SqlProtocol {
    pub(super) fn new(
        layout: Arc<Layout>,
        dialect: &'static Dialect,
        arguments: Vec<Vec<String>>,
    ) -> SqlProtocol {
        SqlProtocol { arguments, layout, dialect, starting: BTreeMap::new() }
    }
}

impl Session {
    /// What an error says about the operation. In doubt, it may have taken effect.
    fn interpret(&mut self, operation: &Operation, SqlError { code, message }: SqlError) -> Attempt {
        let Some(code) = code else { return Attempt::Unknown(message.into()) };
        self.dialect.no_effect.find(|&listed| listed == code, &message).unwrap_or_else(|| {
            self.is_over = true;
            outcome::unknown_error(operation, &message)
        })
    }

    /// The same for the statement that commits.
    fn interpret_commit(&mut self, operation: &Operation, error: SqlError) -> Attempt {
        if error.code.as_deref().is_some_and(|code| self.dialect.uncertain_at_commit.contains(&code)) {
            return Attempt::Completed(Completion::Info(error.message.into()));
        }
        self.interpret(operation, error)
    }
}

impl Protocol for SqlProtocol {
    type Connection = Session;

    async fn connect(&mut self, node: usize, previous: Option<Session>) -> Result<Session, Refusal> {
        if let Some(session) = previous.filter(|session| !session.is_over) {
            return Ok(session);
        }
        let (layout, dialect) = (Arc::clone(&self.layout), self.dialect);
        let arguments = self.arguments[node].clone();
        let start =
            || tokio::spawn(async move { Session::open(dialect, &layout.nodes[node], &arguments).await });
        let started = self.starting.entry(node).or_insert_with(start).await;
        self.starting.remove(&node);
        let started = started.map_err(io::Error::from).map_err(SqlError::from).flatten();
        started.map_err(|error| Refusal::no_connection(error.message))
    }

    async fn execute(&mut self, session: &mut Session, operation: &Operation) -> Attempt {
        if let [Step { key, access: Access::Write(value) }] = &operation.steps[..] {
            let written = session.write(key, &(*value).into()).await;
            return written.map_or_else(
                |error| session.interpret_commit(operation, error),
                |()| Attempt::Completed(operation.done()),
            );
        }
        if operation.steps.iter().all(|step| step.access == Access::Read) {
            let keys: Vec<&str> = operation.steps.iter().map(|step| &*step.key).collect();
            return match session.values(&keys).await {
                Ok(found) => {
                    let results = keys.iter().map(|key| found.get(*key).cloned().unwrap_or_default());
                    Attempt::Completed(operation.succeed(results.collect()))
                }
                Err(error) => session.interpret(operation, error),
            };
        }
        let unfinished = match session.transact(operation).await {
            Ok(Some(results)) => {
                return match session
                    .call("commit")
                    .await
                    .map_err(|error| session.interpret_commit(operation, error))
                {
                    Ok(_) => Attempt::Completed(operation.succeed(results)),
                    // The transaction may still be open, so the session must not be used again.
                    Err(Attempt::Refused(Refusal { reason, .. })) => Attempt::Unknown(reason),
                    Err(attempt) => attempt,
                };
            }
            Ok(None) => Attempt::Completed(operation.unmet()),
            Err(error) => session.interpret(operation, error),
        };
        // Without a commit, the transaction has no effect in any case.
        if session.call("rollback").await.is_err() {
            session.is_over = true;
        }
        unfinished
    }
}
