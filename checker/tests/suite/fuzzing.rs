//! Readers of history files: each reads its input or returns an error of one line, and never panics or hangs.
//!
//! The inputs are valid files with random changes: bytes, lines and tokens are replaced, removed, repeated or inserted. The result must
//! not depend on the pieces in which a file arrives. Each accepted history is written as JSONL and EDN and read again, and must stay equal.
//!
//! `FUZZ` sets the number of inputs and `SEED` the seed. With these flags of the compiler, the readers count which branches an input
//! takes, and inputs that take new ones are changed further:
//!
//! ```sh
//! FUZZ=90000000 RUSTFLAGS="-Cpasses=sancov-module -Cllvm-args=-sanitizer-coverage-level=3 \
//!   -Cllvm-args=-sanitizer-coverage-inline-8bit-counters" \
//!   cargo test --release --target x86_64-unknown-linux-gnu -p rafture-checker fuzzing:: -- --include-ignored --nocapture
//! ```

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use rafture_checker::history::{Format, Operation, ParsedHistory, ProcessName, Reader};
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;

use crate::coverage::Coverage;
use crate::reading::{JSONL, TUPLES, read, written};

const EDN: &str = r#"; a comment
{:type :invoke, :f :cas, :value [1 2], :process 0, :time 5, :index 0}
#jepsen.history.Op{:process 0, :type :ok, :f :cas, :value [1 2], :time 7, :index 1, :error nil}
{:type :info, :process :nemesis, :f :start-partition, :value #{"n1" "n2"}, :time 8}
{:type :invoke, :f :txn, :value [[:r 1 nil] [:append 2 3N]], :process 3 :time 9 #_ignored}
{:type :fail, :f :txn, :value [[:r 1 nil] [:append 2 3N]], :process 3 :time 10, :error [:conflict "\u0041\n"], :node "n1"}
{:type :invoke :f :read :process 4 :value nil}
{:type :ok :f :read :process 4 :value (1 2.5 1/2 {:a {"b" \c}})}
"#;

const ARRAY: &str = r#"[{"type":"invoke","f":"read","value":null,"process":0,"time":1,"index":0},
 {"type":"ok","f":"read","value":[1,"a\u00e9"],"process":0,"time":2,"index":1,"extra":null}]
"#;

const LOG: &str = "INFO  jepsen.util - 3\t:invoke\t:write\t4
noise
INFO  jepsen.util - 3\t:ok\t:write\t4
INFO  jepsen.util - :nemesis\t:info\t:start\t\"cut\"
5 :invoke :cas [1 2]
5 :fail :cas [1 2] :timed-out
";

const NEW_LOG: &str = "2025-06-23 19:42:03,001{GMT}\tINFO\t[jepsen test runner] jepsen.core: Running test
2025-06-23 19:42:03,773{GMT}\tINFO\t[jepsen worker 1] jepsen.util: 1\t:invoke\t:write\t[7 6]
2025-06-23 19:42:03,775{GMT}\tINFO\t[jepsen worker 1] jepsen.util: 1\t:info\t:write\t[7 6]\t:timeout
2025-06-23 19:42:03,776{GMT}\tINFO\t[jepsen worker 2] jepsen.util: c2\t:invoke\t:read\t[7 nil]
2025-06-23 19:42:03,777{GMT}\tINFO\t[jepsen worker 2] jepsen.print: c2\t:ok\t:read\t[7 6]
";

/// Capitals and floats, as Java writes them.
const CAPITALS: &str = r#"{"process":7,"type":"INVOKE","f":"WRITE","value":2,"time":1.651553871982E12,"index":-1}
{"process":8,"type":"INVOKE","f":"READ","value":0,"time":1.651553871983E12,"index":-1}
{"process":7,"type":"OK","f":"WRITE","value":2,"time":1.651553871999E12,"index":-1}
{"process":8,"type":"FAIL","f":"READ","value":0,"time":1.651553871999E12,"index":-1}
"#;

const COMPLETIONS: &str = "[{:process 3, :type :ok, :value [[:append :x 1] [:r :y [1]]]}
{:process 4, :type :info, :f :setup}
{:process 4, :type :fail, :value [[:append :y 1]]}
{:process 4, :type :info, :value [[:append :y 1]]}]";

const PLUME: &str = "w(5,1,0,7)
r(6,0,0,7)
w(5,2,0,8)
r(5,1,3,9)
w(6,4,3,-1)
";

const AWDIT: &str = "r 1 2
w 1 3
-----
r 1 3
=====
w 1 2
";

const TABLE: &str = "index\ttime\tprocess\ttype\tf\tkey\tvalue\tnode
0\t5\twriter\tinvoke\twrite\tx\t4\tn1
0\t4\treader\tinvoke\tread\tx\t\tn1
1\t6\twriter\tok\twrite\tx\t4\tn2
1\t9\treader\tok\tread\tx\t4
";

const CLIENTS: &str = r#"{"time":10,"process":"c1","type":"invoke","f":"cas","value":["k",1,2]}
{"time":30,"process":"c1","type":"ok","f":"cas","value":["k",1,2]}
{"time":20,"process":"c2","type":"invoke","f":"read","value":["k",null]}
{"time":40,"process":"c2","type":"ok","f":"read","value":["k",2]}
"#;

const KV: &str = r#"{:process 0, :type :invoke, :f :put, :key "1", :value "x"}
{:process 1, :type :invoke, :f :get, :key "1", :value nil}
{:process 0, :type :ok, :f :put, :key "1", :value "x"}
{:process 1, :type :ok, :f :get, :key "1", :value "x"}
"#;

const COLLECTION: &str = "# @object atomic-queue
[1] call enq(4)
[2] call deq()
[1] return
[2] return [4]
[3] call deq
[3] return empty # a comment
";

const REPORT: &str = r#"{"ClientId":1,"Input":{"Type":"txn","Txn":{"Conditions":[{"Key":"a","ExpectedRevision":0}],"OperationsOnSuccess":[{"Type":"put-operation","Put":{"Key":"a","Value":{"Value":"1","Hash":0},"LeaseID":0}}],"OperationsOnFailure":null}},"Call":5,"Output":{"Txn":{"Counterexample":false,"Results":[{"KVs":null,"Count":0,"Deleted":0}]},"Revision":2,"Error":""},"Return":9}
{"ClientId":2,"Input":{"Type":"range","Range":{"Start":"a","End":"b","Limit":3,"Revision":0}},"Call":6,
 "Output":{"Range":{"KVs":[{"Key":"a","Value":{"Value":"","Hash":77},"ModRevision":2}],"Count":1},"Revision":2},"Return":11}
{"ClientId":2,"Input":{"Type":"leaseGrant","LeaseGrant":{"LeaseID":4}},"Call":12,"Output":{"Revision":0,"Error":"timeout"},"Return":13}
{"Request":{"Key":"a","Revision":1,"WithPrefix":true},"Responses":[{"Events":[{"Type":"delete-operation","Key":"a","Value":{},"Revision":2}],"IsProgressNotify":false,"Revision":2,"Time":14},{"IsProgressNotify":true,"Revision":3,"Time":15}]}
"#;

const PORCUPINE: &str = r#"[{"ClientId":0,"Input":{"Op":1,"Key":"x","Value":"7"},"Call":10,"Output":{"Value":""},"Return":40},
{"ClientId":1,"Input":{"Op":0,"Key":"x","Value":""},"Call":20,"Output":{"Value":"7"},"Return":30},
{"ClientId":1,"Kind":0,"Value":{"op":"append","key":"x","value":"8"},"Id":9}]"#;

/// Valid files, by their format. All formats get the same number of inputs.
const SEEDS: [&[(Option<Format>, &str)]; 9] = [
    &[(None, JSONL), (Some(Format::Jsonl), JSONL), (None, CLIENTS), (None, CAPITALS)],
    &[(None, EDN), (None, TUPLES), (None, COMPLETIONS)],
    &[(None, ARRAY), (None, PORCUPINE)],
    &[(None, LOG), (None, NEW_LOG), (None, TABLE)],
    &[(None, KV)],
    &[(None, COLLECTION)],
    &[(None, REPORT)],
    &[(None, PLUME)],
    &[(None, AWDIT)],
];

/// Tokens that parsers often handle wrongly.
const TOKENS: [&str; 50] = [
    "\"",
    "{",
    "}",
    "[",
    "]",
    "(",
    ")",
    "#{",
    "#_",
    ";",
    ":",
    ",",
    "\\u",
    "\\ud800",
    "\u{feff}",
    "\0",
    "\r\n",
    "\n",
    "nil",
    "null",
    "-0",
    "1e999",
    "99999999999999999999999",
    "0.1",
    "-1",
    "18446744073709551615",
    ":invoke",
    "\"ok\"",
    "\"info\"",
    "\"process\":",
    ":process",
    "\"time\":0,",
    ":index 0",
    "call",
    "return",
    "jepsen.util - ",
    "jepsen.util: ",
    "#object[",
    "#<",
    "##NaN ",
    "\"nemesis\"",
    "[1 nil]",
    "[[:r 1 nil]]",
    "\"value\":",
    "{\"ClientId\":1,",
    "[[[[[[[[[[[[[[[[",
    "\"client\":",
    "\"INVOKE\"",
    "(1,2,-1)",
    "\t",
];

fn number(name: &str, otherwise: u64) -> u64 {
    std::env::var(name).ok().and_then(|value| value.parse().ok()).unwrap_or(otherwise)
}

/// No input takes longer, also on a busy machine.
const INPUT_MAX: Duration = Duration::from_secs(60);

/// With more inputs than this, most are only read. Only some are also read in pieces, written and read again.
const THOROUGH_MAX: u64 = 1_000_000;

#[test]
#[ignore = "second tier: a long search"]
fn readers_read_or_return_an_error() {
    let (inputs, seed) = (number("FUZZ", 30_000), number("SEED", 20_261_125));
    println!("SEED={seed} FUZZ={inputs}");
    let done = Arc::new(AtomicU64::new(0));
    let progress = Arc::clone(&done);
    let latest = Arc::new(Mutex::new(Vec::new()));
    let shown = Arc::clone(&latest);
    let fuzzing = std::thread::spawn(move || {
        let mut random = ChaCha8Rng::seed_from_u64(seed);
        let mut coverage = Coverage::default();
        let mut seeds: Vec<Seed> = SEEDS.iter().flat_map(|seeds| seeds.iter().map(Seed::new)).collect();
        for input in 0..inputs {
            let (format, turn) = ((input % SEEDS.len() as u64) as usize, input / SEEDS.len() as u64);
            let before: usize = SEEDS[..format].iter().map(|seeds| seeds.len()).sum();
            let seed = &mut seeds[before + (turn % SEEDS[format].len() as u64) as usize];
            let known = &seed.corpus;
            // Half of the inputs come from the valid file.
            let from = if random.random() { 0 } else { random.random_range(0..known.len()) };
            let mut text = known[from].clone();
            mutate(&mut text, &mut random);
            // Looking at all branches takes as long as reading a short input.
            let is_watched = inputs <= THOROUGH_MAX || random.random_ratio(1, 4);
            if is_watched {
                coverage.begin();
            }
            let is_thorough = inputs <= THOROUGH_MAX || random.random_ratio(1, 16);
            latest.lock().expect("nothing panics here").clone_from(&text);
            seed.inputs += 1;
            seed.accepted += u64::from(match is_thorough {
                true => try_input(seed.format, &text, &mut random),
                false => read(seed.format, &text, |left| left).is_ok(),
            });
            if is_watched && coverage.has_grown() && text.len() < 10_000 {
                seed.corpus.push(text);
            }
            done.store(input, Ordering::Relaxed);
        }
        (seeds, coverage.branches())
    });
    let mut last = (Instant::now(), 0);
    while !fuzzing.is_finished() {
        std::thread::sleep(Duration::from_millis(10));
        let input = progress.load(Ordering::Relaxed);
        if input > last.1 {
            last = (Instant::now(), input);
        }
        assert!(last.0.elapsed() < INPUT_MAX, "the input after {input} takes more than {INPUT_MAX:?}");
    }
    let (seeds, branches) = fuzzing.join().unwrap_or_else(|_| {
        let text = shown.lock().expect("nothing panics here");
        panic!("a reader panics: {:?}", String::from_utf8_lossy(&text))
    });
    println!("{branches} branches");
    for Seed { corpus, inputs, accepted, .. } in seeds {
        let text = String::from_utf8_lossy(&corpus[0]);
        println!(
            "{inputs} inputs, {accepted} accepted, {} kept: {:.60}",
            corpus.len(),
            text.replace('\n', " ")
        );
        // The test proves nothing if all inputs are accepted, or none.
        assert!((inputs / 200..inputs).contains(&accepted), "{accepted} of {inputs}: {text}");
    }
}

/// A valid file, and what became of the inputs that were made from it.
struct Seed {
    format: Option<Format>,
    /// The file, and inputs that took new branches.
    corpus: Vec<Vec<u8>>,
    inputs: u64,
    accepted: u64,
}

impl Seed {
    fn new(&(format, text): &(Option<Format>, &str)) -> Seed {
        Seed { format, corpus: vec![text.as_bytes().to_vec()], inputs: 0, accepted: 0 }
    }
}

/// Returns whether the input was accepted.
fn try_input(format: Option<Format>, text: &[u8], random: &mut ChaCha8Rng) -> bool {
    let whole = read(format, text, |left| left);
    let pieces = read(format, text, |left| random.random_range(1..=left.min(40)));
    let shown = || String::from_utf8_lossy(text).into_owned();
    match (&whole, &pieces) {
        (Ok(whole), Ok(pieces)) => {
            assert_eq!(written(whole, false), written(pieces, false), "{}", shown());
            assert_eq!(whole.notices, pieces.notices, "{}", shown());
        }
        (Err(whole), Err(pieces)) => assert_eq!(whole, pieces, "{}", shown()),
        _ => panic!("whole {whole:?}, in pieces {pieces:?}: {}", shown()),
    }
    // Without recorded events, the fast scanner reads plain lines.
    let mut plain = Reader::new(format);
    let plain = plain.feed(text).and_then(|()| plain.finish());
    let recorded = match (whole, plain) {
        (Ok(whole), Ok(plain)) => {
            assert_eq!(operations(&whole), operations(&plain), "{}", shown());
            whole
        }
        (Err(whole), Err(plain)) => {
            assert_eq!(whole, plain, "{}", shown());
            assert!(whole.line > 0 && whole.column > 0, "{whole}: {}", shown());
            assert!(!whole.to_string().contains('\n'), "{whole}: {}", shown());
            return false;
        }
        (whole, plain) => panic!("with events {whole:?}, without {plain:?}: {}", shown()),
    };
    let jsonl = written(&recorded, false);
    for (is_edn, format) in [(false, Format::Jsonl), (true, Format::Edn)] {
        let text = written(&recorded, is_edn);
        let again = read(Some(format), text.as_bytes(), |left| left);
        let again = again.unwrap_or_else(|error| panic!("{error} in {text} of {}", shown()));
        assert_eq!(written(&again, false), jsonl, "{text} of {}", shown());
        assert_eq!(operations(&again), operations(&recorded), "{text} of {}", shown());
    }
    true
}

/// Everything that a checker can see of a history, except line numbers.
fn operations(recorded: &ParsedHistory) -> Vec<String> {
    let history = &recorded.history;
    let shown = |value| history.values.to_json(value).to_string();
    let one = |operation: &Operation| {
        let process = match history.process_name(operation) {
            // Other formats need a number.
            ProcessName::Only => operation.process.to_string(),
            name => name.to_string(),
        };
        format!(
            "{process} {} {} {} {} {}..{:?} {}..{:?} {:?}",
            history.f(operation),
            shown(operation.key),
            shown(operation.argument),
            shown(operation.result),
            operation.invoked_ns,
            operation.completed_ns(),
            operation.invoked_at,
            operation.completed_at(),
            operation.outcome
        )
    };
    history.operations.iter().map(one).collect()
}

fn mutate(input: &mut Vec<u8>, random: &mut ChaCha8Rng) {
    for _ in 0..random.random_range(0..4) {
        let at = random.random_range(0..=input.len());
        let end = random.random_range(at..=input.len().min(at + 60));
        match random.random_range(0..9) {
            0 if at < input.len() => input[at] ^= 1 << random.random_range(0..8),
            1 => input.truncate(at),
            2 => input.insert(at, random.random()),
            3 => drop(input.drain(at..end)),
            4 => {
                let piece = input[at..end].to_vec();
                input.splice(at..at, piece);
            }
            5 | 6 => {
                let token = TOKENS[random.random_range(0..TOKENS.len())];
                input.splice(at..if random.random() { at } else { end }, token.bytes());
            }
            7 => swap_lines(input, random),
            8 if random.random_bool(0.05) => {
                let seeds = SEEDS[random.random_range(0..SEEDS.len())];
                let (_, other) = seeds[random.random_range(0..seeds.len())];
                input.splice(at..at, other.bytes());
            }
            _ => {}
        }
    }
}

/// Swaps two lines, or removes or repeats one.
fn swap_lines(input: &mut Vec<u8>, random: &mut ChaCha8Rng) {
    let mut lines: Vec<Vec<u8>> = input.split_inclusive(|&byte| byte == b'\n').map(<[u8]>::to_vec).collect();
    if lines.is_empty() {
        return;
    }
    let (one, other) = (random.random_range(0..lines.len()), random.random_range(0..lines.len()));
    match random.random_range(0..3) {
        0 => lines.swap(one, other),
        1 => drop(lines.remove(one)),
        _ => lines.insert(other, lines[one].clone()),
    }
    *input = lines.concat();
}
