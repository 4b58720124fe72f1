//! The value of `--faults`. Nights and searches change it as data, and only commands and files get its text.

use std::fmt;
use std::ops::{Deref, Range};
use std::time::Duration;

use rafture_nemesis::fault::FaultSpec;
use rafture_nemesis::schedule::timed;

use crate::duration::Span;

/// Any text is a list, because the names of faults depend on the system. Only the plan refuses a wrong one. It dereferences to the faults.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FaultList {
    /// The command that repeats a run has the spelling of its user.
    text: String,
    faults: Vec<ListedFault>,
}

/// One entry of the list.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ListedFault {
    pub spec: FaultSpec,
    /// Its time in each round, if the list is a sequence.
    pub time_ms: Option<Range<u64>>,
}

impl FaultList {
    pub fn none() -> FaultList {
        FaultList::from("none")
    }

    /// These faults in alphabetical order, each once.
    pub fn sorted(mut faults: Vec<ListedFault>) -> FaultList {
        faults.sort_by_cached_key(ListedFault::to_string);
        faults.dedup();
        faults.into_iter().collect()
    }

    /// The end of its last fault, if it is a sequence.
    pub fn length_ms(&self) -> Option<u64> {
        self.iter().filter_map(|fault| Some(fault.time_ms.as_ref()?.end)).max()
    }

    /// Whether it has a fault of the kind with this name.
    pub fn has(&self, kind: &str) -> bool {
        self.iter().any(|fault| fault.spec.is(kind))
    }
}

impl ListedFault {
    pub fn during(spec: FaultSpec, time_ms: Range<u64>) -> ListedFault {
        ListedFault { spec, time_ms: Some(time_ms) }
    }
}

impl From<FaultSpec> for ListedFault {
    fn from(spec: FaultSpec) -> ListedFault {
        ListedFault { spec, time_ms: None }
    }
}

impl From<&str> for FaultList {
    fn from(text: &str) -> FaultList {
        let ms = |time: &str| Some(time.parse::<Span>().ok()?.0.as_millis() as u64);
        let entries = text.split(',').map(str::trim).filter(|entry| !["", "none"].contains(entry));
        let faults = entries.map(timed::split).map(|(fault, times)| ListedFault {
            spec: FaultSpec::recorded(fault),
            time_ms: times.and_then(|(from, to)| Some(ms(from)?..ms(to)?)),
        });
        FaultList { text: text.into(), faults: faults.collect() }
    }
}

impl<F: Into<ListedFault>> FromIterator<F> for FaultList {
    fn from_iter<I: IntoIterator<Item = F>>(faults: I) -> FaultList {
        let faults = Vec::from_iter(faults.into_iter().map(Into::into));
        let text = Vec::from_iter(faults.iter().map(ListedFault::to_string)).join(",");
        if faults.is_empty() { FaultList::none() } else { FaultList { text, faults } }
    }
}

impl Deref for FaultList {
    type Target = [ListedFault];

    fn deref(&self) -> &[ListedFault] {
        &self.faults
    }
}

impl fmt::Display for FaultList {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}

impl fmt::Display for ListedFault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.spec)?;
        let span = |ms| Span(Duration::from_millis(ms));
        self.time_ms.iter().try_for_each(|time| write!(f, "+{}..{}", span(time.start), span(time.end)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_list_is_read_without_its_system_and_written_again() {
        for text in
            ["none", "kill:gentle@leader,situation:old-log", "seal=2s@n0+0s..1500ms,delay=5ms@n0-n1+1s..2s"]
        {
            assert_eq!(FaultList::from_iter(FaultList::from(text).to_vec()), FaultList::from(text));
        }
        assert_eq!(FaultList::from("kill+0s..1500ms, pause+1s..0.002m").length_ms(), Some(1500));
    }
}
