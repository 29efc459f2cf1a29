//! The volumes that take the place of others in a rollback of images and data.
//!
//! In: the [`Moves`] of a rollback, and settings. Out: the settings with the other volumes mounted. IO: none.

use std::collections::BTreeMap;

use bko_base::error::{Problem, Reason};

use crate::api::{AppSpec, Process};
use crate::restore_point::{Moves, original_name};

/// Sets a volume apart from a database of the same name.
const PREFIX: &str = "volume/";

/// The key of a volume among the moves of a rollback.
pub fn key(volume: &str) -> String {
    format!("{PREFIX}{volume}")
}

/// Mounts each copy wherever its original is mounted.
pub(crate) fn remount(moves: &Moves, processes: &mut BTreeMap<String, Process>) {
    for mount in processes.values_mut().flat_map(|process| &mut process.volumes) {
        if let Some(copy) = moves.0.get(&key(&mount.name)) {
            mount.name.clone_from(copy);
        }
    }
}

/// The App's settings with the copies in the place of their originals, so that its next release stays with them.
pub(crate) fn for_app(moves: &Moves, spec: &AppSpec) -> AppSpec {
    let mut spec = spec.clone();
    remount(moves, &mut spec.processes);
    for (old, copy) in moves.0.iter().filter_map(|(old, copy)| Some((old.strip_prefix(PREFIX)?, copy))) {
        if let Some(request) = spec.volumes.remove(old) {
            spec.volumes.insert(copy.clone(), request);
        }
    }
    spec
}

/// A restored copy that `present` mounts, and the volume with which `new` would replace it at the same path.
pub fn reverted<'a>(present: &'a AppSpec, new: &'a AppSpec) -> Option<(&'a str, &'a str)> {
    present.processes.iter().find_map(|(name, process)| {
        let wanted = &new.processes.get(name)?.volumes;
        process.volumes.iter().find_map(|copy| {
            let other = wanted.iter().find(|mount| mount.path == copy.path && mount.name != copy.name)?;
            let original = original_name(&copy.name);
            // The name of a copy may have only the start of the original's.
            (original != copy.name && other.name.starts_with(original)).then_some((&*copy.name, &*other.name))
        })
    })
}

/// Whether a deploy may mount the volumes of the file `place`. After a rollback of data, that file may still name a
/// volume with the data that the rollback has left behind. `switch_to` has the names that the deployer has agreed to.
///
/// # Errors
/// It would return to such a volume.
pub fn check(present: &AppSpec, place: &str, new: &AppSpec, switch_to: &[String]) -> Result<(), Problem> {
    match reverted(present, new) {
        Some((copy, other)) if switch_to.iter().all(|agreed| agreed != other) => {
            let why = format!("{place} mounts the volume {other}, which a rollback has replaced with {copy}");
            let hint = format!("write {copy} in its place, or pass `--switch-to {other}` to mount {other}");
            Err(Problem::new(Reason::Refused, why).hint(hint))
        }
        _ => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn mounting(volume: &str) -> AppSpec {
        let process = json!({"volumes": [{"name": volume, "path": "/data"}, {"name": "logs", "path": "/logs"}]});
        let volumes = json!({volume: {"size": "1Gi", "stopForBackup": true}});
        bko_base::json::from_value(&json!({"processes": {"db": process, "tool": process}, "volumes": volumes})).unwrap()
    }

    #[test]
    fn a_copy_gets_the_mounts_and_the_settings_of_its_original() {
        let request =
            Moves([(key("data"), "data-before-v2".into()), ("logs".into(), "other".into())].into()).request("1");
        let (_, moves) = Moves::read(&request).unwrap();
        assert_eq!(for_app(&moves, &mounting("data")), mounting("data-before-v2"));
        assert_eq!(for_app(&moves, &mounting("data-before-v2")), mounting("data-before-v2"));
    }

    #[test]
    fn only_a_return_from_a_copy_to_its_original_is_noticed() {
        let (original, copy, other) = (mounting("data"), mounting("data-before-v2"), mounting("other"));
        assert_eq!(reverted(&copy, &original), Some(("data-before-v2", "data")));
        assert_eq!([reverted(&copy, &copy), reverted(&copy, &other), reverted(&original, &copy)], [None; 3]);
    }
}
