//! The decision what a collection keeps. Pure.
//!
//! In: what the cluster names, what the volume holds, and the time. Out: what may go.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, SystemTime};

use bko_apps_core::project::repository_path;

use super::named::Named;

pub(super) const HOUR: Duration = Duration::from_secs(3600);
/// An archive is uploaded before an App names it.
pub(super) const NEW_SOURCE: Duration = HOUR.saturating_mul(24);
/// A destroyed project keeps its data so long.
pub(super) const GRACE: Duration = HOUR.saturating_mul(7 * 24);

/// Distribution's storage. Digests are in hex.
#[derive(Debug, Default)]
pub struct Images {
    /// Every repository, whether or not it belongs to a project.
    pub repositories: Vec<Repository>,
    /// What each manifest names: an index its children, an image its configuration and layers.
    pub references: BTreeMap<String, Vec<String>>,
    /// Manifests, configurations and layers, by digest.
    pub blobs: BTreeMap<String, Stored>,
}

/// One repository of images.
#[derive(Debug)]
pub struct Repository {
    /// Its name in a reference, without the host.
    pub path: String,
    /// The digests of its manifests.
    pub revisions: BTreeSet<String>,
    /// Tags, and their revisions.
    pub tags: BTreeMap<String, String>,
    /// Its last push, or when a collection last found its App.
    pub changed: SystemTime,
}

/// A blob or an archive.
#[derive(Clone, Copy, Debug)]
pub struct Stored {
    /// In bytes.
    pub size: u64,
    /// When it was last written.
    pub changed: SystemTime,
}

/// The archives of a project.
#[derive(Debug)]
pub struct Sources {
    /// The project's id.
    pub id: String,
    /// By SHA-256.
    pub archives: BTreeMap<String, Stored>,
    /// Its last upload, or when a collection last found its App.
    pub changed: SystemTime,
}

/// What goes from one repository.
#[derive(Debug, PartialEq)]
pub struct Unkept<'a> {
    /// The repository.
    pub path: &'a str,
    /// The digests of the manifests that nothing names.
    pub revisions: Vec<&'a str>,
    /// The tags of those manifests.
    pub tags: Vec<&'a str>,
    /// Nothing stays, and the project is gone.
    pub whole: bool,
}

/// A time in the future is young.
pub(super) fn is_older(changed: SystemTime, age: Duration, now: SystemTime) -> bool {
    now.duration_since(changed).is_ok_and(|passed| passed > age)
}

/// These manifests, and all that they name at any depth.
pub(super) fn with_children<'a>(images: &'a Images, mut pending: Vec<&'a String>) -> BTreeSet<&'a String> {
    let mut found = BTreeSet::new();
    while let Some(digest) = pending.pop() {
        if found.insert(digest) {
            pending.extend(images.references.get(digest).into_iter().flatten());
        }
    }
    found
}

/// All parts of the images that the cluster names.
pub(super) fn in_use<'a>(named: &'a Named, images: &'a Images) -> BTreeSet<&'a String> {
    let mut roots: Vec<&String> = named.digests.iter().collect();
    for Repository { path, tags, .. } in &images.repositories {
        let in_use = tags.iter().filter(|(tag, _)| named.tags.contains(&format!("{path}:{tag}")));
        roots.extend(in_use.map(|(_, revision)| revision));
    }
    with_children(images, roots)
}

/// The manifests and tags that may go. Only repositories of projects lose any.
pub fn unkept_images<'a>(named: &Named, images: &'a Images, now: SystemTime) -> Vec<Unkept<'a>> {
    let kept = in_use(named, images);
    let prefix = repository_path("");
    let unkept = |repository: &'a Repository| {
        let id = repository.path.strip_prefix(&prefix)?;
        let destroyed = !named.projects.contains(id);
        if named.building.contains(id) || destroyed && !is_older(repository.changed, GRACE, now) {
            return None;
        }
        let revisions = repository.revisions.iter().filter(|revision| !kept.contains(revision));
        let revisions: Vec<_> = revisions.map(String::as_str).collect();
        let tags = repository.tags.iter().filter(|(_, revision)| !kept.contains(revision));
        let tags: Vec<_> = tags.map(|(tag, _)| tag.as_str()).collect();
        let whole = destroyed && revisions.len() == repository.revisions.len();
        (whole || !revisions.is_empty()).then_some(Unkept { path: &repository.path, revisions, tags, whole })
    };
    images.repositories.iter().filter_map(unkept).collect()
}

/// Whether a push or a collection that was cut has left blobs that no manifest names.
pub(super) fn has_loose_blobs(images: &Images, now: SystemTime) -> bool {
    let held: BTreeSet<_> = images.references.keys().chain(images.references.values().flatten()).collect();
    images.blobs.iter().any(|(digest, blob)| !held.contains(digest) && is_older(blob.changed, HOUR, now))
}

/// The bytes of the images under `farm/`, which are deleted only by name.
pub(super) fn farm_bytes(images: &Images) -> u64 {
    let repositories = images.repositories.iter().filter(|repository| repository.path.starts_with("farm/"));
    let manifests = repositories.flat_map(|repository| &repository.revisions);
    let parts: BTreeSet<_> = manifests.filter_map(|digest| images.references.get(digest)).flatten().collect();
    parts.into_iter().filter_map(|digest| images.blobs.get(digest)).map(|blob| blob.size).sum()
}

/// The archives of a project that may go.
pub fn unkept_sources<'a>(named: &Named, sources: &'a Sources, now: SystemTime) -> Vec<&'a str> {
    if !named.projects.contains(&sources.id) && !is_older(sources.changed, GRACE, now) {
        return Vec::new();
    }
    let old = sources.archives.iter().filter(|(_, archive)| is_older(archive.changed, NEW_SOURCE, now));
    old.map(|(hash, _)| hash.as_str()).filter(|hash| !named.sources.contains(*hash)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ago(hours: u32) -> SystemTime {
        SystemTime::UNIX_EPOCH + HOUR * (1000 - hours)
    }

    fn set(names: &[&str]) -> BTreeSet<String> {
        names.iter().map(ToString::to_string).collect()
    }

    /// Each revision has a tag, `t` and its name.
    fn holding(path: String, revisions: &[&str], hours: u32) -> Images {
        let tags = revisions.iter().map(|revision| (format!("t{revision}"), revision.to_string())).collect();
        let repository = Repository { path, revisions: set(revisions), tags, changed: ago(hours) };
        Images { repositories: vec![repository], ..Images::default() }
    }

    fn naming(projects: &[&str], digests: &[&str]) -> Named {
        let mut named = Named::default();
        (named.projects, named.digests) = (set(projects), set(digests));
        named
    }

    #[test]
    fn named_digests_and_tags_stay_with_their_children_at_any_depth() {
        let path = repository_path("p");
        let mut images = holding(path.clone(), &["index", "inner", "leaf", "tagged", "old", "oldleaf"], 0);
        for (parent, child) in [("index", "inner"), ("inner", "leaf"), ("old", "leaf"), ("old", "oldleaf")] {
            images.references.entry(parent.into()).or_default().push(child.into());
        }
        let mut named = naming(&["p"], &["index"]);
        named.tags.insert(format!("{path}:ttagged"));
        let unkept =
            Unkept { path: &path, revisions: vec!["old", "oldleaf"], tags: vec!["told", "toldleaf"], whole: false };
        assert_eq!(unkept_images(&named, &images, ago(0)), [unkept]);
    }

    #[test]
    fn a_release_with_several_builds_keeps_each_image_and_no_other() {
        let path = repository_path("p");
        let built =
            |digest: &str| serde_json::json!({"pinned": {"image": {"reference": format!("r/{path}@sha256:{digest}")}}});
        let (mut named, mut release) = (naming(&["p"], &[]), bko_apps_core::api::Release::default());
        let processes = serde_json::json!({"api": {"build": {"context": "api"}}, "web": {"build": {"context": "web"}}});
        let resolved = serde_json::json!({"api": built("a"), "web": built("b")});
        release.spec.processes = bko_base::json::from_value(&processes).unwrap();
        release.spec.resolved = bko_base::json::from_value(&resolved).unwrap();
        named.release(&release);
        let images = holding(path.clone(), &["a", "b", "old"], 900);
        let unkept = Unkept { path: &path, revisions: vec!["old"], tags: vec!["told"], whole: false };
        assert_eq!(unkept_images(&named, &images, ago(0)), [unkept]);
    }

    #[test]
    fn a_project_that_builds_and_the_farm_lose_nothing() {
        let mut named = naming(&["p"], &[]);
        named.building = set(&["p"]);
        for path in [repository_path("p"), "farm/team/base".into()] {
            assert_eq!(unkept_images(&named, &holding(path, &["a"], 900), ago(0)), []);
        }
    }

    #[test]
    fn a_destroyed_project_keeps_its_images_for_a_week_and_those_in_use_for_longer() {
        let gone = |digests: &[&str], hours| {
            let images = holding(repository_path("p"), &["a", "b"], hours);
            let unkept = unkept_images(&naming(&[], digests), &images, ago(0));
            unkept.first().map(|unkept| (unkept.revisions.join(" "), unkept.whole))
        };
        assert_eq!(gone(&[], 167), None);
        assert_eq!(gone(&[], 169), Some(("a b".into(), true)));
        assert_eq!(gone(&["a"], 169), Some(("b".into(), false)));
    }

    #[test]
    fn the_size_of_the_farm_counts_each_of_its_layers_once() {
        for (path, bytes) in [("farm/team".to_owned(), 7), (repository_path("p"), 0)] {
            let mut images = holding(path, &["a", "b"], 0);
            images.references.extend(["a", "b"].map(|digest| (digest.to_owned(), vec!["layer".to_owned()])));
            images.blobs.insert("layer".into(), Stored { size: 7, changed: ago(0) });
            assert_eq!(farm_bytes(&images), bytes);
        }
    }

    #[test]
    fn a_blob_is_loose_when_no_manifest_has_named_it_for_an_hour() {
        let mut images = Images::default();
        images.references.insert("manifest".into(), vec!["layer".into()]);
        for (digest, hours) in [("manifest", 9), ("layer", 9), ("arriving", 0)] {
            images.blobs.insert(digest.into(), Stored { size: 1, changed: ago(hours) });
        }
        assert!(!has_loose_blobs(&images, ago(0)));
        assert!(has_loose_blobs(&images, ago(0) + 2 * HOUR));
    }

    #[test]
    fn sources_stay_while_they_are_named_or_new_or_of_a_project_just_destroyed() {
        let archive = |(hash, hours): (&str, u32)| (hash.to_owned(), Stored { size: 1, changed: ago(hours) });
        let archives = [("named", 500), ("new", 23), ("old", 25)].map(archive).into();
        let sources = Sources { id: "p".into(), archives, changed: ago(23) };
        let mut named = naming(&["p"], &[]);
        named.sources = set(&["named"]);
        assert_eq!(unkept_sources(&named, &sources, ago(0)), ["old"]);
        assert!(unkept_sources(&named, &sources, ago(600)).is_empty(), "a clock that was set back");
        named.projects.clear();
        assert!(unkept_sources(&named, &sources, ago(0)).is_empty());
        assert_eq!(unkept_sources(&named, &sources, ago(0) + GRACE), ["new", "old"]);
    }
}
