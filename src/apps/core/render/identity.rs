//! As whom a pod runs, and what it may do.

use bko_workload::parts;
use k8s_openapi::api::core::v1::{PodSpec, Sysctl};

use crate::api::{Image, Process, ReleaseSpec, RunAs};

/// What a stock server does as root: it prepares folders, becomes another user, and signals that user's processes.
const CAPABILITIES: [&str; 7] = ["CHOWN", "DAC_OVERRIDE", "FOWNER", "KILL", "NET_BIND_SERVICE", "SETGID", "SETUID"];

/// What root also has in a process with its own image. Of Docker's defaults, only `MKNOD` and `NET_RAW` are missing.
const FURTHER_CAPABILITIES: [&str; 5] = ["AUDIT_WRITE", "FSETID", "SETFCAP", "SETPCAP", "SYS_CHROOT"];

pub(super) fn apply(pod: &mut PodSpec, release: &ReleaseSpec, name: &str, process: &Process) {
    if release.rollout.is_some() {
        let sysctl = Sysctl { name: "net.ipv4.ip_unprivileged_port_start".into(), value: "0".into() };
        pod.security_context.get_or_insert_default().sysctls = Some(vec![sysctl]);
    }
    let Some(user) = release.run_as_of(name) else { return };
    let context = pod.security_context.get_or_insert_default();
    (context.run_as_user, context.run_as_group) = (Some(user.uid.into()), user.gid.map(i64::from));
    context.run_as_non_root = Some(user.uid != 0);
    pod.host_users = user.user_namespace.then_some(false);
    for container in pod.containers.iter_mut().filter(|_| user.allowed) {
        let capabilities = container.security_context.get_or_insert_default().capabilities.get_or_insert_default();
        capabilities.add = Some(CAPABILITIES.map(str::to_owned).into());
    }
    if process.has_own_image() {
        as_in_docker(pod, user);
    }
    if !process.env.contains_key("HOME") {
        home(pod, user);
    }
}

/// Adds what stock images expect, as far as the project's level of Pod Security admits it.
fn as_in_docker(pod: &mut PodSpec, user: &RunAs) {
    for container in &mut pod.containers {
        let context = container.security_context.get_or_insert_default();
        // Programs such as `sudo` and `postdrop` change their user or group when they start.
        context.allow_privilege_escalation = Some(user.allowed);
        // Linux does not start a program with this file capability, such as Caddy, in a container that lacks it.
        let further: &[&str] = if user.allowed { &FURTHER_CAPABILITIES } else { &["NET_BIND_SERVICE"] };
        context.capabilities.get_or_insert_default().add.get_or_insert_default().extend(parts::strings(further));
    }
}

fn home(pod: &mut PodSpec, user: &RunAs) {
    let (Some(path), Some(container)) = (&user.home, pod.containers.first_mut()) else { return };
    container.env.get_or_insert_default().push(parts::variable("HOME", path.replace('$', "$$")));
    let mounts = &mut container.volume_mounts;
    if user.empty_home && mounts.iter().flatten().all(|mount| mount.mount_path != *path) {
        mounts.get_or_insert_default().push(parts::mount("home", path));
        pod.volumes.get_or_insert_default().push(parts::empty_dir("home", None));
    }
}

/// Lets a pod of ours open what the instances of a release have written to a volume, and no more than they can.
/// One that `fills` it also gets it as they would, so that their first mount changes no mode.
pub fn as_volume_owner(pod: &mut PodSpec, release: &ReleaseSpec, fills: bool) {
    let named = release.app_image().user.split(':').next().and_then(|uid| uid.parse().ok());
    let Some(user) = release.run_as.clone().or(named.map(|uid| RunAs { uid, ..RunAs::default() })) else { return };
    let (context, group) = (pod.security_context.get_or_insert_default(), volume_group(release));
    (context.run_as_user, context.run_as_group) = (Some(user.uid.into()), Some(user.gid.unwrap_or(user.uid).into()));
    // A runtime gives the group 0 to a user whom the image does not know, and only a member can give a file a group.
    let groups = Vec::from_iter(group.into_iter().chain(user.gid.is_none().then_some(0)));
    (context.run_as_non_root, context.supplemental_groups) =
        (Some(user.uid != 0), Some(groups).filter(|it| !it.is_empty()));
    context.fs_group = group.filter(|_| fills);
    pod.host_users = user.user_namespace.then_some(false);
    for container in pod.containers.iter_mut().filter(|_| user.allowed) {
        let capabilities = container.security_context.get_or_insert_default().capabilities.get_or_insert_default();
        // Without the last, the mode of another group's file would lose the bit `setgid`.
        let needed: &[&str] = if fills { &["CHOWN", "DAC_OVERRIDE", "FOWNER", "FSETID"] } else { &["DAC_OVERRIDE"] };
        capabilities.add = Some(parts::strings(needed));
    }
}

/// The group that gets a volume of the app's own image.
fn volume_group(release: &ReleaseSpec) -> Option<i64> {
    group_for(release.run_as.as_ref(), release.app_image())
}

/// The group that gets a volume of one process type.
pub(super) fn volume_group_of(release: &ReleaseSpec, process: &str) -> Option<i64> {
    group_for(release.run_as_of(process), release.image_of(process))
}

/// Root needs none.
fn group_for(user: Option<&RunAs>, image: &Image) -> Option<i64> {
    match user {
        Some(user) => [user.gid.unwrap_or(0), user.uid].into_iter().find(|id| *id != 0).map(i64::from),
        None => image.user.split(':').next()?.parse().ok(),
    }
}
