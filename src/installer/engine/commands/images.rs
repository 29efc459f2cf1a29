//! `bko-install images`.

use bko_base::value::syntax::relocated;
use bko_core::bundle::Bundle;
use bko_core::family;
use bko_core::manifest::Rendered;
use bko_core::preflight::images::{self, Image};
use bko_core::profile::{IMAGE, Source, Values};
use clap::{Args, Subcommand};

use crate::cli::bundle::{BundleArgs, Recorded, warn};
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
    warn(global, &rendered.own_images.warnings);
    let pods = family::requirements(&global.platform.families(), &rendered).pods;
    let listed = images::all(bundle.bundle(global)?, &values, &rendered, pods);
    match output.output {
        Output::Json => report::print_json(&listed),
        Output::Text => report::print(&listed.iter().map(|image| image.image.as_str()).collect::<Vec<_>>().join("\n")),
    }
}

/// An image that an installation can use.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ListedImage {
    /// As pods name it with the given values, so in `images.registry` if that is set.
    pub(crate) reference: String,
    /// Whether it is the image that this executable creates of itself. One that `--image` names is not.
    pub(crate) is_own: bool,
    /// The objects and features that use it.
    pub(crate) used_by: Vec<String>,
}

/// Every image that an installation can use, each once, sorted by reference.
pub(crate) fn all(bundle: &Bundle, values: &Values, rendered: &Rendered) -> Vec<ListedImage> {
    let own = values.get(IMAGE).filter(|_| values.image_source() == Some(&Source::Executable));
    let own = own.and_then(serde_json::Value::as_str);
    let listed =
        |Image { image, of }| ListedImage { is_own: own == Some(image.as_str()), reference: image, used_by: of };
    images::all(bundle, values, rendered, Vec::new()).into_iter().map(listed).collect()
}

/// The name that `images.registry` gives an image.
pub(crate) fn mirrored(reference: &str, registry: &str) -> String {
    relocated(reference, registry)
}
