//! How daemons are run: the one place that knows. Each variant of [`Runtime`] answers the same questions: may
//! untrusted builds run beside others, how is a daemon started and reached, and what is left when it has ended. Under
//! both, a running daemon is a [`Process`].

use std::collections::HashSet;
use std::io;
use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;

use bko_farm_companion::daemon::Daemon;
use bko_farm_core::key::ProjectKey;
use clap::ValueEnum;

use super::cgroup::Cgroups;
use super::configuration::{Common, Configuration};
use super::incus::{Incus, cache};
use super::layout::Layout;
use super::process::{Invocation, Process};
use super::record::{ProcessId, StoredProject};
use super::{chain, mounts};

const UNISOLATED: &str =
    "untrusted builds are not isolated from others on this host; `--allow-unisolated-forks` lets them run anyway";

/// How daemons are run.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
pub enum Kind {
    /// As processes of this host.
    #[default]
    Process,
    /// As unprivileged containers of Incus, and those of untrusted builds as its virtual machines.
    Incus,
}

/// Starts daemons and finds them again.
#[derive(Clone, Debug)]
pub enum Runtime {
    /// Processes of this host, each in a cgroup of its own where there may be some.
    Process {
        /// The cgroups, if they can be created.
        cgroups: Option<Cgroups>,
    },
    /// Instances of Incus.
    Incus(Arc<Incus>),
}

impl Runtime {
    /// The processes of this host, whichever the kind: Incus needs more, and has [`Incus::open`]. `cgroup` is where
    /// cgroups shall be; none when it is empty.
    pub fn open(_: Kind, cgroup: Option<&str>, layout: &Layout) -> Self {
        let cgroups = Cgroups::open(cgroup, layout).inspect_err(|why| {
            tracing::info!(reason = why, "daemons have no cgroups of their own");
        });
        Self::Process { cgroups: cgroups.ok() }
    }

    fn cgroups(&self) -> Option<&Cgroups> {
        let Self::Process { cgroups } = self else { return None };
        cgroups.as_ref()
    }

    fn incus(&self) -> Option<&Incus> {
        let Self::Incus(incus) = self else { return None };
        Some(incus)
    }

    /// Whether builds of one daemon are kept from another's, as far as the operator has asked for.
    pub(crate) fn isolates(&self) -> bool {
        self.refusal_of_forks().is_none()
    }

    /// What untrusted builds lack here.
    pub(super) fn refusal_of_forks(&self) -> Option<&'static str> {
        self.incus().map_or(Some(UNISOLATED), Incus::refusal_of_forks)
    }

    /// Whether a daemon uses the cache that this host keeps for it.
    pub(super) fn uses_cache(&self, key: &ProjectKey) -> bool {
        !self.incus().is_some_and(|incus| incus.is_vm(key))
    }

    /// The fingerprint of a daemon: it is restarted when that changes.
    pub(super) fn fingerprint(&self, key: &ProjectKey, daemon: &Configuration, certificate: &[u8]) -> String {
        let making = self.incus().map(|incus| incus.making(key)).unwrap_or_default();
        daemon.fingerprint(&[certificate, making.as_bytes()].concat())
    }

    /// Where a daemon listens, unless that is its project's loopback address.
    pub(super) fn address(&self, key: &str) -> Option<SocketAddr> {
        self.incus()?.address(key)
    }

    /// A client for a daemon.
    pub(super) fn client(&self, common: &Common, key: &str) -> Result<Daemon, String> {
        self.incus().map_or_else(|| common.client(key), |incus| incus.client(key))
    }

    /// Starts the daemon of a project. What a failure leaves is for [`Self::clear`].
    pub(super) async fn launch(
        &self,
        layout: &Layout,
        key: &ProjectKey,
        record: &StoredProject,
        daemon: &Configuration,
    ) -> Result<Process, String> {
        if let Self::Incus(incus) = self {
            return incus.start(key, record, daemon).await;
        }
        cache::fit(&layout.cache(key.as_str()), None).await?;
        self.start(key.as_str(), &daemon.invocation, &layout.log(key.as_str()))
            .map_err(|error| format!("cannot run \"{}\": {error}", daemon.invocation.words[0].display()))
    }

    /// The cgroup below which a daemon puts its steps; its own choice where there is none.
    pub fn steps(&self, key: &str) -> Option<String> {
        self.cgroups().map(|cgroups| cgroups.parent(key))
    }

    /// Starts a process of this host whose output is appended to `log`.
    ///
    /// # Errors
    /// An error of the operating system.
    pub fn start(&self, key: &str, invocation: &Invocation, log: &Path) -> io::Result<Process> {
        let alone =
            |error: &io::Error| tracing::warn!(project.key = key, %error, "a daemon runs without a cgroup of its own");
        let group = self.cgroups().and_then(|cgroups| cgroups.make(key).inspect_err(alone).ok());
        Process::start(invocation, log, group)
    }

    /// Takes over a daemon of an earlier run; `None` when it has ended.
    pub fn adopt(&self, key: &str, id: ProcessId) -> Option<Process> {
        Process::adopt(id, self.cgroups().and_then(|cgroups| cgroups.find(key, id.pid)))
    }

    /// Kills and unmounts the leftovers of a stopped daemon whose cache is `cache`. The kernel does
    /// neither when a daemon is killed.
    pub async fn clear(&self, key: &str, cache: &Path) {
        match self {
            Self::Process { cgroups: Some(cgroups) } => cgroups.clear(key).await,
            Self::Process { cgroups: None } => {}
            Self::Incus(incus) => remove(incus, key).await,
        }
        let mounted = mounts::detach(cache).inspect_err(|error| {
            tracing::warn!(project.key = key, %error, "cannot unmount what a daemon left mounted");
        });
        // Looking at every process is worth it only where some may be left.
        if matches!(self, Self::Process { cgroups: None }) || mounted.unwrap_or(1) > 0 {
            for mut stray in mounts::strays(cache).into_iter().filter_map(|id| Process::adopt(id, None)) {
                tracing::info!(
                    project.key = key,
                    process.pid = stray.id().pid,
                    "killing a build step of a dead daemon"
                );
                stray.kill().await;
            }
        }
    }

    /// Kills the leftovers of daemons that ended unobserved. The daemons in `kept` still run.
    pub async fn sweep(&self, kept: &HashSet<String>) {
        if let Some(cgroups) = self.cgroups() {
            cgroups.sweep(kept).await;
        }
        if let Self::Incus(incus) = self {
            let left = incus.keys().into_iter().filter(|key| !kept.contains(key));
            futures::future::join_all(left.map(async |key| remove(incus, &key).await)).await;
        }
    }

    /// The projects that may have an instance: that of a running daemon, or one that could not be removed.
    pub(super) fn instances(&self) -> Vec<String> {
        self.incus().map(Incus::keys).unwrap_or_default()
    }

    /// Removes what Incus has of the farm, once its daemons have ended.
    pub(super) async fn end(&self) {
        if let Self::Incus(incus) = self {
            incus.close().await;
        }
    }

    /// Removes the cgroups when the farm ends.
    pub fn close(&self) {
        if let Some(cgroups) = self.cgroups() {
            cgroups.close();
        }
    }
}

async fn remove(incus: &Incus, key: &str) {
    if let Err(error) = incus.remove(key).await {
        tracing::warn!(project.key = key, error = chain(&error), "an instance cannot be removed, trying again later");
    }
}
