//! The images of instances: one that Incus has, or one that is made from BuildKit's OCI image.

use std::path::Path;

use serde::Deserialize;
use serde_json::json;

use super::api::{Api, Config};
use super::error::IncusError;
use super::owner::{Owner, STATE};
use crate::fetch::{self, Progress, Source};

/// The property that names the OCI image, with its digest.
const SOURCE: &str = "user.bko.source";

#[derive(Debug, Deserialize)]
struct Image {
    fingerprint: String,
    #[serde(rename = "type")]
    kind: String,
    aliases: Option<Vec<Alias>>,
    properties: Option<Config>,
}

#[derive(Debug, Deserialize)]
struct Alias {
    name: String,
}

async fn all(api: &Api) -> Result<Vec<Image>, IncusError> {
    Ok(api.get("/images?recursion=1").await?)
}

/// The fingerprint of the image that a flag names.
pub(super) async fn named(api: &Api, flag: &str, name: &str, kind: &str) -> Result<String, IncusError> {
    let hint =
        "`incus image list` shows the images of the project \"default\"; use the alias or fingerprint of one of them";
    pick(&all(api).await?, name, kind).map_err(|why| IncusError::lacks(format!("{flag}: {why}"), hint))
}

fn pick(images: &[Image], name: &str, kind: &str) -> Result<String, String> {
    let by_alias = images.iter().find(|image| image.aliases.iter().flatten().any(|alias| alias.name == name));
    let mut by_prefix = images.iter().filter(|image| !name.is_empty() && image.fingerprint.starts_with(name));
    match by_alias.or_else(|| by_prefix.next().filter(|_| by_prefix.next().is_none())) {
        Some(image) if image.kind == kind => Ok(image.fingerprint.clone()),
        Some(image) => Err(format!("\"{name}\" is an image for a {}, expected an image for a {kind}", image.kind)),
        None => Err(format!("Incus has no image \"{name}\"")),
    }
}

/// The fingerprint of this farm's image of `source`, which is made unless Incus has it. Its earlier ones are deleted.
/// `bin` is where programs would be fetched to.
pub(super) async fn made(
    api: &Api,
    owner: &Owner,
    source: &Source,
    bin: &Path,
    progress: Progress<'_>,
) -> Result<String, IncusError> {
    let ours = async |digest: Option<String>| {
        let wanted = digest.map(|digest| format!("{} {digest}", source.name()));
        let mut images = all(api).await?;
        images.retain(|image| image.properties.as_ref().is_some_and(|properties| owner.has(properties)));
        let is_wanted = |image: &Image| image.properties.as_ref().and_then(|all| all.get(SOURCE)) == wanted.as_ref();
        Ok::<(Vec<_>, Vec<_>), IncusError>(images.into_iter().partition(is_wanted))
    };
    let (mut wanted, mut earlier) = ours(fetch::pinned(source, bin)).await?;
    if wanted.is_empty() {
        let archive = bin.with_file_name("incus-image.tar");
        let (target, state, name) = (archive.clone(), owner.state.clone(), source.name());
        let pack = move |layers: &[_], digest: &str| {
            let properties = json!({"description": name, STATE: state, SOURCE: format!("{name} {digest}")});
            let metadata =
                json!({"architecture": std::env::consts::ARCH, "creation_date": 1, "properties": properties});
            fetch::rootfs::pack(layers, &metadata.to_string(), &target, &name)
        };
        let digest = Some(fetch::pull(source, bin, progress, pack).await?);
        let file = tokio::fs::File::open(&archive).await.map_err(IncusError::file(&archive))?;
        let _ = std::fs::remove_file(&archive);
        if ours(digest.clone()).await?.0.is_empty() {
            api.import(file).await?;
        }
        (wanted, earlier) = ours(digest).await?;
    }
    for image in earlier {
        api.delete(&format!("/images/{}", image.fingerprint)).await?;
    }
    let lost = || IncusError::lacks("Incus cannot find the image that it has just imported", "run `up` again");
    wanted.pop().map(|image| image.fingerprint).ok_or_else(lost)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_image_is_named_by_an_alias_or_by_a_prefix_that_only_it_has() {
        let images: Vec<Image> = bko_base::json::from_value(&json!([
            {"fingerprint": "ab1", "type": "container", "aliases": null},
            {"fingerprint": "ab2", "type": "container", "aliases": [{"name": "debian/12"}]},
            {"fingerprint": "cd3", "type": "virtual-machine", "aliases": []},
        ]))
        .unwrap();
        let pick = |name| pick(&images, name, "container");
        assert_eq!([pick("debian/12"), pick("ab1")], [Ok("ab2".to_owned()), Ok("ab1".to_owned())]);
        assert!(["ab", "", "debian"].into_iter().all(|name| pick(name).unwrap_err().contains("has no image")));
        assert!(pick("cd").unwrap_err().contains("is an image for a virtual-machine"));
    }
}
