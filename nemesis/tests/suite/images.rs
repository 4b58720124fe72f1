//! Compares crash images with the real thing: one node makes seeded calls twice, once under the camera and once under `crash-point`.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use rafture_nemesis::cluster::Cluster;
use rafture_nemesis::disk::images::{Form, Obstacle, Power, Side};
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use skipped_tests::skip;

use crate::disk::tree;
use crate::scripted::{await_fact, carry_out, carry_out_until, with_disk};

type Files = BTreeMap<String, Option<Vec<u8>>>;

/// The calls come at the second start, when the fault is armed. They end at the crash point, the creation of `point`.
fn script(calls: &str) -> String {
    format!("echo >> starts; [ $(wc -l < starts) = 2 ] && (cd data; {calls}); echo >> ends; exec sleep 100")
}

/// A call may fail, such as the removal of a file that is gone.
fn draw(seed: u64) -> String {
    let mut random = ChaCha8Rng::seed_from_u64(seed);
    let calls = (0..25).map(|number| {
        let [a, b] = [(); 2].map(|()| *["a", "b", "d/a", "e/a"].choose(&mut random).expect("a name"));
        let (length, offset) = (random.random_range(1..40_000), random.random_range(0..40_000));
        let data = format!("yes {number} | head -c {length}");
        let calls = [
            format!("{data} > {a}"),
            format!("{data} >> {a}"),
            format!("{data} | dd of={a} conv=notrunc oflag=seek_bytes seek={offset} bs=64k iflag=fullblock"),
            format!("truncate -s {offset} {a}"),
            format!("mv {a} {b}"),
            format!("ln {a} {b}"),
            format!("rm {a}"),
            format!("sync {a}"),
            format!("sync -d {a}"),
            "sync .".into(),
            "mv -T d e || mv -T e d".into(),
        ];
        calls.choose(&mut random).expect("a call").clone()
    });
    format!("mkdir d; {}; : > point", Vec::from_iter(calls).join("; "))
}

fn await_lines(file: &Path, count: usize) {
    await_fact("the node", || fs::read_to_string(file).is_ok_and(|text| text.lines().count() == count));
}

fn first_start(cluster: &Cluster, node: &Path) {
    await_lines(&node.join("ends"), 1);
    cluster.disks.as_ref().expect("disks").write_back().expect("a sync");
}

/// The data folder after a real crash, and on which side of the point that was. `None` without FUSE.
fn crash(calls: &str, form: Form) -> Option<(Side, Files)> {
    let mut left = None;
    with_disk(&script(calls), |cluster, node| {
        first_start(cluster, node);
        cluster.disks.as_ref().expect("disks").select_files(0, "point");
        let faults = format!(r#"{{ fault = "crash-point:{form}@n1", for = "1m" }}"#);
        let text = format!(r#"fault = [{faults}, {{ fault = "kill@n1", at = "10ms", for = "10ms" }}]"#);
        carry_out_until(cluster, &text, Duration::from_secs(30), || {
            fs::read(node.join("starts")).is_ok_and(|all| all.len() == 3)
        });
        let points = cluster.disks.as_ref().expect("disks").crash_points().expect("a list");
        let side = if points.iter().any(|point| point.hit_before > 0) { Side::Before } else { Side::After };
        left = Some((side, tree(&node.join("data"))));
    });
    left
}

fn image(calls: &str, form: Form, side: Side) -> Files {
    let mut files = Files::new();
    with_disk(&script(calls), |cluster, node| {
        first_start(cluster, node);
        cluster.disks.as_ref().expect("disks").begin_images(Power::FailsAtOne, 1);
        carry_out(cluster, r#"fault = [{ fault = "kill@n1", for = "10ms" }]"#, Duration::from_millis(50));
        await_lines(&node.join("ends"), 2);
        let (images, _) = cluster.disks.as_ref().expect("disks").end_images();
        let image =
            images.iter().find(|one| one.point.0 == "create point" && one.side == side).expect("an image");
        let folder = tempfile::tempdir().expect("a folder");
        image.cut.write(&folder.path().join("nodes"), form, None).expect("a copy");
        files = tree(&folder.path().join("nodes/n1/data"));
    });
    files
}

/// Returns what a kill leaves, and what a power loss leaves.
fn compare(calls: &str) -> Option<[Files; 2]> {
    let [killed, without_power] = [Form::Kill, Form::PowerLoss].map(|form| {
        let (side, real) = crash(calls, form)?;
        let copy = image(calls, form, side);
        let lengths = |files: &Files| {
            Vec::from_iter(files.iter().map(|(name, data)| (name.clone(), data.as_ref().map(Vec::len))))
        };
        assert!(copy == real, "{form} {side}: {calls}\n{:?}\n{:?}", lengths(&copy), lengths(&real));
        Some(real)
    });
    Some([killed?, without_power?])
}

#[test]
fn an_image_equals_the_folder_after_a_real_crash() {
    let all = Vec::from_iter((0..12).map_while(|seed| compare(&draw(seed))));
    let losses =
        all.iter().filter(|[killed, without_power]| killed.get("a") != without_power.get("a")).count();
    assert!(all.is_empty() || losses > 0, "no sequence has lost data");
}

#[test]
fn a_kill_keeps_what_was_written_through_mapped_memory() {
    if Command::new("python3").arg("-V").output().is_err() {
        return skip("it needs python3");
    }
    let program = "import mmap; f = open('a', 'r+b'); m = mmap.mmap(f.fileno(), 0); m[5000:5003] = b'new'; open('point', 'w')";
    let Some(left) = compare(&format!("yes | head -c 9000 > a; sync a; python3 -c \"{program}\"")) else {
        return;
    };
    assert_eq!(
        left.map(|files| files["a"].as_ref().map(|data| &data[5000..5003] == b"new")),
        [Some(true), Some(false)]
    );
}

#[test]
fn a_node_that_writes_outside_of_its_folder_gets_no_images() {
    let elsewhere = tempfile::NamedTempFile::new().expect("a file");
    let script = format!("exec 3>> {}; echo >> ends; exec sleep 100", elsewhere.path().display());
    with_disk(&script, |cluster, node| {
        first_start(cluster, node);
        let disks = cluster.disks.as_ref().expect("disks");
        disks.begin_images(Power::Stays, 1);
        let obstacle = disks.quiet_image(node).expect_err("an obstacle");
        assert!(
            matches!(&obstacle, Obstacle::ForeignFile(0, file) if file == elsewhere.path()),
            "{obstacle}"
        );
    });
}
