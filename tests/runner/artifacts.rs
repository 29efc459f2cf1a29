//! The test programs that cargo has compiled.

use std::path::{Path, PathBuf};

use anyhow::{Context, Result};
use serde_json::Value;

/// What the unit tests of all libraries are called together.
pub(crate) const UNIT: &str = "unit";

/// One test program.
pub(crate) struct Artifact {
    /// The name that `cargo test --test` takes, or [`UNIT`].
    pub(crate) target: String,
    pub(crate) executable: PathBuf,
    /// The folder of its package, where it expects to run.
    pub(crate) package: PathBuf,
}

/// Reads cargo's messages, one JSON object a line.
pub(crate) fn read(file: &Path) -> Result<Vec<Artifact>> {
    let text = std::fs::read_to_string(file).with_context(|| format!("reading \"{}\"", file.display()))?;
    Ok(text.lines().filter_map(|line| artifact(&serde_json::from_str(line).ok()?)).collect())
}

fn artifact(message: &Value) -> Option<Artifact> {
    message["profile"]["test"].as_bool().filter(|is_test| *is_test)?;
    let target = if message["target"]["kind"][0] == "test" { message["target"]["name"].as_str()? } else { UNIT };
    Some(Artifact {
        target: target.to_owned(),
        executable: message["executable"].as_str()?.into(),
        package: Path::new(message["manifest_path"].as_str()?).parent()?.to_owned(),
    })
}
