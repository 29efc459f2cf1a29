//! The stored state of an upgrade: the request on the database, the record on its claim, and its conditions. Pure.

use bko_apps_core::api::AddonStatus;
use bko_base::{condition, json};
use bko_workload::fields::MetadataExt as _;
use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use serde::{Deserialize, Serialize};

/// The annotation of a database that holds a [`Request`]. The controller removes it when the request has ended.
pub const REQUEST: &str = "shpyrd.io/upgrade-request";
/// The annotation of a claim that holds a [`Record`].
pub(super) const RECORD: &str = "shpyrd.io/upgrade";
/// The version of both formats.
pub const FORMAT: u32 = 1;
/// The condition that describes the last request.
pub const CONDITION: &str = "Upgrade";
/// The condition whose message is the id of that request.
const ANSWERED: &str = "UpgradeRequest";
/// The condition whose message is the major version of the kept data. It is absent while no data is kept.
const KEPT: &str = "KeptVersion";

/// What a user asks for.
#[derive(Clone, Copy, Debug, PartialEq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum Action {
    /// Copies the data to this major version.
    Upgrade(u32),
    /// Runs the server on the kept data of this major version.
    Revert(u32),
    /// Deletes the kept data.
    DeleteKept,
    /// Ends an upgrade that has not switched yet.
    Cancel,
}

/// One request.
#[derive(Clone, Debug, Deserialize, Serialize)]
pub struct Request {
    /// [`FORMAT`].
    pub format: u32,
    /// A unique value.
    pub id: String,
    /// The uid of the database, so that a database which is restored from an archive ignores the request.
    pub uid: Option<String>,
    /// What to do.
    pub action: Action,
}

impl Request {
    /// The request on a database, if it has a valid one.
    pub fn of(database: &ObjectMeta) -> Option<Self> {
        let request: Self = json::from_slice(database.annotation(REQUEST)?.as_bytes()).ok()?;
        (request.format == FORMAT && request.uid == database.uid && request.id.len() <= 64).then_some(request)
    }
}

/// How far a request has come.
#[derive(Clone, Copy, Debug, Default, PartialEq, Deserialize, Serialize)]
pub enum Stage {
    /// A Job checks the new image and the disk, while the server runs.
    Checking,
    /// The server is closed, and its pod copies the data.
    Copying,
    /// A Job deletes the kept data.
    Deleting,
    /// The request was carried out.
    #[default]
    Done,
    /// The request was refused or has failed. The server runs on the same data as before.
    Failed,
}

impl Stage {
    const ALL: [Self; 5] = [Self::Checking, Self::Copying, Self::Deleting, Self::Done, Self::Failed];

    fn reason(self) -> &'static str {
        match self {
            Self::Checking => "UpgradeChecking",
            Self::Copying => "UpgradeCopying",
            Self::Deleting => "DeletingKeptData",
            Self::Done => "UpgradeDone",
            Self::Failed => "UpgradeFailed",
        }
    }

    /// Whether nothing more follows.
    pub fn has_ended(self) -> bool {
        matches!(self, Self::Done | Self::Failed)
    }
}

/// The stage and the message of the request with this id, once the controller has seen it.
pub fn progress<'a>(status: &'a AddonStatus, id: &str) -> Option<(Stage, &'a str)> {
    condition::find(&status.conditions, ANSWERED).filter(|answered| answered.message == id)?;
    let shown = condition::find(&status.conditions, CONDITION)?;
    Some((Stage::ALL.into_iter().find(|stage| stage.reason() == shown.reason)?, shown.message.as_str()))
}

/// The last request, and what the disk holds. It changes together with the claim's version, in one write.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase", default)]
pub(super) struct Record {
    pub(super) format: u32,
    /// The id of the request.
    pub(super) id: String,
    pub(super) stage: Stage,
    /// When the stage began.
    pub(super) since: Timestamp,
    pub(super) message: String,
    /// The major version that the server runs.
    pub(super) version: u32,
    /// The major version that the request is about.
    pub(super) target: u32,
    /// The major version of the data that is kept beside the server's.
    pub(super) kept: Option<u32>,
    /// Whether a copy was ever begun. From then on, the server selects its data before it starts.
    pub(super) selects_data: bool,
    /// When the server last changed its version.
    pub(super) switched_at: Option<Timestamp>,
}

impl Record {
    /// The same record at another stage.
    pub(super) fn at(&self, stage: Stage, message: impl AsRef<str>) -> Self {
        Self { stage, message: bko_base::printable::line(message.as_ref(), 800), ..self.clone() }
    }

    /// The record of a server that changes to the target version, and keeps its present data.
    pub(super) fn switched(&self, message: String) -> Self {
        Self { version: self.target, kept: Some(self.version), ..self.at(Stage::Done, message) }
    }

    /// Sets the conditions that [`progress`] and the dashboard read.
    pub(super) fn show(&self, status: &mut AddonStatus, database: &str) {
        let verb = format!("bko-install app pg upgrade {database}");
        let message = match self.kept.filter(|_| self.stage.has_ended()) {
            Some(kept) => format!(
                "{}; the data of version {kept} is kept without later writes: `{verb} --revert --version \
                     {kept}` reverts to it, and `{verb} --delete-kept` frees its disk space",
                self.message
            ),
            None => self.message.clone(),
        };
        let (is_done, reason) = (self.stage == Stage::Done, self.stage.reason());
        condition::set(&mut status.conditions, condition::new(CONDITION, is_done, reason, &message, None, self.since));
        condition::set(&mut status.conditions, condition::new(ANSWERED, true, ANSWERED, &self.id, None, self.since));
        match self.kept.map(|version| version.to_string()) {
            Some(kept) => {
                condition::set(&mut status.conditions, condition::new(KEPT, true, KEPT, &kept, None, self.since));
            }
            None => status.conditions.retain(|other| other.type_ != KEPT),
        }
    }
}
