//! The loop: watches and polls that ask for passes, and the queue that runs them. IO: the API server.

use std::pin::pin;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bko_apps_core::config::{Config, NAMESPACE};
use bko_apps_core::edge::{self, CertificateRecord, CertificateSource};
use bko_runtime::controller::{self, Controller};
use bko_runtime::lock;
use bko_runtime::queue::{Key, Next, Queue};
use bko_runtime::reason::Told;
use bko_runtime::server::Server;
use bko_runtime::watches::{Cache, Lookout, Signal, Source};
use bko_workload::fields::MetadataExt as _;
use futures::{FutureExt as _, StreamExt as _, future};
use k8s_openapi::api::core::v1::{ConfigMap, Secret};
use k8s_openapi::api::networking::v1::Ingress;
use kube::core::ObjectMeta;
use kube::{Api, Client};
use tokio::time::sleep;

use crate::acme::Acme;
use crate::cert_manager::{self, ISSUED};
use crate::index::Route;
use crate::metrics::Metrics;
use crate::pass::{self, Context};
use crate::platform::Platform;
use crate::store::{self, FINGERPRINT, Store};

/// Passes at once. They wait only for the API server.
const PASSES: usize = 8;
/// For what cannot be watched, and for the gauges.
const POLL: Duration = Duration::from_secs(3);
const ACCOUNT_RETRY: Duration = Duration::from_secs(300);

/// Answers the requests of the edge's Ingresses until it is dropped. Only the leader may run it.
pub async fn run(server: &Server, config: &Config, metrics: Metrics) {
    let term = Term::new(server, config, metrics);
    let (routes, client, edge) = (Cache::new(Source::of::<Ingress>()), &server.client, Some(edge::NAMESPACE));
    term.listen(&routes);
    let (secrets, records) = (term.context.secrets.watch(client, edge), term.records.watch(client, edge));
    let watch = controller::fill(vec![routes.watch(client, edge), secrets, records], "the edge").await;
    term.context.platform.refresh(&term.context.store, &term.authority, server.clock.now()).await;
    term.queue.add(key(edge::ACCOUNT_CONFIG_MAP));
    let passes =
        Controller::new("certificates", &term.queue, PASSES).watching(watch).run(|key| match key.name.as_str() {
            edge::ACCOUNT_CONFIG_MAP => maintain_account(term.context.clone()).map(Ok).boxed(),
            _ => pass::run(term.context.clone(), key.name).boxed(),
        });
    futures::join!(term.poll(), term.follow_cert_manager(client), passes);
}

fn key(name: &str) -> Key {
    Key::new("", name)
}

async fn maintain_account(context: Arc<Context>) -> Next {
    let Err(error) = context.acme.client.account.maintain().await else { return Next::Done };
    tracing::warn!(error, "cannot bring the ACME account up to date");
    Next::After(ACCOUNT_RETRY)
}

/// The keys of the requests that a changed object was made for.
fn requests_of<K>(old: Option<&K>, new: Option<&K>, metadata: fn(&K) -> &ObjectMeta) -> Vec<Key> {
    let request = |object: &ObjectMeta| {
        let name = object.name.as_deref().unwrap_or_default();
        let is_ours = store::is_ours(object) || name == edge::ACCOUNT_CONFIG_MAP;
        is_ours.then(|| key(name.strip_suffix(ISSUED).unwrap_or(name)))
    };
    old.into_iter().chain(new).map(metadata).filter_map(request).collect()
}

struct Term {
    context: Arc<Context>,
    queue: Queue,
    records: Cache<ConfigMap>,
    authority: Lookout,
}

/// A replica that no longer leads must not go on showing what it last saw.
impl Drop for Term {
    fn drop(&mut self) {
        self.context.metrics.show(&[], self.context.clock.now());
    }
}

impl Term {
    fn new(server: &Server, config: &Config, metrics: Metrics) -> Self {
        let (store, queue) = (Store::new(server.client.clone()), Queue::default());
        let context = Context {
            config: config.clone(),
            clock: server.clock.clone(),
            metrics,
            index: Mutex::default(),
            secrets: Cache::new(Source { metadata_only: true, ..Source::of::<Secret>() }),
            certificates: Cache::new(Source { metadata_only: true, ..Source::new(cert_manager::resource()) }),
            platform: Platform::default(),
            acme: Acme::new(store.clone(), &config.edge, server.clock.clone(), queue.clone()),
            store,
        };
        let authority = Lookout::start(Api::namespaced(server.client.clone(), NAMESPACE), edge::AUTHORITY_SECRET);
        Self { context: Arc::new(context), queue, records: Cache::new(Source::of::<ConfigMap>()), authority }
    }

    /// The first lists come as changes too, so every request and every leftover gets a pass.
    fn listen(&self, routes: &Cache<Route>) {
        let queue = self.queue.clone();
        routes.subscribe(&self.context, move |context, old, new| {
            let Some(Route { name, .. }) = new.or(old) else { return };
            if new.is_some_and(|new| new.requests.is_none()) {
                tracing::error!(ingress = name, "cannot read the annotation {}", edge::annotation::CERTIFICATES);
            }
            let concerned = lock(&context.index).set(name, new.cloned());
            concerned.iter().for_each(|name| queue.add(key(name)));
        });
        self.context.secrets.enqueue(&self.queue, |old, new| requests_of(old, new, |secret| &secret.metadata));
        let queue = self.queue.clone();
        self.context.secrets.subscribe(&self.context, move |context, old, new| {
            let (old, new) = (old.map(|it| &it.metadata), new.map(|it| &it.metadata));
            // Others may have been allowed to cover this host only because it had their certificate.
            let [before, after] = [old, new].map(|it| it?.annotation(FINGERPRINT));
            if let Some(name) = old.and_then(|old| old.name.as_deref()).filter(|_| before != after) {
                let sharing = lock(&context.index).sharing(name);
                sharing.iter().for_each(|name| queue.add(key(name)));
            }
        });
        self.records.enqueue(&self.queue, |old, new| requests_of(old, new, |record| &record.metadata));
        self.context.certificates.enqueue(&self.queue, |old, new| requests_of(old, new, |issued| &issued.metadata));
    }

    fn queue_all(&self, source: &CertificateSource) {
        let names = lock(&self.context.index).asking(source);
        self.queue.add_background(names.iter().map(|name| key(name)));
    }

    /// Follows the authority, and keeps the gauges current.
    async fn poll(&self) {
        let Context { platform, store, clock, metrics, index, .. } = &*self.context;
        let sourced = |record: &Arc<ConfigMap>| {
            let ask = lock(index).ask(record.metadata.name.as_deref()?)?;
            Some((ask.request.source, CertificateRecord::from_data(record.data.as_ref()?)))
        };
        loop {
            metrics.show(&Vec::from_iter(self.records.all().iter().filter_map(sourced)), clock.now());
            sleep(POLL).await;
            if platform.refresh(store, &self.authority, clock.now()).await {
                self.queue_all(&CertificateSource::Platform);
            }
        }
    }

    /// Watches Certificates for as long as the cluster serves them.
    async fn follow_cert_manager(&self, client: &Client) {
        if self.context.config.edge.cert_manager.name.is_empty() {
            return;
        }
        loop {
            self.until_served(true).await;
            let watch = self.context.certificates.watch(client, Some(edge::NAMESPACE));
            let follow = watch.for_each(|signal| {
                if signal == Signal::Filled {
                    self.queue_all(&CertificateSource::CertManager);
                }
                future::ready(())
            });
            let follow = future::join(follow, self.announce_challenges());
            future::select(pin!(follow), self.until_served(false).boxed()).await;
            self.queue_all(&CertificateSource::CertManager);
        }
    }

    /// A poll, since a cluster may serve Certificates and no Challenges.
    async fn announce_challenges(&self) {
        let mut told = Told::default();
        loop {
            match cert_manager::announce_challenges(&self.context.store).await {
                Ok(()) => told = Told::default(),
                Err(error) if told.is_news(&error.to_string()) => {
                    tracing::warn!(%error, "cannot pass on the challenges of cert-manager, trying again");
                }
                Err(_) => {}
            }
            sleep(POLL).await;
        }
    }

    async fn until_served(&self, wanted: bool) {
        while cert_manager::is_served(&self.context.store).await.ok() != Some(wanted) {
            sleep(POLL).await;
        }
    }
}
