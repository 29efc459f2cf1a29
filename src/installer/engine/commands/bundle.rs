//! `bko-install bundle`.

mod create;

use std::fmt;
use std::path::{Path, PathBuf};

use bko_base::arch::Arch;
use bko_base::quantity;
use bko_registry::{Digest, Repository, Settings};
use clap::{Args, Subcommand};
use serde::Serialize;

use crate::airgap::{self, Archive, Contents};
use crate::cli::exit::Failure;
use crate::cli::push::PushArgs;
use crate::cli::{Examples as _, Global, Output, OutputArgs, block_on, report};

/// Carry an installation's images to a cluster without internet access.
#[derive(Debug, Subcommand)]
pub(super) enum BundleCommand {
    /// Download a profile's images into one OCI archive; an interrupted run continues
    #[command(examples = [
        "bundle create platform.tar --profile server -f values.yaml  # Use the values that you will install with",
        "bundle create platform.tar --profile apps --add-image node:24-slim  # Add a base image of your apps",
    ])]
    Create(Box<create::CreateArgs>),
    /// Check every blob of a bundle and that its images are complete, and list them
    Verify(VerifyArgs),
    /// Verify a bundle and copy its images to a registry, without installing
    #[command(examples = ["bundle push platform.tar --registry registry.example.org/platform"])]
    Push(PushBundleArgs),
}

#[derive(Debug, Args)]
pub(super) struct VerifyArgs {
    /// File that `bundle create` wrote
    file: PathBuf,
    #[command(flatten)]
    output: OutputArgs,
}

#[derive(Debug, Args)]
pub(super) struct PushBundleArgs {
    /// File that `bundle create` wrote
    file: PathBuf,
    /// Registry to push to, with Docker's credentials; use it as the value images.registry
    #[arg(long, value_name = "HOST[/PREFIX]", value_parser = registry)]
    registry: String,
    #[command(flatten)]
    access: PushArgs,
    #[command(flatten)]
    output: OutputArgs,
}

/// Reads `HOST[:PORT][/PREFIX]`.
pub(super) fn registry(text: &str) -> Result<String, String> {
    match Repository::under(text, "any") {
        Ok(_) => Ok(text.trim_end_matches('/').to_owned()),
        Err(_) => {
            Err("expected a registry in lower case and without a scheme, such as registry.example.org/tools".into())
        }
    }
}

pub(super) fn run(command: BundleCommand, global: &Global) -> Result<(), Failure> {
    match command {
        BundleCommand::Create(args) => create::run(&args, global),
        BundleCommand::Verify(args) => Summary::of(&Archive::open(&args.file)?).print(args.output, global),
        BundleCommand::Push(args) => push(&args, global),
    }
}

fn push(args: &PushBundleArgs, global: &Global) -> Result<(), Failure> {
    let (archive, client) = (Archive::open(&args.file)?, args.access.client(Settings::default())?);
    let progress = |image: &str, step: &str| report::message(global, &format!("image {image}: {step}"));
    block_on(airgap::push(&archive, &client, &args.registry, &progress))?;
    let pushed = airgap::destinations(&archive, &args.registry)?.into_iter();
    let images = pushed.map(|(to, image)| ImageLine { name: to.to_string(), digest: image.root.digest.clone() });
    Summary { images: images.collect(), ..Summary::of(&archive) }.print(args.output, global)
}

/// What each verb prints.
#[derive(Serialize)]
struct Summary {
    file: String,
    format: u32,
    /// The digest of the bundle's index.
    digest: Digest,
    size: u64,
    architectures: Vec<Arch>,
    images: Vec<ImageLine>,
    skipped: Vec<String>,
}

#[derive(Serialize)]
struct ImageLine {
    name: String,
    digest: Digest,
}

impl Summary {
    fn new(file: &Path, contents: &Contents, digest: Digest, size: u64) -> Self {
        let line =
            |image: &airgap::Image| ImageLine { name: image.name.to_string(), digest: image.root.digest.clone() };
        Self {
            file: file.display().to_string(),
            format: airgap::FORMAT,
            digest,
            size,
            architectures: contents.architectures.clone(),
            images: contents.images.iter().map(line).collect(),
            skipped: contents.skipped.iter().map(ToString::to_string).collect(),
        }
    }

    fn of(archive: &Archive) -> Self {
        Self::new(archive.path(), &archive.contents, archive.digest.clone(), archive.size())
    }

    fn print(&self, output: OutputArgs, global: &Global) -> Result<(), Failure> {
        match output.output {
            Output::Json => report::print_json(self),
            Output::Text if global.quiet => Ok(()),
            Output::Text => report::print(&self.to_string()),
        }
    }
}

impl fmt::Display for Summary {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let architectures = Vec::from_iter(self.architectures.iter().map(|arch| arch.as_str())).join(", ");
        writeln!(f, "bundle   {}: {} for {architectures}", self.file, quantity::size(self.size))?;
        writeln!(f, "digest   {}", self.digest)?;
        self.images.iter().try_for_each(|image| writeln!(f, "image    {} {}", image.name, image.digest))?;
        self.skipped.iter().try_for_each(|name| writeln!(f, "skipped  {name}"))
    }
}
