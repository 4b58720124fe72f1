//! All tests of the simulator are one program, so that they are built and run quickly.

mod answers;
mod pictures;
mod stability;
mod statuses;
mod world;
