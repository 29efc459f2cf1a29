//! Carries out what [`roll`](bko_farm_core::roll) decides about a running daemon.

use std::time::Duration;

use bko_base::condition;
use bko_farm_core::api::BuildProject;
use bko_farm_core::build::{ROLL_HELD_SINCE, trust};
use bko_farm_core::cached::CachedSet;
use bko_farm_core::events::DaemonEvent;
use bko_farm_core::health::DaemonState;
use bko_farm_core::pass;
use bko_farm_core::recycle::{self, Recycle};
use bko_farm_core::roll::{self, Roll, RollFacts};
use bko_farm_core::status::PROGRESSING;
use bko_farm_core::status_ops::Closing;
use bko_farm_core::validate::Valid;
use jiff::Timestamp;
use k8s_openapi::api::apps::v1::StatefulSet;
use kube::api::Patch;
use serde_json::{Value, json};

use super::requests::patch_params;
use super::scale::Scaled;
use super::{Controller, ReconcileError};

impl Controller {
    /// Recreates a running daemon if that is due.
    pub(super) async fn roll(
        &self,
        valid: &Valid<'_>,
        live: &CachedSet,
        desired: &StatefulSet,
        now: Timestamp,
    ) -> Result<Scaled, ReconcileError> {
        let daemon = self.view.daemon(&valid.key);
        // Until the daemon is ready, the caches may still show its previous pod.
        let recycle = self.recycle(valid, desired).filter(|_| daemon == DaemonState::Ready);
        let seen = RollFacts { recycle, ..pass::roll_facts(valid.project, live, desired, &daemon, now) };
        let decision = roll::decide(valid.project, seen, &self.settings, now);
        self.note_hold(valid, live, seen, decision, now).await?;
        match decision {
            Roll::No(again) => Ok(Scaled { replicas: 1, again }),
            Roll::Hold(left) => Ok(Scaled { replicas: 1, again: Some(left + Duration::from_millis(50)) }),
            Roll::Now(cause) => {
                let closing = if cause.is_forced() { Closing::Force(seen) } else { Closing::Roll(seen) };
                let scaled = self.take_down(valid, desired, closing).await?;
                if scaled.replicas == 0 {
                    self.notifier.publish(valid.project, DaemonEvent::Rolled(cause));
                }
                Ok(scaled)
            }
        }
    }

    fn recycle(&self, valid: &Valid<'_>, desired: &StatefulSet) -> Option<Recycle> {
        let pod = self.view.pod(&valid.key)?;
        let (digest, created) = (pod.metadata.annotations.certificates.as_ref(), pod.metadata.creation_timestamp);
        if self.view.certificates().is_some_and(|current| current.are_newer_than(digest, created))
            || trust::differs(&pod.metadata, desired)
        {
            return Some(Recycle::Certificates);
        }
        // Without a volume, a restart would lose the cache.
        self.view.claim(&valid.key)?;
        recycle::for_memory(self.figures.settled_memory(valid.key.as_str(), &pod), self.settings.max_idle_memory)
    }

    /// Writes down since when a roll is held: on the object, so that the next
    /// leader knows it. It stays until the template is taken, or not wanted.
    async fn note_hold(
        &self,
        valid: &Valid<'_>,
        live: &CachedSet,
        seen: RollFacts,
        decision: Roll,
        now: Timestamp,
    ) -> Result<(), ReconcileError> {
        let held = matches!(decision, Roll::Hold(_));
        // The cached StatefulSet may not show the last pass's note yet.
        let was_held = self.memory().holds(valid.key.as_str()) || is_reported_held(valid.project);
        self.count_held(self.memory().hold(valid.key.as_str(), held));
        if held && !was_held && seen.held_since.is_none() {
            self.notifier.publish(valid.project, DaemonEvent::RollHeld);
        }
        let since = match (seen.held_since, held) {
            (None, true) => Value::from(now.to_string()),
            (Some(_), false) if !seen.outdated => Value::Null,
            _ => return Ok(()),
        };
        let name = &live.metadata.name;
        let patch = Patch::Merge(json!({"metadata": {"annotations": {ROLL_HELD_SINCE: since}}}));
        self.sets
            .patch(name, &patch_params(), &patch)
            .await
            .map_err(Self::error("patch", format!("StatefulSet {name}")))?;
        Ok(())
    }
}

fn is_reported_held(project: &BuildProject) -> bool {
    let progressing = project.status.as_ref().and_then(|status| condition::find_true(&status.conditions, PROGRESSING));
    progressing.is_some_and(|progressing| progressing.reason == "RollHeld")
}
