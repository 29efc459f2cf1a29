//! What everything in one history shares, and what the network asks of it.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use bko_simulation::{
    Call, Change, Cluster, Event, Kind, Model, ModelRefusal, Story, Weather, announce, percent, require, say, seconds,
    violate,
};
use serde_json::Value;

use crate::delivery::check::Facts;
use crate::delivery::registry::Registry;
use crate::delivery::user::CANARY;
use crate::delivery::{cluster, read};

/// No history needs nearly so many. A controller in a loop is stopped here.
const MOST_WRITES: usize = 600;

#[derive(Clone)]
pub(crate) struct World(Arc<Mutex<State>>);

#[derive(Default)]
pub(crate) struct State {
    pub(crate) model: Model,
    pub(crate) facts: Facts,
    pub(crate) registry: Registry,
    pub(crate) weather: Weather,
    /// Who sent each write, also those that changed nothing. Leases do not count.
    pub(crate) writers: Vec<String>,
    pub(crate) servers: usize,
    /// Whether pods of Jobs go on for now.
    pub(crate) runs_last: bool,
    /// How often the store's password was set.
    pub(crate) rotations: usize,
}

impl World {
    /// Tells a story in a new world. It must end at rest.
    pub(crate) async fn tell(story: Story<Self>) {
        let world = Self(Arc::new(Mutex::new(State { model: Model::with_namespaces(), ..State::default() })));
        world.furnish();
        tokio::select! {
            biased;
            () = seconds(3600) => violate("the story does not come to its end"),
            () = async { story(&world).await; world.rest().await } => {}
        }
    }

    pub(crate) fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Cluster for World {
    fn model<T>(&self, with: impl FnOnce(&mut Model) -> T) -> T {
        with(&mut self.state().model)
    }

    /// Faults hit writes most. A term begins with dozens of reads, and would hardly ever get past them.
    fn weather(&self, call: &Call) -> Weather {
        let weather = self.state().weather;
        let is_exposed = call.is_write() || call.kind.is_some() && percent(20);
        if is_exposed { weather } else { Weather { slow: 0, lost: 0, ..weather } }
    }

    /// Every right is granted, and Events are not kept.
    fn intercept(&self, call: &Call) -> Option<Result<String, ModelRefusal>> {
        if call.plural == "selfsubjectaccessreviews" {
            return Some(Ok(r#"{"status":{"allowed":true}}"#.into()));
        }
        let kind = call.kind.filter(|kind| call.method != "GET" && *kind != Kind::Lease)?;
        self.state().writers.push(call.sender.name.clone());
        require(self.state().writers.len() <= MOST_WRITES, "it never becomes still");
        let leaks = kind != Kind::Secret && call.body.to_string().contains(CANARY);
        require(!leaks, format_args!("a password is in a {kind:?}"));
        (kind == Kind::Event).then(|| Ok("{}".into()))
    }

    fn written(&self, who: &str, old: Option<&Value>, event: &Event) {
        let ((kind, name), value) = (&event.id, &event.object.value);
        say("", read::summary(*kind, value));
        let checked = match (event.change, &mut *self.state()) {
            (Change::Deleted, state) if who.starts_with("server") => state.facts.deleted(&state.model, *kind, value),
            (Change::Deleted, _) => Ok(None),
            (_, state) => state.facts.written(&state.model, *kind, old, value),
        };
        match checked {
            Ok(reached) => reached.into_iter().for_each(|what| announce(who, what)),
            Err(violation) => violate(format_args!("{violation} ({kind:?} {name})")),
        }
        cluster::react(self, *kind, event.change, value);
    }
}
