//! Faults that the system under test defines, such as `defragment`. Only their names are known here: the
//! [`ClusterAdmin`](crate::admin::ClusterAdmin) carries them out.

use std::collections::BTreeSet;
use std::sync::Mutex;

use serde::{Deserialize, Deserializer, de};

use super::effect::Effect;
use super::info::cards;
use super::{FaultInfo, FaultKind, Imaging, Name, Target, steering};
use crate::admin::OwnFault;

/// What they all have in common.
pub(super) const INFO: FaultInfo = FaultInfo {
    name: "own",
    images: Imaging::Afterwards,
    color: COLORS[0],
    deck: |spec, _, _| {
        cards(None, &spec.target.map_or(vec![Target::Leader, Target::One], |target| vec![target]))
    },
    is_remote: true,
    undo: "none",
    // The injector takes this only if the system has lost the fault since the plan was made. The system then refuses it.
    effect: |_, _| Effect::Own(OwnFault::default()),
    ..FaultInfo::DEFAULT
};

const COLORS: [&str; 5] = ["#7b5ea7", "#2a9d8f", "#b5651d", "#c71585", "#556b2f"];

/// The same name, which lives for ever. Each is kept once.
pub(super) fn interned(name: &str) -> Name {
    static NAMES: Mutex<BTreeSet<Name>> = Mutex::new(BTreeSet::new());
    let mut names = NAMES.lock().expect("no thread panics while it holds the lock");
    let name = names.get(name).copied().unwrap_or_else(|| name.to_owned().leak());
    names.insert(name);
    name
}

impl OwnFault {
    pub(crate) fn color(&self) -> &'static str {
        COLORS[self.number % COLORS.len()]
    }
}

impl FaultKind {
    /// Whether a system defines it.
    pub(crate) fn is_own(&self) -> bool {
        self.name == INFO.name && steering::named(self.0).is_none()
    }

    /// The kind with this name in a plan or a ledger. These are read without their system, so any name is taken.
    pub fn recorded(name: &str) -> FaultKind {
        FaultKind(interned(name), None)
    }
}

impl<'d> Deserialize<'d> for FaultKind {
    fn deserialize<D: Deserializer<'d>>(text: D) -> Result<FaultKind, D::Error> {
        let name = String::deserialize(text)?;
        let is_word = name.chars().all(|letter| letter.is_alphanumeric() || "-_".contains(letter));
        if is_word { Ok(FaultKind::recorded(&name)) } else { name.parse().map_err(de::Error::custom) }
    }
}

#[cfg(test)]
mod tests {
    use rand::SeedableRng;
    use rand_chacha::ChaCha8Rng;

    use crate::fault::{Fault, Vocabulary, parse};

    #[test]
    fn a_fault_is_parsed_only_for_its_system_and_read_from_any_plan() {
        let own = [("seal".into(), Some("all".into()))];
        let names = Vocabulary::new(&own, Vec::new(), Vec::new()).expect("a free name");
        let spec = names.completed(names.fault("seal=2s").expect("a fault"));
        let deck = spec.deck(3, &mut ChaCha8Rng::seed_from_u64(1));
        assert!(names.fault("sael").is_err_and(|error| error.to_string().ends_with(", seal)")));
        assert!(parse("seal").is_err());
        let stored: Fault = serde_json::from_str(r#"{"kind":"seal","target":"all"}"#).expect("a fault");
        assert_eq!(deck, [stored]);
    }
}
