//! Writes any schedule as a file that can be read again. Each fault has its seed, so that the same is decided again.

use std::collections::BTreeSet;
use std::fmt::Write as _;

use toml_writer::{ToTomlValue, TomlStringBuilder};

use super::phases::span;
use super::{Anchor, PlannedFault, Schedule};
use crate::fault::grudge::{ONE_WAY, RING};
use crate::fault::{Fault, FaultSpec, Target};
use crate::trigger::{Trigger, TriggerEvent};

/// The text of `schedule`, with `comment` above it. When it is read, it returns the same schedule, whatever the seed of the run is.
pub fn write(schedule: &Schedule, comment: &str) -> String {
    let mut text = String::new();
    for line in comment.lines() {
        let _ = writeln!(text, "# {line}");
    }
    let end_after = schedule.end.and_then(|end| end.after);
    let named: BTreeSet<u64> =
        schedule.faults.iter().filter_map(|planned| planned.after).chain(end_after).collect();
    if let Some(Anchor { at_ms, after }) = schedule.end {
        let _ = writeln!(text, "\n[end]\nat = \"{}\"", span(at_ms));
        write_after(&mut text, after);
    }
    for planned in &schedule.faults {
        write_fault(&mut text, planned, named.contains(&planned.id));
    }
    text
}

fn write_fault(text: &mut String, planned: &PlannedFault, is_named: bool) {
    let PlannedFault { id, at_ms, lasts_ms, seed, after, when, until_ms, recovery_ms, .. } = planned;
    let _ = writeln!(text, "\n[[fault]]");
    if is_named {
        let _ = writeln!(text, "name = \"{}\"", name(*id));
    }
    let _ = writeln!(text, "fault = {}", quoted(&planned.text()));
    write_after(text, *after);
    let _ = writeln!(text, "at = \"{}\"", span(*at_ms));
    if let Some(Trigger { event, node, within_ms }) = when {
        let event = match event {
            TriggerEvent::Event(event) => format!("event = \"{event}\""),
            TriggerEvent::Log(pattern) => format!("log = {}", quoted(pattern)),
        };
        let node = node.map(|node| format!(", node = \"{node}\"")).unwrap_or_default();
        let _ = writeln!(text, "when = {{ {event}{node} }}\nwithin = \"{}\"", span(*within_ms));
    }
    if let Some(until_ms) = until_ms {
        let _ = writeln!(text, "until = \"{}\"", span(*until_ms));
    }
    if let Some(recovery_ms) = recovery_ms {
        let _ = writeln!(text, "recovery = \"{}\"", span(*recovery_ms));
    }
    // In quotes, because TOML has no numbers that large.
    let _ = writeln!(text, "for = \"{}\"\nseed = \"{seed}\"", span(*lasts_ms));
}

fn write_after(text: &mut String, after: Option<u64>) {
    if let Some(after) = after {
        let _ = writeln!(text, "after = \"{}\"", name(after));
    }
}

fn name(id: u64) -> String {
    format!("fault-{id}")
}

impl PlannedFault {
    /// The fault as text that can be parsed again.
    pub fn text(&self) -> String {
        let Fault { kind, shape, strength, target } = self.fault;
        let spec = FaultSpec { kind, shape, strength, target: Some(target) };
        match target {
            _ if self.there => format!("{}@{}", FaultSpec { target: None, ..spec }, kind.aimed_at("there")),
            // The partition of a single link has only one shape, and a ring only one target. Neither is written.
            Target::Link(_) if shape == Some(ONE_WAY) => FaultSpec { shape: None, ..spec }.to_string(),
            _ if shape == Some(RING) || spec.steers() => FaultSpec { target: None, ..spec }.to_string(),
            _ => spec.to_string(),
        }
    }

    /// The fault with its times, in one line.
    pub fn describe(&self) -> String {
        let begins = match (self.after, &self.when) {
            (None, None) => format!("at {}", span(self.at_ms)),
            (None, Some(trigger)) => format!("on {trigger}, from {}", span(self.at_ms)),
            (Some(after), None) => format!("{} after {}", span(self.at_ms), name(after)),
            (Some(after), Some(trigger)) => {
                format!("on {trigger}, from {} after {}", span(self.at_ms), name(after))
            }
        };
        format!("{}: {} {begins} for {}", name(self.id), self.text(), span(self.lasts_ms))
    }
}

fn quoted(text: &str) -> String {
    TomlStringBuilder::new(text).as_basic().to_toml_value()
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::schedule::file::{Settings, read};

    fn read_again(schedule: &Schedule) -> Schedule {
        let text = write(schedule, "two\nlines");
        let settings = Settings::new(5, 999, Duration::from_secs(1));
        read(&text, settings).unwrap_or_else(|error| panic!("{error} in\n{text}")).schedule
    }

    #[test]
    fn a_random_schedule_is_read_again_as_the_same_schedule() {
        let faults = "kill,pause,partition,partition:ring,partition@n1-n2,clock,delay,corrupt,power-loss,torn-write@n2,\
                      io-error,cpu,memory,twin,reset,membership,wipe,transfer,snapshot,upgrade,loss=20%@clients-n1,\
                      crash-point:start,hold:election@n1-n2";
        let specs = crate::fault::parse(faults).expect("faults");
        for seed in 0..100 {
            let (interval, limit) = (Duration::from_millis(700), Duration::from_secs(60));
            let chosen = Schedule::random(seed, &specs, interval, limit, 5).expect("a schedule");
            let chosen = Schedule { end: Some(Anchor { at_ms: 60_000, after: None }), ..chosen };
            assert_eq!(read_again(&chosen), chosen, "seed {seed}");
        }
    }

    /// Many kinds with their shapes, strengths and targets.
    #[test]
    fn every_fault_is_read_again_as_the_same_fault() {
        let faults = "partition@n2-n1,delay=5ms@n1-clients,loss@clients-n3,partition:ring,partition:clients@minority,\
                     delay:from=20ms@old-leader,kill:storm,kill:rolling,clock:wall-jump=10s@n4,cpu=10%@behind,memory,\
                     twin,reset@leader-and-minority,membership@n2,wipe,transfer,snapshot,upgrade,bandwidth=100kB/s@all";
        for (number, fault) in faults.split(',').enumerate() {
            let text = format!("[[fault]]\nfault = \"{fault}\"\nfor = \"1s\"\n");
            let settings = Settings::new(5, number as u64, Duration::from_secs(1));
            let schedule = read(&text, settings).unwrap_or_else(|error| panic!("{error}: {fault}")).schedule;
            assert_eq!(read_again(&schedule), schedule, "{fault}");
        }
    }

    #[test]
    fn a_schedule_with_triggers_is_read_again_as_the_same_schedule() {
        let text = r#"
            [[phase]]
            until = "40s"
            sequence = [
                { fault = "kill@there,pause", when = { log = "it's \"over\"\t\\d", node = "n2" }, within = "4s", for = "500ms" },
                { wait = "1s" },
                { fault = "partition:bridge", for = "250ms", seed = 5 },
            ]
            [[phase]]
            random = "kill,clock"
            lasts = "5s"
            [[fault]]
            name = "first"
            fault = "io-error@n1"
            when = "snapshot-installed"
            at = "100s"
            for = "1s"
            [[fault]]
            fault = "disk-full@minority"
            after = "first"
            until = "200s"
            for = "1s"
        "#;
        let schedule = read(text, Settings::new(5, 3, Duration::from_secs(1))).expect("a schedule").schedule;
        assert!(schedule.faults.len() > 20);
        assert_eq!(read_again(&schedule), schedule);
    }

    #[test]
    fn a_recorded_schedule_is_easy_to_read() {
        let text = r#"
            [[phase]]
            lasts = "1s"
            [[phase]]
            sequence = [
                { fault = "kill@there", when = "leader-elected", within = "4s", for = "500ms", seed = 7 },
                { fault = "partition:ring", for = "1500ms", seed = "18446744073709551615" },
            ]
        "#;
        let schedule = read(text, Settings::new(5, 3, Duration::from_secs(1))).expect("a schedule").schedule;
        let expected = r#"# one run

[end]
at = "1500ms"
after = "fault-0"

[[fault]]
name = "fault-0"
fault = "kill@there"
at = "1s"
when = { event = "leader-elected" }
within = "4s"
for = "500ms"
seed = "7"

[[fault]]
fault = "partition:ring"
after = "fault-0"
at = "0s"
for = "1500ms"
seed = "18446744073709551615"
"#;
        assert_eq!(write(&schedule, "one run"), expected);
    }
}
