//! The Job of a backup or a restore. Each step is a container that gets only the keys that it needs.

use bko_apps_core::config::Config;
use serde_json::{Value, json};

use crate::dump::job::{CA, KEY, ORDER, Order, SCRATCH, SECRETS, URL, WORK};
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
}

pub(super) type Steps = &'static [(&'static str, Reach)];

pub(super) const BACKUP: Steps = &[("take", Reach::Database), ("prove", Reach::Scratch), ("upload", Reach::Place)];
/// For a database whose proof has taken the first pod down, and the dump with it.
pub(super) const UNPROVED_BACKUP: Steps = &[("take", Reach::Database), ("upload", Reach::Place)];
pub(super) const RESTORE: Steps = &[("fetch", Reach::Place), ("restore", Reach::Database)];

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
}

impl Task<'_> {
    pub(super) fn job(&self, labels: &Value, config: &Config) -> Value {
        let install =
            container("install", &config.image, json!({"args": ["app-agent", "install", format!("{WORK}/bin")]}));
        let steps = self.steps.iter().map(|(step, reach)| self.step(step, *reach, config));
        let mut first = Vec::from_iter([install].into_iter().chain(steps));
        let last = first.pop();
        let room = json!({"sizeLimit": format!("{}Gi", self.room)});
        let files = [URL, KEY, CA].map(|key| json!({"key": key, "path": key}));
        let pull_secrets = config.backup.pull_secrets.iter().map(|name| json!({"name": name}));
        let pod = json!({
            "restartPolicy": "Never",
            "automountServiceAccountToken": false,
            "enableServiceLinks": false,
            "imagePullSecrets": Vec::from_iter(pull_secrets),
            "terminationGracePeriodSeconds": 1,
            "securityContext": {
                "runAsNonRoot": true, "runAsUser": USER, "runAsGroup": USER, "fsGroup": USER,
                "seccompProfile": {"type": "RuntimeDefault"},
            },
            "initContainers": first,
            "containers": [last],
            "volumes": [
                {"name": "work", "emptyDir": room},
                {"name": "scratch", "emptyDir": room},
                {"name": "database", "secret": {"secretName": self.name, "items": files}},
                {"name": "key", "secret": {"secretName": self.name, "items": [{"key": KEY, "path": KEY}]}},
            ],
        });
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

    fn step(&self, step: &str, reach: Reach, config: &Config) -> Value {
        // The kubelet would replace `$(NAME)` and halve `$$`.
        let plain = |name: &str, value: &str| json!({"name": name, "value": value.replace('$', "$$")});
        let mut env = vec![plain(ORDER, &json!(self.order).to_string())];
        let args = ["app-agent", "dump", step];
        if reach == Reach::Place {
            let key =
                |key| json!({"name": key, "valueFrom": {"secretKeyRef": {"name": config.backup.secret, "key": key}}});
            env.extend(["AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY"].map(key));
            env.extend(config.backup.proxy.iter().map(|(name, value)| plain(name, value)));
            // The proof leaves its verdict in the scratch folder.
            let mounts = json!([{"name": "work", "mountPath": WORK}, {"name": "scratch", "mountPath": SCRATCH, "readOnly": true}]);
            return container(step, &config.image, json!({"args": args, "env": env, "volumeMounts": mounts}));
        }
        let mounts = json!([
            {"name": "work", "mountPath": WORK, "readOnly": reach == Reach::Scratch},
            {"name": "scratch", "mountPath": SCRATCH},
            {"name": if reach == Reach::Scratch { "key" } else { "database" }, "mountPath": SECRETS, "readOnly": true},
        ]);
        let command = [format!("{WORK}/bin/bko-install")];
        let image = if reach == Reach::Scratch { self.scratch_image } else { self.image };
        container(step, image, json!({"command": command, "args": args, "env": env, "volumeMounts": mounts}))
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
