//! All tests with real processes are one program, so that they are built and run quickly.

mod clock;
mod cluster;
mod crash_points;
mod disk;
mod fixed_leader;
mod holds;
mod hosts;
mod images;
mod scripted;
mod triggers;
