//! The short subcommands, one module each. The others have folders of their own beside this one.

pub(crate) mod bench;
pub(crate) mod check;
pub(crate) mod defects;
pub(crate) mod history;
pub(crate) mod init;
pub(crate) mod machine;
pub(crate) mod prune;
pub(crate) mod replay;
pub(crate) mod report;
pub(crate) mod run;
pub(crate) mod serve;
pub(crate) mod shell;
pub(crate) mod shrink;
