//! Reads from a cluster what the expiry of caches is decided on. It changes nothing.

use anyhow::Context as _;
use bko_base::error::failed;
use bko_engine::cli::exit::Failure;
use bko_engine::cluster::client::plain;
use bko_farm_core::api::BuildProject;
use bko_farm_core::build::PROJECT_KEY;
use bko_farm_core::cached::CachedClaim;
use bko_farm_core::config::{FILE, FarmConfig, SERVER_CONFIG_MAP};
use k8s_openapi::api::core::v1::{ConfigMap, PersistentVolumeClaim};
use kube::api::ListParams;
use kube::{Api, Client};
use serde::de::DeserializeOwned;

const PAGE_SIZE: u32 = 500;

/// The configuration of the farm whose operator is in `namespace`.
pub(crate) async fn config(client: &Client, namespace: &str) -> Result<FarmConfig, Failure> {
    let name = format!("ConfigMap \"{namespace}/{SERVER_CONFIG_MAP}\"");
    let map = Api::<ConfigMap>::namespaced(client.clone(), namespace).get_opt(SERVER_CONFIG_MAP).await;
    let map = map.map_err(|error| plain(&error).context(format!("cannot read {name}")))?;
    let text = map.and_then(|map| map.data?.remove(FILE)).ok_or_else(|| {
        failed(format!("no build farm found: {name} does not exist or has no key \"{FILE}\"")).hint(
            "install a farm with `bko-install cluster init`; if the operator has another namespace, pass it with \
             --operator-namespace",
        )
    })?;
    Ok(FarmConfig::installed(&text).with_context(|| format!("{name} does not contain a valid configuration"))?)
}

/// The projects in the daemons' namespace, and the claims of their caches.
pub(crate) async fn caches(client: &Client, namespace: &str) -> Result<(Vec<BuildProject>, Vec<CachedClaim>), Failure> {
    let projects = list(Api::<BuildProject>::namespaced(client.clone(), namespace), ListParams::default()).await;
    let projects = projects.map_err(|error| plain(&error).context("cannot list the projects"))?;
    let labelled = ListParams::default().labels(PROJECT_KEY);
    let claims = list(Api::<PersistentVolumeClaim>::namespaced(client.clone(), namespace), labelled).await;
    let claims = claims.map_err(|error| plain(&error).context("cannot list the claims of the caches"))?;
    let claims = bko_base::json::from_value(&serde_json::to_value(claims)?).context("cannot read a cache's claim")?;
    Ok((projects, claims))
}

async fn list<K>(api: Api<K>, params: ListParams) -> kube::Result<Vec<K>>
where
    K: Clone + DeserializeOwned + std::fmt::Debug,
{
    let (mut objects, mut params) = (Vec::new(), params.limit(PAGE_SIZE));
    loop {
        let page = api.list(&params).await?;
        objects.extend(page.items);
        params.continue_token = page.metadata.continue_.filter(|token| !token.is_empty());
        if params.continue_token.is_none() {
            return Ok(objects);
        }
    }
}
