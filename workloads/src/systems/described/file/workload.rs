//! `[workloads.NAME]`: the operations of the user's own API, and what judges their history. `docs/own-workload.md` explains each key.

use std::collections::BTreeMap;
use std::path::Path;

use rafture_checker::models::ModelKind;
use serde::Deserialize;

use super::expression::Expression;
use super::values::{Element, InOrder};

/// More keys would hardly ever meet, and the account of service would forget some.
const KEYS_MAX: u64 = 1000;

/// One workload.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields, expecting = "a table with `operations`, and `rules`, `model` or `check`")]
pub(crate) struct WorkloadDescription {
    pub(crate) keys: Option<Keys>,
    pub(crate) operations: InOrder<Action>,
    #[serde(default)]
    pub(crate) rules: InOrder<Rule>,
    pub(crate) model: Option<Program>,
    pub(crate) check: Option<Program>,
}

/// Which keys the clients use, if not the usual five.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(try_from = "Element<BTreeMap<String, toml::Value>>")]
pub(crate) enum Keys {
    Count(u64),
    /// Each is replaced after some operations.
    Changing,
}

impl<Table> TryFrom<Element<Table>> for Keys {
    type Error = String;

    fn try_from(element: Element<Table>) -> Result<Keys, String> {
        match element {
            Element::Number(count) if (1..=KEYS_MAX.cast_signed()).contains(&count) => {
                Ok(Keys::Count(count.cast_unsigned()))
            }
            Element::Text(text) if text == "changing" => Ok(Keys::Changing),
            _ => Err(format!("expected a number of keys from 1 to {KEYS_MAX}, or \"changing\"")),
        }
    }
}

/// One kind of operation.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields, expecting = "a table, which may be empty")]
pub(crate) struct Action {
    #[serde(default = "one")]
    pub(crate) weight: u16,
    #[serde(rename = "if")]
    pub(crate) condition: Option<Expression>,
    pub(crate) value: Option<Expression>,
    /// A read is sent again after an unknown error. So only the user can say that this is safe.
    #[serde(default = "yes")]
    pub(crate) writes: bool,
    #[serde(default, rename = "final")]
    pub(crate) is_final: bool,
    #[serde(default)]
    pub(crate) keep: BTreeMap<String, Expression>,
    #[serde(default)]
    pub(crate) forget: Names,
    /// Whether a result says that the operation had no effect.
    pub(crate) declined: Option<Expression>,
    /// The kind of nodes to which it goes, instead of the nodes for clients.
    pub(crate) kind: Option<String>,
    /// Its command, if the clients speak RESP.
    #[serde(default)]
    pub(crate) resp: Vec<String>,
}

/// A promise about the results of successful operations. It has exactly one of its last three keys.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
#[serde(expecting = "a table with `of`, and `always`, `never-falls` or `grows`")]
pub(crate) struct Rule {
    pub(crate) of: Names,
    #[serde(rename = "if")]
    pub(crate) condition: Option<Expression>,
    #[serde(default)]
    pub(crate) across_keys: bool,
    pub(crate) always: Option<Expression>,
    pub(crate) never_falls: Option<Expression>,
    pub(crate) grows: Option<Expression>,
}

/// One string, or a list of them.
#[derive(Deserialize)]
#[serde(untagged, expecting = "expected a string, or a list of strings")]
enum Strings {
    One(String),
    Many(Vec<String>),
}

/// One name, or several.
#[derive(Debug, Default, Deserialize)]
#[serde(from = "Strings")]
pub(crate) struct Names(pub(crate) Vec<String>);

impl From<Strings> for Names {
    fn from(strings: Strings) -> Names {
        match strings {
            Strings::One(name) => Names(vec![name]),
            Strings::Many(names) => Names(names),
        }
    }
}

/// A program of the user that judges a history.
#[derive(Debug, Clone, Deserialize)]
#[serde(from = "Strings")]
pub struct Program {
    /// What messages call it.
    pub name: String,
    /// The program and its arguments. It is empty until the plan has resolved a single path.
    pub command: Vec<String>,
}

impl From<Strings> for Program {
    fn from(strings: Strings) -> Program {
        match strings {
            Strings::One(name) => Program { name, command: Vec::new() },
            Strings::Many(command) => Program { name: command.join(" "), command },
        }
    }
}

impl Program {
    /// The built-in model that it names.
    pub(crate) fn built_in(&self) -> Option<ModelKind> {
        self.name.parse().ok()
    }

    /// Makes its files relative to the `folder` of the description.
    pub(crate) fn resolve(&mut self, folder: &Path) {
        let path = |word: &str| std::path::absolute(folder.join(word)).unwrap_or_else(|_| word.into());
        for word in self.command.iter_mut().filter(|word| word.contains(['/', '.']) && path(word).is_file()) {
            *word = path(word).display().to_string();
        }
        if self.command.is_empty() {
            let (file, is_python) = (path(&self.name), self.name.ends_with(".py"));
            let needs_python = is_python && file.is_file() && !crate::systems::is_program(&file);
            self.command.extend(needs_python.then(|| "python3".to_owned()));
            self.command.push(file.display().to_string());
        }
    }
}

impl WorkloadDescription {
    pub(crate) fn action(&self, name: &str) -> Option<&Action> {
        self.operations.0.iter().find(|(own, _)| own == name).map(|(_, action)| action)
    }
}

fn one() -> u16 {
    1
}

fn yes() -> bool {
    true
}
