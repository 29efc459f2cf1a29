//! The pod of a backup, a restore or the log. Each step is a container that gets only the keys that it needs.

use std::collections::BTreeMap;

use bko_apps_core::config::Config;
use serde_json::{Value, json};

use crate::dump::job::{CA, KEY, LOG_URL, ORDER, Order, SCRATCH, SCRUB, SECRETS, SOURCE, SOURCE_KEY, URL, WORK};
use crate::location;
use crate::names::BACKUP_NAMESPACE;
use crate::postgres::external::Access;

/// The user `postgres` of the makers' image. `initdb` wants one that the image knows.
const USER: i64 = 999;
const DEADLINE_SECONDS: i64 = 12 * 3600;
/// The controller deletes a Job when it has its outcome. This is for those that it cannot.
const LINGER_SECONDS: i32 = 3600;

/// What a step works with.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Reach {
    /// The database.
    Database,
    /// The tenant's SQL in a scratch server. It can neither change the dump nor open anything but that.
    Scratch,
    /// The place for backups.
    Place,
    /// The server's log, and no key.
    Log,
    /// The place for backups, with the project's key to encrypt by.
    Shipping,
}

pub(super) type Steps = &'static [(&'static str, Reach)];

pub(super) const BACKUP: Steps = &[("take", Reach::Database), ("prove", Reach::Scratch), ("upload", Reach::Place)];
pub(super) const RESTORE: Steps = &[("fetch", Reach::Place), ("restore", Reach::Database)];
pub(super) const BASE: Steps = &[
    ("take-base", Reach::Database),
    ("fetch-log", Reach::Place),
    ("prove-base", Reach::Scratch),
    ("upload-base", Reach::Place),
];
pub(super) const REPLAY: Steps = &[("fetch", Reach::Place), ("replay", Reach::Scratch), ("restore", Reach::Database)];
pub(super) const COPY: Steps = &[("fetch", Reach::Place), ("scrub", Reach::Scratch), ("restore", Reach::Database)];
/// These two run side by side.
pub(super) const STREAM: Steps = &[("receive", Reach::Log), ("ship", Reach::Shipping)];

/// For a database whose proof has taken the first pod down, and the dump or the base with it.
pub(super) fn without_proof(steps: Steps) -> Steps {
    if steps == BASE {
        &[("take-base", Reach::Database), ("upload-base", Reach::Place)]
    } else {
        &[("take", Reach::Database), ("upload", Reach::Place)]
    }
}

/// What a Job is made from.
pub(super) struct Task<'a> {
    pub(super) name: String,
    pub(super) steps: Steps,
    pub(super) order: Order,
    /// Of PostgreSQL.
    pub(super) image: &'a str,
    /// Of PostgreSQL, for the scratch server.
    pub(super) scratch_image: &'a str,
    /// The most that the dump may take of the node's disk, and the scratch server again, in GiB.
    pub(super) room: u128,
    /// It goes into the Job's Secret, and not into the Job.
    pub(super) access: Access,
    /// Likewise, for steps that read the log or a base.
    pub(super) log_url: Option<String>,
    /// Likewise, for the step `scrub` alone.
    pub(super) scrub_files: BTreeMap<&'static str, String>,
}

impl Task<'_> {
    pub(super) fn job(&self, labels: &Value, config: &Config) -> Value {
        let mut pod = self.pod(1, config);
        pod["restartPolicy"] = json!("Never");
        if let Some(nodes) = config.addons.own_nodes() {
            pod["nodeSelector"] = json!(nodes);
        }
        json!({
            "apiVersion": "batch/v1", "kind": "Job",
            "metadata": {"name": self.name, "namespace": BACKUP_NAMESPACE, "labels": labels},
            // The controller tries again itself, and says why.
            "spec": {
                "backoffLimit": 0, "activeDeadlineSeconds": DEADLINE_SECONDS, "ttlSecondsAfterFinished": LINGER_SECONDS,
                "template": {"metadata": {"labels": labels}, "spec": pod},
            },
        })
    }

    /// So many steps at the end run `together`, and the others one by one before them.
    pub(super) fn pod(&self, together: usize, config: &Config) -> Value {
        let install =
            container("install", &config.image, json!({"args": ["app-agent", "install", format!("{WORK}/bin")]}));
        let steps = self.steps.iter().map(|(step, reach)| self.step(step, *reach, config));
        let all = Vec::from_iter([install].into_iter().chain(steps));
        let (first, last) = all.split_at(all.len() - together);
        let room = json!({"sizeLimit": format!("{}Gi", self.room)});
        let files = |name: &str, keys: &[&str]| {
            let items = Vec::from_iter(keys.iter().map(|key| json!({"key": key, "path": key})));
            json!({"name": name, "secret": {"secretName": self.name, "items": items}})
        };
        let mut keys = files("key", &[KEY]);
        if self.order.scrub.is_some() {
            let paths = [(KEY, KEY.to_owned()), (SCRUB, SCRUB.to_owned()), (SOURCE_KEY, format!("{SOURCE}/{KEY}"))];
            keys["secret"]["items"] = json!(paths.map(|(key, path)| json!({"key": key, "path": path})));
        }
        let mut volumes = vec![
            json!({"name": "work", "emptyDir": room}),
            json!({"name": "scratch", "emptyDir": room}),
            files("database", if self.log_url.is_some() { &[URL, KEY, CA, LOG_URL] } else { &[URL, KEY, CA] }),
            keys,
            files("log", &[LOG_URL]),
        ];
        let mounts = || all.iter().filter_map(|step| step["volumeMounts"].as_array()).flatten();
        volumes.retain(|volume| mounts().any(|mount| mount["name"] == volume["name"]));
        let pull_secrets = config.backup.pull_secrets.iter().map(|name| json!({"name": name}));
        let mut pod = json!({
            "automountServiceAccountToken": false,
            "enableServiceLinks": false,
            "imagePullSecrets": Vec::from_iter(pull_secrets),
            "terminationGracePeriodSeconds": 1,
            "securityContext": {
                "runAsNonRoot": true, "runAsUser": USER, "runAsGroup": USER, "fsGroup": USER,
                "seccompProfile": {"type": "RuntimeDefault"},
            },
            "initContainers": first,
            "containers": last,
            "volumes": volumes,
        });
        let storing = self.steps.iter().filter(|(_, reach)| matches!(reach, Reach::Place | Reach::Shipping));
        location::grant(&mut pod, &Vec::from_iter(storing.map(|(step, _)| *step)), &config.backup);
        pod
    }

    fn step(&self, step: &str, reach: Reach, config: &Config) -> Value {
        // The kubelet would replace `$(NAME)` and halve `$$`.
        let env = json!([{"name": ORDER, "value": json!(self.order).to_string().replace('$', "$$")}]);
        let (image, files) = match reach {
            Reach::Database => (Some(self.image), Some("database")),
            Reach::Scratch => (Some(self.scratch_image), Some("key")),
            Reach::Log => (Some(self.image), Some("log")),
            Reach::Shipping => (None, Some("key")),
            Reach::Place => (None, None),
        };
        let mut mounts = vec![
            json!({"name": "work", "mountPath": WORK, "readOnly": reach == Reach::Scratch}),
            // The proof leaves its verdict there.
            json!({"name": "scratch", "mountPath": SCRATCH, "readOnly": image.is_none()}),
        ];
        mounts.extend(files.map(|name| json!({"name": name, "mountPath": SECRETS, "readOnly": true})));
        let mut own = json!({"args": ["app-agent", "dump", step], "env": env, "volumeMounts": mounts});
        if image.is_some() {
            own["command"] = json!([format!("{WORK}/bin/bko-install")]);
        }
        container(step, image.unwrap_or(&config.image), own)
    }
}

fn container(name: &str, image: &str, own: Value) -> Value {
    let mut container = json!({
        "name": name, "image": image, "imagePullPolicy": "IfNotPresent",
        "resources": {"requests": {"cpu": "100m", "memory": "128Mi"}, "limits": {"memory": "2Gi"}},
        "securityContext": {
            "allowPrivilegeEscalation": false, "readOnlyRootFilesystem": true, "capabilities": {"drop": ["ALL"]},
        },
        "volumeMounts": [{"name": "work", "mountPath": WORK}],
    });
    own.as_object().into_iter().flatten().for_each(|(field, value)| container[field] = value.clone());
    container
}
