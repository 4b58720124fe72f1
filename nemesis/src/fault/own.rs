//! Faults that the system under test defines, such as `defragment`. Only their names are known here: the
//! [`ClusterAdmin`](crate::admin::ClusterAdmin) carries them out.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::sync::Mutex;

use serde::{Deserialize, Deserializer, de};

use super::effect::Effect;
use super::info::cards;
use super::{FaultInfo, FaultKind, Name, Target, kinds, scope};
use crate::admin::OwnFault;

thread_local! {
    /// Each kind with its default scope and target. Faults are parsed by `FromStr`, which takes no system. And other threads may plan runs of other
    /// systems at the same time.
    static DECLARED: RefCell<Vec<(FaultKind, Option<Target>)>> = const { RefCell::new(Vec::new()) };
}

/// What they all have in common.
pub(super) const INFO: FaultInfo = FaultInfo {
    name: "own",
    color: COLORS[0],
    deck: |spec, _, _| {
        let target = DECLARED.with_borrow(|all| all.iter().find(|(kind, _)| kind.0 == spec.kind.0)?.1);
        cards(None, &target.map_or(vec![Target::Leader, Target::One], |target| vec![target]))
    },
    is_remote: true,
    undo: "none",
    // The injector takes this only if the system has lost the fault since the plan was made. The system then refuses it.
    effect: |_, _| Effect::Own(OwnFault::default()),
    ..FaultInfo::DEFAULT
};

const COLORS: [&str; 5] = ["#7b5ea7", "#2a9d8f", "#b5651d", "#c71585", "#556b2f"];

/// Sets the faults that this thread parses besides the built-in ones. Each has a name, and perhaps a default target.
///
/// # Errors
/// A sentence about the first fault whose name is taken, or whose target is wrong.
pub fn declare_own(faults: &[(String, Option<String>)]) -> Result<(), String> {
    let mut declared = Vec::new();
    for (name, target) in faults {
        if name == "none" || kinds().any(|kind| kind.0 == name) {
            return Err(format!("`faults.{name}` has the name of a built-in fault (hint: another name)"));
        }
        let wrong = |error| format!("`faults.{name}.target`: {error}");
        let (target, scope) = target.as_deref().map(scope::split).transpose().map_err(wrong)?.unzip();
        let target = target.map(str::parse).transpose().map_err(wrong)?;
        if let Some(Target::Link(_) | Target::Node(_)) = target {
            return Err(format!("`faults.{name}.target` cannot name a node (hint: --faults {name}@n1)"));
        }
        declared.push((FaultKind::recorded(name).within(scope.flatten()), target));
    }
    DECLARED.set(declared);
    Ok(())
}

pub(super) fn declared() -> Vec<FaultKind> {
    DECLARED.with_borrow(|all| all.iter().map(|(kind, _)| kind.anywhere()).collect())
}

/// A kind without a scope gets that of its default target.
pub(super) fn with_usual_scope(kind: FaultKind) -> FaultKind {
    let usual =
        DECLARED.with_borrow(|all| all.iter().map(|(one, _)| *one).find(|one| one.anywhere() == kind));
    usual.unwrap_or(kind)
}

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

    use super::*;
    use crate::fault::{Fault, parse};

    #[test]
    fn a_fault_is_parsed_only_for_its_system_and_read_from_any_plan() {
        declare_own(&[("seal".into(), Some("all".into()))]).expect("a free name");
        let deck = parse("seal=2s").expect("a fault")[0].deck(3, &mut ChaCha8Rng::seed_from_u64(1));
        assert!(parse("sael").is_err_and(|error| error.to_string().ends_with(", seal)")));
        declare_own(&[]).expect("no names");
        assert!(parse("seal").is_err());
        let stored: Fault = serde_json::from_str(r#"{"kind":"seal","target":"all"}"#).expect("a fault");
        assert_eq!(deck, [stored]);
    }
}
