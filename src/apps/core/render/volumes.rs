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
    Affinity, Container, PodAffinity, PodAffinityTerm, PodSpec, ResourceRequirements, VolumeMount,
};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{LabelSelector, LabelSelectorRequirement};

use crate::api::{Mount, Process, ReleaseSpec, RunAs, label};
use crate::config::Config;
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
/// Without the last, the mode of another group's file would lose the bit `setgid`.
const FILL_CAPABILITIES: [&str; 4] = ["CHOWN", "DAC_OVERRIDE", "FOWNER", "FSETID"];

/// The process `name`, and all that are joined to it through the volumes that `counts` accepts.
pub(crate) fn sharers<'a>(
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

/// Keeps a pod on the node that has a pod of these processes, which include its own.
///
/// The scheduler lets the first of them go anywhere, because it matches its own term. That needs one term for all
/// volumes. The term selects by process type, so it also finds a pod that had the volume before it was shared.
pub(crate) fn beside(pod: &mut PodSpec, processes: &BTreeSet<&str>) {
    let values = Some(processes.iter().map(|name| (*name).to_owned()).collect());
    let requirement = LabelSelectorRequirement { key: label::PROCESS.into(), operator: "In".into(), values };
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

pub(super) fn mount(pod: &mut PodSpec, release: &ReleaseSpec, name: &str, process: &Process) {
    for mount in &process.volumes {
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
    if !process.volumes.is_empty() {
        // A new disk belongs to root.
        let context = pod.security_context.get_or_insert_default();
        context.fs_group = fs_group(release, name);
        context.fs_group_change_policy = Some("OnRootMismatch".into());
    }
}

fn is_filled(process: &Process, mount: &Mount) -> bool {
    mount.fill.unwrap_or(process.image.is_some())
}

/// The root user as whom the volumes of a process are prepared, if the release has one that an administrator has
/// allowed. A process that has nothing to do with filled volumes or other images keeps its `fsGroup` instead.
fn preparing_root<'a>(release: &'a ReleaseSpec, name: &str) -> Option<&'a RunAs> {
    let is_like_docker =
        |process: &Process| process.image.is_some() || process.volumes.iter().any(|mount| mount.fill == Some(true));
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
    let root = preparing_root(release, name);
    let user = release.run_as_of(name).filter(|user| root.is_some() && user.uid != 0);
    let (mut mounts, mut args) = (Vec::new(), parts::strings(&["app-agent", "fill"]));
    for (index, mount) in process.volumes.iter().enumerate() {
        let source = is_filled(process, mount).then(|| mount.path.clone());
        let owner = user.filter(|_| !mount.read_only).map(|user| (user.uid, user.gid.unwrap_or(0)));
        if source.is_some() || owner.is_some() {
            let fill = Fill { folder: format!("{FILL_FOLDER}/{index}"), source, keeps_owners: root.is_some(), owner };
            mounts.push(volume_mount(mount, &fill.folder));
            args.push(json::to_value(&fill).to_string());
        }
    }
    if mounts.is_empty() || !place(pod, release, name, config) {
        return;
    }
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
        mount(&mut pod, &release, "app", &release.processes["app"]);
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
