//! Reads the cluster of an environment, and writes to it for `--apply`. IO: API servers.

use bko_base::emit;
use bko_delivery_core::api::{DataSet, PackageDeployment, Store};
use bko_delivery_core::policy::{self, Cell, Environment};
use bko_delivery_core::tree::Change;
use bko_engine::cluster::client::plain;
use kube::api::{Api, ApiResource, DynamicObject, ListParams, Patch, PatchParams};
use serde_json::Value;

use super::{Attempt, MANAGER, Session, Site, Written};
use crate::ops::{Failure, refused, usage};

/// The field managers of Flux and Argo CD.
const GITOPS: [&str; 2] = ["kustomize-controller", "argocd-controller"];

impl Session<'_> {
    /// The current context is never used: it may be any cluster.
    pub(super) fn context(&self, environment: &Environment) -> Option<String> {
        self.clusters.named().filter(|_| environment.name == self.request.to).or(environment.context.clone())
    }

    pub(super) async fn connect(&self, environment: &Environment) -> Result<kube::Client, Failure> {
        let missing = || usage(format!("{} has no context in {}", environment.name, policy::FILE));
        self.clusters.connect(Some(self.context(environment).ok_or_else(missing)?)).await
    }

    async fn deployments(&self, environment: &Environment, cell: &Cell) -> Result<Api<PackageDeployment>, Failure> {
        Ok(Api::namespaced(self.connect(environment).await?, &cell.namespace()))
    }

    pub(super) async fn live(
        &self,
        environment: &Environment,
        cell: &Cell,
    ) -> Result<Option<PackageDeployment>, Failure> {
        let api = self.deployments(environment, cell).await?;
        Ok(api.get_opt(&self.request.package.name).await.map_err(|error| plain(&error))?)
    }

    pub(super) async fn live_stores(&self, environment: &Environment, cells: &[&Cell]) -> Result<Vec<Value>, Failure> {
        let (client, mut objects) = (self.connect(environment).await?, Vec::new());
        for cell in cells {
            for kind in [ApiResource::erase::<Store>(&()), ApiResource::erase::<DataSet>(&())] {
                let api = Api::<DynamicObject>::namespaced_with(client.clone(), &cell.namespace(), &kind);
                for object in api.list(&ListParams::default()).await.map_err(|error| plain(&error))? {
                    objects.push(serde_json::to_value(object)?);
                }
            }
        }
        Ok(objects)
    }

    /// Applies the object if it is still as it was read, and if a dry run shows a difference.
    pub(super) async fn apply(&self, site: &Site, object: &Value) -> Result<Attempt, Failure> {
        let (name, live) = (&site.place.package, site.live.as_ref());
        let entries = live.and_then(|live| live.metadata.managed_fields.as_ref()).into_iter().flatten();
        if let Some(manager) = entries.filter_map(|entry| entry.manager.as_deref()).find(|name| GITOPS.contains(name)) {
            let error = format!("{manager} manages {name} in {}, and would undo the change", site.place);
            return Err(refused(error).hint("use --git or --pr"));
        }
        let api = self.deployments(&site.environment, &site.cell).await?;
        let mut object = object.clone();
        // No object has version 1. It lets an apply create, and conflict with an object that has appeared meanwhile.
        object["metadata"]["resourceVersion"] =
            live.and_then(|live| live.metadata.resource_version.as_deref()).unwrap_or("1").into();
        let mut parameters = PatchParams::apply(MANAGER).force().dry_run();
        loop {
            let applied = match api.patch(name, &parameters, &Patch::Apply(&object)).await {
                Ok(applied) => applied,
                Err(kube::Error::Api(status)) if status.code == 409 => {
                    return Ok(Attempt::Lost(status.message.clone()));
                }
                Err(error) => {
                    return Err(plain(&error).context(format!("cannot apply {name} in {}", site.place)).into());
                }
            };
            let path = format!("{}/{name}", site.cell.namespace());
            let diff = Change { path, before: live.map(spec), after: spec(&applied) }.diff();
            if diff.is_empty() || self.request.dry_run || !parameters.dry_run {
                return Ok(Attempt::Written(Written::of(diff)));
            }
            parameters.dry_run = false;
        }
    }
}

fn spec(object: &PackageDeployment) -> String {
    emit::to_yaml(&serde_json::to_value(&object.spec).unwrap_or_default())
}
