//! The adaptors that come with rafture. `--adaptor` takes them as `NAME` or `NAME@VERSION`.

use std::path::Path;

use rafture_workloads::systems::find_program;
use rafture_workloads::systems::package::check_word;

use crate::bundle;
use crate::command_line::quoted;
use crate::error::{Error, require};

/// These folders have a script `run` too, but it needs the user's sources.
const TOOLS: [&str; 2] = ["go", "mit-lab"];
/// It has its own Raft, and installs no library.
const UNVERSIONED: &str = "lab";

fn names() -> impl Iterator<Item = &'static str> {
    let folders = bundle::below("adaptors/").filter_map(|(path, _)| path.strip_suffix("/run"));
    folders.filter(|name| !TOOLS.contains(name))
}

/// The line for a shell that starts what `--adaptor` names. A file or a program of the user comes before a shipped adaptor.
pub(super) fn shell_line(command: &str) -> Result<String, Error> {
    let file = bundle::locate(Path::new(command))?;
    if file.is_file() {
        return Ok(quoted(&Path::new(".").join(file).to_string_lossy()));
    }
    let is_name = command.chars().all(|letter| letter.is_alphanumeric() || "-_.+@".contains(letter));
    if !is_name || find_program(&file).is_some() {
        return Ok(command.to_owned());
    }
    let (name, version) = command.split_once('@').map_or((command, None), |(name, rest)| (name, Some(rest)));
    if !names().any(|shipped| shipped == name) {
        let hint = format!("the path of your adaptor, or one of {}", Vec::from_iter(names()).join(", "));
        return Err(Error::Cluster(format!("the adaptor `{command}` was not found (hint: {hint})")));
    }
    require(version.is_none() || name != UNVERSIONED, "this adaptor has no versions (hint: --adaptor lab)")?;
    version.map(check_word).transpose().map_err(Error::Argument)?;
    let script = quoted(&bundle::unpack()?.join(format!("adaptors/{name}/run")).to_string_lossy());
    Ok(version.map(|version| format!("VERSION={version} {script}")).unwrap_or(script))
}
