//! Runs `rafture tune --figure16`, or `rafture tune --study NAME`, and copies the pictures into a folder.
//!
//! ```sh
//! cargo run --release --example figure16 -- --sim --output pictures
//! ```

use std::path::PathBuf;
use std::process::{Command, ExitCode};
use std::{env, fs, io};

use clap::Parser;

/// Reproduce Figure 16 of the Raft paper
#[derive(Debug, Parser)]
struct Arguments {
    /// Only simulate
    #[arg(long, conflicts_with = "real")]
    sim: bool,
    /// Only measure real processes
    #[arg(long)]
    real: bool,
    /// Real leader crashes for each curve
    #[arg(long, default_value_t = 200)]
    trials: u64,
    /// Clusters at a time
    #[arg(long, default_value_t = 2)]
    jobs: usize,
    /// Seed of all random choices
    #[arg(long, default_value_t = 1)]
    seed: u64,
    /// Simulate another question instead
    #[arg(long)]
    study: Option<String>,
    /// Folder for the pictures
    #[arg(long, default_value = "target/figure16")]
    output: PathBuf,
}

fn main() -> io::Result<ExitCode> {
    // This program is also `rafture`, and the real nodes.
    if env::args().nth(1).is_some_and(|command| command == "tune" || command == "node") {
        return Ok(rafture::cli::main());
    }
    let Arguments { sim, real, trials, jobs, seed, study, output } = Arguments::parse();
    let mut tune = Command::new(env::current_exe()?);
    tune.args(["tune", &format!("--seed={seed}"), "--store"]).arg(&output);
    match study {
        Some(study) => tune.args(["--study", &study]),
        None => tune
            .args(["--figure16", &format!("--trials={trials}"), &format!("--jobs={jobs}")])
            .args(sim.then_some("--sim").or(real.then_some("--real"))),
    };
    if !tune.status()?.success() {
        return Ok(ExitCode::FAILURE);
    }
    for entry in fs::read_dir(output.join("tunings/latest/plots"))? {
        let from = entry?.path();
        if let Some(name) =
            from.file_name().and_then(|name| name.to_str()).filter(|name| name.ends_with(".svg"))
        {
            let to = output.join(name.trim_start_matches("study-"));
            fs::copy(&from, &to)?;
            println!("picture: {}", to.display());
        }
    }
    Ok(ExitCode::SUCCESS)
}
