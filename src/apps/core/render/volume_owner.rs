//! As whom a pod of the platform opens a volume whose processes have users of their own.
//!
//! In: a pod, a release and a volume. Out: the pod's security context. IO: none.

use k8s_openapi::api::core::v1::PodSpec;

use super::identity::as_volume_owner;
use crate::api::{Mount, ReleaseSpec, RunAs};

/// Like [`as_volume_owner`], for the first of `volumes` that the release mounts. A volume that is being restored names
/// its origin after itself, since nothing mounts it yet.
pub fn as_owner_of(pod: &mut PodSpec, release: &ReleaseSpec, volumes: &[&str], fills: bool) {
    let users = volumes.iter().map(|volume| users(release, volume)).find(|users| !users.is_empty());
    let users = users.unwrap_or_default();
    let Some(owner) = owner(release, &users).filter(|_| !release.resolved.is_empty()) else {
        return as_volume_owner(pod, release, fills);
    };
    as_volume_owner(pod, &ReleaseSpec { run_as: Some(owner.clone()), ..ReleaseSpec::default() }, fills);
    // Without root, the files of the other users can be read only through their groups.
    for user in users.iter().filter(|user| user.uid != owner.uid && !owner.allowed) {
        let groups = pod.security_context.get_or_insert_default().supplemental_groups.get_or_insert_default();
        let group = i64::from(user.gid.unwrap_or(user.uid));
        if !groups.contains(&group) {
            groups.push(group);
        }
    }
}

/// The users of the processes that write to a volume, or else of those that read it.
fn users<'a>(release: &'a ReleaseSpec, volume: &str) -> Vec<&'a RunAs> {
    let of = |read_only: bool| {
        let is_it = |mount: &Mount| mount.name == volume && mount.read_only == read_only;
        let mounting = release.processes.iter().filter(|(_, process)| process.volumes.iter().any(is_it));
        Vec::from_iter(mounting.filter_map(|(name, _)| release.run_as_of(name)))
    };
    let writers = of(false);
    if writers.is_empty() { of(true) } else { writers }
}

/// The only user of the files. If they have several owners or unknown ones, root alone can read and restore them all,
/// so it is chosen wherever the release shows that the project allows it.
fn owner<'a>(release: &'a ReleaseSpec, users: &[&'a RunAs]) -> Option<&'a RunAs> {
    let first = users.first().copied();
    if first.is_some_and(|first| users.iter().all(|user| user.uid == first.uid)) {
        return first;
    }
    let mut all = release.processes.keys().filter_map(|name| release.run_as_of(name));
    all.find(|user| user.uid == 0 && user.allowed).or(first)
}

#[cfg(test)]
mod tests {
    use k8s_openapi::api::core::v1::Container;
    use serde_json::{Value, json};

    use super::*;

    /// Each process has a user, and mounts one volume.
    fn release(processes: &[(&str, u32, &str, bool)]) -> ReleaseSpec {
        let mut release = ReleaseSpec { run_as: Some(RunAs { uid: 1000, ..RunAs::default() }), ..Default::default() };
        for &(name, uid, volume, read_only) in processes {
            let mount = Mount { name: volume.into(), read_only, ..Mount::default() };
            release.processes.entry(name.into()).or_default().volumes.push(mount);
            let user = RunAs { uid, gid: Some(uid), allowed: uid == 0, ..RunAs::default() };
            release.resolved.entry(name.into()).or_default().run_as = Some(user);
        }
        release
    }

    fn pod(release: &ReleaseSpec, volumes: &[&str]) -> Value {
        let mut pod = PodSpec { containers: vec![Container::default()], ..PodSpec::default() };
        as_owner_of(&mut pod, release, volumes, true);
        json!(pod)
    }

    #[test]
    fn each_volume_is_opened_as_the_process_that_writes_to_it() {
        let release = release(&[("db", 999, "rows", false), ("php", 33, "files", false), ("web", 0, "files", true)]);
        let user = |volumes: &[&str]| pod(&release, volumes)["securityContext"]["runAsUser"].take();
        assert_eq!([user(&["rows"]), user(&["files"]), user(&["copy", "rows"]), user(&["unknown"])], [999, 33, 999, 0]);
    }

    #[test]
    fn the_files_of_several_writers_need_root_or_else_their_groups() {
        let (php, cron) = (("php", 33, "files", false), ("cron", 82, "files", false));
        let as_root = pod(&release(&[php, cron, ("db", 0, "rows", false)]), &["files"]);
        assert_eq!(as_root["securityContext"]["runAsUser"], 0);
        assert_eq!(as_root["containers"][0]["securityContext"]["capabilities"]["add"][0], "CHOWN");
        let context = pod(&release(&[php, cron]), &["files"])["securityContext"].take();
        assert_eq!([&context["runAsUser"], &context["supplementalGroups"]], [&json!(82), &json!([82, 33])]);
    }

    #[test]
    fn an_app_with_one_user_gets_the_same_pod_as_from_its_release() {
        let mut release = release(&[("web", 33, "files", false)]);
        release.resolved.clear();
        let mut want = PodSpec { containers: vec![Container::default()], ..PodSpec::default() };
        as_volume_owner(&mut want, &release, true);
        assert_eq!([pod(&release, &["files"]), pod(&release, &["unknown"])], [json!(want), json!(want)]);
    }
}
