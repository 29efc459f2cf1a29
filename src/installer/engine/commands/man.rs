//! `bko-install man`.

use std::path::Path;

use anyhow::Context as _;
use clap::Command;

use crate::cli::exit::Failure;

/// Writes a page for each command, such as `bko-install-build.1`.
///
/// # Errors
/// The folder cannot be made or written.
pub fn run(command: Command, dir: &Path) -> Result<(), Failure> {
    let place = || format!("cannot write man pages to \"{}\"", dir.display());
    std::fs::create_dir_all(dir).with_context(place)?;
    Ok(clap_mangen::generate_to(command, dir).with_context(place)?)
}
