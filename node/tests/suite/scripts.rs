//! Raft scenarios as scripts: commands, and the events that follow.
//!
//! `REWRITE=1 cargo test -p rafture-node scripts::` writes the current events into the scripts. Review the
//! difference.

use std::fmt::Write as _;
use std::time::Duration;

use rafture_node::raft::{AppendResult, Body, Change, Input, Message, NodeId, Payload, Term};
use rafture_node::rules::{Defect, Rules};

use crate::world::World;

#[test]
fn scripts() {
    datadriven::walk("tests/testdata", |file| {
        let (mut world, mut held) = (World::new(3, 1, Rules::ALL), Vec::new());
        file.run(|case| {
            let argument = case.args.iter().next();
            let (word, value) = argument.map(|(word, values)| (word.as_str(), values.first())).unzip();
            let words = [word.unwrap_or(""), value.flatten().map_or("", String::as_str)];
            run(&mut world, &mut held, &case.directive, words, &case.input);
            let mut log = std::mem::take(&mut world.log);
            if log.is_empty() {
                log.push_str("ok\n");
            }
            log
        });
    });
}

/// Runs a command. Messages and writes wait until a command moves them: `settle` delivers and syncs everything,
/// `settle-votes` the same but loses AppendEntries, and `settle-chunks` the same but loses the last chunks of
/// snapshots. `deliver` and `sync` move single messages and writes. `hold` delays the messages in flight until `release`.
fn run(world: &mut World, held: &mut Vec<Message>, command: &str, words: [&str; 2], input: &str) {
    let node = |argument: usize| -> NodeId { words[argument].parse().expect("a node") };
    match command {
        "members" => *world = World::new(words[0].parse().expect("a number"), 1, Rules::ALL),
        // A cluster with a planted bug.
        "plant" => {
            let defect: Defect = words[0].parse().expect("a planted bug");
            *world = World::new(words[1].parse().expect("a number"), 1, defect.rules);
        }
        "timeout" => world.timeout(node(0)),
        "settle" => world.settle(|_| true),
        "settle-votes" => {
            world.settle(|message| !matches!(message.body, Body::AppendEntries { .. }));
        }
        "deliver" => (0..words[0].parse().expect("a number")).for_each(|_| {
            let Message { from, to, body, .. } = &world.network[0];
            let _ = writeln!(world.log, "{from} to {to}: {}", describe(body));
            world.deliver(0);
        }),
        "settle-chunks" => world.settle(|message| match &message.body {
            Body::InstallSnapshot { snapshot, offset, data, .. } => {
                offset + (data.len() as u64) < snapshot.size
            }
            _ => true,
        }),
        "lose" => (0..words[0].parse().expect("a number")).for_each(|_| {
            let Message { from, to, body, .. } = world.network.pop_front().expect("a message");
            let _ = writeln!(world.log, "{from} to {to}, lost: {}", describe(&body));
        }),
        "hold" => held.extend(world.network.drain(..)),
        "release" => world.network.extend(held.drain(..)),
        "sync" => {
            world.sync(node(0));
        }
        "wait" => {
            world.now = world.now + Duration::from_millis(words[0].parse().expect("milliseconds"));
        }
        "propose" => input.lines().for_each(|line| {
            world.propose(node(0), line);
        }),
        "read" => {
            world.read(node(0));
        }
        "read-here" => {
            world.ask(node(0), |request| Input::FollowerRead(vec![request]));
        }
        "join" => world.add(node(0)),
        "add" => {
            let voters = [(node(1), String::new())].into();
            world.ask(node(0), |request| Input::Reconfigure(request, Change { voters, ..Change::default() }));
        }
        "learn" => {
            let learners = [(node(1), String::new())].into();
            world.ask(node(0), |request| {
                Input::Reconfigure(request, Change { learners, ..Change::default() })
            });
        }
        "remove" => {
            let remove = input.lines().map(|name| name.parse().expect("a node")).collect();
            world.ask(node(0), |request| Input::Reconfigure(request, Change { remove, ..Change::default() }));
        }
        "transfer" => {
            let target = node(1);
            world.ask(node(0), |request| Input::Transfer(request, Some(target)));
        }
        "compact" => world.compact(node(0)),
        "isolate" => {
            for other in world.members.clone() {
                world.cut.extend([(node(0), other), (other, node(0))]);
            }
        }
        "cut" => {
            world.cut.insert((node(0), node(1)));
        }
        "heal" => world.cut.clear(),
        "crash" => world.crash(node(0)),
        "start" => world.start(node(0)),
        "start-with" => {
            let term = |text: &str| Term(text.parse().expect("a term"));
            world.start_with(node(0), term(words[1]), input.split_whitespace().map(term));
        }
        "disk" => world.nodes.get_mut(&node(0)).expect("a member").disk_works = words[1] == "works",
        "logs" => logs(world),
        other => panic!("unknown command: {other}"),
    }
}

fn describe(body: &Body) -> String {
    match body {
        Body::AppendEntries { previous, entries, .. } => {
            let entries: Vec<String> = entries.iter().map(|entry| entry.id.to_string()).collect();
            format!("[{}] after {previous}", entries.join(" "))
        }
        Body::AppendEntriesReply { result: AppendResult::Accepted { matched }, .. } => {
            format!("matched up to {matched}")
        }
        Body::AppendEntriesReply { result: AppendResult::Rejected { hint, .. }, .. } => {
            format!("rejected, hint {hint}")
        }
        Body::InstallSnapshot { snapshot, offset, data, .. } => {
            format!("bytes {offset}..{} of the snapshot at {}", offset + data.len() as u64, snapshot.last)
        }
        Body::InstallSnapshotReply { last, received, installed, .. } => {
            let state = if *installed { ", installed" } else { "" };
            format!("has {received} bytes of the snapshot at {last}{state}")
        }
        Body::ReadIndex { .. } => "which index?".into(),
        Body::ReadIndexReply { index, .. } => format!("index {index:?}"),
        other => format!("{other:?}"),
    }
}

/// Prints the synced logs: term and command of each entry (`-` for no-op, `!` for a configuration), with a star if it
/// is applied. A snapshot is in brackets.
fn logs(world: &mut World) {
    let mut text = String::new();
    for (id, node) in &world.nodes {
        let _ = write!(text, "{id} term {}:", node.disk.hard_state.term);
        if let Some(snapshot) = &node.disk.snapshot {
            let _ = write!(text, " ({})", snapshot.last);
        }
        for entry in &node.disk.log.entries {
            let command = match &entry.payload {
                Payload::Noop => "-".to_owned(),
                Payload::Command(command) => String::from_utf8_lossy(command).into_owned(),
                Payload::Configuration(_) => "!".to_owned(),
            };
            let star = if node.applied.get(&entry.id.index) == Some(entry) { "*" } else { "" };
            let _ = write!(text, " {}{command}{star}", entry.id.term);
        }
        text.push('\n');
    }
    world.log.push_str(&text);
}
