//! `pn-counter`: as `g-counter`, with negative numbers too (Maelstrom's `pn-counter`).
//!
//! What a bug looks like in a history: the last reads are not the sum of all additions.

use super::definition::Definition;
use super::g_counter::eventual_counter;

pub(super) fn new() -> Definition {
    eventual_counter("pn-counter", "a counter that also goes down, whose replicas agree in the end", -5..6)
}
