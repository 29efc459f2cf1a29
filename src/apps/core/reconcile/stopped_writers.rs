//! Stops the processes that write to a volume while its backup asks for that, and all that mount a volume whose
//! data is lost. An update may stop any process. See [`crate::backup_stop`] and [`crate::data_loss`].

use std::collections::BTreeSet;

use bko_base::condition;
use bko_base::object::Live;
use bko_workload::fields::MetadataExt as _;
use bko_workload::live::LiveExt as _;
use jiff::SignedDuration;
use serde_json::Value;

use super::context::{Pass, State};
use super::{lost_volumes, quota, updates};
use crate::api::{AppPhase, READY, Volume, label};
use crate::backup_stop::{self, EXPIRY, STOPPED_FOR_BACKUP};
use crate::mounts::inherited;

/// How long after a stop the processes may take to recover before their trouble is reported.
const RESTART_TIMEOUT: SignedDuration = SignedDuration::from_mins(5);
const POLL_SECONDS: u64 = 5;

/// The stops that backups have asked for.
#[derive(Default)]
pub(super) struct Stops<'a> {
    /// The volumes that are being read.
    volumes: Vec<&'a str>,
    /// The process types that write to them.
    writers: BTreeSet<&'a str>,
    /// The process types that an update keeps stopped.
    for_update: BTreeSet<&'a str>,
    /// Whether a stop has ended a moment ago.
    is_recent: bool,
    /// A mounted volume that lacks its data after the loss of its disk.
    lost: Option<&'a Volume>,
}

impl<'a> Stops<'a> {
    pub(super) fn find(pass: &Pass<'a>) -> Self {
        let mut stops = Self { for_update: updates::stopped(pass), ..Self::default() };
        let Some(release) = pass.release(pass.status.target_release) else { return stops };
        let is_migrating =
            pass.coming_release().is_some_and(|new| Some(new.spec.number) == pass.status.started_release);
        // A rollout must see its instances run. Above its quota, an app would not get a stopped instance back.
        let may_stop = || {
            pass.status.rolling_since.is_none() && !is_migrating && quota::check(pass, &release.spec.processes).is_ok()
        };
        for volume in &pass.observed.volumes {
            let name = volume.metadata.name();
            if lost_volumes::awaited(volume).is_some() {
                let users = release.spec.processes.iter().filter(|(one, process)| {
                    inherited::of_process(&release.spec, one, process).iter().any(|it| it.mount.name == name)
                });
                for (user, _) in users {
                    stops.writers.insert(user);
                    stops.lost = Some(volume);
                }
                continue;
            }
            let conditions = volume.status.as_ref().map_or(&[][..], |status| &status.conditions[..]);
            let asked = condition::find(conditions, STOPPED_FOR_BACKUP);
            let Some(asked) = asked.filter(|_| backup_stop::is_wanted(&pass.app.spec, name, conditions)) else {
                continue;
            };
            let age = pass.now.duration_since(asked.last_transition_time.0);
            if asked.status != "True" {
                stops.is_recent |= age < RESTART_TIMEOUT;
            } else if age >= EXPIRY {
                stops.is_recent |= age < EXPIRY + RESTART_TIMEOUT;
            } else if may_stop() {
                let writers = release.spec.processes.iter().filter(|(one, process)| {
                    let mounts = inherited::of_process(&release.spec, one, process);
                    mounts.iter().any(|mounted| mounted.mount.name == name && !mounted.mount.read_only)
                });
                stops.writers.extend(writers.map(|(name, _)| name.as_str()));
                stops.volumes.push(name);
            }
        }
        stops
    }

    /// Every process type that is stopped.
    pub(super) fn all(&self) -> BTreeSet<&'a str> {
        &self.writers | &self.for_update
    }

    /// Whether a new release must wait. Without instances, its rollout would succeed whatever its image does.
    /// One that mounts no lost volume goes on, since it may have a restored copy in its place.
    pub(super) fn hold_release(&self, pass: &Pass<'_>) -> bool {
        let Some(coming) = pass.coming_release().filter(|_| !self.writers.is_empty()) else { return false };
        let mounts = Vec::from_iter(coming.spec.processes.values().flat_map(|process| &process.volumes));
        let mut lost = pass.observed.volumes.iter().filter(|volume| lost_volumes::awaited(volume).is_some());
        !self.volumes.is_empty() || lost.any(|volume| mounts.iter().any(|mount| mount.name == volume.metadata.name()))
    }

    /// Takes the instances and the scheduled runs of the writers out of the wanted workloads.
    pub(super) fn apply(&self, workloads: &mut [Value]) {
        let stopped = self.all();
        for workload in workloads {
            if Live(workload).label(label::PROCESS).is_none_or(|name| !stopped.contains(name)) {
                continue;
            }
            if Live(workload).is("Deployment") {
                workload["spec"]["replicas"] = 0.into();
            } else if Live(workload).is("CronJob") {
                workload["spec"]["suspend"] = true.into();
            }
        }
    }

    /// The state of the app in the place of `course`, which takes a stop for a rollout, or its effects for a failure.
    pub(super) fn explain(&self, pass: &mut Pass<'_>, course: State) -> State {
        if let Some(state) = self.lost.and_then(lost_volumes::awaited) {
            return state;
        }
        let live = pass.status.live_release.unwrap_or(0);
        let coming = pass.coming_release().map(|release| release.spec.number);
        if self.writers.is_empty() {
            let ready = condition::find(&pass.status.conditions, READY);
            let was_stopped = ready.is_some_and(|ready| ready.reason == STOPPED_FOR_BACKUP);
            let has_failed = pass.status.latest_release != pass.status.live_release;
            if !(was_stopped && self.is_recent) || has_failed || course.phase == AppPhase::Running {
                return course;
            }
            pass.again(POLL_SECONDS);
            let message = format!("v{live} is starting again after a backup");
            return State::new(AppPhase::Running, STOPPED_FOR_BACKUP, message);
        }
        // The stop must expire even if nothing changes.
        pass.again(POLL_SECONDS);
        let (volumes, writers) = (self.volumes.join(", "), Vec::from_iter(self.writers.iter().copied()).join(", "));
        let stop = format!("the backup of volume {volumes} has stopped {writers} until the files are read");
        match coming {
            Some(number) => State::new(AppPhase::Pending, STOPPED_FOR_BACKUP, format!("v{number} is waiting: {stop}")),
            // A backup fixes nothing, so an earlier failure stays.
            None if course.phase == AppPhase::Failed && pass.status.phase == Some(AppPhase::Failed) => course,
            None => State::new(AppPhase::Running, STOPPED_FOR_BACKUP, format!("v{live} is live, and {stop}")),
        }
    }
}
