//! One image for several architectures. IO: a build on the daemon of each in turn, and the registry.

use bko_apps_core::api::{BuildFailure, BuildPhase};
use bko_apps_core::job::Report;
use bko_base::printable;
use bko_registry::{Descriptor, IMAGE_INDEX, Manifest};
use serde_json::Value;

use crate::farm::Farm;
use crate::recipe::Recipe;
use crate::registry;

const DOCKER_IMAGE: &str = "application/vnd.docker.distribution.manifest.v2+json";
const DOCKER_INDEX: &str = "application/vnd.docker.distribution.manifest.list.v2+json";

/// Builds for each architecture of the order, and returns the digest of the index.
pub(crate) async fn build(
    farm: &mut Farm<'_>,
    recipe: &mut Recipe,
    report: &mut Report,
) -> Result<String, BuildFailure> {
    let (order, mut entries) = (farm.order, Vec::<Descriptor>::new());
    for (at, arch) in order.settings.arch.iter().enumerate() {
        farm.turn_to(arch)?;
        farm.log.phase = BuildPhase::Building;
        farm.log.say(&format!("for {arch}, {} of {} architectures", at + 1, order.settings.arch.len()));
        let built = image(farm, recipe, report).await;
        let entry = built.map_err(|failed| explain(failed, arch, &order.settings.arch[..at]))?;
        let made = architecture(&entry);
        if made != arch.as_str() {
            farm.log.say(&format!(
                "warning: the build for {arch} produced an image for {}, which happens with a \
                     single-architecture base image or with FROM --platform; fix that, or exclude {arch} with \
                     build.arch",
                printable::line(made, 32)
            ));
        }
        if entries.iter().all(|earlier| architecture(earlier) != made) {
            entries.push(entry);
        }
    }
    registry::put(farm, &index(entries)).await
}

/// Builds on the present daemon. The entry has the platform that the image itself names.
async fn image(farm: &mut Farm<'_>, recipe: &mut Recipe, report: &mut Report) -> Result<Descriptor, BuildFailure> {
    let digest = recipe.build(farm, report).await?;
    let name = registry::pinned(farm, &digest);
    let (manifest, config) = registry::image(farm, &name).await?;
    let field = |name: &str| Some((name.to_owned(), config.get(name)?.clone()));
    let platform = Value::Object(["architecture", "os", "variant"].into_iter().filter_map(field).collect());
    Ok(Descriptor { platform: Some(platform), ..manifest })
}

fn architecture(entry: &Descriptor) -> &str {
    entry.platform.as_ref().and_then(|platform| platform["architecture"].as_str()).unwrap_or_default()
}

/// Some registries take no index of another family than its images.
fn index(manifests: Vec<Descriptor>) -> Manifest {
    let kind = if manifests.iter().all(|entry| entry.media_type == DOCKER_IMAGE) { DOCKER_INDEX } else { IMAGE_INDEX };
    Manifest { media_type: Some(kind.into()), manifests, ..Manifest::default() }
}

/// What fails only after others were built is most likely a matter of the architecture.
fn explain(failed: BuildFailure, arch: &str, built: &[String]) -> BuildFailure {
    let cure = format!(", which `build.arch: [{}]` excludes", built.join(", "));
    let cause = format!("for {arch}{}: {}", if built.is_empty() { "" } else { cure.as_str() }, failed.cause);
    BuildFailure { cause, ..failed }
}

#[cfg(test)]
mod tests {
    use bko_registry::IMAGE_MANIFEST;

    use super::*;
    use crate::report::failure;

    #[test]
    fn an_index_is_of_the_family_of_its_images() {
        for (kind, want) in [(DOCKER_IMAGE, DOCKER_INDEX), (IMAGE_MANIFEST, IMAGE_INDEX)] {
            let made = index(vec![Descriptor::of(DOCKER_IMAGE, b"a"), Descriptor::of(kind, b"b")]);
            assert_eq!(made.media_type.as_deref(), Some(want));
        }
    }

    #[test]
    fn a_failure_names_its_architecture_and_how_to_do_without_a_later_one() {
        let cause = |built: &[String]| explain(failure("BuildFailed", "no"), "arm64", built).cause;
        assert_eq!(cause(&[]), "for arm64: no");
        assert_eq!(cause(&["amd64".into()]), "for arm64, which `build.arch: [amd64]` excludes: no");
    }
}
