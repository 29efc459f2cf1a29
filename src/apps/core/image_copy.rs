//! The copies of a stack's images that backups keep in the project's repository of the bundled registry.
//!
//! In: a release. Out: the images to copy, and the references of their copies. IO: none.
//!
//! A copy has the digest of its original. So the registry's collection, which ignores hosts, keeps it for as long as a
//! release names that digest.

use crate::api::{Image, ReleaseSpec};
use crate::config::REGISTRY;
use crate::project;

/// An image of another registry.
pub struct Original<'a> {
    /// The image, by digest.
    pub image: &'a Image,
    /// The Secret that pulls it.
    pub pull_secret: Option<&'a String>,
}

/// The digest of a reference, such as `sha256:1a2b…`.
pub fn digest(reference: &str) -> Option<&str> {
    reference.split_once('@').map(|(_, digest)| digest)
}

/// Whether a reference names the bundled registry.
pub fn is_bundled(reference: &str) -> bool {
    reference.split_once('/').is_some_and(|(host, _)| host == REGISTRY)
}

/// Whether any process of a release has an image of its own.
pub fn has_process_images(release: &ReleaseSpec) -> bool {
    release.resolved.values().any(|resolved| resolved.pinned.is_some())
}

/// The images of a stack that other registries hold, each once. Any other release has none.
pub fn originals(release: &ReleaseSpec) -> Vec<Original<'_>> {
    let pinned = release.resolved.values().filter_map(|resolved| resolved.pinned.as_ref());
    let of_processes = pinned.map(|one| Original { image: &one.image, pull_secret: one.pull_secret.as_ref() });
    let own = Original { image: release.app_image(), pull_secret: release.pull_secret.as_ref() };
    let mut all: Vec<Original<'_>> = Vec::new();
    for original in of_processes.chain(has_process_images(release).then_some(own)) {
        let reference = &original.image.reference;
        if !is_bundled(reference) && all.iter().all(|known| known.image.reference != *reference) {
            all.push(original);
        }
    }
    all
}

/// The reference of the copy that the project with this id has of an image.
pub(crate) fn reference(id: &str, original: &str) -> Option<String> {
    Some(format!("{REGISTRY}/{}@{}", project::repository_path(id), digest(original)?))
}

/// Makes a release pull `copy` wherever it names `original`.
#[expect(clippy::disallowed_fields, reason = "every image of the release is replaced")]
pub(crate) fn substitute(release: &mut ReleaseSpec, original: &str, copy: &str) {
    let pinned = release.resolved.values_mut().filter_map(|resolved| resolved.pinned.as_mut());
    for image in pinned.map(|pinned| &mut pinned.image).chain([&mut release.image]) {
        if image.reference == original {
            copy.clone_into(&mut image.reference);
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn stack(images: &[(&str, &str)]) -> ReleaseSpec {
        let mut release = ReleaseSpec::default();
        substitute(&mut release, "", "hub.example/web@sha256:1");
        for (name, reference) in images {
            let resolved = json!({"pinned": {"image": {"reference": reference}, "pullSecret": name}});
            release.resolved.insert((*name).into(), bko_base::json::from_value(&resolved).unwrap());
        }
        release
    }

    fn listed(release: &ReleaseSpec) -> Vec<(&str, Option<&str>)> {
        let all = originals(release).into_iter();
        all.map(|one| (one.image.reference.as_str(), one.pull_secret.map(String::as_str))).collect()
    }

    #[test]
    fn only_the_foreign_images_of_a_stack_are_copied_and_each_once() {
        assert!(listed(&stack(&[])).is_empty());
        let (db, own) = ("hub.example/db@sha256:2", format!("{REGISTRY}/farm/team/base@sha256:3"));
        let release = stack(&[("db", db), ("replica", db), ("tool", &own)]);
        assert_eq!(listed(&release), [(db, Some("db")), ("hub.example/web@sha256:1", None)]);
    }

    #[test]
    fn a_copy_replaces_its_original_everywhere_and_keeps_the_digest() {
        let (web, db) = ("hub.example/web@sha256:1", "hub.example/db@sha256:2");
        let (mut release, copy) = (stack(&[("web", web), ("db", db)]), reference("id", web).unwrap());
        substitute(&mut release, web, &copy);
        assert_eq!((digest(&copy), is_bundled(&copy)), (Some("sha256:1"), true));
        assert_eq!([&release.app_image().reference, &release.image_of("web").reference], [&copy, &copy]);
        assert_eq!(listed(&release), [(db, Some("db"))]);
    }
}
