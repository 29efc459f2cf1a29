//! Spares a loop the reads of a Secret that has not changed. IO: a watch of that one Secret.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use futures::StreamExt as _;
use k8s_openapi::api::core::v1::Secret;
use kube::Api;
use tokio::time::sleep;
use tokio_util::task::AbortOnDropHandle;

use super::events::watch_object;
use crate::lock;

/// Between a watch that has failed and the next.
const PAUSE: Duration = Duration::from_secs(60);

/// Knows whether a Secret may have changed. While its watch does not work, as without the right to `list` and `watch`
/// that name, every look is a read. The default one watches nothing.
#[derive(Default)]
pub struct Lookout {
    state: Arc<Mutex<State>>,
    _watch: Option<AbortOnDropHandle<()>>,
}

#[derive(Clone, Copy, Default, PartialEq, Eq)]
enum State {
    #[default]
    Unwatched,
    Changed,
    Unchanged,
}

impl Lookout {
    /// Watches until it is dropped.
    pub fn start(secrets: Api<Secret>, name: &str) -> Self {
        let state = Arc::<Mutex<State>>::default();
        let watch = tokio::spawn(follow(secrets, name.to_owned(), Arc::clone(&state)));
        Self { state, _watch: Some(AbortOnDropHandle::new(watch)) }
    }

    /// Runs `read`, unless the Secret has not changed since a read began that went well.
    pub async fn look<T, E>(&self, read: impl Future<Output = Result<T, E>>) -> Option<Result<T, E>> {
        if self.turn(State::Changed, State::Unchanged) == State::Unchanged {
            return None;
        }
        let outcome = read.await;
        if outcome.is_err() {
            self.turn(State::Unchanged, State::Changed);
        }
        Some(outcome)
    }

    /// Returns the state before.
    fn turn(&self, from: State, to: State) -> State {
        let mut state = lock(&self.state);
        let before = *state;
        *state = if before == from { to } else { before };
        before
    }
}

/// A failure is not logged: the loop tells of its own, and this one only costs requests.
async fn follow(secrets: Api<Secret>, name: String, state: Arc<Mutex<State>>) {
    loop {
        let mut events = watch_object(secrets.clone(), &name);
        while matches!(events.next().await, Some(Ok(_))) {
            *lock(&state) = State::Changed;
        }
        *lock(&state) = State::Unwatched;
        drop(events);
        sleep(PAUSE).await;
    }
}

#[cfg(test)]
mod tests {
    use std::convert::Infallible;
    use std::future::ready;

    use axum::body::Body;
    use futures::channel::mpsc;
    use kube::Client;
    use serde_json::json;

    use super::*;

    /// Whether each of three looks is a read.
    async fn reads(lookout: &Lookout, outcomes: [Result<(), ()>; 3]) -> Vec<bool> {
        sleep(Duration::from_secs(1)).await;
        let mut made = Vec::new();
        for outcome in outcomes {
            made.push(lookout.look(ready(outcome)).await.is_some());
        }
        made
    }

    #[tokio::test(start_paused = true)]
    async fn a_secret_is_read_after_a_change_after_a_failure_and_while_it_is_not_watched() {
        let (events, lines) = mpsc::unbounded::<Result<String, Infallible>>();
        let lines = Arc::new(Mutex::new(Some(lines)));
        let server = tower::service_fn(move |request: http::Request<kube::client::Body>| {
            let body = if request.uri().to_string().contains("watch=true") {
                Body::from_stream(lock(&lines).take().unwrap())
            } else {
                Body::from(json!({"metadata": {"resourceVersion": "1"}, "items": []}).to_string())
            };
            ready(http::Response::builder().body(body))
        });
        let lookout = Lookout::start(Api::namespaced(Client::new(server, "n"), "n"), "key");
        let send = |kind: &str, object| {
            events.unbounded_send(Ok(format!("{}\n", json!({"type": kind, "object": object})))).unwrap();
        };
        assert_eq!(reads(&lookout, [Ok(()); 3]).await, [true, false, false]);
        send(
            "ADDED",
            json!({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "key", "resourceVersion": "2"}}),
        );
        assert_eq!(reads(&lookout, [Err(()), Ok(()), Ok(())]).await, [true, true, false]);
        send("ERROR", json!({"status": "Failure", "message": "no", "reason": "Forbidden", "code": 403}));
        assert_eq!(reads(&lookout, [Ok(()); 3]).await, [true; 3]);
        assert_eq!(reads(&Lookout::default(), [Ok(()); 3]).await, [true; 3]);
    }
}
