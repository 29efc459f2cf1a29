//! Where a release writes files that nobody keeps, although they look as if they were on a volume. Pure.

use std::collections::BTreeMap;
use std::path::Path;

use bko_apps_core::api::{App, Image, Mount, Process, Release, ReleaseSpec};
use bko_apps_core::mounts;
use bko_apps_core::validate::{RELEASE, WEB};

use super::hidden;

/// One sentence for each, with its cure.
pub(crate) fn warnings(release: &ReleaseSpec) -> Vec<String> {
    let one_offs = release.processes.iter().filter_map(|(name, process)| {
        let (who, cure) = match &process.schedule {
            _ if name == RELEASE => ("the release command".into(), "migrate files there, such as SQLite's,"),
            Some(_) => (format!("the schedule {name}"), "work on files there"),
            None => return None,
        };
        let lacking = lacking(release, |mount| {
            is_used_by(release, process.image.as_deref(), mount)
                && process.volumes.iter().all(|own| own.name != mount.name)
                && (name != RELEASE || may_migrate(release, mount))
        })?;
        Some(format!(
            "{who} runs without {lacking}, so files that it writes there are lost: {cure} in the process that \
             mounts the volume"
        ))
    });
    one_offs
        .chain(unmounted(release))
        .chain(unmounted_in_own_images(release))
        .chain(mounts::warnings(release))
        .collect()
}

/// The same of an app's latest release, and the variables of `env` that its add-ons hide.
pub(crate) fn of_app(app: &App, latest: Option<&Release>) -> Vec<String> {
    let Some(Release { spec, .. }) = latest else { return hidden::of_env(app, &app.spec.bindings) };
    [warnings(spec), hidden::of_env(app, &spec.bindings)].concat()
}

/// Whether a process of this own image, or else of the app's, has a mount. Another program does not miss those files.
pub(super) fn is_used_by(release: &ReleaseSpec, image: Option<&str>, mount: &Mount) -> bool {
    lasting(release).any(|process| process.image.as_deref() == image && process.volumes.contains(mount))
}

/// Whether the release command may be meant to work on a volume. One that `web` does without holds a worker's own
/// files and not the app's database, unless the command names its path.
fn may_migrate(release: &ReleaseSpec, mount: &Mount) -> bool {
    let mut words = release.processes.get(RELEASE).into_iter().flat_map(|one| one.command.iter().chain(&one.args));
    release.processes.get(WEB).is_none_or(|web| web.volumes.iter().any(|own| own.name == mount.name))
        || words.any(|word| word.contains(&mount.path))
}

/// Those volumes of the processes that always run which are missed, as in `the volume "data" (/data)`.
pub(super) fn lacking(release: &ReleaseSpec, is_missed: impl Fn(&Mount) -> bool) -> Option<String> {
    let lacking = lasting(release).flat_map(|process| &process.volumes).filter(|mount| is_missed(mount));
    let paths = BTreeMap::from_iter(lacking.map(|mount| (&mount.name, &mount.path)));
    let each = Vec::from_iter(paths.iter().map(|(name, path)| format!("\"{name}\" ({path})")));
    (!each.is_empty()).then(|| format!("the volume{} {}", if each.len() == 1 { "" } else { "s" }, each.join(", ")))
}

fn lasting(release: &ReleaseSpec) -> impl Iterator<Item = &Process> {
    let all = release.processes.iter().filter(|(name, process)| *name != RELEASE && process.schedule.is_none());
    all.map(|(_, process)| process)
}

/// The folders that an image declares as volumes, and that these mounts do not keep. Who has mounted a volume above
/// such a folder or within it has thought of it.
fn bare_folders(image: &Image, mounts: &[&Mount]) -> Option<String> {
    let has_volume = |folder: &Path| {
        let mut paths = mounts.iter().map(|mount| Path::new(&mount.path));
        paths.any(|mount| folder.starts_with(mount) || mount.starts_with(folder))
    };
    let declared = image.config.iter().flat_map(|config| &config.volumes);
    let bare = Vec::from_iter(declared.map(String::as_str).filter(|folder| !has_volume(Path::new(folder)))).join(", ");
    (!bare.is_empty()).then_some(bare)
}

fn unmounted_in_own_images(release: &ReleaseSpec) -> Vec<String> {
    let warning = |(name, process): (&String, &Process)| {
        let is_lasting = name != RELEASE && process.schedule.is_none() && !process.once;
        if process.image.is_none() || !is_lasting {
            return None;
        }
        let bare = bare_folders(release.image_of(name), &Vec::from_iter(&process.volumes))?;
        Some(format!(
            "the image of {name} declares VOLUME {bare}, but no volume is mounted there, so its files are lost at \
             each restart: to keep them, add a volume to `processes.{name}.volumes` in shpyrd.yaml"
        ))
    };
    release.processes.iter().filter_map(warning).collect()
}

fn unmounted(release: &ReleaseSpec) -> Option<String> {
    if release.has_only_process_images() {
        return None;
    }
    let of_app_image = lasting(release).filter(|process| process.image.is_none());
    let mounts = Vec::from_iter(of_app_image.flat_map(|process| &process.volumes));
    bare_folders(release.app_image(), &mounts).map(|bare| {
        format!(
            "the image declares VOLUME {bare}, but no volume is mounted there, so its files are lost at each \
                 release and restart: to keep them, create a volume, and add it to `processes.TYPE.volumes` in \
                 shpyrd.yaml"
        )
    })
}

#[cfg(test)]
mod tests {
    use bko_apps_core::image::describe;
    use serde_json::{Value, json};

    use super::*;

    fn said(declared: &Value, processes: Value) -> Vec<String> {
        let image = describe("i".into(), &json!({"config": {"Volumes": declared}}), Vec::new());
        warnings(&ReleaseSpec {
            image,
            processes: bko_base::json::from_value(&processes).unwrap(),
            ..Default::default()
        })
    }

    #[test]
    fn calm_warnings_name_each_one_off_that_lacks_a_volume() {
        let (data, none) = (json!([{"name": "data", "path": "/data"}]), json!(null));
        let processes = json!({
            "web": {"volumes": data}, "worker": {}, "release": {},
            "backup": {"schedule": "@daily"}, "sharing": {"schedule": "@daily", "volumes": data},
        });
        let starts = ["the schedule backup", "the release command"];
        let found = said(&none, processes);
        assert_eq!(found.len(), starts.len(), "{found:?}");
        for (warning, start) in found.iter().zip(starts) {
            assert!(warning.starts_with(&format!("{start} runs without the volume \"data\" (/data), ")), "{warning}");
        }
        assert!(
            said(&none, json!({"web": {}, "release": {}, "own": {"schedule": "@daily", "volumes": data}})).is_empty()
        );
    }

    #[test]
    fn calm_warnings_spare_a_release_command_the_volume_of_a_worker() {
        let worker = json!({"volumes": [{"name": "data", "path": "/data"}]});
        for (processes, want) in [
            (json!({"web": {}, "worker": worker, "release": {"command": ["migrate"]}}), 0),
            (json!({"web": {}, "worker": worker, "release": {"command": ["migrate", "/data/jobs.db"]}}), 1),
            (json!({"worker": worker, "release": {"command": ["migrate"]}}), 1),
        ] {
            assert_eq!(said(&Value::Null, processes.clone()).len(), want, "{processes}");
        }
    }

    #[test]
    fn calm_warnings_name_the_volumes_of_an_image_that_nothing_keeps() {
        let declared = json!({"/data/": {}, "/data/db": {}, "/database": {}, "uploads": {}, "/tmp": {}, "/srv": {}});
        let mounts = json!([{"name": "data", "path": "/data"}, {"name": "site", "path": "/srv/site"}]);
        let found = said(&declared, json!({"web": {"volumes": mounts}}));
        assert!(matches!(&found[..], [one] if one.contains("VOLUME /database, /uploads, but no")), "{found:?}");
    }

    #[test]
    fn a_process_with_its_own_image_answers_for_its_own_volumes() {
        let db = json!({"image": "mongo", "volumes": [{"name": "data", "path": "/data"}]});
        let processes = json!({"db": db, "web": {"image": "wiki"}, "job": {"image": "curl", "schedule": "@daily"}});
        let found = said(&json!({"/data": {}}), processes);
        assert!(matches!(&found[..], [one] if one.starts_with("the image of web declares VOLUME /data")), "{found:?}");
    }
}
