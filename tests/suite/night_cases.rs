//! Situations from the reports of users. `case.txt` in each folder of `tests/night-cases` has the arguments, the right exit codes, the
//! reason, and patterns that the output must have or must never have. The folders `common` and `tests/server` have the files that a case
//! does not have itself, and its file `switches` says how that server misbehaves.

use std::fs;

use regex::Regex;

use crate::command::{Folder, end, has_python, need};

/// A copy of the files of a case.
fn files(name: &str) -> Folder {
    Folder::copy_of(&["server", "night-cases/common", &format!("night-cases/{name}")])
}

/// Runs a case. Each change replaces a text in one of its files, which gives another case of the same kind.
fn check(name: &str, changes: &[(&str, &str, &str)]) {
    let folder = files(&name.replace('_', "-"));
    changes.iter().for_each(|(file, old, new)| folder.edit(file, old, new));
    let text = folder.read("case.txt");
    let line = text.lines().next().expect("arguments");
    need!(!line.contains(".toml") || has_python());
    let ended = end(folder.command("").args(shlex::split(line).expect(line)));
    assert_fits(&text, ended.code, &(ended.out + &ended.err));
}

/// Compares the end of a command with the text of its `case.txt`.
pub(crate) fn assert_fits(case: &str, code: i32, output: &str) {
    let lines = Vec::from_iter(case.lines());
    assert!(lines[1].split(' ').any(|right| right.parse() == Ok(code)), "{case}{code}\n{output}");
    for (rule, pattern) in lines[3..].iter().filter_map(|line| line.split_once(": ")) {
        let is_found = Regex::new(pattern).expect("a pattern").is_match(output);
        assert_eq!(is_found, rule == "must", "{case}{pattern}\n{output}");
    }
}

macro_rules! cases {
    ($($(#[$tier:meta])? $name:ident $(, $changes:expr)*;)+) => {$(
        #[test]
        $(#[$tier])?
        fn $name() {
            check(stringify!($name), &[]);
            $(check(stringify!($name), &$changes);)*
        }
    )+};
}

// Further cases, by their subject. These modules come after the macro, because they use it.
mod causes;
mod checker;
mod evidence;
mod groups;
mod ownership;
mod rules;
mod shards;

const VALID: (&str, &str, &str) = ("case.txt", "\n1\n", "\n0\n");
const FOLLOWED: (&str, &str, &str) = ("case.txt", "\n0 4\n", "\n0\n");
/// The first process ends after the server has answered. At that time, the middle process has begun to end.
const SLOW_DOUBLE_FORK: &str = "import ctypes, threading, time
if os.fork():
    time.sleep(1.5)
    sys.exit(0)
if os.fork():
    threading.Thread(target=time.sleep, args=[60]).start()
    ctypes.CDLL(None).pthread_exit(0)";

cases! {
    check_clock_step_hint;
    check_clock_step_invalid;
    check_no_value_column;
    check_porcupine_op_2_delete;
    trace_all_nodes_in_one_file;
    trace_time_as_date;
    terminal_reverses_text;
    check_blames_read_of_first_value;
    check_one_line_for_each_operation,
        [("h.jsonl", "\"end\":400,\"ok\":true", "\"end\":400,\"ok\":false"), VALID],
        [("h.jsonl", "\"start\":500", "\"start\":350"), VALID];
    thread_panics_process_lives;
    panic_through_log_hook;
    proto_edition_is_syntax_error;
    #[ignore = "second tier: waits for a cluster"]
    proto_import_takes_neighbour;
    #[ignore = "second tier: waits for a cluster"]
    dead_thread_in_json_log,
        [("server.py", "Uncaught exception in thread apply-1", "Request failed"), VALID, ("case.txt", "must:", "never:")];
    #[ignore = "second tier: waits for a cluster"]
    interrupted_tracebacks,
        [("server.py", "lambda key: apply(key)", "lambda key: asyncio.run(in_group(key))")],
        [("server.py", "lambda key: apply(key)", "lambda key: asyncio.run(in_timer(key))")];
    #[ignore = "second tier: needs FUSE"]
    fatal_line_in_log_file,
        [("case.txt", "--faults none", "--faults power-loss@n1+0s..200ms --interval 1s"), ("server.py", "threading.Timer(0.6", "__import__('os').path.exists('journal') or threading.Timer(0.6")],
        [("server.py", "server.log", "messages"), ("store.toml", "fatal =", "logs = ['mess*']\nfatal =")],
        [("server.py", "server.log", "messages"), VALID, ("case.txt", "state machine has stopped", "n1 wrote no log")],
        [("server.py", "server.log", "000001.log"), VALID, ("case.txt", "must:", "never:")];
    #[ignore = "second tier: waits for a cluster"]
    kit_hint_names_keys_of_http;
    #[ignore = "second tier: waits for a cluster"]
    venv_python_loses_packages;
    #[ignore = "second tier: waits for a cluster"]
    client_is_built_first;
    #[ignore = "second tier: a night"]
    counter_is_no_set;
    #[ignore = "second tier: a comparison"]
    bisect_panic_line_moved;
    #[ignore = "second tier: a comparison"]
    compare_run_from_ci;
    accept_misspelled_fault,
        [("case.txt", "--with powerloss", "--with power_loss")],
        [("case.txt", "history/lost-write --with powerloss", "histroy/lost-write"), ("case.txt", "power-loss|", "")];
    grpc_error_code_in_reply;
    grpc_gzip_reply_counts_as_failure,
        [("server.py", "\"gzip\"", "\"deflate\"")];
    #[ignore = "second tier: waits for a cluster"]
    kit_async_write_is_never_sent;
    #[ignore = "second tier: waits for a cluster"]
    slow_key_returns_in_time,
        [("switches", "dead-key", "refused-writes")],
        [("switches", "dead-key", "hanging-key")];
    #[ignore = "second tier: waits for a cluster"]
    one_key_never_returns;
    #[ignore = "second tier: waits for a cluster"]
    writes_never_return;
    #[ignore = "second tier: a comparison"]
    bisect_times_skips_broken_commit;
    #[ignore = "second tier: a comparison"]
    compare_calls_worse_build_fixed;
    #[ignore = "second tier: a comparison"]
    compare_ignores_accepted_crash;
    #[ignore = "second tier: a comparison"]
    compare_ignores_refused_writes;
    #[ignore = "second tier: a night"]
    accepted_crash_empties_night;
    #[ignore = "second tier: a night"]
    accepted_stale_read_hides_lost_write;
    #[ignore = "second tier: a night"]
    only_stale_reads_stay_green;
    server_daemonizes,
        [("server.py", "os.setsid()", ""), FOLLOWED],
        [("server.py", "if os.fork():", "if os.fork() or os.fork():"), FOLLOWED],
        [("server.py", "if os.fork():\n    sys.exit(0)", SLOW_DOUBLE_FORK), FOLLOWED];
    #[ignore = "second tier: needs network namespaces"]
    peers_by_name,
        [("server.py", "serve(sys", "assert sys.argv[1].startswith(socket.gethostbyname(socket.gethostname()) + ':')\nserve(sys")],
        [("store.toml", "[node]", "start.after-node = [{ command = ['getent', 'hosts', '{name}'] }]\n[node]")];
    #[ignore = "second tier: waits for a cluster"]
    markdown_changes_command;
    #[ignore = "second tier: waits for a cluster"]
    markdown_formats_log_line;
    #[ignore = "second tier: waits for a cluster"]
    exit_0_at_restart,
        [("server.py", "exit(0)", "exit(143)")],
        [("server.py", "sys.exit(0)", "os.system('sleep 60 &'); sys.exit(0)")];
    #[ignore = "second tier: waits for a cluster"]
    set_up_step_fails_late,
        [("store.toml", "number == 3\"", "number == 2\", creates = \"db\"")],
        [("store.toml", "number == 3", "false"), ("server.py", "node = Node(", "sys.argv[2].endswith(sys.argv[1]) and (time.sleep(2), sys.exit(1)); node = Node(")];
    #[ignore = "second tier: waits for a cluster"]
    socket_in_deep_workspace,
        [("store.toml", "{node-folder}/admin", "{cluster-folder}/{name}-admin")],
        [("store.toml", "{node-folder}", "{folder}")],
        [("store.toml", "[node]", "start.before-cluster = [{ command = ['test', '!', '-L', '{cluster-folder}'] }]\n[node]")];
    #[ignore = "second tier: waits for a cluster"]
    console_log_is_full,
        [("scenario.py", "stdout=full, ", "")],
        [("scenario.py", "\"/dev/full\"", "(lambda ends: __import__('os').close(ends[0]) or ends[1])(__import__('os').pipe())")];
    #[ignore = "second tier: waits for a cluster"]
    timeout_signals_twice,
        [("scenario.py", "SIGTERM", "SIGINT")],
        [("scenario.py", "0.005", "0.05")];
    #[ignore = "second tier: waits for a cluster"]
    doctor_cluster_never_formed,
        [("server.py", "sys.argv[1])", "sys.argv[1 if sys.argv[3] == 'n3' else 2])")],
        [("server.py", "sys.argv[1])", "sys.argv[1] if sys.argv[3] == 'n1' else sys.argv[2].split(',')[1])")];
    #[ignore = "second tier: a night"]
    cancelled_night_has_no_summary,
        [("scenario.py", "SIGINT", "SIGKILL")],
        [("scenario.py", "SIGINT", "SIGHUP")];
    #[ignore = "second tier: a night"]
    signature_has_weekday;
    #[ignore = "second tier: a night"]
    signature_lacks_message;
    #[ignore = "second tier: a long run"]
    slow_first_start;
    #[ignore = "second tier: 240 MB of logs"]
    fatal_with_large_logs;
    #[ignore = "second tier: a long simulation"]
    tune_far_regions_no_advice;
}

#[test]
#[ignore = "second tier: slow, and always in CI"]
fn a_dead_thread_ends_a_run_that_fails_fast_unless_it_is_harmless() {
    let fast = ("case.txt", "--time-limit 3s", "--time-limit 10m --fail-fast");
    check("thread_panics_process_lives", &[fast, ("case.txt", "\n0 1\n", "\n1\n")]);
    let harmless = ("store.toml", "[node]", "harmless = [{ pattern = 'learner', reason = 'why' }]\n[node]");
    let fast = ("case.txt", "--time-limit 3s", "--time-limit 3s --fail-fast");
    check("thread_panics_process_lives", &[fast, harmless, ("case.txt", "\n0 1\n", "\n0\n")]);
}

#[test]
#[ignore = "second tier: needs network namespaces"]
fn faults_reach_a_server_in_the_background_and_its_end_is_a_crash() {
    let faults = (
        "case.txt",
        "none --time-limit 2s",
        "kill@n1+0s..500ms,pause@n1+2s..2500ms --interval 1s --time-limit 4s",
    );
    // Then only its namespace says that it belongs to the node.
    let unmarked = "os.setsid()\nos.execve(sys.executable, [sys.executable, '-c', 'import store, sys; store.serve(*sys.argv[1:])', *sys.argv[1:]], {'PYTHONPATH': sys.path[0]})";
    check("server_daemonizes", &[faults, ("server.py", "os.setsid()", unmarked), FOLLOWED]);
    // A crash before the first process has exited could not be told from that exit.
    let detached = (
        "server.py",
        "if os.fork():\n    sys.exit(0)",
        "first = os.getpid()\nif os.fork(): os._exit(0)\nwhile os.getppid() == first: pass",
    );
    let crash = ("store.py", "os.fsync(self.log.fileno())", "os._exit(3)");
    check(
        "server_daemonizes",
        &[
            detached,
            crash,
            ("case.txt", "--seed 1", "--seed 1 --fail-fast"),
            ("case.txt", "\n0 4\n", "\n1\n"),
            ("case.txt", "never: another program", "must: n1 exited unexpectedly with an unknown status"),
        ],
    );
}

#[test]
#[ignore = "second tier: needs FUSE"]
fn a_core_dump_is_kept_if_the_machine_writes_it_into_the_working_directory() {
    let pattern = fs::read_to_string("/proc/sys/kernel/core_pattern").expect("a pattern");
    let limit = nix::sys::resource::getrlimit(nix::sys::resource::Resource::RLIMIT_CORE).expect("a limit").1;
    let is_possible = limit > 0 && !pattern.contains('/') && pattern.starts_with(char::is_alphabetic);
    for faults in ["none", "slow-disk=1ms"].into_iter().filter(|_| has_python()) {
        let folder = files("peers-by-name");
        folder.edit("store.py", "os.fsync(self.log.fileno())", "os.abort()");
        let ended = folder
            .end(&format!("run --system store.toml --nodes 1 --faults {faults} --time-limit 5s --fail-fast"));
        assert!(ended.code == 1 && ended.out.contains("signal 6"), "{ended}");
        let has = |file: &str| folder.join("runs/latest/nodes").join(file).exists();
        assert_eq!(
            (has("n1.core-dump.txt"), ended.out.contains("core dump"), has("n1/core") || has("n1/data/core")),
            (is_possible, is_possible, false),
            "{ended}"
        );
    }
}
