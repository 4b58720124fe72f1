//! Crash images, on the test server with the mistakes of `tests/server/orders.py`.

use std::fs;

use crate::command::{Ended, Folder, Load, has_python, need, reserve};

/// Each mistake, with a part of its signature.
const MISTAKES: [(&str, &str); 5] = [
    ("journal-first", "history/"),
    ("in-place", "crash/"),
    ("pointer-first", "crash/"),
    ("half-record", "crash/"),
    ("answer-first", "history/"),
];
/// No fault and no real crash: only the images can show a mistake.
const RUN: &str = "run --system store.toml --faults none --time-limit 2s --crash-images";
/// The tests of images end at the first failure, so a busy machine only makes them later.
const DEADLINE: &str = "5m";

fn server(switches: &str) -> Folder {
    let folder = Folder::copy_of(&["server"]);
    folder.write("switches", switches);
    folder
}

fn run(server: &Folder, more: &str) -> Option<Ended> {
    reserve(Load::Alone);
    server.end(&format!("{RUN} {more}")).if_possible()
}

#[test]
fn a_failed_image_names_its_operation_and_repeats_from_a_packed_file() {
    need!(has_python());
    let (broken, elsewhere) = (server("pointer-first"), Folder::new());
    let Some(ended) = run(&broken, DEADLINE) else { return };
    ended.assert_says(1, "FileNotFoundError");
    let page = broken.read("runs/latest/report.html");
    assert!(
        page.contains("A crash image has failed")
            && page.contains("<mark><code>")
            && page.contains("rafture replay "),
        "{ended}"
    );
    broken.end("replay --fork 3").assert_says(1, "the image fails in 3 of 3 forks");
    let pack = elsewhere.join("image.tar.gz");
    broken.end(&format!("replay --pack {}", pack.display())).with_code(0);
    fs::remove_dir_all(broken.join("runs")).expect("a store");
    broken.end(&format!("replay {}", pack.display())).assert_says(1, "FileNotFoundError");
}

#[test]
fn the_images_of_a_correct_server_pass_and_are_deleted() {
    need!(has_python());
    let correct = server("pointer-first=0");
    let Some(ended) = run(&correct, "5s") else { return };
    ended.assert_says(0, " forks");
    assert!(!correct.join("runs/latest/images").exists());
}

#[test]
#[ignore = "second tier: it needs the machine for itself, for a minute or more"]
fn a_server_that_cannot_restart_at_all_is_reported_without_a_crash_point() {
    need!(has_python());
    let broken = server("");
    broken.edit(
        "server.py",
        "    node = Node(",
        "    assert not os.path.exists('journal'), 'no second start'\n    node = Node(",
    );
    let Some(ended) = run(&broken, DEADLINE) else { return };
    ended.assert_says(1, "no crash point is needed");
}

#[test]
#[ignore = "second tier: it needs the machine for itself, for a minute or more"]
fn a_panic_without_peers_counts_and_a_plain_exit_does_not() {
    need!(has_python());
    for (ending, limit, code, text) in
        [("raise", DEADLINE, 1, "only without its peers"), ("os._exit(3)", "20s", 0, " forks")]
    {
        let broken = server("in-place=0");
        let needs_peer = format!(
            "    for left in range(20, -1, -1) if os.path.exists('spare.tmp') else []:
        try:
            host, port = sys.argv[2].split(',')[1].split(':')
            socket.create_connection((host, int(port)), timeout=0.02).close()
            break
        except OSError:
            time.sleep(0.08)
            if not left:
                {ending}
    node = Node("
        );
        broken.edit("server.py", "    node = Node(", &needs_peer);
        let Some(ended) = run(&broken, &format!("{limit} --nodes 2")) else { return };
        ended.assert_says(code, text);
    }
}

#[test]
fn images_are_refused_where_they_cannot_be_fair() {
    let folder = server("");
    folder.edit("store.toml", "client = ", "avoid-faults = ['kill@all']\nclient = ");
    folder.end(RUN).assert_refused(&["`--crash-images` does not work here", "the kill of all nodes"]);
}

#[test]
#[ignore = "second tier: it needs the machine for itself, for a minute or more"]
fn each_mistake_in_the_order_of_writes_is_found_and_no_twin_is_accused() {
    need!(has_python());
    for (mistake, signature) in MISTAKES {
        let broken = server(mistake);
        let Some(ended) = run(&broken, &format!("{DEADLINE} --json")) else { return };
        let kind = &ended.with_code(1).json()["checkers"]["crash-images"]["found"][0]["kind"];
        assert_eq!(kind.as_str(), signature.strip_suffix('/'), "{mistake}");
        let ended = run(&server(&format!("{mistake}=0")), "4s").expect("it has run here before");
        assert_eq!(ended.code, 0, "{mistake}=0: {ended}");
    }
}

#[test]
#[ignore = "second tier: 10 nights"]
fn a_night_of_one_minute_finds_each_mistake_and_accuses_no_twin() {
    need!(has_python());
    reserve(Load::Alone);
    for (mistake, signature) in MISTAKES {
        let night = "campaign --system store.toml --time-budget 1m --stop-after 1";
        server(mistake).end(night).assert_says(1, signature);
        let twin = server(&format!("{mistake}=0"));
        // The night's other clusters can delay a restart of Python by a second. Late in the night, no second try could excuse that.
        twin.edit("store.toml", "--serve-within 1s", "--serve-within 5s");
        twin.end(&format!("{night} --night twin")).with_code(0);
        assert!(twin.read("runs/store/nights/twin/summary.md").contains("Crash images had"), "{mistake}");
    }
}
