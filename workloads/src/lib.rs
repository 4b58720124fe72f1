//! Everything that clients do: which operations they choose, how they reach a system, and the history that they leave.
//!
//! In reading order:
//!
//! | module | what it is |
//! |---|---|
//! | [`operation`] | one operation, from its invocation to its completion, and its events in a history |
//! | `footprint` | whether an operation writes, and its keys |
//! | [`workload`] | which operations clients choose, one file for each workload |
//! | [`systems`] | how a system under test is started and used: descriptions, and the protocols of their clients |
//! | [`recorder`] | the history while it grows. It is not kept in memory |
//! | `service` | which kinds of operations get service on which keys |
//! | [`history_writer`] | its file, and the check of it while it grows |
//! | [`load`] | many clients at once, probe writes, and at the end the proof of service, the last operations and the comparison of the replicas |
//! | [`operation_timeout`] | how long they wait for an answer: it follows the latency that they measure |
//! | [`observer`] | asks each node for its state during a run |
//! | [`mod@bench`] | load without a history: throughput and latency |
//! | `endpoint` | connections, with or without TLS |
//! | `decimal`, `response_limits` | numbers with any count of digits; how much a server may answer |
//! | `etcd_method` | operations without steps: the requests of etcd's API |
//! | [`resp`] | the protocol of Redis, which the built-in node speaks |
//! | [`node_commands`] | operations as commands of the built-in node; the simulator uses them too |
//!
//! Nothing here knows which faults are active.

pub mod bench;
mod decimal;
mod endpoint;
mod etcd_method;
mod footprint;
pub mod history_writer;
pub mod load;
pub mod node_commands;
pub mod observer;
pub mod operation;
pub mod operation_timeout;
pub mod recorder;
pub mod resp;
mod response_limits;
pub mod service;
pub mod systems;
pub mod workload;
