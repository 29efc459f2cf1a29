//! Removes the objects that a PackageDeployment has in other namespaces, where owner references do not reach.
//! It needs the API server and nothing else.

use bko_delivery_core::api::{FINALIZER, PackageDeployment, annotation, label};
use bko_delivery_core::reconcile::observed::{Live, Observed, annotated, labelled, namespace, uid};
use bko_delivery_core::reconcile::plan::Kind;
use bko_runtime::queue::Key;
use bko_runtime::requests::Error;
use kube::ResourceExt as _;
use kube::core::ObjectMeta;
use serde_json::json;

use super::observe::recorded_namespaces;
use super::{Controller, owned_by};

impl Controller {
    /// Adds the finalizer if it is needed and missing. Returns whether it has.
    pub(super) async fn add_finalizer(&self, observed: &Observed) -> Result<bool, Error> {
        let object = &*observed.object;
        let is_elsewhere = observed.target.as_ref().is_ok_and(|target| target != namespace(&object.metadata));
        let is_missing = is_elsewhere && !has_finalizer(object);
        if is_missing {
            self.set_finalizer(object, true).await?;
        }
        Ok(is_missing)
    }

    /// Lets a deleted PackageDeployment go.
    pub(super) async fn finalize(&self, object: Option<&PackageDeployment>) -> Result<(), Error> {
        let Some(object) = object.filter(|object| has_finalizer(object)) else { return Ok(()) };
        for namespace in recorded_namespaces(object) {
            match self.empty(&namespace, uid(&object.metadata)).await {
                // Our rights go with a deleted namespace. If they come back, the sweep removes what is left.
                Err(error) if error.code() == Some(403) => {
                    tracing::warn!(object.name = %Key::of(&object.metadata), %error, "releasing a PackageDeployment without cleaning up");
                }
                emptied => emptied?,
            }
        }
        self.set_finalizer(object, false).await
    }

    async fn empty(&self, namespace: &str, owner: &str) -> Result<(), Error> {
        for kind in Kind::ALL {
            let objects = self.objects(kind, namespace);
            for object in objects.list_metadata(&owned_by(owner)).await? {
                objects.delete(&ObjectMeta { resource_version: None, ..object }).await?;
            }
        }
        Ok(())
    }

    async fn set_finalizer(&self, object: &PackageDeployment, present: bool) -> Result<(), Error> {
        let others = object.finalizers().iter().map(String::as_str).filter(|finalizer| *finalizer != FINALIZER);
        let fields =
            json!({"metadata": {"finalizers": others.chain(present.then_some(FINALIZER)).collect::<Vec<_>>()}});
        self.packages(namespace(&object.metadata)).patch(&object.metadata, None, fields).await.map(drop)
    }

    /// Deletes what was made for this name and is in nobody's care: a finalizer was removed by hand, or a
    /// former leader's write came late.
    pub(super) async fn sweep(&self, key: &Key, object: Option<&PackageDeployment>) -> Result<(), Error> {
        let (owner, recorded) = (key.to_string(), object.map(recorded_namespaces).unwrap_or_default());
        let is_stray = |made: &ObjectMeta| {
            let is_its = object.is_some_and(|object| labelled(made, label::OWNER) == Some(uid(&object.metadata)));
            // A status that was wiped says nothing. In the owner's namespace the garbage collector decides.
            let is_lost = if is_its {
                !recorded.is_empty() && !recorded.contains(namespace(made))
            } else {
                namespace(made) != key.namespace
            };
            is_lost && annotated(made, annotation::OWNER) == Some(&owner) && made.deletion_timestamp.is_none()
        };
        let mut strays = Live::default();
        for cell in self.context.caches.cells.all() {
            self.gather(&mut strays, &cell.spec.namespace, &key.name, &is_stray);
        }
        if strays.objects().is_empty() {
            return Ok(());
        }
        let live = self.packages(&key.namespace).get_metadata(&key.name).await?;
        if live.and_then(|live| live.resource_version) != object.and_then(|object| object.resource_version()) {
            return Err(Error::Overtaken);
        }
        for (kind, stray) in strays.objects() {
            // Anybody in any cell can make such an object. One that cannot be deleted must not stop its "owner".
            match self.objects(kind, namespace(stray)).delete(stray).await {
                Err(Error::Refused { code: 400..429, .. } | Error::Overtaken) if object.is_some() => {}
                deleted => deleted?,
            }
        }
        Ok(())
    }
}

fn has_finalizer(object: &PackageDeployment) -> bool {
    object.finalizers().iter().any(|finalizer| finalizer == FINALIZER)
}
