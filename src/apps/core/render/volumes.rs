//! The volumes of a process: its mounts, who owns their files, and the init containers that fill an empty one.
//!
//! The kubelet makes all files writable for a pod's `fsGroup` whenever the volume's top folder has another group or
//! mode. That breaks programs which check modes, and processes that share a volume would take it from each other. So
//! where root is allowed, the filler sets the owners as Docker does, and there is no `fsGroup`. Elsewhere, all
//! processes that share a volume have the same one.

use std::collections::{BTreeMap, BTreeSet};

use bko_base::json;
use bko_workload::parts;
use k8s_openapi::api::core::v1::{
    Affinity, Container, EmptyDirVolumeSource, PodAffinity, PodAffinityTerm, PodSpec, ResourceRequirements, VolumeMount,
};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{LabelSelector, LabelSelectorRequirement};

use crate::api::{Mount, Process, ReleaseSpec, RunAs, label};
use crate::config::Config;
use crate::mounts::image_volumes::{self, Place};
use crate::mounts::inherited::{self, Mounted};
use crate::volume_fill::Fill;
use crate::{command, project};

/// The init container that copies the agent out of the platform's image. No process type can have its name.
pub(crate) const AGENT_CONTAINER: &str = "1-agent";
/// The init container that runs the agent in the process's image, which may have no shell.
pub(crate) const FILL_CONTAINER: &str = "2-fill";
const AGENT_VOLUME: &str = "bko-agent";
const AGENT_FOLDER: &str = "/.bko-agent";
/// Below it the filler has the volumes, since at their own paths they would hide the image's files.
const FILL_FOLDER: &str = "/.bko-fill";
/// The start of the name of a temporary volume. A number follows.
const TEMPORARY_VOLUME: &str = "bko-temporary-";
/// These temporary folders need no files of the image, and so no filler.
const UNFILLED_FOLDERS: [&str; 2] = ["/tmp", "/var/tmp"];
/// Without the last, the mode of another group's file would lose the bit `setgid`.
const FILL_CAPABILITIES: [&str; 4] = ["CHOWN", "DAC_OVERRIDE", "FOWNER", "FSETID"];

/// The process `name`, and all that are joined to it through the volumes that `counts` accepts.
fn sharers<'a>(
    processes: &'a BTreeMap<String, Process>,
    name: &str,
    counts: impl Fn(&str) -> bool,
) -> BTreeSet<&'a str> {
    let (mut found, mut open) = (BTreeSet::new(), Vec::from_iter(processes.get_key_value(name)));
    while let Some((name, process)) = open.pop() {
        if found.insert(name.as_str()) {
            let is_shared =
                |mount: &Mount| process.volumes.iter().any(|own| own.name == mount.name && counts(&own.name));
            open.extend(processes.iter().filter(|(_, other)| other.volumes.iter().any(is_shared)));
        }
    }
    found
}

/// The processes on whose node a pod with these mounts runs, and the volumes that may be on another node.
///
/// Such a volume `is_on_one_node`, and a run has it from a process that shares no volume with the first.
pub(crate) fn neighbours<'a>(
    release: &'a ReleaseSpec,
    mounts: &[Mounted<'a>],
    is_on_one_node: impl Fn(&str) -> bool,
) -> (BTreeSet<&'a str>, BTreeSet<&'a str>) {
    let bound = Vec::from_iter(mounts.iter().copied().filter(|one| is_on_one_node(&one.mount.name)));
    let Some(first) = bound.first() else { return Default::default() };
    let processes = sharers(&release.processes, first.process, &is_on_one_node);
    let distant = bound.iter().filter(|one| !processes.contains(one.process));
    let distant = distant.map(|one| one.mount.name.as_str()).collect();
    (processes, distant)
}

/// Puts a read-only, empty folder in the place of a volume that a run cannot reach, so that a write fails there.
pub(crate) fn withhold(pod: &mut PodSpec, volume: &str) {
    let claim = project::claim(volume);
    for one in pod.volumes.iter_mut().flatten().filter(|one| one.name == claim) {
        (one.persistent_volume_claim, one.empty_dir) = (None, Some(EmptyDirVolumeSource::default()));
    }
    let mounts = pod.containers.iter_mut().flat_map(|container| container.volume_mounts.iter_mut().flatten());
    mounts.filter(|mount| mount.name == claim).for_each(|mount| mount.read_only = Some(true));
}

/// Keeps a pod on the node that has a pod of these processes, which include its own.
///
/// The scheduler lets the first of them go anywhere, because it matches its own term. That needs one term for all
/// volumes. The term selects by process type, so it also finds a pod that had the volume before it was shared.
pub(crate) fn beside(pod: &mut PodSpec, processes: &BTreeSet<&str>) {
    beside_labelled(pod, label::PROCESS, processes.iter().map(|name| (*name).to_owned()).collect());
}

/// Keeps a pod on the node that has a pod whose label `key` has one of these values.
pub fn beside_labelled(pod: &mut PodSpec, key: &str, values: Vec<String>) {
    let requirement = LabelSelectorRequirement { key: key.into(), operator: "In".into(), values: Some(values) };
    let term = PodAffinityTerm {
        label_selector: Some(LabelSelector { match_expressions: Some(vec![requirement]), match_labels: None }),
        topology_key: "kubernetes.io/hostname".into(),
        ..PodAffinityTerm::default()
    };
    let required =
        PodAffinity { required_during_scheduling_ignored_during_execution: Some(vec![term]), ..PodAffinity::default() };
    pod.affinity = Some(Affinity { pod_affinity: Some(required), ..Affinity::default() });
}

fn volume_mount(mount: &Mount, path: &str) -> VolumeMount {
    VolumeMount { sub_path: mount.sub_path.clone(), ..parts::mount(&project::claim(&mount.name), path) }
}

/// `is_run` says whether the pod ends by itself. Running instances of an earlier version must keep their template.
pub(super) fn mount(
    pod: &mut PodSpec,
    release: &ReleaseSpec,
    (name, process): (&str, &Process),
    mounts: &[Mounted<'_>],
    is_run: bool,
) {
    let mut all = Vec::from_iter(mounts.iter().map(|one| one.mount.clone()));
    if is_run || release.pod_defaults.contains_key(name) {
        for (_, place) in image_volumes::places(release, name, process, mounts) {
            if let Place::Within(mount) = place {
                all.push(mount);
            }
        }
    }
    for mount in &all {
        for container in &mut pod.containers {
            let read_only = mount.read_only.then_some(true);
            let mounted = VolumeMount { read_only, ..volume_mount(mount, &mount.path) };
            container.volume_mounts.get_or_insert_default().push(mounted);
        }
        let (claim, volumes) = (project::claim(&mount.name), pod.volumes.get_or_insert_default());
        if volumes.iter().all(|volume| volume.name != claim) {
            volumes.push(parts::claim_volume(&claim, &claim));
        }
    }
    let groups = BTreeSet::from_iter(mounts.iter().map(|one| fs_group(release, one.process)));
    let Some(first) = groups.first() else { return };
    let context = pod.security_context.get_or_insert_default();
    if groups.len() == 1 {
        // A new disk belongs to root.
        context.fs_group = *first;
        context.fs_group_change_policy = Some("OnRootMismatch".into());
    } else {
        // One `fsGroup` would take the other volumes away from the processes that are using them.
        context.supplemental_groups = Some(groups.iter().flatten().copied().collect());
    }
}

fn is_filled(process: &Process, mount: &Mount) -> bool {
    mount.fill.unwrap_or(process.has_own_image())
}

/// The root user as whom the volumes of a process are prepared, if the release has one that an administrator has
/// allowed. A process that has nothing to do with filled volumes or other images keeps its `fsGroup` instead.
fn preparing_root<'a>(release: &'a ReleaseSpec, name: &str) -> Option<&'a RunAs> {
    let is_like_docker =
        |process: &Process| process.has_own_image() || process.volumes.iter().any(|mount| mount.fill == Some(true));
    let mut group =
        sharers(&release.processes, name, |_| true).into_iter().filter_map(|one| release.processes.get(one));
    if !group.any(is_like_docker) {
        return None;
    }
    release.processes.keys().filter_map(|one| release.run_as_of(one)).find(|user| user.uid == 0 && user.allowed)
}

fn fs_group(release: &ReleaseSpec, name: &str) -> Option<i64> {
    if preparing_root(release, name).is_some() {
        return None;
    }
    let own_group = |name: &str| super::identity::volume_group_of(release, name);
    sharers(&release.processes, name, |_| true).into_iter().filter_map(own_group).min()
}

/// Adds the init containers that prepare the empty volumes of a process, if it has any to prepare.
pub(crate) fn fill_volumes(pod: &mut PodSpec, release: &ReleaseSpec, name: &str, config: &Config) {
    let Some(process) = release.processes.get(name) else { return };
    let (mounts, mut temporary) = (inherited::of_process(release, name, process), Vec::new());
    if release.pod_defaults.contains_key(name) {
        let places = image_volumes::places(release, name, process, &mounts).into_iter();
        temporary.extend(places.filter(|(_, place)| *place == Place::Temporary).map(|(folder, _)| folder));
    }
    fill(pod, release, (name, process), (&mounts, temporary), config);
}

/// Adds the init containers that prepare the empty volumes of these mounts. The `temporary` folders of the image's
/// `VOLUME` become volumes too, so that they count toward the pod's limit.
pub(super) fn fill(
    pod: &mut PodSpec,
    release: &ReleaseSpec,
    (name, process): (&str, &Process),
    (mounts, temporary): (&[Mounted<'_>], Vec<&str>),
    config: &Config,
) {
    let needs_files = |folder: &&str| !UNFILLED_FOLDERS.contains(folder);
    let own_root = release.run_as_of(name).filter(|user| user.uid == 0 && user.allowed);
    let root = mounts.iter().find_map(|one| preparing_root(release, one.process));
    let root = root.or(own_root.filter(|_| temporary.iter().any(needs_files)));
    let mut fills = Vec::new();
    let mut prepare = |mount: VolumeMount, source: Option<String>, user: Option<&RunAs>| {
        let owner = user.filter(|user| root.is_some() && user.uid != 0).map(|user| (user.uid, user.gid.unwrap_or(0)));
        if source.is_some() || owner.is_some() {
            fills.push((Fill { folder: mount.mount_path.clone(), source, keeps_owners: root.is_some(), owner }, mount));
        }
    };
    for (index, Mounted { process: user, mount }) in mounts.iter().enumerate() {
        let source = is_filled(process, mount).then(|| mount.path.clone());
        let user = release.run_as_of(user).filter(|_| !mount.read_only);
        prepare(volume_mount(mount, &format!("{FILL_FOLDER}/{index}")), source, user);
    }
    for (index, folder) in temporary.iter().enumerate().filter(|(_, folder)| needs_files(folder)) {
        let volume = format!("{TEMPORARY_VOLUME}{index}");
        let mount = parts::mount(&volume, &format!("{FILL_FOLDER}/{volume}"));
        prepare(mount, Some((*folder).to_owned()), release.run_as_of(name));
    }
    if !fills.is_empty() {
        if !place(pod, release, name, config) {
            return;
        }
        add_filler(pod, fills, root, config);
    }
    for (index, folder) in temporary.into_iter().enumerate() {
        let volume = format!("{TEMPORARY_VOLUME}{index}");
        for container in &mut pod.containers {
            container.volume_mounts.get_or_insert_default().push(parts::mount(&volume, folder));
        }
        pod.volumes.get_or_insert_default().push(parts::empty_dir(&volume, None));
    }
}

fn add_filler(pod: &mut PodSpec, fills: Vec<(Fill, VolumeMount)>, root: Option<&RunAs>, config: &Config) {
    let mut args = parts::strings(&["app-agent", "fill"]);
    args.extend(fills.iter().map(|(fill, _)| json::to_value(fill).to_string()));
    let mut mounts = Vec::from_iter(fills.into_iter().map(|(_, mount)| mount));
    // With the resources of the process, the pod takes no more of a quota.
    let resources = pod.containers.first().and_then(|run| run.resources.clone());
    let container = |name: &str, image: &str| Container {
        resources: resources.clone(),
        termination_message_policy: Some("FallbackToLogsOnError".into()),
        ..parts::restricted_container(name, image, &ResourceRequirements::default())
    };
    let agent = Container {
        args: Some(parts::strings(&["app-agent", "install", AGENT_FOLDER])),
        volume_mounts: Some(vec![parts::mount(AGENT_VOLUME, AGENT_FOLDER)]),
        ..container(AGENT_CONTAINER, &config.image)
    };
    mounts.push(parts::read_only_mount(AGENT_VOLUME, AGENT_FOLDER));
    let image = pod.containers.first().and_then(|run| run.image.clone()).unwrap_or_default();
    let mut filler = Container {
        command: Some(vec![format!("{AGENT_FOLDER}/bko-install")]),
        args: Some(command::literal(&args)),
        working_dir: Some("/".into()),
        volume_mounts: Some(mounts),
        ..container(FILL_CONTAINER, &image)
    };
    if let Some(root) = root {
        let context = filler.security_context.get_or_insert_default();
        (context.run_as_user, context.run_as_group, context.run_as_non_root) = (Some(0), Some(0), Some(false));
        context.capabilities.get_or_insert_default().add = Some(parts::strings(&FILL_CAPABILITIES));
        // The filler must not be the node's root where the project's own root is not.
        pod.host_users = root.user_namespace.then_some(false);
    }
    pod.volumes.get_or_insert_default().push(parts::empty_dir(AGENT_VOLUME, None));
    pod.init_containers.get_or_insert_default().extend([agent, filler]);
}

/// Keeps the pod to nodes that can run the platform's image too. Returns whether there can be any.
fn place(pod: &mut PodSpec, release: &ReleaseSpec, name: &str, config: &Config) -> bool {
    let (ours, theirs) = (&config.addons.wait_architectures, &release.image_of(name).architectures);
    if ours.is_empty() || (!theirs.is_empty() && theirs.iter().all(|one| ours.contains(one))) {
        return true;
    }
    let Some(common) = ours.iter().find(|one| theirs.is_empty() || theirs.contains(one)) else { return false };
    pod.node_selector.get_or_insert_default().insert("kubernetes.io/arch".into(), common.clone());
    true
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    /// The pod of `app`, which runs as user 33 and shares a volume with `proxy`.
    fn app_pod(proxy_user: Value, fill: Value) -> Value {
        let mounts = json!([{"name": "site", "path": "/srv/$x", "subPath": "www", "fill": fill}]);
        let release: ReleaseSpec = json::from_value(&json!({
            "app": "shop", "number": 1, "envSecret": "e", "envHash": "h", "reason": "deploy",
            "basis": {"image": "", "processes": "", "env": "", "config": ""},
            "image": {"reference": "i", "user": "7"},
            "processes": {
                "app": {"image": "a", "volumes": mounts},
                "proxy": {"image": "p", "volumes": [{"name": "site", "path": "/site", "readOnly": true}]},
            },
            "resolved": {"app": {"runAs": {"uid": 33, "gid": 34}}, "proxy": {"runAs": proxy_user}},
        }))
        .unwrap();
        let mut pod = PodSpec { containers: vec![Container::default()], ..PodSpec::default() };
        let process = &release.processes["app"];
        mount(&mut pod, &release, ("app", process), &inherited::of_process(&release, "app", process), false);
        fill_volumes(&mut pod, &release, "app", &Config::default());
        json!(pod)
    }

    #[test]
    fn where_root_is_allowed_the_filler_sets_the_owners_and_the_kubelet_changes_no_mode() {
        let pod = app_pod(json!({"uid": 0, "allowed": true, "userNamespace": true}), Value::Null);
        let filler = &pod["initContainers"][1];
        let found =
            json!([pod["securityContext"]["fsGroup"], filler["securityContext"]["runAsUser"], pod["hostUsers"]]);
        assert_eq!(found, json!([null, 0, false]));
        let want = r#"{"folder":"/.bko-fill/0","source":"/srv/$$x","keepsOwners":true,"owner":[33,34]}"#;
        assert_eq!(filler["args"][2], want);
        assert_eq!(
            filler["volumeMounts"][0],
            json!({"name": "vol-site", "mountPath": "/.bko-fill/0", "subPath": "www"})
        );
    }

    #[test]
    fn without_root_the_sharers_have_one_group_and_the_filler_has_no_further_rights() {
        let pod = app_pod(json!({"uid": 20}), Value::Null);
        assert_eq!(pod["securityContext"]["fsGroup"], 20);
        let context = &pod["initContainers"][1]["securityContext"];
        assert_eq!(json!([context["runAsUser"], context["capabilities"]]), json!([null, {"drop": ["ALL"]}]));
        assert!(app_pod(json!({"uid": 20}), json!(false))["initContainers"].is_null());
    }
}
