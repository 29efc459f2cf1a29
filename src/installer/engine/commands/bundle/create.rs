//! `bko-install bundle create`.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use bko_base::arch::Arch;
use bko_base::error::usage;
use bko_core::profile::{REPOSITORY, Values};
use bko_registry::Reference;
use clap::Args;

use super::{Summary, registry};
use crate::airgap::{self, Draft, canonical};
use crate::cli::bundle::{BundleArgs, Recorded, warn};
use crate::cli::exit::{Code, Failure};
use crate::cli::push::{self, PushArgs};
use crate::cli::{Global, OutputArgs, block_on, report};
use crate::commands::images::{self, ListedImage};
use crate::image::{self, Platform};

#[derive(Debug, Args)]
#[command(mut_args(crate::cli::bundle::without_record))]
pub(in crate::commands) struct CreateArgs {
    /// File to write. Until it is complete, it is called FILE.partial
    file: PathBuf,
    #[command(flatten)]
    installation: BundleArgs,
    /// Architectures of the nodes: amd64, arm64 or both [default: those of --executable, else this machine's]
    #[arg(long, value_name = "ARCH", value_delimiter = ',')]
    arch: Vec<Arch>,
    /// Add another image, such as the base image of a Dockerfile; may be repeated
    #[arg(long, value_name = "REF", value_parser = canonical)]
    add_image: Vec<Reference>,
    /// Leave out an image that `images list` prints, or with a final `*` all that begin so; may be repeated
    #[arg(long, value_name = "REF")]
    skip_image: Vec<String>,
    /// Download all images from this mirror instead of their own registries; they keep their names
    #[arg(long, value_name = "HOST[/PREFIX]", value_parser = registry)]
    from_registry: Option<String>,
    #[command(flatten)]
    access: PushArgs,
    #[command(flatten)]
    output: OutputArgs,
}

pub(super) fn run(args: &CreateArgs, global: &Global) -> Result<(), Failure> {
    let folder = folder_of(&args.file)?;
    let (values, listed) = list(&args.installation, global)?;
    let architectures = args.architectures()?;
    let (wanted, skipped) = args.choose(&listed)?;
    let mut draft = Draft::new(args.access.client(push::settings(&values))?, architectures.clone(), skipped);
    if listed.iter().any(|image| image.is_own) {
        draft.add_own(&args.platforms(&architectures)?, folder)?;
    }
    let progress = |image: &str, step: &str| report::message(global, &format!("image {image}: {step}"));
    let (digest, size) = block_on(async {
        for (name, is_added) in wanted {
            let from = match &args.from_registry {
                Some(registry) => canonical(&images::mirrored(&name.to_string(), registry))?,
                None => name.clone(),
            };
            draft.add(name, &from, is_added).await?;
        }
        airgap::write(&draft, &args.file, &progress).await
    })?;
    Summary::new(&args.file, &draft.contents, digest, size).print(args.output, global)
}

/// The folder of the file to write. The finished bundle is renamed into place, which would replace a device or a pipe.
fn folder_of(file: &Path) -> Result<&Path, Failure> {
    let folder = file.parent().filter(|folder| !folder.as_os_str().is_empty()).unwrap_or(Path::new("."));
    if file == Path::new("-") || !folder.is_dir() || file.metadata().is_ok_and(|existing| !existing.is_file()) {
        let error = format!("cannot write a bundle to \"{}\"", file.display());
        return Err(usage(error).hint("name a regular file in a folder that exists"));
    }
    if !airgap::may_replace(file) {
        let error = format!("\"{}\" exists and is not a bundle", file.display());
        return Err(usage(error).hint("name another file, or delete this one"));
    }
    Ok(folder)
}

/// The images under their makers' names, even if the values already name the registry behind the air gap.
fn list(installation: &BundleArgs, global: &Global) -> Result<(Values, Vec<ListedImage>), Failure> {
    let mut args = installation.clone();
    args.set_string.extend(["images.registry=".to_owned(), format!("{REPOSITORY}=")]);
    let (profile, values) = args.resolve(global, Recorded::default(), &args.default_image()?)?;
    let rendered = args.render(global, &profile, &values)?;
    warn(global, &rendered.own_images.warnings);
    let listed = images::all(args.bundle(global)?, &values, &rendered);
    Ok((values, listed))
}

impl CreateArgs {
    fn architectures(&self) -> Result<Vec<Arch>, Failure> {
        let mut all = BTreeSet::from_iter(self.arch.iter().copied());
        if all.is_empty() {
            all.extend(self.installation.executables.open()?.named().iter().map(|platform| platform.arch));
        }
        if all.is_empty() {
            let unknown = || usage("no images exist for this machine's architecture").hint("name one with --arch");
            all.insert(image::native_arch().ok_or_else(unknown)?);
        }
        Ok(all.into_iter().collect())
    }

    /// An executable for each architecture: one that is named, or else the running one.
    fn platforms(&self, architectures: &[Arch]) -> Result<Vec<Platform>, Failure> {
        let mut available = self.installation.executables.open()?.named().to_vec();
        available.extend(image::own_platform().ok());
        let platform = |arch: &Arch| {
            available.iter().find(|platform| platform.arch == *arch).cloned().ok_or_else(|| {
                usage(format!("the platform's own image needs an executable for {arch}"))
                    .hint(format!("name this release's Linux archive for {arch} with `--executable ARCHIVE`"))
            })
        };
        architectures.iter().map(platform).collect()
    }

    /// The images to download, each with whether `--add-image` names it, and those that are left out.
    fn choose(&self, listed: &[ListedImage]) -> Result<(BTreeMap<Reference, bool>, Vec<Reference>), Failure> {
        let mut names = BTreeSet::new();
        for image in listed.iter().filter(|image| !image.is_own) {
            names.insert(canonical(&image.reference).map_err(|error| Failure::new(Code::Usage, error))?);
        }
        if let Some(pattern) = self.skip_image.iter().find(|pattern| !names.iter().any(|name| matches(pattern, name))) {
            let error = format!("--skip-image \"{pattern}\" matches no third-party image of these values");
            return Err(usage(error).hint("`bko-install images list` prints the images"));
        }
        let is_skipped = |name: &Reference| {
            !self.add_image.contains(name) && self.skip_image.iter().any(|pattern| matches(pattern, name))
        };
        let (skipped, kept): (Vec<Reference>, Vec<Reference>) = names.into_iter().partition(is_skipped);
        let mut wanted = BTreeMap::from_iter(kept.into_iter().map(|name| (name, false)));
        wanted.extend(self.add_image.iter().map(|name| (name.clone(), true)));
        Ok((wanted, skipped))
    }
}

fn matches(pattern: &str, name: &Reference) -> bool {
    match pattern.strip_suffix('*') {
        Some(prefix) => name.to_string().starts_with(prefix),
        None => canonical(pattern).is_ok_and(|pattern| pattern == *name),
    }
}
