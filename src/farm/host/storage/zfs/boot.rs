//! Keeps the datasets out of the way of a host that boots from ZFS. IO: `zfs`, and the table of mounts.
//!
//! OpenZFS's initramfs mounts every dataset below the root dataset that has a mount point, unless it has
//! `canmount=off`. It makes no folder, and a mount that fails ends the boot in a rescue shell. The folders of caches
//! go with their state folder, so a parent is safe only outside of the root dataset.

use std::path::Path;

use sha2::{Digest as _, Sha256};

use super::datasets::{MARK, REMOVED};
use super::program::Program;
use super::unusable;
use crate::storage::StorageError;
use crate::{chain, mounts};

/// How the name of a parent begins that `up` has chosen. So many bytes of a hash follow.
const CHOSEN: (&str, usize) = ("bko-", 4);

/// A parent on the dataset that a folder lies on. Its name keeps the farms of one pool apart.
pub(super) fn beside(caches: &Path) -> Option<String> {
    let caches = caches.canonicalize().ok()?;
    let hash = Sha256::digest(caches.as_os_str().as_encoded_bytes());
    Some(format!("{}/{}{}", dataset_of(&caches)?, CHOSEN.0, hex::encode(&hash[..CHOSEN.1])))
}

/// The parent to use for one that no flag names. Below a root dataset it gets another name, and its caches move along.
/// The result is the same after a kill between that move and its record.
pub(super) async fn settle(program: &Program, parent: String) -> Result<String, StorageError> {
    let root = if is_chosen(&parent) { root_above(program, &parent).await? } else { None };
    let Some(root) = root else { return Ok(parent) };
    let safe = outside(program, &parent, &root).await;
    if mounting(program, &parent).await?.is_none() {
        return safe;
    }
    match async { rename(program, &parent, safe?).await }.await {
        Ok(safe) => {
            tracing::info!("moved the caches from \"{parent}\" to \"{safe}\", where a boot does not mount them");
            Ok(safe)
        }
        Err(error) => {
            tracing::warn!(
                error = chain(&error),
                "cannot move the cache datasets out of the root dataset; they stay in use, trying again at the next start"
            );
            Ok(parent)
        }
    }
}

/// A cache that a daemon still uses cannot be unmounted, and so keeps all where they are.
async fn rename(program: &Program, parent: &str, name: String) -> Result<String, StorageError> {
    let listed = program.run(&["list", "-H", "-r", "-t", "filesystem", "-o", "name,mounted", parent]).await?;
    // `rename` would unmount them too, but not wait until ZFS has let go of them.
    for dataset in listed.lines().rev().filter_map(|line| line.strip_suffix("\tyes")) {
        program.run(&["unmount", dataset]).await?;
    }
    program.run_patiently(&["rename", parent, &name]).await.map(|()| name)
}

/// Warns of a parent below a root dataset, and turns off what any farm has left there without its folder.
pub(super) async fn guard(program: &Program, parent: &str, caches: &Path) -> Result<(), StorageError> {
    let above_parent = root_above(program, parent).await?;
    if let Some(root) = &above_parent {
        tracing::warn!(
            "\"{parent}\" is below the root dataset \"{root}\", so this host will not boot if \"{}\" is moved \
                 or deleted; run `zfs destroy -r {parent}` before that, or choose a parent elsewhere with \
                 --zfs-dataset",
            caches.display()
        );
    }
    let above_folder = match beside(caches) {
        Some(beside) => root_above(program, &beside).await?,
        None => None,
    };
    let Some(root) = dataset_of(Path::new("/")).or(above_folder).or(above_parent) else { return Ok(()) };
    let marks = ["get", "-H", "-r", "-s", "local,received", "-o", "name,value", MARK, &root];
    for (dataset, mark) in program.run(&marks).await?.lines().filter_map(|line| line.split_once('\t')) {
        if dataset.contains('@') {
            continue;
        }
        let Some((point, canmount)) = mounting(program, dataset).await? else { continue };
        let is_stray = mark == REMOVED || (point.starts_with('/') && !Path::new(&point).is_dir());
        if !is_stray || canmount == "off" {
            continue;
        }
        match program.set("canmount", "off", dataset).await {
            Ok(()) => tracing::info!(
                dataset,
                "set canmount=off on a cache without a folder, which would prevent this host from booting"
            ),
            Err(error) => tracing::warn!(
                dataset,
                error = chain(&error),
                "a cache without a folder will prevent this host from booting"
            ),
        }
    }
    Ok(())
}

/// The dataset above this one that the host boots from, or can: a pool may hold several systems.
async fn root_above(program: &Program, dataset: &str) -> Result<Option<String>, StorageError> {
    let running = dataset_of(Path::new("/"));
    for above in dataset.match_indices('/').map(|(at, _)| &dataset[..at]) {
        let Some((point, canmount)) = mounting(program, above).await? else { break };
        // The top of a pool often has the mount point `/` only to hand it down.
        if running.as_deref() == Some(above) || (point == "/" && canmount != "off") {
            return Ok(Some(above.to_owned()));
        }
    }
    Ok(None)
}

/// The name of the same parent outside of `root`.
async fn outside(program: &Program, parent: &str, root: &str) -> Result<String, StorageError> {
    let (home, leaf) = parent.rsplit_once('/').unwrap_or_default();
    let encryption_root = match program.run(&["get", "-H", "-o", "value", "encryptionroot", home]).await {
        // This ZFS has no encryption.
        Err(StorageError::Program { said, .. }) if said.contains("invalid property") => String::new(),
        printed => printed?,
    };
    let above = safe_home(root, encryption_root.trim()).ok_or_else(|| {
        unusable(format!(
            "all datasets below the root dataset \"{root}\" are mounted at boot, and its pool has no other \
                 location with the same encryption; choose a parent dataset with --zfs-dataset"
        ))
    })?;
    Ok(format!("{above}/{leaf}"))
}

/// The top of the pool, or the dataset whose key encrypts the state folder. None unless that is above `root`.
fn safe_home<'a>(root: &'a str, encryption_root: &'a str) -> Option<&'a str> {
    let home = if matches!(encryption_root, "" | "-") { root.split('/').next()? } else { encryption_root };
    root.strip_prefix(home).is_some_and(|rest| rest.starts_with('/')).then_some(home)
}

/// A parent that somebody has named may be named again, so it keeps its name.
fn is_chosen(parent: &str) -> bool {
    let hash = parent.rsplit('/').next().and_then(|leaf| leaf.strip_prefix(CHOSEN.0));
    hash.and_then(|hash| hex::decode(hash).ok()).is_some_and(|hash| hash.len() == CHOSEN.1)
}

/// The properties `mountpoint` and `canmount` of a dataset, if it exists.
async fn mounting(program: &Program, dataset: &str) -> Result<Option<(String, String)>, StorageError> {
    let printed = match program.run(&["list", "-H", "-o", "mountpoint,canmount", dataset]).await {
        Err(StorageError::Program { said, .. }) if said.contains("does not exist") => return Ok(None),
        printed => printed?,
    };
    let (point, canmount) = printed.trim_end().rsplit_once('\t').unwrap_or_default();
    Ok(Some((point.to_owned(), canmount.to_owned())))
}

fn dataset_of(path: &Path) -> Option<String> {
    mounts::of(path).filter(|mount| matches!(mount.kind.as_str(), "zfs" | "fuse.zfs")).map(|mount| mount.source)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_parent_leaves_the_root_dataset_but_never_its_encryption() {
        let homes = ["", "-", "rpool", "rpool/ROOT"].map(|key| safe_home("rpool/ROOT/debian", key));
        assert_eq!(homes, ["rpool", "rpool", "rpool", "rpool/ROOT"].map(Some));
        for key in ["rpool/ROOT/debian", "rpool/ROOT/debian/var", "rpool/ROOT/deb"] {
            assert_eq!(safe_home("rpool/ROOT/debian", key), None, "{key}");
        }
        assert_eq!(safe_home("rpool", "-"), None);
    }

    #[test]
    fn only_a_name_of_ours_is_changed() {
        assert_eq!(
            ["t/r/bko-0a1b2c3d", "t/r/bko", "t/r/bko-caches", "t/bko-0a"].map(is_chosen),
            [true, false, false, false]
        );
    }
}
