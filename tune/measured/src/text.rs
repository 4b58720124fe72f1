//! The text of a file, as shells, editors and spreadsheets save it.

use std::fs::File;
use std::io::{self, Read};
use std::path::Path;
use std::time::UNIX_EPOCH;

use rafture_reports::text_drawing::plain;
use rafture_types::text::{NOT_UTF8, REPLACEMENT, decode};

use super::Problem;

const BYTES_MAX: u64 = 64 << 20;

/// The text, and the time of the file in seconds since 1970.
pub fn read(file: &Path) -> io::Result<(String, Option<f64>)> {
    let all = |source: &mut dyn Read| {
        let mut bytes = Vec::new();
        source.take(BYTES_MAX + 1).read_to_end(&mut bytes)?;
        if bytes.len() as u64 > BYTES_MAX {
            Err(io::Error::other("it has more than 64 MiB"))
        } else {
            Ok(bytes)
        }
    };
    let mut file = File::open(file)?;
    let mut bytes = all(&mut file)?;
    if bytes.starts_with(&[0x1f, 0x8b]) {
        bytes = all(&mut flate2::read::MultiGzDecoder::new(&bytes[..]))?;
    }
    let mut text = decode(&bytes).into_owned();
    if text.contains('\r') {
        text = text.replace("\r\n", "\n");
    }
    // Files that were joined have byte order marks within them.
    for (odd, usual) in [('\r', "\n"), ('\u{feff}', ""), ('\u{a0}', " ")] {
        if text.contains(odd) {
            text = text.replace(odd, usual);
        }
    }
    if text.contains('\u{1b}') {
        // Prompts and `grep` have colours.
        text = text
            .lines()
            .map(|line| line.split('\t').map(plain).collect::<Vec<_>>().join("\t") + "\n")
            .collect();
    }
    let saved = file.metadata()?.modified().ok().and_then(|time| time.duration_since(UNIX_EPOCH).ok());
    Ok((text, saved.map(|time| time.as_secs_f64())))
}

/// Whether a line only surrounds the data of a paste: a prompt with its command, the progress meter of curl, or a fence of Markdown.
pub(super) fn is_prompt(line: &str) -> bool {
    const STARTS: [&str; 14] =
        ["$", "%", ">", "❯", "➜", "~", "/ #", "PS ", "C:\\", "```", "curl ", "--", "| ", "Dload "];
    let line = line.trim();
    if line.starts_with(|first: char| first.is_ascii_digit()) {
        return line.contains(':') && line.contains("--:--") && !line.contains('_');
    }
    // `root@db1:~#`, `[me@db1 ~]$`, `sh-5.1#`, `db1:~$`
    let is_shell = |(before, _): (&str, &str)| {
        (before.contains(['@', '~']) || before.contains("sh-")) && !before.contains('{')
    };
    STARTS.iter().any(|start| line.starts_with(start))
        || line.split_once(['$', '#', '%', '>']).is_some_and(is_shell)
}

/// The lines with their numbers, without empty ones and prompts.
pub(super) fn lines(text: &str) -> impl Iterator<Item = (usize, &str)> + Clone {
    (1..).zip(text.lines()).filter(|(_, line)| !line.trim().is_empty() && !is_prompt(line))
}

/// Refuses other bytes than UTF-8 outside of prompts and comments. With a replacement, the `µs` of Windows would be read as seconds.
pub(super) fn require_utf8(text: &str) -> Result<(), Problem> {
    // UTF-16 without a byte order mark has zeros.
    let is_wrong = |line: &str| line.contains([REPLACEMENT, '\0']) && !line.trim_start().starts_with('#');
    match lines(text).find(|(_, line)| is_wrong(line)) {
        Some((number, _)) => Err((number, format!("this line {NOT_UTF8}"))),
        None => Ok(()),
    }
}

/// The start of a text, for a message.
pub fn start(text: &str) -> String {
    text.chars().take(60).collect()
}
