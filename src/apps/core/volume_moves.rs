//! The volumes that take the place of others in a rollback of images and data, or in a switch.
//!
//! In: the [`Moves`] of a rollback, and settings. Out: the settings with the other volumes mounted. IO: none.

use std::collections::BTreeMap;

use bko_base::error::{Problem, Reason};
use kube_core::ResourceExt as _;

use crate::api::{App, AppSpec, Process};
use crate::restore_point::{Moves, original_name};

/// Sets a volume apart from a database of the same name.
const PREFIX: &str = "volume/";
/// The annotation of an App that lists, with commas, the volumes that a switch has mounted.
const SWITCHED: &str = "shpyrd.io/switched-volumes";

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

/// Whether any process mounts the volume.
pub fn is_mounted(spec: &AppSpec, volume: &str) -> bool {
    spec.processes.values().flat_map(|process| &process.volumes).any(|mount| mount.name == volume)
}

fn switched(app: &App) -> impl Iterator<Item = &str> {
    app.annotations().get(SWITCHED).into_iter().flat_map(|names| names.split(','))
}

/// Mounts the volume `new` wherever `old` is mounted, and records that for [`check`].
///
/// # Errors
/// `old` is not mounted, or `new` already is.
pub fn switch(app: &mut App, old: &str, new: &str) -> Result<(), Problem> {
    if is_mounted(&app.spec, new) {
        let problem = Problem::new(Reason::Refused, format!("volume {new} is already mounted"));
        return Err(problem.hint("to put it in the place of another volume, unmount it first"));
    }
    if !is_mounted(&app.spec, old) {
        let problem = Problem::new(Reason::Refused, format!("volume {old} is not mounted, so it cannot be replaced"));
        return Err(problem.hint("name a mounted volume with --replace"));
    }
    // If `old` is listed it stays so, because the app returns to it if this release fails.
    let earlier = switched(app).filter(|name| is_mounted(&app.spec, name));
    let names = Vec::from_iter(earlier.chain([new])).join(",");
    app.annotations_mut().insert(SWITCHED.into(), names);
    app.spec = for_app(&Moves([(key(old), new.to_owned())].into()), &app.spec);
    Ok(())
}

/// A restored copy that `present` mounts, and the volume with which `new` would replace it at the same path,
/// unless that volume is among the `agreed` ones.
fn reverted<'a>(present: &'a App, new: &'a AppSpec, agreed: &[String]) -> Option<(&'a str, &'a str)> {
    present.spec.processes.iter().find_map(|(name, process)| {
        let wanted = &new.processes.get(name)?.volumes;
        process.volumes.iter().find_map(|copy| {
            let other = wanted.iter().find(|mount| mount.path == copy.path && mount.name != copy.name);
            let other = other.filter(|other| !agreed.contains(&other.name))?;
            let original = original_name(&copy.name);
            // The name of a copy may have only the start of the original's.
            let is_of_rollback = original != copy.name && other.name.starts_with(original);
            (is_of_rollback || switched(present).any(|name| name == copy.name)).then_some((&*copy.name, &*other.name))
        })
    })
}

/// Whether a deploy may mount the volumes of the file `place`. After a rollback or a switch, that file may still name
/// a volume with the data that the app has left behind. `switch_to` has the names that the deployer has agreed to.
///
/// # Errors
/// It would return to such a volume.
pub fn check(present: &App, place: &str, new: &AppSpec, switch_to: &[String]) -> Result<(), Problem> {
    match reverted(present, new, switch_to) {
        Some((copy, other)) => {
            let why = format!("{place} mounts the volume {other}, which has been replaced with {copy}");
            let hint = format!("write {copy} in its place, or pass `--switch-to {other}` to mount {other}");
            Err(Problem { names: vec![other.to_owned()], ..Problem::new(Reason::Refused, why).hint(hint) })
        }
        None => Ok(()),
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
        let (on_copy, on_original) = (App::new("shop", copy.clone()), App::new("shop", original.clone()));
        assert_eq!(reverted(&on_copy, &original, &[]), Some(("data-before-v2", "data")));
        for (present, new) in [(&on_copy, &copy), (&on_copy, &other), (&on_original, &copy)] {
            assert_eq!(reverted(present, new, &[]), None);
        }
    }

    #[test]
    fn agreeing_to_one_return_does_not_allow_another() {
        let mut app = App::new("shop", mounting("data"));
        switch(&mut app, "data", "copy").unwrap();
        switch(&mut app, "logs", "logs-copy").unwrap();
        let deploy = |agreed: &[String]| check(&app, "shpyrd.yaml", &mounting("data"), agreed);
        assert_eq!(deploy(&["data".into()]).unwrap_err().names, ["logs"]);
        assert!(deploy(&["data".into(), "logs".into()]).is_ok());
    }

    #[test]
    fn a_switch_moves_every_mount_and_no_deploy_undoes_it_unasked() {
        let mut app = App::new("shop", mounting("data"));
        assert!(switch(&mut app, "absent", "copy").unwrap_err().error.contains("absent is not mounted"));
        assert!(switch(&mut app, "data", "logs").unwrap_err().error.contains("logs is already mounted"));
        switch(&mut app, "data", "copy").unwrap();
        assert_eq!(app.spec, mounting("copy"));
        let deploy = |volume: &str, agreed: &[String]| check(&app, "shpyrd.yaml", &mounting(volume), agreed);
        assert_eq!(deploy("data", &[]).unwrap_err().names, ["data"]);
        assert!(deploy("data", &["data".into()]).is_ok() && deploy("copy", &[]).is_ok());
    }
}
