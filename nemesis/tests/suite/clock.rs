//! Changes clocks of real processes. This binary is also the process: if its environment has a folder, it reads its clocks in several threads,
//! and writes down the results with the true times from the kernel.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant};

use nix::sys::ptrace;
use nix::unistd::Pid;
use rafture_nemesis::clock::RunClock;
use rafture_nemesis::clocks::{ClockChange, Deviation, EXACT_NS, ProcessClocks};
use rafture_nemesis::cluster::Cluster;
use rafture_nemesis::fault::parse;
use rafture_nemesis::hosts::{Hosts, NetworkChoice, ports};
use rafture_nemesis::injector::Injector;
use rafture_nemesis::ledger::{Ledger, LedgerLine, State};
use rafture_nemesis::process::NodeSpec;
use rafture_nemesis::schedule::Schedule;
use skipped_tests::skip;
use tokio::sync::watch;

use crate::fixed_leader::FixedLeader;

const FOLDER: &str = "RAFTURE_TEST_CLOCKS";
const THREADS: usize = 3;
const MS: i64 = 1_000_000;
const S: i64 = 1000 * MS;

/// One reading of the clocks. For each, the true times before and after it.
#[derive(Debug, Clone, Copy)]
struct Sample {
    monotonic: [i64; 3],
    wall: [i64; 3],
    /// The kernel updates these only at its ticks, which are late on a busy machine.
    coarse_monotonic: [i64; 3],
    coarse_wall: [i64; 3],
    /// From `gettimeofday`.
    microseconds: i64,
    /// From `time`.
    seconds: i64,
}

/// The true time, from a system call, which does not use the vDSO.
fn true_time(clock: i32) -> i64 {
    let mut time = libc::timespec { tv_sec: 0, tv_nsec: 0 };
    // SAFETY: the structure outlives the call.
    unsafe { libc::syscall(libc::SYS_clock_gettime, clock, &raw mut time) };
    time.tv_sec * S + time.tv_nsec
}

/// The time that programs read.
fn library_time(clock: i32) -> i64 {
    let mut time = libc::timespec { tv_sec: 0, tv_nsec: 0 };
    // SAFETY: the structure outlives the call.
    unsafe { libc::clock_gettime(clock, &raw mut time) };
    time.tv_sec * S + time.tv_nsec
}

impl Sample {
    fn take() -> Sample {
        const CLOCKS: [i32; 4] = [
            libc::CLOCK_MONOTONIC,
            libc::CLOCK_REALTIME,
            libc::CLOCK_MONOTONIC_COARSE,
            libc::CLOCK_REALTIME_COARSE,
        ];
        let mut time = libc::timeval { tv_sec: 0, tv_usec: 0 };
        let before = CLOCKS.map(true_time);
        let read = CLOCKS.map(library_time);
        // SAFETY: the structure outlives the call, and the time zone may be null.
        unsafe { libc::gettimeofday(&raw mut time, std::ptr::null_mut()) };
        // SAFETY: the pointer may be null.
        let seconds = unsafe { libc::time(std::ptr::null_mut()) };
        let after = CLOCKS.map(true_time);
        let [monotonic, wall, coarse_monotonic, coarse_wall] =
            std::array::from_fn(|clock| [before[clock], read[clock], after[clock]]);
        let microseconds = time.tv_sec * S + time.tv_usec * 1000;
        Sample { monotonic, wall, coarse_monotonic, coarse_wall, microseconds, seconds }
    }

    fn to_line(self) -> String {
        let clocks = [self.monotonic, self.wall, self.coarse_monotonic, self.coarse_wall].concat();
        let numbers = clocks.into_iter().chain([self.microseconds, self.seconds]);
        numbers.map(|number| number.to_string()).collect::<Vec<_>>().join(" ")
    }

    fn parse(line: &str) -> Option<Sample> {
        let numbers: Vec<i64> = line.split(' ').map(|word| word.parse().ok()).collect::<Option<_>>()?;
        let (clocks, rest) = numbers.as_chunks::<3>();
        let (&[monotonic, wall, coarse_monotonic, coarse_wall], &[microseconds, seconds]) = (clocks, rest)
        else {
            return None;
        };
        Some(Sample { monotonic, wall, coarse_monotonic, coarse_wall, microseconds, seconds })
    }

    /// How far the wall clock and the monotonic clock are ahead, in the middle of the possible range.
    fn ahead(&self) -> [i64; 2] {
        [self.wall, self.monotonic].map(|[before, read, after]| read - (before + after) / 2)
    }

    /// Whether the reading took so short a time that it is exact enough.
    fn is_exact(&self) -> bool {
        [self.monotonic, self.wall].iter().all(|[before, _, after]| after - before < MS / 2)
    }
}

/// The process that reads its clocks. As an ordinary test, it does nothing.
#[test]
fn reads_clocks_if_a_folder_is_given() {
    let Some(folder) = std::env::var_os(FOLDER).map(PathBuf::from) else {
        return;
    };
    std::thread::scope(|scope| {
        for number in 0..THREADS {
            let mut file = File::create(folder.join(format!("thread-{number}"))).expect("a file");
            scope.spawn(move || {
                let mut last = 0;
                loop {
                    // The last thread reads its clock nearly all the time, so it is often inside the vDSO.
                    for _ in 0..if number == THREADS - 1 { 300 } else { 1 } {
                        let now = library_time(libc::CLOCK_MONOTONIC);
                        assert!(now >= last, "monotonic time went back by {} ns", last - now);
                        last = now;
                    }
                    writeln!(file, "{}", Sample::take().to_line()).expect("a line");
                    std::thread::sleep(Duration::from_micros(200));
                }
            });
        }
    });
}

/// A node that runs a shell script.
fn script(folder: &Path, text: &str) -> Cluster {
    let mut cluster = cluster(vec![NodeSpec {
        name: "n1".into(),
        program: "/bin/sh".into(),
        arguments: vec!["-c".into(), text.into(), std::env::current_exe().expect("this program").into()],
        folder: folder.into(),
        ..NodeSpec::default()
    }]);
    cluster.start(0).expect("a start");
    cluster
}

/// Looks after the clocks of a cluster until its node has made this file.
fn settle_until(cluster: &mut Cluster, file: &Path) {
    let deadline = Instant::now() + Duration::from_secs(20);
    while !file.exists() {
        assert!(Instant::now() < deadline, "there is no `{}`: {}", file.display(), cluster.log_tail(0));
        cluster.settle_clocks();
        std::thread::sleep(Duration::from_millis(5));
    }
}

/// The process that waits for its clock to jump, and then for deadlines. As an ordinary test, it does nothing.
#[test]
fn waits_for_deadlines_if_a_folder_is_given() {
    if std::env::var_os(FOLDER).is_none() {
        return;
    }
    let until_ahead = |is_ahead: bool| {
        while (library_time(libc::CLOCK_REALTIME) - true_time(libc::CLOCK_REALTIME) > 1000 * S) != is_ahead {
            std::thread::sleep(Duration::from_millis(1));
        }
    };
    until_ahead(true);
    // This waits for a futex until a deadline.
    let (_sender, receiver) = std::sync::mpsc::channel::<()>();
    receiver.recv_timeout(Duration::from_millis(10)).expect_err("nothing is sent");
    for clock in [libc::CLOCK_MONOTONIC, libc::CLOCK_REALTIME] {
        let until = library_time(clock) + 10 * MS;
        let deadline = libc::timespec { tv_sec: until / S, tv_nsec: until % S };
        // SAFETY: the structure outlives the call.
        let result = unsafe {
            libc::clock_nanosleep(clock, libc::TIMER_ABSTIME, &raw const deadline, std::ptr::null_mut())
        };
        assert!(result == 0 && library_time(clock) >= until);
    }
    fs::write("waited", "").expect("a file");
    until_ahead(false);
    fs::write("right", "").expect("a file");
}

/// Without help, each of the waits would take an hour.
#[test]
fn a_process_that_starts_later_gets_the_change_and_its_deadlines_follow_it() {
    if is_skipped() {
        return;
    }
    let folder = tempfile::tempdir().expect("a folder");
    let later =
        format!("{FOLDER}=. \"$0\" --exact clock::waits_for_deadlines_if_a_folder_is_given --nocapture");
    let mut cluster =
        script(folder.path(), &format!("mkfifo go; touch runs; read line <go; {later}; sleep 60"));
    settle_until(&mut cluster, &folder.path().join("runs"));
    let hour = Deviation::Jump(3600 * S);
    cluster.change_clocks(&BTreeMap::from([(0, ClockChange::new(hour, hour))])).expect("a change");
    fs::write(folder.path().join("go"), "\n").expect("a pipe");
    settle_until(&mut cluster, &folder.path().join("waited"));
    cluster.restore_clocks(&[0]).expect("restored");
    settle_until(&mut cluster, &folder.path().join("right"));
}

struct Readers {
    cluster: Cluster,
    folder: tempfile::TempDir,
}

impl Readers {
    fn start(count: usize) -> Readers {
        let folder = tempfile::tempdir().expect("a folder");
        let spec = |number: usize| {
            let folder = folder.path().join(format!("n{}", number + 1));
            NodeSpec {
                joining: Vec::new(),
                name: format!("n{}", number + 1),
                program: std::env::current_exe().expect("this program"),
                arguments: ["--exact", "clock::reads_clocks_if_a_folder_is_given", "--nocapture"]
                    .map(Into::into)
                    .into(),
                environment: vec![(FOLDER.into(), folder.clone().into())],
                folder,
                files: Vec::new(),
                setup: String::new(),
                runs_in_data: false,
            }
        };
        let mut cluster = cluster((0..count).map(spec).collect());
        (0..count).for_each(|node| cluster.start(node).expect("a start"));
        let readers = Readers { cluster, folder };
        (0..count).for_each(|node| drop(readers.since(node, 0)));
        readers
    }

    /// What all threads of a node have read since this time, at least ten exact samples of each.
    fn since(&self, node: usize, moment: i64) -> Vec<Sample> {
        let files = (0..THREADS).map(|number| format!("n{}/thread-{number}", node + 1));
        let paths: Vec<PathBuf> = files.map(|file| self.folder.path().join(file)).collect();
        let deadline = Instant::now() + Duration::from_secs(20);
        loop {
            let read = |path: &PathBuf| {
                let text = fs::read_to_string(path).unwrap_or_default();
                // The last line may be half written.
                let lines = text.rsplit_once('\n').map_or("", |(lines, _)| lines).lines();
                // The files grow quickly, so only their ends are parsed.
                let recent =
                    lines.rev().filter_map(Sample::parse).take_while(|sample| sample.monotonic[0] >= moment);
                let mut samples = Vec::from_iter(recent.filter(Sample::is_exact));
                samples.reverse();
                samples
            };
            let samples: Vec<Vec<Sample>> = paths.iter().map(read).collect();
            if samples.iter().all(|samples| samples.len() >= 10) {
                return samples.concat();
            }
            let log = self.cluster.log_tail(node);
            assert!(Instant::now() < deadline, "n{} reads no clocks: {log}", node + 1);
            std::thread::sleep(Duration::from_millis(1));
        }
    }

    /// Changes the clocks of n1. Returns when that began and when it was done.
    fn change(&mut self, wall: Deviation, monotonic: Deviation) -> (i64, i64) {
        let began = true_time(libc::CLOCK_MONOTONIC);
        let changed = self.cluster.change_clocks(&BTreeMap::from([(0, ClockChange::new(wall, monotonic))]));
        assert_eq!(changed.expect("a change").len(), 1);
        (began, true_time(libc::CLOCK_MONOTONIC))
    }

    fn restore(&mut self) -> i64 {
        self.cluster.restore_clocks(&[0]).expect("restored");
        true_time(libc::CLOCK_MONOTONIC)
    }

    /// Checks how far the clocks of n1 have been ahead since this time, to a millisecond.
    fn check(&self, moment: i64, expected: impl Fn(&Sample) -> [i64; 2]) {
        for sample in self.since(0, moment) {
            let (ahead, expected) = (sample.ahead(), expected(&sample));
            let is_exact = (0..2).all(|clock| (ahead[clock] - expected[clock]).abs() < EXACT_NS);
            assert!(is_exact, "ahead by {ahead:?} instead of {expected:?}: {sample:?}");
        }
    }
}

/// Whether this machine forbids `ptrace`, so that a test must be skipped. It does not ask the code under test.
fn is_skipped() -> bool {
    let mut child = Command::new("sleep").arg("60").spawn().expect("a process");
    let traced = ptrace::seize(Pid::from_raw(child.id().cast_signed()), ptrace::Options::empty());
    child.kill().and_then(|()| child.wait()).expect("it ends");
    traced.inspect_err(|error| skip(&format!("processes cannot be traced here: {error}"))).is_err()
}

fn cluster(specs: Vec<NodeSpec>) -> Cluster {
    let hosts = Hosts::open(NetworkChoice::Proxy, specs.len()).expect("proxies need nothing");
    Cluster::new(hosts, specs).expect("a cluster")
}

fn median_and_max(mut times: Vec<i64>) -> (f64, f64) {
    times.sort_unstable();
    (times[times.len() / 2] as f64 / 1e6, times[times.len() - 1] as f64 / 1e6)
}

#[test]
fn a_jump_is_exact_and_all_functions_show_it() {
    if is_skipped() {
        return;
    }
    let mut readers = Readers::start(2);
    let (mut applied, mut seen, mut off) = (Vec::new(), Vec::new(), Vec::new());
    for round in 1..=25 {
        let by = if round % 2 == 0 { 12_345 * MS * round } else { -17 * MS * round };
        let (began, done) = readers.change(Deviation::Jump(by), Deviation::None);
        readers.check(done, |_| [by, 0]);
        let samples = readers.since(0, began);
        let shows = |sample: &&Sample| (sample.ahead()[0] - by).abs() < EXACT_NS;
        seen.push(
            samples.iter().filter(shows).map(|sample| sample.monotonic[1]).min().expect("seen") - began,
        );
        applied.push(done - began);
        off.extend(samples.iter().filter(shows).map(|sample| (sample.ahead()[0] - by).abs()));
        // Other functions for the wall clock jump as well. The coarse monotonic clock does not.
        for sample in readers.since(0, done) {
            let Sample { wall, coarse_monotonic, coarse_wall, microseconds, seconds, .. } = sample;
            let is_ahead_by = |[before, read, after]: [i64; 3], by: i64| {
                (before + by - EXACT_NS..=after + by + EXACT_NS).contains(&read)
            };
            assert!((microseconds - wall[1]).abs() < EXACT_NS, "gettimeofday: {sample:?}");
            assert!(is_ahead_by(coarse_wall, by), "coarse wall clock: {sample:?}");
            assert!(is_ahead_by(coarse_monotonic, 0), "coarse monotonic clock: {sample:?}");
            let [earliest, _, latest] = coarse_wall.map(|time| time + by);
            let possible = (earliest - EXACT_NS) / S..=(latest + EXACT_NS) / S;
            assert!(possible.contains(&seconds), "time: {sample:?}");
        }
        let restored = readers.restore();
        readers.check(restored, |_| [0, 0]);
    }
    let (applied, seen, off) = (median_and_max(applied), median_and_max(seen), median_and_max(off));
    println!(
        "ms, median and maximum: applied {applied:.3?}, visible {seen:.3?} after the start, error {off:.3?}"
    );
    let other = readers.since(1, 0);
    assert!(other.iter().all(|sample| sample.ahead().iter().all(|ahead| ahead.abs() < EXACT_NS)), "n2");
}

#[test]
fn a_clock_runs_too_fast_or_too_slowly_and_the_monotonic_one_never_goes_back() {
    if is_skipped() {
        return;
    }
    let mut readers = Readers::start(1);
    let (began, done) = readers.change(Deviation::Skew(-0.25), Deviation::Skew(0.5));
    readers.since(0, done + 200 * MS);
    // The change took effect between these two times.
    let slack = done - began;
    for sample in readers.since(0, done) {
        let passed = sample.monotonic[1] - sample.ahead()[1] - done;
        let (wall, monotonic) = (sample.ahead()[0] + passed / 4, sample.ahead()[1] - passed / 2);
        assert!((-EXACT_NS - slack..EXACT_NS).contains(&wall), "{wall}: {sample:?}");
        assert!((-EXACT_NS..EXACT_NS + slack).contains(&monotonic), "{monotonic}: {sample:?}");
    }
    let ahead = readers.since(0, done).iter().map(|sample| sample.ahead()[1]).max().expect("samples");
    let restored = readers.restore();
    let samples = readers.since(0, restored);
    assert!(
        samples.iter().all(|sample| sample.ahead()[0].abs() < EXACT_NS),
        "the wall clock is right at once"
    );
    assert!(samples.iter().any(|sample| sample.ahead()[1] > ahead / 2), "the monotonic clock is not");
    // At half its speed, it is right after twice the time by which it was ahead. It gained more until it was restored.
    let right = restored + 2 * (ahead + (restored - done));
    readers.since(0, right);
    readers.check(right, |_| [0, 0]);
    readers.cluster.settle_clocks();
    readers.check(true_time(libc::CLOCK_MONOTONIC), |_| [0, 0]);
    readers.cluster.notice_crashes();
    assert_eq!(readers.cluster.crashes(), [""; 0], "no thread saw time go back");
}

#[test]
fn a_strobe_jumps_back_and_forth_and_a_sway_runs_fast_and_slow() {
    if is_skipped() {
        return;
    }
    let mut readers = Readers::start(1);
    let (began, done) = readers.change(Deviation::Strobe(40 * S, 24), Deviation::Sway(-0.4, 26));
    let (by, sway) = (40 * S, (1 << 26) * 4 / 10);
    let samples: Vec<Sample> =
        readers.since(0, done + 300 * MS).into_iter().chain(readers.since(0, done)).collect();
    let is = |sample: &Sample, ahead: i64| (sample.ahead()[0] - ahead).abs() < EXACT_NS;
    assert!(samples.iter().all(|sample| is(sample, by) || is(sample, 0)), "ahead or right");
    assert!(samples.iter().any(|sample| is(sample, by)) && samples.iter().any(|sample| is(sample, 0)));
    let swayed = samples.iter().map(|sample| sample.ahead()[1]);
    assert!(swayed.clone().all(|ahead| (-sway - EXACT_NS..EXACT_NS).contains(&ahead)));
    assert!(swayed.min().expect("samples") < -sway / 2, "in {} ms", (done - began) / MS);
    let restored = readers.restore();
    readers.check(restored, |_| [0, 0]);
    readers.cluster.notice_crashes();
    assert_eq!(readers.cluster.crashes(), [""; 0], "no thread saw time go back");
}

/// A thread that is stopped in the middle of a reading must not finish it by the faster clock.
#[test]
fn a_clock_that_becomes_slower_again_and_again_never_goes_back() {
    if is_skipped() {
        return;
    }
    let mut readers = Readers::start(1);
    for _ in 0..150 {
        readers.change(Deviation::None, Deviation::Skew(-0.9));
        readers.restore();
    }
    readers.check(true_time(libc::CLOCK_MONOTONIC), |_| [0, 0]);
}

#[test]
fn clocks_of_paused_restarted_and_dead_processes() {
    if is_skipped() {
        return;
    }
    let mut readers = Readers::start(1);
    let (_, done) = readers.change(Deviation::Jump(7 * S), Deviation::None);
    readers.check(done, |_| [7 * S, 0]);
    readers.cluster.pause(&[0]).expect("a pause");
    readers.restore();
    readers.cluster.pause(&[0]).expect("it is still paused");
    readers.cluster.resume(&[0]).expect("a resume");
    readers.check(true_time(libc::CLOCK_MONOTONIC), |_| [0, 0]);
    readers.change(Deviation::Jump(7 * S), Deviation::Jump(S));
    let killed = readers.cluster.kill(&[0]).expect("a kill");
    assert!(ProcessClocks::of(killed[0]).is_err());
    readers.cluster.start(0).expect("a restart");
    let restarted = true_time(libc::CLOCK_MONOTONIC);
    readers.restore();
    readers.check(restarted, |_| [0, 0]);
}

/// A thread of the process reads the clocks. The process is not disturbed, whatever it does, and the result is what it would read itself.
#[test]
fn a_process_is_made_to_read_its_clocks() {
    if is_skipped() {
        return;
    }
    let mut readers = Readers::start(1);
    for round in 1..=50 {
        let change = ClockChange::new(Deviation::Jump(round * S), Deviation::None);
        readers.cluster.change_clocks(&BTreeMap::from([(0, change)])).expect("a change");
        let seen = readers.cluster.read_clocks(0).expect("a reading").expect("a process");
        let evidence = change.check(seen).unwrap_or_else(|error| panic!("{error}"));
        // The exactness depends on how long the thread waited for a CPU. `uncertain_ns` has this time.
        let [wall, monotonic] = &seen;
        assert!((wall.ahead_ns - round * S).abs() <= wall.uncertain_ns, "{seen:?}");
        assert!(monotonic.ahead_ns.abs() <= monotonic.uncertain_ns, "{seen:?}");
        assert!(evidence.starts_with("wall clock reads +"), "{evidence}");
        assert!(evidence.contains(", monotonic clock is right (to "), "{evidence}");
    }
    let other = ClockChange::new(Deviation::Jump(S), Deviation::None);
    let seen = readers.cluster.read_clocks(0).expect("a reading").expect("a process");
    assert!(
        seen[0].error_ns == 0 && other.check(seen).is_ok(),
        "the expected time depends on the active change"
    );
    readers.restore();
    let seen = readers.cluster.read_clocks(0).expect("a reading").expect("a process");
    assert!(seen.iter().all(|reading| reading.ahead_ns.abs() < EXACT_NS) && other.check(seen).is_err());
    readers.cluster.notice_crashes();
    assert_eq!(readers.cluster.crashes(), [""; 0]);
    readers.since(0, true_time(libc::CLOCK_MONOTONIC));
}

/// Programs in Go do not use the C library. Their threads are often in a signal handler, or have a small stack.
#[test]
#[ignore = "second tier: another system"]
fn the_clocks_of_a_running_etcd_are_changed() {
    if is_skipped() {
        return;
    }
    let folder = tempfile::tempdir().expect("a folder");
    let found = std::env::var_os("PATH")
        .into_iter()
        .flat_map(|path| std::env::split_paths(&path).collect::<Vec<_>>());
    let Some(program) = found.map(|folder| folder.join("etcd")).find(|program| program.exists()) else {
        return skip("there is no etcd");
    };
    let mut cluster = cluster(vec![etcd(program, folder.path())]);
    cluster.start(0).expect("a start");
    let log = folder.path().join("stderr.log");
    let has_logged = |word: &str| fs::read_to_string(&log).is_ok_and(|text| text.contains(word));
    let deadline = Instant::now() + Duration::from_secs(20);
    while !has_logged("set initial cluster version") {
        assert!(Instant::now() < deadline, "{}", cluster.log_tail(0));
        std::thread::sleep(Duration::from_millis(5));
    }
    let (mut applied, mut exact) = (Vec::new(), Vec::new());
    for round in 1..=100 {
        let change = ClockChange::new(Deviation::Jump(round * S), Deviation::Jump(100 * MS));
        cluster.change_clocks(&BTreeMap::from([(0, change)])).expect("a change");
        applied.push(cluster.clocks_took(0).as_nanos() as i64);
        let seen = cluster.read_clocks(0).expect("a reading").expect("a process");
        exact.extend(seen.map(|reading| reading.error_ns + reading.uncertain_ns));
        assert_eq!(seen.map(|reading| reading.error_ns), [0, 0], "round {round}: {seen:?}");
        assert!((seen[0].ahead_ns - round * S).abs() <= seen[0].uncertain_ns, "{seen:?}");
    }
    cluster.restore_clocks(&[0]).expect("restored");
    let seen = cluster.read_clocks(0).expect("a reading").expect("a process");
    assert!(seen[0].ahead_ns.abs() <= seen[0].uncertain_ns, "{seen:?}");
    cluster.notice_crashes();
    assert_eq!(cluster.crashes(), [""; 0]);
    let (applied, exact) = (median_and_max(applied), median_and_max(exact));
    println!("etcd, ms, median and maximum: applied {applied:.3?}, exact to {exact:.3?}");
}

fn etcd(program: PathBuf, folder: &Path) -> NodeSpec {
    let held = ports::hold(2).expect("ports");
    let [clients, peers] = [0, 1].map(|at| format!("http://{}", held[at].local_addr().expect("an address")));
    let arguments = format!(
        "--name n1 --data-dir data --logger zap --listen-client-urls {clients} --advertise-client-urls {clients} \
         --listen-peer-urls {peers} --initial-advertise-peer-urls {peers} --initial-cluster n1={peers}"
    );
    NodeSpec {
        name: "n1".into(),
        program,
        arguments: arguments.split(' ').map(Into::into).collect(),
        joining: Vec::new(),
        environment: Vec::new(),
        folder: folder.to_owned(),
        files: Vec::new(),
        setup: String::new(),
        runs_in_data: false,
    }
}

/// Carries out a whole schedule: each fault is planned, applied, proven and undone.
#[test]
fn clock_faults_are_carried_out_and_undone() {
    if is_skipped() {
        return;
    }
    let mut readers = Readers::start(3);
    let specs = parse("clock").expect("faults");
    let limit = Duration::from_secs(5);
    let schedule = Schedule::random(9, &specs, Duration::from_millis(400), limit, 3).expect("a schedule");
    let path = readers.folder.path().join("faults.jsonl");
    let ledger = Ledger::create(&path).expect("a ledger");
    let (_stop, stopped) = watch::channel(false);
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().expect("a runtime");
    runtime.block_on(async {
        let admin = FixedLeader(Some(1));
        let mut injector = Injector::new(&mut readers.cluster, &admin, ledger, RunClock::start(), |_| {});
        injector.run(&schedule, limit, stopped).await.expect("all is healed");
    });
    let text = fs::read_to_string(&path).expect("a ledger");
    let lines: Vec<LedgerLine> =
        text.lines().map(|line| serde_json::from_str(line).expect("a line")).collect();
    let with = |state: State| lines.iter().filter(|line| line.state == state).count();
    let counts = [State::Planned, State::Applied, State::Proven, State::Undone].map(with);
    assert!(counts == [schedule.faults.len(); 4] && counts[0] >= 5, "{counts:?}:\n{text}");
    let planned = lines.iter().find(|line| line.state == State::Planned).expect("one");
    assert!(planned.detail.contains("clock") && planned.undo.as_deref() == Some("set the clocks right"));
    readers.cluster.notice_crashes();
    assert_eq!(readers.cluster.crashes(), [""; 0], "no thread saw time go back");
}
