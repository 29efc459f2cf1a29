//! Copies a bundle's images to a registry. What the registry has is not sent again, so an interrupted copy resumes.
//! IO: the bundle's file, and the registry.

use std::collections::BTreeMap;

use bko_base::error::{Failure, usage};
use bko_base::value::syntax::relocated;
use bko_registry::{Client, Reference};
use futures::future::try_join_all;

use super::layout::blob_path;
use super::{Archive, Image, Part, Progress, registry_failure};

/// Each image with the repository and the tag that it gets in a registry.
///
/// # Errors
/// Two different images would get one name, since the name leaves out their own registries.
pub(crate) fn destinations<'a>(archive: &'a Archive, registry: &str) -> Result<Vec<(Reference, &'a Image)>, Failure> {
    let mut all: BTreeMap<Reference, &Image> = BTreeMap::new();
    for image in archive.images() {
        let copy: Reference = relocated(&image.name.to_string(), registry).parse()?;
        let copy = copy.repository.tagged(&image.tag())?;
        if let Some(other) = all.insert(copy.clone(), image)
            && other.root.digest != image.root.digest
        {
            let error = format!("images \"{}\" and \"{}\" would both become \"{copy}\"", other.name, image.name);
            return Err(usage(error).hint("create the bundle with only one of them, or name one by its digest"));
        }
    }
    Ok(all.into_iter().collect())
}

/// Pushes every image. A tag is written last, so it never names an incomplete image.
pub(crate) async fn push(
    archive: &Archive,
    client: &Client,
    registry: &str,
    progress: Progress<'_>,
) -> Result<(), Failure> {
    let client = client.writer();
    for (to, image) in destinations(archive, registry)? {
        let found = client.find(&to).await.map_err(|error| failure(&to, error))?;
        if found.as_ref() != Some(&image.root.digest) {
            progress(&to.to_string(), "pushing it");
            push_image(archive, &client, &to, image).await?;
        }
    }
    Ok(())
}

async fn push_image(archive: &Archive, client: &Client, to: &Reference, image: &Image) -> Result<(), Failure> {
    let (manifests, blobs): (Vec<Part>, Vec<Part>) = archive.parts(image)?.into_iter().partition(|it| it.is_manifest);
    let mut uploads = Vec::new();
    for Part { descriptor, .. } in &blobs {
        let offset = archive.layout().extent(&blob_path(&descriptor.digest))?.offset;
        uploads.push(client.put_blob_from(&to.repository, descriptor, archive.path(), offset));
    }
    // The client limits how many of them run at once.
    try_join_all(uploads).await.map_err(|error| failure(to, error))?;
    for Part { descriptor, .. } in &manifests {
        let bytes = archive.layout().document(&blob_path(&descriptor.digest))?;
        let tag = to.tag.as_deref().filter(|_| descriptor.digest == image.root.digest);
        let stored = client.put_manifest(&to.repository, tag, &descriptor.media_type, bytes.into()).await;
        stored.map_err(|error| failure(to, error))?;
    }
    Ok(())
}

fn failure(to: &Reference, error: bko_registry::Error) -> Failure {
    registry_failure(format!("cannot push image \"{to}\""), to.repository.host(), error)
}
