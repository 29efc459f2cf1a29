//! What became of objects that are recorded and no longer wanted.

use std::collections::BTreeSet;
use std::time::Duration;

use bko_base::names::{CONTROLLER_MANAGER, INSTALLER_MANAGER, PREDECESSOR_MANAGER};
use bko_base::object::{Live, ObjectId};
use bko_core::manifest::OWN_LABEL;
use bko_core::plan::orphan::{self, Observed, Step};
use bko_core::plan::{InventoryEntry, Orphan, PruneGuard};
use futures::{StreamExt as _, TryStreamExt as _, stream};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::APIResource;
use kube::api::ListParams;
use kube::core::{ApiResource, DynamicObject, ObjectList, Request, Resource as _};
use serde_json::Value;

use super::{Cluster, Event, RequestError};

/// How often pods that end are looked at.
const LOOK: Duration = Duration::from_millis(500);

/// Field managers whose objects belong to the installation although no record has them.
const MANAGERS: [&str; 3] = [INSTALLER_MANAGER, CONTROLLER_MANAGER, PREDECESSOR_MANAGER];

/// Looks at recorded objects. `inventory` is all that is ours: what a namespace
/// holds besides is foreign.
///
/// # Errors
/// When the cluster cannot be looked at.
pub async fn orphans(
    cluster: &Cluster,
    entries: Vec<InventoryEntry>,
    inventory: &[InventoryEntry],
) -> Result<Vec<(InventoryEntry, Orphan)>, RequestError> {
    let going = &entries;
    let one = |entry: InventoryEntry| async move {
        let orphan = look(cluster, &entry, inventory, going).await?;
        Ok::<_, RequestError>((entry, orphan))
    };
    stream::iter(entries.clone()).map(one).buffer_unordered(cluster.limits.concurrency).try_collect().await
}

async fn look(
    cluster: &Cluster,
    entry: &InventoryEntry,
    inventory: &[InventoryEntry],
    going: &[InventoryEntry],
) -> Result<Orphan, RequestError> {
    let live = cluster.get_if_served(&entry.id).await?;
    let mut observed = Observed { entry, live: live.as_ref(), foreign: None, instances: None };
    loop {
        match orphan::decide(&observed) {
            Step::ListNamespace => {
                observed.foreign = Some(cluster.foreign_objects(&entry.id.name, inventory, going).await?)
            }
            Step::CountInstances(definition) => observed.instances = Some(cluster.instances(definition).await?.len()),
            Step::Tracked(owner) => return Err(RequestError::Tracked { object: Box::new(entry.id.clone()), owner }),
            Step::Done(mut orphan) => {
                if let (Orphan::Ours { guards, .. }, Some(live)) = (&mut orphan, &live)
                    && guards.is_empty()
                    && cluster.holds_own_data(&entry.id, live).await?
                {
                    guards.push(PruneGuard::Volume);
                }
                return Ok(orphan);
            }
        }
    }
}

impl Cluster {
    /// The live object; `None` also when its kind is no longer served.
    pub(crate) async fn get_if_served(&self, id: &ObjectId) -> Result<Option<Value>, RequestError> {
        if self.find_resource(id).await?.is_none() {
            return Ok(None);
        }
        self.get(id).await
    }

    /// Whether this object of an own component is a volume or a claim, or a custom resource that owns a claim, as a
    /// database does, perhaps through a StatefulSet. The garbage collector deletes a claim with its owner.
    pub(crate) async fn holds_own_data(&self, id: &ObjectId, live: &Value) -> Result<bool, RequestError> {
        if Live(live).label(OWN_LABEL).is_none() {
            return Ok(false);
        }
        if id.group.is_empty() {
            return Ok(matches!(id.kind.as_str(), "PersistentVolumeClaim" | "PersistentVolume"));
        }
        if !id.group.contains('.') || id.group.ends_with(".k8s.io") {
            return Ok(false);
        }
        let kind = ObjectId::core("PersistentVolumeClaim", id.namespace.as_deref(), "");
        let resource = self.resource(&kind).await?;
        let claims = match self.list_at(&kind, &resource, &ListParams::default(), Whole::Metadata).await {
            // An object without a namespace may own a claim anywhere, and this account cannot rule that out.
            Err(RequestError::Forbidden { .. }) if id.namespace.is_none() => return Ok(true),
            claims => claims?,
        };
        let claims = claims.into_iter().map(|claim| claim.metadata).collect();
        Box::pin(self.owns_any(Live(live).uid().unwrap_or_default(), claims)).await
    }

    /// Objects of a namespace that are neither recorded nor made by Kubernetes
    /// itself, nor taken by the garbage collector once `going` is deleted. Objects of own components that stay count too.
    pub(crate) async fn foreign_objects(
        &self,
        namespace: &str,
        inventory: &[InventoryEntry],
        going: &[InventoryEntry],
    ) -> Result<Vec<ObjectId>, RequestError> {
        let recorded: BTreeSet<_> = inventory.iter().map(|entry| entry.id.to_ref()).collect();
        let kinds = self.namespaced_kinds().await?;
        let lists = stream::iter(kinds).map(|(resource, kind)| async move {
            Ok::<_, RequestError>((kind, self.list(&resource, namespace).await?))
        });
        let lists: Vec<_> = lists.buffer_unordered(self.limits.concurrency).try_collect().await?;
        let (mut kinds, mut listed) = (Vec::new(), Vec::new());
        for (kind, objects) in lists {
            for DynamicObject { metadata, .. } in objects {
                let name = metadata.name.clone().unwrap_or_default();
                listed.push((ObjectId { namespace: Some(namespace.to_owned()), name, ..kind.clone() }, metadata));
            }
            kinds.push(kind);
        }
        let collected = orphan::collected(&listed, &kinds, going);
        let mut foreign = Vec::new();
        for (id, metadata) in &listed {
            // Such a controller also writes to what its users own, so only its Leases are ours.
            let controllers = self.families.iter().filter_map(|one| one.controller).filter(|_| id.kind == "Lease");
            let managers: Vec<&str> = controllers.map(|controller| controller.manager).chain(MANAGERS).collect();
            let is_collected = metadata.uid.as_deref().is_some_and(|uid| collected.contains(uid));
            let holds_namespace = if recorded.contains(&id.to_ref()) {
                metadata.labels.as_ref().is_some_and(|labels| labels.contains_key(OWN_LABEL))
            } else {
                orphan::is_foreign(id, metadata, &managers)
            };
            if holds_namespace && !is_collected {
                foreign.push(id.clone());
            }
        }
        Ok(foreign)
    }

    /// The objects of a custom resource definition, in all namespaces.
    pub(crate) async fn instances(&self, definition: &Value) -> Result<Vec<(ObjectId, DynamicObject)>, RequestError> {
        let text = |pointer: &str| definition.pointer(pointer).and_then(Value::as_str).unwrap_or_default().to_owned();
        let versions = definition.pointer("/spec/versions").and_then(Value::as_array).into_iter().flatten();
        let served: Vec<_> = versions.filter(|version| version["served"] == true).collect();
        let stored = served.iter().find(|version| version["storage"] == true).or(served.first());
        let Some(version) = stored.and_then(|version| version["name"].as_str()) else { return Ok(Vec::new()) };
        let kind = ObjectId::new(&text("/spec/group"), version, &text("/spec/names/kind"), None, "");
        let Some(resource) = self.find_resource(&kind).await? else { return Ok(Vec::new()) };
        let all = self.list_at(&kind, &resource, &ListParams::default(), Whole::Objects).await?;
        let id = |object: &DynamicObject| ObjectId {
            namespace: object.metadata.namespace.clone(),
            name: object.metadata.name.clone().unwrap_or_default(),
            ..kind.clone()
        };
        Ok(all.into_iter().map(|object| (id(&object), object)).collect())
    }

    pub(super) async fn list(
        &self,
        resource: &ApiResource,
        namespace: &str,
    ) -> Result<Vec<DynamicObject>, RequestError> {
        let kind = ObjectId::new(&resource.group, &resource.version, &resource.kind, Some(namespace), "");
        self.list_at(&kind, resource, &ListParams::default(), Whole::Metadata).await
    }

    /// Objects of a kind with these labels, whole, in the namespace that `kind` names.
    pub(crate) async fn labelled(&self, kind: &ObjectId, labels: &str) -> Result<Vec<DynamicObject>, RequestError> {
        let Some(resource) = self.find_resource(kind).await? else { return Ok(Vec::new()) };
        self.list_at(kind, &resource, &ListParams::default().labels(labels), Whole::Objects).await
    }

    /// Waits until a namespace has no pods. Also returns at the deadline, or if pods may not be
    /// listed. If a namespace is deleted while it has pods, its controller rechecks it only after
    /// half their grace period, however soon they end.
    pub(crate) async fn without_pods(&self, namespace: &str) -> Result<(), RequestError> {
        let kind = ObjectId::core("Pod", Some(namespace), "");
        let resource = self.resource(&kind).await?;
        while super::request::now() < self.limits.deadline {
            match self.list_at(&kind, &resource, &ListParams::default(), Whole::Metadata).await {
                Ok(pods) if pods.is_empty() => return Ok(()),
                Err(RequestError::Forbidden { .. }) => return Ok(()),
                listed => drop(listed?),
            }
            tokio::select! {
                () = tokio::time::sleep(LOOK) => {}
                () = self.interrupt.cancelled() => return Err(RequestError::Interrupted),
            }
        }
        Ok(())
    }

    /// Everything of a kind; nothing when it cannot be listed there.
    async fn list_at(
        &self,
        kind: &ObjectId,
        resource: &ApiResource,
        params: &ListParams,
        whole: Whole,
    ) -> Result<Vec<DynamicObject>, RequestError> {
        let request = match &kind.namespace {
            Some(namespace) => format!("list {} in namespace \"{namespace}\"", resource.plural),
            None => format!("list {} in the whole cluster", resource.plural),
        };
        let collection = Request::new(DynamicObject::url_path(resource, kind.namespace.as_deref()));
        let built = match whole {
            Whole::Objects => collection.list(params),
            Whole::Metadata => collection.list_metadata(params),
        };
        let list: Result<ObjectList<DynamicObject>, _> = self.send_raw(&request, kind, built).await;
        match list {
            Ok(list) => Ok(list.items),
            Err(RequestError::Refused { code: 404 | 405, .. }) => Ok(Vec::new()),
            Err(error) => Err(error),
        }
    }

    /// Every kind that lives in namespaces and can be listed and deleted. An
    /// API service that is down hides its kinds, and is named.
    pub(crate) async fn namespaced_kinds(&self) -> Result<Vec<(ApiResource, ObjectId)>, RequestError> {
        let none = ObjectId::new("", "", "", None, "");
        let groups = self.repeat_plain("list API groups", &none, || self.client.list_api_groups()).await?;
        let mut versions = vec![(String::new(), "v1".to_owned())];
        versions.extend(groups.groups.into_iter().filter_map(|group| {
            let version = group.preferred_version.or(group.versions.into_iter().next())?;
            Some((group.name, version.version))
        }));
        let mut kinds = Vec::new();
        for (group, version) in versions {
            let id = ObjectId { group: group.clone(), version: version.clone(), ..none.clone() };
            let list = match self.kinds.list(&id).await {
                Ok(list) => list,
                Err(error) => {
                    let message =
                        format!("API {} does not respond: {error}; its resources cannot be listed", id.api_version());
                    self.report(Event::Warning { message });
                    continue;
                }
            };
            let usable = |r: &APIResource| {
                r.namespaced
                    && !r.name.contains('/')
                    && ["list", "delete"].iter().all(|v| r.verbs.iter().any(|own| own == v))
            };
            for r in list.iter().filter(|r| usable(r)) {
                let kind = ObjectId { kind: r.kind.clone(), ..id.clone() };
                let gvk = kube::core::GroupVersionKind::gvk(&group, &version, &r.kind);
                kinds.push((ApiResource::from_gvk_with_plural(&gvk, &r.name), kind));
            }
        }
        Ok(kinds)
    }
}

/// How much of an object is asked for.
#[derive(Clone, Copy)]
enum Whole {
    Objects,
    Metadata,
}
