//! One stock server: its disk, its Service, its network policy and its StatefulSet.
//!
//! The image gives only the programs. Command, user and data folder are ours, so no entrypoint of its maker runs.

use bko_apps_core::api::annotation::UNFILLED;
use bko_apps_core::private_images::add_pull_secrets;
use bko_apps_core::quantity::{millis, show};
use serde_json::{Value, json};

use crate::health;
use crate::network::{clients, delete_policies, keep_policy};
use crate::pass::{Pass, Phase, State, Write, hash};
use crate::size::Wanted;

/// The user and the group of the servers in their makers' Debian images.
const USER: u32 = 999;
/// Where the disk is mounted.
pub(crate) const DISK: &str = "/var/lib/addon";

/// What differs between servers.
pub(crate) struct Server<'a> {
    pub(crate) wanted: &'a Wanted,
    pub(crate) service: String,
    pub(crate) port: u16,
    /// For `sh -c`.
    pub(crate) script: &'a str,
    /// The name and the script of an init container, which is otherwise like the server's.
    pub(crate) first: Option<(&'static str, &'a str)>,
    pub(crate) env: Vec<Value>,
    /// Succeeds once it answers.
    pub(crate) probe: String,
    /// A new one restarts it.
    pub(crate) password: &'a str,
    /// Volumes beside the disk, with their paths.
    pub(crate) volumes: Vec<(&'static str, Value)>,
    /// What a new claim notes about its data.
    pub(crate) notes: Value,
    /// Who may connect, beside the pods of the project.
    pub(crate) guests: Vec<Value>,
    /// The message of one that is ready.
    pub(crate) summary: String,
}

pub(crate) fn variable(name: &str, value: impl ToString) -> Value {
    json!({"name": name, "value": value.to_string()})
}

pub(crate) fn password(name: &str, secret: &str) -> Value {
    json!({"name": name, "valueFrom": {"secretKeyRef": {"name": secret, "key": "password"}}})
}

impl Server<'_> {
    pub(crate) fn keep(&self, pass: &mut Pass<'_>) -> Result<State, State> {
        let name = pass.kind.server(pass.name);
        let live = pass.own("StatefulSet", &name)?;
        let remark = match self.wanted.storage {
            Some(storage) => self.keep_claim(pass, storage, live.is_some())?,
            None => String::new(),
        };
        keep_policy(pass, &[clients(self.port, &self.guests)], &[])?;
        let labels = json!({pass.kind.label(): pass.name});
        let ports = json!([{"name": pass.kind.container(), "port": self.port, "protocol": "TCP"}]);
        let (metadata, spec) = (pass.owned(self.service.clone()), json!({"selector": labels, "ports": ports}));
        pass.keep(json!({"apiVersion": "v1", "kind": "Service", "metadata": metadata, "spec": spec}))?;
        // Unlike a Deployment, it never starts a second server on the disk.
        let spec = json!({
            "replicas": 1,
            "serviceName": self.service,
            // Otherwise a pod that cannot start is not replaced when its template is mended.
            "podManagementPolicy": "Parallel",
            "selector": {"matchLabels": labels},
            "template": {
                "metadata": {"labels": labels, "annotations": {"checksum/password": hash(self.password)}},
                "spec": self.pod(pass),
            },
        });
        let set = json!({"apiVersion": "apps/v1", "kind": "StatefulSet", "metadata": pass.owned(name), "spec": spec});
        let is_current = pass.keep(set)?;
        let state = match live.filter(|_| is_current) {
            Some(live) if is_ready(live) => State::new(Phase::Ready, "Ready", &self.summary),
            Some(live) => health::why(pass, live),
            None => health::starting(),
        };
        Ok(State { message: state.message + &remark, ..state })
    }

    /// Returns what the status is to add about the disk.
    pub(crate) fn keep_claim(&self, pass: &mut Pass<'_>, storage: i128, has_run: bool) -> Result<String, State> {
        let (name, size) = (pass.kind.claim(pass.name), show("storage", storage));
        let live = pass.own("PersistentVolumeClaim", &name)?;
        let is_going = live.is_some_and(|live| !live["metadata"]["deletionTimestamp"].is_null());
        // A new, empty disk would pass for the old one.
        if has_run && (live.is_none() || is_going) {
            let cure = "restore a backup under another name, or delete the add-on and create it again to begin empty";
            return Err(State::failed("DataLost", format!("its claim \"{name}\" was deleted: {cure}")));
        }
        if is_going {
            return Err(State::new(
                Phase::Pending,
                "Starting",
                format!("the earlier claim \"{name}\" is being deleted"),
            ));
        }
        let Some(live) = live else {
            let class = Some(&pass.config.addons.storage_class).filter(|class| !class.is_empty());
            let resources = json!({"requests": {"storage": size}});
            let spec = json!({"accessModes": ["ReadWriteOnce"], "storageClassName": class, "resources": resources});
            let mut metadata = json!(pass.kept(name));
            metadata["annotations"] = self.notes.clone();
            let claim =
                json!({"apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": metadata, "spec": spec});
            pass.write(Write::Create(claim));
            return Ok(String::new());
        };
        // Before a server writes to it, so that no later restore takes it for a new one.
        if !live["metadata"]["annotations"][UNFILLED].is_null() && self.notes[UNFILLED].is_null() {
            let mut filled = live.clone();
            filled["metadata"]["annotations"].as_object_mut().and_then(|notes| notes.remove(UNFILLED));
            pass.write(Write::Update(filled));
            return Ok(String::new());
        }
        Ok(grow(pass, live, storage))
    }

    fn pod(&self, pass: &Pass<'_>) -> Value {
        let disk = match self.wanted.storage {
            Some(_) => json!({"name": "disk", "persistentVolumeClaim": {"claimName": pass.kind.claim(pass.name)}}),
            None => json!({"name": "disk", "emptyDir": {}}),
        };
        let volumes = [&[(DISK, disk)], &self.volumes[..]].concat();
        let mounts = Vec::from_iter(volumes.iter().map(|(path, it)| json!({"name": it["name"], "mountPath": path})));
        let answers = json!({"command": ["sh", "-c", self.probe]});
        let container = json!({
            "name": pass.kind.container(),
            "image": self.wanted.image,
            "imagePullPolicy": "IfNotPresent",
            "command": ["sh", "-c", self.script],
            "env": self.env,
            "ports": [{"containerPort": self.port, "protocol": "TCP"}],
            // Recovery after a crash may take long, and no probe kills a server that is only busy.
            "startupProbe": {"exec": answers, "periodSeconds": 1, "timeoutSeconds": 10, "failureThreshold": 86_400},
            "readinessProbe": {"exec": answers, "periodSeconds": 10, "timeoutSeconds": 10, "failureThreshold": 6},
            "resources": self.wanted.resources(),
            "terminationMessagePolicy": "FallbackToLogsOnError",
            "securityContext": {
                "allowPrivilegeEscalation": false,
                "readOnlyRootFilesystem": true,
                "capabilities": {"drop": ["ALL"]},
            },
            "volumeMounts": mounts,
        });
        let mut pod = json!({
            "automountServiceAccountToken": false,
            "enableServiceLinks": false,
            "terminationGracePeriodSeconds": 120,
            "securityContext": {
                "runAsNonRoot": true,
                "runAsUser": USER,
                "runAsGroup": USER,
                "fsGroup": USER,
                "fsGroupChangePolicy": "OnRootMismatch",
                "seccompProfile": {"type": "RuntimeDefault"},
            },
            "containers": [container],
            "volumes": Vec::from_iter(volumes.iter().map(|(_, volume)| volume)),
        });
        let live = pass.project.object("StatefulSet", &pass.kind.server(pass.name));
        if let Some((name, script)) = self.first {
            let mut first = pod["containers"][0].clone();
            (first["name"], first["command"][2]) = (json!(name), json!(script));
            for field in ["ports", "startupProbe", "readinessProbe"] {
                first.as_object_mut().and_then(|fields| fields.remove(field));
            }
            pod["initContainers"] = json!([first]);
        } else if live.is_some_and(|live| live["spec"]["template"]["spec"]["initContainers"].is_array()) {
            // An update keeps what it does not name.
            pod["initContainers"] = Value::Null;
        }
        add_pull_secrets(&mut pod, pass.config);
        pod
    }
}

fn is_ready(set: &Value) -> bool {
    let status = &set["status"];
    status["observedGeneration"] == set["metadata"]["generation"]
        && status["readyReplicas"] == 1
        && status["updatedReplicas"] == 1
}

/// A disk that cannot grow stops neither the server nor its backups. Returns what the status is to add.
pub(crate) fn grow(pass: &mut Pass<'_>, claim: &Value, storage: i128) -> String {
    let amount = |value: &Value| value["storage"].as_str().and_then(millis);
    let asked = amount(&claim["spec"]["resources"]["requests"]).unwrap_or(storage);
    let has = amount(&claim["status"]["capacity"]).unwrap_or(asked);
    let (is, want) = (show("storage", has), show("storage", storage));
    if asked < storage && claim["status"]["phase"] == "Bound" {
        let mut grown = claim.clone();
        grown["spec"]["resources"]["requests"]["storage"] = json!(want);
        pass.write(Write::Attempt(grown));
    }
    if has < storage {
        format!("; its disk has {is} and not yet {want}, which its storage class and the quota must allow")
    } else if asked > storage {
        format!("; its disk stays at {is}, since it cannot shrink")
    } else {
        String::new()
    }
}

/// Stops a server. Its claim stays, unless the data is to go.
pub(crate) fn remove(pass: &mut Pass<'_>, service: &str, deletes_data: bool) {
    let name = pass.kind.server(pass.name);
    pass.delete("StatefulSet", &name);
    delete_policies(pass);
    pass.delete("Service", service);
    if deletes_data {
        pass.delete("PersistentVolumeClaim", &pass.kind.claim(pass.name));
    }
}

/// The password in the add-on's Secret, or a new one. Its few characters are safe in URLs, SQL and configurations.
pub(crate) fn kept_password<'a>(pass: &Pass<'a>, secret: &str) -> Result<&'a str, State> {
    let kept = pass.own_secret(secret)?.and_then(|live| crate::project::text(live, "password"));
    let password = kept.unwrap_or(&pass.project.new_password);
    let is_plain = password.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_".contains(&byte));
    if is_plain && (16..=128).contains(&password.len()) {
        return Ok(password);
    }
    let want = "want 16 to 128 letters, digits, - and _; delete the Secret to get a new one";
    Err(State::failed("InvalidSecret", format!("the password in the Secret \"{secret}\" cannot be used: {want}")))
}
