//! `Rehearsal`: a release command and two releases, tried on copies of the app's databases.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, Time};
use kube_derive::CustomResource;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{DURATION, Objection, RehearsalReport, ReleaseSpec, annotation, is_default};
use crate::quantity::seconds;

/// The App's reason while the rehearsal of its latest release waits or runs.
pub const REHEARSING: &str = "Rehearsing";
/// The App's reason while that rehearsal is held.
pub const WAITING_FOR_ACCEPTANCE: &str = "WaitingForAcceptance";
/// The reason of a release whose rehearsal has failed.
pub(crate) const REHEARSAL_FAILED: &str = "RehearsalFailed";

/// When releases are rehearsed, and what they may do without a person's acceptance.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct RehearsalSettings {
    /// Whether every release with a release command and a database is rehearsed, except a rollback.
    #[serde(default, skip_serializing_if = "is_default")]
    pub enabled: bool,
    /// A check that runs in the live release and in the new one, after the release command.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub command: Vec<String>,
    /// How long the release command may take, from `1s` to `30m`. Default: `10m`.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(pattern(DURATION))]
    pub timeout: Option<String>,
    /// How long an existing table or its rows may be locked, up to `6h`. Default: `2s`.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(pattern(DURATION))]
    pub max_lock: Option<String>,
    /// How many rows a table may lose. Default: 0.
    #[serde(default, skip_serializing_if = "is_default")]
    pub max_deleted_rows: u32,
    /// How many values of a column may be erased or overwritten. Default: 0.
    #[serde(default, skip_serializing_if = "is_default")]
    pub max_changed_values: u32,
    /// Whether views, and tables and columns that hold data, may be dropped.
    #[serde(default, skip_serializing_if = "is_default")]
    pub allow_drops: bool,
}

impl RehearsalSettings {
    /// `timeout`, or its default.
    pub fn timeout_seconds(&self) -> i32 {
        seconds(self.timeout.as_ref(), 600)
    }

    /// `maxLock`, or its default.
    pub fn max_lock_millis(&self) -> i64 {
        let given = self.max_lock.as_ref().and_then(|text| humantime::parse_duration(text).ok());
        given.map_or(2000, |lock| i64::try_from(lock.as_millis()).unwrap_or(i64::MAX))
    }
}

/// One trial of a release on copies of its databases. The controller makes it, and it cannot change.
#[derive(CustomResource, Clone, Debug, Default, PartialEq, Deserialize, Serialize, JsonSchema)]
#[kube(group = "shpyrd.io", version = "v1alpha1", derive = "PartialEq", derive = "Default")]
#[kube(kind = "Rehearsal", namespaced, status = "RehearsalStatus")]
#[serde(rename_all = "camelCase")]
#[kube(printcolumn = r#"{"name":"Phase","type":"string","jsonPath":".status.phase"}"#)]
#[kube(printcolumn = r#"{"name":"Release","type":"integer","jsonPath":".spec.release"}"#)]
#[kube(printcolumn = r#"{"name":"Age","type":"date","jsonPath":".metadata.creationTimestamp"}"#)]
pub struct RehearsalSpec {
    /// Its App.
    pub app: String,
    /// Its number in that App.
    pub number: u32,
    /// The release that waits for it. Absent for `app rehearse`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub release: Option<u32>,
    /// The request of `app rehearse` that it answers.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub request: Option<String>,
    /// What is tried.
    pub candidate: ReleaseSpec,
    /// The release that was live when it was made, and is started beside the candidate.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub live: Option<u32>,
    /// The App's settings at that time.
    #[serde(default, skip_serializing_if = "is_default")]
    pub settings: RehearsalSettings,
    /// Whether it is run like that of an update of images: all processes start on copies of the volumes and databases.
    #[serde(default, skip_serializing_if = "is_default")]
    pub update: bool,
    /// Whether its release is a deployer's. It then copies new backups, and is held if it cannot be carried out.
    #[serde(default, skip_serializing_if = "is_default")]
    pub limited: bool,
    /// Why a person must accept that release, whatever is found.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub objections: Vec<Objection>,
}

/// The state of a rehearsal.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct RehearsalStatus {
    /// In one word.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub phase: Option<RehearsalPhase>,
    /// `Ready`, whose reason and message say what goes on, or give the verdict.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub conditions: Vec<Condition>,
    /// The generation that this status describes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub observed_generation: Option<i64>,
    /// What it does at present.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub step: Option<RehearsalStep>,
    /// When that step began.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub step_since: Option<Time>,
    /// When it left the queue.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub started_at: Option<Time>,
    /// When it ended.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ended_at: Option<Time>,
    /// What it has found so far. It holds no row.
    #[serde(default, skip_serializing_if = "is_default")]
    pub report: RehearsalReport,
    /// The last lines of the container that failed, without config vars and quoted values. No forge gets them.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub log_tail: Option<String>,
    /// What to change or to type.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub hint: Option<String>,
    /// Who has let its release go on although it was held.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub accepted: Option<Acceptance>,
}

/// A rehearsal in one word.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, Serialize, JsonSchema)]
pub enum RehearsalPhase {
    /// It waits for its turn.
    #[default]
    Pending,
    /// It runs.
    Running,
    /// It has found nothing beyond the limits.
    Passed,
    /// A limit is exceeded, or the live release does not survive. A person may accept that.
    Held,
    /// The release command or the new release has failed, or it could not be carried out.
    Failed,
}

impl RehearsalPhase {
    /// Whether it stays.
    pub fn has_ended(self) -> bool {
        matches!(self, Self::Passed | Self::Held | Self::Failed)
    }
}

/// The steps of a rehearsal, in their order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Deserialize, Serialize, JsonSchema)]
pub enum RehearsalStep {
    /// A database that has no verified dump is backed up.
    Backup,
    /// The scratch servers start, and the dumps are loaded.
    Restore,
    /// The release command runs.
    Migrate,
    /// The live release and the new one start, and are checked.
    Check,
    /// All that it has made is deleted.
    Clear,
}

/// A person's word that a held rehearsal does not stop its release.
#[derive(Clone, Debug, PartialEq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Acceptance {
    /// Who. It is the caller's own word: the audit log has the proof.
    pub by: String,
    /// When.
    pub at: Time,
}

impl Rehearsal {
    /// Its phase. A new rehearsal is pending.
    pub fn phase(&self) -> RehearsalPhase {
        self.status.as_ref().and_then(|status| status.phase).unwrap_or_default()
    }

    /// What goes on, or its verdict, for people.
    pub fn message(&self) -> &str {
        let ready = self.status.as_ref().and_then(|all| bko_base::condition::find(&all.conditions, super::READY));
        ready.map_or("", |ready| ready.message.as_str())
    }

    /// Whether nothing waits for it any more, so that it is to end.
    pub fn is_cancelled(&self) -> bool {
        self.metadata.annotations.as_ref().is_some_and(|all| all.contains_key(annotation::CANCEL))
    }

    /// The value of [`annotation::ACCEPT`] by which somebody accepts this very rehearsal.
    pub fn acceptance_by(&self, who: &str) -> String {
        format!("{}@{who}", self.metadata.uid.as_deref().unwrap_or_default())
    }
}
