//! `bko-install images`.

use bko_core::family;
use bko_core::preflight::images::images;
use clap::{Args, Subcommand};

use crate::cli::bundle::{BundleArgs, Recorded};
use crate::cli::exit::Failure;
use crate::cli::{Global, Output, OutputArgs, report};

/// List the images that an installation pulls.
#[derive(Debug, Subcommand)]
pub enum ImagesCommand {
    /// Print every image, one a line: for copying into a registry that the cluster reaches
    List(ListArgs),
}

/// Options of `images list`.
#[derive(Debug, Args)]
#[command(mut_args(crate::cli::bundle::without_record))]
pub struct ListArgs {
    /// Of which bundle.
    #[command(flatten)]
    bundle: BundleArgs,
    /// How to print.
    #[command(flatten)]
    output: OutputArgs,
}

/// Runs the command.
///
/// # Errors
/// Faults of the profile or values.
pub fn run(command: ImagesCommand, global: &Global) -> Result<(), Failure> {
    let ImagesCommand::List(ListArgs { bundle, output }) = command;
    let (profile, values) = bundle.resolve(global, Recorded::default(), &bundle.default_image()?)?;
    let rendered = bundle.render(global, &profile, &values)?;
    let images = images(&rendered, family::requirements(&global.platform.families(), &rendered).pods);
    match output.output {
        Output::Json => report::print_json(&images),
        Output::Text => report::print(&images.iter().map(|image| image.image.as_str()).collect::<Vec<_>>().join("\n")),
    }
}
