//! The flags that servers share, and the files that they name. IO: reads those files.
#![expect(clippy::disallowed_methods, reason = "shell: a server reads its files")]

use std::path::Path;

use anyhow::{Context as _, ensure};
use clap::Args;

use crate::election::ElectionArgs;
use crate::listen::ListenAddress;

/// With a shorter key, a keyed hash would help to guess the secrets that it is made of.
const SHORTEST_KEY: usize = 16;

/// The flags of every server that runs controllers.
#[derive(Clone, Debug, Args)]
pub struct ControllerArgs {
    /// Address of /metrics, /healthz and /readyz
    #[arg(long, value_name = "ADDRESS", default_value_t = ListenAddress::Any(8081))]
    pub metrics_addr: ListenAddress,
    /// The election.
    #[command(flatten)]
    pub election: ElectionArgs,
}

/// Reads the file of `--key-file`.
///
/// # Errors
/// It cannot be read, or is too short.
pub fn read_key(path: &Path) -> anyhow::Result<Vec<u8>> {
    let flag = || format!("--key-file {}", path.display());
    let key = crate::file::read(path).with_context(flag)?;
    ensure!(key.len() >= SHORTEST_KEY, "{}: expected at least {SHORTEST_KEY} bytes, found {}", flag(), key.len());
    Ok(key)
}

/// Reads the file of `--config`.
///
/// # Errors
/// It cannot be read, or `parse` fails.
pub fn read_config<T>(path: &Path, parse: impl FnOnce(&str) -> anyhow::Result<T>) -> anyhow::Result<T> {
    let flag = || format!("--config {}", path.display());
    parse(&crate::file::read(path).and_then(bko_base::text::of_file).with_context(flag)?).with_context(flag)
}
