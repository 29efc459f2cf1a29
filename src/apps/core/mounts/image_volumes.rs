//! What becomes of the folders that an image declares as `VOLUME`. Pure.
//!
//! The container runtime mounts a folder of its own at each, unless the pod has a mount at exactly that path. That
//! folder hides a volume above it, is deleted with the container, and counts toward no limit.

use std::collections::BTreeSet;
use std::path::{Component, Path};

use super::inherited::{self, Mounted};
use crate::api::{Mount, Process, ReleaseSpec};
use crate::validate::{Problem, RELEASE};

/// The reason of a release that is refused because nothing keeps such a folder.
pub(super) const UNMOUNTED: &str = "VolumeUnmounted";
/// Nobody expects the files in these folders to be kept.
const TEMPORARY_TREES: [&str; 7] = ["/tmp", "/run", "/var/tmp", "/var/run", "/var/lock", "/var/log", "/var/cache"];
/// Nor those in a folder with one of these names.
const TEMPORARY_NAMES: [&str; 5] = ["cache", "log", "logs", "temp", "tmp"];

/// The place of a declared folder at whose path no volume is mounted.
#[derive(Debug, PartialEq)]
pub(crate) enum Place {
    /// It lies within a volume, and needs this further mount to stay there.
    Within(Mount),
    Temporary,
    /// Its files would be lost.
    Nowhere,
}

/// Each declared folder of a process's image that has no mount of its own.
pub(crate) fn places<'a>(
    release: &'a ReleaseSpec,
    name: &str,
    process: &Process,
    mounts: &[Mounted<'_>],
) -> Vec<(&'a str, Place)> {
    let declared = release.image_of(name).config.iter().flat_map(|config| &config.volumes);
    // An image may spell one folder in two ways.
    let declared = BTreeSet::from_iter(declared).into_iter();
    declared.filter_map(|folder| Some((folder.as_str(), place(folder, process, mounts)?))).collect()
}

fn place(folder: &str, process: &Process, mounts: &[Mounted<'_>]) -> Option<Place> {
    let path = Path::new(folder);
    let above = mounts.iter().map(|mounted| mounted.mount).filter(|mount| path.starts_with(&mount.path));
    let nearest = above.max_by_key(|mount| Path::new(&mount.path).components().count());
    let has_file = process.files.iter().any(|file| Path::new(&file.path) == path);
    if has_file || nearest.is_some_and(|mount| Path::new(&mount.path) == path) {
        return None;
    }
    if process.temporary_folders.iter().any(|temporary| path.starts_with(temporary)) {
        return Some(Place::Temporary);
    }
    if let Some(mount) = nearest.and_then(|mount| mount_within(mount, folder)) {
        return Some(Place::Within(mount));
    }
    let is_temporary = TEMPORARY_TREES.iter().any(|tree| path.starts_with(tree))
        || TEMPORARY_NAMES.iter().any(|name| path.ends_with(name));
    Some(if is_temporary { Place::Temporary } else { Place::Nowhere })
}

/// The mount that shows at `folder` what `above` has there.
fn mount_within(above: &Mount, folder: &str) -> Option<Mount> {
    let mut names = Vec::from_iter(above.sub_path.as_deref().map(|path| path.trim_end_matches('/')));
    for component in Path::new(folder).strip_prefix(&above.path).ok()?.components() {
        let Component::Normal(name) = component else { return None };
        names.push(name.to_str()?);
    }
    names.retain(|name| !name.is_empty());
    Some(Mount { path: folder.to_owned(), sub_path: Some(names.join("/")), ..above.clone() })
}

/// Whether a process may keep data. A cron job beside a process of its image leaves that question to the process.
fn may_keep_data(release: &ReleaseSpec, name: &str, process: &Process) -> bool {
    let has_peer = process.schedule.is_some() && !inherited::peers(release, process).is_empty();
    name != RELEASE && !process.once && process.replicas != Some(0) && !has_peer
}

/// The process type, the folder and the place of each declared folder that may hold data.
fn all(release: &ReleaseSpec) -> impl Iterator<Item = (&str, &str, Place)> {
    let processes = release.processes.iter().filter(move |(name, process)| may_keep_data(release, name, process));
    processes.flat_map(move |(name, process)| {
        let found = places(release, name, process, &inherited::of_process(release, name, process));
        found.into_iter().map(move |(folder, place)| (name.as_str(), folder, place))
    })
}

fn unmounted(release: &ReleaseSpec) -> impl Iterator<Item = (&str, &str)> {
    all(release).filter(|(.., place)| *place == Place::Nowhere).map(|(name, folder, _)| (name, folder))
}

/// Refuses a release that would lose the files of a declared folder. A process that loses them already must still be
/// able to restart and to get new variables, so only its next image is refused.
pub(super) fn check(new: &ReleaseSpec, latest: Option<&ReleaseSpec>) -> Result<(), Problem> {
    let is_inherited = |name: &str, folder: &str| {
        latest.is_some_and(|old| {
            old.image_of(name).reference == new.image_of(name).reference
                && unmounted(old).any(|known| known == (name, folder))
        })
    };
    let found = Vec::from_iter(unmounted(new).filter(|(name, folder)| !is_inherited(name, folder)));
    let Some((name, folder)) = found.first() else { return Ok(()) };
    let mut message = explain(name, folder);
    if found.len() > 1 {
        let others = Vec::from_iter(found[1..].iter().map(|(name, folder)| format!("{folder} in {name}")));
        message.push_str(&format!(". The same applies to {}", others.join(", ")));
    }
    Err(Problem::new(UNMOUNTED, message))
}

fn explain(name: &str, folder: &str) -> String {
    format!(
        "the image of {name} declares VOLUME {folder}, but no volume is mounted there, so its files are lost at each \
         restart. To keep them, run `bko-install app volumes create NAME --size 1Gi`, and add `{{name: NAME, path: \
         {folder}}}` to `processes.{name}.volumes` in shpyrd.yaml. If they may be lost, add {folder} to \
         `processes.{name}.temporaryFolders`"
    )
}

pub(super) fn warnings(release: &ReleaseSpec) -> impl Iterator<Item = String> {
    all(release).filter_map(move |(name, folder, place)| match place {
        Place::Nowhere => Some(explain(name, folder)),
        Place::Within(mount) if !release.pod_defaults.contains_key(name) => Some(format!(
            "the files of {name} in {folder} are not on volume \"{}\", because its image declares that folder as \
             VOLUME. Copy them out with `bko-install app shell {name}`, run `bko-install app restart`, which moves the \
             folder to the volume, and copy them back",
            mount.name
        )),
        Place::Within(_) | Place::Temporary => None,
    })
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn release(reference: &str, declared: &[&str], processes: Value) -> ReleaseSpec {
        let volumes: Value = declared.iter().map(|folder| (*folder, json!({}))).collect();
        let image = crate::image::describe(reference.into(), &json!({"config": {"Volumes": volumes}}), Vec::new());
        ReleaseSpec { image, processes: bko_base::json::from_value(&processes).unwrap(), ..ReleaseSpec::default() }
    }

    fn mounting(path: &str) -> Value {
        json!({"volumes": [{"name": "data", "path": path}]})
    }

    #[test]
    fn a_folder_that_nothing_keeps_is_refused_in_each_process() {
        for (processes, want) in [
            (json!({"web": {}}), "the image of web declares VOLUME /data, but no volume"),
            (json!({"web": mounting("/data/uploads")}), "`{name: NAME, path: /data}` to `processes.web.volumes`"),
            (json!({"web": mounting("/database")}), "`processes.web.temporaryFolders`"),
            (json!({"web": mounting("/data"), "worker": {}}), "the image of worker"),
            (json!({"web": {}, "worker": {}}), "The same applies to /data in worker"),
            (json!({"backup": {"schedule": "@daily"}}), "the image of backup"),
        ] {
            let problem = check(&release("one", &["/data"], processes), None).unwrap_err();
            assert!(problem.reason == UNMOUNTED && problem.message.contains(want), "{problem}");
        }
    }

    #[test]
    fn a_folder_that_is_mounted_or_temporary_is_accepted() {
        let declared = ["/srv/data/", "/tmp", "/var/log/app", "/app/cache"];
        for web in [mounting("/srv/data"), mounting("/srv/"), json!({"temporaryFolders": ["/srv/data"]})] {
            let processes = json!({"web": web, "release": {}, "job": {"schedule": "@daily"}, "shell": {"replicas": 0}});
            assert_eq!(check(&release("one", &declared, processes), None), Ok(()), "{web}");
        }
    }

    #[test]
    fn a_process_that_loses_its_files_already_is_refused_only_its_next_image() {
        let bare = |reference: &str| release(reference, &["/data"], json!({"web": {}}));
        assert_eq!((check(&bare("one"), Some(&bare("one"))), warnings(&bare("one")).count()), (Ok(()), 1));
        assert!(check(&bare("two"), Some(&bare("one"))).is_err());
        let mounted = release("one", &["/data"], json!({"web": mounting("/data")}));
        assert!(check(&bare("one"), Some(&mounted)).is_err());
    }

    #[test]
    fn a_folder_below_a_volume_is_mounted_from_that_volume() {
        let mounts = json!([{"name": "all", "path": "/var"}, {"name": "db", "path": "/var/lib/", "subPath": "one"}]);
        let release = release("one", &["/var/lib/pg/data"], json!({"web": {"volumes": mounts}}));
        let [(_, _, Place::Within(mount))] = &Vec::from_iter(all(&release))[..] else { panic!("not one mount") };
        assert_eq!(json!(mount), json!({"name": "db", "path": "/var/lib/pg/data", "subPath": "one/pg/data"}));
        assert!(warnings(&release).all(|warning| warning.contains("are not on volume \"db\"")));
        assert_eq!(warnings(&release).count(), 1);
    }
}
