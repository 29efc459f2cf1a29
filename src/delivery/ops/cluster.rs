//! How operations reach and read clusters. IO: API servers.

use std::time::Duration;

use anyhow::{Context as _, anyhow};
use bko_base::error::{Problem, Reason};
use bko_delivery_core::api::PackageDeployment;
use k8s_openapi::api::core::v1::Event;
use kube::api::{ApiResource, DynamicObject, ListParams};
use kube::{Api, Client, ResourceExt as _};
use serde::de::DeserializeOwned;

use super::{Failure, failed};

/// The pause between two looks of an operation that waits.
pub(super) const POLL_INTERVAL: Duration = Duration::from_secs(1);
const READ_TIMEOUT: Duration = Duration::from_secs(60);

/// The clusters that the environments of a tree name by their contexts.
#[async_trait::async_trait]
pub trait Clusters: Sync {
    /// The context that the caller has named, if any.
    fn named(&self) -> Option<String>;
    /// A client of a context, or of the current one.
    async fn connect(&self, context: Option<String>) -> Result<Client, Failure>;
}

fn unanswered() -> anyhow::Error {
    Problem::new(Reason::Unavailable, "the API server is not responding").into()
}

pub(super) fn deployments(client: &Client, namespace: &str) -> Api<PackageDeployment> {
    Api::namespaced(client.clone(), namespace)
}

/// A PackageDeployment with its runs, if it exists.
pub async fn find(client: &Client, namespace: &str, name: &str) -> Result<Option<PackageDeployment>, Failure> {
    let found = match tokio::time::timeout(READ_TIMEOUT, deployments(client, namespace).get_opt(name)).await {
        Ok(found) => found.map_err(plain),
        Err(_) => Err(unanswered()),
    };
    Ok(found.with_context(|| format!("cannot read PackageDeployment \"{namespace}/{name}\""))?)
}

/// The same, which must exist. Another namespace that has the name is only suggested: it may be production.
pub async fn deployment(client: &Client, namespace: &str, name: &str) -> Result<PackageDeployment, Failure> {
    if let Some(object) = find(client, namespace, name).await? {
        return Ok(object);
    }
    let named = ListParams::default().fields(&format!("metadata.name={name}"));
    let others = list(client, ApiResource::erase::<PackageDeployment>(&()), None, named).await;
    let flags: Vec<_> =
        others.iter().flatten().filter_map(|other| Some(format!("-n {}", other.namespace()?))).collect();
    let hint = match flags.is_empty() {
        true => "`bko-install pkg status` lists what is deployed".to_owned(),
        false => format!("pass {}", flags.join(" or ")),
    };
    Err(failed(format!("namespace {namespace:?} has no PackageDeployment {name:?}")).hint(hint))
}

/// The objects of one namespace, or of all.
pub(super) async fn list(
    client: &Client,
    kind: ApiResource,
    namespace: Option<&str>,
    params: ListParams,
) -> anyhow::Result<Vec<DynamicObject>> {
    let api = match namespace {
        Some(namespace) => Api::namespaced_with(client.clone(), namespace, &kind),
        None => Api::all_with(client.clone(), &kind),
    };
    let listed = match tokio::time::timeout(READ_TIMEOUT, api.list(&params)).await {
        Ok(Err(kube::Error::Api(status))) if status.code == 404 => Err(anyhow!("delivery is not installed")),
        Ok(listed) => listed.map_err(plain),
        Err(_) => Err(unanswered()),
    };
    Ok(listed.with_context(|| format!("cannot list {}", kind.plural))?.items)
}

/// The objects of a kind of Kubernetes in one namespace.
pub(super) async fn typed<K: kube::Resource<DynamicType = ()> + DeserializeOwned>(
    client: &Client,
    namespace: &str,
    params: ListParams,
) -> anyhow::Result<Vec<K>> {
    let listed = list(client, ApiResource::erase::<K>(&()), Some(namespace), params).await?;
    Ok(bko_base::json::from_value(&serde_json::to_value(listed)?)?)
}

/// The Events of a namespace that are warnings.
pub(super) async fn warnings(client: &Client, namespace: &str) -> anyhow::Result<Vec<Event>> {
    typed(client, namespace, ListParams::default().fields("type=Warning")).await
}

/// The API server's own sentence, without the dump of its answer.
pub(super) fn plain(error: kube::Error) -> anyhow::Error {
    match error {
        kube::Error::Api(status) => anyhow!("{}", status.message),
        other => other.into(),
    }
}
