//! What the cluster offers to an image that needs root. IO: reads a namespace, the version, and the nodes.

use bko_apps_core::root::{self, Offer};
use k8s_openapi::api::core::v1::{Namespace, Node};
use k8s_openapi::{List, apimachinery::pkg::version::Info};
use kube::Client;

use crate::requests::{Error, get};

pub(crate) async fn offer(client: &Client, namespace: &str) -> Result<Offer, Error> {
    let labels = get::<Namespace>(client, &format!("/api/v1/namespaces/{namespace}")).await?.metadata.labels;
    let minor = get::<Info>(client, "/version").await?.minor;
    let offer = Offer::new(&labels.unwrap_or_default(), &minor, false);
    let user_namespaces = (offer.allowed || offer.relaxed) && have_user_namespaces(client).await?;
    Ok(Offer { user_namespaces, ..offer })
}

/// The cache of nodes has no status. They are read in pages, since an answer has a limit.
async fn have_user_namespaces(client: &Client) -> Result<bool, Error> {
    let (mut next, mut is_any) = (String::new(), false);
    loop {
        let page = get::<List<Node>>(client, &format!("/api/v1/nodes?limit=100&continue={next}")).await?;
        for has in page.items.iter().filter_map(root::has_user_namespaces) {
            if !has {
                return Ok(false);
            }
            is_any = true;
        }
        next = page.metadata.continue_.unwrap_or_default();
        if next.is_empty() {
            return Ok(is_any);
        }
    }
}
