//! `bko-install pkg build`, and the flags that `pkg push` shares with it.

use std::path::PathBuf;

use bko_delivery_core::manifest;
use bko_engine::cli::{Global, OutputArgs};
use clap::Args;

use crate::cli::{notifier, print};
use crate::ops::Failure;
use crate::ops::build::{Options, build};

/// Options of `pkg build`.
#[derive(Debug, Args)]
pub struct BuildArgs {
    /// Folder with dk.yaml
    #[arg(value_name = "DIR", default_value = ".")]
    folder: PathBuf,
    /// Folder for the OCI layout; replaces an earlier build there
    #[arg(long, value_name = "DIR")]
    layout: PathBuf,
    /// Value of ${REGISTRY} in the image's name
    #[arg(long, env = "DK_REGISTRY", value_name = "HOST[/PREFIX]")]
    registry: Option<String>,
    #[command(flatten)]
    source: SourceArgs,
    #[command(flatten)]
    output: OutputArgs,
}

// What enters a package beside its files.
#[derive(Clone, Debug, Args)]
pub(super) struct SourceArgs {
    /// Version to build, instead of the one in dk.yaml
    #[arg(long, value_name = "VERSION", value_parser = version)]
    package_version: Option<String>,
    /// Image to run, instead of the one in dk.yaml
    #[arg(long, value_name = "REFERENCE")]
    image: Option<String>,
    /// Record the commit and commit time of Git's HEAD
    #[arg(long, conflicts_with = "revision")]
    git_stamp: bool,
    /// Commit to record, if Git is not available
    #[arg(long, value_name = "COMMIT")]
    revision: Option<String>,
    /// Record this time [default: the commit's with --git-stamp, else 0]
    #[arg(long, env = "SOURCE_DATE_EPOCH", value_name = "SECONDS")]
    source_date_epoch: Option<u32>,
    /// Use only image media types, for a registry that rejects others, such as GitLab's
    #[arg(long)]
    standard_types: bool,
}

impl From<SourceArgs> for Options {
    fn from(args: SourceArgs) -> Self {
        let SourceArgs { package_version, image, git_stamp, revision, source_date_epoch, standard_types } = args;
        Self { package_version, image, git_stamp, revision, source_date_epoch, standard_types }
    }
}

pub(super) fn run(args: BuildArgs, global: &Global) -> Result<(), Failure> {
    let registry = args.registry.as_deref().filter(|text| !text.is_empty());
    let built = build(&args.folder, &args.layout, registry, &args.source.into(), &notifier(global))?;
    print(args.output, &built, &built.digest)
}

fn version(text: &str) -> Result<String, String> {
    manifest::check_version(text).map(|()| text.to_owned())
}
