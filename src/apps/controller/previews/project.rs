//! Makes, deploys and removes the project of one preview. IO: the API server, and the forge's archives.

use std::sync::LazyLock;
use std::time::Duration;

use bko_apps_core::api::{API_VERSION, App, Build, Commit, MANAGER, Postgres};
use bko_apps_core::connection::Repository;
use bko_apps_core::preview::{Observed, Preview, Terms, Variables, data};
use bko_apps_core::reconcile::{Settings, Unavailable, Write};
use bko_apps_core::{kinds, project, validate};
use bko_base::object::Live;
use bko_runtime::requests::{Error, path};
use bko_runtime::writer::{Failure, Writer};
use k8s_openapi::api::core::v1::{Namespace, ResourceQuota, Secret};
use kube::api::{DynamicObject, Patch, PatchParams};
use kube::core::{ApiResource, GroupVersionKind, ObjectMeta};
use kube::{Api, ResourceExt as _};
use serde_json::Value;

use crate::context::Context;

/// How often, and at which interval, a write is sent that a new RoleBinding does not allow yet.
const ATTEMPTS: usize = 10;
const ATTEMPT_INTERVAL: Duration = Duration::from_millis(200);

static KINDS: LazyLock<Vec<ApiResource>> =
    LazyLock::new(|| kinds::WRITTEN.iter().cloned().chain([ApiResource::erase::<ResourceQuota>(&())]).collect());

/// Why a preview was not deployed.
pub(super) enum Stop {
    /// The next pass will do.
    Again(Error),
    /// People must learn of it.
    Blocked(Unavailable),
}

impl From<Error> for Stop {
    fn from(error: Error) -> Self {
        match Failure::from(&error) {
            Failure::Invalid(_) | Failure::Denied(_) => Self::Blocked(Unavailable::Away(error.to_string())),
            _ => Self::Again(error),
        }
    }
}

async fn send(context: &Context, write: &Write) -> Result<(), Error> {
    let (writer, mut attempts) = (Writer::new(&context.requests, &KINDS), 1);
    loop {
        match writer.send(write).await {
            Err(error) if error.code() == Some(403) && attempts < ATTEMPTS => attempts += 1,
            Err(error) => return Err(error),
            Ok(_) => break,
        }
        tokio::time::sleep(ATTEMPT_INTERVAL).await;
    }
    context.metrics.write(write.verb(), write.kind());
    Ok(())
}

/// Deletes a namespace. Add-ons of a preview take their data along, also that which lies elsewhere.
pub(super) async fn remove(context: &Context, namespace: &ObjectMeta, apps: &[App]) -> Result<(), Error> {
    let any_version = ObjectMeta { resource_version: None, ..namespace.clone() };
    context.requests.of::<Namespace>(None).delete(&any_version).await?;
    context.metrics.write("delete", "Namespace");
    tracing::info!(object.name = namespace.name, "removed the namespace of a preview");
    // Kubernetes would get to it seconds later, and perhaps to the controller's Role first.
    if let Some(app) = apps.iter().find(|app| app.metadata.namespace == namespace.name) {
        send(context, &Write::delete(app).in_any_version()).await?;
    }
    Ok(())
}

/// Writes the previews of one parent.
pub(super) struct Maker<'a> {
    pub(super) context: &'a Context,
    pub(super) settings: &'a Settings,
    pub(super) observed: &'a Observed,
    pub(super) parent: &'a App,
    /// The parent's.
    pub(super) secrets: &'a [Secret],
}

impl Maker<'_> {
    fn variables<'b>(&'b self, preview: &'b Preview) -> Variables<'b> {
        Variables::of(self.parent, self.secrets, &preview.name, preview.from_fork, &self.settings.key)
    }

    /// Whether a preview has yet to be given this commit.
    pub(super) fn lacks(&self, preview: &Preview, commit: &str) -> bool {
        self.observed.app(&preview.name).and_then(Terms::of).is_none_or(|terms| terms.commit != commit)
    }

    /// Gives a preview that exists what its parent asks for now, and returns whether that has changed its App. It needs
    /// no forge, so nothing holds back a stricter access.
    pub(super) async fn adjust(&self, preview: &Preview) -> Result<bool, Error> {
        let Some(app) = self.observed.app(&preview.name) else { return Ok(false) };
        let (old, variables) = (Terms::of(app).unwrap_or_default(), self.variables(preview));
        let terms = preview.terms(old.commit.clone(), variables.hash());
        if terms == old {
            return Ok(false);
        }
        if terms.variables != old.variables {
            self.give(preview, &variables).await?;
        }
        let mut app = app.clone();
        terms.write(&mut app);
        send(self.context, &Write::update(&app)).await.map(|()| true)
    }

    async fn give(&self, preview: &Preview, variables: &Variables<'_>) -> Result<(), Error> {
        let secrets = self.context.requests.of::<Secret>(Some(&project::namespace(&preview.name)));
        let (all, name) = (secrets.list::<Secret>("").await?, project::config_secret(&preview.name));
        let live = all.iter().find(|secret| secret.name_any() == name);
        let Some(secret) = variables.given_to(live) else { return Ok(()) };
        send(self.context, &if live.is_some() { Write::update(&secret) } else { Write::create(&secret) }).await
    }

    /// Gives a preview a commit, and first its project if it has none.
    pub(super) async fn deploy(&self, preview: &Preview, repository: &Repository, commit: String) -> Result<(), Stop> {
        let (live, variables) = (self.observed.app(&preview.name), self.variables(preview));
        let mut app = match live {
            Some(app) => app.clone(),
            None => {
                let namespace = self.furnish(preview).await?;
                self.give(preview, &variables).await?;
                preview.app(self.parent, &namespace)
            }
        };
        let id = project::id(&app);
        let sha256 = self.context.environment.store_commit(repository, &commit, &id).await.map_err(Stop::Blocked)?;
        // An archive has neither subject nor author, and a preview can do without them.
        let described = self.context.environment.describe_commit(repository, &commit).await.ok();
        let builds = self.context.requests.of::<Build>(self.parent.metadata.namespace.as_deref());
        let builds = builds.list::<Build>("").await?;
        // Its status may have changed during the download. Other terms are those of a later pass.
        if live.is_some() {
            let apps = self.context.requests.of::<App>(app.metadata.namespace.as_deref());
            let now = apps.get::<App>(&preview.name).await?;
            let is_unchanged = |now: &App| now.uid() == app.uid() && Terms::of(now) == Terms::of(&app);
            app = now.filter(is_unchanged).ok_or(Error::Overtaken)?;
        }
        tracing::info!(app = preview.name, commit, "deploying a preview");
        Preview::follow_builds(&mut app, &builds);
        Commit::write(described.as_ref(), &mut app.metadata);
        preview.deploy(&mut app, &preview.terms(commit, variables.hash()), sha256, self.context.server.clock.now());
        match send(self.context, &if live.is_some() { Write::update(&app) } else { Write::create(&app) }).await {
            Err(Error::Exists) => {
                let cure = format!("run `bko-install app destroy -a {}`", preview.name);
                Err(Stop::Blocked(Unavailable::Missing(format!(
                    "the preview's project contains an App that is not a preview: {cure}"
                ))))
            }
            other => Ok(other?),
        }
    }

    /// Makes all that comes before the App and is missing. Returns the namespace.
    async fn furnish(&self, preview: &Preview) -> Result<ObjectMeta, Error> {
        let (requests, home) = (&self.context.requests, self.parent.namespace().unwrap_or_default());
        let (namespaces, mut addons) = (requests.of::<Namespace>(None), Vec::new());
        for binding in &self.parent.spec.bindings {
            let Some(kind) = binding.addon_kind() else { continue };
            addons.extend(requests.at(path(API_VERSION, &home, kind.plural())).get::<Value>(&binding.name).await?);
        }
        let home = namespaces.get_metadata(&home).await?.ok_or(Error::Overtaken)?;
        let mut namespace = self.observed.namespace(&preview.name).cloned();
        let mut objects = preview.objects(self.parent, &home, &addons, &self.settings.config);
        self.ask_for_data(preview, &mut objects).await?;
        for object in objects {
            match Live(&object).kind().unwrap_or_default() {
                "Namespace" if namespace.is_some() => {}
                // If somebody else has made it meanwhile, this fails, and nothing is put into it.
                "Namespace" => {
                    namespace = Some(namespaces.create(&object).await?.metadata()?);
                    self.context.metrics.write("create", "Namespace");
                }
                kind @ ("Role" | "RoleBinding") => self.apply(kind, &object).await?,
                _ => match send(self.context, &Write::Create(object.clone())).await {
                    Err(Error::Exists) => {}
                    other => other?,
                },
            }
        }
        namespace.ok_or(Error::Overtaken)
    }

    /// Lets those of its databases begin as a copy for which there is a consent. Their own passes check that again.
    async fn ask_for_data(&self, preview: &Preview, objects: &mut [Value]) -> Result<(), Error> {
        let Some(source) = data::source(self.parent).filter(|app| validate::name(app).is_ok()) else { return Ok(()) };
        let (requests, name) = (&self.context.requests, project::namespace(source));
        let namespace = requests.of::<Namespace>(None).get_metadata(&name).await?.unwrap_or_default();
        for consent in data::given_to(self.parent, &namespace) {
            let found = requests.of::<Postgres>(Some(&name)).get::<Postgres>(&consent.database).await?;
            let model = found.unwrap_or_else(|| Postgres::new(&consent.database, Default::default()));
            preview.copy(objects, &consent.into, (source, &model), &self.settings.config);
        }
        Ok(())
    }

    /// A right that names its Roles allows no POST, which has no name in its path.
    async fn apply(&self, kind: &str, object: &Value) -> Result<(), Error> {
        let [namespace, name] = [Live(object).namespace(), Live(object).name()].map(Option::unwrap_or_default);
        let resource = ApiResource::from_gvk(&GroupVersionKind::gvk("rbac.authorization.k8s.io", "v1", kind));
        let api = Api::<DynamicObject>::namespaced_with(self.context.server.client.clone(), namespace, &resource);
        let applied = api.patch(name, &PatchParams::apply(MANAGER).force(), &Patch::Apply(object)).await;
        applied.map_err(|error| Error::of(format!("apply {kind} {namespace}/{name}"), error))?;
        self.context.metrics.write("create", kind);
        Ok(())
    }
}
