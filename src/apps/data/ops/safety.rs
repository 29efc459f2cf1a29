//! Whether all data is safe: reads what holds data, and what the installation backs up. Shell.

mod verdict;

use std::sync::Arc;

use bko_apps_core::api::{App, label};
use bko_apps_core::backup_source::BackupSource;
use bko_apps_core::config::{Config, Place};
use bko_apps_core::data_kind::DataKind;
use bko_apps_core::{preview, project};
use bko_apps_data_core::location::DRILL;
use bko_backup_cluster::{Coverage, Status};
use bko_base::json;
use bko_workload::fields::MetadataExt as _;
use futures::future::try_join_all;
use jiff::Timestamp;
use kube::api::{ApiResource, DynamicObject, ListParams};
use kube::{Api, Client, ResourceExt as _};
use schemars::JsonSchema;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

pub(crate) use self::verdict::{ARCHIVE, Judge, Piece, State, lack};
use crate::ops::context::{Context, Outcome, SILENCE_TIMEOUT, ask, settings, unless, unless_unknown};

/// Each piece of data, and how it is backed up.
#[derive(Debug, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[schemars(rename = "DataSafety")]
pub(crate) struct Safety {
    /// Whether each piece is `Proved` or `Excluded`.
    pub(crate) is_safe: bool,
    /// The cluster's archive, and then the data of each project. Caches and previews are not listed.
    pub(crate) data: Vec<Piece>,
    /// Why a new database would not be backed up.
    pub(crate) databases_warning: Option<String>,
    /// Why a new volume, bucket or persistent key-value store would not.
    pub(crate) volumes_warning: Option<String>,
    /// Why the backups would not survive the loss of the server.
    pub(crate) location_warning: Option<String>,
}

/// The installation's settings, and the status of the cluster's archive. A developer's kubeconfig can read neither.
#[derive(Default)]
pub(crate) struct Installation {
    pub(crate) config: Option<Config>,
    pub(crate) archive: Option<Status>,
}

impl Installation {
    pub(crate) async fn read(client: &Client) -> Self {
        let Ok(config) = settings(client.clone()).await else { return Self::default() };
        let place = &config.backup;
        let archive = if place.url.is_empty() {
            Some(Status::default())
        } else {
            let read = bko_backup_cluster::status(client, &place.archive_namespace);
            tokio::time::timeout(SILENCE_TIMEOUT / 2, read).await.ok().and_then(Result::ok)
        };
        Self { config: Some(config), archive }
    }

    /// Builds the safety report for `objects`. An archive's error may name any project, so only an admin sees it.
    pub(crate) fn answer(&self, objects: &Objects, is_admin: bool, now: Timestamp) -> Safety {
        let place = self.config.as_ref().map(|config| &config.backup);
        let is_drill = self.config.as_ref().is_some_and(|config| config.drill);
        let pieces = objects.pieces(place, now);
        let archive = place.map(|_| verdict::archive(self.archive.as_ref(), &pieces, is_admin, now));
        let mut data = Vec::from_iter(archive.into_iter().chain(pieces));
        let is_off = |piece: &&mut Piece| is_drill && ![State::Missing, State::Excluded].contains(&piece.state);
        for piece in data.iter_mut().filter(is_off) {
            (piece.state, piece.detail) = (State::Off, DRILL.into());
        }
        let warning = |kind| place.and_then(|place| lack(place, kind)).map(str::to_owned);
        Safety {
            is_safe: data.iter().all(Piece::is_safe),
            data,
            databases_warning: warning(DataKind::Postgres),
            volumes_warning: warning(DataKind::Volume),
            location_warning: place.filter(|_| !is_drill).and_then(|place| Coverage::of(&place.url).warning()),
        }
    }
}

/// The objects that hold data, and the apps that they belong to.
pub(crate) struct Objects {
    pub(crate) apps: Vec<Arc<App>>,
    pub(crate) data: Vec<Arc<BackupSource>>,
}

impl Objects {
    /// Reads the objects of one namespace, or of all.
    pub(crate) async fn read(client: &Client, namespace: Option<&str>) -> Outcome<Self> {
        let apps = list(client, namespace, ApiResource::erase::<App>(&()));
        let data = try_join_all(DataKind::ALL.map(|kind| list(client, namespace, kind.resource())));
        let (apps, data) = tokio::try_join!(apps, data)?;
        Ok(Self { apps, data: data.concat() })
    }

    /// Keeps only the data of the projects for which `is_shown` is true.
    pub(crate) fn among(mut self, is_shown: impl Fn(&str) -> bool) -> Self {
        self.data.retain(|one| project_of(one.namespace()).is_some_and(&is_shown));
        self
    }

    /// The App in a namespace. A destroyed app has none.
    pub(crate) fn app_in(&self, namespace: &str) -> Option<&App> {
        let is_own = |app: &&Arc<App>| {
            app.metadata.namespace() == namespace && Some(app.metadata.name()) == project_of(namespace)
        };
        self.apps.iter().find(is_own).map(Arc::as_ref)
    }

    /// Judges all data, by project and name. The data of a destroyed app counts too.
    pub(crate) fn pieces(&self, place: Option<&Place>, now: Timestamp) -> Vec<Piece> {
        let mut all = Vec::new();
        for source in self.data.iter().filter(|source| source.keeps_data() && !source.is_of_rehearsal()) {
            let app = self.app_in(source.namespace());
            let Some(project) = project_of(source.namespace()).filter(|_| !app.is_some_and(is_ephemeral)) else {
                continue;
            };
            let judge = Judge { project: project.into(), app, place, now };
            all.extend(if source.kind.is_database() { judge.database(source) } else { vec![judge.snapshots(source)] });
        }
        all.sort_by(|one, other| (&one.project, &one.name).cmp(&(&other.project, &other.name)));
        all
    }

    /// Builds the objects from their JSON, and gives each the namespace of its project.
    #[cfg(test)]
    pub(crate) fn of<const N: usize>(objects: [(&str, &str, &str, serde_json::Value); N]) -> Self {
        let mut all = Self { apps: Vec::new(), data: Vec::new() };
        for (kind, project, name, mut object) in objects {
            let metadata = serde_json::json!({"namespace": project::namespace(project), "name": name});
            json::merge(&mut object, serde_json::json!({"kind": kind, "metadata": metadata}));
            object.as_object_mut().unwrap().entry("spec").or_insert(serde_json::json!({}));
            match kind {
                "App" => all.apps.push(Arc::new(json::from_value(&object).unwrap())),
                _ => all.data.push(Arc::new(json::from_value(&object).unwrap())),
            }
        }
        all
    }
}

/// Lists the objects of one kind. The list is empty if the API server does not serve that kind.
async fn list<T: DeserializeOwned>(
    client: &Client,
    namespace: Option<&str>,
    kind: ApiResource,
) -> Outcome<Vec<Arc<T>>> {
    let api: Api<DynamicObject> = match namespace {
        Some(namespace) => Api::namespaced_with(client.clone(), namespace, &kind),
        None => Api::all_with(client.clone(), &kind),
    };
    let (plural, params) = (&kind.plural, ListParams::default());
    let listed = ask(format!("list {plural}"), unless(404, unless_unknown(plural, api.list(&params)))).await?;
    let objects = listed.flatten().into_iter().flat_map(|listed| listed.items);
    objects.map(|object| Ok(Arc::new(json::from_value(&json::to_value(&object))?))).collect()
}

fn project_of(namespace: &str) -> Option<&str> {
    namespace.strip_prefix(&project::namespace(""))
}

/// Whether an app's data is meant to be deleted with it, as for a preview or the app of `cluster verify`.
pub(crate) fn is_ephemeral(app: &App) -> bool {
    preview::parent(&app.metadata).is_some() || app.labels().contains_key(label::SCRATCH)
}

/// Warns if a new volume or add-on of the app will not be backed up.
pub(crate) async fn warn_of_new(ctx: &Context, app: &App, kind: DataKind, name: &str) {
    let Ok(config) = ctx.config().await else { return };
    if let Some(why) = lack(&config.backup, kind).filter(|_| !is_ephemeral(app)) {
        ctx.warn(format!("{kind} {name} will not be backed up: {why}"));
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn the_list_has_kept_data_and_neither_caches_nor_previews_nor_the_projects_of_others() {
        let volume = |project| ("Volume", project, "data", json!({"spec": {"size": "1Gi"}}));
        let objects = Objects::of([
            ("App", "shop-pr-7", "shop-pr-7", json!({"metadata": {"labels": {preview::PARENT: "shop"}}})),
            ("Postgres", "shop", "db", json!({})),
            volume("shop"),
            volume("shop-pr-7"),
            volume("destroyed"),
            volume("foreign"),
            (
                "Volume",
                "shop",
                "copy",
                json!({"metadata": {"labels": {label::REHEARSAL: "1"}}, "spec": {"size": "1Gi"}}),
            ),
            ("Redis", "shop", "queue", json!({"spec": {"persistent": true}})),
            ("Redis", "shop", "cache", json!({})),
            ("ObjectBucket", "shop", "files", json!({})),
        ]);
        let installation = Installation { config: Some(Config::default()), archive: Some(Status::default()) };
        let safety = installation.answer(&objects.among(|name| name != "foreign"), false, Timestamp::UNIX_EPOCH);
        let named = safety.data.iter().map(|it| format!("{}/{}", it.project.as_deref().unwrap_or_default(), it.name));
        let want = ["/cluster", "destroyed/data", "shop/data", "shop/db", "shop/files", "shop/queue"];
        assert_eq!(Vec::from_iter(named), want);
        assert!(!safety.is_safe && safety.data.iter().all(|piece| piece.state == State::Off), "{safety:?}");
    }
}
