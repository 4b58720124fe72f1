//! All tests of the node are one program, so that they are built and run quickly.

mod decoders;
mod memory_disk;
mod messages;
mod random_faults;
mod scripts;
mod storage;
mod world;
