//! The built-in node as a described program, so that a search has no more than it has for anybody's server.

use std::path::Path;

use rafture::error::Error;
use rafture::for_xtask::write;
use rafture_node::rules::{Defect, Rules};

use super::search::{Method, Task};

const FULL: &str = include_str!("../../../examples/rafture.toml");
const BARE: &str = include_str!("../../../examples/rafture-bare.toml");
/// The word of the command behind which a planted bug is switched on.
const SUBCOMMAND: &str = "\"node\",";

/// Writes the description of a node with this bug into `store`, where the command that repeats a run finds it. Returns the flags that use it.
pub(super) fn flags(defect: &Defect, task: &Task, store: &Path) -> Result<Vec<String>, Error> {
    let (kind, text) = if task.method == Method::Bare { ("bare", BARE) } else { ("outside", FULL) };
    let name = format!("{kind}-{defect}");
    let file = store.join(format!("{name}.toml"));
    // Atomically, because another search may be reading it.
    write(&file, &with_bug(text, defect))?;
    Ok(vec![format!("--system={}", file.display()), format!("--name={name}")])
}

fn with_bug(description: &str, defect: &Defect) -> String {
    if defect.rules == Rules::ALL {
        return description.to_owned();
    }
    description.replace(SUBCOMMAND, &format!("{SUBCOMMAND} \"--defect\", \"{defect}\","))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn both_descriptions_get_the_bug_and_no_trace() {
        for description in [FULL, BARE] {
            assert!(with_bug(description, &Defect::ALL[0]).contains(r#""node", "--defect", "read-local","#));
            assert!(!description.contains("\"--trace"));
        }
    }
}
