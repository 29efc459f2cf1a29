//! Carries out a project's `status.discard`, one step in each pass: wait for its builds, take the daemon down through
//! the gate, commit, and have [`erase`](super::erase) delete the rest.
//!
//! Each step follows from what exists, so a new leader continues where the last one stopped.

use std::ops::ControlFlow;
use std::sync::Arc;
use std::time::Duration;

use bko_farm_core::api::{BuildProject, Discard, DiscardScope};
use bko_farm_core::discard::{self, Change, copies};
use bko_farm_core::key::ProjectKey;
use bko_farm_core::status_ops::{Closing, Operation, Outcome};
use bko_farm_core::validate::{Invalid, Valid, validate};
use bko_farm_core::volume;
use kube::ResourceExt;

use super::scale::Scaled;
use super::writer::WriteError;
use super::{Controller, RETRY, ReconcileError, STATUS_BUDGET};

/// Where a pass has left a discard.
pub(super) enum State {
    /// It has taken a step, or was changed by somebody else. The next pass continues.
    Changed,
    /// It waits for this.
    Waiting(&'static str),
    /// Everything is gone.
    Finished,
}

/// What a discard waits for while copies may still need the project or its snapshots.
pub(super) const COPIES: State = State::Waiting("the builds of its forks and clones");

impl Controller {
    /// Takes the next step of a project's discard. `Break` ends the pass, and says when to look again.
    pub(super) async fn discard(
        &self,
        project: &BuildProject,
    ) -> Result<ControlFlow<Option<Duration>>, ReconcileError> {
        let Some(request) = discard::pending(project) else { return Ok(ControlFlow::Continue(())) };
        let valid = validate(project);
        if matches!(valid, Err(Invalid::Deleting)) {
            return Ok(ControlFlow::Continue(()));
        }
        let (name, key) = (project.name_any(), valid.as_ref().ok().map(|valid| &valid.key));
        if self.is_expiry_outdated(project, key) {
            self.change_discard(&name, Change::Withdraw(request.clone())).await?;
            return Ok(ControlFlow::Continue(()));
        }
        let awaits_copies = match key {
            Some(key) if discard::blocks_builds(project) => self.discard_copies(key).await?,
            _ => false,
        };
        if !volume::is_idle(project, &self.settings, self.settings.clock.now()) {
            // The rest of the pass keeps the daemon for its builds.
            self.note_waiting(&name, request, "running builds").await?;
            return Ok(ControlFlow::Continue(()));
        }
        let (state, again) = match &valid {
            Ok(valid) => self.advance_discard(valid, request, awaits_copies).await?,
            // No daemon was ever made from this object.
            Err(_) if request.committed => (self.conclude_discard(project, request).await?, RETRY),
            Err(_) => (self.commit_discard(&name, request).await?, RETRY),
        };
        match state {
            State::Finished if request.scope == DiscardScope::Project => return Ok(ControlFlow::Break(None)),
            State::Waiting(what) => self.note_waiting(&name, request, what).await?,
            State::Changed | State::Finished => {}
        }
        Ok(ControlFlow::Break(Some(again)))
    }

    /// Whether this is an expiry whose project, or one of its copies, is in use after all.
    fn is_expiry_outdated(&self, project: &BuildProject, key: Option<&ProjectKey>) -> bool {
        let now = self.settings.clock.now();
        let has_copy_in_use =
            |key: &ProjectKey| self.copies_of(key).iter().any(|copy| copies::is_in_use(copy, &self.settings, now));
        !discard::blocks_builds(project)
            && (discard::is_outdated(project, &self.settings, now) || key.is_some_and(has_copy_in_use))
    }

    /// The step for a project without registered builds, and when to look again.
    async fn advance_discard(
        &self,
        valid: &Valid<'_>,
        request: &Discard,
        awaits_copies: bool,
    ) -> Result<(State, Duration), ReconcileError> {
        let scaled = self.take_down_to_discard(valid).await?;
        if scaled.replicas > 0 {
            return Ok((State::Waiting("the daemon to become idle"), scaled.again.unwrap_or(RETRY)));
        }
        // A cached StatefulSet may be older than a start.
        let name = valid.key.daemon();
        let set = self.sets.get_opt(&name).await.map_err(Self::error("get", format!("StatefulSet {name}")))?;
        let is_at_rest =
            self.view.pod(&valid.key).is_none() && set.as_ref().is_none_or(|set| volume::is_at_rest(set, i64::MAX));
        let state = if !is_at_rest {
            State::Waiting("the daemon's pod to terminate")
        } else if !request.committed {
            self.commit_discard(valid.key.as_str(), request).await?
        } else if awaits_copies {
            COPIES
        } else {
            Box::pin(self.erase(valid, request, set.as_ref())).await?
        };
        Ok((state, RETRY))
    }

    async fn take_down_to_discard(&self, valid: &Valid<'_>) -> Result<Scaled, ReconcileError> {
        let scaled = match self.view.stateful_set(&valid.key, &valid.project.metadata) {
            Some(set) if set.asks_for_pod() => {
                // The daemon keeps its template, so this also works for a project from which none can be built.
                let live = self.live_set(&valid.key).await?;
                Box::pin(self.take_down(valid, &live, Closing::Idle)).await?
            }
            _ => Scaled::to(0),
        };
        self.count_held(self.memory().hold(valid.key.as_str(), false));
        self.keep_budget(valid, scaled.replicas, self.settings.clock.now()).await;
        let fault = self.view.base().1;
        self.report(valid, scaled.replicas, fault).await?;
        Ok(scaled)
    }

    fn copies_of(&self, key: &ProjectKey) -> Vec<Arc<BuildProject>> {
        let mut projects = self.view.projects().state();
        projects.retain(|project| copies::is_copy_of(&project.spec.key, key));
        // The store's order differs in every run.
        projects.sort_by(|a, b| a.spec.key.cmp(&b.spec.key));
        projects
    }

    /// Requests the discard of a project's clones and seeded forks. Returns whether it has to wait for any of them.
    pub(super) async fn discard_copies(&self, key: &ProjectKey) -> Result<bool, ReconcileError> {
        for copy in self.copies_of(key) {
            if copies::is_discarded(&copy) {
                self.discard_copy(&copy).await?;
            }
        }
        let now = self.settings.clock.now();
        Ok(self.copies_of(key).iter().filter(|copy| copies::is_discarded(copy)).any(|copy| {
            let claim = copy.spec.key.parse::<ProjectKey>().ok().and_then(|key| self.view.claim(&key));
            copies::is_awaited(copy, claim.is_some_and(|claim| volume::is_bound(&claim)), &self.settings, now)
        }))
    }

    /// Requests that a fork or a clone takes no new builds, and is deleted after its running ones.
    pub(super) async fn discard_copy(&self, copy: &BuildProject) -> Result<(), ReconcileError> {
        if discard::blocks_builds(copy) {
            return Ok(());
        }
        match self.change_discard(&copy.name_any(), Change::Request(DiscardScope::Project)).await {
            Ok(_) | Err(WriteError::Gone) => Ok(()),
            Err(error) => Err(error.into()),
        }
    }

    async fn commit_discard(&self, name: &str, request: &Discard) -> Result<State, ReconcileError> {
        self.change_discard(name, Change::Commit(request.clone())).await?;
        Ok(State::Changed)
    }

    async fn note_waiting(&self, name: &str, request: &Discard, what: &str) -> Result<(), WriteError> {
        if request.waiting_for != what {
            self.change_discard(name, Change::Wait(request.clone(), what.to_owned())).await?;
        }
        Ok(())
    }

    pub(super) async fn change_discard(&self, name: &str, change: Change) -> Result<Outcome, WriteError> {
        self.writer.submit(name, Operation::Discard(change), STATUS_BUDGET).await
    }
}
