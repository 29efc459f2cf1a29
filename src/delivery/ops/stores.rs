//! Checks Stores. IO: reads them and their Secrets, and connects to them from this machine.

use bko_delivery_core::api::{Store, StoreProbe};
use bko_delivery_core::stores::status::Verdict;
use bko_delivery_core::stores::view::StoreView;
use bko_delivery_core::stores::{Connection, Dialect, Problem, secret_name};
use bko_engine::cluster::client::plain;
use futures::StreamExt as _;
use kube::{Client, ResourceExt as _};

use super::{Failure, cells, failed};
use crate::stores::{probe, read_secret};

/// Probes the named Stores, or all. The default probe is a login where the connector has one, else TCP.
pub async fn check(
    client: &Client,
    namespace: &str,
    names: &[String],
    probe: Option<StoreProbe>,
) -> Result<Vec<StoreView>, Failure> {
    let mut stores = cells::stores(client, namespace).await?;
    if stores.is_empty() {
        return Err(
            failed(format!("namespace {namespace:?} has no Store")).hint("choose another with --cell or --namespace")
        );
    }
    let known: Vec<_> = stores.iter().map(|store| store.name_any()).collect();
    if let Some(name) = names.iter().find(|name| !known.contains(name)) {
        let hint = format!("the namespace has {}", known.join(", "));
        return Err(failed(format!("namespace {namespace:?} has no Store {name:?}")).hint(hint));
    }
    stores.retain(|store| names.is_empty() || names.contains(&store.name_any()));
    let checks: Vec<_> = stores.iter().map(|store| check_one(client, store, probe)).collect();
    Ok(futures::stream::iter(checks).buffered(8).collect().await)
}

async fn check_one(client: &Client, store: &Store, asked: Option<StoreProbe>) -> StoreView {
    let kind = asked.unwrap_or(match Dialect::of(&store.spec.connector) {
        Dialect::Postgres | Dialect::ClickHouse => StoreProbe::Login,
        _ => StoreProbe::Tcp,
    });
    let verdict = match connection(client, store).await.and_then(|connection| connection.target(kind)) {
        Ok(Some(target)) => probe::probe(&target).await,
        Ok(None) => Verdict::passed(kind),
        Err(problem) => problem.into(),
    };
    StoreView::probed(store, kind, verdict)
}

async fn connection(client: &Client, store: &Store) -> Result<Connection, Problem> {
    let Some(name) = secret_name(store) else { return Connection::new(store, None) };
    // The Store's author chooses the name, and it becomes part of a URL that is read with the user's rights.
    if !name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-.".contains(&byte)) {
        return Err(Problem::invalid("secretRef is not a valid Secret name"));
    }
    let secret = read_secret(client, &store.namespace().unwrap_or_default(), name).await;
    let secret = secret
        .map_err(|error| Problem::new("SecretUnreadable", format!("cannot read Secret {name:?}: {}", plain(&error))))?;
    Connection::new(store, secret.as_ref())
}
