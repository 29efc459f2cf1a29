//! Reads the caches into an [`Observed`].
#![expect(clippy::disallowed_methods, reason = "shell: a namespace's label is read again by the monotonic clock")]

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bko_base::dns;
use bko_delivery_core::api::{Cell, Mode, PackageDeployment, label};
use bko_delivery_core::package::Package;
use bko_delivery_core::reconcile::observed::{Live, Observed, labelled, uid};
use bko_delivery_core::reconcile::plan::Kind;
use bko_delivery_core::reconcile::pull::Pull;
use bko_delivery_core::reconcile::verdict::Verdict;
use bko_delivery_core::reconcile::{settings, validate};
use bko_delivery_core::rights::Access;
use bko_runtime::queue::Key;
use bko_runtime::requests::Error;
use bko_runtime::watches::{Cache, Metadata};
use bko_workload::job;
use k8s_openapi::api::core::v1::{Namespace, Pod, ServiceAccount};
use kube::core::ObjectMeta;
use tokio::time::Instant;

use super::{Controller, lock, owned_by};
use crate::stores;

/// A Role cannot allow to watch its namespace, so the label is read. Passes within this time share one read.
const LEVEL_LIFETIME: Duration = Duration::from_secs(10);

/// Whether each namespace enforces Pod Security `restricted`, and when that was read.
pub type Levels = Mutex<BTreeMap<String, (Instant, bool)>>;

/// The namespaces that the status names. Only there are objects believed to be the PackageDeployment's.
pub(crate) fn recorded_namespaces(object: &PackageDeployment) -> BTreeSet<String> {
    object.status.iter().flat_map(|status| status.namespace.iter().chain(&status.former_namespaces)).cloned().collect()
}

impl Controller {
    /// `None` while something is not known yet that will trigger a pass.
    pub(super) async fn observe(&self, key: &Key, object: Arc<PackageDeployment>) -> Result<Option<Observed>, Error> {
        let cell = validate::given(&object.spec.cell).and_then(|name| self.context.caches.cells.get("", name));
        let refusal =
            self.note(key, |notes| notes.refusal.clone()).filter(|noted| noted.0 == object.metadata.generation);
        let mut observed = Observed {
            target: validate::target(&object, cell.as_deref()),
            pull: Pull::Pending,
            stores: Ok(None),
            connectors: BTreeMap::new(),
            restricted: false,
            cell_pull_secrets: Vec::new(),
            live: Live::default(),
            refusal: refusal.map(|noted| noted.1),
            now: self.context.clock.now(),
            object,
        };
        if !self.observe_objects(key, cell.as_deref(), &mut observed) {
            return Ok(None);
        }
        let Ok(namespace) = observed.target.clone() else {
            self.pulls.forget(key);
            return Ok(Some(observed));
        };
        let Some(pull) = self.pulls.poll(key, &observed.object, &namespace) else { return Ok(None) };
        if let Pull::Done(pulled) = &pull {
            let named = pulled.package.migrations.iter().map(|migration| &migration.store);
            let connector = |name| Some(self.context.caches.stores.get(&namespace, name)?.spec.connector.clone());
            observed.connectors = named.filter_map(|name| Some((name.clone(), connector(name)?))).collect();
            self.observe_cell(key, &namespace, &pulled.package, &mut observed).await?;
        }
        let is_known = !matches!(&observed.stores, Err(problem) if problem.reason == stores::ACCESS_PENDING);
        Ok(is_known.then_some(Observed { pull, ..observed }))
    }

    /// Returns whether the rights in all namespaces concerned are known.
    fn observe_objects(&self, key: &Key, cell: Option<&Cell>, observed: &mut Observed) -> bool {
        let caches = &self.context.caches;
        let mut namespaces = recorded_namespaces(&observed.object);
        namespaces.extend(observed.target.clone());
        self.note(key, |notes| notes.reads.extend(namespaces.clone()));
        let is_own = |made: &ObjectMeta| labelled(made, label::OWNER) == Some(uid(&observed.object.metadata));
        for namespace in namespaces {
            let is_target = observed.target.as_ref() == Ok(&namespace);
            let by_cell = cell.filter(|_| is_target).map(|cell| caches.cell_access(cell));
            match by_cell.unwrap_or_else(|| caches.access(&namespace)) {
                Access::Pending => return false,
                Access::Denied(why) if is_target => {
                    observed.target = Err(Verdict::waiting("AccessDenied", why));
                }
                Access::Denied(_) => {}
                Access::Granted => {
                    let live = &mut observed.live;
                    self.gather(live, &namespace, &key.name, &is_own);
                    live.namesakes
                        .extend(metadata(&caches.config_maps, &namespace, &key.name).filter(|map| !is_own(map)));
                    live.cubes.extend(caches.cubes.indexed(&namespace, &key.name));
                    live.namespaces.push(namespace);
                }
            }
        }
        true
    }

    /// Adds the cached objects that were made for a PackageDeployment of this name.
    pub(super) fn gather(&self, live: &mut Live, namespace: &str, name: &str, wanted: &dyn Fn(&ObjectMeta) -> bool) {
        let caches = &self.context.caches;
        live.jobs.extend(caches.jobs.indexed(namespace, name).into_iter().filter(|it| wanted(&it.metadata)));
        live.cron_jobs.extend(caches.cron_jobs.get(namespace, name).filter(|it| wanted(&it.metadata)));
        live.deployments.extend(caches.deployments.get(namespace, name).filter(|it| wanted(&it.metadata)));
        live.pods.extend(caches.pods.indexed(namespace, name).into_iter().filter(|it| wanted(&it.metadata)));
        live.config_maps.extend(metadata(&caches.config_maps, namespace, name).filter(|it| wanted(it)));
        let steps = caches.steps(&|cache| cache.indexed(namespace, name));
        live.migrations.extend(steps.into_iter().filter(|it| wanted(&it.metadata)));
        live.secrets.extend(metadata(&caches.secrets, namespace, name).filter(|it| wanted(it)));
    }

    /// What the cell adds to a pod. A semantic package has none.
    async fn observe_cell(
        &self,
        key: &Key,
        namespace: &str,
        package: &Package,
        observed: &mut Observed,
    ) -> Result<(), Error> {
        if settings::mode(&observed.object.spec, &package.transform.spec) == Ok(Mode::Semantic) {
            return Ok(());
        }
        let context = &self.context;
        let found = stores::resolve(context, &key.namespace, namespace, package).await;
        let found = found.map_err(|error| Error::of("read the Secret of a store".into(), error))?;
        if !self.note(key, |notes| notes.reads.is_superset(&found.reads)) {
            // A change in those namespaces would not have woken this object so far.
            self.note(key, |notes| notes.reads.extend(found.reads));
            self.queue.add(key.clone());
        }
        let owner = uid(&observed.object.metadata);
        observed.stores = found.variables.map(|variables| variables.secret(&key.name, owner, &context.key));
        if let Some(cell) = context.config.cell_at(namespace).filter(|cell| !cell.pull_secrets.is_empty()) {
            let inherits = Box::pin(self.inherits_pull_secrets(namespace, package, observed)).await;
            if !inherits.inspect_err(|error| self.doubt(namespace, error))? {
                observed.cell_pull_secrets.clone_from(&cell.pull_secrets);
            }
        }
        observed.restricted = self.is_restricted(namespace).await.inspect_err(|error| self.doubt(namespace, error))?;
        Ok(())
    }

    /// Whether the pods rely on the pull secrets of their account. Kubernetes gives them those only if they name none.
    async fn inherits_pull_secrets(
        &self,
        namespace: &str,
        package: &Package,
        observed: &Observed,
    ) -> Result<bool, Error> {
        let process = settings::Settings::merge(&observed.object, package).ok().map(|merged| merged.process);
        let name = process.filter(|process| process.pull_secrets.is_empty()).and_then(|process| process.account);
        let Some(name) = name.filter(|name| dns::is_name(name)) else { return Ok(false) };
        let account = self.requests.of::<ServiceAccount>(Some(namespace)).get::<ServiceAccount>(&name).await?;
        if let Some(account) = account {
            return Ok(account.image_pull_secrets.is_some_and(|secrets| !secrets.is_empty()));
        }
        // The account may still come, with secrets. No pod can start until then, so a Deployment stays as it is.
        let mut pods = observed.live.deployments.iter().filter_map(|live| live.spec.as_ref()?.template.spec.as_ref());
        Ok(pods.all(|pod| pod.image_pull_secrets.as_ref().is_none_or(Vec::is_empty)))
    }

    async fn is_restricted(&self, namespace: &str) -> Result<bool, Error> {
        let known = lock(&self.levels).get(namespace).copied().filter(|(read, _)| read.elapsed() < LEVEL_LIFETIME);
        if let Some((_, restricted)) = known {
            return Ok(restricted);
        }
        let live = self.requests.of::<Namespace>(None).get_metadata(namespace).await?.unwrap_or_default();
        let restricted = labelled(&live, "pod-security.kubernetes.io/enforce") == Some("restricted");
        lock(&self.levels).insert(namespace.to_owned(), (Instant::now(), restricted));
        Ok(restricted)
    }

    /// Replaces the cached workloads by what the API server has now.
    pub(super) async fn look_again(&self, observed: &mut Observed) -> Result<(), Error> {
        let live = &mut observed.live;
        let mut ended = std::mem::take(&mut live.jobs);
        (live.cron_jobs, live.deployments, live.pods, live.config_maps) = Default::default();
        for namespace in live.namespaces.clone() {
            self.list(live, &namespace, &observed.object).await.inspect_err(|error| self.doubt(&namespace, error))?;
        }
        // An end stays true when its Job is gone.
        ended.retain(|old| job::end(old).is_some() && live.jobs.iter().all(|job| job.metadata.uid != old.metadata.uid));
        live.jobs.extend(ended);
        Ok(())
    }

    /// The order matters: a CronJob that is suspended adds no Job, and a Job that has ended has its last pod.
    async fn list(&self, live: &mut Live, namespace: &str, object: &PackageDeployment) -> Result<(), Error> {
        let owned = &owned_by(uid(&object.metadata));
        live.cron_jobs.extend(self.objects(Kind::CronJob, namespace).list(owned).await?);
        live.jobs.extend(self.objects(Kind::Job, namespace).list(owned).await?);
        live.deployments.extend(self.objects(Kind::Deployment, namespace).list(owned).await?);
        live.pods.extend(self.requests.of::<Pod>(Some(namespace)).list(owned).await?);
        live.config_maps.extend(self.objects(Kind::ConfigMap, namespace).list_metadata(owned).await?);
        // A copy that somebody has made under another name is not ours.
        live.cron_jobs.retain(|found| found.metadata.name == object.metadata.name);
        live.deployments.retain(|found| found.metadata.name == object.metadata.name);
        Ok(())
    }

    /// Has the rights in a namespace checked again after a 403.
    pub(super) fn doubt(&self, namespace: &str, error: &Error) {
        if error.code() == Some(403) {
            self.context.caches.recheck(namespace);
        }
    }
}

fn metadata(cache: &Cache<Metadata>, namespace: &str, name: &str) -> impl Iterator<Item = ObjectMeta> + use<> {
    cache.indexed(namespace, name).into_iter().map(|object| object.metadata.clone())
}
