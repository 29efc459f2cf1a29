//! What the cluster remembers of an installation: never a secret.

use std::collections::BTreeMap;

use bko_base::VERSION;
use bko_base::object::{Object, ObjectId};
use jiff::Timestamp;
use semver::Version;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::changes::{Action, Change, Counts, Plan};
use super::entry::InventoryEntry;

/// Version of the record's format that this executable writes.
pub const FORMAT: u32 = 2;

/// The release before this one. A rollback goes no further back, because only that release is tested with what this one
/// stores.
pub const PREVIOUS_RELEASE: Version = Version::new(0, 3, 0);

/// How many revisions are kept.
pub const HISTORY: usize = 10;

/// The record of the last run.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Record {
    /// Version of the format.
    pub format: u32,
    /// The last run.
    #[serde(flatten)]
    pub run: Run,
    /// Everything that was ever applied and not yet removed. Kept in parts
    /// beside the record, as it may be large.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub inventory: Vec<InventoryEntry>,
    /// Runs that wrote, the latest last.
    #[serde(default)]
    pub history: Vec<Revision>,
    /// When each certificate expires, by the `NAMESPACE/NAME` of its Secret, for readers that may see no Secret. Only a
    /// run that has succeeded records them.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub certificate_ends: BTreeMap<String, Timestamp>,
}

/// What a run was asked for, and how far it came.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Run {
    /// How far it came.
    pub state: Progress,
    /// Why it failed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub message: Option<String>,
    /// Version of the executable.
    pub version: String,
    /// What was asked for.
    #[serde(flatten)]
    pub settings: Settings,
    /// When it began to write.
    pub started: Timestamp,
    /// When it ended; absent while it runs, and when it was cut off.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub finished: Option<Timestamp>,
}

/// One run that wrote.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Revision {
    /// Its number, from 1.
    pub revision: u32,
    /// The command that made it.
    pub origin: Origin,
    /// The run itself.
    #[serde(flatten)]
    pub run: Run,
    /// What it changed.
    pub counts: Counts,
    /// Where its objects are kept, without Secret data.
    #[serde(default)]
    pub objects: Vec<String>,
    /// Whether it took over what earlier revisions do not describe, so that no failed run returns past it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub irreversible: bool,
}

/// What led to a revision.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase", tag = "run", content = "of")]
pub enum Origin {
    /// `cluster init`.
    Init,
    /// `cluster rollback` to an earlier revision, or the return to it after a failure.
    Rollback(u32),
}

impl std::fmt::Display for Origin {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Init => f.write_str("init"),
            Self::Rollback(revision) => write!(f, "rollback to {revision}"),
        }
    }
}

/// How far a run came.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Progress {
    /// It has begun to write, and may have been cut off.
    Applying,
    /// Every level was ready.
    Installed,
    /// It ended with an error.
    Failed,
    /// It is being removed, and its removal may have been cut off.
    Uninstalling,
}

/// What an installation was asked for; carried over to later runs.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Settings {
    /// Name of the profile.
    pub profile: String,
    /// Values given on the command line, `component.key` to value; those
    /// declared secret are left out.
    #[serde(default)]
    pub overrides: BTreeMap<String, Value>,
    /// Of the values whose default has changed between releases, the default that the installation began with.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub defaults: BTreeMap<String, Value>,
    /// The image that is really used.
    #[serde(default)]
    pub image: String,
    /// SHA-256 of the executable that a named image was given to.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub executable: Option<String>,
}

impl Record {
    /// The record to write before the first change: everything that will be
    /// applied, and everything that was applied before and is still there.
    pub fn intent(plan: &Plan, installed: Option<&Self>, settings: &Settings, origin: Origin, now: Timestamp) -> Self {
        let mut history = installed.map(|record| record.history.clone()).unwrap_or_default();
        let run = Run {
            state: Progress::Applying,
            message: None,
            version: VERSION.into(),
            settings: settings.clone(),
            started: now,
            finished: None,
        };
        history.push(Revision {
            revision: installed.map_or(1, Self::next_revision),
            origin,
            run: run.clone(),
            counts: plan.counts(),
            objects: Vec::new(),
            irreversible: false,
        });
        // However many runs fail, the way back stays.
        // `cluster upgrade` may also return from a revision that has succeeded, so the last two are kept.
        let good = history.iter().rev().filter(|it| it.run.state == Progress::Installed && !it.objects.is_empty());
        let good = Vec::from_iter(good.take(2).map(|it| it.revision));
        while history.len() > HISTORY {
            let oldest = history.iter().position(|it| !good.contains(&it.revision)).unwrap_or(0);
            history.remove(oldest);
        }
        Self { format: FORMAT, run, inventory: inventory(plan, installed), history, certificate_ends: BTreeMap::new() }
    }

    /// Notes the UID of an applied object.
    pub fn applied(&mut self, id: &ObjectId, uid: &str) {
        if let Some(entry) = self.inventory.iter_mut().find(|entry| entry.id == *id) {
            entry.uid = Some(uid.to_owned());
        }
    }

    /// Notes that an object is gone.
    pub fn removed(&mut self, id: &ObjectId) {
        self.inventory.retain(|entry| entry.id.to_ref() != id.to_ref());
    }

    /// The record to write at the end: `failure` is why the run failed.
    pub fn outcome(&mut self, failure: Option<String>, now: Timestamp) {
        self.run.state = if failure.is_some() { Progress::Failed } else { Progress::Installed };
        self.run.message = failure;
        self.run.finished = Some(now);
        if let Some(last) = self.history.last_mut() {
            last.run.clone_from(&self.run);
        }
    }

    /// The revision of a number; without one, the last that succeeded before
    /// the present one.
    pub fn revision(&self, number: Option<u32>) -> Option<&Revision> {
        match number {
            Some(number) => self.history.iter().find(|revision| revision.revision == number),
            None => {
                let earlier = self.history.iter().rev().skip(1);
                let mut good = earlier.filter(|revision| revision.run.state == Progress::Installed);
                good.find(|revision| !revision.objects.is_empty())
            }
        }
    }

    /// The latest revision that succeeded and has its objects, which may be the present one.
    pub fn last_good(&self) -> Option<&Revision> {
        self.history.iter().rfind(|revision| revision.run.state == Progress::Installed && !revision.objects.is_empty())
    }

    /// The revisions after the one with this number, oldest first.
    pub fn after(&self, number: u32) -> impl Iterator<Item = &Revision> {
        self.history.iter().filter(move |revision| revision.revision > number)
    }

    fn next_revision(&self) -> u32 {
        self.history.last().map_or(1, |last| last.revision.saturating_add(1))
    }

    /// The version that rendered a revision's objects. A rollback applies those of the revision that it returns to.
    pub fn version_of<'a>(&'a self, revision: &'a Revision) -> &'a str {
        let source = match revision.origin {
            Origin::Rollback(number) if number < revision.revision => self.revision(Some(number)),
            Origin::Rollback(_) | Origin::Init => None,
        };
        source.map_or(revision.run.version.as_str(), |source| self.version_of(source))
    }

    /// Whether a revision's objects are of a release before [`PREVIOUS_RELEASE`].
    pub fn is_too_old_for_rollback(&self, revision: &Revision) -> bool {
        Version::parse(self.version_of(revision)).is_ok_and(|version| version < PREVIOUS_RELEASE)
    }
}

fn inventory(plan: &Plan, installed: Option<&Record>) -> Vec<InventoryEntry> {
    let recorded: BTreeMap<_, _> =
        installed.into_iter().flat_map(|record| &record.inventory).map(|entry| (entry.id.to_ref(), entry)).collect();
    let added = |change: &Change| match recorded.get(&change.id.to_ref()) {
        Some(entry) => entry.added,
        None => installed.filter(|_| change.action == Action::Create).map(Record::next_revision),
    };
    let mut entries: Vec<InventoryEntry> = Vec::new();
    for level in &plan.levels {
        entries.extend(level.changes.iter().map(|change| InventoryEntry {
            id: change.id.clone(),
            uid: match change.action {
                // A recreated object gets a new UID.
                Action::Recreate { .. } => None,
                _ => change.live.as_ref().and_then(|live| live.uid.clone()),
            },
            component: change.component.clone(),
            runlevel: level.runlevel,
            digest: change.digest.clone(),
            added: added(change),
        }));
    }
    // An object to be deleted stays recorded until it is gone.
    let doomed = plan.deletions.iter().filter_map(|deletion| recorded.get(&deletion.id.to_ref())).copied();
    entries.extend(doomed.chain(&plan.kept).cloned());
    entries
}

/// The UID of a Job that is gone because it has a time to live, if the run that
/// made it succeeded and it would be made the same.
pub(super) fn finished(object: &Object, change: &Change, installed: Option<&Record>) -> Option<String> {
    let is_job = object.id.group == "batch" && object.id.kind == "Job";
    let mortal = object.body.pointer("/spec/ttlSecondsAfterFinished").is_some_and(|ttl| ttl.is_number());
    if change.action != Action::Create || !is_job || !mortal {
        return None;
    }
    let record = installed.filter(|record| record.run.state == Progress::Installed)?;
    let entry = record.inventory.iter().find(|entry| entry.id.to_ref() == object.id.to_ref())?;
    entry.uid.clone().filter(|_| entry.digest == change.digest)
}

/// Why the record must be written even if no object changes.
pub(super) fn pending(plan: &Plan, installed: Option<&Record>, settings: &Settings) -> Option<String> {
    let Some(record) = installed else { return Some("first installation".into()) };
    if plan.changes().any(|change| change.action.is_change()) || !plan.deletions.is_empty() {
        return Some("objects change".into());
    }
    match record.run.state {
        Progress::Applying => return Some("the last run was interrupted".into()),
        Progress::Failed => return Some("the last run failed".into()),
        Progress::Uninstalling => return Some("an uninstall is in progress".into()),
        Progress::Installed => {}
    }
    if record.run.settings.profile != settings.profile {
        return Some(format!("profile {} → {}", record.run.settings.profile, settings.profile));
    }
    if record.run.settings != *settings {
        return Some("the values or the image change".into());
    }
    if record.run.version != VERSION {
        return Some(format!("version {} → {}", record.run.version, VERSION));
    }
    (sorted(inventory(plan, installed)) != sorted(record.inventory.clone())).then(|| "the inventory changes".into())
}

fn sorted(mut inventory: Vec<InventoryEntry>) -> Vec<InventoryEntry> {
    inventory.sort_by(|a, b| a.id.cmp(&b.id));
    inventory
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_rollback_reaches_only_objects_of_the_previous_release_or_later() {
        let run = |version: &str| Run {
            state: Progress::Installed,
            message: None,
            version: version.into(),
            settings: Settings::default(),
            started: Timestamp::UNIX_EPOCH,
            finished: None,
        };
        let previous = PREVIOUS_RELEASE.to_string();
        let runs = [
            ("0.2.0", Origin::Init),
            (previous.as_str(), Origin::Init),
            (previous.as_str(), Origin::Rollback(1)),
            (previous.as_str(), Origin::Rollback(3)),
            (VERSION, Origin::Init),
            (VERSION, Origin::Rollback(2)),
        ];
        let history = (1..).zip(runs).map(|(revision, (version, origin))| Revision {
            revision,
            origin,
            run: run(version),
            counts: Counts::default(),
            objects: Vec::new(),
            irreversible: false,
        });
        let record = Record {
            format: FORMAT,
            run: run(VERSION),
            inventory: Vec::new(),
            history: history.collect(),
            certificate_ends: BTreeMap::new(),
        };
        let refused = Vec::from_iter(record.history.iter().map(|revision| record.is_too_old_for_rollback(revision)));
        assert_eq!(refused, [true, false, true, true, false, false]);
    }
}
