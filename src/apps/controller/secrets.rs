//! The watch of one project's Secrets. IO: that watch.
//!
//! It goes on from the list that a pass has read, and keeps nothing, so a project costs no second list.

use std::time::Duration;

use futures::TryStreamExt as _;
use k8s_openapi::api::core::v1::Secret;
use kube::api::{ListParams, WatchEvent, WatchParams};
use kube::core::{ObjectMeta, PartialObjectMeta};
use kube::{Api, Client};

const FIRST_PAUSE: Duration = Duration::from_secs(1);
const LONGEST_PAUSE: Duration = Duration::from_secs(30);

type Secrets = Api<PartialObjectMeta<Secret>>;

/// Tells of each change after `version`: of the new Secret, or of `None` if one is gone or anything may have changed.
pub(crate) async fn watch(
    client: Client,
    namespace: String,
    mut version: String,
    changed: impl Fn(Option<&ObjectMeta>),
) {
    let (secrets, mut pause) = (Secrets::namespaced(client, &namespace), FIRST_PAUSE);
    loop {
        // The API server ends a watch every few minutes.
        let Err(code) = follow(&secrets, &mut version, &changed).await else {
            pause = FIRST_PAUSE;
            continue;
        };
        // 410 only says that the version is too old.
        if code != Some(410) {
            tracing::warn!(object.kind = "Secret", object.namespace = namespace, code, "watch failed, trying again");
        }
        tokio::time::sleep(pause).await;
        pause = (pause * 2).min(LONGEST_PAUSE);
        let list = secrets.list(&ListParams::default().limit(1)).await;
        if let Some(now) = list.ok().and_then(|list| list.metadata.resource_version) {
            version = now;
            changed(None);
        } else if code == Some(403) {
            // The pass finds out what that means.
            changed(None);
        }
    }
}

/// An error is the status code, if there is one. A message could quote a Secret.
async fn follow(
    secrets: &Secrets,
    version: &mut String,
    changed: &impl Fn(Option<&ObjectMeta>),
) -> Result<(), Option<u16>> {
    let code = |error: kube::Error| if let kube::Error::Api(status) = error { Some(status.code) } else { None };
    let mut events = Box::pin(secrets.watch(&WatchParams::default(), version).await.map_err(code)?);
    while let Some(event) = events.try_next().await.map_err(code)? {
        let reached = match event {
            WatchEvent::Added(secret) | WatchEvent::Modified(secret) => {
                changed(Some(&secret.metadata));
                secret.metadata.resource_version
            }
            WatchEvent::Deleted(secret) => {
                changed(None);
                secret.metadata.resource_version
            }
            WatchEvent::Bookmark(bookmark) => Some(bookmark.metadata.resource_version),
            WatchEvent::Error(status) => return Err(Some(status.code)),
        };
        *version = reached.ok_or(None)?;
    }
    Ok(())
}
