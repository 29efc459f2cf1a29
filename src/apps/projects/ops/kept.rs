//! Kept projects: namespaces whose App is gone. What they hold, and what the next app of their name gets. Shell.
//!
//! A `caller` is that of the console. There is none for a kubeconfig, whose rights only the API server judges.

mod contents;
mod parts;
mod record;

use std::time::Duration;

use bko_api::{Caller, Reason, Right};
use bko_apps_core::api::annotation::EARLIER_BINDINGS;
use bko_apps_core::api::{App, label};
use bko_apps_core::config::Config;
use bko_apps_core::grants::HAD_APP;
pub(crate) use bko_apps_core::grants::{CREATED_AT, original_creation};
use bko_apps_core::switches::earlier_bindings;
use bko_apps_core::{preview, project};
use bko_apps_data_core::backups::restic::LastUser;
use k8s_openapi::api::core::v1::Namespace;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use k8s_openapi::jiff::{SignedDuration, Timestamp};
use kube::api::ListParams;
use kube::{Api, Client, ResourceExt as _};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::json;

use self::parts::Found;
pub(crate) use self::parts::{ORPHANED_BACKUPS, ProjectPart, Remains};
use self::record::{DESTROYED, Protection, Record};
use super::inspect;
use super::lifecycle::{self, patch_namespace};
use crate::ops::context::{Context, Failure, Outcome, ask, because, refused, timestamp};

/// An App's time of creation has whole seconds, and the project's audit trail begins there. After this pause, every
/// entry of the app before it is earlier.
const CREATION_PAUSE: Duration = Duration::from_secs(1);

/// `create` makes the namespace before the App. For this long, a namespace that has had no App may still get its first.
const CREATION_TIMEOUT: SignedDuration = SignedDuration::from_mins(10);

/// A project whose app is destroyed, and whose data is kept.
#[derive(Debug, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub(crate) struct KeptProject {
    /// Its name.
    pub name: String,
    /// The namespace with its data.
    pub namespace: String,
    /// When its app was destroyed. That is unknown if kubectl or an earlier release deleted the App.
    pub destroyed_at: Option<Time>,
    /// Who did that, if it is known.
    pub destroyed_by: Option<String>,
    /// Whether the caller may make an app of this name.
    pub may_create: bool,
    /// Whether the caller must set `inherit` for that.
    pub needs_inherit: bool,
    /// Whether the caller may delete the data.
    pub may_delete: bool,
    /// What it holds. A list of projects leaves that out.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub remains: Option<Remains>,
}

impl KeptProject {
    /// None if the namespace is no project's, is being deleted, is a preview's, or is not for the caller to see.
    fn of(namespace: &Namespace, caller: Option<&Caller>) -> Option<Self> {
        let name = namespace.labels().get(label::APP).filter(|_| preview::parent(&namespace.metadata).is_none())?;
        if namespace.name_any() != project::namespace(name) || namespace.metadata.deletion_timestamp.is_some() {
            return None;
        }
        let record = Record::of(namespace);
        let may = |right, project| caller.is_none_or(|caller| caller.may(right, project));
        let both = record.as_ref().zip(caller);
        let may_delete =
            may(Right::Manage, Some(name)) || both.is_some_and(|(record, caller)| record.lets_delete(caller, name));
        (may_delete || may(Right::View, Some(name))).then(|| Self {
            name: name.clone(),
            namespace: namespace.name_any(),
            destroyed_at: record.as_ref().map(|record| record.at.clone()),
            destroyed_by: record.as_ref().and_then(|record| record.actor.clone()),
            may_create: may(Right::ManagePlatform, None),
            needs_inherit: caller.is_some() && !both.is_some_and(|(record, caller)| record.is_by(caller)),
            may_delete,
            remains: None,
        })
    }
}

/// The kept projects among these namespaces, by name. `has_app` takes a namespace and a name.
pub(crate) fn among<'a>(
    namespaces: impl IntoIterator<Item = &'a Namespace>,
    has_app: impl Fn(&str, &str) -> bool,
    caller: Option<&Caller>,
) -> Vec<KeptProject> {
    let now = timestamp();
    let settled = namespaces.into_iter().filter(|namespace| !is_being_created(namespace, now));
    let projects = settled.filter_map(|namespace| KeptProject::of(namespace, caller));
    let mut kept = Vec::from_iter(projects.filter(|project| !has_app(&project.namespace, &project.name)));
    kept.sort_by(|one, other| one.name.cmp(&other.name));
    kept
}

/// Whether a namespace may be waiting for its App.
fn is_being_created(namespace: &Namespace, now: Timestamp) -> bool {
    let created = namespace.metadata.creation_timestamp.as_ref();
    !has_had_app(namespace) && created.is_some_and(|created| now.duration_since(created.0) < CREATION_TIMEOUT)
}

/// All kept projects of the cluster.
pub(crate) async fn list(client: Client) -> Outcome<Vec<KeptProject>> {
    let (all, params) = (Api::<Namespace>::all(client.clone()), ListParams::default().labels(label::APP));
    let (namespaces, apps) = (ask("list namespaces", all.list(&params)).await?, inspect::apps(client).await?);
    let has_app = |namespace: &str, name: &str| {
        apps.iter().any(|app| app.metadata.namespace.as_deref() == Some(namespace) && app.name_any() == name)
    };
    Ok(among(&namespaces.items, has_app, None))
}

/// The project's namespace, if it is there without an App.
async fn without_app(ctx: &Context) -> Outcome<Option<Namespace>> {
    let found = lifecycle::namespace(ctx).await?.filter(|found| found.metadata.deletion_timestamp.is_none());
    Ok(if found.is_some() && ctx.get::<App>(&ctx.name).await?.is_none() { found } else { None })
}

/// The project without its `remains`, if it is kept and the caller may see it.
pub(crate) async fn find(ctx: &Context, caller: Option<&Caller>) -> Outcome<Option<KeptProject>> {
    Ok(without_app(ctx).await?.and_then(|namespace| KeptProject::of(&namespace, caller)))
}

pub(crate) fn not_kept(name: &str) -> Failure {
    because(Reason::NotFound, format!("kept project \"{name}\" does not exist")).hint("see `bko-install app list`")
}

/// What would outlive the app if it were destroyed, or what has outlived it. That is the same for every caller.
pub(crate) async fn remains(ctx: &Context, _caller: Option<&Caller>) -> Outcome<Remains> {
    let namespace = lifecycle::existing_namespace(ctx).await?;
    let Some(app) = ctx.get::<App>(&ctx.name).await? else {
        return Ok(Estate::read(ctx, namespace, &ctx.config().await?).await?.found.remains().with_destruction());
    };
    let protection = Protection::of(&app, ctx.config().await.ok().as_ref());
    let (found, (access, exposure)) = (contents::find(ctx, &namespace).await?, protection.words());
    let domains = app.spec.domains;
    Ok(Found { has_app: true, has_id: true, access, exposure, domains, ..found }.remains().with_destruction())
}

/// Whether `create` or `destroy` has noted an App there.
pub(crate) fn has_had_app(namespace: &Namespace) -> bool {
    [DESTROYED, HAD_APP].iter().any(|key| namespace.annotations().contains_key(*key))
}

/// What an earlier app has left to the next one of its name.
pub(crate) struct Estate {
    namespace: Namespace,
    record: Option<Record>,
    protection: Protection,
    found: Found,
}

impl Estate {
    /// None if the App exists, or if the name has never had one.
    pub(crate) async fn find(ctx: &Context, config: &Config) -> Outcome<Option<Self>> {
        let Some(namespace) = without_app(ctx).await? else { return Ok(None) };
        let had_app = has_had_app(&namespace);
        Ok(Some(Self::read(ctx, namespace, config).await?).filter(|estate| had_app || estate.found.shows_use()))
    }

    async fn read(ctx: &Context, namespace: Namespace, config: &Config) -> Outcome<Self> {
        let (record, found) = (Record::of(&namespace), contents::find(ctx, &namespace).await?);
        let protection = Protection::after(record.as_ref(), config);
        let (access, exposure) = protection.words();
        Ok(Self { namespace, record, protection, found: Found { access, exposure, ..found } })
    }

    /// Removes what should have ended with the earlier app, and makes the new one as closed as that was.
    pub(crate) async fn hand_over(self, ctx: &Context, app: &mut App) -> Outcome<Remains> {
        contents::end(ctx, &self.namespace).await?;
        self.protection.give_to(app);
        if let Some(record) = self.record.filter(|record| !record.bindings.is_empty()) {
            app.annotations_mut().insert(EARLIER_BINDINGS.into(), json!(record.bindings).to_string());
        }
        tokio::time::sleep(CREATION_PAUSE).await;
        Ok(self.found.remains())
    }
}

/// Refuses a caller who would inherit what somebody else has left.
pub(crate) async fn require_own(ctx: &Context, caller: &Caller) -> Outcome {
    let Some(Estate { record, found, .. }) = Estate::find(ctx, &ctx.config().await?).await? else { return Ok(()) };
    if record.as_ref().is_some_and(|record| record.is_by(caller)) {
        return Ok(());
    }
    let by = record.and_then(|record| record.actor).map(|actor| format!(", destroyed by {actor},")).unwrap_or_default();
    let (name, parts) = (&ctx.name, Vec::from_iter(found.remains().stays.iter().map(ToString::to_string)).join("; "));
    Err(refused(format!("an earlier app \"{name}\"{by} left data that a new app would inherit: {parts}")).hint(
        format!(
            "to inherit that data, pass --inherit, or `inherit` in the API; to start empty, choose another name, or \
             run `bko-install app destroy -a {name} --delete-data` first"
        ),
    ))
}

/// Notes that the namespace has an App. The record of the one before must not speak for this one.
pub(crate) async fn note_creation(ctx: &Context) -> Outcome {
    let annotations = lifecycle::namespace(ctx).await?.and_then(|found| found.metadata.annotations).unwrap_or_default();
    if annotations.contains_key(HAD_APP) && !annotations.contains_key(DESTROYED) {
        return Ok(());
    }
    patch_namespace(ctx, json!({"annotations": {HAD_APP: "true", DESTROYED: null}})).await
}

/// Records who owns the files in the volumes, before the releases are deleted with this App. An app without a release
/// leaves the record of its predecessor.
pub(crate) async fn note_user(ctx: &Context, app: &App) -> Outcome {
    let Some(status) = &app.status else { return Ok(()) };
    let number = status.target_release.or(status.live_release).or(status.latest_release);
    let Some(release) = ctx.release(number).await? else { return Ok(()) };
    let user = LastUser::of_release(&release.spec).map(|user| json!(user).to_string());
    patch_namespace(ctx, json!({"annotations": {LastUser::ANNOTATION: user}})).await
}

/// Follows the deletion of this App. A failure is only reported: `create` closes a project that has no record, and
/// removes what is left.
pub(crate) async fn note_destruction(ctx: &Context, app: &App, caller: Option<&Caller>) {
    let Protection { access, exposure, .. } = Protection::of(app, ctx.config().await.ok().as_ref());
    let record = Record {
        at: Time(timestamp()),
        actor: ctx.acting_as_caller().await.actor,
        identity: caller.map(|caller| record::identity(caller).into()),
        by_member: caller.is_some_and(|caller| !caller.grants.iter().any(|grant| grant.gives(Right::Manage, None))),
        access,
        exposure,
        bindings: if app.spec.bindings.is_empty() { earlier_bindings(app) } else { app.spec.bindings.clone() },
    };
    let noted = patch_namespace(ctx, json!({"annotations": {DESTROYED: json!(record).to_string()}})).await;
    ctx.warn_of_rest(
        noted,
        "the app's access setting could not be saved, so the next app with this name starts with restricted access",
    );
    let ended = match lifecycle::namespace(ctx).await {
        Ok(Some(namespace)) => contents::end(ctx, &namespace).await,
        other => other.map(drop),
    };
    ctx.warn_of_rest(
        ended,
        "the app's log drains or its permission to run as root may remain until `app create` removes them",
    );
}

/// When the app of this name was made, if there is one.
pub(crate) async fn created_at(ctx: &Context) -> Outcome<Option<Timestamp>> {
    Ok(ctx.get::<App>(&ctx.name).await?.as_ref().and_then(first_created))
}

/// When an App was created, not counting restores.
pub(crate) fn first_created(app: &App) -> Option<Timestamp> {
    original_creation(&app.metadata).map(|time| time.0)
}

/// When `app destroy` deleted the App of this namespace.
pub(crate) fn destroyed_at(namespace: &Namespace) -> Option<Timestamp> {
    Record::of(namespace).map(|record| record.at.0)
}

/// The UID of `kube-system`, which lasts as long as its cluster.
pub(crate) async fn cluster_id(client: Client) -> Outcome<String> {
    let namespaces = Api::<Namespace>::all(client);
    Ok(ask("read namespace kube-system", namespaces.get("kube-system")).await?.uid().unwrap_or_default())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_namespace_that_is_about_to_get_its_app_is_not_listed() {
        let listed = |minutes: i64, annotations: serde_json::Value| {
            let created = Time(timestamp() - SignedDuration::from_mins(minutes));
            let metadata = json!({
                "name": "app-shop", "labels": {label::APP: "shop"}, "annotations": annotations, "creationTimestamp": created,
            });
            let namespace: Namespace = bko_base::json::from_value(&json!({"metadata": metadata})).unwrap();
            among([&namespace], |_, _| false, None).len()
        };
        assert_eq!([listed(0, json!({})), listed(0, json!({HAD_APP: "true"})), listed(11, json!({}))], [0, 1, 1]);
    }
}
