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

/// What is held, and what becomes of the sender.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Hold {
    /// The request. The sender freezes until it arrives.
    Freeze,
    /// The request. The sender's connection is reset, and it goes on.
    Reset,
    /// The reply. The request takes effect at once.
    Reply,
}

/// Waits in the network for the first request that fits.
pub(crate) struct Trap {
    pub(crate) bait: Bait,
    pub(crate) hold: Hold,
    sprung: oneshot::Sender<Late>,
}

/// A request that is held.
pub(crate) struct Late {
    sender: Arc<Node>,
    release: oneshot::Sender<()>,
}

impl Trap {
    /// Sets a trap at once. The future ends when it has sprung.
    pub(crate) fn set(world: &World, bait: Bait, hold: Hold) -> impl Future<Output = Late> + use<> {
        let (sprung, late) = oneshot::channel();
        world.state().trap = Some(Self { bait, hold, sprung });
        async { late.await.unwrap() }
    }

    /// Takes a request of `sender`. The receiver says when it goes on.
    pub(crate) fn spring(self, sender: &Arc<Node>) -> oneshot::Receiver<()> {
        if self.hold == Hold::Freeze {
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
