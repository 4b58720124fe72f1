//! `check` claims only what it has checked.
