//! The settings of one process type, in an App and in a Release.

use std::collections::BTreeMap;

use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{BuildSettings, DURATION, MountedFile, PathRoute, PublicPort, Site, is_default};

/// The condition of an App that says whether its processes with `autoscale` follow their load.
pub const AUTOSCALING: &str = "Autoscaling";
/// Kubernetes' name for the files of a pod outside its volumes.
pub(crate) const EPHEMERAL_STORAGE: &str = "ephemeral-storage";
/// The default of `temporarySize`.
pub(crate) const TEMPORARY_SIZE: &str = "2Gi";
/// The process types that an App may name.
pub const MOST_PROCESS_TYPES: usize = 64;

/// One process type.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Process {
    /// Replaces the image's entrypoint. Default: the Procfile's line, or the image's own.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub command: Vec<String>,
    /// Its arguments.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub args: Vec<String>,
    /// The port that it listens on, given as `PORT`; it gets a Service. Default: for `web` the image's, or 8080.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = 65535))]
    pub port: Option<i32>,
    /// What the edge speaks to `web`. Default: `http`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub protocol: Option<Protocol>,
    /// Its instances. Default: 1, and 0 for a type such as `console`.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 0, max = 1000))]
    pub replicas: Option<i32>,
    /// Lets the number of instances follow the CPU load, instead of `replicas`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub autoscale: Option<Autoscale>,
    /// A size of the installation's `apps.sizes`. Default: `apps.defaultSize`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub size: Option<String>,
    /// CPU and memory of one instance, instead of `size`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub resources: Option<Resources>,
    /// The health check. Default: for `web` the image's `HEALTHCHECK`; else TCP, for a process with a port.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub health_check: Option<HealthCheck>,
    /// Volumes that it mounts. With a `ReadWriteOnce` one it has one instance, which stops before the next starts.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub volumes: Vec<Mount>,
    /// Runs it as a cron job by this expression instead of always. Not for `web` or `release`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub schedule: Option<String>,
    /// The IANA time zone of `schedule`, such as `Europe/Paris`. Default: UTC.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub time_zone: Option<String>,
    /// How long a run of `schedule` may take with the pull of its image, from `1s` to `168h`. Default: `1h`.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(pattern(DURATION))]
    pub timeout: Option<String>,
    /// How long it has from SIGTERM to SIGKILL, from `1s` to `24h`. Default: `30s`.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(pattern(DURATION))]
    pub stop_timeout: Option<String>,
    /// Scales `web` to zero without requests, behind the edge.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub sleep: Option<Sleep>,
    /// An image of its own. The process then gets only the variables of its `env`, and restarts only when it changes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub image: Option<String>,
    /// Builds an image of its own from the app's source, instead of `image`. Equal builds share one image.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub build: Option<ProcessBuild>,
    /// Its own variables. `${NAME}` and `${NAME:-default}` are variables of the app, and `$$` is `$`.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub env: BTreeMap<String, String>,
    /// As whom it runs: `root`, `UID`, `UID:GID` or a name that its image knows. Default: the image's user.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub user: Option<String>,
    /// The folder that it starts in. Default: the image's.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub working_dir: Option<String>,
    /// Files that it finds in its instances.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub files: Vec<MountedFile>,
    /// The size of `/dev/shm`, such as `256Mi`. It counts toward the memory of an instance. Default: `64Mi`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub shared_memory: Option<String>,
    /// Folders whose files may be lost, although the image declares them as `VOLUME`. A release command or a cron job
    /// does not get the volumes that other processes mount there.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub temporary_folders: Vec<String>,
    /// How much an instance may write outside its volumes before it is replaced, such as `8Gi`. Default: `2Gi`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub temporary_size: Option<String>,
    /// The host name that its instances see. Default: its type for a stock server with a volume, or else the pod's name.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub hostname: Option<String>,
    /// Further host names by which the project's other processes reach it.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub host_names: Vec<String>,
    /// Process types that must be ready, or have finished if they run `once`, before it starts.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub after: Vec<String>,
    /// Whether it runs to its end once, and again whenever it changes, instead of always.
    #[serde(default, skip_serializing_if = "is_default")]
    pub once: bool,
    /// Its public hosts by name, beside the app's own host, which leads to `web`.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub sites: BTreeMap<String, Site>,
    /// Paths of the app's hosts that lead to it, such as `/api`. The longest that matches a request wins.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub paths: Vec<PathRoute>,
    /// Its public TCP and UDP ports. Each needs an administrator's grant.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub public_ports: Vec<PublicPort>,
}

impl Process {
    /// Whether it names or builds an image, and so does not run the app's.
    pub const fn has_own_image(&self) -> bool {
        self.image.is_some() || self.build.is_some()
    }
}

/// How the image of a process is built. `arch` and `timeout` are those of the app's `build`, and cannot be set here.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ProcessBuild {
    /// The folder to build, from the app's folder, such as `frontend` or `..`. Default: the app's folder.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub context: Option<String>,
    /// How that folder is built. `dockerfile` starts from it.
    #[serde(flatten)]
    pub settings: BuildSettings,
}

/// What a release gives the pods of a process type where its settings say nothing.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct PodDefaults {
    /// The host name. Without one, it is the pod's name.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub hostname: Option<String>,
    /// The limit for temporary files. Without one, a limit range of the project sets it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub temporary_size: Option<String>,
}

/// What a process speaks on its port.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum Protocol {
    /// HTTP/1.1, with WebSocket.
    #[default]
    Http,
    /// HTTP/2 without TLS, as gRPC needs it.
    H2c,
}

/// `cpu` and `memory` of one instance.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Resources {
    /// What it reserves. Default: its limits.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub requests: BTreeMap<String, IntOrString>,
    /// What it may use. Default: the default size.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub limits: BTreeMap<String, IntOrString>,
}

/// Instances by CPU load.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Autoscale {
    /// The least number of instances.
    #[schemars(range(min = 1, max = 1000))]
    pub min: i32,
    /// The greatest number of instances.
    #[schemars(range(min = 1, max = 1000))]
    pub max: i32,
    /// The load to keep, in percent of the requested CPU. Default: 80.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1))]
    pub cpu_percent: Option<i32>,
}

/// How an instance shows that it is well.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct HealthCheck {
    /// A path that is requested with `GET` on its port.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub path: Option<String>,
    /// The host that `path` is asked for, with the headers that the edge sends. Default: for `web` the app's own.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub host: Option<String>,
    /// Whether the check is a TCP connection to its port.
    #[serde(default, skip_serializing_if = "is_default")]
    pub tcp: bool,
    /// A command that exits with 0.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub command: Vec<String>,
    /// Whether there is no check.
    #[serde(default, skip_serializing_if = "is_default")]
    pub disabled: bool,
    /// The time between two checks. Default: `10s`.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(pattern(DURATION))]
    pub interval: Option<String>,
    /// How long a check may take. Default: `5s`.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(pattern(DURATION))]
    pub timeout: Option<String>,
    /// How long it may take to start. Default: `rollout.deadline`, or what the image's `HEALTHCHECK` allows.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(pattern(DURATION))]
    pub grace_period: Option<String>,
    /// How long an instance with a port serves on before SIGTERM. Default: `5s`.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(pattern(DURATION))]
    pub shutdown_delay: Option<String>,
}

/// A Volume in a process.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Mount {
    /// The Volume.
    pub name: String,
    /// Where it appears.
    pub path: String,
    /// A folder of the volume that appears there instead of the whole volume.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub sub_path: Option<String>,
    /// Whether the process cannot write to it.
    #[serde(default, skip_serializing_if = "is_default")]
    pub read_only: bool,
    /// Whether an empty volume first gets the files that the image has at `path`. Default: `true` with an own `image`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub fill: Option<bool>,
}

/// When a process sleeps.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Sleep {
    /// Time without requests, from `10s` to `168h`. Default: `30m`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub after: Option<String>,
    /// While the app wakes, a browser is held (`wait`), or gets a 503 page that reloads (`page`). Default: `wait`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub resuming: Option<String>,
}
