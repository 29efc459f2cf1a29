//! The tasks of one drain: a reader for each pod, the delivery, and the writer of its status. IO: the API server.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bko_apps_core::api::{DrainStatus, LogDrain, READY, label};
use bko_apps_core::log_lines;
use bko_apps_core::project::FORWARDER;
use bko_base::{condition, dns};
use bko_runtime::events::{self, Event};
use bko_runtime::lock;
use bko_runtime::requests::{Error, Requests};
use bko_runtime::server::Server;
use bko_runtime::watches::{Cache, Signal, Source};
use futures::StreamExt as _;
use jiff::Timestamp;
use k8s_openapi::api::core::v1::{Pod, Secret};
use kube::{Api, Resource as _, ResourceExt as _};
use rustls::ClientConfig;
use serde_json::json;
use tokio::task::JoinSet;
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;

use crate::absence::Absence;
use crate::buffer::Buffer;
use crate::delivery::Delivery;
use crate::format::Format;
use crate::frames::LONGEST_DATA;
use crate::guard::Guard;
use crate::ledger::{Ledger, Part, Trouble};
use crate::metrics::Metrics;
use crate::position::{Origin, Position, Positions};
use crate::reader::Drain;
use crate::receiver::Receiver;
use crate::store::Store;
use crate::story::{self, Sources};
use crate::target::{MOST_DRAINS, Target, shown};

const TICK: Duration = Duration::from_secs(1);
/// Ticks between two writes of a status while lines flow. So much may be sent twice after a kill.
const WRITE_TICKS: u32 = 10;

/// What all drains share.
#[derive(Clone)]
pub(crate) struct Forwarder {
    pub(crate) server: Server,
    pub(crate) guard: Arc<Guard>,
    pub(crate) tls: Arc<ClientConfig>,
    pub(crate) metrics: Metrics,
    /// The one that this process has ended.
    pub(crate) absence: Option<Absence>,
    /// The log store, if the installation has one.
    pub(crate) store: Option<Arc<Store>>,
}

impl Forwarder {
    pub(crate) fn requests(&self) -> Requests {
        Requests::new(self.server.client.clone(), FORWARDER)
    }

    /// Serves a drain until `stop`, and then stores how far it has come.
    pub(crate) async fn serve(&self, seen: &LogDrain, is_excess: bool, stop: &CancellationToken) {
        let Some(Some(mut object)) = stop.run_until_cancelled(self.read(seen)).await else { return };
        let series = self.metrics.of(&object.namespace().unwrap_or_default(), &object.name_any());
        let mut stored = object.status.take().unwrap_or_default();
        let credentials_secret = object.spec.headers_from.clone().filter(|name| dns::is_name(name));
        let status = DrainStatus { endpoint: Some(shown(&object.spec.url)), credentials_secret, ..stored.clone() };
        let ledger = Arc::new(Mutex::new(Ledger::new(status, object.metadata.generation, series)));
        let work = async {
            let too_many = Trouble::new("TooMany", format!("a project has at most {MOST_DRAINS} drains"));
            let trouble = if is_excess { Some(too_many) } else { self.forward(&object, &ledger).await.err() };
            lock(&ledger).set(Part::Drain, trouble);
        };
        stop.run_until_cancelled(async { tokio::join!(work, self.keep_storing(&object, &ledger, &mut stored)) }).await;
        self.store(&object, &ledger, &mut stored).await;
    }

    /// A cache may lack the last positions.
    async fn read(&self, seen: &LogDrain) -> Option<LogDrain> {
        loop {
            match self.requests().of::<LogDrain>(seen.namespace().as_deref()).get(&seen.name_any()).await {
                Ok(object) => return object,
                Err(error) => tracing::warn!(%error, "cannot read a drain, trying again"),
            }
            sleep(5 * TICK).await;
        }
    }

    /// Returns only if the drain cannot work as it is.
    async fn forward(&self, object: &LogDrain, ledger: &Arc<Mutex<Ledger>>) -> Result<(), Trouble> {
        let namespace = object.namespace().unwrap_or_default();
        let outside = || Trouble::new("NoProject", "a drain must be in the namespace of a project");
        let project = namespace.strip_prefix("app-").ok_or_else(outside)?;
        let target = Target::of(&object.spec).map_err(|why| Trouble::new("Invalid", why))?;
        let positions = lock(ledger).open()?;
        let reserved = if target.format.is_syslog() && object.spec.headers_from.is_some() { LONGEST_DATA } else { 0 };
        let since = object.creation_timestamp().map(|time| time.0).unwrap_or_default();
        let drain = self.new_drain(project, target.format, reserved, since, ledger.clone(), None);
        let secrets = self.requests().of::<Secret>(Some(&namespace));
        let secret = object.spec.headers_from.clone().map(|name| (secrets, name));
        let receiver = Receiver::new(target, self.guard.clone(), self.tls.clone(), secret)?;
        let sources = self.read_sources(&drain, positions, &object.spec.processes);
        tokio::join!(sources, Delivery::new(&drain, receiver).run());
        Ok(())
    }

    /// What the readers of a project share, for a user's drain or for the log store.
    pub(crate) fn new_drain(
        &self,
        project: &str,
        format: Format,
        reserved: usize,
        since: Timestamp,
        ledger: Arc<Mutex<Ledger>>,
        story: Option<Arc<Sources>>,
    ) -> Arc<Drain> {
        // The servers of add-ons have neither label, and a selector has no "or".
        let labels = story.is_none().then(|| format!("{}={project},{}", label::APP, label::PROCESS));
        let drain = Arc::new(Drain {
            project: project.into(),
            format,
            reserved,
            since,
            clock: self.server.clock.clone(),
            api: Api::namespaced(self.server.client.clone(), &bko_apps_core::project::namespace(project)),
            pods: Cache::new(Source { labels, ..Source::of::<Pod>() }),
            changes: tokio::sync::watch::Sender::new(()),
            buffer: Buffer::new(format),
            ledger,
            story,
        });
        drain.pods.subscribe(&drain, |drain, _, _| drain.changes.send_replace(()));
        drain
    }

    /// Fills a drain's buffer with the project's lines, from these positions on. Never returns.
    pub(crate) async fn read_sources(&self, drain: &Arc<Drain>, positions: Positions, processes: &[String]) {
        let (project, ledger) = (&drain.project, &drain.ledger);
        let mut watch = drain.pods.watch(&self.server.client, Some(&bko_apps_core::project::namespace(project)));
        while watch.next().await == Some(Signal::Forbidden) {
            let cure = format!("run `bko-install app create {project}`, which changes nothing else");
            let trouble = Trouble::new("NoAccess", format!("the forwarder may not read this project's logs; {cure}"));
            lock(ledger).set(Part::Drain, Some(trouble));
        }
        lock(ledger).set(Part::Drain, None);
        let last_gap = lock(ledger).last_gap_at();
        if let Some(gap) = self.absence.and_then(|absence| absence.gap(drain.since, last_gap)) {
            drain.buffer.add(|batch| drain.announce(batch, &Origin::forwarder(), gap));
        }
        let project_lines = story::follow_project(drain, &positions);
        tokio::join!(follow(drain, &positions, processes), project_lines, watch.by_ref().count());
    }

    async fn keep_storing(&self, object: &LogDrain, ledger: &Mutex<Ledger>, stored: &mut DrainStatus) {
        let mut ticks = 0;
        loop {
            sleep(TICK).await;
            ticks = WRITE_TICKS.min(ticks + 1);
            let is_due = |ledger: &Ledger| ledger.is_urgent || (ledger.is_changed && ticks == WRITE_TICKS);
            if is_due(&lock(ledger)) {
                self.store(object, ledger, stored).await;
                ticks = 0;
            }
        }
    }

    async fn store(&self, object: &LogDrain, ledger: &Mutex<Ledger>, stored: &mut DrainStatus) {
        let (status, name) = (lock(ledger).status(self.server.clock.now()), object.name_any());
        if status == *stored {
            return;
        }
        if let Err(error) = self.write(object, &status).await {
            tracing::warn!(object.namespace = object.namespace(), object.name = name, %error, "cannot store a status");
            lock(ledger).is_changed = true;
            return;
        }
        for (is_warning, reason, message) in news(&std::mem::replace(stored, status), stored) {
            tracing::info!(object.namespace = object.namespace(), object.name = name, reason, "{message}");
            let event = Event { about: object.object_ref(&()), is_warning, reason, message };
            events::record(&self.requests(), event, self.server.clock.now()).await;
        }
    }

    /// A new drain of the same name must not get the positions of this one.
    async fn write(&self, object: &LogDrain, status: &DrainStatus) -> Result<(), Error> {
        let drains = self.requests().of::<LogDrain>(object.namespace().as_deref());
        let live = drains.get_metadata(&object.name_any()).await?.filter(|live| live.uid == object.metadata.uid);
        let mut patch = json!({"status": status});
        // A merge keeps what it does not name.
        patch["status"]["credentialsSecret"] = json!(status.credentials_secret);
        drains.patch(&live.ok_or(Error::Overtaken)?, Some("status"), patch).await.map(drop)
    }
}

/// The Events of a new status: whether each is a warning, its reason and its message.
fn news(old: &DrainStatus, new: &DrainStatus) -> Vec<(bool, String, String)> {
    let before = condition::find(&old.conditions, READY).map(|ready| &ready.reason);
    let phase = new.phase.as_deref();
    let ready =
        condition::find(&new.conditions, READY).filter(|it| Some(&it.reason) != before && phase != Some("Pending"));
    let ready = ready.map(|ready| (phase == Some("Failing"), ready.reason.clone(), ready.message.clone()));
    let gap = new.last_gap.clone().filter(|_| new.gaps > old.gaps).map(|gap| (true, "Gap".into(), gap));
    ready.into_iter().chain(gap).collect()
}

/// Keeps a reader for each pod of these process types, and for each that has a stored position.
async fn follow(drain: &Arc<Drain>, stored: &Positions, processes: &[String]) {
    let is_wanted = |process: &str| processes.is_empty() || processes.iter().any(|wanted| wanted == process);
    let (mut readers, mut origins, mut changes) = (JoinSet::new(), BTreeMap::new(), drain.changes.subscribe());
    for (uid, position) in stored.iter().filter(|(key, _)| !story::owns(key)) {
        if is_wanted(&position.origin.process) {
            origins.insert(uid.clone(), position.origin.clone());
            readers.spawn(story::follow_pod(drain, uid.clone(), position.clone(), stored));
        } else {
            drain.buffer.add(|batch| batch.positions.insert(uid.clone(), None));
        }
    }
    loop {
        let mut pods = drain.pods.all();
        pods.sort_by_key(|pod| pod.creation_timestamp());
        for pod in pods {
            let (uid, process) = (Arc::<str>::from(pod.uid().unwrap_or_default()), log_lines::process(&pod));
            let Some(process) = process.filter(|it| is_wanted(it) && !origins.contains_key(&uid)) else { continue };
            // An instance keeps its name while it lives.
            let mut names = (1..=origins.len() + 1).map(|number| format!("{process}.{number}"));
            let instance = names.find(|name| origins.values().all(|taken| taken.instance != *name)).unwrap_or_default();
            let origin = Arc::new(Origin { pod: pod.name_any(), process: process.into(), instance });
            origins.insert(uid.clone(), origin.clone());
            readers.spawn(story::follow_pod(drain, uid, Position { origin, ..Position::default() }, stored));
        }
        tokio::select! {
            Some(Ok(uid)) = readers.join_next() => drop(origins.remove(&uid)),
            _ = changes.changed() => {}
        }
    }
}
