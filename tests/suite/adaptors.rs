//! `rafture sim --adaptor`, `doctor --adaptor` and `init --adaptor`: the templates, the built-in adaptor, and adaptors that break.

use std::fs;
use std::io::{BufRead, BufReader};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use serde_json::Value;

use crate::command::{Ended, Folder, at_once, end, has, has_python, need, rafture};
use crate::programs::write_script;

pub(crate) fn shipped(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("adaptors").join(name)
}

/// A command in `folder`, with an adaptor.
pub(crate) fn with(folder: &Path, arguments: &str, adaptor: impl AsRef<std::ffi::OsStr>) -> Command {
    let mut command = rafture(arguments);
    command.arg("--adaptor").arg(adaptor).current_dir(folder).env_remove("VERSION");
    command
}

pub(crate) fn findings(ended: &Ended) -> Vec<Value> {
    ended.out.lines().map(|line| serde_json::from_str(line).expect("each line is a finding")).collect()
}

/// The Raft of `rafture init --adaptor python` in `folder`, with some lines changed. Returns its command.
pub(crate) fn lab_with(folder: &Path, changes: &[(&str, &str)]) -> &'static str {
    end(rafture("init --adaptor python").current_dir(folder)).assert_says(0, "doctor --adaptor adaptor/run");
    let file = folder.join("adaptor/adaptor.py");
    let change = |text: String, (old, new): &(&str, &str)| {
        assert_eq!(text.matches(old).count(), 1, "{old}");
        text.replace(old, new)
    };
    fs::write(&file, changes.iter().fold(fs::read_to_string(&file).expect("the adaptor"), change))
        .expect("a file");
    "adaptor/run"
}

/// Without one of its rules, a vote is given twice in a term.
const VOTES_TWICE: (&str, &str) = (" and self.vote in (None, candidate)", "");

#[test]
#[ignore = "second tier: an adaptor"]
fn a_finding_is_small_repeats_has_a_page_and_can_be_accepted() {
    need!(has_python());
    let folder = Folder::new();
    let (folder, search) = (folder.path(), "sim --seeds 300 --jobs 1 --json");
    let adaptor = lab_with(folder, &[VOTES_TWICE, ("\"name\": \"lab\"", "\"name\": \"<b>lab</b>\"")]);
    let found = end(&mut with(folder, search, adaptor));
    found.assert_says(1, "1 new finding");
    let [finding] = &findings(&found)[..] else { panic!("{found}") };
    assert_eq!((&finding["check"], &finding["signature"]), (&"vote".into(), &"vote/vote".into()));
    assert!(finding["steps"].as_u64().is_some_and(|steps| steps <= 5), "{finding}");
    let page = fs::read_to_string(folder.join(finding["page"].as_str().expect("a path"))).expect("a page");
    let diagram = folder.join(finding["page"].as_str().expect("a path")).with_file_name("diagram.svg");
    assert!(page.contains(&fs::read_to_string(diagram).expect("a picture")));
    assert!(
        page.contains("<svg") && page.contains("voted for both") && page.contains("&lt;b&gt;lab"),
        "{page}"
    );

    let command =
        finding["command"].as_str().and_then(|command| command.strip_prefix("rafture ")).expect("a command");
    let again = end(rafture(command).arg("--trace").current_dir(folder));
    again.assert_says(1, finding["sentence"].as_str().expect("a sentence"));
    let case = format!("sim --case {}", finding["case"].as_str().expect("a path"));
    end(&mut with(folder, &case, shipped("lab/run"))).assert_says(0, "the case passes with lab");

    fs::write(folder.join("known.txt"), &found.out).expect("a file");
    let accepted = end(rafture(command).args(["--known", "known.txt", "--json"]).current_dir(folder));
    assert_eq!((accepted.code, &findings(&accepted)[0]["known"]), (0, &true.into()));
}

#[test]
#[ignore = "second tier: an adaptor"]
fn a_frequent_bug_does_not_hide_a_rare_one() {
    need!(has_python());
    let folder = Folder::new();
    // Each restart fails. The other bug needs a repeated message.
    let at_restart = (
        "            self.term, self.vote = saved[\"term\"]",
        "            self.term, self.vote = saved[\"trem\"]",
    );
    let falls = ("max(self.matched[peer], message[\"index\"])", "message[\"index\"]");
    let adaptor = lab_with(folder.path(), &[at_restart, falls]);
    let found = end(&mut with(folder.path(), "sim --seeds 120 --jobs 1 --keep-going --json", adaptor));
    let runs = |signature: &str| {
        findings(&found).iter().find(|line| line["signature"] == signature).map(|line| line["runs"].as_u64())
    };
    assert!(runs("progress/match-falls/append-reply").is_some(), "{found}");
    // More than half of all cases would have a kill.
    let restarts = runs("failure/adaptor.py-KeyError-in-__init__-trem/start").flatten();
    assert!(restarts.is_some_and(|runs| runs < 30), "{found}");
}

#[test]
fn a_search_looks_for_some_signatures_within_its_processor_time() {
    let folder = Folder::new();
    let search = |flags: &str| {
        let flags = format!("sim --defect mem-vote --option self-checks=false --jobs 1 --json {flags}");
        end(&mut with(folder.path(), &flags, "rafture"))
    };
    let found = search("--look-for ^term --cpu-time 1m");
    let new: Vec<Value> = findings(&found).into_iter().filter(|line| line["known"] == false).collect();
    found.assert_says(1, "1 new finding and 1 known");
    assert_eq!((&new[0]["check"], &new[0]["after"]), (&"term".into(), &serde_json::json!([])));
    assert!(new[0]["processor_seconds"].as_f64().is_some_and(|seconds| seconds > 0.0), "{}", new[0]);
    // A pattern with a typo matches nothing, and the violations are still there.
    let missed = search("--look-for ^trem --seeds 20");
    missed.assert_says(1, "invalid: nothing that --look-for asks for, but ");
    let lines = findings(&missed);
    assert!(!lines.is_empty() && lines.iter().all(|line| line["known"] == false && line["sought"] == false));
    let case =
        format!("sim --defect mem-vote --look-for ^trem --case {}", new[0]["case"].as_str().expect("a path"));
    end(&mut with(folder.path(), &case, "rafture")).assert_says(1, "term");
    let correct = "sim --look-for ^term --cpu-time 300ms";
    end(&mut with(folder.path(), correct, "rafture")).assert_says(0, "valid: no new finding in ");
    search("--look-for (").assert_says(254, "`(` is no regular expression");
}

#[test]
fn a_seed_repeats_a_search_of_several_runs() {
    let folder = Folder::new();
    let steps = |flags: &str| {
        let ended = end(&mut with(folder.path(), &format!("sim {flags} --seeds 2 --jobs 1"), "rafture"));
        ended.assert_says(0, "no new finding in 2 runs");
        ended.out.split(" steps").next().expect("a line").to_owned()
    };
    assert_eq!(steps("--seed 7"), steps("--seed 7"));
    assert_ne!(steps("--seed 7"), steps("--seed 8"));
}

#[test]
fn a_known_finding_does_not_hide_another_bug_with_its_signature() {
    let folder = Folder::new();
    let search = |known: &str| {
        folder.write("known.txt", known);
        let flags =
            "sim --defect read-local --option self-checks=false --seeds 150 --jobs 1 --known known.txt";
        end(&mut with(folder.path(), flags, "rafture"))
    };
    let of_raft_rs = search(&fs::read_to_string(shipped("raft-rs/known.txt")).expect("a file"));
    of_raft_rs.assert_says(1, "the known findings of `raft-rs` are not accepted");
    // Some cases of this bug have a lease too. The search must go on until one has none.
    let tied = search("fresh-read with lease=true\nfresh-read with lease=false kill hold pause loss clock");
    tied.assert_says(1, "\nfresh-read in ");
    let all_needs = search("fresh-read with read");
    all_needs.assert_says(0, "no new finding and 1 known");
    assert!(!all_needs.err.contains("warning"), "{}", all_needs.err);
    // The files of 0.2.0 have only signatures.
    search("fresh-read").assert_says(0, "the known line `fresh-read` hides every bug");
}

/// The lab with these changes is a legal Raft. It gets a warning whose signature begins like this, and that is an error on request.
fn assert_is_only_warned(signature: &str, changes: &[(&str, &str)]) {
    need!(has_python());
    let folder = Folder::new();
    let (folder, search) = (folder.path(), "sim --seeds 40 --jobs 1 --json");
    let adaptor = lab_with(folder, changes);
    let is_it = |line: &Value| line["signature"].as_str().is_some_and(|own| own.starts_with(signature));
    let warned = end(&mut with(folder, search, adaptor));
    warned.assert_says(0, "valid: no new finding, with ");
    let warning = findings(&warned).into_iter().find(is_it).unwrap_or_else(|| panic!("{}", warned.out));
    assert!(warning["warning"] == true && warning["stricter_than_safety"].is_string(), "{warning}");

    // The case fails as it is, and also in the form that 0.2.0 has stored.
    let file = folder.join(warning["case"].as_str().expect("a path"));
    let replay = || end(with(folder, "sim", adaptor).arg("--case").arg(&file));
    replay().assert_says(1, &format!("\n{signature}"));
    let mut case: Value = serde_json::from_slice(&fs::read(&file).expect("a case")).expect("JSON");
    assert!(case.as_object_mut().and_then(|case| case.remove("warnings")).is_some());
    fs::write(&file, case.to_string()).expect("a file");
    replay().assert_says(1, "this rule is stricter than safety");

    let strict = end(with(folder, search, adaptor).arg("--strict"));
    strict.assert_says(1, "1 new finding");
    assert!(findings(&strict).iter().all(|line| line["warning"] == false), "{strict}");
}

const NO_EMPTY_ENTRY: (&str, &str) = ("self.append(0, step)", "self.send_heartbeats(step)");
const OWN_TERM: &str = "self.is_majority(copies) and self.log[index][0] == self.term";
const NEVER_CAMPAIGNS: (&str, &str) = (
    "        elif request[\"type\"] == \"tick\":\n",
    "        elif request[\"type\"] == \"tick\" and self.me == 3:\n            self.reset_timer(step)\n        \
     elif request[\"type\"] == \"tick\":\n",
);
const APPLIES_NOTHING: (&str, &str) =
    ("while self.applied < self.commit:", "while self.applied < self.commit and self.me != 3:");

#[test]
#[ignore = "second tier: an adaptor"]
fn the_next_index_of_figure_2_is_legal() {
    let lowers = ("self.matched[peer] + 1, min(before, message[\"index\"] + 1)", "1, before - 1");
    assert_is_only_warned("progress/next-behind-match", &[lowers]);
}

#[test]
#[ignore = "second tier: an adaptor"]
fn indexes_that_decrease_as_in_the_specification_are_legal() {
    let commit = ("max(self.commit, min(message[\"commit\"], index))", "min(message[\"commit\"], index)");
    let matched = ("max(self.matched[peer], message[\"index\"])", "message[\"index\"]");
    assert_is_only_warned("commit/append", &[commit, matched]);
}

#[test]
#[ignore = "second tier: an adaptor"]
fn a_leader_without_an_empty_entry_is_legal() {
    assert_is_only_warned("catch-up/leader-behind", &[NO_EMPTY_ENTRY]);
}

#[test]
#[ignore = "second tier: an adaptor"]
fn a_leader_in_place_of_the_vote_is_legal() {
    let follows = "            self.role = \"follower\"\n";
    assert_is_only_warned("vote/append", &[(follows, &format!("{follows}            self.vote = leader\n"))]);
}

#[test]
#[ignore = "second tier: an adaptor"]
fn an_old_entry_that_all_voters_have_is_legal_to_commit() {
    let all = format!("copies > len(self.peers) or {OWN_TERM}");
    assert_is_only_warned("own-term", &[NO_EMPTY_ENTRY, (OWN_TERM, &all)]);
}

#[test]
#[ignore = "second tier: an adaptor"]
fn a_witness_is_legal() {
    assert_is_only_warned("catch-up/behind", &[NEVER_CAMPAIGNS, APPLIES_NOTHING]);
}

#[test]
#[ignore = "second tier: an adaptor"]
fn a_witness_that_counts_its_entries_as_applied_is_legal() {
    let skips = (
        "if command := self.log[self.applied][1]:",
        "if self.me != 3 and (command := self.log[self.applied][1]):",
    );
    assert_is_only_warned("state/length", &[NEVER_CAMPAIGNS, skips]);
}

#[test]
#[ignore = "second tier: an adaptor"]
fn a_witness_that_says_so_is_legal_also_in_a_strict_search() {
    need!(has_python());
    let folder = Folder::new();
    let says = ("\"role\": self.role,", "\"role\": self.role, \"witness\": self.me == 3,");
    let adaptor = lab_with(folder.path(), &[NEVER_CAMPAIGNS, APPLIES_NOTHING, says]);
    let ended = end(&mut with(folder.path(), "sim --seeds 60 --jobs 1 --strict", adaptor));
    ended.assert_says(0, "no new finding in 60 runs");
}

#[test]
#[ignore = "second tier: an adaptor"]
fn the_bugs_beside_the_legal_variants_are_errors() {
    need!(has_python());
    let only_leaders_apply =
        (APPLIES_NOTHING.0, "while self.applied < self.commit and self.role == \"leader\":");
    let bugs = [
        ("own-term", vec![NO_EMPTY_ENTRY, (OWN_TERM, "self.is_majority(copies)")]),
        ("catch-up/behind", vec![APPLIES_NOTHING]),
        ("catch-up/behind", vec![only_leaders_apply]),
    ];
    for (signature, changes) in bugs {
        let folder = Folder::new();
        let adaptor = lab_with(folder.path(), &changes);
        let ended = end(&mut with(folder.path(), "sim --seeds 300 --jobs 1 --json", adaptor));
        let is_error = |line: &Value| {
            line["signature"].as_str().is_some_and(|own| own.starts_with(signature))
                && line["stricter_than_safety"].is_null()
        };
        assert!(ended.code == 1 && findings(&ended).iter().any(is_error), "{signature}: {ended}");
    }
}

#[test]
#[ignore = "second tier: an adaptor"]
fn the_doctor_shows_the_first_step_that_differs() {
    need!(has_python());
    let folder = Folder::new();
    let adaptor = lab_with(folder.path(), &[("step.random %", "__import__(\"random\").getrandbits(32) %")]);
    let ended = end(&mut with(folder.path(), "doctor", adaptor));
    ended.assert_says(4, "two runs of one case first differ at step 4");
    assert!(ended.out.contains("yes restarts"), "{ended}");
}

#[test]
#[ignore = "second tier: an adaptor"]
fn an_adaptor_that_breaks_the_protocol_is_named_and_not_accused() {
    let folder = Folder::new();
    let described = |more: &str| {
        format!(r#"read l; echo '{{"protocol":1,"name":"x","election_timeout":300000{more}}}'; "#)
    };
    let replies =
        |reply: &str| format!("{}read l; echo '{{}}'; while read l; do echo '{reply}'; done", described(""));
    let cases = [
        ("no-such-program".to_owned(), "`no-such-program` was not found (hint: "),
        ("no-such-program --flag".to_owned(), "no-such-program: not found"),
        (
            described("") + "read l; echo my last words >&2; exit 7",
            "ended with exit code 7; it wrote: my last words; repeat: ",
        ),
        (
            described("") + "echo stuck >&2; read l; echo here >&2; exec sleep 600",
            "did not answer within 10s; it wrote: ",
        ),
        ("yes".into(), "print all else to standard error"),
        ("exec tr -d '\\n' </dev/zero".into(), "answered more than 16 MiB"),
        (described(r#","netwrok":"connections""#), "unknown field `netwrok`"),
        (described(r#","features":["reads"]"#), "unknown feature `reads` (hint: read, "),
        (described("").replace(":1,", ":2,"), "has protocol 2"),
        (described("").replace("300000", "300"), "hint: microseconds"),
        (replies(r#"{"outputs":[{"type":"send","message":1}]}"#), "needs `to`"),
        (replies(r#"{"status":{"vote":0}}"#), "names node 0"),
        (replies(r#"{"status":{"role":"boss"}}"#), "unknown variant `boss`"),
        (replies(r#"{"status":{"commit":99999999999}}"#), "count entries from 1"),
    ];
    at_once(&cases, |(adaptor, message)| {
        let ended = end(&mut with(folder.path(), "sim --jobs 1 --json", adaptor));
        ended.assert_says(4, message);
        assert_eq!(ended.out, "", "{adaptor}");
    });
    let idle = end(&mut with(folder.path(), "sim --seeds 3 --without serves,majority", replies("{}")));
    idle.assert_says(3, "no request was ever done");
}

#[test]
fn an_adaptor_that_dies_is_a_finding_only_if_that_repeats() {
    let folder = Folder::new();
    let search = |at_proposal: &str| {
        let adaptor = format!(
            r#"read l; echo '{{"protocol":1,"name":"x","election_timeout":300000}}'
            while read l; do case $l in *propose*) {at_proposal};; esac; echo '{{}}'; done"#
        );
        end(&mut with(folder.path(), "sim --jobs 1 --seeds 3", adaptor))
    };
    let always = search("echo boom >&2; exit 7");
    always.assert_says(1, "failure/died/propose");
    always.assert_says(1, "exit code 7; it wrote: boom");
    search("mkdir once && exit 7").assert_says(4, "ended with exit code 7");
}

#[test]
fn two_causes_of_one_signature_each_get_a_case() {
    let adaptor = r#"read l; echo '{"protocol":1,"name":"x","election_timeout":300000,"calls":["one","two"],"without":["serves","majority"]}'
        while read l; do case $l in *'"call"'*) echo '{"error":"boom"}';; *) echo '{}';; esac; done"#;
    let folder = Folder::new();
    let ended = end(&mut with(folder.path(), "sim --jobs 1 --seeds 40 --keep-going --json", adaptor));
    let [finding] = &findings(&ended)[..] else { panic!("{ended}") };
    let text =
        |of: &Value| fs::read_to_string(folder.join(of["case"].as_str().expect("a path"))).expect("a case");
    let (other, lacked) = (&finding["others"][0], finding["others"][0]["without"][0].to_string());
    assert!(text(finding).contains(&lacked) && !text(other).contains(&lacked), "{finding}");
}

#[test]
fn wrong_flags_and_files_are_refused_with_a_hint() {
    let folder = Folder::new();
    folder.write("known", "once\nlost write\n");
    folder.write("later.json", r#"{"case": 2}"#);
    for (flags, message) in [
        ("--without kil", "unknown name `kil`"),
        ("--faults wipe", "`wipe` is no fault for this adaptor"),
        ("--option lease=3", "`3` is no value for `lease`"),
        ("--option leases=true", "no setting `leases`"),
        ("--nodes 8", "hint: 1 to 7"),
        ("--known known", "known:2:1: `lost write` is no signature"),
        ("--case later.json", "a case of version 2"),
        ("--case known", "known:1:1: "),
        ("--trace", "needs a single run"),
        ("--lab x", "cannot be used with"),
    ] {
        end(&mut with(folder.path(), &format!("sim {flags}"), "rafture")).assert_says(254, message);
    }
    end(&mut with(folder.path(), "sim --defect fig8", "cat")).assert_says(254, "for the built-in node");
}

#[test]
#[ignore = "second tier: an adaptor"]
fn a_search_ends_at_ctrl_c_and_leaves_nothing() {
    need!(has_python());
    let folder = Folder::new();
    // The adaptor interrupts rafture at its third run, and says where its files are.
    let interrupts = "import os\n\ndef reset(runs=[]):\n    runs.append(1)\n    if len(runs) == 3:\n        \
                      open('../left', 'w').write(f\"{os.environ['RAFTURE_SCRATCH']} /proc/{os.getpid()}\")\n        \
                      os.kill(os.getppid(), 2)\n\nserve(DESCRIPTION, Node, reset)";
    lab_with(folder.path(), &[("if __name__ == \"__main__\":\n    serve(DESCRIPTION, Node)", interrupts)]);
    end(&mut with(folder.path(), "sim --jobs 1 --budget 10m", "exec adaptor/run"))
        .assert_says(2, "interrupted");
    let left = folder.read("left");
    assert!(left.split(' ').all(|path| !Path::new(path).exists()), "{left}");
}

#[test]
#[ignore = "second tier: an adaptor"]
fn a_search_that_is_killed_leaves_the_case_of_its_finding() {
    need!(has_python());
    let folder = Folder::new();
    let (folder, search) = (folder.path(), "sim --seeds 300 --jobs 1 --keep-going");
    // The adaptor kills rafture as soon as there is a case.
    let kills = "import glob\nimport os\n\ndef reset():\n    \
                 if 'KILLS' in os.environ and glob.glob('../runs/sim/findings/*.json'):\n        \
                 os.kill(os.getppid(), 9)\n\nserve(DESCRIPTION, Node, reset)";
    lab_with(folder, &[VOTES_TWICE, ("if __name__ == \"__main__\":\n    serve(DESCRIPTION, Node)", kills)]);
    let files = || -> Vec<PathBuf> {
        let all = fs::read_dir(folder.join("runs/sim/findings")).expect("a folder").flatten();
        all.map(|entry| entry.path()).filter(|path| path.is_file()).collect()
    };
    // A killed process cannot remove its temporary folder.
    let mut killed = with(folder, search, "exec adaptor/run");
    assert_eq!(
        killed.env("KILLS", "").env("TMPDIR", folder).output().expect("it starts").status.code(),
        None
    );
    let [case] = &files()[..] else { panic!("{:?}", files()) };
    end(with(folder, "sim", "exec adaptor/run").arg("--case").arg(case)).assert_says(1, "voted for both");

    fs::remove_file(case).expect("a file");
    end(&mut with(folder, "sim --seeds 300 --jobs 1", "exec adaptor/run")).assert_says(1, "1 new finding");
    assert_eq!(files(), Vec::<PathBuf>::new());
}

#[test]
#[ignore = "second tier: an adaptor"]
fn each_beginning_works() {
    for (language, program, version) in
        [("python", "python3", "--version"), ("go", "go", "version"), ("rust", "cargo", "--version")]
    {
        if !has(program, &[version]) {
            continue;
        }
        let folder = Folder::new();
        let init =
            || end(rafture(&format!("init --adaptor {language}")).arg("my adaptor").current_dir(&folder));
        init().assert_says(0, "'my adaptor/run'");
        init().assert_says(254, "exists already");
        if language == "rust" {
            let manifest = folder.read("my adaptor/Cargo.toml");
            assert!(manifest.contains("rafture-adaptor = { path = \"rafture-adaptor\" }"), "{manifest}");
        }
        end(&mut with(folder.path(), "doctor", "my adaptor/run")).assert_says(0, "all parts work");
        end(&mut with(folder.path(), "sim --seeds 60 --jobs 1", "my adaptor/run"))
            .assert_says(0, "no new finding in 60 runs");
    }
}

#[test]
#[ignore = "second tier: an adaptor"]
fn the_lab_passes_the_scenarios_that_it_has_the_features_for() {
    need!(has_python());
    let ended = end(&mut with(Path::new("."), "sim --scenario all", shipped("lab/run")));
    ended.assert_says(0, "skipped: it needs `snapshot`");
    assert!(ended.out.matches(" valid: ").count() >= 20, "{ended}");
    end(&mut with(Path::new("."), "sim --scenario snapshot-basic", shipped("lab/run")))
        .assert_says(3, "skipped");
}

#[test]
#[ignore = "second tier: an adaptor"]
fn shards_of_searches_make_one_night() {
    let folder = Folder::new();
    let file = "name = 'sim'\n[matrix]\ndefect = ['ok-regrant', 'mem-vote']\n[run]\nadaptor = 'rafture'\nseeds = 200\nset = ['self-checks=false']\n";
    folder.write("night.toml", file);
    let command = |arguments: &str| folder.end(arguments);
    command("campaign night.toml --night one --shard 1/2 --store a").assert_says(0, "`read-local` was found");
    command("campaign night.toml --night one --shard 2/2 --store b")
        .assert_says(1, "--defect mem-vote --case b/sim/findings/");
    command("campaign merge a b --store all").assert_says(1, "1 invalid");
    let night = folder.join("all/sim/nights/one");
    let read = |name: &str| fs::read_to_string(night.join(name)).expect("a summary");
    let page = read("night.html");
    let link = page
        .split("href=\"")
        .filter_map(|rest| rest.split('"').next())
        .find(|link| link.contains("/findings/"));
    assert!(
        link.is_some_and(|link| night.join(link).is_file()) && !page.contains("median recovery"),
        "{page}"
    );
    assert!(read("junit.xml").contains("<failure"));

    folder.write("night.toml", format!("{file}workload = 'set'\n"));
    command("campaign night.toml").assert_says(254, "night.toml:8:1: unknown key `workload`");
}

#[test]
#[ignore = "second tier: an adaptor"]
fn a_warning_fails_a_night_only_on_request() {
    let folder = Folder::new();
    let file = "name = 'sim'\n[run]\nadaptor = 'rafture'\ndefect = 'match-regress'\nseeds = 100\nset = ['self-checks=false']\n";
    for (is_strict, code, text) in [(false, 0, "`read-local` was found"), (true, 1, "1 invalid")] {
        folder.write("night.toml", format!("{file}strict = {is_strict}\n"));
        let night = format!("campaign night.toml --store {is_strict}");
        folder.end(&night).assert_says(code, text);
    }
}

/// rafture gives up on an adaptor that is silent for 20 s. Here each call of `go` or `cargo` hangs, as during the download of a
/// toolchain, and another job holds the lock for the installation of PySyncObj.
#[test]
#[ignore = "second tier: an adaptor"]
fn shipped_adaptors_report_progress_while_they_wait() {
    let folder = Folder::new();
    let folder = folder.path();
    assert!(Command::new("cp").arg("-R").arg(shipped("")).arg(folder).status().expect("cp").success());
    for tool in ["go", "cargo"] {
        write_script(&folder.join(tool), "exec sleep 60");
    }
    fs::create_dir_all(folder.join("target/adaptors")).expect("a folder");
    let lock = fs::File::create(folder.join("target/adaptors/pysyncobj-0.7.0.lock")).expect("a file");
    lock.lock().expect("a lock");
    let path = format!("{}:{}", folder.display(), std::env::var("PATH").expect("a path"));
    let first_words = ["hashicorp-raft", "raft-rs", "pysyncobj"].map(|name| {
        let mut command = Command::new("timeout");
        command.arg("20").arg(folder.join("adaptors").join(name).join("run"));
        command.env("PATH", &path).env("VERSION", "0.7.0").stdin(Stdio::null()).stderr(Stdio::piped());
        let mut adaptor = command.spawn().expect("`timeout` starts");
        let line = BufReader::new(adaptor.stderr.take().expect("a pipe")).lines().next();
        // `timeout` passes the signal on to all processes of the script.
        kill(Pid::from_raw(adaptor.id().cast_signed()), Signal::SIGTERM).expect("a process");
        adaptor.wait().expect("an end");
        line.and_then(Result::ok).unwrap_or_default()
    });
    assert_eq!(first_words, ["building", "building raft-rs-0-7-0", "installing pysyncobj 0.7.0"]);
}
