//! Reads Cells, and the Stores of a namespace. IO: the API server.

use bko_base::names::OPERATOR_NAMESPACE;
use bko_delivery_core::api::{Cell, MANAGER, Store};
use bko_engine::cluster::client::plain;
use kube::api::{ApiResource, DynamicObject, GroupVersionKind, ListParams};
use kube::{Api, Client, ResourceExt as _};

use super::{Failure, failed, refused};

/// All Cells.
pub async fn list(client: &Client) -> Result<Vec<Cell>, Failure> {
    Ok(Api::all(client.clone()).list(&ListParams::default()).await.map_err(failure)?.items)
}

/// One Cell.
pub async fn get(client: &Client, name: &str) -> Result<Cell, Failure> {
    let cell = Api::<Cell>::all(client.clone()).get_opt(name).await.map_err(failure)?;
    cell.ok_or_else(|| failed(format!("Cell {name:?} does not exist")).hint("`bko-install cell list` shows the cells"))
}

/// The Stores of a namespace.
pub async fn stores(client: &Client, namespace: &str) -> Result<Vec<Store>, Failure> {
    Ok(Api::<Store>::namespaced(client.clone(), namespace).list(&ListParams::default()).await.map_err(failure)?.items)
}

/// The Stores of all namespaces.
pub(crate) async fn all_stores(client: &Client) -> Result<Vec<Store>, Failure> {
    Ok(Api::<Store>::all(client.clone()).list(&ListParams::default()).await.map_err(failure)?.items)
}

/// The namespace of the cell if one is named, else the one that is given, else the client's.
pub async fn locate(client: &Client, cell: Option<&str>, namespace: Option<&str>) -> Result<String, Failure> {
    match cell {
        Some(name) => Ok(get(client, name).await?.spec.namespace),
        None => Ok(namespace.unwrap_or(client.default_namespace()).to_owned()),
    }
}

/// A Cell's namespace, if it is safe to grant: the Cell's author has chosen it, and the grant is applied unread.
pub(crate) async fn grantable_namespace(client: Client, name: &str, server: &str) -> Result<String, Failure> {
    let cells = Api::<Cell>::all(client).list(&ListParams::default()).await.map_err(|error| plain(&error))?.items;
    let Some(cell) = cells.iter().find(|cell| cell.name_any() == name) else {
        return Err(failed(format!("Cell \"{name}\" does not exist")).hint("create the Cell, or pass --namespace"));
    };
    let namespace = cell.spec.namespace.as_str();
    let is_ready = |other: &&Cell| other.status.as_ref().is_some_and(|status| status.ready);
    let holder = cells.iter().filter(is_ready).find(|other| other.spec.namespace == namespace && *other != cell);
    let why = match holder {
        Some(holder) => format!("is granted to Cell \"{}\"", holder.name_any()),
        None if namespace.starts_with("kube-") || [server, OPERATOR_NAMESPACE].contains(&namespace) => {
            "contains a control plane".to_owned()
        }
        None => return Ok(namespace.to_owned()),
    };
    let error = format!("Cell \"{name}\" uses the namespace \"{namespace}\", which {why}");
    let hint = format!("give the cell its own namespace, or confirm with --namespace {namespace}");
    Err(refused(error).hint(hint))
}

/// The namespace of the installed server.
pub(crate) async fn server_namespace(client: Client) -> Result<String, Failure> {
    let hint = "pass --server-namespace";
    let kind = ApiResource::from_gvk(&GroupVersionKind::gvk("rbac.authorization.k8s.io", "v1", "ClusterRoleBinding"));
    let binding = Api::<DynamicObject>::all_with(client, &kind).get_opt(MANAGER).await;
    let binding = binding.map_err(|error| Failure::from(plain(&error)).hint(hint))?;
    let namespace = binding.and_then(|binding| binding.data["subjects"][0]["namespace"].as_str().map(str::to_owned));
    namespace.ok_or_else(|| failed("delivery is not installed in this cluster").hint(hint))
}

fn failure(error: kube::Error) -> Failure {
    match error {
        kube::Error::Api(status) if status.code == 404 => failed("delivery is not installed in this cluster")
            .hint("check --context, or add `--set delivery.enabled=true` to `bko-install cluster init`"),
        other => plain(&other).into(),
    }
}
