//! Experiments with the simulation and the clusters of `rafture tune`. They have charts and a table instead of a recommendation.
//!
//! `figure16` reproduces a figure of the Raft paper, `studies` has open questions, and `experiment` has the flags and files of both.

mod experiment;
pub(crate) mod figure16;
pub(crate) mod studies;
