//! Reads, links and unlinks in the volume: the source store, and the layout that Distribution 2 and 3 share.
//!
//! In: the volume's folder. Out: what it holds. IO: files, blocking. What vanishes meanwhile is not there.
#![expect(clippy::disallowed_methods, reason = "shell: reads the volume")]

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use bko_apps_core::project::repository_path;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use sha2::{Digest as _, Sha256};

use super::keep::{Images, Repository, Sources, Stored, Unkept};
use crate::error::{Error, optional};
use crate::sources::{histories, is_hash, is_id};
use crate::{distribution, sources};

pub(super) const REVISIONS: &str = "_manifests/revisions/sha256";
const TAGS: &str = "_manifests/tags";
pub(super) const LAYERS: &str = "_layers/sha256";

pub(super) fn repositories(data: &Path) -> PathBuf {
    data.join(distribution::FOLDER).join("docker/registry/v2/repositories")
}

fn blob_store(data: &Path) -> PathBuf {
    data.join(distribution::FOLDER).join("docker/registry/v2/blobs/sha256")
}

/// The file of a blob. The digest must be a hash.
pub(crate) fn blob(data: &Path, digest: &str) -> PathBuf {
    blob_store(data).join(&digest[..2]).join(digest).join("data")
}

pub(super) fn names(folder: &Path) -> Result<Vec<String>, Error> {
    let entries = optional(fs::read_dir(folder)).map_err(Error::file("read", folder))?.into_iter().flatten();
    let names = entries.map(|entry| Ok(entry?.file_name().to_string_lossy().into_owned()));
    names.collect::<Result<_, _>>().map_err(Error::file("read", folder))
}

fn read(path: &Path) -> Result<Option<Vec<u8>>, Error> {
    optional(fs::read(path)).map_err(Error::file("read", path))
}

pub(super) fn stored(path: &Path) -> Result<Option<Stored>, Error> {
    let stored = fs::metadata(path).and_then(|found| Ok(Stored { size: found.len(), changed: found.modified()? }));
    optional(stored).map_err(Error::file("look at", path))
}

/// Notes that these projects have an App, in the time of their folders: that needs no room on a full volume.
/// Otherwise a project that was deployed long ago would lose its images as soon as its App is missing.
pub(super) fn mark_alive(data: &Path, projects: &BTreeSet<String>, now: SystemTime) -> Result<(), Error> {
    for id in projects.iter().filter(|id| is_id(id)) {
        for folder in [repositories(data).join(repository_path(id)), data.join(sources::FOLDER).join(id)] {
            let touched = File::open(&folder).and_then(|folder| folder.set_modified(now));
            optional(touched).map_err(Error::file("set the time of", &folder))?;
        }
    }
    Ok(())
}

pub(super) fn sources(data: &Path) -> Result<Vec<Sources>, Error> {
    let (root, mut projects) = (data.join(sources::FOLDER), Vec::new());
    for id in names(&root)?.into_iter().filter(|id| is_id(id)) {
        let (folder, mut archives) = (root.join(&id), BTreeMap::new());
        for hash in histories::list(&folder).map_err(Error::file("read", &folder))? {
            let usage = histories::usage(&folder.join(&hash)).map_err(Error::file("read", &folder))?;
            archives.extend(usage.map(|(size, changed)| (hash, Stored { size, changed })));
        }
        let changed = archives.values().chain(&stored(&folder)?).map(|found| found.changed).max();
        projects.extend(changed.map(|changed| Sources { id, archives, changed }));
    }
    Ok(projects)
}

/// Returns how many archives went, and their bytes. One that was asked for since it was listed stays.
pub(super) fn remove_sources(data: &Path, project: &Sources, unkept: &[&str]) -> Result<(usize, u64), Error> {
    let (folder, mut count, mut bytes) = (data.join(sources::FOLDER).join(&project.id), 0, 0);
    for (hash, listed) in project.archives.iter().filter(|(hash, _)| unkept.contains(&hash.as_str())) {
        let path = folder.join(hash);
        if histories::remove(&path, listed.changed).map_err(Error::file("remove", &path))? {
            (count, bytes) = (count + 1, bytes + listed.size);
        }
    }
    if count > 0 {
        // Fails unless it is empty.
        let _ = fs::remove_dir(&folder);
    }
    Ok((count, bytes))
}

pub(super) fn blobs(data: &Path) -> Result<BTreeMap<String, Stored>, Error> {
    let (root, mut blobs) = (blob_store(data), BTreeMap::new());
    for folder in names(&root)?.into_iter().map(|prefix| root.join(prefix)) {
        for digest in names(&folder)? {
            blobs.extend(stored(&folder.join(&digest).join("data"))?.map(|blob| (digest, blob)));
        }
    }
    Ok(blobs)
}

pub(super) fn images(data: &Path) -> Result<Images, Error> {
    let (root, mut images) = (repositories(data), Images { blobs: blobs(data)?, ..Images::default() });
    let mut pending = names(&root)?;
    while let Some(path) = pending.pop() {
        let (own, nested): (Vec<_>, _) = names(&root.join(&path))?.into_iter().partition(|name| name.starts_with('_'));
        pending.extend(nested.iter().map(|name| format!("{path}/{name}")));
        if !own.is_empty() {
            images.repositories.push(repository(&root.join(&path), path)?);
        }
    }
    for digest in images.repositories.iter().flat_map(|repository| &repository.revisions) {
        if let Some(manifest) = read(&blob(data, digest))? {
            images.references.insert(digest.clone(), references(&manifest));
        }
    }
    Ok(images)
}

fn repository(folder: &Path, path: String) -> Result<Repository, Error> {
    let revisions = names(&folder.join(REVISIONS))?.into_iter().filter(|digest| is_hash(digest)).collect();
    let (mut tags, mut changed) = (BTreeMap::new(), SystemTime::UNIX_EPOCH);
    for tag in names(&folder.join(TAGS))? {
        let link = read(&folder.join(TAGS).join(&tag).join("current/link"))?.unwrap_or_default();
        tags.insert(tag, String::from_utf8_lossy(&link).trim().trim_start_matches("sha256:").to_owned());
    }
    for part in ["", REVISIONS, TAGS, LAYERS, "_uploads"] {
        changed = stored(&folder.join(part))?.map_or(changed, |found| found.changed.max(changed));
    }
    Ok(Repository { path, revisions, tags, changed })
}

/// What a manifest names, each with its digest.
fn descriptors(manifest: &[u8]) -> Vec<(String, Value)> {
    let manifest: Value = bko_base::json::from_slice(manifest).unwrap_or_default();
    let lists = ["manifests", "layers"].into_iter().filter_map(|list| manifest[list].as_array()).flatten();
    let named = |it: &Value| Some((it["digest"].as_str()?.trim_start_matches("sha256:").to_owned(), it.clone()));
    lists.chain([&manifest["config"]]).filter_map(named).collect()
}

fn references(manifest: &[u8]) -> Vec<String> {
    descriptors(manifest).into_iter().map(|(digest, _)| digest).collect()
}

/// A manifest, a configuration or a layer.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ImagePart {
    /// In hex.
    pub sha256: String,
    /// In bytes.
    pub size: u64,
    /// Whether it is a manifest or an index.
    pub is_manifest: bool,
}

/// The parts of an image of a repository, with the image itself last. `None` unless it is whole.
///
/// Only what may be pulled from that repository counts, whatever its manifests name. A layer with `urls` lies elsewhere.
pub(crate) fn parts(data: &Path, repository: &str, digest: &str) -> Result<Option<Vec<ImagePart>>, Error> {
    let from = repositories(data).join(repository);
    let has = |part: &str, digest: &str| is_hash(digest) && from.join(part).join(digest).join("link").is_file();
    if !has(REVISIONS, digest) {
        return Ok(None);
    }
    let (mut pending, mut seen) = (vec![digest.to_owned()], BTreeSet::new());
    let (mut layers, mut manifests) = (Vec::new(), Vec::new());
    while let Some(next) = pending.pop() {
        let manifest = read(&blob(data, &next))?.filter(|manifest| hex::encode(Sha256::digest(manifest)) == next);
        let Some(manifest) = manifest else { return Ok(None) };
        for (named, descriptor) in descriptors(&manifest).into_iter().filter(|(named, _)| seen.insert(named.clone())) {
            let (is_layer, is_manifest) = (has(LAYERS, &named), has(REVISIONS, &named));
            if is_layer {
                let size = stored(&blob(data, &named))?.map(|found| found.size);
                let Some(size) = size.filter(|size| descriptor["size"] == *size) else { return Ok(None) };
                layers.push(ImagePart { sha256: named.clone(), size, is_manifest: false });
            } else if !is_manifest && descriptor["urls"].is_null() {
                return Ok(None);
            }
            pending.extend(is_manifest.then_some(named));
        }
        manifests.push(ImagePart { sha256: next, size: manifest.len() as u64, is_manifest: true });
    }
    Ok(Some(layers.into_iter().chain(manifests.into_iter().rev()).collect()))
}

/// Lets a repository serve these parts. The image itself comes last, so that it is whole once it can be found.
pub(crate) fn enter(data: &Path, repository: &str, parts: &[ImagePart]) -> Result<(), Error> {
    let folder =
        |part: &ImagePart| repositories(data).join(repository).join(if part.is_manifest { REVISIONS } else { LAYERS });
    parts.iter().try_for_each(|part| write_link(&folder(part).join(&part.sha256), &part.sha256))
}

/// Points a tag at an image that the repository has.
pub(crate) fn set_tag(data: &Path, repository: &str, tag: &str, digest: &str) -> Result<(), Error> {
    let folder = repositories(data).join(repository).join(TAGS).join(tag);
    write_link(&folder.join("index/sha256").join(digest), digest)?;
    write_link(&folder.join("current"), digest)
}

/// Enters an image of one project into the repository of another. Returns whether the first has it.
///
/// A collection meanwhile keeps all of it, since a Release of the first project names it.
pub(crate) fn link(data: &Path, from: &str, to: &str, digest: &str) -> Result<bool, Error> {
    let Some(parts) = parts(data, &repository_path(from), digest)? else { return Ok(false) };
    enter(data, &repository_path(to), &parts).map(|()| true)
}

/// By a rename, since a link that is cut short would stop Distribution's collection.
fn write_link(folder: &Path, digest: &str) -> Result<(), Error> {
    let write = || -> std::io::Result<()> {
        fs::create_dir_all(folder)?;
        let mut file = tempfile::NamedTempFile::new_in(folder)?;
        write!(file, "sha256:{digest}")?;
        file.as_file().sync_all()?;
        file.persist(folder.join("link"))?;
        File::open(folder)?.sync_all()
    };
    write().map_err(Error::file("write a link in", folder))
}

/// Tags go first, so that a crash leaves none that points at nothing.
pub(super) fn unlink(data: &Path, unkept: &Unkept<'_>) -> Result<(), Error> {
    let folder = repositories(data).join(unkept.path);
    let tags = unkept.tags.iter().map(|tag| folder.join(TAGS).join(tag));
    let revisions = unkept.revisions.iter().map(|revision| folder.join(REVISIONS).join(revision));
    for path in tags.chain(revisions).chain(unkept.whole.then(|| folder.clone())) {
        optional(fs::remove_dir_all(&path)).map_err(Error::file("remove", &path))?;
    }
    Ok(())
}
