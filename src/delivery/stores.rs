//! Stores in the cluster: their variables for a package, their probes, and the controllers of Store, DataSet and Cell.
//!
//! In: the caches. Out: variables and statuses. IO: Secrets by name, status writes, connections to stores.

mod controllers;
pub mod probe;

use std::collections::BTreeSet;
use std::sync::Arc;

use bko_delivery_core::api::{Cell, DataSet, Store};
use bko_delivery_core::package::Package;
use bko_delivery_core::rights::Access;
use bko_delivery_core::stores::status::ACCESS_DENIED;
use bko_delivery_core::stores::{Catalog, Connection, Problem, SecretData, Variables, lookup, secret_name};
pub use controllers::run;
use k8s_openapi::api::core::v1::Secret;
use kube::{Api, ResourceExt as _};

use crate::caches::Caches;
pub use crate::caches::secrets::Secrets;
use crate::context::Context;

/// The reason while the rights in a store's namespace are not known yet. It is no finding: write nothing.
pub(crate) const ACCESS_PENDING: &str = "AccessPending";

/// The stores of a package.
#[derive(Debug)]
pub struct Resolution {
    /// Their variables, or the first gap.
    pub variables: Result<Variables, Problem>,
    /// The namespaces whose Stores, DataSets, Secrets and rights decide the result.
    pub reads: BTreeSet<String>,
}

/// Resolves the stores of a package whose PackageDeployment is in `origin` and whose workload runs in `namespace`.
///
/// # Errors
/// A Secret cannot be read.
pub async fn resolve(
    context: &Context,
    origin: &str,
    namespace: &str,
    package: &Package,
) -> Result<Resolution, kube::Error> {
    let spec = &package.transform.spec;
    let cells = spec.inputs.iter().chain(&spec.outputs).filter_map(|reference| reference.cell.as_deref());
    let others = cells.filter_map(|name| context.caches.cell(name)).map(|cell| cell.spec.namespace.clone());
    let reads = others.chain([namespace.to_owned()]).collect();
    let links = match lookup(package, origin, namespace, &context.caches) {
        Ok(links) => links,
        Err(problem) => return Ok(Resolution { variables: Err(problem), reads }),
    };
    let mut variables = Variables::default();
    for link in links {
        match connection(context, &link.store).await? {
            Ok(connection) => variables.add(&link.data_set.store, connection),
            Err(problem) => return Ok(Resolution { variables: Err(problem.after(&link.chain)), reads }),
        }
    }
    Ok(Resolution { variables: Ok(variables), reads })
}

/// Reads a store with its Secret.
pub(crate) async fn connection(context: &Context, store: &Store) -> Result<Result<Connection, Problem>, kube::Error> {
    let namespace = store.namespace().unwrap_or_default();
    // Even a store without a Secret needs the rights: else writing a Cell would open the Stores of any namespace.
    if let Err(problem) = require(context.caches.access(&namespace), &namespace) {
        return Ok(Err(problem));
    }
    let Some(secret) = secret_name(store).and_then(|name| context.caches.secrets.get(&namespace, name)) else {
        return Ok(Connection::new(store, None));
    };
    let (name, slot) =
        (secret.metadata.name.as_deref().unwrap_or_default(), context.caches.store_secrets.slot(&secret.metadata));
    let data = slot.get_or_try_init(|| read_secret(&context.client, &namespace, name)).await.inspect_err(|error| {
        if matches!(error, kube::Error::Api(status) if status.code == 403) {
            context.caches.recheck(&namespace);
        }
    })?;
    Ok(Connection::new(store, data.as_ref()))
}

fn require(access: Access, namespace: &str) -> Result<(), Problem> {
    match access {
        Access::Granted => Ok(()),
        Access::Denied(message) => Err(Problem::new(ACCESS_DENIED, message)),
        Access::Pending => Err(Problem::new(ACCESS_PENDING, format!("checking the permissions in {namespace:?}"))),
    }
}

/// The data of a Secret, if it exists.
pub(crate) async fn read_secret(
    client: &kube::Client,
    namespace: &str,
    name: &str,
) -> Result<Option<SecretData>, kube::Error> {
    let secret = Api::<Secret>::namespaced(client.clone(), namespace).get_opt(name).await?;
    Ok(secret.map(|secret| secret.data.unwrap_or_default()))
}

impl Catalog for Caches {
    fn cell(&self, name: &str) -> Option<Arc<Cell>> {
        self.cells.get("", name)
    }

    fn believe(&self, cell: &Cell) -> Result<(), Problem> {
        require(self.cell_access(cell), &cell.spec.namespace)
    }

    fn data_sets(&self, namespace: &str) -> Vec<Arc<DataSet>> {
        self.data_sets.list(namespace)
    }

    fn store(&self, namespace: &str, name: &str) -> Option<Arc<Store>> {
        self.stores.get(namespace, name)
    }
}
