//! Slurm divides a campaign into shards, with the script from the documentation. Its daemons run on this machine only.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use crate::command::{Folder, end, rafture, skip};
use crate::node::{Running, addresses};

/// How long Slurm may take to find its only node.
const START_TIMEOUT: Duration = Duration::from_secs(30);
/// How long four short runs may take on a busy machine.
const JOBS_TIMEOUT: Duration = Duration::from_secs(120);

/// The daemons of Slurm. They end with the test.
struct Slurm {
    configuration: PathBuf,
    daemons: Vec<Running>,
}

impl Slurm {
    fn start(folder: &Path) -> Slurm {
        let output = Command::new("hostname").output().expect("a name").stdout;
        let host = String::from_utf8(output).expect("a text").trim().to_owned();
        let (state, spool) = (folder.join("state"), folder.join("spool"));
        [&state, &spool].into_iter().try_for_each(fs::create_dir).expect("folders");
        let at = |name: &str| folder.join(name).display().to_string();
        let free = addresses(2);
        let lines = [
            "ClusterName=rafture".to_owned(),
            format!("SlurmctldHost={host}(127.0.0.1)"),
            format!("SlurmctldPort={}\nSlurmdPort={}", free[0].port(), free[1].port()),
            "AuthType=auth/none\nCredType=cred/none\nSlurmUser=root\nSlurmdUser=root".to_owned(),
            format!("StateSaveLocation={}\nSlurmdSpoolDir={}", state.display(), spool.display()),
            format!("SlurmctldPidFile={}\nSlurmdPidFile={}", at("slurmctld.pid"), at("slurmd.pid")),
            format!("SlurmctldLogFile={}\nSlurmdLogFile={}", at("slurmctld.log"), at("slurmd.log")),
            "ProctrackType=proctrack/linuxproc\nTaskPlugin=task/none\nSwitchType=switch/none".to_owned(),
            "MpiDefault=none\nJobAcctGatherType=jobacct_gather/none\nReturnToService=2".to_owned(),
            format!("NodeName={host} NodeAddr=127.0.0.1 CPUs=2 State=UNKNOWN"),
            "PartitionName=all Nodes=ALL Default=YES State=UP".to_owned(),
        ];
        let configuration = folder.join("slurm.conf");
        fs::write(&configuration, lines.join("\n") + "\n").expect("a file");
        let mut slurm = Slurm { configuration, daemons: Vec::new() };
        for daemon in ["slurmctld", "slurmd"] {
            let mut command = slurm.command(daemon);
            command.arg("-D").stdout(Stdio::null()).stderr(Stdio::null());
            slurm.daemons.push(Running(command.spawn().expect("a daemon")));
        }
        let deadline = Instant::now() + START_TIMEOUT;
        loop {
            let state = slurm.command("sinfo").args(["--noheader", "--format=%t"]).output().expect("it runs");
            if String::from_utf8_lossy(&state.stdout).trim() == "idle" {
                return slurm;
            }
            let log = fs::read_to_string(at("slurmd.log")).unwrap_or_default();
            assert!(Instant::now() < deadline, "there is no node after {START_TIMEOUT:?}: {log}");
            std::thread::sleep(Duration::from_millis(50));
        }
    }

    /// Waits until all jobs have ended. `sbatch --wait` notices the end up to half a minute late.
    fn wait_for_jobs(&self) {
        let deadline = Instant::now() + JOBS_TIMEOUT;
        loop {
            let jobs = self.command("squeue").arg("--noheader").output().expect("it runs");
            assert!(jobs.status.success(), "{jobs:?}");
            let jobs = String::from_utf8_lossy(&jobs.stdout);
            if jobs.trim().is_empty() {
                return;
            }
            assert!(Instant::now() < deadline, "still there after {JOBS_TIMEOUT:?}: {jobs}");
            std::thread::sleep(Duration::from_millis(100));
        }
    }

    fn command(&self, program: &str) -> Command {
        let mut command = Command::new(program);
        command.env("SLURM_CONF", &self.configuration);
        command
    }
}

/// The script from the documentation, with the path of the binary under test.
fn documented_script(number: usize) -> String {
    let page = Path::new(env!("CARGO_MANIFEST_DIR")).join("docs/campaign-reference.md");
    let page = fs::read_to_string(page).expect("a page");
    let script =
        page.split("```bash\n").nth(number).and_then(|rest| rest.split("```").next()).expect("a script");
    assert!(script.contains("shard.sh"), "{script}");
    script.replace("\nrafture", &format!("\n{}", env!("CARGO_BIN_EXE_rafture")))
}

#[test]
#[ignore = "second tier: another system"]
fn an_array_job_of_slurm_divides_a_campaign() {
    let has = |program: &str| Command::new(program).arg("-V").output().is_ok();
    if !has("slurmctld") || !has("slurmd") || !nix::unistd::geteuid().is_root() {
        return skip("there is no Slurm here, or this is not root (hint: apt install slurm-wlm)");
    }
    let folder = Folder::new();
    let slurm = Slurm::start(folder.path());
    let night = "name = \"night\"\n[matrix]\nseeds = 4\n[run]\nfaults = \"none\"\ntime-limit = \"1s\"\nrecovery-time = \"100ms\"\nnodes = 3\n\
                 [canary]\ndefect = \"mem-log\"\nfaults = \"kill@all\"\ntime-limit = \"4s\"\ninterval = \"500ms\"\n";
    folder.write("night.toml", night);
    folder.write("shard.sh", documented_script(1));
    folder.write("night.sh", documented_script(2));
    let mut submit = slurm.command("sbatch");
    let script = ["--array=1-2", "--output=output-%a.txt", "night.sh", "night.toml"];
    let submitted = submit.current_dir(folder.path()).args(script).output().expect("it runs");
    assert!(submitted.status.success(), "{submitted:?}");
    slurm.wait_for_jobs();

    let mut merge = rafture("campaign merge runs-1 runs-2 --store runs");
    let merged = end(merge.current_dir(folder.path()));
    let output =
        |shard: u32| fs::read_to_string(folder.join(format!("output-{shard}.txt"))).unwrap_or_default();
    assert_eq!(merged.code, 0, "{}{}\n{}\n{}", merged.out, merged.err, output(1), output(2));
    assert!(merged.out.contains("4 of 4 runs: 4 valid"), "{merged}");
}
