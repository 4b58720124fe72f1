//! The program for `rafture sim --adaptor`.

fn main() -> std::process::ExitCode {
    rafture_adaptor::serve(raft_rs_adaptor::RaftRs)
}
