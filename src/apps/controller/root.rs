//! What the cluster offers to an image that needs root. IO: reads a namespace, the version, and the nodes.

use bko_apps_core::api::App;
use bko_apps_core::grants;
use bko_apps_core::root::{self, Offer};
use bko_runtime::requests::{Error, Requests};
use k8s_openapi::api::core::v1::Node;
use k8s_openapi::apimachinery::pkg::version::Info;

pub(crate) async fn offer(requests: &Requests, namespace: &str, app: &App) -> Result<Offer, Error> {
    let namespace = requests.get(&format!("/api/v1/namespaces/{namespace}")).await?.metadata()?;
    let minor = requests.get("/version").await?.decode::<Info>()?.minor;
    let mut offer = Offer::new(&namespace.labels.clone().unwrap_or_default(), &minor, false);
    offer.allowed &= grants::are_for(&namespace, app);
    let user_namespaces = (offer.allowed || offer.relaxed) && have_user_namespaces(requests).await?;
    Ok(Offer { user_namespaces, ..offer })
}

/// The cache of nodes has no status. They are read in pages, since an answer has a limit.
async fn have_user_namespaces(requests: &Requests) -> Result<bool, Error> {
    let (mut next, mut is_any) = (String::new(), false);
    loop {
        let (list, nodes) = requests.get(&format!("/api/v1/nodes?limit=100&continue={next}")).await?.page::<Node>()?;
        for has in nodes.iter().filter_map(root::has_user_namespaces) {
            if !has {
                return Ok(false);
            }
            is_any = true;
        }
        next = list.continue_.unwrap_or_default();
        if next.is_empty() {
            return Ok(is_any);
        }
    }
}
