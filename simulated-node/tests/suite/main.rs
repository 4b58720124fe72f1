//! All tests of the built-in node in simulation are one program, so that they are built and run quickly.

mod adaptor;
mod elections;
