//! What an inspection tells. Values only; no IO.

use bko_core::plan::{self, Progress};
use bko_core::preflight::CheckStatus;
use jiff::Timestamp;
use schemars::JsonSchema;
use serde::Serialize;

pub(super) const STATUS: &str = "bko-install cluster status";
pub(super) const CHECK: &str = "bko-install cluster check";

/// An installation, as far as reading tells.
#[derive(Debug, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Inspection {
    /// When it was looked at.
    #[schemars(with = "String")]
    pub(super) checked_at: Timestamp,
    /// Whether it was applied from an export, which has no revisions.
    pub(super) exported: bool,
    /// How far the last run came: `applying`, `installed`, `failed` or `uninstalling`.
    #[schemars(with = "String")]
    pub(super) state: Progress,
    /// Name of the profile.
    pub(super) profile: String,
    /// Version of the executable that installed or exported it.
    pub(super) version: String,
    /// Image of our own pods.
    pub(super) image: String,
    /// Namespace of the record.
    pub(super) namespace: String,
    /// What needs a person, the worst first.
    pub(super) attention: Vec<Concern>,
    /// In the order of their runlevels.
    pub(super) components: Vec<Component>,
    /// How many objects were compared with what was installed.
    pub(super) compared: usize,
    /// Those that differ.
    pub(super) drift: Vec<Drift>,
    /// The last runs that wrote, newest first.
    pub(super) revisions: Vec<Revision>,
    /// The installation's own certificates.
    pub(super) certificates: Vec<Certificate>,
    /// The Leases of its servers.
    pub(super) leaders: Vec<Leader>,
    /// All nodes of the cluster.
    pub(super) nodes: Vec<Node>,
    /// The volume claims in its namespaces.
    pub(super) volumes: Vec<Volumes>,
    /// The images of the pods whose StatefulSets its servers have made.
    pub(super) managed: Vec<Managed>,
    /// Those findings of `cluster check` that reading gives, the worst first.
    pub(super) findings: Vec<Finding>,
    /// What is not known from here.
    pub(super) unchecked: Vec<Unchecked>,
}

/// Something that needs a person.
#[derive(Debug, Serialize, JsonSchema)]
#[schemars(rename = "InstallationConcern")]
pub(super) struct Concern {
    /// `warn` or `fail`.
    #[schemars(with = "String")]
    pub(super) verdict: CheckStatus,
    /// The field of the answer that has the details.
    pub(super) section: &'static str,
    /// What is wrong.
    pub(super) message: String,
    /// What to do.
    pub(super) hint: String,
}

/// Something that was not checked.
#[derive(Debug, Serialize, JsonSchema)]
#[schemars(rename = "InstallationUnchecked")]
pub(super) struct Unchecked {
    /// A check, or a part of the installation.
    pub(super) what: String,
    /// Why not.
    pub(super) why: String,
    /// What checks it.
    pub(super) command: String,
}

impl Unchecked {
    pub(super) fn new(what: &str, why: &str, command: &str) -> Self {
        Self { what: what.into(), why: why.into(), command: command.into() }
    }
}

/// A component of the installation.
#[derive(Debug, Default, Serialize, JsonSchema)]
#[schemars(rename = "InstallationComponent")]
pub(super) struct Component {
    /// Its name.
    pub(super) name: String,
    /// The first runlevel that has objects of it.
    pub(super) runlevel: String,
    /// Whether all its objects that were read are ready. Null if none was read.
    pub(super) ready: Option<bool>,
    /// How many objects it has.
    pub(super) objects: usize,
    /// How many of them were not read, such as Secrets.
    pub(super) unread: usize,
    /// The releases that its live objects are labelled with.
    pub(super) versions: Vec<String>,
    /// Its objects that are not ready.
    pub(super) pending: Vec<Pending>,
    /// Its objects that keep pods running.
    pub(super) workloads: Vec<Workload>,
}

/// An object that is not ready.
#[derive(Debug, Serialize, JsonSchema)]
#[schemars(rename = "InstallationPending")]
pub(super) struct Pending {
    /// Its kind, namespace and name.
    pub(super) object: String,
    /// Why, in the words of `cluster status`.
    pub(super) why: String,
    /// Whether the installation can do without.
    pub(super) optional: bool,
}

/// A Deployment, StatefulSet or DaemonSet.
#[derive(Debug, Serialize, JsonSchema)]
#[schemars(rename = "InstallationWorkload")]
pub(super) struct Workload {
    /// Its kind, namespace and name.
    pub(super) object: String,
    /// How many pods are ready.
    pub(super) ready: u64,
    /// How many are wanted.
    pub(super) wanted: u64,
    /// The images that were installed.
    pub(super) images: Vec<String>,
    /// Other images that its pods run in their place.
    pub(super) skew: Vec<String>,
}

/// An object that is not as it was installed.
#[derive(Debug, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[schemars(rename = "InstallationDrift")]
pub(super) struct Drift {
    /// Its kind, namespace and name.
    pub(super) object: String,
    /// Its component.
    pub(super) component: String,
    /// The paths of the first 20 fields that differ. Their values are never told.
    pub(super) fields: Vec<String>,
    /// How many more differ.
    pub(super) more: usize,
    /// The field manager that has last written to it, beside the installer.
    pub(super) manager: Option<String>,
    /// When it did.
    pub(super) written_at: Option<String>,
}

/// A run that wrote. Its values and the words of its failure are left out.
#[derive(Debug, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[schemars(rename = "InstallationRevision")]
pub(super) struct Revision {
    /// Its number, from 1.
    revision: u32,
    /// `init`, or such as `rollback to 3`.
    origin: String,
    /// How far it came.
    #[schemars(with = "String")]
    state: Progress,
    /// Version of the executable.
    version: String,
    /// Name of the profile.
    profile: String,
    /// When it began to write.
    #[schemars(with = "String")]
    started: Timestamp,
    /// How long it took, if it has ended.
    duration_ms: Option<i64>,
    /// What it changed, as `cluster history` says it.
    changes: String,
}

impl From<&plan::Revision> for Revision {
    fn from(plan::Revision { revision, origin, run, counts, .. }: &plan::Revision) -> Self {
        Self {
            revision: *revision,
            origin: origin.to_string(),
            state: run.state,
            version: run.version.clone(),
            profile: run.settings.profile.clone(),
            started: run.started,
            duration_ms: run.finished.map(|end| end.as_millisecond() - run.started.as_millisecond()),
            changes: counts.to_string(),
        }
    }
}

/// A certificate of the installation.
#[derive(Debug, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[schemars(rename = "InstallationCertificate")]
pub(super) struct Certificate {
    /// Namespace and name of its Secret.
    pub(super) secret: String,
    /// Whether it signs others.
    pub(super) authority: bool,
    /// Its end, if that is known.
    #[schemars(with = "Option<String>")]
    pub(super) not_after: Option<Timestamp>,
    /// How it stands.
    pub(super) state: Validity,
    /// Whence that is known, or why it is not.
    pub(super) note: String,
}

/// How a certificate stands.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
#[schemars(rename = "InstallationValidity")]
pub(super) enum Validity {
    /// Its end is far.
    Valid,
    /// It ends soon, unless somebody acts.
    Due,
    /// It has ended.
    Expired,
    /// That cannot be told from here.
    Unchecked,
}

/// A Lease of a server.
#[derive(Debug, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[schemars(rename = "InstallationLeader")]
pub(super) struct Leader {
    /// Its namespace.
    pub(super) namespace: String,
    /// Its name.
    pub(super) lease: String,
    /// Who holds it.
    pub(super) holder: Option<String>,
    /// Since when.
    pub(super) since: Option<String>,
    /// Whether it is held and still renewed.
    pub(super) leading: bool,
}

/// A node of the cluster.
#[derive(Debug, Serialize, JsonSchema)]
#[schemars(rename = "InstallationNode")]
pub(super) struct Node {
    /// Its name.
    pub(super) name: String,
    /// Whether its kubelet says that it is ready.
    pub(super) ready: bool,
    /// Whether it takes no new pods.
    pub(super) cordoned: bool,
    /// Its other conditions that say that it lacks something, such as `DiskPressure`.
    pub(super) pressures: Vec<String>,
    /// Its kubelet's version.
    pub(super) version: String,
    /// Its processor's architecture.
    pub(super) arch: String,
    /// The processors that pods may use.
    pub(super) cpus: f64,
    /// The memory that pods may use, in bytes.
    pub(super) memory: u64,
}

/// The claims of one storage class in one namespace.
#[derive(Debug, Default, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[schemars(rename = "InstallationVolumes")]
pub(super) struct Volumes {
    /// Their namespace.
    pub(super) namespace: String,
    /// Their class; empty if they name none.
    pub(super) storage_class: String,
    /// How many there are.
    pub(super) claims: usize,
    /// How many have no volume yet.
    pub(super) pending: usize,
    /// How many have lost theirs.
    pub(super) lost: usize,
    /// The capacity of their volumes, in bytes.
    pub(super) capacity: u64,
}

/// An image in the pods whose StatefulSets a server has made.
#[derive(Debug, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[schemars(rename = "InstallationManagedImage")]
pub(super) struct Managed {
    /// The image.
    pub(super) image: String,
    /// How many pods run it.
    pub(super) pods: usize,
    /// Whether it is another version of the image of our own pods.
    pub(super) is_skewed: bool,
}

/// What a check has found.
#[derive(Debug, Serialize, JsonSchema)]
#[schemars(rename = "InstallationFinding")]
pub(super) struct Finding {
    /// The check's name.
    pub(super) check: &'static str,
    /// `ok`, `warn` or `fail`.
    #[schemars(with = "String")]
    pub(super) verdict: CheckStatus,
    /// What was found.
    pub(super) message: String,
    /// How to mend it.
    pub(super) hint: Option<String>,
}
