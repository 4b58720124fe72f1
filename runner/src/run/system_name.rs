//! The value of `--system`, taken apart once.

use std::fmt;
use std::ops::Deref;

use rafture_workloads::systems::{described, maelstrom, package};

/// Any text is a name. Only the plan finds out whether that system exists. It dereferences to the text.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SystemName {
    text: String,
    without_version: String,
    version: Option<String>,
    source: Source,
}

/// What says how to run the system.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Source {
    Code,
    Description,
    Maelstrom,
}

impl SystemName {
    pub fn without_version(&self) -> &str {
        &self.without_version
    }

    pub fn version(&self) -> Option<&str> {
        self.version.as_deref()
    }

    /// Whether it names a description: a file, or one that is shipped.
    pub fn is_description(&self) -> bool {
        self.source == Source::Description
    }

    /// Whether it names a program for Maelstrom.
    pub fn is_maelstrom(&self) -> bool {
        self.source == Source::Maelstrom
    }
}

impl From<&str> for SystemName {
    fn from(text: &str) -> SystemName {
        let (name, version) = package::split(text);
        let source = match maelstrom::command_of(text) {
            Some(_) => Source::Maelstrom,
            None if described::is_description(text) => Source::Description,
            None => Source::Code,
        };
        SystemName {
            text: text.into(),
            without_version: name.into(),
            version: version.map(Into::into),
            source,
        }
    }
}

impl Deref for SystemName {
    type Target = str;

    fn deref(&self) -> &str {
        &self.text
    }
}

impl fmt::Display for SystemName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(&self.text)
    }
}
