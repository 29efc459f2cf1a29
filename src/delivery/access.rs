//! Finds out where the server has its rights, and watches exactly those namespaces.
//!
//! In: the Cells. Out: the [`Access`] of each Cell and namespace. IO: access reviews, which store nothing.
//! The server may not read bindings, and an open watch outlives its binding. So it has to ask: first whether
//! the namespace is granted to a Cell of that name, and then for its rights there.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bko_delivery_core::api::Cell;
use bko_delivery_core::rights::{self, Access, Rule};
use bko_runtime::lock;
use bko_runtime::watches::{self, Signal};
use futures::future::{BoxFuture, join_all};
use futures::stream::FuturesUnordered;
use futures::{FutureExt as _, StreamExt as _};
use k8s_openapi::api::authorization::v1::{ResourceAttributes, SelfSubjectAccessReview};
use kube::api::PostParams;
use kube::{Api, Client, ResourceExt as _};
use tokio::sync::Notify;
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;

use crate::caches::Caches;

/// The least time between two reviews of a namespace, and the pause after a failed request.
const PAUSE: Duration = Duration::from_secs(1);
/// Between two samples where a right is missing.
const WHILE_DENIED: Duration = Duration::from_secs(2);
/// Between two samples where none is.
const WHILE_GRANTED: Duration = Duration::from_secs(30);
/// Samples, each of one right, between two reviews of all rights.
const SAMPLES: usize = 30;
/// Requests in flight for one namespace.
const AT_ONCE: usize = 4;
const REQUEST_TIMEOUT: Duration = Duration::from_secs(15);

type Listener = Arc<dyn Fn(&str) + Send + Sync>;

/// A namespace with the name of a Cell that claims it. Without a name it stands for the rights there.
type Subject = (String, Option<String>);

/// What is known of each subject that is followed.
#[derive(Default)]
pub(crate) struct Grants {
    subjects: Mutex<BTreeMap<Subject, (Access, Arc<Notify>)>>,
    listeners: Mutex<Vec<Listener>>,
}

impl Grants {
    /// The rights in a namespace. They are followed while it is granted to a Cell.
    pub(crate) fn get(&self, namespace: &str) -> Option<Access> {
        lock(&self.subjects).get(&(namespace.to_owned(), None)).map(|(access, _)| access.clone())
    }

    /// Whether a Cell's namespace is granted to that very Cell.
    pub(crate) fn of_cell(&self, cell: &Cell) -> Access {
        lock(&self.subjects).get(&claim(cell)).map_or(Access::Pending, |(access, _)| access.clone())
    }

    pub(crate) fn listen(&self, listener: Listener) {
        lock(&self.listeners).push(listener);
    }

    pub(crate) fn recheck(&self, namespace: &str) {
        if let Some((_, doubt)) = lock(&self.subjects).get(&(namespace.to_owned(), None)) {
            doubt.notify_one();
        }
    }

    fn announce(&self, namespace: &str) {
        let listeners = lock(&self.listeners).clone();
        listeners.iter().for_each(|listener| listener(namespace));
    }
}

fn claim(cell: &Cell) -> Subject {
    (cell.spec.namespace.clone(), Some(cell.name_any()))
}

/// Follows each Cell, and each namespace for as long as it is granted to one.
pub(crate) async fn follow_cells(caches: &Caches, client: &Client) {
    let changed = Arc::new(Notify::new());
    caches.cells.subscribe(&changed, |changed, _, _| changed.notify_one());
    caches.on_access(&changed, |changed, _| changed.notify_one());
    let mut followed = BTreeMap::<Subject, CancellationToken>::new();
    let mut followers = FuturesUnordered::<BoxFuture<'_, Subject>>::new();
    loop {
        let cells = caches.cells.all();
        let granted = cells.iter().filter(|cell| caches.grants.of_cell(cell) == Access::Granted);
        let mut wanted: BTreeSet<Subject> = granted.map(|cell| (cell.spec.namespace.clone(), None)).collect();
        wanted.extend(cells.iter().map(|cell| claim(cell)));
        followed.iter().filter(|(subject, _)| !wanted.contains(*subject)).for_each(|(_, stop)| stop.cancel());
        for (namespace, cell) in wanted {
            followed.entry((namespace.clone(), cell.clone())).or_insert_with(|| {
                let (stop, doubt) = (CancellationToken::new(), Arc::default());
                followers.push(Follower { caches, client, namespace, cell, doubt }.run(stop.clone()).boxed());
                stop
            });
        }
        tokio::select! {
            biased;
            Some(subject) = followers.next() => drop(followed.remove(&subject)),
            () = changed.notified() => {}
        }
    }
}

struct Follower<'a> {
    caches: &'a Caches,
    client: &'a Client,
    namespace: String,
    cell: Option<String>,
    doubt: Arc<Notify>,
}

impl Follower<'_> {
    async fn run(self, stop: CancellationToken) -> Subject {
        match &self.cell {
            Some(cell) => stop.run_until_cancelled(self.follow_claim(cell)).await,
            None => stop.run_until_cancelled(self.follow()).await,
        };
        lock(&self.caches.grants.subjects).remove(&self.subject());
        self.caches.grants.announce(&self.namespace);
        self.subject()
    }

    fn subject(&self) -> Subject {
        (self.namespace.clone(), self.cell.clone())
    }

    async fn follow_claim(&self, cell: &str) {
        let (group, resource, verbs) = rights::NAMING;
        let right = Right { group, resource, verb: verbs[0] };
        loop {
            let is_named = self.may(right).await;
            self.set(if is_named { Access::Granted } else { Access::not_named(cell, &self.namespace) });
            self.await_doubt(right, is_named, if is_named { WHILE_GRANTED } else { WHILE_DENIED }).await;
        }
    }

    async fn may(&self, right: Right) -> bool {
        right.is_allowed(self.client, Some(&self.namespace), self.cell.as_deref()).await
    }

    async fn follow(&self) {
        self.set(Access::Pending);
        loop {
            let mut missing = self.review().await;
            if missing.is_empty() {
                missing = self.watch().await;
            }
            let cell = self.caches.claim_on(&self.namespace).map(|(cell, _)| cell).unwrap_or_default();
            self.set(Access::lacking(&cell, &self.namespace, &names(&missing)));
            self.await_doubt(missing[0], false, WHILE_DENIED).await;
        }
    }

    /// Keeps the caches until a right is missing.
    async fn watch(&self) -> Vec<Right> {
        let mut watches = watches::merge(self.caches.watches(self.client, &self.namespace));
        // Dropped before the watches, so that nobody takes the emptied caches for the truth.
        let _withdraw = Withdraw(self);
        let mut lost = self.await_loss().boxed();
        loop {
            tokio::select! {
                biased;
                missing = &mut lost => return missing,
                Some(signal) = watches.next() => match signal {
                    Signal::Forbidden => self.doubt.notify_one(),
                    Signal::Filled => self.set(Access::Granted),
                },
            }
        }
    }

    async fn await_loss(&self) -> Vec<Right> {
        loop {
            self.await_doubt(Right { group: "", resource: "secrets", verb: "watch" }, true, WHILE_GRANTED).await;
            let missing = self.review().await;
            if !missing.is_empty() {
                return missing;
            }
        }
    }

    /// Returns when all rights should be reviewed again.
    async fn await_doubt(&self, sample: Right, was_allowed: bool, every: Duration) {
        sleep(PAUSE).await;
        for _ in 0..SAMPLES {
            let is_asked = timeout(every, self.doubt.notified()).await.is_ok();
            if is_asked || self.may(sample).await != was_allowed {
                return;
            }
        }
    }

    async fn review(&self) -> Vec<Right> {
        missing(self.client, Some(&self.namespace), rights::CELL).await
    }

    fn set(&self, access: Access) {
        let grants = &self.caches.grants;
        let old = lock(&grants.subjects).insert(self.subject(), (access.clone(), Arc::clone(&self.doubt)));
        match &access {
            _ if old.is_some_and(|(old, _)| old == access) => return,
            Access::Pending => return,
            Access::Granted if self.cell.is_some() => {}
            Access::Granted => tracing::info!(object.namespace = self.namespace, "watching a cell"),
            Access::Denied(why) => tracing::warn!(object.namespace = self.namespace, why, "no access to a cell"),
        }
        grants.announce(&self.namespace);
    }
}

struct Withdraw<'a>(&'a Follower<'a>);

impl Drop for Withdraw<'_> {
    fn drop(&mut self) {
        self.0.set(Access::Pending);
    }
}

/// Waits until the server has its ClusterRole and, if it is given a namespace, its Role there.
pub(crate) async fn await_own_rights(client: &Client, namespace: Option<&str>) {
    let mut told = Vec::new();
    loop {
        let mut lacking = missing(client, None, rights::CLUSTER).await;
        if namespace.is_some() {
            lacking.extend(missing(client, namespace, rights::OWN).await);
        }
        if lacking.is_empty() {
            return;
        }
        if lacking != told {
            let missing = names(&lacking).join(", ");
            tracing::error!(
                missing,
                "the server is missing permissions; `bko-install cluster init` restores its roles"
            );
            told = lacking;
        }
        sleep(WHILE_DENIED).await;
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
struct Right {
    group: &'static str,
    resource: &'static str,
    verb: &'static str,
}

impl Right {
    /// Asks until the API server answers: an outage is no refusal.
    fn is_allowed<'a>(self, client: &'a Client, namespace: Option<&'a str>, name: Option<&str>) -> BoxFuture<'a, bool> {
        let mut path = self.resource.split('/').map(str::to_owned);
        let mut review = SelfSubjectAccessReview::default();
        review.spec.resource_attributes = Some(ResourceAttributes {
            namespace: namespace.map(str::to_owned),
            name: name.map(str::to_owned),
            group: Some(self.group.to_owned()),
            resource: path.next(),
            subresource: path.next(),
            verb: Some(self.verb.to_owned()),
            ..ResourceAttributes::default()
        });
        Box::pin(async move {
            let (api, params) = (Api::<SelfSubjectAccessReview>::all(client.clone()), PostParams::default());
            loop {
                match timeout(REQUEST_TIMEOUT, api.create(&params, &review)).await {
                    Ok(Ok(answer)) => return answer.status.is_some_and(|status| status.allowed),
                    Ok(Err(error)) => tracing::warn!(%error, "access review failed, trying again"),
                    Err(_) => tracing::warn!("access review timed out, trying again"),
                }
                sleep(PAUSE).await;
            }
        })
    }
}

async fn missing(client: &Client, namespace: Option<&str>, rules: &'static [Rule]) -> Vec<Right> {
    let (mut all, mut missing) = (Vec::new(), Vec::new());
    for (group, resource, verbs) in rules {
        all.extend(verbs.iter().map(|verb| Right { group, resource, verb }));
    }
    for some in all.chunks(AT_ONCE) {
        let questions: Vec<_> = some.iter().map(|right| right.is_allowed(client, namespace, None)).collect();
        let answers = join_all(questions).await;
        missing.extend(some.iter().zip(answers).filter(|(_, allowed)| !allowed).map(|(right, _)| *right));
    }
    missing
}

fn names(rights: &[Right]) -> Vec<String> {
    rights.iter().map(|right| format!("{} {}", right.verb, right.resource)).collect()
}
