//! What a machine prints on its console.

use std::fs::File;
use std::io::{Read, Seek, SeekFrom};
use std::path::{Path, PathBuf};

use crate::error::{MachineError, at};

/// How much of the console an error quotes.
const TAIL_LINES: usize = 3;

pub(crate) struct Console {
    file: File,
    path: PathBuf,
    /// A line that has only begun.
    begun: String,
}

impl Console {
    /// The console of the machine in `folder`.
    pub(crate) fn open(folder: &Path) -> Result<Console, MachineError> {
        let path = folder.join("console");
        Ok(Console { file: File::open(&path).map_err(at(&path))?, path, begun: String::new() })
    }

    /// The lines that programs have printed since the last call, without those of the kernel.
    pub(crate) fn new_lines(&mut self) -> Result<Vec<String>, MachineError> {
        let new = self.read_new()?;
        self.begun += &new;
        let Some((complete, begun)) = self.begun.rsplit_once('\n') else {
            return Ok(Vec::new());
        };
        let lines = complete.lines().filter(|line| !line.starts_with('[')).map(str::to_owned).collect();
        self.begun = begun.to_owned();
        Ok(lines)
    }

    fn read_new(&mut self) -> Result<String, MachineError> {
        let mut bytes = Vec::new();
        self.file.read_to_end(&mut bytes).map_err(at(&self.path))?;
        Ok(String::from_utf8_lossy(&bytes).replace('\r', ""))
    }

    /// Its last lines, in one.
    pub(crate) fn tail(&mut self) -> String {
        let whole = self.file.seek(SeekFrom::Start(0)).ok().and_then(|_| self.read_new().ok());
        let whole = whole.unwrap_or_default();
        let lines: Vec<&str> = whole.lines().filter(|line| !line.trim().is_empty()).collect();
        lines[lines.len().saturating_sub(TAIL_LINES)..].join(" / ")
    }
}
