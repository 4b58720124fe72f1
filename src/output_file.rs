//! The files that flags such as `--html` and `--output` name. A flag replaces only its own earlier output, or an empty file.
//!
//! The reason is the shell: it makes `--html monday.jsonl tuesday.jsonl` of `--html *.jsonl`.

use std::fs::{self, File};
use std::io::Read;
use std::path::Path;

use crate::error::{Error, require, shown};

/// What one flag writes.
pub struct OutputKind {
    /// The flag, with its dashes.
    pub flag: &'static str,
    /// Each output begins with one of these, so a large file of another kind is not read.
    pub starts: &'static [&'static str],
    /// Whether this flag has written a text that begins in this way.
    pub is_own: fn(&str) -> bool,
}

impl OutputKind {
    /// Refuses a file that this flag must not replace. Call it before the work starts.
    pub fn require_replaceable(&self, path: Option<&Path>) -> Result<(), Error> {
        // Devices and pipes have no content to lose. `/dev/stdout` leads to a file if the shell has chosen one.
        let has_content = |path: &&Path| {
            !["/dev/stdout", "/dev/stderr"].map(Path::new).contains(path)
                && fs::metadata(path).is_ok_and(|file| file.is_file() && file.len() > 0)
        };
        let Some(path) = path.filter(has_content) else { return Ok(()) };
        let (flag, file) = (self.flag, shown(path));
        require(
            self.has_written(path).map_err(|source| Error::UnreadableFile(path.to_owned(), source, ""))?,
            &format!(
                "`{flag}` would replace `{file}`, which it has not written (hint: name a new file, or delete that one)"
            ),
        )
    }

    fn has_written(&self, path: &Path) -> std::io::Result<bool> {
        let (mut file, mut bytes) = (File::open(path)?, Vec::new());
        (&mut file).take(4096).read_to_end(&mut bytes)?;
        if !self.starts.iter().any(|start| bytes.starts_with(start.as_bytes())) {
            return Ok(false);
        }
        file.read_to_end(&mut bytes)?;
        Ok(str::from_utf8(&bytes).is_ok_and(self.is_own))
    }
}
