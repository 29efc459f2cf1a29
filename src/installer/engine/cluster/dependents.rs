//! Waiting for the garbage collector to take what deleted custom resources owned.
//!
//! It learns of a definition late, and cannot tell that an owner is gone once its kind is no longer served. What it
//! has not taken when the definition is deleted stays for ever.

use std::collections::BTreeSet;
use std::time::Duration;

use bko_base::object::ObjectId;
use futures::{StreamExt as _, TryStreamExt as _, stream};
use kube::core::{ApiResource, ObjectMeta};

use super::request::now;
use super::{Cluster, Event, RequestError};

/// The collector looks for new kinds every 30 seconds, and its retries back off beyond that.
const TIMEOUT: Duration = Duration::from_secs(120);
const POLL_INTERVAL: Duration = Duration::from_millis(500);

impl Cluster {
    /// Waits until nothing in the namespaces of these deleted objects names one of their kinds as its owner. What
    /// may not be listed is passed over, and what is still there in the end is named in a warning.
    pub(crate) async fn without_dependents(&self, deleted: &[&ObjectId]) -> Result<(), RequestError> {
        let namespaces: BTreeSet<&str> = deleted.iter().filter_map(|id| id.namespace.as_deref()).collect();
        if namespaces.is_empty() {
            return Ok(());
        }
        let owners: BTreeSet<(&str, &str)> = deleted.iter().map(|id| (&*id.group, &*id.kind)).collect();
        let mut lists = Vec::new();
        for (resource, kind) in self.namespaced_kinds().await? {
            let within = |name: &&str| ObjectId { namespace: Some((*name).to_owned()), ..kind.clone() };
            lists.extend(namespaces.iter().map(|name| (resource.clone(), within(name))));
        }
        let deadline = (now() + TIMEOUT).min(self.limits.deadline);
        loop {
            let looks = stream::iter(lists).map(|(resource, kind)| self.dependent(resource, kind, &owners));
            let found: Vec<_> = looks.buffer_unordered(self.limits.concurrency).try_collect().await?;
            lists = found.into_iter().flatten().collect();
            if lists.is_empty() || now() + POLL_INTERVAL >= deadline {
                break;
            }
            tokio::select! {
                () = tokio::time::sleep(POLL_INTERVAL) => {}
                () = self.interrupt.cancelled() => return Err(RequestError::Interrupted),
            }
        }
        for (_, id) in lists {
            let message =
                format!("the garbage collector has not deleted {id}, whose owner is gone; delete it manually");
            self.report(Event::Warning { message });
        }
        Ok(())
    }

    /// The first object of a kind and namespace that has such an owner.
    async fn dependent(
        &self,
        resource: ApiResource,
        kind: ObjectId,
        owners: &BTreeSet<(&str, &str)>,
    ) -> Result<Option<(ApiResource, ObjectId)>, RequestError> {
        let objects = match self.list(&resource, kind.namespace.as_deref().unwrap_or_default()).await {
            Err(RequestError::Forbidden { .. }) => Vec::new(),
            listed => listed?,
        };
        let first = objects.into_iter().find(|object| awaits_collection(&object.metadata, owners));
        Ok(first.map(|object| (resource, ObjectId { name: object.metadata.name.unwrap_or_default(), ..kind })))
    }
}

fn awaits_collection(metadata: &ObjectMeta, owners: &BTreeSet<(&str, &str)>) -> bool {
    metadata.deletion_timestamp.is_none()
        && metadata.owner_references.iter().flatten().any(|owner| {
            let group = owner.api_version.split_once('/').map_or("", |(group, _)| group);
            owners.contains(&(group, &owner.kind))
        })
}
