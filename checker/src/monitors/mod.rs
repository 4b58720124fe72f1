//! Monitors: algorithms that decide linearizability for one kind of object without a search, in log-linear time.
//!
//! A monitor is exact. It returns `None` if the history does not meet its condition; then `linearizability` searches.
//!
//! | file | objects | condition |
//! |---|---|---|
//! | `register` | registers, with compare-and-set | no value that was observed was written twice |
//! | `counter` | counters | all numbers added are equal |
//! | `growing` | append-only lists, sets | no observed value was appended twice; nothing was removed |
//! | `queue` | queues | no value was enqueued twice |
//! | `stack` | stacks | no value was pushed twice, and it is clear which values the pops with unknown outcome removed |
//! | `semaphore` | mutexes, semaphores | none |
//!
//! `calls` has the types of all monitors. `items` is shared by queues and stacks. `segment_tree` is a data
//! structure.

mod calls;
mod counter;
mod growing;
mod items;
mod queue;
mod register;
mod segment_tree;
mod semaphore;
mod stack;

use calls::OrderBuilder;
pub use calls::{CollectionCall, CounterCall, Decision, RegisterCall, SemaphoreCall, Timed};
pub(crate) use counter::decide_counter;
pub use growing::Snapshots;
pub(crate) use growing::decide_growing;
pub(crate) use queue::decide_queue;
pub(crate) use register::compact_register;
pub(crate) use register::decide_register;
pub(crate) use semaphore::decide_semaphore;
pub(crate) use stack::decide_stack;
