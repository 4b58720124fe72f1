//! The text form of faults, as people write it in `--faults` and schedules.
//!
//! ```text
//! kind[:shape][=strength][@target[:scope]]      partition:bridge@n3     delay:clients=50ms@leader
//! ```

use std::fmt;
use std::str::FromStr;

use thiserror::Error;

use super::grudge::RING;
use super::info::Strengths;
use super::{
    FAMILIES, Fault, FaultKind, FaultSpec, NamedLink, NodeNumber, Shape, Strength, Target, Vocabulary, kinds,
    links, steering,
};
use crate::duration::as_text;

/// Why a text is not a fault, or not one that is possible.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum FaultError {
    /// A name that does not exist.
    #[error("unknown {what} `{name}` (hint: one of {known})")]
    Unknown {
        /// What it should be: a fault, a shape or a target.
        what: &'static str,
        /// The name.
        name: String,
        /// All names that exist.
        known: String,
    },
    /// The kind has no variants.
    #[error("`{0}` has no shapes (hint: leave out what follows the colon)")]
    Shape(FaultKind),
    /// The kind does not accept this strength.
    #[error("`{fault}={strength}`: unknown strength (hint: {hint})")]
    Strength {
        /// The fault, without the strength.
        fault: String,
        /// The strength.
        strength: String,
        /// What it accepts.
        hint: &'static str,
    },
    /// The fault cannot affect a single link.
    #[error(
        "`{fault}` cannot have a single link as its target (hint: `partition`, `delay` and the like can, without a shape, as in `delay@n1-n2`)"
    )]
    Link {
        /// The fault, without its target.
        fault: String,
    },
    /// The variant always affects all nodes.
    #[error("`{0}` takes no target (hint: a ring has all nodes in it)")]
    Target(Shape),
    /// The cluster is too small, or has no such node.
    #[error("`{fault}` is not possible with {nodes} nodes (hint: at least {needed})")]
    TooFew {
        /// The fault.
        fault: String,
        /// Nodes of the cluster.
        nodes: usize,
        /// Nodes that it needs.
        needed: usize,
    },
}

const TARGETS: [(Target, &str); 9] = [
    (Target::One, "one"),
    (Target::Minority, "minority"),
    (Target::Majority, "majority"),
    (Target::All, "all"),
    (Target::Leader, "leader"),
    (Target::Follower, "follower"),
    (Target::Behind, "behind"),
    (Target::OldLeader, "old-leader"),
    (Target::LeaderAndMinority, "leader-and-minority"),
];

/// Reads a list of built-in faults, as [`Vocabulary::faults`] does.
///
/// # Errors
/// At the first fault that is not possible, with what is.
pub fn parse(text: &str) -> Result<Vec<FaultSpec>, FaultError> {
    Vocabulary::default().faults(text)
}

/// The value with this name, or an error with all names.
fn find<T: Copy>(
    what: &'static str,
    known: impl Iterator<Item = (T, &'static str)> + Clone,
    name: &str,
) -> Result<T, FaultError> {
    let found = known.clone().find(|(_, known)| *known == name);
    found.map(|(value, _)| value).ok_or_else(|| FaultError::Unknown {
        what,
        name: name.into(),
        known: known.map(|(_, name)| name).collect::<Vec<_>>().join(", "),
    })
}

/// The parts before and after the first `sign`, if there is one.
fn split(text: &str, sign: char) -> (&str, Option<&str>) {
    text.split_once(sign).map_or((text, None), |(before, after)| (before, Some(after)))
}

impl FromStr for FaultSpec {
    type Err = FaultError;

    fn from_str(text: &str) -> Result<FaultSpec, FaultError> {
        Vocabulary::default().fault(text)
    }
}

impl Vocabulary {
    /// Reads a list of faults such as `kill,partition:bridge@leader`. `none` is the empty list.
    ///
    /// # Errors
    /// At the first fault that is not possible, with what is.
    pub fn faults(&self, text: &str) -> Result<Vec<FaultSpec>, FaultError> {
        match text.trim() {
            "" | "none" => Ok(Vec::new()),
            list => list.split(',').map(|fault| self.fault(fault.trim())).collect(),
        }
    }

    pub(crate) fn fault(&self, text: &str) -> Result<FaultSpec, FaultError> {
        let (fault, target) = split(text, '@');
        let (fault, strength) = split(fault, '=');
        let (kind, shape) = split(fault, ':');
        let (target, scope) = target.map(|target| self.split_scope(target)).transpose()?.unzip();
        if let Some((shape, (kind, shapes))) = shape.and_then(|shape| Some((shape, steering::named(kind)?))) {
            let shape = find(kind.0, shapes.iter().map(|shape| (*shape, shape.0)), shape)?;
            target.map(|name| find("target", [((), "all")].into_iter(), name)).transpose()?;
            let strength = strength.map(|text| match text.parse() {
                Ok(count @ Strength::Operations(1..=0xffff_ffff))
                    if steering::has_count(kind, shape) =>
                {
                    Ok(count)
                }
                _ => Err(FaultError::Strength {
                    fault: fault.into(),
                    strength: text.into(),
                    hint: "only waits for operations and situations with a snapshot have one, as in `wait:writes=50ops`",
                }),
            });
            let kind = kind.within(scope.flatten());
            return Ok(FaultSpec { kind, shape: Some(shape), strength: strength.transpose()?, target: None });
        }
        let kind = find("fault", kinds().chain(self.own_kinds()).map(|kind| (kind, kind.0)), kind)?
            .within(scope.flatten());
        let further = if kind.0 == "partition" { self.kinds_as_shapes() } else { Vec::new() };
        let shape = match shape {
            Some(_) if kind.shapes.is_empty() => return Err(FaultError::Shape(kind)),
            Some(name) => {
                Some(find("shape", kind.shapes.iter().chain(&further).map(|shape| (*shape, shape.0)), name)?)
            }
            None => None,
        };
        let strength = match strength {
            Some(text) => {
                let Strengths { hint, accepts, .. } = (kind.strengths)(shape);
                let strength = text.parse::<Strength>().ok().filter(|&asked| accepts(asked));
                let error = || FaultError::Strength { fault: fault.into(), strength: text.into(), hint };
                Some(strength.ok_or_else(error)?)
            }
            None => None,
        };
        let target = target.map(str::parse).transpose()?;
        let spec = FaultSpec { kind, shape, strength, target };
        match (shape, target) {
            (_, Some(Target::Link(_))) if !links::accepts_links(&spec) => {
                Err(FaultError::Link { fault: fault.into() })
            }
            (Some(RING), Some(_)) => Err(FaultError::Target(RING)),
            _ => Ok(spec),
        }
    }
}

impl FaultSpec {
    /// The fault with this text, if its system is not at hand. It takes any name for a kind, and `n0` for a node, as Maelstrom does.
    /// Another part that is wrong stays open.
    pub fn recorded(text: &str) -> FaultSpec {
        let (fault, target) = split(text, '@');
        let (fault, strength) = split(fault, '=');
        let (kind, shape) = split(fault, ':');
        let node = |name: &str| name.strip_prefix('n')?.parse().ok().map(NodeNumber);
        let (target, scope) = target.map(|text| split(text, ':')).unzip();
        let target = target.and_then(|name| {
            let link = || name.split_once('-').map(|(from, to)| NamedLink { from: node(from), to: node(to) });
            name.parse().ok().or(node(name).map(Target::Node)).or_else(|| link().map(Target::Link))
        });
        let shape =
            shape.and_then(|name| name.parse().ok().or((kind == "partition").then(|| Shape::recorded(name))));
        let strength = strength.and_then(|text| text.parse().ok());
        FaultSpec { kind: FaultKind::recorded(kind).within(scope.flatten()), shape, strength, target }
    }

    /// Whether its kind has this name.
    pub fn is(&self, kind: &str) -> bool {
        self.kind.0 == kind
    }

    /// Whether `other` has all that this one names.
    pub fn covers(&self, other: &FaultSpec) -> bool {
        let FaultSpec { kind, shape, strength, target } = *self;
        let kind = kind.within(kind.scope().or(other.kind.scope()));
        let (shape, strength, target) =
            (shape.or(other.shape), strength.or(other.strength), target.or(other.target));
        FaultSpec { kind, shape, strength, target } == *other
    }
}

impl From<Fault> for FaultSpec {
    fn from(Fault { kind, shape, strength, target }: Fault) -> FaultSpec {
        FaultSpec { kind, shape, strength, target: Some(target) }
    }
}

impl FromStr for FaultKind {
    type Err = FaultError;
    fn from_str(text: &str) -> Result<FaultKind, FaultError> {
        find("fault", kinds().map(|kind| (kind, kind.0)), text)
    }
}

impl FromStr for Shape {
    type Err = FaultError;
    fn from_str(text: &str) -> Result<Shape, FaultError> {
        let shapes = FAMILIES.into_iter().flatten().flat_map(|info| info.shapes).copied();
        let shapes = shapes.chain(steering::kinds().into_iter().flat_map(|(_, shapes)| shapes));
        find("shape", shapes.map(|shape| (shape, shape.0)), text)
    }
}

impl FromStr for Target {
    type Err = FaultError;
    fn from_str(text: &str) -> Result<Target, FaultError> {
        let node = text.parse().map(Target::Node);
        let known = node.or_else(|_| text.parse().map(Target::Link));
        known.or_else(|_| find("target", TARGETS.into_iter(), text))
    }
}

type Unit = (&'static str, f64, fn(f64) -> Strength);

/// Units of strengths, with their factor to the smallest unit. `ms` must come before `s`, because `5ms` ends with both.
const UNITS: [Unit; 9] = [
    ("ops", 1.0, |number| Strength::Operations(number as u64)),
    ("%", 1e4, |number| Strength::Millionths(number as u32)),
    ("us", 1.0, |number| Strength::Micros(number as u64)),
    ("ms", 1e3, |number| Strength::Micros(number as u64)),
    ("kB/s", 1e3, |number| Strength::Bytes(number as u64)),
    ("MB/s", 1e6, |number| Strength::Bytes(number as u64)),
    ("B/s", 1.0, |number| Strength::Bytes(number as u64)),
    ("s", 1e6, |number| Strength::Micros(number as u64)),
    ("m", 6e7, |number| Strength::Micros(number as u64)),
];

impl FromStr for Strength {
    type Err = String;
    fn from_str(text: &str) -> Result<Strength, String> {
        let parse = |&(unit, factor, make): &Unit| {
            let number: f64 = text.strip_suffix(unit)?.parse().ok()?;
            (number.is_finite() && number >= 0.0).then(|| make((number * factor).round()))
        };
        UNITS
            .iter()
            .find_map(parse)
            .ok_or_else(|| format!("`{text}` is not a strength (hint: as in `50ms`, `30%` or `100kB/s`)"))
    }
}

as_text!(FaultKind, Shape, Target, Strength);

impl fmt::Display for Strength {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (count, units): (u64, &[(&str, u64)]) = match *self {
            Strength::Micros(micros) => (micros, &[("s", 1_000_000), ("ms", 1000), ("us", 1)]),
            Strength::Millionths(share) => return write!(f, "{}%", f64::from(share) / 1e4),
            Strength::Bytes(bytes) => (bytes, &[("MB/s", 1_000_000), ("kB/s", 1000), ("B/s", 1)]),
            Strength::Operations(count) => (count, &[("ops", 1)]),
        };
        let (unit, factor) =
            units.iter().find(|(_, factor)| count % factor == 0).expect("every number is a multiple of 1");
        write!(f, "{}{unit}", count / factor)
    }
}

impl fmt::Display for FaultKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.0)
    }
}

impl fmt::Display for Shape {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.0)
    }
}

impl fmt::Display for Target {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Target::Node(number) => f.pad(&number.to_string()),
            Target::Link(link) => f.pad(&link.to_string()),
            other => {
                let known = TARGETS.iter().find(|(target, _)| target == other);
                f.pad(known.expect("every other target is in the table").1)
            }
        }
    }
}

impl fmt::Display for FaultSpec {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.kind)?;
        if let Some(shape) = self.shape {
            write!(f, ":{shape}")?;
        }
        if let Some(strength) = self.strength {
            write!(f, "={strength}")?;
        }
        match self.target {
            Some(target) => write!(f, "@{}", self.kind.aimed_at(target)),
            None if self.steers() && self.kind.scope().is_some() => {
                write!(f, "@{}", self.kind.aimed_at(Target::All))
            }
            None => Ok(()),
        }
    }
}

impl fmt::Display for Fault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        FaultSpec::from(*self).fmt(f)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn faults_are_parsed_as_they_are_written() {
        let text = "kill,pause=6s@minority,partition:bridge,partition:one-way@leader,kill:storm@n3,\
                    delay:clients=1500us@old-leader,loss=2.5%@behind,\
                    partition@n1-n2,duplicate@clients-n3,bandwidth=100kB/s,clock:wall-jump=90s,\
                    power-loss:one-file,partition:isolate=5000ops,slow-disk:stall=2s,io-error:read@n1,amnesia";
        let specs = parse(text).expect("faults");
        let texts: Vec<String> = specs.iter().map(FaultSpec::to_string).collect();
        assert_eq!(texts.join(","), text);
        assert_eq!(parse("none"), Ok(vec![]));
    }

    #[test]
    fn an_error_names_what_is_possible() {
        let error = |text: &str| parse(text).expect_err(text).to_string();
        let start =
            "unknown fault `meteor` (hint: one of kill, pause, cpu, memory, twin, upgrade, swap-addresses, ";
        assert!(error("kill,meteor").starts_with(start), "{}", error("kill,meteor"));
        for (text, expected) in [
            (
                "partition:star",
                "unknown shape `star` (hint: one of isolate, halves, ring, bridge, one-way, moving, clients)",
            ),
            (
                "kill@everyone",
                "unknown target `everyone` (hint: one of one, minority, majority, all, leader, follower, behind, old-leader, leader-and-minority)",
            ),
            ("kill:bridge", "unknown shape `bridge` (hint: one of gentle, storm, rolling)"),
            ("pause:bridge", "`pause` has no shapes (hint: leave out what follows the colon)"),
            ("partition:ring@n2", "`ring` takes no target (hint: a ring has all nodes in it)"),
            ("loss=0%", "`loss=0%`: unknown strength (hint: a share, as in `loss=30%`)"),
            ("loss=200%", "`loss=200%`: unknown strength (hint: a share, as in `loss=30%`)"),
            (
                "delay=10%",
                "`delay=10%`: unknown strength (hint: a duration up to an hour, as in `delay=50ms`)",
            ),
            (
                "bandwidth=fast",
                "`bandwidth=fast`: unknown strength (hint: bytes per second, as in `bandwidth=100kB/s`)",
            ),
            ("transfer=3s", "`transfer=3s`: unknown strength (hint: this fault takes no strength)"),
            ("partition=3%", "`partition=3%`: unknown strength (hint: how long it lasts, as in `pause=6s`)"),
            (
                "clock=3s",
                "`clock=3s`: unknown strength (hint: a strength needs a shape, as in `clock:wall-jump=10s`)",
            ),
        ] {
            assert_eq!(error(text), expected);
        }
        for (text, fault) in [("kill@n1-n2", "kill"), ("partition:halves@n1-n2", "partition:halves")] {
            let start = format!("`{fault}` cannot have a single link as its target");
            assert!(error(text).starts_with(&start), "{}", error(text));
        }
        assert!(error("delay@n1-n1").starts_with("unknown target `n1-n1`"));
        assert!(parse("kill@n+3").is_err());
    }
}
