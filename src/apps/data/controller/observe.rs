//! Reads the project of an add-on. IO: the API server, and the system's randomness.

use bko_apps_core::api::{API_VERSION, App, Release, label};
use bko_apps_core::bindings::AddonKind;
use bko_apps_core::preview;
use bko_apps_core::project::namespace;
use bko_apps_data_core::pass::State;
use bko_apps_data_core::postgres::upgrade;
use bko_apps_data_core::project::{KINDS, Project, released};
use bko_runtime::queue::Key;
use bko_runtime::requests::{Error, path};
use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::batch::v1::Job;
use k8s_openapi::api::core::v1::{Namespace, Pod};
use kube::core::ObjectMeta;
use serde::de::DeserializeOwned;
use serde_json::Value;

use crate::context::{Context, Stop};

pub(crate) async fn observe(context: &Context, kind: AddonKind, addon: &ObjectMeta) -> Result<Project, Stop> {
    let key = Key::of(addon);
    let space = context.requests.of::<Namespace>(None).get_metadata(&key.namespace).await?;
    let is_preview = space.as_ref().and_then(preview::parent).is_some();
    let Some(space) = space.filter(|space| space.deletion_timestamp.is_none()) else {
        return Ok(Project { is_leaving: true, is_preview, ..Project::default() });
    };
    let app = space.labels.as_ref().and_then(|labels| labels.get(label::APP));
    let Some(app) = app.filter(|app| namespace(app) == key.namespace) else {
        let cure = "run `bko-install app create NAME`, and create the add-on in the namespace app-NAME";
        let message = format!("the namespace \"{}\" is not a project: {cure}", key.namespace);
        return Err(Stop::Refused(State::failed("NoAccess", message)));
    };
    let reader = Reader { context, namespace: &key.namespace };
    match reader.project(kind, addon, app).await {
        Ok(project) => Ok(Project { new_password: password()?, is_preview, ..project }),
        Err(error) if error.code() == Some(403) => {
            let cure = format!("run `bko-install app create {app}`, which does not affect anything that is running");
            let message =
                format!("the controller is missing permissions in the namespace \"{}\": {cure}", key.namespace);
            Err(Stop::Refused(State::failed("NoAccess", message)))
        }
        Err(error) => Err(error.into()),
    }
}

#[expect(clippy::disallowed_methods, reason = "shell: a password is random")]
pub(crate) fn password() -> Result<String, Stop> {
    let mut bytes = [0; 24];
    getrandom::fill(&mut bytes).map_err(|error| Stop::Failed(format!("cannot generate a password: {error}")))?;
    Ok(hex::encode(bytes))
}

struct Reader<'a> {
    context: &'a Context,
    namespace: &'a str,
}

impl Reader<'_> {
    async fn list<T: DeserializeOwned>(&self, api_version: &str, rest: &str) -> Result<Vec<T>, Error> {
        self.context.requests.get(&path(api_version, self.namespace, rest)).await?.items()
    }

    async fn project(&self, kind: AddonKind, addon: &ObjectMeta, app: &str) -> Result<Project, Error> {
        let (requests, name) = (&self.context.requests, addon.name.as_deref().unwrap_or_default());
        // The Role of a project that is older than add-ons refuses this, before anything is half made.
        requests.of::<StatefulSet>(Some(self.namespace)).get_metadata(&kind.server(name)).await?;
        let app = requests.of::<App>(Some(self.namespace)).get::<App>(app).await?;
        let mut project = Project {
            app: app.filter(|app| app.metadata.deletion_timestamp.is_none()),
            secrets: self.list("v1", "secrets").await?,
            ..Project::default()
        };
        if kind.has_server() {
            self.server(kind, name, &mut project).await?;
        }
        if kind == AddonKind::Postgres {
            self.upgrade_jobs(addon, &mut project).await?;
        }
        if let (Some(app), Some(_)) = (&project.app, &addon.deletion_timestamp) {
            let releases: Vec<Release> = self.list(API_VERSION, "releases").await?;
            project.released = released(app, &releases);
        }
        Ok(project)
    }

    /// Adds the Jobs of a database's upgrade and then their pods, while it has a request.
    async fn upgrade_jobs(&self, database: &ObjectMeta, project: &mut Project) -> Result<(), Error> {
        if upgrade::Request::of(database).is_none() {
            return Ok(());
        }
        let query = format!("labelSelector={}%3D{}", upgrade::JOB_LABEL, database.name.as_deref().unwrap_or_default());
        let jobs: Vec<Job> = self.list("batch/v1", &format!("jobs?{query}")).await?;
        let pods: Vec<Pod> = self.list("v1", &format!("pods?{query}")).await?;
        project.objects.extend(jobs.iter().map(bko_base::json::to_value));
        project.objects.extend(pods.iter().map(bko_base::json::to_value));
        Ok(())
    }

    /// What a bucket has no need of.
    async fn server(&self, kind: AddonKind, name: &str, project: &mut Project) -> Result<(), Error> {
        for (api_version, kind, plural) in KINDS {
            let objects = match self.list::<Value>(api_version, plural).await {
                Err(error) if kind == "Cluster" && error.code() == Some(404) => continue,
                other => other?,
            };
            project.has_cnpg |= kind == "Cluster";
            for mut object in objects {
                (object["apiVersion"], object["kind"]) = (api_version.into(), kind.into());
                project.objects.push(object);
            }
        }
        // After the quotas, so that a pod which they count is seen.
        project.pods = self.list("v1", &format!("pods?labelSelector={}%3D{name}", kind.label())).await?;
        if !project.has_ready_pod() {
            project.warnings = self.list("v1", "events?fieldSelector=type%3DWarning").await?;
        }
        Ok(())
    }
}
