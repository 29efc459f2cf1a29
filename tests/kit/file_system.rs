//! Real file systems, for what the sandbox's tmpfs cannot show.

use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::Context as _;

use crate::host::{ROOM, printed};

/// A file system in a file of this sandbox, gone with it.
pub fn mount(name: &str, make: &[&str], bytes: u64) -> anyhow::Result<PathBuf> {
    // A file system that nobody can make here was not tried.
    Command::new(make[0]).arg("--version").output().with_context(|| format!("{} is not installed", make[0]))?;
    let image = Path::new(ROOM).join(format!("{name}.img"));
    let folder = Path::new(ROOM).join(name);
    std::fs::File::create(&image)?.set_len(bytes)?;
    std::fs::create_dir_all(&folder)?;
    printed(Command::new(make[0]).args(&make[1..]).arg(&image).output()?)?;
    printed(Command::new("mount").args(["-o", "loop"]).arg(&image).arg(&folder).output()?)?;
    Ok(folder)
}
