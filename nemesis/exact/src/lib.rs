//! Emulated machines in which a run of real processes repeats exactly.
//!
//! QEMU emulates one processor, and counts its instructions as time. Then a whole machine is a function of its input. The little that still
//! comes from the host is recorded, and a replay gets it from the recording.
//!
//! Nothing here knows what runs in the machine: it gets a request, and returns a folder. Start with [`machine`].
//!
//! | module | content |
//! |---|---|
//! | [`machine`] | starts a machine that has booted, gives it a request, and waits for its answer |
//! | [`guest`] | the first process of the machine, which receives the request |
//! | `disturbance` | random priorities for its threads, to explore more interleavings |
//! | `mailbox` | the memory that both sides share |
//! | `console`, `terminal` | what the machine prints, and a shell in it |
//! | `qemu` | the emulator: its arguments and its control socket |
//! | `work_folder` | temporary files, which a killed process may leave behind |
//! | `disk_image` | the empty image in which QEMU keeps the state of a machine |
//! | [`kernel`] | finds a Linux kernel and its modules |
//! | [`files`] | the first file system: programs with everything that they need |

mod console;
mod disk_image;
mod disturbance;
mod error;
pub mod files;
pub mod guest;
pub mod kernel;
pub mod machine;
mod mailbox;
mod qemu;
mod terminal;
mod work_folder;

pub use error::MachineError;
pub use work_folder::clean;
