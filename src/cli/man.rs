//! `bko-install man`.

use std::path::Path;

use anyhow::Context as _;
use clap::CommandFactory as _;

use super::Cli;
use super::exit::Failure;

/// Writes a page for each command, such as `bko-install-build.1`.
///
/// # Errors
/// The folder cannot be made or written.
pub fn run(dir: &Path) -> Result<(), Failure> {
    let place = || format!("cannot write man pages to \"{}\"", dir.display());
    std::fs::create_dir_all(dir).with_context(place)?;
    Ok(clap_mangen::generate_to(Cli::command(), dir).with_context(place)?)
}
