//! `bko-install pkg init`.

use std::path::PathBuf;

use bko_base::dns;
use bko_delivery_core::manifest::scaffold::Scaffold;
use bko_engine::cli::Global;
use clap::Args;

use crate::cli::notifier;
use crate::ops::{Failure, scaffold, usage};

/// Options of `pkg init`.
#[derive(Debug, Args)]
pub struct InitArgs {
    /// Folder of the package; existing files are kept
    #[arg(value_name = "DIR", default_value = ".")]
    folder: PathBuf,
    /// Name of the package [default: the folder's]
    #[arg(long, value_parser = label)]
    name: Option<String>,
    /// Team or domain; part of the repository's name
    #[arg(long, default_value = "default", value_parser = label)]
    namespace: String,
    /// Language or runtime of the package's code
    #[arg(long, default_value = "generic-python", value_parser = ["cloudquery", "generic-go", "generic-python", "dbt"])]
    runtime: String,
    /// How the package runs
    #[arg(long, default_value = "batch", value_parser = ["batch", "streaming", "semantic"])]
    mode: String,
}

pub(super) fn run(args: InitArgs, global: &Global) -> Result<(), Failure> {
    let InitArgs { folder, name, namespace, runtime, mode } = args;
    let named = std::path::absolute(&folder)?.file_name().unwrap_or_default().to_string_lossy().into_owned();
    let unfit = |message| usage(format!("{named:?} is not a valid package name: {message}")).hint("pass --name");
    let name = name.map_or_else(|| label(&named), Ok).map_err(unfit)?;
    let (runtime, mode) = (bko_base::json::from_value(&runtime.into())?, bko_base::json::from_value(&mode.into())?);
    scaffold::package(&folder, &Scaffold { name, namespace, runtime, mode }, &notifier(global))
}

pub(super) fn label(text: &str) -> Result<String, &'static str> {
    dns::is_label(text).then(|| text.to_owned()).ok_or("expected 1 to 63 of a-z, 0-9 and inner \"-\"")
}
