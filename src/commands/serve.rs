//! `rafture serve`: the store as a web page, until Ctrl-C.

use std::net::SocketAddr;
use std::path::PathBuf;

use clap::Args;
use rafture_checker::verdict::Verdict;
use rafture_reports::web::{self, Settings};

use crate::error::Error;
use crate::interrupt;

/// Browse stored runs in a web page
#[derive(Debug, Args)]
pub(crate) struct ServeArguments {
    /// Folder of all runs
    #[arg(long, default_value = "runs", value_name = "FOLDER")]
    store: PathBuf,
    /// Address and port to listen on; other machines can connect only with a token
    #[arg(long, value_name = "ADDRESS", default_value = "127.0.0.1:7878")]
    listen: SocketAddr,
    /// Secret for browsers: open `/?token=…` once. Private files need it. `ps` shows it; RAFTURE_TOKEN does the same and stays hidden
    #[arg(long)]
    token: Option<String>,
}

/// Serves the store. Prints the address as soon as the server answers.
pub(crate) fn serve(arguments: ServeArguments) -> Result<Verdict, Error> {
    let from_environment = || std::env::var("RAFTURE_TOKEN").ok().filter(|token| !token.is_empty());
    let token = arguments.token.or_else(from_environment);
    let settings = Settings { store: arguments.store, listen: arguments.listen, token };
    let ready = |address: SocketAddr| {
        println!("http://{address}/");
        tracing::info!("serving `{}`; press Ctrl-C to stop", settings.store.display());
    };
    web::serve(&settings, ready, interrupt::interrupted())?;
    Ok(Verdict::Valid)
}
