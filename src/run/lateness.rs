//! Whether the machine is overloaded.

pub(crate) use rafture_launcher::LatenessMonitor;
