//! One pass over a project: what was observed → the next writes. Pure.
//!
//! `status` of the App is the only place that says which release is live and which rolls. A pass changes it by
//! compare-and-swap first; the next pass makes workloads and Releases follow. So a pass can be cut anywhere.
//!
//! `pass` has the order of the steps, and `context` what they share. Imports run one way, from the first to the second.

mod addon_sleep;
mod attempts;
mod bindings;
mod builds;
mod built_images;
mod cancel;
mod commits;
mod config_vars;
mod connection;
mod context;
mod default_env;
mod derived_settings;
mod desired;
mod disk_stop;
mod entrances;
mod environment;
mod exits;
mod generated;
mod health_checks;
mod held_release;
mod host_names;
mod identity;
mod image_names;
mod images;
mod kept_images;
mod limited;
mod lost_volumes;
mod masking;
mod new_images;
mod new_release;
mod new_volumes;
mod notices;
mod once;
mod openness;
mod order;
mod own_address;
mod pass;
mod pod_defaults;
mod policy_wait;
mod prestart;
mod priorities;
mod process_builds;
mod process_images;
mod process_secrets;
mod process_users;
mod public_ports;
mod quota;
mod rehearsal_request;
mod rehearsals;
mod releases;
mod replicas;
mod requests;
mod restore_points;
mod restored;
mod revision;
mod rollback;
mod rollout;
mod route;
mod safeguards;
mod saved_images;
mod scaling;
mod schedules;
mod sizes;
mod source_file;
mod stalled_build;
mod standby;
mod status;
mod stopped_writers;
mod stores;
mod support;
mod updates;
mod upstreams;
mod volume_points;
mod volumes;
mod workloads;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

pub use bko_base::write::Write;
use jiff::Timestamp;
use k8s_openapi::api::batch::v1::Job;
use k8s_openapi::api::core::v1::{Event, LimitRange, PersistentVolumeClaim, Pod, ResourceQuota, Secret};
use serde_json::Value;

pub use self::masking::clean_log;
pub use self::pass::{gone, notices, plan, refused, wake};
pub use self::route::{follow_instances, guard, has_access, sites_have_access};
pub use self::volumes::{claim_refused, unshared_volume};
use crate::api::{App, Build, Git, Image, Rehearsal, Release, Volume};
use crate::bindings::{Addon, AddonKind};
use crate::config::Config;
use crate::connection::{Check, Repository};
use crate::edge::{EdgeView, HostRecords, Traffic};

/// What the controller was started with.
#[derive(Clone, Default)]
pub struct Settings {
    /// The installation's settings.
    pub config: Config,
    /// The key of credentials and hashes.
    pub key: Vec<u8>,
    /// The platform's authority in PEM.
    pub authority: String,
    /// The Docker configuration for `config.external_registry`.
    pub external_credentials: Option<String>,
}

/// One project. The App is read first, and the four lists after it from the API server. The rest may be stale.
#[derive(Clone, Default)]
pub struct Observed {
    /// The App.
    pub app: App,
    /// The Builds of the namespace.
    pub builds: Vec<Build>,
    /// Its Releases.
    pub releases: Vec<Release>,
    /// Its Jobs that have our label `app.kubernetes.io/managed-by`.
    pub jobs: Vec<Job>,
    /// All its Secrets.
    pub secrets: Vec<Secret>,
    /// Its objects of the [`KINDS`] that have our label, with `apiVersion` and `kind`. Behind the edge, its
    /// EndpointSlices too, which have the labels of their Services.
    pub objects: Vec<Arc<Value>>,
    /// Its Volumes.
    pub volumes: Vec<Arc<Volume>>,
    /// All its claims.
    pub claims: Vec<Arc<PersistentVolumeClaim>>,
    /// Its quotas.
    pub quotas: Vec<Arc<ResourceQuota>>,
    /// Its limit ranges.
    pub limit_ranges: Vec<Arc<LimitRange>>,
    /// The architectures of the cluster's nodes, the most frequent first. Empty without nodes.
    pub architectures: Vec<String>,
    /// Those of them that have a node without a taint that keeps pods away.
    pub open_architectures: Vec<String>,
    /// How many nodes the cluster has.
    pub nodes: usize,
    /// Its part of the edge. Empty in another routing mode.
    pub edge: EdgeView,
    /// Why its forge has not taken the status of its newest commit.
    pub forge_trouble: Option<String>,
    /// A description of the builds ahead of its waiting one, if they are known.
    pub builds_ahead: Option<String>,
    /// What is free on the nodes. It is read only for a release with a larger size, which must then fit.
    pub capacity: Option<crate::fit::Capacity>,
    /// The answers to the questions of this pass so far.
    pub answers: Answers,
}

/// The kinds in [`Observed::objects`]: `apiVersion`, kind and plural. HTTPRoutes only where there may be some.
pub const KINDS: [(&str, &str, &str); 9] = [
    ("apps/v1", "Deployment", "deployments"),
    ("batch/v1", "CronJob", "cronjobs"),
    ("v1", "Service", "services"),
    ("v1", "ServiceAccount", "serviceaccounts"),
    ("policy/v1", "PodDisruptionBudget", "poddisruptionbudgets"),
    ("autoscaling/v2", "HorizontalPodAutoscaler", "horizontalpodautoscalers"),
    ("networking.k8s.io/v1", "NetworkPolicy", "networkpolicies"),
    ("networking.k8s.io/v1", "Ingress", "ingresses"),
    ("gateway.networking.k8s.io/v1", "HTTPRoute", "httproutes"),
];

/// What is costly to observe, and so is read only when a pass asks for it. The pass is then planned again.
#[derive(Clone, Debug, PartialEq)]
pub enum Question {
    /// The pods of the namespace that have the label `shpyrd.io/app`.
    Pods,
    /// The last lines of a pod's log. A log that cannot be read is empty.
    Log {
        /// The pod. It has one container that is no init container.
        pod: String,
        /// How many.
        lines: i64,
    },
    /// The same of the container that ran before the pod's present one.
    PreviousLog {
        /// The pod.
        pod: String,
        /// How many lines.
        lines: i64,
    },
    /// The Events of the namespace's pods. There are none if they cannot be read.
    Events,
    /// An image. The answer is made by [`crate::image::describe`].
    Image {
        /// Its reference, with a tag or a digest.
        reference: String,
        /// Docker configurations. The first that has an entry for the registry is used.
        credentials: Vec<String>,
    },
    /// The label [`crate::stores::LABEL`] of an image.
    Stores {
        /// Its reference.
        reference: String,
        /// Docker configurations, as for an image.
        credentials: Vec<String>,
    },
    /// The commit that a revision names. An answer may be `git_poll_seconds` old, while `basis` is the same.
    Head {
        /// Repository and revision.
        git: Git,
        /// The token that opens it.
        token: Option<String>,
        /// Whose token it is, if the Secret says so.
        username: Option<String>,
        /// Changes with each request of a person, and with each webhook.
        basis: String,
    },
    /// The paths that differ between two commits, if the forge knows them for sure.
    Changed {
        /// Where.
        repository: Repository,
        /// The older commit.
        from: String,
        /// The newer one.
        to: String,
    },
    /// The checks of a commit. An answer may be some seconds old, while `basis` is the same.
    Checks {
        /// Where.
        repository: Repository,
        /// The commit.
        commit: String,
        /// Changes with each webhook.
        basis: String,
    },
    /// Whether the project's waiting build may start: [`crate::queue::admitted`] over all projects.
    Turn,
    /// Whether it may have a standby that is due until then: [`crate::queue::may_stand_by`] over all projects.
    Standby(Timestamp),
    /// Which of these hosts belong to other projects.
    Hosts(Vec<String>),
    /// The add-ons of the namespace.
    Addons,
    /// Its Rehearsals.
    Rehearsals,
    /// What the cluster offers to an image of the project that needs root.
    Root,
    /// Which public ports are granted to which project, and how the edge is reached.
    Ports,
    /// What DNS has answered so far about these hosts. They are looked up again and again while passes ask.
    Dns(Vec<String>),
    /// Whether the app is idle. Its time without requests counts only while every pass asks.
    Traffic {
        /// How long that time must be.
        after: Duration,
        /// The resource version of its Ingress, if that has the waking check.
        drowsy: Option<String>,
    },
    /// Bytes that nobody can guess.
    Random,
    /// Several images at once. Each answer goes into [`Answers::images`] under [`ImageQuery::key`].
    Images(Vec<ImageQuery>),
    /// The digests that some tags name. An answer may be reused while the question is the same.
    Tags {
        /// The images, each with a tag.
        images: Vec<ImageQuery>,
        /// When the check was due.
        due: Timestamp,
        /// The live release, which may be newer than an earlier answer.
        live: Option<u32>,
    },
}

/// One image of a question.
#[derive(Clone, Debug, PartialEq)]
pub struct ImageQuery {
    /// Its reference, with a tag or a digest.
    pub reference: String,
    /// A user that is described in place of the image's `USER`.
    pub user: Option<String>,
    /// Docker configurations. The first that has an entry for the registry is used.
    pub credentials: Vec<String>,
}

impl ImageQuery {
    /// Names its answer. No reference has a space.
    pub fn key(&self) -> String {
        self.user.as_ref().map_or_else(|| self.reference.clone(), |user| format!("{} as {user}", self.reference))
    }
}

/// The answers.
#[derive(Clone, Default)]
pub struct Answers {
    /// To [`Question::Pods`].
    pub pods: Option<Vec<Pod>>,
    /// To [`Question::Log`], by pod.
    pub logs: BTreeMap<String, String>,
    /// To [`Question::PreviousLog`], by pod.
    pub previous_logs: BTreeMap<String, String>,
    /// To [`Question::Events`].
    pub events: Option<Vec<Event>>,
    /// To [`Question::Image`], by reference.
    pub images: BTreeMap<String, Result<Image, Unavailable>>,
    /// To [`Question::Stores`], by reference.
    pub stores: BTreeMap<String, Result<Option<String>, Unavailable>>,
    /// To [`Question::Tags`], in the order of its images, or else the first failure.
    pub tags: Option<Result<Vec<String>, Unavailable>>,
    /// To [`Question::Head`].
    pub head: Option<Result<String, Unavailable>>,
    /// To [`Question::Changed`].
    pub changed: Option<Result<Option<Vec<String>>, Unavailable>>,
    /// To [`Question::Checks`].
    pub checks: Option<Result<Vec<Check>, Unavailable>>,
    /// To [`Question::Turn`].
    pub turn: Option<bool>,
    /// To [`Question::Standby`].
    pub standby: Option<bool>,
    /// To [`Question::Hosts`]: the hosts that are taken.
    pub taken_hosts: Option<Vec<String>>,
    /// To [`Question::Addons`].
    pub addons: Option<BTreeMap<AddonKind, Vec<Addon>>>,
    /// To [`Question::Rehearsals`].
    pub rehearsals: Option<Vec<Rehearsal>>,
    /// To [`Question::Root`].
    pub root: Option<crate::root::Offer>,
    /// To [`Question::Ports`].
    pub ports: Option<crate::public_ports::Offer>,
    /// To [`Question::Dns`], by host.
    pub dns: Option<BTreeMap<String, HostRecords>>,
    /// To [`Question::Traffic`].
    pub traffic: Option<Traffic>,
    /// To [`Question::Random`].
    pub random: Option<[u8; 32]>,
}

/// Why a registry or a Git server gave no answer. The text holds nothing secret.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Unavailable {
    /// It has no such thing, refuses us, or what it has is unusable.
    Missing(String),
    /// It could not be asked. That may pass.
    Away(String),
    /// A forge refuses requests until its rate limit resets.
    RateLimited(String),
}

/// What to do.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Plan {
    /// In order. The first failure ends the pass. After any write the project needs another pass.
    pub writes: Vec<Write>,
    /// When it needs a pass, even if no watch tells of a change.
    pub again: Option<Duration>,
}
