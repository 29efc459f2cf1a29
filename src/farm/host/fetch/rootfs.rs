//! The layers of an OCI image as one archive that Incus imports: `metadata.yaml`, and the files below `rootfs`.
//! Nothing is unpacked on this host.

use std::collections::HashMap;
use std::fs::{File, OpenOptions};
use std::io::{self, BufWriter, Read, Write};
use std::path::{Component, Path, PathBuf};

use bko_base::tar_headers::Allowance;
use tar::{Archive, Builder, EntryType, Header};

use super::{FetchError, unpack};
use crate::files;

/// Folders that a container needs, and that a container runtime would have made.
const FOLDERS: [(&str, u32); 6] =
    [("dev", 0o755), ("etc", 0o755), ("proc", 0o755), ("run", 0o755), ("sys", 0o755), ("tmp", 0o1777)];

/// The paths that higher layers have or have removed, and whether all below them is hidden too.
type Above = HashMap<PathBuf, bool>;

/// Packs layers, which come lowest first.
pub(crate) fn pack(layers: &[(PathBuf, String)], metadata: &str, to: &Path, image: &str) -> Result<(), FetchError> {
    let failed = |error| FetchError::File(to.to_owned(), error);
    let file = files::open(to, OpenOptions::new().write(true)).map_err(failed)?;
    file.set_len(0).map_err(failed)?;
    let mut archive = Builder::new(BufWriter::<File>::with_capacity(1 << 20, file));
    let mut described = header(EntryType::Regular, 0o644, metadata.len() as u64);
    archive.append_data(&mut described, "metadata.yaml", metadata.as_bytes()).map_err(failed)?;
    let mut above = Above::new();
    for (layer, media_type) in layers.iter().rev() {
        let added = add(unpack::open(layer, media_type, image)?, &mut archive, &mut above);
        added.map_err(|error| FetchError::Unpack(layer.display().to_string(), error.to_string()))?;
    }
    if !["usr/bin", "usr/local/bin", "bin"].iter().any(|bin| above.contains_key(&Path::new(bin).join("buildkitd"))) {
        return Err(FetchError::NotBuildkit(image.to_owned(), "buildkitd"));
    }
    let missing = FOLDERS.into_iter().filter(|(name, _)| !above.contains_key(Path::new(name)));
    for (name, mode) in missing.chain([("", 0o755)]) {
        let mut folder = header(EntryType::Directory, mode, 0);
        archive.append_data(&mut folder, Path::new("rootfs").join(name), io::empty()).map_err(failed)?;
    }
    archive.into_inner().and_then(|mut file| file.flush()).map_err(failed)
}

/// Adds what the higher layers leave of one.
fn add(layer: impl Read, archive: &mut Builder<impl Write>, above: &mut Above) -> io::Result<()> {
    let (mut own, allowance) = (Vec::new(), Allowance::new(unpack::HEADERS_MAX));
    for entry in Archive::new(allowance.meter(layer)).entries()? {
        let entry = entry?;
        allowance.renew(unpack::content(&entry));
        let (path, kind) = (within(&entry.path()?)?, entry.header().entry_type());
        let Some(name) = path.file_name().map(|name| name.to_string_lossy().into_owned()) else { continue };
        if let Some(gone) = name.strip_prefix(".wh.") {
            own.push((path.with_file_name(if gone == ".wh..opq" { "" } else { gone }), true));
            continue;
        }
        own.push((path.clone(), !kind.is_dir()));
        if above.contains_key(&path) || path.ancestors().any(|folder| above.get(folder) == Some(&true)) {
            continue;
        }
        let size = if kind.is_file() { entry.size() } else { 0 };
        let (mut header, path) = (header(kind, entry.header().mode()?, size), Path::new("rootfs").join(path));
        header.set_uid(entry.header().uid().unwrap_or(0));
        header.set_gid(entry.header().gid().unwrap_or(0));
        match (kind, entry.link_name()?.map(|target| target.into_owned())) {
            (EntryType::Symlink, Some(target)) => archive.append_link(&mut header, path, target)?,
            (EntryType::Link, Some(target)) => {
                archive.append_link(&mut header, path, Path::new("rootfs").join(within(&target)?))?;
            }
            (EntryType::Regular | EntryType::Directory, _) => {
                archive.append_data(&mut header, path, entry.take(size))?
            }
            // Devices cannot be used in a container.
            _ => {}
        }
    }
    for (path, hides) in own {
        *above.entry(path).or_default() |= hides;
    }
    Ok(())
}

/// A path of a layer, relative to its root.
fn within(path: &Path) -> io::Result<PathBuf> {
    if path.components().any(|part| part == Component::ParentDir) {
        return Err(io::Error::other(format!("\"{}\" points outside the image", path.display())));
    }
    Ok(path.components().filter(|part| matches!(part, Component::Normal(_))).collect())
}

fn header(kind: EntryType, mode: u32, size: u64) -> Header {
    let mut header = Header::new_gnu();
    header.set_entry_type(kind);
    header.set_mode(mode);
    header.set_size(size);
    header.set_uid(0);
    header.set_gid(0);
    header
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Entries are `folder/`, `link>target`, `hard=target` or a file, whose content is the layer's name.
    fn layer(folder: &Path, name: &str, entries: &[&str]) -> (PathBuf, String) {
        let mut archive = Builder::new(File::create(folder.join(name)).unwrap());
        for entry in entries {
            let added = match (entry.split_once('>'), entry.split_once('=')) {
                (Some((path, to)), _) => archive.append_link(&mut header(EntryType::Symlink, 0, 0), path, to),
                (_, Some((path, to))) => archive.append_link(&mut header(EntryType::Link, 0, 0), path, to),
                _ if entry.ends_with('/') => {
                    archive.append_data(&mut header(EntryType::Directory, 0, 0), entry, &[][..])
                }
                _ => archive.append_data(&mut header(EntryType::Regular, 0, 1), entry, name.as_bytes()),
            };
            added.unwrap();
        }
        (folder.join(name), "application/vnd.oci.image.layer.v1.tar".to_owned())
    }

    #[test]
    fn higher_layers_replace_remove_and_hide_what_lower_ones_have() {
        let folder = tempfile::tempdir().unwrap();
        let lower = ["usr/bin/buildkitd", "gone/", "gone/a", "opaque/a", "link/a", "kept", "hard=kept"];
        let higher = ["./usr/bin/buildkitd", ".wh.gone", "opaque/.wh..wh..opq", "opaque/b", "link>/etc"];
        let layers = [layer(folder.path(), "1", &lower), layer(folder.path(), "2", &higher)];
        let to = folder.path().join("image");
        pack(&layers, "m", &to, "i").unwrap();
        let mut archive = Archive::new(File::open(&to).unwrap());
        let entries = archive.entries().unwrap().map(Result::unwrap);
        let shown = entries.filter(|entry| !entry.header().entry_type().is_dir()).map(|entry| {
            let target = entry.link_name().unwrap().unwrap_or_default().into_owned();
            format!("{} {}", entry.path().unwrap().display(), target.display()) + &io::read_to_string(entry).unwrap()
        });
        assert_eq!(
            shown.collect::<Vec<_>>().join(", "),
            "metadata.yaml m, rootfs/usr/bin/buildkitd 2, rootfs/opaque/b 2, rootfs/link /etc, rootfs/kept 1, \
             rootfs/hard rootfs/kept"
        );
        let other = [layer(folder.path(), "3", &["bin/sh"])];
        assert!(matches!(pack(&other, "m", &to, "i"), Err(FetchError::NotBuildkit(..))));
        assert!(within(Path::new("a/../../b")).is_err());
    }
}
