//! `rafture defects`: lists the planted bugs of the built-in node. `cargo xtask defects measure` searches for them.

use clap::Args;
use rafture_checker::verdict::Verdict;
use rafture_node::rules::{Defect, Rules};
use serde_json::json;

/// List the planted bugs of the built-in node
#[derive(Debug, Args)]
pub(crate) struct DefectsArguments {
    /// Print one JSON object for each bug, each on one line
    #[arg(long)]
    json: bool,
}

pub(crate) fn defects(arguments: &DefectsArguments) -> Verdict {
    print!("{}", list(arguments.json));
    Verdict::Valid
}

fn list(is_json: bool) -> String {
    let describe = |defect: &Defect| {
        let Defect { id, tier, change, symptom, faults, source, file, .. } = defect;
        let file = format!("node/src/{file}");
        if is_json {
            let object = json!({
                "id": id, "tier": tier, "change": change, "symptom": symptom, "faults": faults, "source": source,
                "file": file, "benign": !defect.is_bug(),
            });
            return format!("{object}\n");
        }
        let effect = match defect.is_bug() {
            true => format!("{symptom}; needs {faults}; tier {tier}"),
            false if defect.rules == Rules::ALL => "no bug; the node always does this".into(),
            false => "no bug; no check may report it".into(),
        };
        format!("{id:<18} {change}\n{0:18} {effect}\n{0:18} {source}; {file}\n", "")
    };
    let hint = format!("\nto find one: rafture run --defect {} --time-limit 60s\n", Defect::ALL[0]);
    Defect::listed().map(describe).chain((!is_json).then_some(hint)).collect()
}
