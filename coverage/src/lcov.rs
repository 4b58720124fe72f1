//! The counts as LCOV. The count of a line is the number of the runs that have reached it, because Go and JaCoCo only say whether it ran.

use std::collections::BTreeSet;
use std::fmt::Write;

use crate::counts::Counts;

pub(crate) fn text(counts: &Counts) -> String {
    let mut text = String::new();
    for file in counts.files.values().filter(|file| !file.lines.is_empty()) {
        let _ = writeln!(text, "TN:\nSF:{}", file.path.display());
        let (mut names, mut entered) = (BTreeSet::new(), 0);
        for function in file.by_function().filter(|function| !function.name.is_empty()) {
            let (first, runs) =
                (function.lines[0].0, function.lines.iter().map(|(_, line)| line.0).max().unwrap_or(0));
            // Viewers tell functions apart by their names.
            let name = if names.contains(function.name) {
                format!("{}:{first}", function.name)
            } else {
                function.name.into()
            };
            let _ = writeln!(text, "FN:{first},{name}\nFNDA:{runs},{name}");
            names.insert(name);
            entered += usize::from(runs > 0);
        }
        let _ = writeln!(text, "FNF:{}\nFNH:{entered}", names.len());
        for (number, line) in &file.lines {
            let _ = writeln!(text, "DA:{number},{}", line.0);
        }
        let ran = file.lines.values().filter(|line| line.has_run()).count();
        let _ = writeln!(text, "LF:{}\nLH:{ran}\nend_of_record", file.lines.len());
    }
    text
}
