//! A random history, saved in many ways, has the verdict of the clean file or a refusal that names the cause.
//!
//! `SAVED=1000000 SEED=7 cargo test --lib history_reader -- --nocapture` tries more files.

use std::io::{Cursor, Write};

use flate2::Compression;
use flate2::write::GzEncoder;
use rafture_checker::check::{self, Limits, Question};
use rafture_checker::history::{FieldMap, Reader};
use rafture_checker::{ModelKind, Verdict};
use rand::seq::{IndexedRandom, SliceRandom};
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use ruzstd::encoding::{CompressionLevel, compress_to_vec};
use serde_json::{Value, json};

use super::unpack::unpack;

#[derive(Clone)]
struct Event {
    time: u64,
    process: usize,
    kind: &'static str,
    f: &'static str,
    key: usize,
    value: Option<usize>,
}

/// Three clients use two registers. Some reads return a random value, so about half of the histories are invalid.
fn history(random: &mut ChaCha8Rng) -> Vec<Event> {
    let (mut events, mut registers) = (Vec::new(), [None; 2]);
    let mut open: [Option<Event>; 3] = Default::default();
    for time in 1..random.random_range(12..40) {
        let process = random.random_range(0..3);
        let event = match open[process].take() {
            None => {
                let value = random.random_bool(0.5).then(|| random.random_range(1..30));
                let f = if value.is_some() { "write" } else { "read" };
                let key = random.random_range(0..2);
                open[process].insert(Event { time, process, kind: "invoke", f, key, value }).clone()
            }
            Some(invoked) if random.random_bool(0.1) => Event { time, kind: "fail", ..invoked },
            Some(invoked) => {
                registers[invoked.key] = invoked.value.or(registers[invoked.key]);
                let is_wrong = invoked.value.is_none() && random.random_bool(0.3);
                let value = if is_wrong {
                    *[None, registers[1 - invoked.key]].choose(random).unwrap()
                } else {
                    registers[invoked.key]
                };
                Event { time, kind: "ok", value, ..invoked }
            }
        };
        events.push(event);
    }
    events
}

const ROLES: [&str; 6] = ["time", "process", "type", "f", "key", "value"];
const USUAL_NAMES: [&str; 6] = ["timestamp", "client_id", "type", "op", "k", "val"];
const STRANGE_NAMES: [&str; 6] = ["when", "who", "phase", "action", "object", "payload"];
const FORMATS: [&str; 9] = ["jsonl", "array", "edn", "\t", ",", ";", "|", "console", "porcupine"];

/// How a file is written. The default is the clean form.
#[derive(Debug, Default)]
struct Form {
    format: usize,
    /// For each role: 0 is its own name, 1 a usual other one, 2 a strange one.
    names: [usize; 6],
    /// Whether the user maps the strange names.
    is_mapped: bool,
    /// Letter case and colons: of the names of fields, and of types and functions.
    spellings: [usize; 2],
    times: usize,
    values: usize,
    extras: Vec<&'static str>,
    is_by_client: bool,
    seed: u64,
}

impl Form {
    fn random(random: &mut ChaCha8Rng) -> Form {
        let extras = ["latency_ms", "request-id", "site", "seq", "note"];
        Form {
            format: random.random_range(0..FORMATS.len()),
            names: [(); 6].map(|()| *[0, 0, 0, 0, 0, 0, 1, 1, 2].choose(random).unwrap()),
            is_mapped: random.random_bool(0.5),
            spellings: [(); 2].map(|()| random.random_range(0..4)),
            times: random.random_range(0..4),
            values: random.random_range(0..5),
            extras: extras.into_iter().filter(|_| random.random_bool(0.2)).collect(),
            is_by_client: random.random_bool(0.3),
            seed: random.random(),
        }
    }

    fn strange_names(&self) -> impl Iterator<Item = (&str, &str)> {
        let has_names = !matches!(FORMATS[self.format], "console" | "porcupine");
        (0..6)
            .filter(move |&role| has_names && self.names[role] == 2)
            .map(|role| (ROLES[role], STRANGE_NAMES[role]))
    }

    /// The text of a value as JSON. Numbers stay texts, because JSON values cannot hold the long ones.
    fn value(&self, event: &Event) -> String {
        match (event.value, self.values) {
            (None, _) => "null".into(),
            (Some(value), 1) if event.f == "read" => format!("{value}.0"),
            (Some(value), 2) => format!("1267650600228229401496703205{value:03}"),
            (Some(value), 3) => json!(format!("grün, \"tea\"; {value}|")).to_string(),
            (Some(value), 4) => format!("[7,{value},7]"),
            (Some(value), _) => value.to_string(),
        }
    }

    fn fields(&self, event: &Event, random: &mut ChaCha8Rng) -> Vec<(String, String)> {
        let time = match self.times {
            0 => event.time.to_string(),
            1 => format!("{}", 1_709_287_200.0 + event.time as f64 / 4.0),
            2 => format!("\"2024-03-01T10:00:{:02}.250+01:00\"", event.time),
            _ => format!("\"{}\"", 1_709_287_200_000_000_000 + event.time),
        };
        let word = |word| json!(spelled(word, self.spellings[1])).to_string();
        let key = format!("\"k{}\"", event.key);
        let values =
            [time, event.process.to_string(), word(event.kind), word(event.f), key, self.value(event)];
        let names = (0..6).map(|role| [ROLES, USUAL_NAMES, STRANGE_NAMES][self.names[role]][role]);
        let extra = |&name: &&'static str| match name {
            "site" => (name, format!("\"r{}\"", event.process % 2)),
            "seq" => (name, event.time.to_string()),
            _ => (name, random.random_range(0..1000).to_string()),
        };
        let all = names.zip(values).chain(self.extras.iter().map(extra));
        let mut fields: Vec<_> = all.map(|(name, value)| (spelled(name, self.spellings[0]), value)).collect();
        fields.shuffle(&mut ChaCha8Rng::seed_from_u64(self.seed));
        fields
    }

    fn text(&self, events: &[Event], random: &mut ChaCha8Rng) -> String {
        let format = FORMATS[self.format];
        let mut events = events.to_vec();
        if self.is_by_client && format != "console" {
            events.sort_by_key(|event| event.process);
        }
        let rows: Vec<_> = events.iter().map(|event| self.fields(event, random)).collect();
        let joined = |one: &dyn Fn(&(String, String)) -> String, separator: &str| -> Vec<String> {
            rows.iter().map(|row| row.iter().map(one).collect::<Vec<_>>().join(separator)).collect()
        };
        let objects = || {
            joined(&|(name, value)| format!("\"{name}\": {value}"), ", ")
                .into_iter()
                .map(|row| format!("{{{row}}}"))
        };
        let lines: Vec<String> = match format {
            "jsonl" => objects().collect(),
            "array" => vec![format!("[{}]", objects().collect::<Vec<_>>().join(",\n"))],
            "edn" => {
                let pair = |(name, value): &(String, String)| {
                    format!(":{} {}", name.trim_start_matches(':'), value.replace("null", "nil"))
                };
                joined(&pair, " ").into_iter().map(|row| format!("{{{row}}}")).collect()
            }
            "console" => events.iter().map(|event| self.console_line(event)).collect(),
            "porcupine" => self.porcupine(&events),
            separator => {
                let header = joined(&|(name, _)| name.clone(), separator).swap_remove(0);
                [vec![header], joined(&|(_, value)| cell(value, separator), separator)].concat()
            }
        };
        lines.iter().map(|line| format!("{line}\n")).collect()
    }

    fn console_line(&self, event: &Event) -> String {
        let Event { process, kind, f, key, .. } = event;
        let value = self.value(event).replace("null", "nil");
        format!(
            "\u{1b}[32mINFO\u{1b}[0m [10:00:00,000] jepsen worker 0 - jepsen.util {process}\t:{kind}\t:{f}\t[{key} {value}]"
        )
    }

    fn porcupine(&self, events: &[Event]) -> Vec<String> {
        let names = [
            ["ClientId", "Input", "Call", "Output", "Return"],
            ["client_id", "input", "call_time", "output", "return_time"],
        ];
        let [client, input, call, output, returned] = names[self.spellings[0] % 2];
        let operation = |(at, invoked): (usize, &Event)| {
            let completed = events[at + 1..].iter().find(|event| event.process == invoked.process);
            let (end, result) =
                completed.map_or((i64::MAX as u64, "null".into()), |event| (event.time, self.value(event)));
            let Event { time, process, f, key, .. } = invoked;
            let request = format!(r#"{{"op":"{f}","key":{key},"value":{}}}"#, self.value(invoked));
            completed.is_none_or(|event| event.kind == "ok").then(|| {
                format!(r#"{{"{client}":{process},"{input}":{request},"{call}":{time},"{output}":{{"value":{result}}},"{returned}":{end}}}"#)
            })
        };
        events.iter().enumerate().filter(|(_, event)| event.kind == "invoke").filter_map(operation).collect()
    }
}

fn spelled(word: &str, spelling: usize) -> String {
    match spelling {
        1 => word.to_uppercase(),
        2 => word[..1].to_uppercase() + &word[1..],
        3 => format!(":{word}"),
        _ => word.to_owned(),
    }
}

/// A JSON value as a spreadsheet writes it.
fn cell(json: &str, separator: &str) -> String {
    let text = match serde_json::from_str(json) {
        Ok(Value::Null) => String::new(),
        Ok(Value::String(text)) => text,
        _ => json.to_owned(),
    };
    if text.contains(separator) || text.contains('"') {
        format!("\"{}\"", text.replace('"', "\"\""))
    } else {
        text
    }
}

/// The text with random line ends, encoding and compression.
fn saved(text: &str, random: &mut ChaCha8Rng) -> Vec<u8> {
    let text = text.replace('\n', ["\n", "\n", "\r\n", "\r"].choose(random).unwrap());
    let marked = format!("\u{feff}{text}");
    let bytes: Vec<u8> = match random.random_range(0..7) {
        0 => marked.into_bytes(),
        1 => marked.encode_utf16().flat_map(u16::to_le_bytes).collect(),
        2 => marked.encode_utf16().flat_map(u16::to_be_bytes).collect(),
        _ => text.into_bytes(),
    };
    let parts = <[&[u8]; 2]>::from(bytes.split_at(random.random_range(0..=bytes.len())));
    let gzip = |part: &[u8]| {
        let mut encoder = GzEncoder::new(Vec::new(), Compression::fast());
        encoder.write_all(part).and_then(|()| encoder.finish()).unwrap()
    };
    let zstd = |part: &[u8]| compress_to_vec(part, CompressionLevel::Fastest);
    match random.random_range(0..12) {
        0 => parts.map(gzip).concat(),
        1 => parts.map(zstd).concat(),
        2 => parts.map(|part| [b"\x50\x2a\x4d\x18\x01\0\0\0x".to_vec(), zstd(part)].concat()).concat(),
        _ => bytes,
    }
}

fn verdict(file: Vec<u8>, map: FieldMap) -> Result<Verdict, String> {
    let mut reader = Reader::new(None).with_fields(map);
    for piece in unpack(Box::new(Cursor::new(file))).unwrap() {
        reader.feed(&piece.unwrap()).map_err(|error| error.to_string())?;
    }
    let history = reader.finish().map_err(|error| error.to_string())?.history;
    let model = ModelKind::of(&history).ok_or("no model")?;
    let outcome = check::check(&history, &Question::strongest(model), &Limits::NONE);
    outcome.map(|outcome| outcome.verdict).map_err(|error| error.to_string())
}

#[test]
fn no_way_to_save_a_history_changes_its_verdict() {
    let number = |name, otherwise| std::env::var(name).map_or(otherwise, |text| text.parse().unwrap());
    let (files, seed) = (number("SAVED", 4_000), number("SEED", 1));
    let random = &mut ChaCha8Rng::seed_from_u64(seed);
    let (mut invalid, mut refused) = (0, 0);
    for _ in 0..files {
        let events = history(random);
        let reads = events.iter().filter(|event| (event.f, event.kind) == ("read", "ok"));
        // Without a read, Jepsen's pairs `[key value]` are a register of lists. That is valid too, but says nothing.
        if reads.count() == 0 {
            continue;
        }
        let clean = verdict(Form::default().text(&events, random).into_bytes(), FieldMap::default()).unwrap();
        let form = Form::random(random);
        let pairs: Vec<String> = form.strange_names().map(|(role, name)| format!("{role}={name}")).collect();
        let map = if form.is_mapped && !pairs.is_empty() {
            pairs.join(",").parse().unwrap()
        } else {
            FieldMap::default()
        };
        let text = form.text(&events, random);
        match verdict(saved(&text, random), map) {
            Ok(verdict) => assert_eq!(verdict, clean, "SEED={seed} {form:?}\n{text}"),
            Err(error) => {
                let unmapped = form.strange_names().filter(|_| !form.is_mapped).map(|(_, name)| name);
                let mut causes =
                    unmapped.chain(form.extras.iter().copied().filter(|extra| !extra.contains(['_', '-'])));
                let is_named = causes.any(|cause| error.to_lowercase().contains(&format!("{cause}`")));
                assert!(is_named && error.contains("--map"), "{error}\nSEED={seed} {form:?}\n{text}");
                refused += 1;
            }
        }
        invalid += u64::from(clean == Verdict::Invalid);
    }
    println!("{files} files, {invalid} invalid, {refused} refused");
    assert!((files / 5..files * 4 / 5).contains(&invalid), "{invalid} of {files} are invalid");
    assert!((1..files / 3).contains(&refused), "{refused} of {files} were refused");
}

#[test]
fn other_bytes_than_utf8_are_refused_only_where_they_could_change_the_verdict() {
    let latin1 =
        |text: String| verdict(text.chars().map(|letter| letter as u8).collect(), FieldMap::default());
    let history = |comment: &str, process: &str, key: &str, read: &str| {
        let event = |kind: &str, f: &str, value: &str| {
            format!(
                "{{:process \"{process}\", :type :{kind}, :f :{f}, :key \"{key}\", :value {value}, :time 1}}\n"
            )
        };
        let write = event("invoke", "write", "\"a\"") + &event("ok", "write", "\"a\"");
        format!("; {comment}\n{write}{}{}", event("invoke", "read", "nil"), event("ok", "read", read))
    };
    assert_eq!(latin1(history("grün", "c", "k", "\"a\"")), Ok(Verdict::Valid));
    for (text, line, part) in [
        (history("", "c", "k", "[\"ä\"]"), "5:", "value"),
        (history("", "c", "ä", "\"a\""), "2:", "key"),
        (history("", "ä", "k", "\"a\""), "2:", "process"),
    ] {
        let error = latin1(text).unwrap_err();
        assert!(
            error.starts_with(line)
                && error.contains(&format!("the {part} has bytes that are not UTF-8 (hint: ")),
            "{error}"
        );
    }
    // The replacement character itself is a value like any other.
    assert!(verdict(history("", "c", "\u{fffd}", "\"a\"").into_bytes(), FieldMap::default()).is_ok());
    let unmarked = history("", "c", "k", "\"a\"").encode_utf16().flat_map(u16::to_le_bytes).collect();
    assert!(verdict(unmarked, FieldMap::default()).unwrap_err().contains("without a byte order mark"));
}
