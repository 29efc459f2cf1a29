//! The flags of `init`, `plan` and `check` that bring the image along.

pub(super) mod bundled;

use bko_base::error::usage;
use bko_core::profile::{ARCHITECTURES, IMAGE, MAKE_PULL_SECRET, REPOSITORY, Source, Values};
use bko_registry::Repository;
use clap::Args;
use serde_json::Value;

use super::bundle::Wanted;
use super::pull_secret;
use crate::cli::bundle::BundleArgs;
use crate::cli::exit::{Code, Failure};
use crate::cli::push::{self, PushArgs};
use crate::cluster::Cluster;
use crate::image;
use crate::install::image::ImageOrigin;

/// How the image of our own pods gets to the nodes.
#[derive(Clone, Debug, Default, Args)]
#[group(id = "OwnImage")]
pub struct ImageArgs {
    /// Let `init` push this executable's image there with Docker's credentials, and install it by its digest; later runs remember it
    #[arg(long, value_name = "REPOSITORY", value_parser = repository, conflicts_with = "image")]
    push_image: Option<Repository>,
    /// Let `init` copy Docker's login for the image's registry into pull Secrets; later runs keep them
    #[arg(long)]
    make_pull_secret: bool,
    #[command(flatten)]
    registry: PushArgs,
    #[command(flatten)]
    air_gap: bundled::AirGapArgs,
}

fn repository(text: &str) -> Result<Repository, String> {
    let reference = push::destination(text)?;
    match reference.tag {
        Some(_) => Err(format!("omit the tag, since each image gets its own tag: {}", reference.repository)),
        None => Ok(reference.repository),
    }
}

impl ImageArgs {
    /// The bundle's options, and the values that these flags stand for.
    pub fn beside(&self, bundle: &BundleArgs) -> BundleArgs {
        let mut bundle = bundle.clone();
        // These flags win over both kinds of argument, and `--set-string` is read after `--set`.
        let last = if bundle.set_string.is_empty() { &mut bundle.set } else { &mut bundle.set_string };
        if let Some(repository) = &self.push_image {
            last.extend([format!("{REPOSITORY}={repository}"), format!("{IMAGE}=")]);
        }
        last.extend(self.make_pull_secret.then(|| format!("{MAKE_PULL_SECRET}=true")));
        bundle
    }

    /// Adds the pull Secrets to what is wanted, and says where its image comes from.
    pub(super) async fn complete(
        &self,
        cluster: &Cluster,
        bundle: &BundleArgs,
        wanted: &mut Wanted,
    ) -> Result<ImageOrigin, Failure> {
        if wanted.values.makes_pull_secret() {
            pull_secret::add(cluster, wanted, &self.registry.credentials(), self.make_pull_secret).await?;
        }
        let origin = match (wanted.values.repository(), wanted.values.image_source()) {
            (Some(repository), _) => ImageOrigin::Pushed {
                client: self.registry.client(push::settings(&wanted.values))?,
                repository: repository.parse().map_err(|error| Failure::new(Code::Usage, error))?,
                always: self.push_image.is_some(),
            },
            (None, Some(Source::Recorded)) => ImageOrigin::Remembered,
            _ if wanted.settings.image.starts_with(image::DEFAULT_REPOSITORY) && is_own(&wanted.values) => {
                ImageOrigin::Executable
            }
            _ => ImageOrigin::Named,
        };
        if matches!(origin, ImageOrigin::Pushed { .. }) {
            refuse_other_architectures(&wanted.values, bundle)?;
        }
        // The name of the executable's own image tells its executable.
        let checksum = || Ok::<_, Failure>(hex::encode(image::checksum(&image::running_executable()?)?));
        wanted.settings.executable = if is_own(&wanted.values) { None } else { Some(checksum()?) };
        Ok(origin)
    }
}

/// Pods that may run on an architecture which the pushed image lacks would crash there.
fn refuse_other_architectures(values: &Values, bundle: &BundleArgs) -> Result<(), Failure> {
    let own = Vec::from_iter(bundle.executables.open()?.platforms()?.iter().map(|platform| platform.arch.as_str()));
    let mut all = values.get(ARCHITECTURES).and_then(Value::as_array).into_iter().flatten().filter_map(Value::as_str);
    let Some(other) = all.find(|architecture| !own.contains(architecture)) else { return Ok(()) };
    let image = if bundle.executables.is_given() { "the image of --executable" } else { "this executable's image" };
    let error = format!("value \"{ARCHITECTURES}\" has {other}, but {image} is for {} only", own.join(" and "));
    let hint =
        format!("use `--unset {ARCHITECTURES}`, or name an archive for each of them with `--executable ARCHIVE`");
    Err(usage(error).hint(hint))
}

fn is_own(values: &Values) -> bool {
    values.image_source() == Some(&Source::Executable)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_flags_are_read_after_set_string() {
        let (off, on) = (format!("{MAKE_PULL_SECRET}=false"), format!("{MAKE_PULL_SECRET}=true"));
        let flags = ImageArgs { make_pull_secret: true, ..ImageArgs::default() };
        let asked = flags.beside(&BundleArgs { set_string: vec![off.clone()], ..BundleArgs::default() });
        assert_eq!(asked.set_string, [off, on]);
    }
}
