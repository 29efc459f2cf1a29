//! The files that trimming reads and removes while Distribution runs. IO: the volume, blocking.
//!
//! A push may begin to use a blob just as it is deleted. So the blob first moves to a trash folder. From then on
//! Distribution asks clients to upload it, and accepts no manifest without it. If a manifest was accepted just before,
//! the blob returns when the trash is emptied.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::path::Path;

use bko_apps_core::disk::Disk;
use bko_apps_core::project::repository_path;

use super::plan::Contents;
use crate::collect::volume::{self, LAYERS, REVISIONS, blob, names, repositories, stored};
use crate::error::{Error, optional};
use crate::sources::{is_hash, is_id};

const TRASH: &str = "trash";
/// Has an empty file for the id of each preview, since nothing else says what a deleted project was.
const PREVIEWS: &str = "previews";

pub(super) fn measure(data: &Path) -> Result<Disk, Error> {
    let stat = rustix::fs::statvfs(data).map_err(std::io::Error::from).map_err(Error::file("measure", data))?;
    let (capacity_bytes, available_bytes) = (stat.f_blocks * stat.f_frsize, stat.f_bavail * stat.f_frsize);
    Ok(Disk { capacity_bytes, available_bytes, ..Disk::default() })
}

pub(super) fn contents(data: &Path) -> Result<Contents, Error> {
    let (sources, images, mut pushed) = (volume::sources(data)?, volume::images(data)?, BTreeMap::new());
    for repository in &images.repositories {
        let folder = repositories(data).join(&repository.path).join(REVISIONS);
        for digest in &repository.revisions {
            let link = stored(&folder.join(digest).join("link"))?;
            pushed.extend(link.map(|link| ((repository.path.clone(), digest.clone()), link.changed)));
        }
    }
    Ok(Contents { images, sources, pushed, previews: names(&data.join(PREVIEWS))?.into_iter().collect() })
}

/// Records the ids of open previews, and forgets those of closed ones that have no repository.
pub(in crate::collect) fn remember_previews(data: &Path, open: &BTreeSet<String>) -> Result<(), Error> {
    let folder = data.join(PREVIEWS);
    let known = BTreeSet::from_iter(names(&folder)?);
    for id in open.difference(&known).filter(|id| is_id(id)) {
        // A full disk must not stop the collection. Without the file, the preview's images only stay longer.
        let _ = fs::create_dir_all(&folder).and_then(|()| File::create(folder.join(id)));
    }
    for id in known.difference(open).filter(|id| !repositories(data).join(repository_path(id)).exists()) {
        optional(fs::remove_file(folder.join(id))).map_err(Error::file("remove a file of", &folder))?;
    }
    Ok(())
}

pub(super) fn move_to_trash(data: &Path, digest: &str) -> Result<(), Error> {
    let (file, trash) = (blob(data, digest), data.join(TRASH));
    fs::create_dir_all(&trash).map_err(Error::file("create", &trash))?;
    optional(fs::rename(&file, trash.join(digest))).map_err(Error::file("move", &file))?;
    // This fails if the blob has been uploaded again meanwhile.
    let _ = fs::remove_dir(file.with_file_name(""));
    Ok(())
}

/// Puts back the blobs that a manifest uses, and deletes the others. Returns the bytes that were freed.
pub(super) fn empty_trash(data: &Path) -> Result<u64, Error> {
    let trash = data.join(TRASH);
    let mut digests = BTreeSet::from_iter(names(&trash)?.into_iter().filter(|name| is_hash(name)));
    // A blob that returns may be a manifest, which uses further blobs.
    while !digests.is_empty() {
        let (images, before) = (volume::images(data)?, digests.len());
        let manifests = images.repositories.iter().flat_map(|repository| &repository.revisions);
        for digest in manifests.chain(images.references.values().flatten()).filter(|used| digests.remove(*used)) {
            let file = blob(data, digest);
            let moved =
                fs::create_dir_all(file.with_file_name("")).and_then(|()| fs::rename(trash.join(digest), &file));
            moved.map_err(Error::file("put back", &file))?;
        }
        if digests.len() == before {
            break;
        }
    }
    let mut freed = 0;
    for file in digests.iter().map(|digest| trash.join(digest)) {
        freed += stored(&file)?.map_or(0, |found| found.size);
        fs::remove_file(&file).map_err(Error::file("remove", &file))?;
    }
    Ok(freed)
}

/// Removes a repository's links to deleted layers. Distribution must be read-only.
pub(in crate::collect) fn remove_dangling_links(data: &Path, repository: &str) -> Result<(), Error> {
    let folder = repositories(data).join(repository).join(LAYERS);
    for digest in names(&folder)?.into_iter().filter(|name| is_hash(name)) {
        if stored(&blob(data, &digest))?.is_none() && !data.join(TRASH).join(&digest).exists() {
            optional(fs::remove_dir_all(folder.join(digest))).map_err(Error::file("remove a link of", &folder))?;
        }
    }
    Ok(())
}
