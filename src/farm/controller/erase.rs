//! Deletes what a committed discard covers, and ends the discard when the API server shows that nothing is left.
//!
//! A former leader may be paused anywhere in here. So an object is read first, the request is then confirmed at the API
//! server, and the deletion names the object's uid. What existed before that confirmation cannot be the next cache.

use bko_farm_core::api::{BuildProject, Discard, DiscardReason, DiscardScope};
use bko_farm_core::build::room;
use bko_farm_core::cold_cache::{self, generation};
use bko_farm_core::discard::{self, Change, EMPTIED, copies};
use bko_farm_core::events::{DaemonEvent, EventType};
use bko_farm_core::key::ProjectKey;
use bko_farm_core::snapshot::Snapshot;
use bko_farm_core::status_ops::Outcome;
use bko_farm_core::validate::Valid;
use bko_farm_core::volume;
use bko_runtime::watches::PAGE;
use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::PersistentVolumeClaim;
use kube::ResourceExt;
use kube::api::{DynamicObject, ListParams, Patch};
use serde_json::json;

use super::discard::{COPIES, State};
use super::metrics::DiscardLabels;
use super::requests::{delete_params, is_missing, patch_params};
use super::{Controller, ReconcileError};

const STORAGE: State = State::Waiting("its volume claim and snapshots to be deleted");

impl Controller {
    /// Takes the next step for a daemon that is at rest. `set` is its StatefulSet, as the API server has it.
    pub(super) async fn erase(
        &self,
        valid: &Valid<'_>,
        request: &Discard,
        set: Option<&StatefulSet>,
    ) -> Result<State, ReconcileError> {
        let key = &valid.key;
        let cached = self.view.snapshots(key.as_str()).unwrap_or_default();
        let has_cached_snapshots = cached.iter().any(|snapshot| !self.spares(key, request, &snapshot.name));
        let is_terminating = self.view.claim(key).is_some_and(|claim| claim.metadata.deletion_timestamp.is_some());
        if is_terminating && !has_cached_snapshots {
            return Ok(STORAGE);
        }
        // In this order, none of them can be made from one that was found missing.
        let claim = self.live_claim(key).await?;
        let snapshots = self.live_snapshots(key, request).await?;
        let size_gi = valid.spec.cache_volume_gi;
        let set = set.filter(|set| request.scope == DiscardScope::Cache && has_outdated_claim_template(set, size_gi));
        if claim.is_some() || !snapshots.is_empty() || set.is_some() {
            if self.confirm_discard(valid.project, request).await?.is_some() {
                self.delete_objects(set, &snapshots, claim.as_ref()).await?;
            }
            return Ok(STORAGE);
        }
        // The next pass must not find a deleted snapshot in the cache, and offer it to forks.
        if has_cached_snapshots {
            return Ok(STORAGE);
        }
        self.learn_copies(key).await?;
        if self.discard_copies(key).await? {
            return Ok(COPIES);
        }
        // A farm without a bucket may have had one, and get it again.
        let renames = request.is_reset() && cold_cache::is_entitled(key);
        let resets = if renames { Some(self.read_resets().await?) } else { None };
        let Some(project) = self.confirm_discard(valid.project, request).await? else { return Ok(State::Changed) };
        if let Some(resets) = resets {
            self.record_reset(resets, key, request.since.0).await?;
        }
        self.conclude_discard(&project, request).await
    }

    /// The project as the API server has it, if this request is still committed there.
    async fn confirm_discard(
        &self,
        judged: &BuildProject,
        request: &Discard,
    ) -> Result<Option<BuildProject>, ReconcileError> {
        let name = judged.name_any();
        let live = self.view.learn(self.projects.get_opt(&name)).await;
        let live = live.map_err(Self::error("get", format!("BuildProject {name}")))?;
        Ok(live.filter(|live| {
            live.uid() == judged.uid() && discard::pending(live).is_some_and(|live| live.committed && live.is(request))
        }))
    }

    async fn live_claim(&self, key: &ProjectKey) -> Result<Option<PersistentVolumeClaim>, ReconcileError> {
        let name = key.cache_claim();
        let listed = self.claims.list(&ListParams::default().fields(&format!("metadata.name={name}"))).await;
        let listed = listed.map_err(Self::error("list", format!("PersistentVolumeClaim {name}")))?;
        Ok(listed.items.into_iter().find(|claim| claim.name_any() == name))
    }

    /// The snapshots to delete. One that is being deleted restores nothing, so its driver is not waited for.
    async fn live_snapshots(&self, key: &ProjectKey, request: &Discard) -> Result<Vec<DynamicObject>, ReconcileError> {
        let (mut found, mut params) = (Vec::new(), ListParams::default().limit(PAGE));
        // Snapshots of an earlier class would restore the cache as soon as a class is set again.
        let may_have_snapshots = request.is_reset() || !self.settings.snapshots.class.is_empty();
        if !may_have_snapshots || volume::is_copy(key.as_str()) {
            return Ok(found);
        }
        loop {
            let page = match self.snapshots.list(&params).await {
                // Their CRD is optional.
                Err(kube::Error::Api(status)) if status.code == 404 => return Ok(found),
                page => page.map_err(Self::error("list", "VolumeSnapshots".to_owned()))?,
            };
            found.extend(page.items.into_iter().filter(|object| {
                let name = object.name_any();
                let is_own = Snapshot::read(object).is_some_and(|snapshot| snapshot.key == key.as_str())
                    || copies::is_restored_snapshot(&name, key);
                is_own && object.metadata.deletion_timestamp.is_none() && !self.spares(key, request, &name)
            }));
            params.continue_token = page.metadata.continue_.filter(|token| !token.is_empty());
            if params.continue_token.is_none() {
                return Ok(found);
            }
        }
    }

    /// An expiry spares a snapshot from which somebody has made another project. A reset spares none.
    fn spares(&self, key: &ProjectKey, request: &Discard, snapshot: &str) -> bool {
        !request.is_reset()
            && self.view.projects().state().iter().any(|other| {
                let is_other = other.spec.key != key.as_str() && !volume::is_copy(&other.spec.key);
                is_other && discard::source(other).is_some_and(|source| source == snapshot)
            })
    }

    async fn delete_objects(
        &self,
        set: Option<&StatefulSet>,
        snapshots: &[DynamicObject],
        claim: Option<&PersistentVolumeClaim>,
    ) -> Result<(), ReconcileError> {
        if let Some(set) = set {
            let (name, at_rest) = (set.name_any(), delete_params(set.uid(), set.resource_version()));
            deleted(self.sets.delete(&name, &at_rest).await, format!("StatefulSet {name}"))?;
        }
        // The snapshot controller holds a claim until every snapshot of it is ready or gone.
        for snapshot in snapshots {
            let (name, same) = (snapshot.name_any(), delete_params(snapshot.uid(), None));
            deleted(self.snapshots.delete(&name, &same).await, format!("VolumeSnapshot {name}"))?;
        }
        if let Some(claim) = claim.filter(|claim| claim.metadata.deletion_timestamp.is_none()) {
            let (name, same) = (claim.name_any(), delete_params(claim.uid(), None));
            deleted(self.claims.delete(&name, &same).await, format!("PersistentVolumeClaim {name}"))?;
        }
        Ok(())
    }

    /// Reads the project's copies into the cache. Another replica may have seeded one that the watch has not shown yet.
    async fn learn_copies(&self, key: &ProjectKey) -> Result<(), ReconcileError> {
        if volume::is_copy(key.as_str()) {
            return Ok(());
        }
        let names = self.project_keys().await.map_err(Self::error("list", "BuildProjects".to_owned()))?;
        for name in names {
            if copies::is_copy_of(&name, key) {
                let read = self.view.learn(self.projects.get_opt(&name)).await;
                read.map_err(Self::error("get", format!("BuildProject {name}")))?;
            }
        }
        Ok(())
    }

    /// Deletes the project, or lets its builds in again. The API server refuses either if the project has changed.
    pub(super) async fn conclude_discard(
        &self,
        project: &BuildProject,
        request: &Discard,
    ) -> Result<State, ReconcileError> {
        let (name, version) = (project.name_any(), project.resource_version());
        let named = format!("BuildProject {name}");
        if request.scope == DiscardScope::Project {
            deleted(self.projects.delete(&name, &delete_params(project.uid(), version)).await, named)?;
            self.count_held(self.memory().forget(&name));
        } else {
            let since = request.since.0.to_string();
            let mut annotations = json!({EMPTIED: since});
            if request.is_reset() {
                annotations[generation::RESET] = json!(since);
            }
            let patch = Patch::Merge(json!({"metadata": {"resourceVersion": version, "annotations": annotations}}));
            let patched = self.view.learn(self.projects.patch(&name, &patch_params(), &patch)).await;
            patched.map_err(Self::error("patch", named))?;
            if self.change_discard(&name, Change::Finish(request.clone())).await? != Outcome::Done {
                return Ok(State::Changed);
            }
        }
        self.report_discard(project, request);
        Ok(State::Finished)
    }

    fn report_discard(&self, project: &BuildProject, request: &Discard) {
        let what = match request.scope {
            DiscardScope::Cache => "the cache",
            DiscardScope::Project => "the project and its cache",
        };
        let why = match request.reason {
            DiscardReason::Requested => "on request",
            DiscardReason::Unused => "because it was unused for too long",
            DiscardReason::OverLimit => "because the caches exceed their total size limit",
        };
        let note = format!("deleted {what} {why}");
        tracing::info!(project.key = project.spec.key, "{note}");
        self.metrics.discarded.get_or_create(&DiscardLabels::from(request.reason)).inc();
        self.notifier.publish(project, DaemonEvent::Volume(EventType::Normal, "CacheDiscarded", note));
    }
}

/// Whether the next volume would be restored from a snapshot, or have another size than the project asks for. A claim
/// template cannot be changed, so such a StatefulSet is replaced.
fn has_outdated_claim_template(set: &StatefulSet, size_gi: i32) -> bool {
    let mut templates = set.spec.iter().flat_map(|spec| spec.volume_claim_templates.iter().flatten());
    templates.any(|claim| {
        let Some(spec) = &claim.spec else { return false };
        let size = spec.resources.as_ref().and_then(|resources| resources.requests.as_ref()?.get("storage"));
        spec.data_source.is_some() || size.and_then(|size| room::quantity(&size.0)) != Some(room::gib(size_gi))
    })
}

/// A deletion that finds the object missing has reached its aim.
fn deleted<T>(result: kube::Result<T>, object: String) -> Result<(), ReconcileError> {
    match result {
        Err(error) if !is_missing(&error) => Err(Controller::error("delete", object)(error)),
        _ => Ok(()),
    }
}
