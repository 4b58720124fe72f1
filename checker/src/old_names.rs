//! The names that this crate had at 4b444a4, as deprecated aliases. Each module here is re-exported by the module of the same name.
//!
//! An alias cannot bring back a field, a variant or a signature. `CHANGELOG.md` lists those as upgrade steps.
#![doc(hidden)]

pub(crate) mod consistency {
    use crate::consistency::Consistency;

    #[deprecated = "the error is a `String`"]
    pub type UnknownConsistency = String;

    impl Consistency {
        #[deprecated = "filter `Consistency::all()` with `fits`"]
        pub fn names(model: crate::ModelKind) -> String {
            let fitting = Consistency::all().filter(|consistency| consistency.fits(model));
            fitting.map(|consistency| consistency.to_string()).collect::<Vec<_>>().join(", ")
        }
    }
}

pub(crate) mod history {
    use crate::history::{Datum, Format, History, ParsedHistory, Reader, RecordedEvent, Values};

    #[deprecated = "use `ParsedHistory`"]
    pub type Recorded = ParsedHistory;
    #[deprecated = "use `RecordedEvent`"]
    pub type Taped = RecordedEvent;
    #[deprecated = "the error is a `String`"]
    pub type PairingError = String;

    impl Reader {
        #[deprecated = "use `keeping_events`"]
        pub fn with_tape(format: Option<Format>) -> Reader {
            Reader::keeping_events(format)
        }
    }

    impl History {
        #[deprecated = "use `event_count`"]
        pub fn events(&self) -> usize {
            self.event_count()
        }
    }

    impl Values {
        #[deprecated = "use `intern`"]
        pub fn take(&mut self, value: &serde_json::Value) -> Datum {
            self.intern(value)
        }
    }
}

pub(crate) mod invariants {
    use std::collections::{BTreeMap, BTreeSet};

    use crate::invariants::{Circumstances, Outcome, check};
    use crate::trace::TraceEvent;

    #[deprecated = "use a `BTreeMap` of traces"]
    pub type Traces = BTreeMap<String, Vec<TraceEvent>>;

    #[deprecated = "use `check` with `Circumstances::nodes_with_data_loss`"]
    pub fn check_but(traces: &BTreeMap<String, Vec<TraceEvent>>, forgetful: &BTreeSet<String>) -> Outcome {
        check(traces, &Circumstances { nodes_with_data_loss: forgetful.clone(), ..Circumstances::default() })
    }
}

pub(crate) mod linearizability {
    // Functions and traits have no aliases, and Rust ignores `deprecated` on a re-export.
    use crate::monitors::{self, CollectionCall};
    pub use crate::monitors::{Snapshots as Contents, decide_counter, decide_queue};
    pub use crate::monitors::{decide_register, decide_semaphore, decide_stack};

    #[deprecated = "use `monitors::Timed`"]
    pub type Timed<C> = monitors::Timed<C>;
    #[deprecated = "use `monitors::Decision`"]
    pub type Decision = monitors::Decision;

    #[deprecated = "use `monitors::decide_growing`"]
    pub fn decide_list(
        calls: &[monitors::Timed<CollectionCall>],
        reads: &dyn Contents,
    ) -> Option<monitors::Decision> {
        monitors::decide_growing(calls, reads, true)
    }

    #[deprecated = "use `monitors::decide_growing`"]
    pub fn decide_set(
        calls: &[monitors::Timed<CollectionCall>],
        reads: &dyn Contents,
    ) -> Option<monitors::Decision> {
        monitors::decide_growing(calls, reads, false)
    }
}

pub(crate) mod models {
    use crate::{models, monitors};

    #[deprecated = "use `monitors::RegisterCall`"]
    pub type Call = monitors::RegisterCall;
    #[deprecated = "use `monitors::CounterCall`"]
    pub type CounterCall = monitors::CounterCall;
    #[deprecated = "use `monitors::CounterCall`"]
    pub type Tally = monitors::CounterCall;
    #[deprecated = "use `monitors::SemaphoreCall`"]
    pub type SemaphoreCall = monitors::SemaphoreCall;
    #[deprecated = "use `monitors::CollectionCall`"]
    pub type SequenceCall = monitors::CollectionCall;
    #[deprecated = "use `monitors::CollectionCall`"]
    pub type SetCall = monitors::CollectionCall;
    #[deprecated = "use `ElementEffect`"]
    pub type Part = models::ElementEffect;
    #[deprecated = "use `TextEffect`"]
    pub type Edit = models::TextEffect;
    #[deprecated = "the error is a `String`"]
    pub type UnknownModel = String;
}

pub(crate) mod online {
    use crate::online::OnlineChecker;

    #[deprecated = "use `OnlineChecker`"]
    pub type Watch = OnlineChecker;

    impl OnlineChecker {
        #[deprecated = "use `for_model`"]
        pub fn over(model: crate::ModelKind) -> Option<OnlineChecker> {
            OnlineChecker::for_model(model)
        }

        #[deprecated = "use `check`"]
        pub fn settle(&mut self) -> Option<u32> {
            self.check()
        }

        #[deprecated = "use `retained`"]
        pub fn remembered(&self) -> usize {
            self.retained()
        }
    }
}

pub(crate) mod statistics {
    use std::collections::BTreeMap;

    use crate::statistics::Counts;

    #[deprecated = "use `untested`, which also names operations that hardly ever succeeded"]
    pub fn never_succeeded<'a>(counts: &BTreeMap<String, Counts>, expected: &[&'a str]) -> Vec<&'a str> {
        expected.iter().copied().filter(|f| counts.get(*f).is_none_or(|counts| counts.ok == 0)).collect()
    }
}

pub(crate) mod transactions {
    use crate::transactions::{Anomaly, CycleKind, CycleOrder};

    #[deprecated = "use `CycleKind`"]
    pub type Class = CycleKind;
    #[deprecated = "use `CycleOrder`"]
    pub type Order = CycleOrder;

    impl CycleOrder {
        #[deprecated = "use `CycleOrder::None`"]
        #[expect(non_upper_case_globals, reason = "it was a variant")]
        pub const Free: CycleOrder = CycleOrder::None;
    }

    impl Anomaly {
        #[deprecated = "the sentence of a `Failure` has this description"]
        pub fn plain(self) -> &'static str {
            self.properties().1
        }
    }
}
