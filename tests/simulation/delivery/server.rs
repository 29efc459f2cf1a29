//! One server, as `bko_delivery::server` composes it, with the controller of packages and no listener.

use std::sync::Arc;

use bko_base::clock::Clock;
use bko_delivery::server::{LEASE, Role, lead, term};
use bko_delivery::{Context, Process, run_packages};
use bko_runtime::lease;
use bko_simulation::{Condition, Node, announce, connect};
use tokio_util::sync::CancellationToken;

use crate::delivery::world::World;

impl World {
    /// A server that leads whatever the Lease says, as one does that was paused.
    pub(crate) fn leader(&self) -> Arc<Node> {
        self.start(false)
    }

    /// Starts a server. It runs until its node is dead.
    pub(crate) fn start(&self, is_elected: bool) -> Arc<Node> {
        self.state().servers += 1;
        let node = Arc::new(Node::new(format!("server-{}", self.state().servers), 0));
        tokio::spawn(serve(self.clone(), Arc::clone(&node), is_elected));
        node
    }

    pub(crate) fn crash(&self, node: &Node) {
        announce(&node.name, "a server crashes");
        node.set(Condition::Dead);
    }

    /// Kills a leader, and starts the next.
    pub(crate) fn replace(&self, node: &Node) -> Arc<Node> {
        self.crash(node);
        self.leader()
    }
}

async fn serve(world: World, node: Arc<Node>, is_elected: bool) {
    let process = process(world, Arc::clone(&node));
    let controllers = |context: &Arc<Context>| {
        announce(&node.name, if is_elected { "a server is elected" } else { "a server leads unelected" });
        vec![run_packages(Arc::clone(context), Arc::clone(&context.resolver))]
    };
    let (namespace, clock) = (process.namespace.clone(), process.clock.clone());
    let lease = lease::Config { namespace, name: LEASE.into(), identity: node.name.clone(), clock };
    tokio::select! {
        biased;
        () = node.died() => {}
        () = lead(&process, Role::Packages, lease, CancellationToken::new(), &controllers), if is_elected => {}
        () = term(&process, Role::Packages, &controllers), if !is_elected => {}
    }
}

fn process(world: World, node: Arc<Node>) -> Process {
    let world = Arc::new(world);
    Process {
        client: connect(&world, &node, "system"),
        config: Arc::default(),
        monitor: Arc::default(),
        namespace: "system".into(),
        key: [7; 32].into(),
        resolver: world,
        clock: Clock::new(move || node.time()),
    }
}
