//! A watch without a cache. IO: that watch.
//!
//! It goes on from a list that its caller has read, and keeps nothing, so a namespace costs no second list.

use std::time::Duration;

use futures::TryStreamExt as _;
use kube::api::{ListParams, WatchEvent, WatchParams};
use kube::core::{ApiResource, DynamicObject, ObjectMeta, PartialObjectMeta};
use kube::{Api, Client};
use tokio::time::sleep;

use crate::backoff::Backoff;

const FIRST_PAUSE: Duration = Duration::from_secs(1);
const BACKOFF: Backoff = Backoff::new(FIRST_PAUSE, Duration::from_secs(30));

type Objects = Api<PartialObjectMeta<DynamicObject>>;

/// Reports each change after `version`: the new metadata, or `None` if an object is gone or anything may have changed.
pub async fn changes(
    client: Client,
    resource: ApiResource,
    namespace: String,
    mut version: String,
    changed: impl Fn(Option<&ObjectMeta>),
) {
    let (objects, mut backoff) = (Objects::namespaced_with(client, &namespace, &resource), BACKOFF);
    loop {
        // The API server ends a watch every few minutes. One that shuts down, or a proxy, may end each at once.
        let earliest_restart = sleep(FIRST_PAUSE);
        let Err(code) = follow(&objects, &mut version, &changed).await else {
            backoff = BACKOFF;
            earliest_restart.await;
            continue;
        };
        // 410 only says that the version is too old.
        if code != Some(410) {
            tracing::warn!(
                object.kind = resource.kind,
                object.namespace = namespace,
                code,
                "watch failed, trying again"
            );
        }
        sleep(backoff.next_pause()).await;
        let list = objects.list(&ListParams::default().limit(1)).await;
        if let Some(now) = list.ok().and_then(|list| list.metadata.resource_version) {
            version = now;
            changed(None);
        } else if code == Some(403) {
            // The caller finds out what that means.
            changed(None);
        }
    }
}

/// An error is the status code, if there is one. A message could quote a Secret.
async fn follow(
    objects: &Objects,
    version: &mut String,
    changed: &impl Fn(Option<&ObjectMeta>),
) -> Result<(), Option<u16>> {
    let code = |error: kube::Error| if let kube::Error::Api(status) = error { Some(status.code) } else { None };
    let mut events = Box::pin(objects.watch(&WatchParams::default(), version).await.map_err(code)?);
    while let Some(event) = events.try_next().await.map_err(code)? {
        let reached = match event {
            WatchEvent::Added(object) | WatchEvent::Modified(object) => {
                changed(Some(&object.metadata));
                object.metadata.resource_version
            }
            WatchEvent::Deleted(object) => {
                changed(None);
                object.metadata.resource_version
            }
            WatchEvent::Bookmark(bookmark) => Some(bookmark.metadata.resource_version),
            WatchEvent::Error(status) => return Err(Some(status.code)),
        };
        *version = reached.ok_or(None)?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::sync::atomic::{AtomicUsize, Ordering};

    use k8s_openapi::api::core::v1::Secret;
    use kube::client::Body;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_watch_that_ends_at_once_is_started_again_after_a_pause() {
        let started = Arc::new(AtomicUsize::new(0));
        let counted = started.clone();
        let server = tower::service_fn(move |_: http::Request<Body>| {
            // A failure makes the watch pause, so that the paused clock moves even if it spins.
            let code = if counted.fetch_add(1, Ordering::Relaxed) < 100 { 200 } else { 500 };
            std::future::ready(http::Response::builder().status(code).body(Body::empty()))
        });
        let secrets = ApiResource::erase::<Secret>(&());
        let watch = changes(Client::new(server, "n"), secrets, "n".into(), "1".into(), |_| {});
        let _ = tokio::time::timeout(FIRST_PAUSE * 5 / 2, watch).await;
        assert_eq!(started.load(Ordering::Relaxed), 3);
    }
}
