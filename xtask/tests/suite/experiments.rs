//! `cargo xtask figure16` and `cargo xtask study`: their figures and files.

use serde_json::Value;

use crate::command::{Ended, Folder, skip};

fn experiment(folder: &Folder, arguments: &str) -> Ended {
    folder.end(&format!("{arguments} --output ."))
}

#[test]
fn figure_16_has_each_percentile_beside_the_published_one() {
    let folder = Folder::new();
    let ended = experiment(
        &folder,
        "figure16 --sim --candidates 150ms..300ms,12ms..24ms --simulated-trials 1000 --json",
    )
    .with_code(0);
    let found = ended.json();
    let curves = found["figure16"].as_array().expect("curves");
    let panels: Vec<&Value> = curves.iter().map(|curve| &curve["panel"]).collect();
    assert_eq!(panels, ["randomness", "timeout", "timeout"]);
    assert_eq!(curves[0]["simulated"], curves[2]["simulated"], "both panels have 150 to 300 ms");
    assert_eq!((&curves[0]["simulated"]["trials"], &curves[0]["real"]), (&1000.into(), &Value::Null));
    let median = &curves[0]["points"][2];
    assert_eq!((&median["published_ms"], &median["simulated"]["is_near"]), (&171.0.into(), &true.into()));
    assert_eq!(median["simulated"]["ms"], curves[0]["simulated"]["heartbeat"]["p50"]);
    for file in ["report.html", "summary.md", "plots/figure16.svg"] {
        assert!(folder.read(file).contains("12–24 ms"), "{file}");
    }
}

#[test]
#[ignore = "second tier: real clusters"]
fn figure_16_is_measured_with_real_processes() {
    let folder = Folder::new();
    let ended = experiment(&folder, "figure16 --real --candidates 150ms..300ms --trials 3 --json");
    if ended.code == 4 && ended.err.contains("needs network namespaces") {
        return skip(ended.err.lines().last().expect("a reason"));
    }
    assert_eq!(ended.code, 0, "{ended}");
    let curve = &ended.json()["figure16"][0];
    assert_eq!((&curve["real"]["trials"], &curve["simulated"]), (&3.into(), &Value::Null), "{curve}");
}

#[test]
fn a_study_has_findings_and_pictures() {
    let folder = Folder::new();
    let ended = experiment(&folder, "study mixed-ranges --simulated-trials 200 --json").with_code(0);
    let study = &ended.json()["studies"][0];
    let medians = &study["charts"][0]["lines"][0]["points"];
    let [long, short] = [0, 5].map(|nodes| medians[nodes][1].as_f64().expect("a median"));
    assert!(long > 300.0 && short < 250.0, "{medians}");
    let finding = study["findings"][0].as_str().expect("a sentence");
    assert!(finding.contains(&format!("from {long:.1} to {short:.1}")), "{finding}");
    assert!(folder.join("plots/mixed-ranges-1.png").is_file());
}

#[test]
fn an_unknown_study_or_curve_is_refused_in_one_line() {
    let folder = Folder::new();
    experiment(&folder, "study rain").assert_refused(&["unknown study `rain`", "hint"]);
    experiment(&folder, "figure16 --candidates 1s..2s")
        .assert_refused(&["Figure 16 has no curve for 1s..2s", "hint"]);
}
