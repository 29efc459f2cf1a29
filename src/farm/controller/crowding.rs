//! Carries out what [`bko_farm_core::crowding`] decides. It reads caches, and writes only while something is full.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use bko_farm_core::api::BuildProject;
use bko_farm_core::crowding::{self, Pruned, Tenant};
use bko_farm_core::events::{DaemonEvent, EventType};
use bko_farm_core::lifecycle::GAVE_WAY;
use bko_farm_core::provisioner::project::CacheRoom;
use bko_farm_core::status_ops::Operation;
use bko_farm_core::validate::validate;
use kube::api::Patch;
use serde_json::json;
use tokio::time::sleep;

use super::requests::patch_params;
use super::{Controller, STATUS_BUDGET};
use crate::companion::upkeep;

/// The pause between two looks.
const TICK: Duration = Duration::from_secs(2);

/// The time in which a daemon goes to zero, or starts and prunes. Only then does it show whether that was enough.
const EFFECT: Duration = Duration::from_secs(20);

impl Controller {
    /// Sends idle daemons to zero while nodes are full, for as long as this replica leads.
    pub(super) async fn make_way(&self) {
        if self.settings.priority_class.is_none() {
            return;
        }
        loop {
            let tenants = self.tenants(self.awake());
            let going = crowding::giving_way(&tenants, &self.settings, self.settings.clock.now());
            for tenant in &going {
                self.give_way(&tenant.project).await;
            }
            sleep(if going.is_empty() { TICK } else { EFFECT }).await;
        }
    }

    async fn give_way(&self, project: &BuildProject) {
        let (key, last) = (project.spec.key.as_str(), project.status_or_default().last_build_time);
        let patch = json!({"metadata": {"annotations": {GAVE_WAY: last.map(|time| time.0.to_string())}}});
        match self.projects.patch(key, &patch_params(), &Patch::Merge(patch)).await {
            Ok(_) => self.notifier.publish(project, DaemonEvent::GaveWay),
            Err(error) => {
                tracing::warn!(project.key = key, %error, "cannot ask an idle daemon to stop for another one")
            }
        }
    }

    /// Wakes daemons one by one while their shared disk is short of room, since only a running one can prune.
    pub(super) async fn prune_sleepers(&self) {
        if self.settings.keep_free_percent == 0 {
            return;
        }
        let mut pruned = Pruned::default();
        loop {
            let disks = self.short_disks();
            if disks.is_empty() {
                sleep(TICK).await;
                continue;
            }
            let (tenants, now) = (self.tenants(self.view.projects().state()), self.settings.clock.now());
            let next = disks.iter().find_map(|disk| pruned.choose(disk, &tenants, &self.settings, now));
            if let Some(tenant) = next {
                self.wake_to_prune(&tenant.project).await;
            }
            sleep(EFFECT).await;
        }
    }

    async fn wake_to_prune(&self, project: &BuildProject) {
        let key = project.spec.key.as_str();
        let note = "the disk that the cache shares is low on space: starting the daemon to prune its cache".to_owned();
        match self.writer.submit(key, Operation::Hold, STATUS_BUDGET).await {
            Ok(_) => self.notifier.publish(project, DaemonEvent::Volume(EventType::Normal, "WokenToPrune", note)),
            Err(error) => tracing::warn!(project.key = key, %error, "cannot start a daemon to prune its cache"),
        }
    }

    /// Of those that companions see, and that of this server: on one node it shows the caches' disk while all sleep.
    fn short_disks(&self) -> Vec<CacheRoom> {
        let own = upkeep::volume(Path::new("/")).ok();
        let own = own.map(|disk| CacheRoom { bytes_used: disk.bytes_used, bytes_total: disk.bytes_total });
        let seen = self.awake().into_iter().filter_map(|project| self.figures.of(&project.spec.key)?.cache);
        seen.chain(own).filter(|disk| crowding::is_short(disk, self.settings.keep_free_percent)).collect()
    }

    /// The projects that have a pod.
    fn awake(&self) -> Vec<Arc<BuildProject>> {
        let pods = self.view.pods();
        pods.iter().filter_map(|pod| self.view.project(pod.metadata.labels.project_key.as_ref()?)).collect()
    }

    fn tenants(&self, projects: Vec<Arc<BuildProject>>) -> Vec<Tenant> {
        let tenant = |project: Arc<BuildProject>| {
            let key = validate(&project).ok()?.key;
            Some(Tenant { pod: self.view.pod(&key), claim: self.view.claim(&key), project })
        };
        projects.into_iter().filter_map(tenant).collect()
    }
}
