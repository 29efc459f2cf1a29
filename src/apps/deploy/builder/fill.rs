//! `app-agent fill`: gives the empty volumes of a pod the files that its image has at their paths. IO: files.

#[cfg(unix)]
mod copy;

use std::process::ExitCode;

use anyhow::Context as _;
use bko_apps_core::volume_fill::Fill;
use bko_base::{json, printable};
use bko_engine::cli::exit::{Code, Failure, finish};
use bko_engine::cli::platform::Run;
use bko_engine::cli::{Global, report};
#[cfg(unix)]
use copy::prepare;

/// Fill empty volumes with the files of this container's image
#[derive(Debug, clap::Args)]
pub struct FillArgs {
    /// Volumes to fill, each as JSON
    #[arg(value_name = "JSON")]
    volumes: Vec<String>,
}

impl Run for FillArgs {
    fn run(self, global: &Global) -> ExitCode {
        let filled = self.volumes.iter().try_for_each(|text| fill_volume(text, global));
        finish(filled.map_err(|error| Failure::new(Code::Failed, error)))
    }
}

fn fill_volume(text: &str, global: &Global) -> anyhow::Result<()> {
    let fill: Fill = json::from_slice(text.as_bytes()).context("cannot read the description of a volume")?;
    let path = printable::line(fill.source.as_deref().unwrap_or(&fill.folder), 200);
    let unreadable = prepare(&fill).with_context(|| format!("cannot fill the volume at \"{path}\""))?;
    if unreadable > 0 {
        report::message(global, &format!("skipped {unreadable} entries of \"{path}\" that this user cannot read"));
    }
    Ok(())
}

#[cfg(not(unix))]
fn prepare(_: &Fill) -> std::io::Result<usize> {
    Err(std::io::ErrorKind::Unsupported.into())
}
