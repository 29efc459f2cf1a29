//! Carries out what [`lost_node`] decides: looks for the node of a stranded daemon's volume, and replaces a claim that
//! was given up.

use std::time::Duration;

use bko_farm_core::cached::{CachedClaim, CachedSet};
use bko_farm_core::discard;
use bko_farm_core::events::EventType;
use bko_farm_core::lost_node::{self, Home, LOST_CLAIM, Step, Stranded, VOLUME_REACHABLE, Verdict};
use bko_farm_core::roll::RollFacts;
use bko_farm_core::snapshot::{self, Snapshot};
use bko_farm_core::status_ops::Closing;
use bko_farm_core::validate::Valid;
use bko_farm_core::volume::VolumeReport;
use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::Node;
use kube::api::{ListParams, Patch};
use serde_json::json;

use super::caches::snapshots::Unknown;
use super::requests::{delete_params, exists, is_missing, patch_params, post_params};
use super::scale::Scaled;
use super::{Controller, RETRY, ReconcileError};

/// Nodes are not watched, so a stranded daemon's node is read this often.
const LOOK_AGAIN: Duration = Duration::from_secs(5);

/// The same without the right to read it, which may yet be granted.
const ASK_AGAIN: Duration = Duration::from_secs(60);

impl Controller {
    /// Reports why a daemon cannot get to its volume, and gives that up with its node. Returns when to look again.
    pub(super) async fn keep_node(&self, valid: &Valid<'_>) -> Result<Option<Duration>, ReconcileError> {
        let (pod, claim) = (self.view.pod(&valid.key), self.view.claim(&valid.key));
        let mut condition = claim.as_ref().and_then(|claim| lost_node::being_replaced(valid.project, claim));
        let mut again = None;
        if let (None, Some(pod), Some(claim)) = (&condition, &pod, &claim)
            && let Some(stranded) = Stranded::find(valid.project, pod, claim)
        {
            let verdict;
            (verdict, again) = match self.home_of(claim).await {
                Ok(Some((home, nodes))) => (stranded.judge(&home, &nodes), Some(LOOK_AGAIN)),
                Ok(None) => (stranded.guess(), None),
                Err(kube::Error::Api(status)) if status.code == 403 => (stranded.guess(), Some(ASK_AGAIN)),
                Err(error) => return Err(Self::error("get", format!("the node of {}", claim.metadata.name))(error)),
            };
            match verdict {
                Verdict::Unrelated => {}
                Verdict::Wait(why) => condition = Some(why),
                Verdict::GiveUp(why) => {
                    self.note_lost_claim(valid, claim.metadata.uid.as_deref()).await?;
                    self.tell_of_volume(valid, EventType::Warning, "NodeGone", why);
                }
            }
        }
        self.report_volume(valid, VolumeReport::new(valid.project, VOLUME_REACHABLE, condition)).await?;
        Ok(again)
    }

    /// The home of a claim's volume, if it has one, and the nodes that may be it.
    async fn home_of(&self, claim: &CachedClaim) -> kube::Result<Option<(Home, Vec<Node>)>> {
        let Some(name) = &claim.spec.volume_name else { return Ok(None) };
        let Some(home) = self.volumes.get_opt(name).await?.and_then(|volume| Home::of(&volume, claim)) else {
            return Ok(None);
        };
        let mut nodes =
            self.nodes.list(&ListParams::default().labels(&format!("{}={}", home.label, home.name))).await?;
        // A node that has just registered again lacks its driver's label.
        if nodes.items.is_empty() {
            nodes = self.nodes.list(&ListParams::default().fields(&format!("metadata.name={}", home.name))).await?;
        }
        Ok(Some((home, nodes.items)))
    }

    async fn note_lost_claim(&self, valid: &Valid<'_>, uid: Option<&str>) -> Result<(), ReconcileError> {
        let (key, patch) = (valid.key.as_str(), Patch::Merge(json!({"metadata": {"annotations": {LOST_CLAIM: uid}}})));
        let patched = self.view.learn(self.projects.patch(key, &patch_params(), &patch)).await;
        patched.map(drop).map_err(Self::error("patch", format!("BuildProject {key}")))
    }

    /// Takes the next step with a claim that was given up. `None` lets the pass go on as usual.
    pub(super) async fn replace_lost_claim(
        &self,
        valid: &Valid<'_>,
        live: Option<&CachedSet>,
        desired: &StatefulSet,
    ) -> Result<Option<Scaled>, ReconcileError> {
        let Some(live) = live.filter(|live| live.has_claim()) else { return Ok(None) };
        let (pod, claim) = (self.view.pod(&valid.key), self.view.claim(&valid.key));
        match lost_node::next(valid.project, live.asks_for_pod(), pod.as_deref(), claim.as_deref()) {
            None => return Ok(None),
            Some(Step::Forget) => return self.note_lost_claim(valid, None).await.map(|()| None),
            Some(Step::TakeDown) => {
                // It goes as a broken daemon with a changed template does: at once, though builds wait for it.
                let failed_since = Some(self.settings.clock.now());
                let facts = RollFacts { outdated: true, failed_since, ..RollFacts::default() };
                return self.take_down(valid, desired, Closing::Force(facts)).await.map(Some);
            }
            Some(step) => match (step, self.known_snapshots(valid)) {
                (Step::Delete(claim), Some(all)) if self.is_at_rest(valid).await? => {
                    self.delete_lost_claim(claim, &all).await?;
                }
                (Step::Replace, Some(all)) => self.make_claim(valid, desired, &all).await?,
                _ => {}
            },
        }
        Ok(Some(Scaled { replicas: 0, again: Some(RETRY) }))
    }

    /// `None` until they have been listed: a daemon that begins empty stays so.
    fn known_snapshots(&self, valid: &Valid<'_>) -> Option<Vec<Snapshot>> {
        match self.view.snapshots(valid.key.as_str()) {
            Err(Unknown::Unread) if !self.settings.snapshots.class.is_empty() => None,
            known => Some(known.unwrap_or_default()),
        }
    }

    async fn delete_lost_claim(&self, claim: &CachedClaim, snapshots: &[Snapshot]) -> Result<(), ReconcileError> {
        // The snapshot controller holds a claim until every snapshot of it is ready.
        for unfinished in snapshots.iter().filter(|snapshot| !snapshot.ready) {
            self.delete_snapshot(unfinished).await?;
        }
        if claim.metadata.deletion_timestamp.is_some() {
            return Ok(());
        }
        let (name, uid) = (&claim.metadata.name, claim.metadata.uid.clone());
        let same_claim = delete_params(uid, None);
        match self.claims.delete(name, &same_claim).await {
            Err(error) if !is_missing(&error) => {
                Err(Self::error("delete", format!("PersistentVolumeClaim {name}"))(error))
            }
            _ => Ok(()),
        }
    }

    /// Without a snapshot of the project's own, the StatefulSet makes the claim as it made the first.
    async fn make_claim(
        &self,
        valid: &Valid<'_>,
        desired: &StatefulSet,
        all: &[Snapshot],
    ) -> Result<(), ReconcileError> {
        let last = snapshot::last(valid.project, all);
        if let Some(claim) = last.and_then(|last| lost_node::claim_from(valid, desired, last)) {
            let named = format!("PersistentVolumeClaim {}", valid.key.cache_claim());
            exists(self.claims.create(&post_params(), &claim).await).map_err(Self::error("create", named))?;
        }
        self.note_lost_claim(valid, None).await?;
        let note = match last.map(|last| &last.name).or(discard::source(valid.project)) {
            Some(name) => format!("the daemon gets a new volume, restored from VolumeSnapshot {name}"),
            None => "the daemon gets a new volume with an empty cache, because no snapshot is ready".to_owned(),
        };
        self.tell_of_volume(valid, EventType::Warning, "VolumeReplaced", note);
        Ok(())
    }
}
