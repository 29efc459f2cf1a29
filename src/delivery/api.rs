//! Delivery in the console's API: its packages, their runs and logs, its stores and its migrations can be read.
//!
//! IO: the API server, through [`crate::ops`]. It reads no Secret, and only the logs of a package's own pods.

mod detail;
mod log;
mod matrix;
mod remedy;
mod shared;
mod stores;
mod view;

use std::sync::Arc;

use bko_api::{Call, Endpoint, Folder, Host, Need, Outcome, Part, Problem, Reason, Right, Route, Running};
use bko_base::dns;
use bko_delivery_core::api::{Cell, PackageDeployment, Run};
use bko_delivery_core::migrations::Step;
use bko_delivery_core::overview::Row;
use futures::Stream;
use http::Method;
use include_dir::include_dir;
use kube::{Client, ResourceExt as _};
use schemars::JsonSchema;
use serde::Deserialize;

use crate::ops::migrations::Filter;
use crate::ops::{self, Failure};
use detail::PackageDetail;
use log::{PackageLogItem, PackageLogQuery};
use matrix::PackageMatrix;
use shared::Shared;
use stores::{DeliveryStoreDetail, DeliveryStores};
use view::{Package, PackageMigration, PackageMigrations, PackageRun, PackageRuns, Packages};

/// Delivery's part of the API. It has no settings.
pub const API: Part = Part { family: "delivery", endpoints, pages: std::slice::from_ref(&PAGES), start };

static PAGES: Folder = ("src/delivery/pages", include_dir!("$CARGO_MANIFEST_DIR/pages"));

/// The most packages or migrations of one answer.
const PAGE: usize = 500;

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
struct PackagesQuery {
    /// Only the PackageDeployments of this namespace.
    namespace: Option<String>,
    /// The `next` of the page before.
    after: Option<String>,
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
struct MigrationsQuery {
    /// The `next` of the page before.
    after: Option<String>,
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
struct MatrixQuery {
    /// Only the cells of this environment.
    environment: Option<String>,
}

/// The lists that live pages ask for again and again are shared.
struct Reader {
    client: Client,
    matrix: Shared<(Vec<Row>, Vec<Cell>)>,
    /// By the UID of their package.
    migrations: Shared<Vec<Step>>,
    /// By namespace and name.
    stores: Shared<DeliveryStoreDetail>,
}

fn start(host: Host<'_>) -> anyhow::Result<Running> {
    let client = host.server.client.clone();
    Ok(Running::new(Reader { client, matrix: Shared::new(), migrations: Shared::new(), stores: Shared::new() }))
}

fn endpoints() -> Vec<Endpoint> {
    let get = |path, id, summary| Route::new(Method::GET, path, id, Need::Platform(Right::ViewPlatform), summary);
    vec![
        get("/api/delivery/packages", "listPackages", "Lists the deployed packages, 500 per page.")
            .with_query::<PackagesQuery>()
            .gives(packages),
        get("/api/delivery/packages/{namespace}/{name}", "getPackage", "Shows a deployed package.").gives(package),
        get("/api/delivery/packages/{namespace}/{name}/runs", "listPackageRuns", "Lists a package's latest runs.")
            .gives(runs),
        get("/api/delivery/packages/{namespace}/{name}/runs/{run}", "getPackageRun", "Shows one run of a package.")
            .gives(run),
        get("/api/delivery/packages/{namespace}/{name}/runs/{run}/logs", "getPackageRunLogs", "Streams a run's log.")
            .with_query::<PackageLogQuery>()
            .streams(run_logs),
        get(
            "/api/delivery/packages/{namespace}/{name}/migrations",
            "listPackageMigrations",
            "Lists a package's migrations, 500 per page.",
        )
        .with_query::<MigrationsQuery>()
        .gives(migrations),
        get("/api/delivery/matrix", "getPackageMatrix", "Shows each package in each cell of this cluster.")
            .with_query::<MatrixQuery>()
            .gives(matrix),
        get("/api/delivery/stores", "listStores", "Lists the stores, and all migrations that need manual action.")
            .gives(stores),
        get("/api/delivery/stores/{namespace}/{name}", "getStore", "Shows a store with its migrations.").gives(store),
    ]
}

async fn packages(call: Call) -> Outcome<Packages> {
    let (client, PackagesQuery { namespace, after }) = (call.state::<Reader>()?.client.clone(), call.query()?);
    namespace.as_deref().map_or(Ok(()), check_namespace)?;
    let all = ops::status::of_objects(&client, namespace.as_deref()).await.map_err(unavailable)?;
    let (packages, next) = page(all.into_iter().map(Package::from), Package::place, after.as_deref());
    Ok(Packages { packages, next })
}

async fn package(call: Call) -> Outcome<PackageDetail> {
    Ok(PackageDetail::from(&named(&call).await?))
}

async fn matrix(call: Call) -> Outcome<PackageMatrix> {
    let (reader, MatrixQuery { environment }) = (call.state::<Reader>()?, call.query()?);
    let client = &reader.client;
    let read = async {
        tokio::try_join!(ops::status::of_objects(client, None), ops::cells::list(client)).map_err(unavailable)
    };
    let all = reader.matrix.get(String::new(), Box::pin(read)).await?;
    Ok(PackageMatrix::of(all.0.clone(), &all.1, environment.as_deref()))
}

async fn runs(call: Call) -> Outcome<PackageRuns> {
    Ok(PackageRuns::from(named(&call).await?))
}

async fn run(call: Call) -> Outcome<PackageRun> {
    Ok(named_run(&call, &named(&call).await?)?.clone().into())
}

async fn run_logs(call: Call) -> Outcome<impl Stream<Item = PackageLogItem>> {
    let (client, query, object) = (call.state::<Reader>()?.client.clone(), call.query()?, named(&call).await?);
    log::open(&client, &object, named_run(&call, &object)?, query).await
}

async fn migrations(call: Call) -> Outcome<PackageMigrations> {
    let (reader, MigrationsQuery { after }) = (call.state::<Reader>()?, call.query()?);
    let object = named(&call).await?;
    let read = async { ops::migrations::of_package(&reader.client, &object).await.map_err(unavailable) };
    let all = reader.migrations.get(object.uid().unwrap_or_default(), Box::pin(read)).await?;
    let (migrations, next) = page(all.iter().map(PackageMigration::from), PackageMigration::place, after.as_deref());
    Ok(PackageMigrations { migrations, next, stuck: PackageMigration::stuck(&all) })
}

async fn stores(call: Call) -> Outcome<DeliveryStores> {
    let client = call.state::<Reader>()?.client.clone();
    let read = tokio::try_join!(ops::cells::all_stores(&client), ops::migrations::list(&client, Filter::default()));
    let (stores, steps) = read.map_err(unavailable)?;
    Ok(DeliveryStores::of(&stores, &steps))
}

async fn store(call: Call) -> Outcome<Arc<DeliveryStoreDetail>> {
    let (reader, namespace, name) = (call.state::<Reader>()?, call.parameter("namespace"), call.parameter("name"));
    check_names(namespace, name)?;
    reader.stores.get(format!("{namespace}/{name}"), Box::pin(read_store(&reader.client, namespace, name))).await
}

async fn read_store(client: &Client, namespace: &str, name: &str) -> Outcome<DeliveryStoreDetail> {
    let stores = ops::cells::stores(client, namespace).await.map_err(unavailable)?;
    let store = stores.iter().find(|store| store.name_any() == name).ok_or_else(|| {
        let missing = format!("namespace {namespace:?} has no Store {name:?}");
        Problem::new(Reason::NotFound, missing).hint("GET /api/delivery/stores lists the stores")
    })?;
    let filter = Filter { namespace: Some(namespace), store: Some(name), database: None };
    Ok(DeliveryStoreDetail::of(store, &ops::migrations::list(client, filter).await.map_err(unavailable)?))
}

/// The run of the path. Only the status names runs, so the caller's text reaches no request.
fn named_run<'a>(call: &Call, object: &'a PackageDeployment) -> Outcome<&'a Run> {
    let mut runs = object.status.iter().flat_map(|status| &status.history);
    runs.find(|run| run.id == call.parameter("run")).ok_or_else(|| {
        Problem::new(Reason::NotFound, "the package has no such run").hint("only the last ten runs are kept")
    })
}

/// The PackageDeployment of the path.
async fn named(call: &Call) -> Outcome<PackageDeployment> {
    let (client, namespace, name) =
        (call.state::<Reader>()?.client.clone(), call.parameter("namespace"), call.parameter("name"));
    check_names(namespace, name)?;
    ops::cluster::find(&client, namespace, name).await.map_err(unavailable)?.ok_or_else(|| {
        let missing = format!("namespace {namespace:?} has no PackageDeployment {name:?}");
        Problem::new(Reason::NotFound, missing).hint("GET /api/delivery/packages lists what is deployed")
    })
}

/// Operations put names into paths as they are.
fn check_names(namespace: &str, name: &str) -> Outcome<()> {
    check_namespace(namespace)?;
    let wrong = || Problem::new(Reason::Invalid, "name: expected up to 253 of a-z, 0-9, and inner - and .");
    dns::is_name(name).then_some(()).ok_or_else(wrong)
}

fn check_namespace(namespace: &str) -> Outcome<()> {
    let wrong = || Problem::new(Reason::Invalid, "namespace: expected up to 63 of a-z, 0-9 and inner -");
    dns::is_label(namespace).then_some(()).ok_or_else(wrong)
}

/// The items whose places follow `after`, in that order, and the last place if more follow.
fn page<T>(all: impl Iterator<Item = T>, place: fn(&T) -> String, after: Option<&str>) -> (Vec<T>, Option<String>) {
    let mut items = Vec::from_iter(all.filter(|item| after.is_none_or(|after| place(item).as_str() > after)));
    items.sort_by_cached_key(place);
    let next = (items.len() > PAGE).then(|| place(&items[PAGE - 1]));
    items.truncate(PAGE);
    (items, next)
}

/// A read fails only for want of the cluster, of delivery or of the console's own rights. No caller can mend that.
fn unavailable(failure: Failure) -> Problem {
    Problem::new(Reason::Unavailable, ops::reason(&failure))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_names_reach_a_path() {
        assert_eq!(check_names("cell-a", "orders.v2"), Ok(()));
        for text in ["", "..", "a/b", "a?watch=1", "a,b=c", "a%2Fb", "A", &"a".repeat(254)] {
            let refused = [check_names(text, "a"), check_names("a", text)].map(|checked| checked.unwrap_err());
            assert!(refused[0].error.starts_with("namespace: ") && refused[1].error.starts_with("name: "), "{text}");
            assert_eq!(refused.map(|problem| problem.reason), [Reason::Invalid; 2]);
        }
    }

    #[test]
    fn pages_have_each_item_once_and_in_order() {
        let read = |after: Option<&str>| page((0..2 * PAGE).rev(), |number| format!("{number:04}"), after);
        let (first, next) = read(None);
        let (second, end) = read(next.as_deref());
        assert_eq!((first.len(), end), (PAGE, None));
        assert_eq!([first, second].concat(), Vec::from_iter(0..2 * PAGE));
    }
}
