//! The planted bugs: wrong variants of the functions that are marked `#[decision]`.
//!
//! Each constant has the name of a decision. It lists the rules that the decision keeps, and what a node does that breaks one. A
//! variant can call the correct function as `correct_<name>`. [`crate::rules`] has the ids and the sources of the bugs.

#![expect(non_upper_case_globals, reason = "the variants have the name of their decision")]
#![expect(clippy::type_complexity, reason = "each type is the signature of a decision")]

mod election;
mod replica;
mod replication;
mod storage;

use std::collections::BTreeMap;

use bytes::Bytes;

pub(crate) use {election::*, replica::*, replication::*, storage::*};

use crate::raft::{Config, Configuration, NodeId, Raft, RequestId, Term};
use crate::replica::Replica;
use crate::rules::{Rule, Rules};
use crate::server::{Gate, Options};
use crate::storage::segments::Segments;

/// The variants of one decision, each with the rule that it breaks.
type Variants<F> = &'static [(Rule, F)];

/// A part of the node that makes decisions.
pub(crate) trait Decides {
    fn rules(&self) -> Rules;
}

/// The variant that replaces a decision of `part`, if one does.
#[inline]
pub(crate) fn variant<F: Copy>(part: &impl Decides, variants: Variants<F>) -> Option<F> {
    variants.iter().find(|(rule, _)| !part.rules().has(*rule)).map(|(_, variant)| *variant)
}

/// What variants remember. It stays empty in a correct node.
#[derive(Debug, Clone, Default)]
pub(crate) struct Memory {
    /// The members, with all voters in one set.
    electorate: Configuration,
    /// For each follower, the messages that were in flight when it refused one.
    refused: BTreeMap<(Term, NodeId), usize>,
    /// A write that is proposed later.
    held: Option<(RequestId, Bytes)>,
}

macro_rules! decides {
    ($($part:ty: $($field:ident).+;)+) => {
        $(impl Decides for $part {
            fn rules(&self) -> Rules {
                self.$($field).+
            }
        })+
    };
}

decides! {
    Config: rules;
    Raft: config.rules;
    Replica: raft.config.rules;
    Segments: options.rules;
    Options: config.rules;
    Gate: rules;
}
