//! Rules of own workloads, and input beyond a limit.
