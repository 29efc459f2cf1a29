//! Streams of watch events for any kind, from one copy of kube's `watcher`.
//!
//! In: an `Api` and a selector. Out: typed events, without backoff. IO: lists and watches of whole objects.
//!
//! kube compiles its state machine and HTTP calls again for each type of object. Here it only carries each object's
//! JSON text, which is decoded afterwards.

use std::borrow::Cow;
use std::fmt;
use std::task::{Poll, ready};

use futures::stream::{self, BoxStream};
use futures::{StreamExt as _, future};
use kube::core::{DynamicResourceScope, ObjectMeta};
use kube::runtime::WatchStreamExt as _;
use kube::runtime::watcher::{Config, Error, Event, watcher};
use kube::{Api, Client, Resource};
use serde::de::{DeserializeOwned, Error as _};
use serde::{Deserialize, Deserializer};
use serde_json::Value;

/// The events of a watch. After an error, the next poll tries again at once.
pub type Events<T> = BoxStream<'static, Result<Event<T>, Error>>;

/// Watches the objects that `config` selects.
pub fn watch_all<K: Resource + DeserializeOwned + Send + 'static>(api: Api<K>, config: Config) -> Events<K> {
    let path = api.resource_url().to_owned();
    watch_path(api.into_client(), path, config)
}

/// Watches one object by its name. An item is `None` if the object does not exist.
pub fn watch_object<K: Resource + DeserializeOwned + Send + 'static>(
    api: Api<K>,
    name: &str,
) -> BoxStream<'static, Result<Option<K>, Error>> {
    let mut is_listed = false;
    let mut state = move |event: Event<K>| match event {
        Event::Init => {
            is_listed = false;
            None
        }
        Event::InitApply(object) => {
            is_listed = true;
            Some(Some(object))
        }
        Event::InitDone => (!is_listed).then_some(None),
        Event::Apply(object) => Some(Some(object)),
        Event::Delete(_) => Some(None),
    };
    let events = watch_all(api, Config::default().fields(&format!("metadata.name={name}")));
    events.filter_map(move |event| future::ready(event.map(&mut state).transpose())).boxed()
}

/// The events of a watch of this kind. Each error is logged, and followed by a pause.
pub fn retrying<T: Send + 'static>(
    events: BoxStream<'static, Result<T, Error>>,
    kind: &'static str,
) -> BoxStream<'static, T> {
    let log = move |error: Error| {
        tracing::warn!(object.kind = kind, error = crate::reason::of_watch(&error), "watch failed, trying again");
    };
    events.default_backoff().filter_map(move |event| future::ready(event.map_err(log).ok())).boxed()
}

/// Watches the collection at a path such as `/api/v1/pods`, and decodes each object as a `T`.
pub(super) fn watch_path<T: DeserializeOwned + Send + 'static>(
    client: Client,
    path: String,
    config: Config,
) -> Events<T> {
    let mut watch = RawWatch::start(client, path, config);
    let events = stream::poll_fn(move |context| {
        let event = ready!(watch.events.poll_next_unpin(context));
        Poll::Ready(event.map(|event| watch.decode::<T>(event?)))
    });
    events.boxed()
}

/// A watch whose objects are not decoded yet, with what is needed to restart it.
struct RawWatch {
    api: Api<RawObject>,
    config: Config,
    events: Events<RawObject>,
}

impl RawWatch {
    fn start(client: Client, path: String, config: Config) -> Self {
        let api = Api::<RawObject>::all_with(client, &CollectionPath(path));
        Self { events: watcher(api.clone(), config.clone()).boxed(), api, config }
    }

    fn decode<T: DeserializeOwned>(&mut self, event: Event<RawObject>) -> Result<Event<T>, Error> {
        let is_listing = matches!(event, Event::InitApply(_));
        let decode = |object: RawObject| serde_json::from_str::<T>(&object.text);
        let decoded = match event {
            Event::Init => Ok(Event::Init),
            Event::InitApply(object) => decode(object).map(Event::InitApply),
            Event::InitDone => Ok(Event::InitDone),
            Event::Apply(object) => decode(object).map(Event::Apply),
            Event::Delete(object) => decode(object).map(Event::Delete),
        };
        decoded.map_err(|error| self.fail(error, is_listing))
    }

    /// Turns a decoder's error into a watch's error, and abandons the list that is being read.
    fn fail(&mut self, mut error: serde_json::Error, is_listing: bool) -> Error {
        // The decoder's message may quote a value.
        if self.api.resource_url().ends_with("/secrets") {
            error = serde_json::Error::custom("a Secret cannot be decoded");
        }
        if !is_listing {
            return Error::WatchFailed(kube::Error::SerdeError(error));
        }
        // If the list were completed without this object, the caller would take the object for deleted.
        self.events = watcher(self.api.clone(), self.config.clone()).boxed();
        Error::InitialListFailed(kube::Error::SerdeError(error))
    }
}

/// An object of any kind as JSON text.
#[derive(Clone)]
struct RawObject {
    /// Holds only the resource version, at which kube resumes the watch.
    metadata: ObjectMeta,
    text: String,
}

/// Omits the text, which may be a Secret's.
impl fmt::Debug for RawObject {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("RawObject").finish_non_exhaustive()
    }
}

impl<'de> Deserialize<'de> for RawObject {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        // A `RawValue` cannot be read from an event whose `object` precedes its `type`, as a proxy may write it.
        let object = Value::deserialize(deserializer)?;
        let resource_version = object["metadata"]["resourceVersion"].as_str().map(str::to_owned);
        let text = object.to_string();
        Ok(Self { metadata: ObjectMeta { resource_version, ..ObjectMeta::default() }, text })
    }
}

/// The URL path of a collection, with its namespace.
struct CollectionPath(String);

/// Lists and watches need only the path, so the names of the kind stay empty.
impl Resource for RawObject {
    type DynamicType = CollectionPath;
    type Scope = DynamicResourceScope;

    fn url_path(path: &CollectionPath, _namespace: Option<&str>) -> String {
        path.0.clone()
    }

    fn kind(_: &CollectionPath) -> Cow<'_, str> {
        Cow::default()
    }

    fn group(_: &CollectionPath) -> Cow<'_, str> {
        Cow::default()
    }

    fn version(_: &CollectionPath) -> Cow<'_, str> {
        Cow::default()
    }

    fn plural(_: &CollectionPath) -> Cow<'_, str> {
        Cow::default()
    }

    fn meta(&self) -> &ObjectMeta {
        &self.metadata
    }

    fn meta_mut(&mut self) -> &mut ObjectMeta {
        &mut self.metadata
    }
}

#[cfg(test)]
mod tests {
    use k8s_openapi::api::core::v1::Secret;
    use kube::client::Body;
    use serde_json::json;

    use super::*;

    /// Lists `items` at version 1. A Secret is added at version 2, and deleted at version 3.
    fn secrets(items: Value) -> Api<Secret> {
        let server = tower::service_fn(move |request: http::Request<Body>| {
            assert_eq!(request.uri().path(), "/api/v1/namespaces/n/secrets");
            let query = request.uri().query().unwrap();
            let body = if !query.contains("watch=true") {
                json!({"metadata": {"resourceVersion": "1"}, "items": items})
            } else if query.contains("resourceVersion=2") {
                json!({"object": {"metadata": {"resourceVersion": "3"}}, "type": "DELETED"})
            } else {
                json!({"type": "ADDED", "object": {"metadata": {"resourceVersion": "2"}}})
            };
            future::ready(http::Response::builder().body(Body::from(format!("{body}\n").into_bytes())))
        });
        Api::namespaced(Client::new(server, "n"), "n")
    }

    #[tokio::test]
    async fn a_watch_resumes_at_the_version_of_its_last_event() {
        let exists = watch_object(secrets(json!([])), "a").map(|secret| secret.unwrap().is_some());
        assert_eq!(exists.take(3).collect::<Vec<_>>().await, [false, true, false]);
    }

    #[tokio::test]
    async fn a_secret_that_cannot_be_decoded_is_neither_absent_nor_quoted() {
        let mut states = watch_object(secrets(json!([{"data": "hunter2"}])), "a");
        for _ in 0..2 {
            let error = states.next().await.unwrap().unwrap_err();
            assert!(matches!(error, Error::InitialListFailed(_)), "{error}");
            assert!(!format!("{error:?}").contains("hunter2"));
        }
    }
}
