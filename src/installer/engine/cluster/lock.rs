//! Only one installer at a time: Lease `bko-install` beside the record.
//!
//! A lease has expired when it was not renewed for its duration *as observed
//! here*: the clocks of two machines are never compared.

use std::time::Duration;

use bko_runtime::watches::watch_object;
use futures::StreamExt as _;
use jiff::Timestamp;
use k8s_openapi::api::coordination::v1::{Lease, LeaseSpec};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::MicroTime;
use kube::api::{Api, DeleteParams, ObjectMeta, PostParams, Preconditions};
use kube::runtime::watcher;
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;

use super::Cluster;
use super::record::NAME;

/// How long a lease lives without renewal, by default. Short, because a run after a crash
/// has to wait for it.
pub(crate) const DURATION: Duration = Duration::from_secs(10);
/// No installer honours a lease for longer, whatever it states.
pub(crate) const LONGEST_SECONDS: u64 = 60;
/// How long a request to renew or to release may take.
const REQUEST: Duration = Duration::from_secs(3);

/// Why the lock could not be taken or kept.
#[derive(Debug, thiserror::Error)]
pub enum LockError {
    /// Somebody else has it.
    #[error("another installer is running: {holder}")]
    Held {
        /// The holder.
        holder: String,
    },
    /// Another installer, alive or dead, holds it beyond the deadline.
    #[error("cannot take the lock before the deadline: {holder} holds it{}", until.as_ref().map(|until| format!(" until about {until} unless it renews it")).unwrap_or_default())]
    Deadline {
        /// The holder.
        holder: String,
        /// When it expires, by this machine's clock; `None` when that is not known.
        until: Option<String>,
    },
    /// Somebody took it away, because it could not be renewed in time.
    #[error("the installer lost its lock during the run")]
    Lost,
    /// The request failed.
    #[error("cannot {what} lease \"{name}\" in namespace \"{namespace}\"")]
    Request {
        /// `take` or `watch`.
        what: &'static str,
        /// The Lease.
        name: &'static str,
        /// Where.
        namespace: String,
        /// The cause.
        source: Box<kube::Error>,
    },
    /// The run was interrupted while it waited.
    #[error("interrupted")]
    Interrupted,
}

/// The lock, renewed in the background until it is released.
#[derive(Debug)]
pub struct Lock {
    leases: Api<Lease>,
    name: &'static str,
    stop: CancellationToken,
    lost: CancellationToken,
    renewal: JoinHandle<Option<Lease>>,
}

/// Takes the lock. A lease that nobody renews any more is taken over after its
/// duration; one that is renewed ends the run with its holder's name.
///
/// # Errors
/// When another installer is at work, or when the request fails.
pub async fn take(cluster: &Cluster, namespace: &str, holder: &str) -> Result<Lock, LockError> {
    take_named(cluster, namespace, NAME, holder).await
}

/// Takes a lock with a Lease of its own, for a command that runs installers while it holds that lock.
///
/// # Errors
/// It fails for the same reasons as [`take`].
pub async fn take_named(
    cluster: &Cluster,
    namespace: &str,
    name: &'static str,
    holder: &str,
) -> Result<Lock, LockError> {
    let leases: Api<Lease> = Api::namespaced(cluster.client.clone(), namespace);
    let failed =
        |source| LockError::Request { what: "take", name, namespace: namespace.into(), source: Box::new(source) };
    let lease = loop {
        match in_time(cluster, leases.create(&PostParams::default(), &new_lease(name, holder, cluster.lock_duration)))
            .await?
        {
            Ok(lease) => break lease,
            Err(kube::Error::Api(status)) if status.code == 409 => {}
            Err(error) => return Err(failed(error)),
        }
        let Some(stale) = wait_for_expiry(cluster, &leases, namespace, name).await? else { continue };
        let mut ours = stale;
        ours.spec = new_lease(name, holder, cluster.lock_duration).spec;
        match in_time(cluster, leases.replace(name, &PostParams::default(), &ours)).await? {
            Ok(lease) => break lease,
            // Another installer was faster: read the holder again.
            Err(kube::Error::Api(status)) if matches!(status.code, 404 | 409) => {}
            Err(error) => return Err(failed(error)),
        }
    };
    let (stop, lost) = (CancellationToken::new(), CancellationToken::new());
    let renewal = tokio::spawn(renew(leases.clone(), lease, cluster.lock_duration, stop.clone(), lost.clone()));
    Ok(Lock { leases, name, stop, lost, renewal })
}

/// Bounds a request for the lock by the run's deadline.
async fn in_time<T>(cluster: &Cluster, request: impl Future<Output = T>) -> Result<T, LockError> {
    let late = |_| LockError::Deadline { holder: "an unknown installer".into(), until: None };
    tokio::time::timeout_at(cluster.limits.deadline, request).await.map_err(late)
}

impl Lock {
    /// Resolves when the lock was lost to another installer.
    pub async fn lost(&self) {
        self.lost.cancelled().await;
    }

    /// Gives the lock back. A lease that cannot be deleted expires by itself.
    pub async fn release(self) {
        self.stop.cancel();
        let Ok(Some(lease)) = self.renewal.await else { return };
        let preconditions =
            Preconditions { uid: lease.metadata.uid, resource_version: lease.metadata.resource_version };
        let params = DeleteParams { preconditions: Some(preconditions), ..DeleteParams::default() };
        let _ = tokio::time::timeout(REQUEST, self.leases.delete(self.name, &params)).await;
    }
}

/// Renews until stopped, and returns the lease as it was last written; nothing
/// when it was lost.
async fn renew(
    leases: Api<Lease>,
    mut lease: Lease,
    duration: Duration,
    stop: CancellationToken,
    lost: CancellationToken,
) -> Option<Lease> {
    let (name, renewal) = (lease.metadata.name.clone().unwrap_or_default(), duration * 3 / 10);
    let mut failures = Duration::ZERO;
    loop {
        tokio::select! {
            () = stop.cancelled() => return Some(lease),
            () = tokio::time::sleep(renewal) => {}
        }
        if let Some(spec) = &mut lease.spec {
            spec.renew_time = Some(now());
        }
        match tokio::time::timeout(REQUEST, leases.replace(&name, &PostParams::default(), &lease)).await {
            Ok(Ok(renewed)) => (lease, failures) = (renewed, Duration::ZERO),
            Ok(Err(kube::Error::Api(status))) if matches!(status.code, 404 | 409) => break,
            // A lost answer leaves us with an old version, so that the next
            // renewal would be a conflict with ourselves.
            _ => {
                failures += renewal;
                match leases.get(&name).await {
                    Ok(live) if is_same_holder(&live, &lease) => lease = live,
                    Ok(_) => break,
                    Err(_) if failures >= duration => break,
                    Err(_) => {}
                }
            }
        }
    }
    lost.cancel();
    None
}

/// Watches another's lease: an error as soon as it is renewed, the lease when it
/// was not renewed for its duration, nothing when it is gone.
async fn wait_for_expiry(
    cluster: &Cluster,
    leases: &Api<Lease>,
    namespace: &str,
    name: &'static str,
) -> Result<Option<Lease>, LockError> {
    let mut changes = watch_object(leases.clone(), name);
    let mut first: Option<Lease> = None;
    let expiry = tokio::time::sleep(DURATION);
    tokio::pin!(expiry);
    loop {
        let change = tokio::select! {
            () = &mut expiry => return Ok(first),
            () = tokio::time::sleep_until(cluster.limits.deadline) => return Err(late(first.as_ref(), expiry.deadline())),
            () = cluster.interrupt.cancelled() => return Err(LockError::Interrupted),
            change = changes.next() => change,
        };
        match change {
            Some(Ok(Some(lease))) => match &first {
                None => {
                    let holder = holder(&lease);
                    let message = format!(
                        "another installer holds the lock: {holder}; waiting until the lock is renewed or expires"
                    );
                    cluster.report(super::Event::Warning { message });
                    let duration = lease.spec.as_ref().and_then(|spec| spec.lease_duration_seconds).unwrap_or(10);
                    let duration = Duration::from_secs(u64::try_from(duration).unwrap_or(10))
                        .min(Duration::from_secs(LONGEST_SECONDS));
                    expiry.as_mut().reset(super::request::now() + duration);
                    first = Some(lease);
                }
                Some(seen) if seen.spec == lease.spec => first = Some(lease),
                Some(_) => return Err(LockError::Held { holder: holder(&lease) }),
            },
            Some(Ok(None)) => return Ok(None),
            Some(Err(watcher::Error::InitialListFailed(source) | watcher::Error::WatchStartFailed(source))) => {
                let namespace = namespace.to_owned();
                return Err(LockError::Request { what: "watch", name, namespace, source: Box::new(source) });
            }
            Some(Err(_)) => {}
            None => return Ok(first),
        }
    }
}

fn late(lease: Option<&Lease>, expiry: tokio::time::Instant) -> LockError {
    let left = expiry.saturating_duration_since(super::request::now());
    let until = lease.and_then(|_| now().0.checked_add(left).ok()).map(|at| at.strftime("%H:%M:%S UTC").to_string());
    LockError::Deadline { holder: lease.map_or_else(|| "another installer".into(), holder), until }
}

fn holder(lease: &Lease) -> String {
    lease.spec.as_ref().and_then(|spec| spec.holder_identity.clone()).unwrap_or_else(|| "unknown".into())
}

fn is_same_holder(a: &Lease, b: &Lease) -> bool {
    a.metadata.uid == b.metadata.uid && holder(a) == holder(b)
}

fn new_lease(name: &str, holder: &str, duration: Duration) -> Lease {
    Lease {
        metadata: ObjectMeta { name: Some(name.into()), ..ObjectMeta::default() },
        spec: Some(LeaseSpec {
            holder_identity: Some(holder.into()),
            lease_duration_seconds: Some(i32::try_from(duration.as_secs()).unwrap_or(i32::MAX)),
            acquire_time: Some(now()),
            renew_time: Some(now()),
            ..LeaseSpec::default()
        }),
    }
}

#[expect(clippy::disallowed_methods, reason = "a lease carries the time of its renewal, for people to read")]
fn now() -> MicroTime {
    MicroTime(Timestamp::now())
}
