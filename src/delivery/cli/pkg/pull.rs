//! `bko-install pkg pull`.

use std::path::{Path, PathBuf};

use bko_engine::cli::{Global, OutputArgs};
use bko_runtime::os::Stops;
use clap::Args;

use super::until_stopped;
use crate::cli::registry::RegistryArgs;
use crate::cli::{block_on, print};
use crate::ops::packages::{Description, Location, unpack};
use crate::ops::{Failure, package_failure, usage};
use crate::package::layout::{self, Layout};

/// Options of `pkg pull`.
#[derive(Debug, Args)]
pub struct PullArgs {
    /// Reference with a version or digest, or the folder of an OCI layout
    package: String,
    /// Folder to unpack into; must be new or empty
    #[arg(value_name = "DIR")]
    folder: PathBuf,
    #[command(flatten)]
    output: OutputArgs,
    #[command(flatten)]
    registry: RegistryArgs,
}

pub(super) fn run(args: PullArgs, _: &Global) -> Result<(), Failure> {
    let package = unpack(&args.folder, |scratch| obtain(&args, scratch))?;
    print(args.output, &Description::of(&package, None), &package.digest)
}

fn obtain(args: &PullArgs, scratch: &Path) -> Result<Layout, Failure> {
    match Location::parse(&args.package)? {
        Location::Layout(folder) => Ok(Layout::open(folder)?),
        Location::Repository(repository) => Err(usage(format!("{repository} does not include a version"))
            .hint(format!("`bko-install pkg inspect {repository}` lists the versions"))),
        Location::Reference(reference) => block_on(async {
            layout::prepare(scratch)?;
            let client = args.registry.client()?;
            let download = async { Layout::download(&client, &reference, scratch).await.map_err(package_failure) };
            until_stopped(&mut Stops::listen()?, download).await
        }),
    }
}
