//! Whether all data is safe: reads what holds data, and what the installation backs up. Shell.

mod verdict;

use std::sync::Arc;

use bko_apps_core::api::{App, MariaDb, ObjectBucket, Postgres, Redis, Volume, label};
use bko_apps_core::backup_source::BackupSource;
use bko_apps_core::config::Place;
use bko_apps_core::data_kind::DataKind;
use bko_apps_core::{preview, project};
use bko_apps_data_core::location::DRILL;
use bko_backup_cluster::Status;
use jiff::Timestamp;
use kube::api::ListParams;
use kube::{Api, Client, ResourceExt as _};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

pub(crate) use self::verdict::{ARCHIVE, Judge, Piece, State, lack};
use crate::ops::context::{Context, Kind, Outcome, SILENCE_TIMEOUT, ask, settings, unless, unless_unknown};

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
}

/// What the installation backs up, and how its archive stands. A developer's kubeconfig reads neither.
#[derive(Default)]
pub(crate) struct Installation {
    place: Option<Place>,
    archive: Option<Status>,
    is_drill: bool,
}

impl Installation {
    pub(crate) async fn read(client: &Client) -> Self {
        let Ok(config) = settings(client.clone()).await else { return Self::default() };
        let (place, is_drill) = (config.backup, config.drill);
        let archive = if place.url.is_empty() {
            Some(Status::default())
        } else {
            let read = bko_backup_cluster::status(client, &place.archive_namespace);
            tokio::time::timeout(SILENCE_TIMEOUT / 2, read).await.ok().and_then(Result::ok)
        };
        Self { place: Some(place), archive, is_drill }
    }

    /// The answer about these pieces. What is wrong with the archive may name any project, so only an admin is told.
    pub(crate) fn answer(&self, objects: &Objects, is_admin: bool, now: Timestamp) -> Safety {
        let place = self.place.as_ref();
        let pieces = objects.pieces(place, now);
        let archive = place.map(|_| verdict::archive(self.archive.as_ref(), &pieces, is_admin, now));
        let mut data = Vec::from_iter(archive.into_iter().chain(pieces));
        let is_off = |piece: &&mut Piece| self.is_drill && ![State::Missing, State::Excluded].contains(&piece.state);
        for piece in data.iter_mut().filter(is_off) {
            (piece.state, piece.detail) = (State::Off, DRILL.into());
        }
        let warning = |kind| place.and_then(|place| lack(place, kind)).map(str::to_owned);
        Safety {
            is_safe: data.iter().all(Piece::is_safe),
            data,
            databases_warning: warning(DataKind::Postgres),
            volumes_warning: warning(DataKind::Volume),
        }
    }
}

/// All that holds data, and the apps that it belongs to.
pub(crate) struct Objects {
    pub(crate) apps: Vec<Arc<App>>,
    pub(crate) databases: Vec<Arc<Postgres>>,
    pub(crate) volumes: Vec<Arc<Volume>>,
    pub(crate) stores: Vec<Arc<Redis>>,
    pub(crate) buckets: Vec<Arc<ObjectBucket>>,
    pub(crate) mariadbs: Vec<Arc<MariaDb>>,
}

impl Objects {
    /// Those of one namespace, or of all.
    pub(crate) async fn read(client: &Client, namespace: Option<&str>) -> Outcome<Self> {
        let (apps, databases, volumes, stores, buckets, mariadbs) = tokio::try_join!(
            list(client, namespace),
            list(client, namespace),
            list(client, namespace),
            list(client, namespace),
            list(client, namespace),
            list(client, namespace),
        )?;
        Ok(Self { apps, databases, volumes, stores, buckets, mariadbs })
    }

    /// Only those of the projects that `is_shown`.
    pub(crate) fn among(mut self, is_shown: impl Fn(&str) -> bool) -> Self {
        let is_in = |namespace: Option<String>| namespace.as_deref().and_then(project_of).is_some_and(&is_shown);
        // No `..`: the objects of a new kind must be hidden from other projects too.
        let Self { apps: _, databases, volumes, stores, buckets, mariadbs } = &mut self;
        databases.retain(|one| is_in(one.namespace()));
        volumes.retain(|one| is_in(one.namespace()));
        stores.retain(|one| is_in(one.namespace()));
        buckets.retain(|one| is_in(one.namespace()));
        mariadbs.retain(|one| is_in(one.namespace()));
        self
    }

    /// By project and name. The data of a destroyed app counts too.
    pub(crate) fn pieces(&self, place: Option<&Place>, now: Timestamp) -> Vec<Piece> {
        // No `..`: the objects of a new kind must be listed too.
        let Self { apps, databases, volumes, stores, buckets, mariadbs } = self;
        let judge = |namespace: Option<&str>| {
            let name = project_of(namespace?)?;
            let is_own = |app: &&Arc<App>| app.metadata.namespace.as_deref() == namespace && app.name_any() == name;
            let app = apps.iter().find(is_own).map(Arc::as_ref);
            (!app.is_some_and(is_passing)).then(|| Judge { project: name.into(), app, place, now })
        };
        let mut all = Vec::new();
        let databases = databases.iter().map(|one| BackupSource::from(one.as_ref()));
        for database in databases.chain(mariadbs.iter().map(|one| BackupSource::from(one.as_ref()))) {
            all.extend(judge(database.metadata.namespace.as_deref()).into_iter().flat_map(|it| it.database(&database)));
        }
        let volumes = volumes.iter().map(|one| (DataKind::Volume, BackupSource::from(one.as_ref())));
        let stores = stores.iter().filter(|one| one.spec.persistent);
        let stores = stores.map(|one| (DataKind::Redis, BackupSource::from(one.as_ref())));
        let buckets = buckets.iter().map(|one| (DataKind::ObjectBucket, BackupSource::from(one.as_ref())));
        for (_, backup_source) in volumes.chain(stores).chain(buckets) {
            let namespace = backup_source.metadata.namespace.as_deref();
            all.extend(judge(namespace).map(|it| it.snapshots(&backup_source)));
        }
        all.sort_by(|one, other| (&one.project, &one.name).cmp(&(&other.project, &other.name)));
        all
    }
}

/// A kind that is not served has no objects.
async fn list<K: Kind>(client: &Client, namespace: Option<&str>) -> Outcome<Vec<Arc<K>>> {
    let api = namespace.map_or_else(|| Api::<K>::all(client.clone()), |it| Api::namespaced(client.clone(), it));
    let (plural, params) = (K::plural(&()).into_owned(), ListParams::default());
    let listed = ask(format!("list {plural}"), unless(404, unless_unknown(&plural, api.list(&params)))).await?;
    Ok(listed.flatten().into_iter().flat_map(|listed| listed.items).map(Arc::new).collect())
}

fn project_of(namespace: &str) -> Option<&str> {
    namespace.strip_prefix(&project::namespace(""))
}

/// Whether its data is meant to go with it: that of a preview, or of `cluster verify`.
fn is_passing(app: &App) -> bool {
    preview::parent(&app.metadata).is_some() || app.labels().contains_key(label::SCRATCH)
}

/// Says so if this new data of the app will have no backup.
pub(crate) async fn warn_of_new(ctx: &Context, app: &App, kind: DataKind, name: &str) {
    let Ok(config) = ctx.config().await else { return };
    if let Some(why) = lack(&config.backup, kind).filter(|_| !is_passing(app)) {
        ctx.warn(format!("{kind} {name} will not be backed up: {why}"));
    }
}

#[cfg(test)]
mod tests {
    use serde::de::DeserializeOwned;
    use serde_json::{Value, json};

    use super::*;

    fn object<T: DeserializeOwned>(project: &str, name: &str, labels: Value, spec: Value) -> Arc<T> {
        let metadata = json!({"namespace": project::namespace(project), "name": name, "labels": labels});
        Arc::new(bko_base::json::from_value(&json!({"metadata": metadata, "spec": spec})).unwrap())
    }

    #[test]
    fn the_list_has_kept_data_and_neither_caches_nor_previews_nor_the_projects_of_others() {
        let volume = |project| object(project, "data", json!({}), json!({"size": "1Gi"}));
        let objects = Objects {
            apps: vec![object("shop-pr-7", "shop-pr-7", json!({preview::PARENT: "shop"}), json!({}))],
            databases: vec![object("shop", "db", json!({}), json!({}))],
            volumes: ["shop", "shop-pr-7", "destroyed", "foreign"].map(volume).into(),
            stores: vec![
                object("shop", "queue", json!({}), json!({"persistent": true})),
                object("shop", "cache", json!({}), json!({})),
            ],
            buckets: vec![object("shop", "files", json!({}), json!({}))],
            mariadbs: Vec::new(),
        };
        let installation =
            Installation { place: Some(Place::default()), archive: Some(Status::default()), is_drill: false };
        let safety = installation.answer(&objects.among(|name| name != "foreign"), false, Timestamp::UNIX_EPOCH);
        let named = safety.data.iter().map(|it| format!("{}/{}", it.project.as_deref().unwrap_or_default(), it.name));
        let want = ["/cluster", "destroyed/data", "shop/data", "shop/db", "shop/files", "shop/queue"];
        assert_eq!(Vec::from_iter(named), want);
        assert!(!safety.is_safe && safety.data.iter().all(|piece| piece.state == State::Off), "{safety:?}");
    }
}
