//! Requests the deletion of the caches that expire, on the leader. It reads only the watched objects, so a check that
//! finds nothing to do sends no request.

use std::time::Duration;

use bko_base::elapsed::one_unit;
use bko_base::quantity::size;
use bko_farm_core::api::{BuildProject, DiscardReason, DiscardScope};
use bko_farm_core::cached::CachedClaim;
use bko_farm_core::discard::Change;
use bko_farm_core::events::{DaemonEvent, EventType};
use bko_farm_core::expiry::{Cache, Check, Plan, Tracker, Verdict};
use bko_farm_core::status_ops::{Operation, Outcome};

use super::writer::WriteError;
use super::{Controller, STATUS_BUDGET};

impl Controller {
    /// Checks the caches at every interval, for as long as this replica leads.
    pub(super) async fn expire_caches(&self) {
        if !self.settings.expiry.is_on() {
            return;
        }
        let (mut tracker, mut was_exceeded) = (Tracker::default(), false);
        loop {
            let Check { plan, announce, delete } = self.check_expiry(&mut tracker);
            self.count_expiry(&plan);
            if plan.excess_bytes > 0 && !was_exceeded {
                self.report_excess(&plan);
            }
            was_exceeded = plan.excess_bytes > 0;
            for (cache, grace) in &announce {
                self.announce_expiry(cache, *grace);
            }
            self.request_expiries(&delete).await;
            tokio::time::sleep(self.settings.expiry.interval()).await;
        }
    }

    fn check_expiry(&self, tracker: &mut Tracker) -> Check {
        let (projects, claims) = (self.view.projects().state(), self.view.claims());
        let projects: Vec<&BuildProject> = projects.iter().map(|project| &**project).collect();
        let claims: Vec<&CachedClaim> = claims.iter().map(|claim| &**claim).collect();
        tracker.check(&projects, &claims, &self.settings, self.settings.clock.now(), self.origin.elapsed())
    }

    /// Each request is conditional: the write has no effect if the project was used since it was judged.
    async fn request_expiries(&self, caches: &[Cache]) {
        for cache in caches {
            let key = cache.key.as_str();
            let reason =
                if cache.verdict == Verdict::Unused { DiscardReason::Unused } else { DiscardReason::OverLimit };
            let change = Change::Expire { scope: DiscardScope::Cache, reason, last_use: cache.last_used };
            match self.writer.submit(key, Operation::Discard(change), STATUS_BUDGET).await {
                Ok(Outcome::Done) => tracing::info!(project.key = key, reason = %why(cache), "a cache has expired"),
                Ok(_) | Err(WriteError::Gone) => {}
                Err(error) => {
                    tracing::warn!(project.key = key, %error, "cannot expire a cache; the next check tries again");
                    // Each further request would wait as long, and the plan would become outdated.
                    if matches!(error, WriteError::Unavailable(_)) {
                        return;
                    }
                }
            }
        }
    }

    fn announce_expiry(&self, cache: &Cache, grace: Duration) {
        let note = format!(
            "this cache of {} will be deleted in {}, because {}; to keep it, build the project or add it to \
             expiry.exempt",
            size(cache.bytes),
            one_unit(grace),
            why(cache),
        );
        self.publish_about_cache(cache, EventType::Normal, "CacheExpiring", note);
    }

    fn report_excess(&self, plan: &Plan) {
        let note = format!(
            "the caches that are in use or exempt exceed expiry.maxTotal by {}, and are kept; raise that value, or \
             exempt fewer projects",
            size(plan.excess_bytes)
        );
        tracing::warn!(excess.bytes = plan.excess_bytes, "caches that are in use or exempt exceed expiry.maxTotal");
        let kept = plan.caches.iter().filter(|cache| matches!(cache.verdict, Verdict::InUse | Verdict::Exempt));
        if let Some(largest) = kept.max_by_key(|cache| cache.bytes) {
            self.publish_about_cache(largest, EventType::Warning, "CacheLimitExceeded", note);
        }
    }

    fn publish_about_cache(&self, cache: &Cache, type_: EventType, reason: &'static str, note: String) {
        if let Some(project) = self.view.project(&cache.key) {
            self.notifier.publish(&project, DaemonEvent::Volume(type_, reason, note));
        }
    }

    /// Sets the gauges of the expiry.
    pub(super) fn count_expiry(&self, plan: &Plan) {
        let expiring = plan.caches.iter().filter(|cache| cache.verdict.expires()).count();
        self.metrics.caches_expiring.set(i64::try_from(expiring).unwrap_or(i64::MAX));
        self.metrics.cache_excess.set(i64::try_from(plan.excess_bytes).unwrap_or(i64::MAX));
    }
}

fn why(cache: &Cache) -> String {
    if cache.verdict == Verdict::Unused {
        format!("it was not used for {} (expiry.unusedFor)", one_unit(Duration::from_secs(cache.unused_seconds)))
    } else {
        "the caches exceed expiry.maxTotal and it is among the least recently used".to_owned()
    }
}
