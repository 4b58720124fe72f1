//! A case: all that decides one run. It is a small file of JSON, with one step on each line.
//!
//! Steps name nodes by their role, and each step has a seed of its own. So a case often fails in the same way after a step was removed.

use std::fmt;

use rafture_adaptor::{Micros, Value};
use serde::{Deserialize, Serialize};

use crate::subject::{Settings, Subject, VOTERS_MAX};
use crate::switch::Switch;
use crate::target::{Links, Target};

/// The version of the file.
pub(crate) const VERSION: u32 = 1;
const STEPS_MAX: usize = 10_000;
/// The most requests of one step.
const COUNT_MAX: u32 = 1000;
/// No time of a case is longer than this many election timeouts.
const TIMEOUTS_MAX: u64 = 1000;

/// Everything that decides a run. Two runs of one case are identical, if the adaptor is deterministic.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Case {
    /// The version of the file.
    pub(crate) case: u32,
    /// The library with which it was found.
    pub(crate) library: String,
    /// Decides the clocks, and all random numbers before the first step.
    pub(crate) seed: u32,
    /// The number of voters at the start.
    pub(crate) nodes: usize,
    pub(crate) settings: Settings,
    /// The longest delay of a message without faults.
    pub(crate) latency: Micros,
    /// The longest time of a write without faults.
    pub(crate) sync: Micros,
    /// The checks that are off.
    pub(crate) without: Vec<String>,
    /// The signatures of violations after which the run goes on.
    pub(crate) passes: Vec<String>,
    /// The signatures of the warnings that end the run. It goes on after all other warnings.
    /// Without this key, the case is strict: each warning is a violation like any other.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) warnings: Option<Vec<String>>,
    /// The waits of its steps end early when the cluster is idle.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) skips_idle: bool,
    /// The checks of liveness wait only a part of their time. That is enough for a trial, but proves nothing.
    #[serde(skip)]
    pub(crate) is_hasty: bool,
    pub(crate) steps: Vec<Step>,
}

/// Waits for an event if there is one, then for a time, and then acts.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Step {
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) until: Option<Until>,
    pub(crate) after: Micros,
    #[serde(rename = "do")]
    pub(crate) action: Action,
    /// Decides all random numbers from the action to the next one.
    pub(crate) seed: u32,
}

/// An event at any node. That node is then the target `cause`.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Until {
    Leader,
    Candidate,
    Commit,
    /// A request is done.
    Answer,
    Write,
    Members,
    Restore,
    /// A node removes entries from the end of its log.
    Truncate,
    Sent(String),
    Received(String),
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub(crate) enum Action {
    Wait,
    Propose {
        at: Target,
        count: u32,
    },
    /// Proposes the command of an earlier request again.
    Retry {
        at: Target,
    },
    Read {
        at: Target,
    },
    Snapshot {
        at: Target,
    },
    Transfer {
        at: Target,
        to: Target,
    },
    /// Adds this many nodes, as voters or as learners, and removes some.
    Change {
        at: Target,
        add: u8,
        learners: bool,
        remove: Target,
    },
    Call {
        name: String,
        at: Target,
        peer: Target,
    },
    /// With `in_step`, the nodes crash in the middle of their next step that writes.
    Kill {
        at: Target,
        lasts: Micros,
        power_loss: bool,
        in_step: bool,
    },
    Pause {
        at: Target,
        lasts: Micros,
    },
    /// No write ends.
    SlowDisk {
        at: Target,
        lasts: Micros,
    },
    /// The clocks jump ahead, so timers expire early.
    Clock {
        at: Target,
        jump: Micros,
    },
    Partition {
        links: Links,
        lasts: Micros,
    },
    Loss {
        links: Links,
        percent: u8,
        lasts: Micros,
    },
    /// The messages arrive when the fault ends.
    Hold {
        links: Links,
        lasts: Micros,
    },
    Delay {
        links: Links,
        up_to: Micros,
        lasts: Micros,
    },
    Duplicate {
        links: Links,
        up_to: Micros,
        lasts: Micros,
    },
    /// Ends all faults, and checks that the cluster recovers.
    Heal,
    /// Heals only a bare majority, and checks that it serves.
    HealMajority,
    /// Checks that a healed cluster keeps its leader.
    #[serde(rename = "check-calm")]
    CheckStability,
    /// Checks that a healed cluster transfers its leadership.
    #[serde(rename = "check-handover")]
    CheckTransfer,
}

impl Action {
    /// The fault or feature that it needs.
    pub(crate) fn switch(&self) -> Option<Switch> {
        Some(match self {
            Action::Retry { .. } => Switch::Retry,
            Action::Read { .. } => Switch::Read,
            Action::Snapshot { .. } => Switch::Snapshot,
            Action::Transfer { .. } | Action::CheckTransfer => Switch::Transfer,
            Action::Change { .. } => Switch::Change,
            Action::Kill { .. } => Switch::Kill,
            Action::Pause { .. } => Switch::Pause,
            Action::SlowDisk { .. } => Switch::SlowDisk,
            Action::Clock { .. } => Switch::Clock,
            Action::Partition { .. } | Action::HealMajority => Switch::Partition,
            Action::Loss { .. } => Switch::Loss,
            Action::Hold { .. } => Switch::Hold,
            Action::Delay { .. } => Switch::Delay,
            Action::Duplicate { .. } => Switch::Duplicate,
            Action::Wait
            | Action::Propose { .. }
            | Action::Call { .. }
            | Action::Heal
            | Action::CheckStability => return None,
        })
    }

    /// The name of that fault, feature or call.
    pub(crate) fn name(&self) -> Option<&str> {
        match self {
            Action::Call { name, .. } => Some(name),
            other => other.switch().map(Switch::name),
        }
    }

    /// The number of its faults and requests.
    fn size(&self) -> usize {
        match self {
            Action::Wait | Action::Heal | Action::CheckStability => 0,
            Action::Propose { count, .. } => *count as usize,
            _ => 1,
        }
    }

    fn longest_time(&self) -> Micros {
        match *self {
            Action::Delay { up_to, lasts, .. } | Action::Duplicate { up_to, lasts, .. } => up_to.max(lasts),
            Action::Clock { jump, .. } => jump,
            Action::Kill { lasts, .. }
            | Action::Pause { lasts, .. }
            | Action::SlowDisk { lasts, .. }
            | Action::Partition { lasts, .. }
            | Action::Loss { lasts, .. }
            | Action::Hold { lasts, .. } => lasts,
            _ => 0,
        }
    }
}

impl Case {
    /// A cluster with the usual settings and a fast network, to which nothing happens.
    pub(crate) fn plain(subject: &Subject, nodes: usize, seed: u32) -> Case {
        let latency = subject.latency().min(subject.timeout() / 500);
        Case {
            case: VERSION,
            library: subject.name().to_owned(),
            seed,
            nodes,
            settings: subject.usual_settings(),
            latency,
            sync: latency,
            without: subject.turned_off.clone(),
            passes: Vec::new(),
            warnings: (!subject.is_strict).then(Vec::new),
            skips_idle: false,
            is_hasty: false,
            steps: Vec::new(),
        }
    }

    /// Reads the text of a file.
    ///
    /// # Errors
    /// A message that begins with `line:column: `.
    // The caller's crate compiles an inline function. So the large parser costs no time in this crate, which is fully optimized.
    #[inline]
    pub fn parse(text: &str) -> Result<Case, String> {
        #[derive(Deserialize)]
        struct Head {
            case: u32,
        }
        if let Ok(Head { case }) = serde_json::from_str(text)
            && case != VERSION
        {
            return Err(format!(
                "1:1: this is a case of version {case} (hint: this rafture reads version {VERSION})"
            ));
        }
        serde_json::from_str(text).map_err(|error| {
            let message = error.to_string();
            let message = message.rsplit_once(" at line ").map_or(&*message, |(message, _)| message);
            format!(
                "{}:{}: {message} (hint: a search writes such a file as `case.json`)",
                error.line(),
                error.column()
            )
        })
    }

    /// The library with which it was found.
    pub fn library(&self) -> &str {
        &self.library
    }

    /// The number of its faults and requests.
    pub fn size(&self) -> usize {
        self.steps.iter().map(|step| step.action.size()).sum()
    }

    /// Checks that a library can run this case, which may be from another version of it. Settings that are new get their first value.
    /// A strict subject makes the case strict.
    ///
    /// # Errors
    /// What the case needs and the library lacks, or what is out of range.
    pub fn fit(&mut self, subject: &Subject) -> Result<(), String> {
        let usual = subject.usual_settings();
        if let Some(name) = self.settings.keys().find(|name| !usual.contains_key(*name)) {
            return Err(format!("the case has the setting `{name}`, and the adaptor does not"));
        }
        self.settings = usual.into_iter().chain(std::mem::take(&mut self.settings)).collect();
        self.warnings.take_if(|_| subject.is_strict);
        self.without.iter().try_for_each(|name| subject.check_name(name))?;
        let needed: Vec<&str> = self.steps.iter().filter_map(|step| step.action.name()).collect();
        if let Some(name) = subject.first_off(&self.settings, &needed) {
            return Err(format!("the case needs `{name}`, which is off for this adaptor"));
        }
        let times = self.steps.iter().map(|step| step.after.max(step.action.longest_time()));
        let is_in_range = (1..=VOTERS_MAX).contains(&self.nodes)
            && self.steps.len() <= STEPS_MAX
            && self.steps.iter().all(|step| step.action.size() <= COUNT_MAX as usize)
            && times.chain([self.latency, self.sync]).all(|time| time <= TIMEOUTS_MAX * subject.timeout());
        is_in_range.then_some(()).ok_or(format!(
            "the case is too large (hint: at most {VOTERS_MAX} nodes, {STEPS_MAX} steps, {COUNT_MAX} requests in a step, \
             and times of {TIMEOUTS_MAX} election timeouts)"
        ))
    }

    /// The number of nodes, and the settings that do not have their first value.
    pub fn cluster(&self, subject: &Subject) -> String {
        let settings = self.unusual_settings(subject).map(|(name, value)| format!(", {name} = {value}"));
        let plural = if self.nodes == 1 { "" } else { "s" };
        format!("{} node{plural}{}", self.nodes, settings.collect::<String>())
    }

    pub(crate) fn unusual_settings(&self, subject: &Subject) -> impl Iterator<Item = (&String, &Value)> {
        let usual = subject.usual_settings();
        self.settings.iter().filter(move |&(name, value)| usual.get(name) != Some(value))
    }
}

/// The text of its file.
impl fmt::Display for Case {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let head =
            serde_json::to_string(&Case { steps: Vec::new(), ..self.clone() }).map_err(|_| fmt::Error)?;
        let steps: Result<Vec<String>, _> = self.steps.iter().map(serde_json::to_string).collect();
        writeln!(f, "{}\n{}\n]}}", head.trim_end_matches("]}"), steps.map_err(|_| fmt::Error)?.join(",\n"))
    }
}

/// A time for people, such as `1.25 ms`.
pub(crate) fn duration(time: Micros) -> String {
    match time {
        0..1000 => format!("{time} µs"),
        1000..10_000 => format!("{:.1} ms", time as f64 / 1e3),
        10_000..10_000_000 => format!("{} ms", time / 1000),
        _ => format!("{:.1} s", time as f64 / 1e6),
    }
}
