//! What the cluster remembers of its backups, for `cluster check`, metrics and the dashboard. It holds no secret.

use anyhow::Result;
use bko_backup::Warning;
use bko_backup::local::Coverage;
use bko_base::clock::Clock;
use bko_workload::cron;
use jiff::tz::TimeZone;
use jiff::{SignedDuration, Timestamp};
use kube::Client;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::api;
use crate::note::{CHANGES, OUTCOME, PLACE};

/// How late a good backup may be, as for those of databases.
const GRACE: SignedDuration = SignedDuration::from_hours(12);
/// Longer than one save may take. The notifier of apps has the same limit.
const CHANGES_SILENCE: SignedDuration = SignedDuration::from_mins(75);

/// How the backups of an installation stand.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[schemars(rename = "ClusterBackups")]
pub struct Status {
    /// Whether there is a backup location.
    pub enabled: bool,
    /// That place, as `s3://BUCKET/PREFIX`.
    pub url: String,
    /// When an archive is written, as a cron line in UTC; empty if only by hand.
    pub schedule: String,
    /// How many archives are kept.
    pub keep: usize,
    /// What has happened.
    #[serde(flatten)]
    pub outcome: Outcome,
    /// How the saves of changes between two archives stand.
    #[serde(default)]
    pub changes: Changes,
}

/// What came of saving changes between two archives.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
#[schemars(rename = "ClusterBackupChanges")]
pub struct Changes {
    /// When this was recorded, which happens every few minutes.
    #[schemars(with = "Option<String>")]
    pub checked: Option<Timestamp>,
    /// The backup location has all changes that were made before this time.
    #[schemars(with = "Option<String>")]
    pub saved_until: Option<Timestamp>,
    /// Why changes are not being saved.
    pub error: Option<String>,
    /// The space that all backups took then, if their location is the server's own disk.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub local_bytes: Option<u64>,
    /// The location, if it is a folder on the server's own disk.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub own_disk_folder: Option<String>,
}

impl Changes {
    pub(crate) async fn read(client: &Client, namespace: &str) -> Result<Self> {
        Ok(CHANGES.read(client, namespace).await?.unwrap_or_default())
    }

    pub(crate) async fn write(&self, client: &Client, namespace: &str) -> Result<()> {
        let owner = api::get(client, &PLACE.path(namespace)).await?;
        // No release can read this ConfigMap without an outcome in it.
        if api::get(client, &OUTCOME.path(namespace)).await?.is_none() {
            OUTCOME.write(client, namespace, &Noted::default(), owner.as_ref()).await?;
        }
        CHANGES.write(client, namespace, self, owner.as_ref()).await
    }

    /// A pod that does not run cannot report its own failure.
    fn seen_at(mut self, now: Timestamp) -> Self {
        if let Some(checked) = self.checked.filter(|time| now.duration_since(*time) > CHANGES_SILENCE) {
            let error =
                format!("changes are not saved: the Deployment bko-backup-changes last reported at {checked:.0}");
            self.error.get_or_insert(error);
        }
        self
    }
}

impl Status {
    /// Whether the location survives the loss of the server.
    pub fn coverage(&self) -> Coverage {
        if self.changes.own_disk_folder.as_ref() == Some(&self.url) {
            Coverage::OwnDisk
        } else {
            Coverage::of(&self.url)
        }
    }

    /// Why the last archive has failed, or else why changes are not being saved.
    pub fn error(&self) -> Option<&str> {
        self.outcome.last.as_ref().and_then(|last| last.error.as_deref()).or(self.changes.error.as_deref())
    }

    /// By how much the backup that the schedule wants after the last good one is late, if that is too much.
    pub fn overdue(&self, now: Timestamp) -> Option<SignedDuration> {
        let due = cron::next(&self.schedule, &TimeZone::UTC, self.outcome.last_success?)?;
        Some(now.duration_since(due)).filter(|late| *late > GRACE)
    }
}

/// What came of the backups to the installation's place.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
#[schemars(rename = "ClusterBackupOutcome")]
pub struct Outcome {
    /// The last one that began.
    pub last: Option<Attempt>,
    /// When the last one that was read back began.
    #[schemars(with = "Option<String>")]
    pub last_success: Option<Timestamp>,
    /// The archives that the place held after that one, newest first.
    pub archives: Vec<Listed>,
    /// What that one does not hold.
    pub not_held: Vec<String>,
    /// The part of that which it should hold.
    pub missed: Vec<String>,
    /// What is amiss with the place itself, such as a bucket that keeps deleted versions for ever.
    pub warning: Option<String>,
}

/// The values `backup.*` that matter here.
#[derive(Default, Deserialize)]
pub(crate) struct Place {
    url: String,
    #[serde(default)]
    endpoint: String,
    schedule: String,
    keep: usize,
    /// Absent under a release that saves no changes.
    changes: Option<bool>,
}

/// An outcome as it is noted.
#[derive(Default, Serialize, Deserialize)]
pub(crate) struct Noted {
    /// The server and the URL of its place. The notes of earlier releases have none.
    place: Option<[String; 2]>,
    /// The message and the hint of [`Outcome::warning`]. The notes of earlier releases have only that line.
    #[serde(rename = "warningFields", skip_serializing_if = "Option::is_none")]
    warning_fields: Option<Warning>,
    #[serde(flatten)]
    pub(crate) outcome: Outcome,
}

impl Noted {
    pub(crate) async fn read(client: &Client, namespace: &str, place: &Place) -> Result<Self> {
        Ok(OUTCOME.read::<Self>(client, namespace).await?.unwrap_or_default().about(place))
    }

    /// What was read back from one place says nothing about another.
    fn about(self, place: &Place) -> Self {
        let place = Some([&place.endpoint, &place.url].map(|text| text.trim_end_matches('/').to_owned()));
        let kept = if self.place.is_none() || self.place == place { self } else { Self::default() };
        Self { place, ..kept }
    }

    /// Records the warning about the backup location. The API and earlier releases read it as one line.
    pub(crate) fn set_warning(&mut self, warning: Option<Warning>) {
        self.outcome.warning = warning.as_ref().map(Warning::to_string);
        self.warning_fields = warning;
    }

    /// The recorded warning about the backup location.
    fn warning(&self) -> Option<Warning> {
        self.warning_fields.clone().or_else(|| self.legacy_warning())
    }

    /// Reads the warning of an earlier release, which stored message and hint in one line.
    fn legacy_warning(&self) -> Option<Warning> {
        let line = self.outcome.warning.as_deref()?;
        let (message, hint) = line.split_once("; hint: ").unwrap_or((line, "see docs/operate/backup-location.md"));
        Some(Warning { message: message.into(), hint: hint.into() })
    }
}

/// One run of `cluster backup`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[schemars(rename = "ClusterBackupAttempt")]
pub struct Attempt {
    /// When it began.
    #[schemars(with = "String")]
    pub started: Timestamp,
    /// When it ended; absent while it runs, and when it was cut off.
    #[schemars(with = "Option<String>")]
    pub finished: Option<Timestamp>,
    /// Why it failed.
    pub error: Option<String>,
}

/// An archive in the place.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[schemars(rename = "ClusterArchive")]
pub struct Listed {
    /// Its name in the place, as `--archive` takes it.
    pub name: String,
    /// When it was begun.
    #[schemars(with = "String")]
    pub created: Timestamp,
    /// Tells the installation that wrote it from others, such as the one that it was restored from.
    pub installation: String,
    /// Its size in bytes.
    pub size: u64,
    /// Whether it was read back after it was written, and still has that size.
    pub proved: bool,
}

/// How the backups stand, given the namespace of the installation's record.
///
/// # Errors
/// When the two ConfigMaps cannot be read, or a later version has written them.
pub async fn status(client: &Client, namespace: &str) -> Result<Status> {
    status_and_warning(client, namespace).await.map(|(status, _)| status)
}

/// The status of the backups, and the warning about their location with its hint as a field.
pub(crate) async fn status_and_warning(client: &Client, namespace: &str) -> Result<(Status, Option<Warning>)> {
    let Some(place) = PLACE.read::<Place>(client, namespace).await? else { return Ok((Status::default(), None)) };
    let note = Noted::read(client, namespace, &place).await?;
    let warning = note.warning();
    let mut changes = Changes::default();
    if place.changes.is_some() && !place.schedule.is_empty() {
        changes = Changes::read(client, namespace).await?.seen_at(Clock::default().now());
    }
    let Place { url, schedule, keep, .. } = place;
    Ok((Status { enabled: true, url, schedule, keep, outcome: note.outcome, changes }, warning))
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    #[test]
    fn saves_that_are_no_longer_reported_count_as_failed() {
        let minute = |minute: i64| Timestamp::from_second(minute * 60).unwrap();
        let changes = Changes { checked: Some(minute(0)), ..Changes::default() };
        assert_eq!([75, 76].map(|now| changes.clone().seen_at(minute(now)).error.is_some()), [false, true]);
    }

    #[test]
    fn a_warning_keeps_its_hint_whichever_release_wrote_the_note() {
        let read = |note: &Value| {
            let warning = Noted::deserialize(note).unwrap().warning().unwrap();
            [warning.message, warning.hint]
        };
        assert_eq!(read(&json!({"warning": "versions stay; hint: add a rule"})), ["versions stay", "add a rule"]);

        let mut note = Noted::default();
        note.set_warning(Some(Warning { message: "a; hint: b".into(), hint: "c".into() }));
        let stored = json!(note);
        assert_eq!(read(&stored), ["a; hint: b", "c"]);
        assert_eq!(stored["warning"], "a; hint: b; hint: c");
    }

    #[test]
    fn an_archive_counts_only_in_the_place_that_has_it() {
        let about = |note: &Value, url: &str| {
            Noted::deserialize(note).unwrap().about(&Place { url: url.into(), ..Place::default() })
        };
        let note = json!(about(&json!({"version": 1, "lastSuccess": "2026-03-01T03:00:00Z"}), "s3://one"));
        assert_eq!(note["lastSuccess"], "2026-03-01T03:00:00Z");
        assert!(about(&note, "s3://one/").outcome.last_success.is_some());
        assert_eq!(about(&note, "s3://two").outcome, Outcome::default());
    }
}
