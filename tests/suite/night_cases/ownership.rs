//! rafture deletes, replaces and publishes only what it has made.
