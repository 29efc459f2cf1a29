//! Answers the console's questions about projects. IO: the watches, and single reads from the API server.

use std::time::SystemTime;

use bko_api::{Incarnation, Inventory, Projects};
use bko_apps_core::api::{App, label};
use bko_apps_core::settings_file::opening;
use bko_apps_core::{preview, project};
use bko_base::error::Failure;
use futures::TryFutureExt as _;
use futures::future::BoxFuture;
use k8s_openapi::api::core::v1::Namespace;
use kube::{Client, ResourceExt as _};
use tokio::sync::OnceCell;

use super::{Console, Process, Watched, parent};
use crate::ops::{Context, Outcome};
use crate::projects::ops::kept;

pub(super) struct Lineage {
    /// A cache may still hold the app before the present one.
    client: Client,
    apps: Watched<App>,
    namespaces: Watched<Namespace>,
    cluster_id: OnceCell<String>,
}

impl Lineage {
    pub(super) fn new(client: Client, apps: Watched<App>, namespaces: Watched<Namespace>) -> Self {
        Self { client, apps, namespaces, cluster_id: OnceCell::new() }
    }

    async fn read_inventory(&self) -> Outcome<Inventory> {
        let cluster = self.cluster_id.get_or_try_init(|| kept::cluster_id(self.client.clone())).await?;
        let mut inventory = Inventory { cluster: cluster.clone(), ..Inventory::default() };
        for app in self.apps.filled("apps").await?.all() {
            let name = app.name_any();
            if app.namespace() == Some(project::namespace(&name))
                && let Some((uid, created_at)) = app.uid().zip(kept::first_created(&app))
            {
                inventory.openings.extend(opening::recorded(&app).map(|text| (name.clone(), text)));
                inventory.existing.insert(name, Incarnation { cluster: cluster.clone(), uid, created_at });
            }
        }
        for namespace in self.namespaces.filled("namespaces").await?.all() {
            let name =
                namespace.labels().get(label::APP).filter(|name| namespace.name_any() == project::namespace(name));
            inventory.destroyed.extend(name.cloned().zip(kept::destroyed_at(&namespace)));
        }
        Ok(inventory)
    }
}

impl Projects for Lineage {
    fn created_at<'a>(&'a self, project: &'a str) -> BoxFuture<'a, bko_api::Outcome<Option<SystemTime>>> {
        Box::pin(async move {
            // What cannot be the name of an app has none.
            let Ok(ctx) = Context::new(self.client.clone(), project, drop) else { return Ok(None) };
            Ok(kept::created_at(&ctx).await.map_err(Failure::into_problem)?.map(SystemTime::from))
        })
    }

    fn inventory(&self) -> BoxFuture<'_, bko_api::Outcome<Inventory>> {
        Box::pin(self.read_inventory().map_err(Failure::into_problem))
    }

    fn parent(&self, project: &str) -> Option<String> {
        parent(&self.namespaces.cache, project)
    }

    fn is_preview_without_data(&self, name: &str) -> bool {
        let namespace = self.namespaces.cache.get("", &project::namespace(name));
        namespace.is_some_and(|namespace| preview::data::is_ruled_out(&namespace.metadata))
    }
}

impl Console {
    /// Whether a console knows the project to be a preview.
    pub(crate) fn is_preview(&self, project: &str) -> bool {
        let Process::Server { namespaces, .. } = &self.process else { return false };
        parent(&namespaces.cache, project).is_some()
    }
}
