//! The commands that make many runs.

pub mod campaign;
pub(crate) mod defects;
pub(crate) mod hunt;
pub(crate) mod record;
