//! The controller's processes, and what befalls them. Each leads whatever a Lease would say.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::ops::Deref;
use std::sync::Arc;

use bko_apps_controller::{DnsAnswer, Environment, Lookup};
use bko_apps_core::api::{Git, Image};
use bko_apps_core::connection::{Check, Notice, Repository};
use bko_apps_core::preview::Request;
use bko_apps_core::reconcile::{Settings, Unavailable};
use bko_base::clock::Clock;
use bko_runtime::server::Server;
use bko_simulation::{
    Call, Condition, Held, Hold, Kind, LONGEST_DELAY_MS, Node, Weather, announce, connect, pause, percent, pick, trap,
    travel, violate, wall,
};
use futures::future::BoxFuture;
use tokio_util::task::AbortOnDropHandle;

use crate::apps::edge::Traefik;
use crate::apps::world::{State, World};

#[derive(Default)]
pub(crate) struct Servers {
    pub(crate) leaders: Vec<Arc<Node>>,
    pub(crate) weather: Weather,
    /// Their writes, also those that changed nothing.
    pub(crate) writes: u64,
    pub(crate) started: usize,
    /// Whether they run the controller of add-ons, whose watches and passes cost every history time.
    pub(crate) keep_addons: bool,
    /// Whether each one is killed as soon as it has changed anything, before it hears of that.
    pub(crate) die_at_each_step: bool,
    /// The request of a deposed one that waits for [`World::thaw`].
    held: Option<Held>,
    mishaps: Option<AbortOnDropHandle<()>>,
}

impl Servers {
    pub(crate) fn is_deposed(&self, node: &Node) -> bool {
        !self.leaders.iter().any(|leader| leader.name == node.name)
    }
}

impl World {
    /// Starts a controller. It runs until its node is dead.
    pub(crate) fn leader(&self) {
        let servers = &mut self.state().servers;
        servers.started += 1;
        let node = Arc::new(Node::new(format!("server-{}", servers.started), 0));
        servers.leaders.push(Arc::clone(&node));
        tokio::spawn(serve(Arc::new(self.clone()), node));
    }

    pub(crate) fn crash_leaders(&self) {
        self.state().servers.leaders.drain(..).for_each(|node| node.set(Condition::Dead));
    }

    /// The controller has just changed something, in the cluster or at the forge.
    pub(crate) fn after_step(&self) {
        if self.state().servers.die_at_each_step {
            announce("killer", "a controller dies at a step");
            self.crash_leaders();
            self.leader();
        }
    }

    /// A successor takes over, and the controller does not know.
    fn depose(&self, node: &Node) {
        if !self.state().servers.is_deposed(node) {
            self.state().servers.leaders.retain(|leader| leader.name != node.name);
            self.leader();
        }
    }

    /// Holds back the next such request after `cause`, until [`World::thaw`]. Its sender is deposed.
    pub(crate) async fn freeze(&self, method: &'static str, kind: Kind, cause: impl FnOnce()) {
        let held = trap(move |call| call.is(method, kind) && !call.is_watch(), Hold::Request);
        cause();
        tokio::select! {
            biased;
            held = held => {
                self.depose(&held.sender);
                self.state().servers.held = Some(held);
            }
            () = self.wait(300) => violate(format_args!("the plot is out of date: no {method} of a {kind:?}")),
        }
    }

    pub(crate) async fn thaw(&self) {
        let Some(held) = self.state().servers.held.take() else { return };
        resume(held).await;
    }

    /// From now on requests are lost, watches lag, and controllers crash and pause.
    pub(crate) fn begin_faults(&self) {
        let servers = &mut self.state().servers;
        servers.weather = Weather { slow: 0, lost: 8, lagging: 4 };
        servers.mishaps = Some(AbortOnDropHandle::new(tokio::spawn(self.clone().mishaps())));
    }

    pub(crate) async fn end_faults(&self) {
        {
            let servers = &mut self.state().servers;
            (servers.weather, servers.mishaps) = Default::default();
            servers.leaders.iter().for_each(|node| node.stall(&[]));
        }
        self.thaw().await;
    }

    async fn mishaps(self) {
        loop {
            let is_write = percent(80);
            let is_of_a_pass =
                move |call: &Call| call.is_write() == is_write && (is_write || !call.namespace.is_empty());
            let held = trap(move |call| is_of_a_pass(call) && !call.is_watch() && percent(5), Hold::Freeze).await;
            self.depose(&held.sender);
            let (node, request) = (Arc::clone(&held.sender), if is_write { "write" } else { "read" });
            if is_write && percent(50) {
                announce(&node.name, "a controller crashes at a write");
                node.set(Condition::Dead);
                continue;
            }
            announce(&node.name, &format!("a controller pauses at a {request}"));
            tokio::spawn(async move {
                pause(100..pick(&[2_500, LONGEST_DELAY_MS])).await;
                resume(held).await;
            });
        }
    }
}

/// A deposed controller goes on for a moment, as if nothing had happened.
async fn resume(held: Held) {
    let node = Arc::clone(&held.sender);
    node.thaw();
    drop(held);
    pause(200..400).await;
    node.set(Condition::Dead);
}

async fn serve(world: Arc<World>, node: Arc<Node>) {
    let server = Server { clock: Clock::new(|| wall(0)), ..Server::new(connect(&world, &node, "system"), None) };
    let outside = Arc::new(Outside { world: World::clone(&world), node: Arc::clone(&node) });
    tokio::select! {
        biased;
        () = node.died() => {}
        () = bko_apps_controller::run(&server, outside, Default::default()) => {}
    }
}

/// The world as one controller meets it.
struct Outside {
    world: World,
    node: Arc<Node>,
}

impl Deref for Outside {
    type Target = World;

    fn deref(&self) -> &World {
        &self.world
    }
}

impl Outside {
    /// A real forge would take the late write of a deposed controller. docs/apps/previews.md has that limit.
    fn tell_forge<'a>(&'a self, token: &str, write: impl FnOnce(&mut State) + Send + 'a) -> Lookup<'a, ()> {
        self.ask_forge(token, move |state| {
            if !state.servers.is_deposed(&self.node) {
                write(state);
            }
        })
    }
}

impl Environment for Outside {
    fn settings(&self) -> Arc<Settings> {
        Arc::clone(&self.state().settings)
    }

    fn reload(&self) -> anyhow::Result<bool> {
        Ok(false)
    }

    fn image<'a>(&'a self, reference: &'a str, _: &'a [String], _: &'a [String]) -> Lookup<'a, Image> {
        self.look_up(|state| state.registry.inspect(reference))
    }

    fn head<'a>(&'a self, _: &'a Git, _: Option<&'a str>, token: Option<&'a str>) -> Lookup<'a, String> {
        self.ask_forge(token.unwrap_or_default(), |state| state.forge.main.last().unwrap().clone())
    }

    fn checks<'a>(&'a self, repository: &'a Repository, commit: &'a str) -> Lookup<'a, Vec<Check>> {
        self.ask_forge(&repository.token, move |state| state.forge.checks(commit))
    }

    fn set_status<'a>(&'a self, repository: &'a Repository, notice: &'a Notice) -> Lookup<'a, ()> {
        self.tell_forge(&repository.token, move |state| state.take_notice(notice))
    }

    fn open_requests<'a>(&'a self, repository: &'a Repository, _: &'a [u32]) -> Lookup<'a, Vec<Request>> {
        self.ask_forge(&repository.token, State::open_requests)
    }

    fn comment<'a>(&'a self, repository: &'a Repository, number: u32, key: &'a str, text: &'a str) -> Lookup<'a, ()> {
        self.tell_forge(&repository.token, move |state| state.comment(number, key, text))
    }

    fn store_commit<'a>(&'a self, repository: &'a Repository, commit: &'a str, id: &'a str) -> Lookup<'a, String> {
        self.ask_forge(&repository.token, move |state| state.store_commit(commit, id))
    }

    /// Every name leads to the edge.
    fn resolve<'a>(&'a self, _: &'a str) -> Lookup<'a, DnsAnswer> {
        self.look_up(|_| Ok(DnsAnswer { aliases: Vec::new(), addresses: vec![[192, 0, 2, 1].into()] }))
    }

    fn texts<'a>(&'a self, name: &'a str) -> Lookup<'a, Vec<String>> {
        self.look_up(move |state| {
            Ok(state.edge.texts.iter().filter(|(owner, _)| owner == name).map(|(_, text)| text.clone()).collect())
        })
    }

    fn requests(&self, pod: IpAddr) -> Lookup<'_, BTreeMap<String, u64>> {
        self.look_up(move |state| state.edge.admin(pod).map(Traefik::counters))
    }

    fn addons<'a>(&'a self, server: &'a Server) -> BoxFuture<'a, ()> {
        if !self.state().servers.keep_addons {
            return Box::pin(async {});
        }
        Box::pin(bko_apps_data_controller::run(server, self.settings(), Default::default()))
    }

    fn checked(&self, pod: IpAddr) -> Lookup<'_, BTreeSet<String>> {
        self.look_up(move |state| Ok(state.edge.admin(pod)?.checked(state.projects.iter().map(|it| it.name))))
    }
}

impl World {
    /// An answer that takes its time.
    fn look_up<'a, T>(&'a self, answer: impl FnOnce(&State) -> Result<T, Unavailable> + Send + 'a) -> Lookup<'a, T> {
        Box::pin(async move {
            travel(Weather::default()).await;
            answer(&self.state())
        })
    }
}
