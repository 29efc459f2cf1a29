//! `bko-install pkg copy`.

use bko_engine::cli::{Global, Output, OutputArgs, report};
use clap::Args;
use serde_json::json;

use crate::cli::block_on;
use crate::cli::registry::{RegistryArgs, reference};
use crate::ops::{Failure, registry_failure};

/// Copy a package with its signatures to another repository; the digest stays the same
#[derive(Debug, Args)]
pub struct CopyArgs {
    /// What to copy: REPOSITORY:VERSION or REPOSITORY@DIGEST
    source: String,
    /// Destination: a repository, which gets the source's tag, or REPOSITORY:TAG
    target: String,
    #[command(flatten)]
    output: OutputArgs,
    #[command(flatten)]
    registry: RegistryArgs,
}

/// Runs the command.
pub fn run(args: CopyArgs, global: &Global) -> Result<(), Failure> {
    let (source, mut target) = (reference(&args.source)?, reference(&args.target)?);
    target.tag = target.tag.or_else(|| source.tag.clone());
    let client = args.registry.client()?;
    let copied = block_on(async { client.copy(&source, &target).await.map_err(registry_failure) })?;
    let (digest, attachments) = (copied.digest.to_string(), copied.attachments);
    target.digest = Some(copied.digest);
    if args.output.output == Output::Json {
        let copy = json!({"reference": target.to_string(), "digest": digest, "attachments": attachments});
        return report::print_json(&copy);
    }
    report::message(global, &format!("signatures and other attachments: {attachments}"));
    report::print(&format!("{target}\n"))
}
