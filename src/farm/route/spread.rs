//! Spreads the builds of a saturated project over its clones, and finds them there again.
//!
//! In: a project's key and a build. Out: its entry, on one daemon. IO: through the provisioner.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, Weak};

use bko_farm_core::clones::{self, Load};
use bko_farm_core::key::ProjectKey;
use bko_farm_core::provisioner::{BuildId, ProvisionError, Provisioner, Released};
use prometheus_client::encoding::{EncodeMetric, MetricEncoder};
use prometheus_client::metrics::MetricType;

use super::Shared;
use super::entry::{Limit, Registration};

/// Builds that this replica is registering on clones. Without them a whole burst would see the same
/// loads, and go to the same clone.
#[derive(Debug, Default)]
pub(super) struct Pending(Mutex<HashMap<ProjectKey, usize>>);

/// Counts as one build of a clone until it is dropped.
struct Choice<'a> {
    pending: &'a Pending,
    key: ProjectKey,
}

impl Pending {
    fn counts(&self) -> MutexGuard<'_, HashMap<ProjectKey, usize>> {
        bko_runtime::lock(&self.0)
    }

    fn choose(&self, own: usize, mut loads: Vec<Load>) -> Option<Choice<'_>> {
        let mut counts = self.counts();
        for load in &mut loads {
            load.inflight += counts.get(&load.key).copied().unwrap_or(0);
        }
        let key = clones::choose(own, &loads)?.clone();
        *counts.entry(key.clone()).or_default() += 1;
        Some(Choice { pending: self, key })
    }
}

impl Drop for Choice<'_> {
    fn drop(&mut self) {
        let mut counts = self.pending.counts();
        match counts.get_mut(&self.key) {
            Some(count) if *count > 1 => *count -= 1,
            _ => drop(counts.remove(&self.key)),
        }
    }
}

impl Shared {
    /// Registers a build on the project's own daemon or, if that is saturated, on a clone.
    pub(super) async fn place(&self, key: &ProjectKey, build: BuildId) -> Result<Registration, ProvisionError> {
        let begin = |key: ProjectKey, limit| {
            Registration::begin(Arc::clone(&self.provisioner), key, build.clone(), limit, self.releases.clone())
        };
        if self.provisioner.clones(key).iter().any(|clone| clone.takes_builds) {
            // The write decides, not a count read before it, so the mark holds in a burst and over replicas.
            let own = match begin(key.clone(), Limit::Saturation).await {
                Err(ProvisionError::Saturated { inflight }) => inflight,
                registered => return registered,
            };
            if let Some(choice) = self.pending.choose(own, self.provisioner.clones(key)) {
                match begin(choice.key.clone(), Limit::MaxInflight).await {
                    Ok(entry) => return Ok(entry),
                    Err(error) => tracing::info!(project.key = %choice.key, %error, "a clone did not take a build"),
                }
            }
        }
        begin(key.clone(), Limit::MaxInflight).await
    }

    /// Registers a build as the successor of `previous`, on the project's daemon or the clone that has that one.
    pub(super) async fn place_renewal(
        &self,
        key: &ProjectKey,
        build: BuildId,
        previous: &BuildId,
    ) -> Result<Option<Registration>, ProvisionError> {
        let mut daemons = vec![key.clone()];
        daemons.extend(self.provisioner.clones(key).into_iter().map(|clone| clone.key));
        for daemon in daemons {
            let (provisioner, releases) = (Arc::clone(&self.provisioner), self.releases.clone());
            let entry = Registration::renew(provisioner, daemon, build.clone(), previous.clone(), releases).await?;
            if entry.is_some() {
                return Ok(entry);
            }
        }
        Ok(None)
    }
}

/// Releases a build. With its id it is found under the key of its project or of any clone.
pub(super) async fn end(
    provisioner: &dyn Provisioner,
    key: &ProjectKey,
    build: Option<&BuildId>,
) -> Result<Released, ProvisionError> {
    let released = provisioner.end(key, build).await?;
    if released == Released::Entry || build.is_none() {
        return Ok(released);
    }
    let project = key.clone_of().unwrap_or_else(|| key.clone());
    let mut others: Vec<_> = provisioner.clones(&project).into_iter().map(|clone| clone.key).collect();
    others.push(project);
    others.retain(|other| other != key);
    for other in others {
        if provisioner.end(&other, build).await? == Released::Entry {
            return Ok(Released::Entry);
        }
    }
    Ok(Released::Nothing)
}

/// The gauge of saturated daemons. It counts when it is read, since entries also expire by time alone.
#[derive(Clone, Debug, Default)]
pub(super) struct SaturatedGauge(Arc<OnceLock<Weak<dyn Provisioner>>>);

impl SaturatedGauge {
    /// Names whose daemons are counted.
    pub(super) fn watch(&self, provisioner: &Arc<dyn Provisioner>) {
        self.0.get_or_init(|| Arc::downgrade(provisioner));
    }
}

impl EncodeMetric for SaturatedGauge {
    fn encode(&self, mut encoder: MetricEncoder<'_>) -> std::fmt::Result {
        let daemons = self.0.get().and_then(Weak::upgrade).map_or(0, |provisioner| provisioner.saturated());
        encoder.encode_gauge(&i64::try_from(daemons).unwrap_or(i64::MAX))
    }

    fn metric_type(&self) -> MetricType {
        MetricType::Gauge
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_burst_is_spread_before_any_of_it_is_written() {
        let load = |key: &str, inflight| Load { key: key.parse().unwrap(), inflight, takes_builds: true };
        let pending = Pending::default();
        let burst = [(); 4].map(|()| pending.choose(64, vec![load("a", 2), load("b", 0)]).unwrap());
        assert_eq!(burst.each_ref().map(|choice| choice.key.as_str()), ["b", "b", "a", "b"]);
        drop(burst);
        assert!(pending.counts().is_empty());
    }
}
