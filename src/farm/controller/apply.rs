//! Carries out the steps that [`pass`] decides for a daemon's Service and StatefulSet.

use std::time::Duration;

use bko_farm_core::build::{self, Resources};
use bko_farm_core::cached::CachedSet;
use bko_farm_core::events::DaemonEvent;
use bko_farm_core::lifecycle::{self, Want};
use bko_farm_core::pass::{self, Creation, Observed, Step};
use bko_farm_core::recycle;
use bko_farm_core::status_ops::{Closing, Operation};
use bko_farm_core::validate::Valid;
use jiff::Timestamp;
use k8s_openapi::api::apps::v1::StatefulSet;

use super::dedup::Object;
use super::requests::{delete_params, exists, is_conflict, is_missing, post_params};
use super::scale::Scaled;
use super::{Controller, ReconcileError, STATUS_BUDGET};

/// How long a new project that nothing wants gets no objects.
const FIRST_BUILD: Duration = Duration::from_secs(1);

impl Controller {
    /// How much longer a new project waits for its first build, which a route registers just after it has made
    /// the project. Otherwise the StatefulSet would be created at zero, only to be woken by the next pass.
    pub(super) fn awaits_first_build(&self, valid: &Valid<'_>, observed: &Observed<'_>) -> Option<Duration> {
        let (project, now) = (valid.project, self.settings.clock.now());
        let is_new = project.status.is_none() && observed.set.is_none() && observed.service.is_none();
        if !is_new || lifecycle::want(project, &self.settings, now) != Want::Zero {
            return None;
        }
        let waited = self.memory().quiet(valid.key.as_str(), false, now);
        FIRST_BUILD.checked_sub(waited).filter(|left| !left.is_zero())
    }

    /// How much longer a pass waits for the watches to show what an earlier one has created. It would only send the
    /// same request again, and the watch's event brings the next pass.
    pub(super) fn awaits_watches(&self, valid: &Valid<'_>, observed: &Observed<'_>) -> Option<Duration> {
        let is_seen = |object: Object| match object {
            Object::Service => observed.service.is_some(),
            Object::StatefulSet => observed.set.is_some(),
        };
        self.memory().unseen_for(valid.key.as_str(), is_seen, self.settings.clock.now())
    }

    /// Makes the cluster match. Returns where that has left the StatefulSet;
    /// `None` when the project itself was deleted.
    pub(super) async fn apply<'a>(
        &self,
        valid: &Valid<'a>,
        mut observed: Observed<'a>,
        resources: Resources,
    ) -> Result<Option<Scaled>, ReconcileError> {
        let Resources { mut stateful_set, service } = resources;
        recycle::stamp(&mut stateful_set, self.view.certificates().map(|current| current.digest).as_deref());
        for step in pass::decide_service(&observed) {
            self.apply_service(&valid.key, &service, step).await?;
            // The StatefulSet may have changed during that write.
            observed = self.view.observe(valid);
        }
        if let Some(scaled) = Box::pin(self.replace_lost_claim(valid, observed.set.as_deref(), &stateful_set)).await? {
            return Ok(Some(scaled));
        }
        let now = self.settings.clock.now();
        let step = pass::decide(&observed, &stateful_set, &self.settings, now);
        if let (Step::Revive(_), Some(left)) = (step, self.stays_paused(valid, now)) {
            return Ok(Some(Scaled { replicas: 0, again: Some(left) }));
        }
        self.try_safeguards(valid, step, &stateful_set).await?;
        if self.must_queue(valid, step).await? {
            return Ok(Some(Scaled::to(0)));
        }
        Box::pin(self.keep_certificate(valid, step, observed.set.as_deref(), &stateful_set)).await?;
        let scaled = match step {
            Step::Create(creation) => return self.create_stateful_set(valid, stateful_set, creation).await.map(Some),
            Step::Reap => return self.reap(valid).await.map(|gone| (!gone).then_some(Scaled::to(0))),
            Step::Refresh => self.refresh(valid, &stateful_set).await.map(|()| Scaled::to(0))?,
            Step::StayAtZero => Scaled::to(0),
            Step::Retire => self.retire(valid, &stateful_set).await?,
            Step::Keep(live) => self.keep(valid, live, &stateful_set, now).await?,
            Step::Revive(live) => self.revive(valid, live, &stateful_set).await?,
        };
        if scaled.replicas == 0 {
            self.count_held(self.memory().hold(valid.key.as_str(), false));
        }
        Ok(Some(scaled))
    }

    async fn retire(&self, valid: &Valid<'_>, desired: &StatefulSet) -> Result<Scaled, ReconcileError> {
        let scaled = self.take_down(valid, desired, Closing::Idle).await?;
        if scaled.replicas == 0 {
            self.notifier.publish(valid.project, DaemonEvent::ScaledToZero);
        }
        Ok(scaled)
    }

    /// A daemon that is wanted and runs.
    async fn keep(
        &self,
        valid: &Valid<'_>,
        live: &CachedSet,
        desired: &StatefulSet,
        now: Timestamp,
    ) -> Result<Scaled, ReconcileError> {
        let rolled = self.roll(valid, live, desired, now).await?;
        if rolled.replicas == 0 {
            return Ok(rolled);
        }
        let unused = self.expire_unused(valid).await?;
        let kept = Scaled { again: rolled.again.into_iter().chain(unused).min(), ..rolled };
        self.pause_if_due(valid, desired, kept).await
    }

    async fn revive(
        &self,
        valid: &Valid<'_>,
        live: &CachedSet,
        desired: &StatefulSet,
    ) -> Result<Scaled, ReconcileError> {
        self.wake(valid, live, desired).await?;
        self.notifier.publish(valid.project, DaemonEvent::ScaledUp);
        Ok(Scaled::to(1))
    }

    async fn create_stateful_set(
        &self,
        valid: &Valid<'_>,
        mut set: StatefulSet,
        creation: Creation,
    ) -> Result<Scaled, ReconcileError> {
        let name = valid.key.daemon();
        if let Some(spec) = &mut set.spec {
            spec.replicas = Some(creation.replicas);
        }
        if let Some(epoch) = creation.stamp {
            build::stamp(&mut set, epoch);
        }
        self.fit_to_snapshot(valid, &mut set);
        let created = self.sets.create(&post_params(), &set).await;
        let is_new = created.is_ok();
        exists(created).map_err(Self::error("create", format!("StatefulSet {name}")))?;
        if is_new {
            self.memory().created(valid.key.as_str(), Object::StatefulSet, self.settings.clock.now());
            self.notifier.publish(valid.project, DaemonEvent::Created);
        }
        if let Some(epoch) = creation.opens {
            self.open(&valid.key, epoch + 1).await?;
            self.writer.submit(valid.key.as_str(), Operation::OpenGate { epoch }, STATUS_BUDGET).await?;
        }
        Ok(Scaled::to(creation.replicas))
    }

    /// Deletes a fork or a clone with its cache, unless a build arrived meanwhile: the
    /// API server refuses when the project has changed since it was judged.
    async fn reap(&self, valid: &Valid<'_>) -> Result<bool, ReconcileError> {
        let name = valid.key.as_str();
        let judged = &valid.project.metadata;
        let params = delete_params(judged.uid.clone(), judged.resource_version.clone());
        // If this deletion is delayed, the name may belong to the claim of a successor by then.
        let uid = self.view.claim(&valid.key).and_then(|claim| claim.metadata.uid.clone());
        let same_claim = delete_params(uid, None);
        match self.projects.delete(name, &params).await {
            Ok(_) => {}
            Err(error) if is_conflict(&error) => return Ok(false),
            Err(error) if is_missing(&error) => {}
            Err(error) => return Err(Self::error("delete", format!("BuildProject {name}"))(error)),
        }
        let claim = valid.key.cache_claim();
        match self.claims.delete(&claim, &same_claim).await {
            Err(error) if !is_missing(&error) && !is_conflict(&error) => {
                Err(Self::error("delete", format!("PersistentVolumeClaim {claim}"))(error))
            }
            _ => {
                let (what, event) = if valid.key.is_fork() {
                    ("fork", DaemonEvent::Reaped)
                } else {
                    ("clone", DaemonEvent::CloneReaped)
                };
                tracing::info!(project.key = name, "deleted an idle {what} and its cache");
                self.notifier.publish(valid.project, event);
                self.count_held(self.memory().forget(name));
                Ok(true)
            }
        }
    }
}
