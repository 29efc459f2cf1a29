//! The journal of one upgrade, and which step follows from it. Pure.
//!
//! The journal is written before each step, and each step can be repeated, so a run may be killed anywhere.

use std::collections::BTreeSet;

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use super::{Event, Kind, State, one_line};
use crate::plan::{Progress, Record};

/// How often an interrupted upgrade is continued before it is rolled back.
const MAX_RESUMES: u32 = 3;
/// How often a rollback may fail before it is left to a person. Interruptions do not count.
const MAX_FAILED_ROLLBACKS: usize = 3;

/// An upgrade that has not ended.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Journal {
    /// The version that was installed, whose executable drives the upgrade.
    pub from: String,
    /// The release.
    pub to: String,
    /// The checksum of the release's verified executable.
    pub sha256: String,
    /// The last revision before the upgrade.
    pub revision: u32,
    /// When it began.
    pub started: Timestamp,
    /// The step that runs, or was interrupted.
    pub step: Step,
    /// How many runs have continued it.
    #[serde(default)]
    pub resumes: u32,
    /// Whether `cluster verify` is left out.
    #[serde(default)]
    pub skips_verify: bool,
    /// Whether the backup is left out.
    #[serde(default)]
    pub skips_backup: bool,
    /// The names of the checks that passed before the upgrade.
    #[serde(default)]
    pub working: BTreeSet<String>,
    /// The apps that answered before the upgrade.
    #[serde(default)]
    pub answering: Vec<Answering>,
    /// Why it failed. A rollback without a cause follows interruptions.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cause: Option<String>,
    /// Whether that cause counts against the release.
    #[serde(default)]
    pub is_release_at_fault: bool,
    /// The UIDs of the apps that have failed the check, if the fault may be their own.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub failing_apps: BTreeSet<String>,
    /// Why apps still fail after the return, although the platform works.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lasting_outage: Option<String>,
    /// Why the attempts to roll back have failed.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub rollback_errors: Vec<String>,
}

/// One host of an app, or an app that has no route at the edge.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Answering {
    /// The UID of the app's object.
    pub uid: String,
    /// The generation of that object, which tells whether somebody has changed the app since.
    pub generation: i64,
    /// The host that was asked of the edge, and the status of the answer.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub host: Option<(String, u16)>,
}

/// Why a step has not succeeded.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Setback {
    /// The release is at fault.
    Release(String),
    /// Something else is at fault, such as the backup location.
    Other(String),
    /// A signal has stopped the program that the step runs.
    Interrupted,
}

/// The steps, in their order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Step {
    /// Runs `cluster verify`, backs up, and rehearses the migrations. The installation does not change.
    Prepare,
    /// The new executable installs its objects.
    Apply,
    /// Everything that worked before must work again.
    Check,
    /// Replaces the installed executable.
    Replace,
    /// Returns the objects and the console's database to the old version.
    Rollback,
}

impl std::fmt::Display for Step {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(match self {
            Self::Prepare => "preparing",
            Self::Apply => "installing the new version",
            Self::Check => "checking the new version",
            Self::Replace => "replacing the executable",
            Self::Rollback => "rolling back",
        })
    }
}

/// The last revision of an installation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Installed {
    /// Its number.
    pub revision: u32,
    /// The version that rendered its objects.
    pub version: String,
    /// Whether its run succeeded.
    pub is_complete: bool,
}

impl Installed {
    /// What a record says.
    pub fn of(record: &Record) -> Self {
        let last = record.history.last();
        Self {
            revision: last.map_or(0, |last| last.revision),
            version: last.map_or(record.run.version.as_str(), |last| record.version_of(last)).to_owned(),
            is_complete: record.run.state == Progress::Installed,
        }
    }
}

/// What a run finds before each step.
#[derive(Clone, Debug)]
pub struct Observed<'a> {
    /// The version of the executable that runs.
    pub executable: &'a str,
    /// `None` if this executable cannot read the record.
    pub installed: Option<Installed>,
    /// Whether the release's executable is still on this machine, with the journal's checksum.
    pub has_release: bool,
}

/// What a run does next.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Next {
    /// Writes this step into the journal, and runs it.
    Run(Step),
    /// Ends the journal.
    End(Ending),
    /// Leaves the journal to the executable that began it.
    Refuse,
}

/// How an upgrade ends.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Ending {
    /// The release and its executable are installed.
    Upgraded,
    /// The installation was not changed.
    Unchanged,
    /// The old version is installed again, and works.
    RolledBack,
    /// The old version could not be installed again, or does not work.
    RollbackFailed,
    /// A person has installed this version meanwhile.
    TakenOver(String),
}

impl Journal {
    /// The journal of an upgrade that begins.
    pub fn new(from: &Installed, to: &str, sha256: &str, started: Timestamp) -> Self {
        Self {
            from: from.version.clone(),
            to: to.to_owned(),
            sha256: sha256.to_owned(),
            revision: from.revision,
            started,
            step: Step::Prepare,
            resumes: 0,
            skips_verify: false,
            skips_backup: false,
            working: BTreeSet::new(),
            answering: Vec::new(),
            cause: None,
            is_release_at_fault: false,
            failing_apps: BTreeSet::new(),
            lasting_outage: None,
            rollback_errors: Vec::new(),
        }
    }

    /// Decides the next step.
    pub fn next(&self, observed: &Observed<'_>) -> Next {
        let complete = observed.installed.as_ref().filter(|installed| installed.is_complete);
        let version = complete.map(|installed| installed.version.as_str());
        if observed.executable != self.from {
            return match version.filter(|version| *version == observed.executable) {
                Some(version) if version == self.to && self.step == Step::Replace => Next::End(Ending::Upgraded),
                Some(version) => Next::End(Ending::TakenOver(version.to_owned())),
                None => Next::Refuse,
            };
        }
        if let Some(other) = version.filter(|version| *version != self.from && *version != self.to) {
            return Next::End(Ending::TakenOver(other.to_owned()));
        }
        let is_untouched = complete.is_some_and(|installed| installed.revision == self.revision);
        let may_continue = self.cause.is_none() && self.resumes <= MAX_RESUMES && observed.has_release;
        // Somebody has rolled back by hand, and would not want the release again.
        let is_undone = !is_untouched && version == Some(self.from.as_str());
        let is_applied = observed.installed.is_none() || version == Some(self.to.as_str());
        match self.step {
            Step::Prepare if may_continue && is_untouched => Next::Run(Step::Prepare),
            Step::Prepare => Next::End(Ending::Unchanged),
            Step::Apply if may_continue && !is_undone => Next::Run(Step::Apply),
            Step::Check if may_continue && is_applied => Next::Run(Step::Check),
            // Only a rename is left, so no number of interruptions is a reason to undo a release that works.
            Step::Replace if self.cause.is_none() && observed.has_release && is_applied => Next::Run(Step::Replace),
            _ if is_untouched => Next::End(Ending::Unchanged),
            _ if self.rollback_errors.len() >= MAX_FAILED_ROLLBACKS => Next::End(Ending::RollbackFailed),
            _ => Next::Run(Step::Rollback),
        }
    }

    /// Notes the result of the current step. Returns the ending if that step was the last.
    pub fn advance(&mut self, result: Result<(), Setback>) -> Option<Ending> {
        match (self.step, result) {
            (Step::Prepare, Ok(())) => self.step = Step::Apply,
            (Step::Apply, Ok(())) => self.step = Step::Check,
            (Step::Check, Ok(())) => self.step = Step::Replace,
            (Step::Replace, Ok(())) => return Some(Ending::Upgraded),
            (Step::Rollback, Ok(())) => return Some(Ending::RolledBack),
            (_, Err(Setback::Interrupted)) => self.resumes = self.resumes.saturating_add(1),
            (Step::Rollback, Err(Setback::Release(error) | Setback::Other(error))) => {
                self.rollback_errors.push(one_line(&error));
            }
            (_, Err(Setback::Other(cause))) => self.cause = Some(one_line(&cause)),
            (_, Err(Setback::Release(cause))) => {
                // After a reboot, anything may fail for a while. The next upgrade judges the release.
                self.is_release_at_fault = self.resumes == 0;
                self.cause = Some(one_line(&cause));
            }
        }
        None
    }

    /// Notes the apps that fail on the old version too. If only they have failed the check, it says nothing about the
    /// release.
    pub fn note_lasting_outage(&mut self, apps: &BTreeSet<String>, cause: &str) {
        self.lasting_outage = Some(one_line(cause));
        if !self.failing_apps.is_empty() && self.failing_apps.is_subset(apps) {
            self.is_release_at_fault = false;
        }
    }

    /// A `cluster init` that fails before its first change has not tried the release. Its plan has just passed, so the
    /// cause is most likely a registry or the cluster.
    fn has_release_failed(&self, ending: &Ending) -> bool {
        self.is_release_at_fault && !(self.step == Step::Apply && *ending == Ending::Unchanged)
    }

    /// Whether it has failed through no fault of the release, and no interruption explains that.
    fn is_blocked(&self, ending: &Ending) -> bool {
        self.cause.is_some() && !self.has_release_failed(ending) && self.resumes == 0
    }

    /// The one event that reports this ending.
    pub fn event(&self, ending: &Ending, now: Timestamp) -> Event {
        let Self { from, to, .. } = self;
        let retry = format!("`bko-install cluster upgrade {to}` tries this release again");
        let (kind, what) = match (self.has_release_failed(ending), self.is_blocked(ending)) {
            (false, false) => (Kind::Interrupted, "was interrupted"),
            (false, true) if *ending == Ending::Unchanged => (Kind::Blocked, "was not started"),
            _ => (Kind::Failed, "failed"),
        };
        let cause = self.cause.as_ref().map(|cause| format!(": {cause}")).unwrap_or_default();
        let (kind, message, hint) = match ending {
            Ending::Upgraded => (Kind::Upgraded, format!("upgraded from {from} to {to}"), None),
            Ending::Unchanged => {
                (kind, format!("the upgrade to {to} {what}, and {from} still runs{cause}"), Some(retry))
            }
            Ending::RolledBack => {
                let lasting = self.lasting_outage.as_ref().map(|outage| format!("; on {from} too, {outage}"));
                let lasting = lasting.unwrap_or_default();
                (
                    kind,
                    format!("the upgrade to {to} {what}, and was rolled back to {from}{cause}{lasting}"),
                    Some(retry),
                )
            }
            Ending::TakenOver(version) => {
                (kind, format!("the upgrade to {to} {what}, and {version} was installed by hand{cause}"), None)
            }
            Ending::RollbackFailed => {
                let error = self.rollback_errors.last().map_or("", String::as_str);
                let error = bko_base::printable::line(error, super::MAX_MESSAGE / 3);
                let message =
                    format!("the rollback to {from} failed ({error}), after the upgrade to {to} {what}{cause}");
                let hint = format!(
                    "see `bko-install cluster status`, and run `bko-install cluster rollback {}`",
                    self.revision
                );
                (Kind::RollbackFailed, message, Some(hint))
            }
        };
        Event::new(kind, from, to, &message, now).hint(hint.as_deref())
    }
}

impl State {
    /// Replaces the journal with its one event. Both are in one write, so no kill loses or repeats the event.
    pub fn end(&mut self, journal: &Journal, ending: &Ending, now: Timestamp) {
        self.running = None;
        // A release may break an app for longer than the check waits, so it is given the benefit of the doubt once.
        let has_failed_before = self.events.iter().any(|it| it.kind == Kind::Failed && it.version == journal.to);
        let fails_again = has_failed_before && journal.is_blocked(ending) && *ending == Ending::RolledBack;
        if *ending == Ending::Upgraded {
            self.failed.retain(|failed| *failed != journal.to);
        } else if journal.has_release_failed(ending) || fails_again || *ending == Ending::RollbackFailed {
            self.mark_failed(&journal.to);
        } else if journal.is_blocked(ending) {
            self.postpone(&journal.to, now);
        }
        self.record(journal.event(ending, now));
    }
}

#[cfg(test)]
mod tests;
