//! Sends Kubernetes Events. An Event is worth no failure, so a lost one is only logged. IO: those requests.
//!
//! Kubernetes has two APIs for them, and a server's Role allows one: [`record`] uses `v1`, and [`Publisher`] uses
//! `events.k8s.io`, which counts repetitions in a series.

use std::time::Duration;

use jiff::Timestamp;
use k8s_openapi::api::core::v1::{self, EventSource, ObjectReference};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{ObjectMeta, Time};
use kube::Client;
use kube::runtime::events::{self, EventType, Recorder};
use tokio::sync::mpsc;

use crate::requests::Requests;

const RECORD_TIMEOUT: Duration = Duration::from_secs(10);
const LONGEST_MESSAGE: usize = 1024;
/// Events that may wait while the API server is slow; more are dropped.
const BACKLOG: usize = 1024;

/// What happened to an object.
#[derive(Clone, Debug)]
pub struct Event {
    /// The object.
    pub about: ObjectReference,
    /// `Warning`, or else `Normal`.
    pub is_warning: bool,
    /// One word in CamelCase.
    pub reason: String,
    /// For people.
    pub message: String,
}

/// Stores an Event beside its object, and waits for that. An object without a namespace gets none.
pub async fn record(requests: &Requests, Event { about, is_warning, reason, message }: Event, now: Timestamp) {
    let (Some(namespace), Some(name)) = (&about.namespace, &about.name) else { return };
    let event = v1::Event {
        metadata: ObjectMeta { generate_name: Some(format!("{name}-")), ..ObjectMeta::default() },
        involved_object: about.clone(),
        type_: Some(if is_warning { "Warning" } else { "Normal" }.to_owned()),
        reason: Some(reason.clone()),
        message: Some(message[..message.floor_char_boundary(LONGEST_MESSAGE)].to_owned()),
        source: Some(EventSource { component: Some(requests.manager.to_owned()), host: None }),
        count: Some(1),
        first_timestamp: Some(Time(now)),
        last_timestamp: Some(Time(now)),
        ..v1::Event::default()
    };
    let events = requests.of::<v1::Event>(Some(namespace));
    if !matches!(tokio::time::timeout(RECORD_TIMEOUT, events.create(&event)).await, Ok(Ok(_))) {
        tracing::debug!(object.namespace = namespace, object.name = name, reason, "an Event was not recorded");
    }
}

/// What becomes of an Event whose object and reason were published a short while ago.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Repeat {
    /// It counts in the series of the first, whose message stays.
    Fold,
    /// It is an Event of its own, because its message differs.
    Separate,
}

/// Hands Events to a task that publishes them in order, so that nobody waits for them.
#[derive(Clone, Debug)]
pub struct Publisher(mpsc::Sender<(ObjectReference, events::Event, Repeat)>);

impl Publisher {
    /// Starts the task; it ends with the last copy of the value.
    pub fn start(client: Client, controller: &'static str) -> Self {
        let (sender, mut receiver) = mpsc::channel::<(ObjectReference, events::Event, Repeat)>(BACKLOG);
        tokio::spawn(async move {
            let fresh = || Recorder::new(client.clone(), controller.into());
            let shared = fresh();
            while let Some((about, event, repeat)) = receiver.recv().await {
                let recorder = if repeat == Repeat::Fold { &shared } else { &fresh() };
                if let Err(error) = recorder.publish(&event, &about).await {
                    tracing::warn!(object.name = about.name, reason = event.reason, %error, "an event was not published");
                }
            }
        });
        Self(sender)
    }

    /// Queues an Event. `action` is what the controller did or tried.
    pub fn publish(&self, Event { about, is_warning, reason, message }: Event, action: &str, repeat: Repeat) {
        let type_ = if is_warning { EventType::Warning } else { EventType::Normal };
        let event = events::Event { type_, reason, note: Some(message), action: action.to_owned(), secondary: None };
        // A full queue means that the API server does not answer, which is reported elsewhere.
        let _ = self.0.try_send((about, event, repeat));
    }
}
