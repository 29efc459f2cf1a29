//! The executable under test.

use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::ensure;

/// The executable of the dev profile, which also goes into the image. `$BKO_EXECUTABLE` names another.
///
/// # Errors
/// It is not built.
pub fn executable() -> anyhow::Result<PathBuf> {
    let path = std::env::var_os("BKO_EXECUTABLE").map_or_else(dynamic, PathBuf::from);
    ensure!(
        path.is_file(),
        "\"{}\" does not exist\n\nhint: run `cargo build`, or set BKO_EXECUTABLE to the executable to test",
        path.display()
    );
    Ok(path)
}

/// The executable of the dev profile, whichever is under test. It is dynamically linked, so `LD_PRELOAD` works.
pub fn dynamic() -> PathBuf {
    target().join("debug/bko-install")
}

/// Cargo's target folder. A test runs from `<target>/<profile>/deps`.
pub fn target() -> PathBuf {
    let test = std::env::current_exe().unwrap_or_default();
    test.ancestors().nth(3).unwrap_or(Path::new("target")).to_owned()
}

/// A copy of the executable under test with another checksum, as a later build would have.
///
/// # Errors
/// It cannot be copied.
pub fn another(path: &Path) -> anyhow::Result<PathBuf> {
    let script = r#"install -m 755 "$0" "$1" && echo "$1" >>"$1""#;
    let status = Command::new("sh").args(["-c", script]).arg(executable()?).arg(path).status()?;
    ensure!(status.success(), "cannot copy the executable to \"{}\"", path.display());
    Ok(path.to_owned())
}

/// Lets a file that this process has written be run.
///
/// A child that another thread forks during the write holds the file open until it starts its program, and so long
/// the file is "busy". So another process makes a copy, which takes the file's place.
///
/// # Errors
/// It cannot be copied.
pub fn make_runnable(path: impl AsRef<Path>) -> anyhow::Result<()> {
    let script = r#"install -m 755 "$0" "$0.new" && mv -f "$0.new" "$0""#;
    let status = Command::new("sh").args(["-c", script]).arg(path.as_ref()).status()?;
    ensure!(status.success(), "cannot copy \"{}\"", path.as_ref().display());
    Ok(())
}
