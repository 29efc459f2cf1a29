//! A build that is registered, until its client knows of it.

use std::sync::Arc;

use bko_farm_core::key::ProjectKey;
use bko_farm_core::provisioner::{BuildId, ProvisionError, Provisioner};
use tokio::runtime::Handle;
use tokio_util::task::TaskTracker;
use tracing::warn;

/// From how many builds in flight a registration is refused.
#[derive(Clone, Copy, Debug)]
pub(super) enum Limit {
    /// From the saturation mark: a clone could take the build.
    Saturation,
    /// From `--max-inflight`.
    MaxInflight,
}

/// The entry of one build. Unless kept, it is released when dropped, on a task
/// of its own: a failed cold start or a client that leaves ends no build, but
/// must not keep a daemon running either.
pub(super) struct Registration {
    provisioner: Arc<dyn Provisioner>,
    key: ProjectKey,
    build: BuildId,
    releases: TaskTracker,
    runtime: Handle,
    kept: bool,
}

impl Registration {
    /// Registers a build. The registration runs to its end even if nobody waits
    /// for it any more, and is then released: cut in the middle, it could be
    /// persisted after its own release.
    pub(super) async fn begin(
        provisioner: Arc<dyn Provisioner>,
        key: ProjectKey,
        build: BuildId,
        limit: Limit,
        releases: TaskTracker,
    ) -> Result<Self, ProvisionError> {
        let entry =
            Self { provisioner, key, build, releases: releases.clone(), runtime: Handle::current(), kept: false };
        let registered = releases.spawn(async move {
            let begun = match limit {
                Limit::Saturation => entry.provisioner.begin_unsaturated(&entry.key, &entry.build).await,
                Limit::MaxInflight => entry.provisioner.begin(&entry.key, &entry.build).await,
            };
            match begun {
                Ok(()) => Ok(entry),
                // Nobody knows whether it was persisted: release it.
                Err(error @ ProvisionError::Unavailable { .. }) => Err(error),
                Err(error) => {
                    entry.keep();
                    Err(error)
                }
            }
        });
        registered.await.unwrap_or_else(|error| Err(ProvisionError::Refused(error.to_string())))
    }

    /// Registers a build as the successor of `previous`, if this daemon has that one. It runs to its end as
    /// [`Registration::begin`] does.
    pub(super) async fn renew(
        provisioner: Arc<dyn Provisioner>,
        key: ProjectKey,
        build: BuildId,
        previous: BuildId,
        releases: TaskTracker,
    ) -> Result<Option<Self>, ProvisionError> {
        let entry =
            Self { provisioner, key, build, releases: releases.clone(), runtime: Handle::current(), kept: false };
        let registered = releases.spawn(async move {
            let renewed = entry.provisioner.renew(&entry.key, &entry.build, &previous).await;
            match renewed {
                Ok(true) => Ok(Some(entry)),
                // Nobody knows whether it was persisted: release it.
                Err(error @ ProvisionError::Unavailable { .. }) => Err(error),
                refused => {
                    entry.keep();
                    refused.map(|_| None)
                }
            }
        });
        registered.await.unwrap_or_else(|error| Err(ProvisionError::Refused(error.to_string())))
    }

    /// The key of the daemon that has the build.
    pub(super) fn key(&self) -> &ProjectKey {
        &self.key
    }

    /// The build's identifier.
    pub(super) fn build(&self) -> &BuildId {
        &self.build
    }

    /// From here on the client releases it.
    pub(super) fn keep(mut self) {
        self.kept = true;
    }
}

impl Drop for Registration {
    fn drop(&mut self) {
        if self.kept {
            return;
        }
        let (provisioner, key, build) = (Arc::clone(&self.provisioner), self.key.clone(), self.build.clone());
        self.releases.spawn_on(
            async move {
                if let Err(error) = provisioner.end(&key, Some(&build)).await {
                    warn!(project.key = %key, %error, "entry of a failed route stays until it expires");
                }
            },
            &self.runtime,
        );
    }
}
