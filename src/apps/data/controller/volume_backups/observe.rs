//! Reads what the backups of one volume, key-value store or bucket depend on. IO: the API server.

use bko_apps_core::api::{API_VERSION, App, label};
use bko_apps_core::backup_source::BackupSource;
use bko_apps_core::data_kind::DataKind;
use bko_apps_core::{preview, project};
use bko_apps_data_core::backups::restic::{self, LastUser, Observed, Side, Site};
use bko_apps_data_core::job_failure::Failure;
use bko_apps_data_core::names::{BACKUP_NAMESPACE, DUMP_OF};
use bko_apps_data_core::restic::Kind;
use bko_runtime::queue::Key;
use bko_runtime::requests::{Error, path};
use k8s_openapi::api::batch::v1::Job;
use k8s_openapi::api::core::v1::{Namespace, Pod};
use k8s_openapi::api::networking::v1::NetworkPolicy;
use kube::core::ObjectMeta;
use serde::de::DeserializeOwned;
use serde_json::Value;

use crate::backups::{existing_secrets, is_refusal, job_pods};
use crate::context::Context;

const SNAPSHOTS: &str = "snapshot.storage.k8s.io/v1";

/// Reads the objects around one backup source.
pub(super) struct Reader<'a> {
    context: &'a Context,
    namespace: &'a str,
    /// The label selector of the source's Jobs, and of their pods, policies and snapshots.
    selector: String,
}

/// The message for a status when a request in the namespace of backups is refused.
pub(super) fn refusal(error: &Error) -> String {
    Failure::refused(&error.to_string()).to_string()
}

fn names<'a>(all: impl Iterator<Item = &'a ObjectMeta>) -> Vec<String> {
    all.filter_map(|metadata| metadata.name.clone()).collect()
}

impl<'a> Reader<'a> {
    pub(super) fn new(context: &'a Context, kind: Kind, key: &'a Key) -> Self {
        let selector = format!("{}={}", label::DATA, restic::tag(kind, &key.namespace, &key.name));
        Self { context, namespace: &key.namespace, selector }
    }

    async fn list<T: DeserializeOwned>(&self, api_version: &str, rest: &str) -> Result<Vec<T>, Error> {
        self.context.requests.get(&path(api_version, self.namespace, rest)).await?.items()
    }

    /// Reads one object by listing it, because the controller may list volumes and claims, but not get them.
    pub(super) async fn named<T: DeserializeOwned>(
        &self,
        api_version: &str,
        plural: &str,
        name: &str,
    ) -> Result<Option<T>, Error> {
        Ok(self.list(api_version, &format!("{plural}?fieldSelector=metadata.name%3D{name}")).await?.pop())
    }

    /// Whether the project is a preview. `None` if the namespace is no project, or is being deleted.
    pub(super) async fn is_preview(&self) -> Result<Option<bool>, Error> {
        let space = self.context.requests.of::<Namespace>(None).get_metadata(self.namespace).await?;
        let is_project = |space: &ObjectMeta| {
            let app = space.labels.as_ref().and_then(|labels| labels.get(label::APP));
            space.deletion_timestamp.is_none() && app.is_some_and(|app| project::namespace(app) == self.namespace)
        };
        Ok(space.filter(is_project).map(|space| preview::parent(&space).is_some()))
    }

    /// The source's Jobs in the namespace of backups.
    pub(super) async fn trusted_jobs(&self) -> Result<Vec<Job>, Error> {
        self.context.requests.of::<Job>(Some(BACKUP_NAMESPACE)).list(&self.selector).await
    }

    /// Reads what every plan needs.
    pub(super) async fn observe(&self, source: &BackupSource) -> Result<Observed, Error> {
        let (requests, project) = (&self.context.requests, Some(self.namespace));
        let mut observed = Observed { secrets: self.list("v1", "secrets").await?, ..Observed::default() };
        if source.kind == DataKind::Volume {
            let app = self.namespace.strip_prefix("app-").unwrap_or(self.namespace);
            observed.app = requests.of::<App>(project).get::<App>(app).await?;
        }
        if let Some(claim) = source.claim() {
            observed.claim = self.named("v1", "persistentvolumeclaims", &claim).await?;
        }
        observed.project.jobs = requests.of::<Job>(project).list(&self.selector).await?;
        observed.project.pods = requests.of::<Pod>(project).list(&self.selector).await?;
        observed.project.secrets = names(observed.secrets.iter().map(|secret| &secret.metadata));
        if !observed.project.jobs.is_empty() {
            let policies: Vec<NetworkPolicy> = requests.of::<NetworkPolicy>(project).list(&self.selector).await?;
            observed.project.policies = names(policies.iter().map(|policy| &policy.metadata));
        }
        if !self.context.settings.config.backup.url.is_empty() {
            match self.trusted().await {
                Err(error) if is_refusal(&error) => observed.refusal = Some(refusal(&error)),
                other => (observed.trusted, observed.turns) = other?,
            }
        }
        Ok(observed)
    }

    /// Reads the namespace of backups. Returns the source's objects there, and the Jobs of all projects.
    async fn trusted(&self) -> Result<(Side, Vec<Job>), Error> {
        let (requests, namespace) = (&self.context.requests, Some(BACKUP_NAMESPACE));
        // Before the pods, so that a Job that has ended is not seen with a pod that has not.
        let all: Vec<Job> = requests.of::<Job>(namespace).list(DUMP_OF).await?;
        let is_own = |job: &&Job| {
            job.metadata.labels.iter().flatten().any(|(name, value)| format!("{name}={value}") == self.selector)
        };
        let jobs = Vec::from_iter(all.iter().filter(is_own).cloned());
        let (pods, own) = (job_pods(self.context).await?, names(jobs.iter().map(|job| &job.metadata)));
        let secrets = existing_secrets(self.context, own).await?;
        Ok((Side { jobs, pods, secrets, policies: Vec::new() }, all))
    }

    /// Reads what a plan needs only to start a pod in the project.
    pub(super) async fn site(&self) -> Result<Site, Error> {
        let mut site = Site {
            releases: self.list(API_VERSION, "releases").await?,
            pods: self.list("v1", "pods").await?,
            quotas: self.list("v1", "resourcequotas").await?,
            limit_ranges: self.list("v1", "limitranges").await?,
            warnings: self.list("v1", "events?fieldSelector=type%3DWarning").await?,
            ..Site::default()
        };
        if site.releases.is_empty() {
            let namespace = self.context.requests.of::<Namespace>(None).get_metadata(self.namespace).await?;
            site.last_user = namespace.as_ref().and_then(LastUser::of_namespace);
        }
        match self.snapshots().await {
            // Most clusters do not serve these kinds.
            Err(error) if is_refusal(&error) => {}
            other => (site.snapshot_classes, site.snapshots) = other?,
        }
        Ok(site)
    }

    async fn snapshots(&self) -> Result<(Vec<Value>, Vec<Value>), Error> {
        let classes = self.context.requests.get(&format!("/apis/{SNAPSHOTS}/volumesnapshotclasses")).await?.items()?;
        let own = format!("volumesnapshots?labelSelector={}", self.selector.replace('=', "%3D"));
        Ok((classes, self.list(SNAPSHOTS, &own).await?))
    }
}
