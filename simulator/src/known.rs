//! The file of accepted signatures.

use serde::Deserialize;

use crate::switch::{Group, Switch};

/// Reads one signature from each line. `#` begins a comment. A line may also be one that `rafture sim --json` has printed.
///
/// # Errors
/// A message that begins with `line:column: `.
pub fn signatures(text: &str) -> Result<Vec<String>, String> {
    #[derive(Deserialize)]
    struct Printed {
        signature: String,
    }
    let mut all = Vec::new();
    for (number, line) in
        (1..).zip(text.trim_start_matches('\u{feff}').replace("\r\n", "\n").split(['\n', '\r']))
    {
        let signature = match serde_json::from_str(line) {
            Ok(Printed { signature }) => signature,
            Err(_) => line.split('#').next().unwrap_or_default().trim().trim_matches(['"', '`']).to_owned(),
        };
        let check = signature.split('/').next().and_then(Switch::named);
        let is_check = check.is_some_and(|check| matches!(check.group(), Group::Check | Group::Promise));
        if is_check && !signature.contains(char::is_whitespace) {
            all.push(signature);
        } else if !signature.is_empty() {
            let shown: String = signature.chars().take(60).flat_map(char::escape_debug).collect();
            return Err(format!(
                "{number}:1: `{shown}` is no signature (hint: one on each line, such as `own-term`; `#` begins a comment)"
            ));
        }
    }
    Ok(all)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn signatures_are_read_as_people_save_them() {
        let text = "\u{feff}# accepted\r\nown-term  # see the tracker\r\n\r\n  \"commit/append\"\r{\"signature\":\"once\",\"steps\":3}";
        assert_eq!(signatures(text), Ok(["own-term", "commit/append", "once"].map(String::from).to_vec()));
        assert!(
            signatures("once\nown term")
                .is_err_and(|error| error.starts_with("2:1: `own term` is no signature"))
        );
    }
}
