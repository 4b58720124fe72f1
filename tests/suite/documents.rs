//! The links and examples in the documents are true. The examples of `CONTRIBUTING.md` are real code: each one names its file, and must
//! appear there.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use crate::command::{end, rafture, skip};

fn root() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR"))
}

/// The Markdown files in a folder and below it, without those that a build has left there.
fn pages(folder: &Path) -> Vec<PathBuf> {
    let paths = fs::read_dir(folder).expect("a folder").map(|entry| entry.expect("an entry").path());
    let paths = paths.filter(|path| !path.ends_with("target"));
    let paths = paths.flat_map(|path| if path.is_dir() { pages(&path) } else { vec![path] });
    paths.filter(|path| path.extension().is_some_and(|extension| extension == "md")).collect()
}

/// The pages of the manual, the findings and the measurements, and the three beside the README.
fn pages_below_the_readme() -> Vec<PathBuf> {
    let beside = ["ARCHITECTURE.md", "CHANGELOG.md", "CONTRIBUTING.md"].map(|name| root().join(name));
    let folders = ["docs", "reproducers", "benches"].map(|name| root().join(name));
    folders.iter().flat_map(|folder| pages(folder)).chain(beside).collect()
}

/// A page without its blocks of code.
fn prose(page: &Path) -> String {
    fs::read_to_string(page).expect("a page").split("```").step_by(2).collect()
}

/// The links of a page into the repository: the file, and the anchor, which may be empty.
fn links(page: &Path) -> Vec<(PathBuf, String)> {
    let text = prose(page);
    let targets = text.split("](").skip(1).filter_map(|rest| rest.split(')').next());
    let link = |target: &str| {
        let (file, anchor) = target.split_once('#').unwrap_or((target, ""));
        (if file.is_empty() { page.to_owned() } else { page.with_file_name(file) }, anchor.to_owned())
    };
    targets.filter(|target| !target.contains("://")).map(link).collect()
}

/// The anchors of the headings of a page, as GitHub makes them.
fn anchors(page: &Path) -> Vec<String> {
    let anchor = |heading: &str| {
        let words = heading.trim_start_matches('#').trim().to_lowercase().replace(' ', "-");
        words.replace(|character: char| !character.is_alphanumeric() && !"-_".contains(character), "")
    };
    prose(page).lines().filter(|line| line.starts_with('#')).map(anchor).collect()
}

#[test]
fn the_index_links_every_page() {
    let lists =
        ["README.md", "docs/README.md", "docs/findings.md", "docs/track-record.md", "reproducers/README.md"];
    let links = lists.into_iter().flat_map(|page| links(&root().join(page)));
    let linked: Vec<PathBuf> = links.filter_map(|(file, _)| file.canonicalize().ok()).collect();
    let mut missing = pages_below_the_readme();
    missing.retain(|page| !linked.contains(&page.canonicalize().expect("a page")));
    assert!(missing.is_empty(), "the index does not link {missing:?}");
}

#[test]
fn every_link_leads_to_a_file_and_a_heading() {
    let mut broken = Vec::new();
    for page in pages_below_the_readme().into_iter().chain([root().join("README.md")]) {
        for (file, anchor) in links(&page) {
            if !file.exists() || !(anchor.is_empty() || anchors(&file).contains(&anchor)) {
                broken.push(format!("{}: {}#{anchor}", page.display(), file.display()));
            }
        }
    }
    assert!(broken.is_empty(), "these links are broken:\n{}", broken.join("\n"));
}

#[test]
fn the_examples_for_contributors_are_in_the_code() {
    let page = fs::read_to_string(root().join("CONTRIBUTING.md")).expect("a page");
    let examples: Vec<&str> =
        page.split("```rust\n").skip(1).filter_map(|rest| rest.split("```").next()).collect();
    assert!(examples.len() >= 7, "{} examples", examples.len());
    for example in examples {
        let (first, code) = example.split_once('\n').expect("a line that names the file");
        let file = first.strip_prefix("// ").expect("a file name");
        let text = fs::read_to_string(root().join(file)).unwrap_or_else(|error| panic!("{file}: {error}"));
        let is_elision = |line: &&str| line.trim() == "// …";
        for part in code.lines().collect::<Vec<_>>().split(|line| is_elision(line)) {
            let part = part.join("\n");
            assert!(
                text.contains(part.trim_end()),
                "{file} does not contain this part of the example:\n{part}"
            );
        }
    }
}

#[test]
#[ignore = "second tier: needs Python"]
fn histories_as_in_the_document_are_valid() {
    let page = include_str!("../../docs/history-format.md");
    let example = |language: &str| {
        let rest = page.split_once(&format!("```{language}\n")).expect("an example").1;
        rest.split_once("```").expect("its end").0
    };
    let folder = tempfile::tempdir().expect("a folder");
    let history = folder.path().join("history.jsonl");
    let check = || {
        let ended = end(rafture("check --json").arg(&history));
        let outcome: serde_json::Value = serde_json::from_str(&ended.out).expect("an object");
        assert_eq!(
            (&outcome["verdict"], &outcome["operations"]),
            (&"valid".into(), &2.into()),
            "{}",
            ended.err
        );
    };
    fs::write(&history, example("json")).expect("a file");
    check();
    let database = "class database:\n    def write(value): database.value = value\n    def read(): return database.value\n";
    let script = format!("{database}{}\nwrite(0, 7)\nread(1)\n", example("python"));
    match Command::new("python3").arg("-c").arg(script).current_dir(&folder).status() {
        Ok(status) => assert!(status.success()),
        Err(error) => return skip(&format!("python3 cannot be started: {error}")),
    }
    check();
}

/// The words of a page, with one space between them.
fn words(page: &str) -> String {
    Vec::from_iter(fs::read_to_string(root().join(page)).expect("a page").split_whitespace()).join(" ")
}

#[test]
fn the_count_of_findings_follows_from_their_tables() {
    let index = root().join("reproducers/README.md");
    let text = prose(&index);
    let rows_before = |heading: &str| -> Vec<Vec<&str>> {
        let lines = text.split_once(heading).expect("a heading").0.lines();
        let rows = lines.filter(|line| line.starts_with('|') && line.contains(".md)"));
        rows.map(|line| line.split('|').map(str::trim).skip(1).collect()).collect()
    };
    assert_eq!(rows_before("## Without a page").len() + 1, pages(&root().join("reproducers")).len());
    let worst = rows_before("## The cluster stops");
    assert!(worst.iter().all(|cells| cells[5].starts_with('[')), "each needs a reproducer");
    let systems = BTreeSet::from_iter(worst.iter().map(|cells| cells[0].split(' ').next()));
    let unreported = Vec::from_iter(worst.iter().filter(|cells| cells[4] == "–"));
    let searched = unreported.iter().filter(|cells| cells[3] == "run").count();
    let claims = [
        format!("**{} bugs** in {} implementations", worst.len(), systems.len()),
        format!(
            "For {} of these bugs, we know of no earlier report. rafture discovered {searched} of",
            unreported.len()
        ),
    ];
    for page in ["README.md", "docs/findings.md"] {
        assert!(claims.iter().all(|claim| words(page).contains(claim)), "{page}: {claims:?}");
    }
}

#[test]
fn the_table_of_findings_in_the_manual_follows_from_the_full_list() {
    let (list, manual) =
        (prose(&root().join("reproducers/README.md")), prose(&root().join("docs/findings.md")));
    let harms = ["A write is lost", "An answer is wrong", "The cluster stops", "A node stops"];
    let mut counts: BTreeMap<&str, [usize; 4]> = BTreeMap::new();
    for (column, harm) in harms.into_iter().enumerate() {
        let section = list.split("\n## ").find(|section| section.starts_with(harm)).expect(harm);
        for row in section.lines().filter(|line| line.starts_with('|') && line.contains(".md)")) {
            counts.entry(row.split(' ').nth(1).expect("a system")).or_default()[column] += 1;
        }
    }
    for (system, counts) in counts {
        let cells = counts.map(|count| if count == 0 { "–".into() } else { count.to_string() }).join(" | ");
        let row = manual.lines().find(|line| line.starts_with(&format!("| {system} "))).expect(system);
        assert!(row.ends_with(&format!(" | {cells} |")), "{row} must end with {cells}");
    }
}

#[test]
fn the_manual_has_each_flag_that_the_command_of_a_run_can_have() {
    let manual = String::from_iter(pages(&root().join("docs")).iter().flat_map(fs::read_to_string));
    let flag = regex::Regex::new("--[a-z-]+").expect("a pattern");
    let flags = |text| BTreeSet::from_iter(flag.find_iter(text).map(|found| found.as_str()));
    let help = end(&mut rafture("run --help")).out;
    assert_eq!(Vec::from_iter(flags(&help).difference(&flags(&manual))), [&""; 0]);
}
