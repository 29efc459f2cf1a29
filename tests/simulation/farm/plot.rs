//! Plots: short histories in calm weather with one aimed fault.
//!
//! Some defences matter only when a certain request or watch is late by a whole life of a daemon.
//! A storm almost never brings that about. A plot does, and the seed still draws every delay.

mod clones;
mod discards;
mod gate;
mod queue;
mod volumes;

use std::pin::pin;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bko_simulation::{Condition, Hold, Kind, pause, seconds, violate};
use futures::future::LocalBoxFuture;
use serde_json::Value;
use tokio::time::timeout;

use crate::farm::client::{self, Routed, Servers};
use crate::farm::context::State;
use crate::farm::replica::Replica;
use crate::farm::scenario::Scenario;

/// A named history. `tell` gets the number of the round, by which it goes through its cases.
pub(crate) struct Plot {
    pub(crate) name: &'static str,
    pub(crate) tell: fn(&Scenario, u64) -> LocalBoxFuture<'_, ()>,
}

pub(crate) const PLOTS: &[Plot] = &[
    Plot { name: "gate_late_down", tell: |story, round| Box::pin(gate::late_down(story, round)) },
    Plot { name: "gate_late_up", tell: |story, round| Box::pin(gate::late_up(story, round)) },
    Plot { name: "gate_old_copies", tell: |story, round| Box::pin(gate::old_copies(story, round, false)) },
    Plot { name: "gate_old_fork", tell: |story, round| Box::pin(gate::old_copies(story, round, true)) },
    Plot { name: "late_reply", tell: |story, _| Box::pin(gate::late_reply(story)) },
    Plot { name: "late_news", tell: |story, _| Box::pin(gate::late_news(story)) },
    Plot { name: "clones_spread", tell: |story, _| Box::pin(clones::spread(story)) },
    Plot { name: "clones_again", tell: |story, round| Box::pin(clones::again(story, round)) },
    Plot { name: "snapshot_restore", tell: |story, round| Box::pin(volumes::restore(story, round)) },
    Plot { name: "snapshot_in_use", tell: |story, round| Box::pin(volumes::in_use(story, round)) },
    Plot { name: "growth_late", tell: |story, round| Box::pin(volumes::late_growth(story, round)) },
    Plot { name: "growth_hard", tell: |story, round| Box::pin(volumes::hard_growth(story, round)) },
    Plot { name: "sweep", tell: |story, round| Box::pin(volumes::sweep(story, round)) },
    Plot { name: "queue_order", tell: |story, round| Box::pin(queue::order(story, round)) },
    Plot { name: "queue_stuck", tell: |story, _| Box::pin(queue::stuck(story)) },
];

/// The plots of the seeds from [`DISCARDS`](crate::farm::theme::DISCARDS) on.
pub(crate) const DISCARD_PLOTS: &[Plot] = &[
    Plot { name: "discard_reset_build", tell: |story, round| Box::pin(discards::reset_under_build(story, round)) },
    Plot { name: "discard_reset_late", tell: |story, round| Box::pin(discards::reset_late(story, round)) },
    Plot { name: "discard_reset_old", tell: |story, round| Box::pin(discards::reset_old_copies(story, round)) },
    Plot { name: "discard_expiry_race", tell: |story, round| Box::pin(discards::expiry_race(story, round)) },
    Plot { name: "discard_expiry_choice", tell: |story, _| Box::pin(discards::expiry_choice(story)) },
];

/// The case of a round, and how a request is held in it.
fn case<T: Copy>(cases: &[T], round: u64) -> (T, Hold) {
    let round = usize::try_from(round).unwrap();
    (cases[round % cases.len()], [Hold::Freeze, Hold::Reset][round / cases.len() % 2])
}

impl Scenario {
    /// Waits until the world is as described. It must come to that within ten minutes.
    async fn until(&self, what: &str, holds: impl Fn(&State) -> bool) {
        let waiting = async {
            loop {
                let mut changed = pin!(self.world.cluster.notified());
                changed.as_mut().enable();
                if holds(&self.world.state()) {
                    return;
                }
                changed.await;
            }
        };
        if timeout(Duration::from_secs(600), waiting).await.is_err() {
            self.fail(&format!("waited in vain until {what}")).await
        }
    }

    /// Ends the history with a violation.
    async fn fail<T>(&self, what: &str) -> T {
        violate(what);
        std::future::pending().await
    }

    async fn until_at_zero(&self, key: &str) {
        let pod = format!("buildkitd-{key}-0");
        self.until("the idle daemon's pod is gone", |state| state.model.get(Kind::Pod, &pod).is_none()).await;
        seconds(1).await;
    }

    async fn until_serving(&self, key: &str) {
        self.until(&format!("{key} serves"), |state| state.serving(key).is_some()).await;
        seconds(1).await;
    }

    async fn until_gone(&self, key: &str) {
        self.until(&format!("{key} is reaped"), |state| state.model.get(Kind::Project, key).is_none()).await;
        seconds(1).await;
    }

    fn leader(&self) -> Arc<Replica> {
        Arc::clone(self.servers.lock().unwrap().iter().find(|server| *server.leading.borrow()).unwrap())
    }

    /// A server that can be reached, and does not lead if there is such a one.
    fn follower(&self) -> Arc<Replica> {
        let servers = self.servers.lock().unwrap();
        let reachable = servers.iter().filter(|server| server.node.condition() == Condition::Up);
        Arc::clone(reachable.min_by_key(|server| *server.leading.borrow()).unwrap())
    }

    /// Begins a build through the [`follower`](Self::follower).
    async fn begin(&self, request: &Value) -> Routed {
        self.begin_at(self.follower(), request).await
    }

    async fn begin_at(&self, server: Arc<Replica>, request: &Value) -> Routed {
        match client::route(&self.world, &only(server), request).await {
            Some(build) => build,
            None => self.fail("a route in calm weather is not answered").await,
        }
    }

    /// Ends a build, and returns its key.
    async fn end(&self, build: Routed) -> String {
        client::complete(&self.world, &only(self.follower()), &build).await;
        build.key
    }

    /// One whole build. Returns its key.
    async fn build(&self, request: &Value) -> String {
        let build = self.begin(request).await;
        pause(100..3_000).await;
        self.end(build).await
    }
}

fn only(server: Arc<Replica>) -> Servers {
    Arc::new(Mutex::new(vec![server]))
}
