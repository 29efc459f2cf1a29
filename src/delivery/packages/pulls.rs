//! One resolution per generation. It runs beside the passes, so a slow registry holds none of their slots.
#![expect(clippy::disallowed_methods, reason = "shell: attempts are repeated by the monotonic clock")]

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, OnceLock};
use std::time::Duration;

use bko_delivery_core::api::{PackageDeployment, condition};
use bko_delivery_core::package;
use bko_delivery_core::reconcile::pull::{self, Failed, Pull, Pulled, Retry};
use bko_delivery_core::reconcile::{settings, validate};
use bko_runtime::queue::{Key, Queue};
use tokio::time::Instant;
use tokio_util::task::AbortOnDropHandle;

use super::lock;
use crate::resolver::{Class, Failure, Request, Resolve, Resolved, Verification};

/// A resolution that is faster than this is worth no status of its own.
const QUICK: Duration = Duration::from_secs(1);
/// After a restart, runs wait so long for their package. Their lineage events need it.
const AFTER_RESTART: Duration = Duration::from_secs(5);
/// The longest `Retry-After` that is obeyed.
const LONGEST_PAUSE: Duration = Duration::from_secs(3600);

/// The resolutions of all PackageDeployments.
pub struct Pulls {
    resolver: Arc<dyn Resolve>,
    queue: Queue,
    entries: Mutex<BTreeMap<Key, Entry>>,
}

struct Entry {
    /// UID and generation.
    subject: (Option<String>, Option<i64>),
    request: Request,
    state: Pull,
    attempt: Option<Attempt>,
    /// When the next attempt begins.
    due: Option<Instant>,
    /// Until when the first attempt is not reported.
    quiet_until: Option<Instant>,
}

struct Attempt {
    outcome: Arc<OnceLock<Result<Resolved, Failure>>>,
    _task: AbortOnDropHandle<()>,
}

impl Pulls {
    /// Each outcome adds its object to the queue.
    pub fn new(resolver: Arc<dyn Resolve>, queue: Queue) -> Self {
        Self { resolver, queue, entries: Mutex::default() }
    }

    /// The state of an object's resolution, after starting an attempt if one is due. `None`: nothing to report.
    pub fn poll(&self, key: &Key, object: &PackageDeployment, namespace: &str) -> Option<Pull> {
        let now = Instant::now();
        let mut entries = lock(&self.entries);
        let known = entries.remove(key).map(|entry| entry.settled(now)).filter(|entry| entry.serves(object, namespace));
        let entry = entries.entry(key.clone()).or_insert(known.unwrap_or_else(|| Entry::new(object, namespace, now)));
        if entry.due.take_if(|due| *due <= now).is_some() {
            entry.attempt = Some(self.start(key.clone(), entry.request.clone()));
        }
        entry.quiet_until.take_if(|until| *until <= now);
        match &entry.state {
            Pull::Pending if entry.quiet_until.is_some() => None,
            Pull::Pending if is_reported(object) => Some(Pull::Repeating),
            state => Some(state.clone()),
        }
    }

    /// When [`Self::poll`] has something else to do or say.
    pub(crate) fn next_change(&self, key: &Key) -> Option<Duration> {
        let at = lock(&self.entries).get(key).and_then(|entry| entry.due.or(entry.quiet_until))?;
        // A pass may end before it polls. It must not be repeated without a pause.
        Some(at.saturating_duration_since(Instant::now()).max(QUICK))
    }

    /// Ends the pause of those who name this pull secret.
    pub(crate) fn secret_changed(&self, secret: &Key) {
        for entry in lock(&self.entries).values_mut() {
            if entry.request.namespace == secret.namespace && entry.request.pull_secrets.contains(&secret.name) {
                entry.due = entry.due.map(|_| Instant::now());
            }
        }
    }

    /// Drops a resolution, and ends its attempt.
    pub fn forget(&self, key: &Key) {
        lock(&self.entries).remove(key);
    }

    fn start(&self, key: Key, request: Request) -> Attempt {
        let outcome = Arc::new(OnceLock::new());
        let (resolver, queue, slot) = (Arc::clone(&self.resolver), self.queue.clone(), Arc::clone(&outcome));
        let task = tokio::spawn(async move {
            _ = slot.set(resolver.resolve(&request).await);
            queue.add(key);
        });
        Attempt { outcome, _task: AbortOnDropHandle::new(task) }
    }
}

impl Entry {
    fn new(object: &PackageDeployment, namespace: &str, now: Instant) -> Self {
        let request = Request {
            repository: pull::repository(object),
            team: validate::given(&object.spec.package.namespace).map(str::to_owned),
            tag: package::tag(&object.spec.package.version),
            digest: pull::pinned(object).map(str::to_owned),
            namespace: namespace.to_owned(),
            pull_secrets: settings::pull_secrets(&object.spec),
            service_account: validate::given(&object.spec.service_account_name).map(str::to_owned),
        };
        Self {
            subject: subject(object),
            request,
            state: Pull::Pending,
            attempt: None,
            due: Some(now),
            quiet_until: Some(now + if is_reported(object) { AFTER_RESTART } else { QUICK }),
        }
    }

    /// Another leader may have recorded another digest for the generation. The record wins.
    fn serves(&self, object: &PackageDeployment, namespace: &str) -> bool {
        let digest = match &self.state {
            Pull::Done(pulled) => Some(pulled.package.digest.as_str()),
            Pull::Pending | Pull::Repeating | Pull::Failed(_) => self.request.digest.as_deref(),
        };
        let agrees = pull::pinned(object).is_none_or(|pinned| digest == Some(pinned));
        self.subject == subject(object) && self.request.namespace == namespace && agrees
    }

    /// Takes the outcome of an attempt that has ended.
    fn settled(mut self, now: Instant) -> Self {
        let Some(outcome) = self.attempt.as_ref().and_then(|attempt| attempt.outcome.get().cloned()) else {
            return self;
        };
        let state = match outcome {
            Ok(resolved) => Pull::Done(Arc::new(pulled(resolved))),
            Err(failure) => {
                let earlier = if let Pull::Failed(earlier) = &self.state { earlier.count } else { 0 };
                let asked = failure.retry_after.unwrap_or_default().min(LONGEST_PAUSE);
                let failed = failed(failure, earlier.saturating_add(1));
                self.due = failed.pause().map(|pause| now + pause.max(asked));
                Pull::Failed(failed)
            }
        };
        Self { state, attempt: None, quiet_until: None, ..self }
    }
}

fn subject(object: &PackageDeployment) -> (Option<String>, Option<i64>) {
    (object.metadata.uid.clone(), object.metadata.generation)
}

/// Whether the status tells of this generation's resolution.
fn is_reported(object: &PackageDeployment) -> bool {
    let conditions = object.status.iter().flat_map(|status| &status.conditions);
    let mut current = conditions.filter(|told| told.observed_generation == object.metadata.generation);
    current.any(|told| told.type_ == condition::RESOLVED || told.type_ == condition::VERIFIED)
}

fn pulled(Resolved { package, verification, tag_moved, image_user }: Resolved) -> Pulled {
    let signer = match verification {
        Verification::Off => None,
        Verification::Signed(signer) => Some(Ok(signer)),
        Verification::Warning(failure) => Some(Err((failure.reason, failure.message))),
    };
    Pulled { package, signer, tag_moved, image_user }
}

fn failed(failure: Failure, count: u32) -> Failed {
    let condition = if failure.is_of_signature() { condition::VERIFIED } else { condition::RESOLVED };
    let retry = match failure.class {
        Class::Passing => Retry::Soon,
        Class::NotFound => Retry::Rarely,
        Class::Permanent => Retry::Never,
    };
    Failed { condition, reason: failure.reason, message: failure.message, retry, count }
}
