//! Holds one chosen request back, so that it arrives when a plot says so.

use std::sync::Arc;
use std::time::Duration;

use http::Method;
use serde_json::Value;
use tokio::sync::oneshot;

use crate::context::World;
use crate::node::{Condition, Node};

/// A request, as a trap sees it.
pub(crate) struct Sent<'a> {
    pub(crate) method: &'a Method,
    pub(crate) path: &'a str,
    pub(crate) body: &'a Value,
}

impl Sent<'_> {
    pub(crate) fn is(&self, method: &str, kind: bko_simulation::Kind) -> bool {
        self.method == method && self.path.split('/').any(|segment| segment == kind.plural())
    }
}

/// Which request is held.
pub(crate) type Bait = fn(&Sent<'_>) -> bool;

/// Waits in the network for the first request that fits.
pub(crate) struct Trap {
    pub(crate) bait: Bait,
    /// Whether the sender freezes until its request arrives. Otherwise its connection is reset, and it goes on.
    pub(crate) freezes: bool,
    sprung: oneshot::Sender<Late>,
}

/// A request that is held.
pub(crate) struct Late {
    sender: Arc<Node>,
    release: oneshot::Sender<()>,
}

impl Trap {
    /// Sets a trap at once. The future ends when it has sprung.
    pub(crate) fn set(world: &World, bait: Bait, freezes: bool) -> impl Future<Output = Late> + use<> {
        let (sprung, late) = oneshot::channel();
        world.state().trap = Some(Self { bait, freezes, sprung });
        async { late.await.unwrap() }
    }

    /// Takes a request of `sender`. The receiver says when it goes on.
    pub(crate) fn spring(self, sender: &Arc<Node>) -> oneshot::Receiver<()> {
        if self.freezes {
            sender.set(Condition::Frozen);
        }
        let (release, released) = oneshot::channel();
        let _ = self.sprung.send(Late { sender: Arc::clone(sender), release });
        released
    }
}

impl Late {
    /// Lets the request arrive, and gives its sender time to act on the answer.
    pub(crate) async fn arrive(self) {
        let _ = self.release.send(());
        self.sender.set(Condition::Up);
        tokio::time::sleep(Duration::from_secs(5)).await;
    }
}
