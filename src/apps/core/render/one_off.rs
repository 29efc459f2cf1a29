//! The pod of `app run`, which runs one command with a release's image, environment and volumes for an hour at most.

use std::borrow::Cow;

use bko_workload::pod;
use k8s_openapi::api::core::v1::{
    Affinity, NodeAffinity, NodeSelector, NodeSelectorRequirement, NodeSelectorTerm, Pod, PodSpec,
};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;

use super::{own_settings, owned_by, process, volumes};
use crate::api::{Process, Release, ReleaseSpec, TEMPORARY_SIZE};
use crate::config::Config;
use crate::mounts::inherited;
use crate::{command, project};

/// The process type of a one-off command.
const RUN: &str = "run";

/// A one-off command before it has its words.
pub struct OneOff<'a> {
    release: &'a Release,
    /// The process type whose image, user and variables it has.
    name: &'a str,
    process: Cow<'a, Process>,
}

/// The pod of a command that names no process type.
pub fn one_off(release: &Release, command: Vec<String>) -> Pod {
    OneOff::new(release, None).pod(command)
}

impl<'a> OneOff<'a> {
    /// A command like the process type `wanted`. Without one that the release has, it has only the limits of `web` or
    /// of the first process type, unless every process has its own image.
    pub fn new(release: &'a Release, wanted: Option<&str>) -> Self {
        let spec = &release.spec;
        let main = spec.main_process().and_then(|name| spec.processes.get_key_value(name));
        let chosen = wanted.and_then(|name| spec.processes.get_key_value(name));
        if let Some((name, process)) = chosen.or(main.filter(|_| spec.is_imageless())) {
            return Self { release, name, process: Cow::Borrowed(process) };
        }
        let (resources, temporary_size) =
            main.map(|(_, main)| (main.resources.clone(), main.temporary_size.clone())).unwrap_or_default();
        Self { release, name: RUN, process: Cow::Owned(Process { resources, temporary_size, ..Process::default() }) }
    }

    /// The names of the volumes that it mounts. One may be named twice.
    pub fn volumes(&self) -> Vec<&str> {
        let mounts = inherited::of_run(&self.release.spec, self.name, &self.process);
        mounts.into_iter().map(|one| one.mount.name.as_str()).collect()
    }

    /// Its pod. One word with spaces is a line for a shell. It never gets the host name of its process, at which it
    /// would find itself instead of that server.
    pub fn pod(&self, command: Vec<String>) -> Pod {
        let release = self.release;
        let mut command = command::literal(&command);
        if matches!(command.as_slice(), [line] if line.contains(char::is_whitespace)) {
            command.splice(..0, [command::SHELL.into(), "-c".into()]);
        }
        // The entrypoint of a process's own image usually starts that image's server.
        // That of buildpacks is their launcher, without which no program is found.
        let config = release.spec.image_of(self.name).config.as_ref();
        let is_launched = self.process.build.is_some() && config.is_some_and(|config| config.buildpacks);
        let has_entrypoint = is_launched || (release.spec.image_defaults && !self.process.has_own_image());
        if let Some(config) = config.filter(|_| has_entrypoint) {
            command = command::entered(config, command);
        }
        let like = Process { command, args: Vec::new(), port: None, ..Process::clone(&self.process) };
        let (_, mut spec) = process::pod_of(release, self.name, &like, true);
        own_settings::limit_temporary_files(&mut spec, like.temporary_size.or_else(|| default_size(&release.spec)));
        // With the labels of the process, its Service would send requests to this pod.
        let template = process::pod_metadata(release, RUN);
        spec.containers.iter_mut().for_each(|container| container.name = RUN.into());
        let metadata = ObjectMeta {
            name: None,
            generate_name: Some(format!("{}-run-", release.spec.app)),
            labels: template.labels,
            ..owned_by(release, &release.spec.app, String::new())
        };
        let spec = PodSpec { restart_policy: Some("Never".into()), active_deadline_seconds: Some(3600), ..spec };
        Pod { metadata, spec: Some(spec), status: None }
    }

    /// Sends its pod to the node that has its volumes mounted, and prepares those that none of the `others` has.
    /// Returns the volumes that are mounted on another node, in whose place the pod gets read-only folders.
    pub fn place(
        &self,
        pod: &mut PodSpec,
        others: &[Pod],
        is_shared: &dyn Fn(&str) -> bool,
        config: Option<&Config>,
    ) -> Vec<&str> {
        let (mut node, mut distant, mut unused) = (None, Vec::new(), Vec::new());
        for mounted in inherited::of_run(&self.release.spec, self.name, &self.process) {
            let volume = mounted.mount.name.as_str();
            let Some(found) = mounting_node(others, &project::claim(volume)) else {
                unused.push(mounted);
                continue;
            };
            if !is_shared(volume) && *node.get_or_insert(found) != found && !distant.contains(&volume) {
                volumes::withhold(pod, volume);
                distant.push(volume);
            }
        }
        pod.affinity = node.map(on_node);
        if let Some(config) = config {
            volumes::fill(pod, &self.release.spec, (self.name, &self.process), (&unused, Vec::new()), config);
        }
        distant
    }
}

/// The release's default, or the present one for a release of an earlier version.
fn default_size(release: &ReleaseSpec) -> Option<String> {
    release.pod_defaults.values().next().map_or(Some(TEMPORARY_SIZE.into()), |any| any.temporary_size.clone())
}

/// The node on which one of these pods has a claim mounted.
pub fn mounting_node<'a>(pods: &'a [Pod], claim: &str) -> Option<&'a str> {
    let alive = pods.iter().filter(|one| !["Succeeded", "Failed"].contains(&pod::phase(one)));
    let mut mounting = alive.filter_map(|one| one.spec.as_ref()).filter(|spec| {
        let mut claims = spec.volumes.iter().flatten().filter_map(|volume| volume.persistent_volume_claim.as_ref());
        claims.any(|mounted| mounted.claim_name == claim)
    });
    mounting.find_map(|spec| spec.node_name.as_deref())
}

/// The affinity that keeps a pod to one node.
pub fn on_node(node: &str) -> Affinity {
    let values = Some(vec![node.into()]);
    let name = NodeSelectorRequirement { key: "metadata.name".into(), operator: "In".into(), values };
    let term = NodeSelectorTerm { match_fields: Some(vec![name]), match_expressions: None };
    let node_affinity = NodeAffinity {
        required_during_scheduling_ignored_during_execution: Some(NodeSelector { node_selector_terms: vec![term] }),
        ..NodeAffinity::default()
    };
    Affinity { node_affinity: Some(node_affinity), ..Affinity::default() }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::api::label;

    fn release(processes: Value, resolved: Value) -> Release {
        let mut spec = json!(Release::default().spec);
        spec["image"] = json!({"reference": image("app"), "user": "7"});
        (spec["processes"], spec["resolved"]) = (processes, resolved);
        Release { spec: bko_base::json::from_value(&spec).unwrap(), ..Release::default() }
    }

    fn image(name: &str) -> String {
        format!("example.org/{name}@sha256:{}", "0".repeat(64))
    }

    fn mounting(volume: &str) -> Value {
        json!({"volumes": [{"name": volume, "path": format!("/{volume}")}]})
    }

    fn instance(volume: &str, node: &str) -> Pod {
        let volumes = json!([{"name": "a", "persistentVolumeClaim": {"claimName": project::claim(volume)}}]);
        bko_base::json::from_value(&json!({"spec": {"containers": [], "nodeName": node, "volumes": volumes}})).unwrap()
    }

    #[test]
    fn a_command_gets_the_image_and_the_volumes_of_its_process_and_neither_its_name_nor_its_connections() {
        let mut db = mounting("data");
        bko_base::json::merge(&mut db, json!({"image": "example.org/db", "args": ["serve"], "hostname": "db"}));
        let release = release(json!({"db": db}), json!({"db": {"pinned": {"image": {"reference": image("db")}}}}));

        let pod = json!(OneOff::new(&release, Some("db")).pod(vec!["echo $HOME".into()]));
        let container = &pod["spec"]["containers"][0];
        assert_eq!([&container["name"], &container["image"]], [&json!("run"), &json!(image("db"))]);
        // The kubelet reads `$$` as one dollar sign.
        assert_eq!(container["command"], json!(["/bin/sh", "-c", "echo $$HOME"]));
        assert!(container["args"].is_null() && pod["spec"]["hostname"].is_null(), "{pod}");
        assert_eq!(container["volumeMounts"], json!([{"name": "vol-data", "mountPath": "/data"}]));
        assert_eq!(container["resources"]["limits"]["ephemeral-storage"], "2Gi");
        assert_eq!(pod["metadata"]["labels"][label::PROCESS], "run");
        assert_eq!(pod["spec"]["restartPolicy"], "Never");
    }

    #[test]
    fn a_command_joins_its_volumes_on_their_node_and_cannot_write_to_one_of_another_node() {
        let release = release(json!({"web": mounting("data"), "worker": mounting("jobs")}), json!({}));
        let command = OneOff::new(&release, None);
        let placed = |node_of_jobs: &str| {
            let mut pod = command.pod(vec!["true".into()]).spec.unwrap();
            let others = [instance("data", "one"), instance("jobs", node_of_jobs)];
            let distant = command.place(&mut pod, &others, &|_| false, Some(&Config::default()));
            assert_eq!(pod.affinity, Some(on_node("one")));
            let pod = json!(pod);
            assert_eq!(pod["securityContext"]["fsGroup"], 7);
            assert_eq!(pod["volumes"][0]["persistentVolumeClaim"]["claimName"], "vol-data");
            let claim = &pod["volumes"][1]["persistentVolumeClaim"]["claimName"];
            json!([distant, claim, pod["containers"][0]["volumeMounts"][1]["readOnly"]])
        };
        assert_eq!(placed("one"), json!([[], "vol-jobs", null]));
        assert_eq!(placed("two"), json!([["jobs"], null, true]));
    }

    #[test]
    fn a_command_takes_no_volume_away_from_a_process_with_another_user() {
        let users = json!({"worker": {"runAs": {"uid": 33}}});
        let release = release(json!({"web": mounting("data"), "worker": mounting("jobs")}), users);
        let context = json!(one_off(&release, vec!["true".into()]))["spec"]["securityContext"].take();
        assert_eq!(json!([context["fsGroup"], context["supplementalGroups"]]), json!([null, [7, 33]]));
    }
}
