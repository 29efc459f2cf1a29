//! Saved objects against a cluster: what is there, and putting back what is not.

use std::cell::RefCell;
use std::collections::BTreeMap;

use anyhow::{Context as _, Result, bail};
use bko_base::json;
use bko_base::names::RESTORING;
use bko_base::object::{Live, ObjectId};
use futures::{StreamExt as _, TryStreamExt as _, stream};
use http::Method;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::APIResourceList;
use kube::Client;
use serde::Serialize;
use serde_json::Value;

use super::originals::Originals;
use super::shape::{self, Classes, MARK};
use crate::api::{self, MANAGER};
use crate::contract::Conflict;
use crate::failpoint::Countdown;

/// How many objects are read or written at once.
pub(super) const OBJECTS_AT_ONCE: usize = 8;

/// How a saved object stands in the cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Standing {
    Missing,
    /// This restore has written it.
    Ours,
    Same,
    Differs,
}

/// One operation of a JSON Patch.
#[derive(Serialize)]
struct PatchOperation<'a> {
    op: &'a str,
    path: &'a str,
    value: Value,
}

/// A saved object that the cluster has now.
struct Made<'a> {
    saved: &'a Value,
    id: ObjectId,
    path: String,
    /// Whether this restore has written it.
    is_ours: bool,
    /// That of the live object, as is the generation.
    uid: Option<String>,
    generation: i64,
}

/// The objects of a cluster, as one restore reads and writes them.
pub(super) struct Objects<'a> {
    pub(super) client: &'a Client,
    pub(super) classes: &'a Classes,
    pub(super) originals: &'a Originals,
    /// The value of [`MARK`].
    pub(super) mark: &'a str,
    /// The API paths of the objects that are written with [`RESTORING`].
    pub(super) held: &'a [String],
    /// The resources of each API version that was found served.
    pub(super) served: RefCell<BTreeMap<String, APIResourceList>>,
}

impl Objects<'_> {
    /// The path of an object's collection, unless its kind is not served.
    async fn collection(&self, id: &ObjectId) -> Result<Option<String>> {
        let root = format!("/{}/{}", if id.group.is_empty() { "api" } else { "apis" }, id.api_version());
        let plural = |list: &APIResourceList| {
            let of_kind = list.resources.iter().filter(|resource| resource.kind == id.kind);
            of_kind.map(|resource| &resource.name).find(|name| !name.contains('/')).cloned()
        };
        let mut found = self.served.borrow().get(&root).and_then(plural);
        if found.is_none() {
            let Some(answer) = api::find(self.client, &root).await? else { return Ok(None) };
            let list: APIResourceList = answer.decode()?;
            found = plural(&list);
            self.served.borrow_mut().insert(root.clone(), list);
        }
        let scope = id.namespace.as_ref().map(|namespace| format!("/namespaces/{namespace}")).unwrap_or_default();
        Ok(found.map(|plural| format!("{root}{scope}/{plural}")))
    }

    /// How it stands, and the live object.
    pub(super) async fn look(&self, saved: &Value) -> Result<(Standing, Value)> {
        let id = ObjectId::of(saved)?;
        let live = match self.collection(&id).await? {
            Some(collection) => api::get(self.client, &format!("{collection}/{}", id.name)).await?,
            None => None,
        };
        let Some(live) = live else { return Ok((Standing::Missing, Value::Null)) };
        let standing = if Live(&live).is_terminating() {
            bail!("{id} is being deleted: run this command again when it is gone");
        } else if Live(&live).annotation(MARK) == Some(self.mark) {
            Standing::Ours
        } else if shape::is_same(&shape::anew(saved, self.classes), &live) || self.originals.is_unchanged(saved, &live)
        {
            Standing::Same
        } else {
            Standing::Differs
        };
        Ok((standing, live))
    }

    /// Makes them all, and only then gives them owners and status, so that their order does not matter.
    ///
    /// Those without a namespace come first, since the namespaces are among them. Then the namespaces are filled side
    /// by side.
    pub(super) async fn put_back(&self, saved: &[&Value], conflict: Conflict, countdown: &Countdown) -> Result<()> {
        let mut groups = BTreeMap::<Option<String>, Vec<&Value>>::new();
        for &saved in saved {
            groups.entry(ObjectId::of(saved)?.namespace).or_default().push(saved);
        }
        let mut all = self.make_in_order(groups.remove(&None).unwrap_or_default(), conflict, countdown).await?;
        let groups = stream::iter(groups.into_values()).map(|group| self.make_in_order(group, conflict, countdown));
        all.extend(groups.buffered(OBJECTS_AT_ONCE).try_concat().await?);
        let uids = all.iter().filter_map(|made| Some((Live(made.saved).uid()?.to_owned(), made.uid.clone()?)));
        let uids = BTreeMap::from_iter(uids);
        let ours = stream::iter(all.iter().filter(|made| made.is_ours));
        ours.map(|made| self.complete(made, &uids, countdown)).buffered(OBJECTS_AT_ONCE).try_collect::<()>().await
    }

    async fn make_in_order<'s>(
        &self,
        group: Vec<&'s Value>,
        conflict: Conflict,
        countdown: &Countdown,
    ) -> Result<Vec<Made<'s>>> {
        let mut all = Vec::new();
        for saved in group {
            let id = ObjectId::of(saved)?;
            let unserved = || format!("cannot restore {id}: the cluster does not serve {}", id.api_version());
            let collection = self.collection(&id).await?.with_context(unserved)?;
            let made = self.make(saved, &id, &collection, conflict).await;
            let (is_ours, live) = made.with_context(|| format!("cannot restore {id}"))?;
            if is_ours {
                countdown.tick();
            }
            let (uid, generation) = (Live(&live).uid().map(str::to_owned), Live(&live).generation().unwrap_or(1));
            let path = format!("{collection}/{}", id.name);
            all.push(Made { saved, id, path, is_ours, uid, generation });
        }
        Ok(all)
    }

    /// Gives an object its owners and its status. `uids` has the live uid for each saved one.
    async fn complete(&self, made: &Made<'_>, uids: &BTreeMap<String, String>, countdown: &Countdown) -> Result<()> {
        let Made { id, path, .. } = made;
        let owners = shape::owners(made.saved, uids);
        if !owners.is_empty() {
            let linked = self.set(path, "/metadata/ownerReferences", owners.into()).await;
            linked.with_context(|| format!("cannot set the owners of {id}"))?;
            countdown.tick();
        }
        // Kubernetes' own kinds get their status from what really runs.
        let is_custom = id.group.contains('.') && !id.group.ends_with(".k8s.io");
        if let Some(status) = shape::status(made.saved, made.generation).filter(|_| is_custom) {
            let set = match self.set(&format!("{path}/status"), "/status", status.clone()).await {
                Err(kube::Error::Api(refusal)) if refusal.code == 404 => self.set(path, "/status", status).await,
                set => set,
            };
            set.with_context(|| format!("cannot set the status of {id}"))?;
            countdown.tick();
        }
        Ok(())
    }

    /// Whether the object is this restore's now, and what the cluster has.
    async fn make(&self, saved: &Value, id: &ObjectId, collection: &str, conflict: Conflict) -> Result<(bool, Value)> {
        let mut object = shape::anew(saved, self.classes);
        object["metadata"]["annotations"][MARK] = self.mark.into();
        if self.held.contains(&format!("{collection}/{}", id.name)) {
            object["metadata"]["annotations"][RESTORING] = self.mark.into();
        }
        let (method, path) = match (self.look(saved).await?, conflict) {
            ((Standing::Missing, _), _) => (Method::POST, collection.to_owned()),
            ((Standing::Differs, live), Conflict::Replace) => {
                object["metadata"]["resourceVersion"] = live["metadata"]["resourceVersion"].clone();
                (Method::PUT, format!("{collection}/{}", id.name))
            }
            // With `fail`, the plan has found no conflict, so this one is the installer's own work.
            ((standing, live), _) => return Ok((standing == Standing::Ours, live)),
        };
        let path = format!("{path}?fieldManager={MANAGER}");
        Ok((true, api::send(self.client, method, &path, Some(("application/json", &object))).await?.decode()?))
    }

    async fn set(&self, path: &str, field: &str, value: Value) -> kube::Result<()> {
        let patch = json::to_value(&[PatchOperation { op: "add", path: field, value }]);
        let path = format!("{path}?fieldManager={MANAGER}");
        api::send(self.client, Method::PATCH, &path, Some(("application/json-patch+json", &patch))).await.map(drop)
    }
}
