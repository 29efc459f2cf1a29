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

use bko_api::{Call, Endpoint, Folder, Host, Lines, Operation, Outcome, Part, Problem, Reason, Running};
use bko_base::dns;
use bko_delivery_core::api::{Cell, PackageDeployment, Run};
use bko_delivery_core::migrations::Step;
use bko_delivery_core::overview::Row;
use futures::Stream;
use include_dir::include_dir;
use kube::{Client, ResourceExt as _};
use schemars::JsonSchema;
use serde::Deserialize;

use crate::ops::migrations::Filter;
use crate::ops::{self, Failure};
use bko_api::need::PLATFORM_VIEWER;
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

const LIST_PACKAGES: Operation<PackagesQuery, (), Packages> =
    Operation::get("/api/delivery/packages", "listPackages", PLATFORM_VIEWER)
        .summary("Lists the deployed packages, 500 per page.");
const GET_PACKAGE: Operation<(), (), PackageDetail> =
    Operation::get("/api/delivery/packages/{namespace}/{name}", "getPackage", PLATFORM_VIEWER)
        .summary("Shows a deployed package.");
const LIST_PACKAGE_RUNS: Operation<(), (), PackageRuns> =
    Operation::get("/api/delivery/packages/{namespace}/{name}/runs", "listPackageRuns", PLATFORM_VIEWER)
        .summary("Lists a package's latest runs.");
const GET_PACKAGE_RUN: Operation<(), (), PackageRun> =
    Operation::get("/api/delivery/packages/{namespace}/{name}/runs/{run}", "getPackageRun", PLATFORM_VIEWER)
        .summary("Shows one run of a package.");
const GET_PACKAGE_RUN_LOGS: Operation<PackageLogQuery, (), Lines<PackageLogItem>> =
    Operation::get("/api/delivery/packages/{namespace}/{name}/runs/{run}/logs", "getPackageRunLogs", PLATFORM_VIEWER)
        .summary("Streams a run's log.");
const LIST_PACKAGE_MIGRATIONS: Operation<MigrationsQuery, (), PackageMigrations> =
    Operation::get("/api/delivery/packages/{namespace}/{name}/migrations", "listPackageMigrations", PLATFORM_VIEWER)
        .summary("Lists a package's migrations, 500 per page.");
const GET_PACKAGE_MATRIX: Operation<MatrixQuery, (), PackageMatrix> =
    Operation::get("/api/delivery/matrix", "getPackageMatrix", PLATFORM_VIEWER)
        .summary("Shows each package in each cell of this cluster.");
const LIST_STORES: Operation<(), (), DeliveryStores> =
    Operation::get("/api/delivery/stores", "listStores", PLATFORM_VIEWER)
        .summary("Lists the stores, and all migrations that need manual action.");
const GET_STORE: Operation<(), (), Arc<DeliveryStoreDetail>> =
    Operation::get("/api/delivery/stores/{namespace}/{name}", "getStore", PLATFORM_VIEWER)
        .summary("Shows a store with its migrations.");

fn endpoints() -> Vec<Endpoint> {
    vec![
        LIST_PACKAGES.serve(packages),
        GET_PACKAGE.serve(package),
        LIST_PACKAGE_RUNS.serve(runs),
        GET_PACKAGE_RUN.serve(run),
        GET_PACKAGE_RUN_LOGS.stream(run_logs),
        LIST_PACKAGE_MIGRATIONS.serve(migrations),
        GET_PACKAGE_MATRIX.serve(matrix),
        LIST_STORES.serve(stores),
        GET_STORE.serve(store),
    ]
}

async fn packages(call: Call, PackagesQuery { namespace, after }: PackagesQuery) -> Outcome<Packages> {
    let client = call.state::<Reader>()?.client.clone();
    namespace.as_deref().map_or(Ok(()), check_namespace)?;
    let all = ops::status::of_objects(&client, namespace.as_deref()).await.map_err(unavailable)?;
    let (packages, next) = page(all.into_iter().map(Package::from), Package::place, after.as_deref());
    Ok(Packages { packages, next })
}

async fn package(call: Call) -> Outcome<PackageDetail> {
    Ok(PackageDetail::from(&named(&call).await?))
}

async fn matrix(call: Call, MatrixQuery { environment }: MatrixQuery) -> Outcome<PackageMatrix> {
    let reader = call.state::<Reader>()?;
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

async fn run_logs(call: Call, query: PackageLogQuery) -> Outcome<impl Stream<Item = PackageLogItem>> {
    let (client, object) = (call.state::<Reader>()?.client.clone(), named(&call).await?);
    log::open(&client, &object, named_run(&call, &object)?, query).await
}

async fn migrations(call: Call, MigrationsQuery { after }: MigrationsQuery) -> Outcome<PackageMigrations> {
    let reader = call.state::<Reader>()?;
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
