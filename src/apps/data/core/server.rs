//! Runs the server of a built-in database or key-value store: its claim, network policies, Service and StatefulSet.
//!
//! In: a [`Server`], which each kind of add-on fills in. Out: writes in the plan, and the add-on's state. IO: none.
//!
//! The stock image supplies only the programs. We set the command, the user and the data folder, so the image's
//! entrypoint never runs. Any change to the pod that is built here restarts every server at the next upgrade.

mod priority;

use bko_apps_core::data_loss::DATA_LOST;
use bko_apps_core::private_images::add_pull_secrets;
use bko_base::json;
use bko_workload::{parts, single_server};
use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::{Container, EnvVar, PersistentVolumeClaim, PodSpec, Volume};

use crate::network::{client_rule, delete_policies, keep_policies};
use crate::pass::{Pass, Phase, State, hash};
use crate::size::{Wanted, requirements};
use crate::{disk, health, lost};

/// The user and the group of the servers in their official Debian images.
const USER: i64 = 999;
/// The path at which the data volume is mounted.
pub(crate) const DISK: &str = "/var/lib/addon";

/// The objects of a server that already exist.
pub(crate) struct LiveServer {
    pub(crate) set: Option<StatefulSet>,
    /// The claim with the data. It is not read for a server without a disk.
    pub(crate) claim: Option<PersistentVolumeClaim>,
}

impl LiveServer {
    /// Decodes the add-on's StatefulSet and claim.
    pub(crate) fn read(pass: &Pass<'_>, wanted: &Wanted) -> Result<Self, State> {
        let set = pass.get(&pass.kind.server(pass.name))?;
        let claim = if wanted.storage.is_some() { pass.get(&pass.kind.claim(pass.name))? } else { None };
        Ok(Self { set, claim })
    }

    /// The server's container in the live StatefulSet.
    pub(crate) fn container(&self) -> Option<&Container> {
        single_server::pod_spec(self.set.as_ref()?)?.containers.first()
    }
}

/// The description of a desired server.
pub(crate) struct Server<'a> {
    /// The image, the resources and the size of the disk.
    pub(crate) wanted: &'a Wanted,
    /// The name of the Service.
    pub(crate) service: String,
    pub(crate) port: u16,
    /// The shell script that starts the server.
    pub(crate) script: &'a str,
    /// The name and the script of an init container, which gets the server's image, variables and mounts.
    pub(crate) init: Option<(&'static str, &'a str)>,
    pub(crate) env: Vec<EnvVar>,
    /// A shell script that succeeds while the server answers.
    pub(crate) probe: String,
    /// A shell command that succeeds while the disk has the server's files.
    pub(crate) finds_data: String,
    /// The password. The pod is annotated with its hash, so that a new password restarts the server.
    pub(crate) password: &'a str,
    /// The volumes other than the data volume, each with its mount path.
    pub(crate) volumes: Vec<(&'static str, Volume)>,
    /// The annotations of a new claim, which describe its data.
    pub(crate) claim_annotations: Vec<(&'static str, &'a str)>,
    /// Whether the pods of backups may connect. The project's own pods always may.
    pub(crate) allows_backups: bool,
    /// The status message while the server is ready.
    pub(crate) summary: String,
}

impl Server<'_> {
    /// Creates or updates all objects of the server, and returns the add-on's state.
    pub(crate) fn keep(&self, pass: &mut Pass<'_>, live: &LiveServer) -> Result<State, State> {
        let pod = self.pod(pass);
        self.keep_with_pod(pass, live, pod)
    }

    /// Like [`Self::keep`], with a pod that the caller has adapted.
    pub(crate) fn keep_with_pod(
        &self,
        pass: &mut Pass<'_>,
        live: &LiveServer,
        mut pod: PodSpec,
    ) -> Result<State, State> {
        if self.wanted.storage.is_some() {
            lost::guard(pass, &mut pod, &self.finds_data);
        }
        let has_init = pod.init_containers.is_some();
        let remark = self.keep_claim(pass, live)?;
        let clients = client_rule(pass, self.port, self.allows_backups);
        keep_policies(pass, vec![clients], Vec::new())?;

        let labels = [(pass.kind.label(), pass.name)];
        let metadata = pass.owned(self.service.clone());
        pass.keep(json::to_value(&single_server::service(metadata, &labels, &pass.kind.container(), self.port)))?;

        let metadata = pass.owned(pass.kind.server(pass.name));
        let checksum = hash(self.password);
        let annotations = [("checksum/password", checksum.as_str())];
        let set = single_server::stateful_set(metadata, &self.service, &labels, &annotations, pod);
        let mut set = json::to_value(&set);
        let live_pod = live.set.as_ref().and_then(single_server::pod_spec);
        if !has_init && live_pod.is_some_and(|pod| pod.init_containers.is_some()) {
            // An update keeps the fields that it omits, and removes those that are null.
            set["spec"]["template"]["spec"]["initContainers"] = serde_json::Value::Null;
        }
        priority::assign(pass, &mut set, live.set.as_ref());
        let is_current = pass.keep(set)?;

        let state = match live.set.as_ref().filter(|_| is_current) {
            Some(set) if single_server::is_ready(set) => State::new(Phase::Ready, "Ready", &self.summary),
            Some(set) => health::diagnose(pass, &set.metadata, Some(set))?.unwrap_or_else(health::starting),
            None => health::starting(),
        };
        Ok(State { message: state.message + &remark, ..state })
    }

    /// Creates or grows the claim of a server with a disk. Returns a remark to append to the status message.
    pub(crate) fn keep_claim(&self, pass: &mut Pass<'_>, live: &LiveServer) -> Result<String, State> {
        let Some(size) = self.wanted.storage else { return Ok(String::new()) };
        // A lost claim is not replaced, because the new, empty disk would be mistaken for the data.
        if live.set.is_some() && live.claim.as_ref().is_none_or(|claim| claim.metadata.deletion_timestamp.is_some()) {
            return Err(State::failed(DATA_LOST, "the add-on's volume claim was deleted"));
        }
        disk::keep(pass, live.claim.as_ref(), size, &self.claim_annotations)
    }

    /// The server's pod, which runs without privileges.
    pub(crate) fn pod(&self, pass: &Pass<'_>) -> PodSpec {
        let data = match self.wanted.storage {
            Some(_) => parts::claim_volume("disk", &pass.kind.claim(pass.name)),
            None => parts::empty_dir("disk", None),
        };
        let volumes = [&[(DISK, data)], &self.volumes[..]].concat();
        let container = |name: &str, script: &str| Container {
            command: Some(single_server::shell(script)),
            env: Some(self.env.clone()),
            termination_message_policy: Some("FallbackToLogsOnError".into()),
            volume_mounts: Some(volumes.iter().map(|(path, volume)| parts::mount(&volume.name, path)).collect()),
            ..parts::restricted_container(name, &self.wanted.image, &requirements(&self.wanted.resources()))
        };
        let server = single_server::listening(container(&pass.kind.container(), self.script), self.port, &self.probe);
        let mut pod = parts::restricted_pod(USER, Some(USER), vec![server]);
        pod.init_containers = self.init.map(|(name, script)| vec![container(name, script)]);
        pod.volumes = Some(volumes.into_iter().map(|(_, volume)| volume).collect());
        pod.termination_grace_period_seconds = Some(120);
        // Otherwise the kubelet changes the group of every data file at each start.
        pod.security_context.get_or_insert_default().fs_group_change_policy = Some("OnRootMismatch".into());
        add_pull_secrets(&mut pod, pass.config);
        pod
    }
}

/// Deletes the objects of a server. The claim is deleted only if `deletes_data` is set.
pub(crate) fn remove(pass: &mut Pass<'_>, service: &str, deletes_data: bool) {
    let name = pass.kind.server(pass.name);
    pass.delete("StatefulSet", &name);
    delete_policies(pass);
    pass.delete("Service", service);
    if deletes_data {
        pass.delete("PersistentVolumeClaim", &pass.kind.claim(pass.name));
    }
}

/// The password in the add-on's Secret, or a new one. Fails unless it is safe in URLs, SQL and configuration files.
pub(crate) fn kept_password<'a>(pass: &Pass<'a>, secret: &str) -> Result<&'a str, State> {
    let kept = pass.own_secret(secret)?.and_then(|live| crate::project::text(live, "password"));
    let password = kept.unwrap_or(&pass.project.new_password);
    let is_plain = password.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_".contains(&byte));
    if is_plain && (16..=128).contains(&password.len()) {
        return Ok(password);
    }
    let want = "expected 16 to 128 letters, digits, - and _; delete the Secret to get a new one";
    Err(State::failed("InvalidSecret", format!("the password in the Secret \"{secret}\" cannot be used: {want}")))
}
