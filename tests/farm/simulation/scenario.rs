//! One simulation, from its seed: a storm of builds and faults, then calm.

use std::sync::{Arc, Mutex, Once};
use std::time::Duration;

use bko_simulation::Kind;
use serde_json::{Value, json};
use tokio::time::{sleep, timeout};

use crate::client::{self, Servers};
use crate::context::World;
use crate::node::{Condition, Node};
use crate::replica::{IDLE, Replica};
use crate::seeds::Counts;
use crate::theme::Theme;
use crate::{check, cluster, entropy};

/// Where the daemons' configuration is.
const CONFIG: &str = "buildkitd-config";

/// What came of a seed.
pub(crate) struct Outcome {
    pub(crate) violation: Option<String>,
    /// Of what happened, to compare two runs.
    pub(crate) digest: u64,
    pub(crate) reached: Counts,
}

/// Plays one seed.
pub(crate) fn play(seed: u64, readable: bool) -> Outcome {
    warm_up();
    entropy::seeded(seed, || history(seed, readable)).unwrap_or_else(|_| panic!("seed {seed} panicked"))
}

/// Plays a history that does not count. What a process sets up once makes hash maps too, and would
/// shift the keys of those that follow.
pub(crate) fn warm_up() {
    static ONCE: Once = Once::new();
    ONCE.call_once(|| drop(entropy::seeded(0, || history(Theme::seeds("gate", 1)[0], false))));
}

fn history(seed: u64, readable: bool) -> Outcome {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_time().start_paused(true).build().unwrap();
    runtime.block_on(async {
        let world = Arc::new(World::new(seed, readable));
        let story = Scenario::new(&world);
        let violated = Arc::clone(&world.state().violated);
        tokio::select! {
            biased;
            () = violated.notified() => {}
            () = story.tell() => {}
        }
        let mut state = world.state();
        Outcome {
            violation: state.violation.take(),
            digest: state.trace.digest,
            reached: std::mem::take(&mut state.reached),
        }
    })
}

pub(crate) struct Scenario {
    pub(crate) world: Arc<World>,
    pub(crate) servers: Servers,
    /// Processes that were ever started.
    started: Mutex<u64>,
}

impl Scenario {
    fn new(world: &Arc<World>) -> Self {
        Self { world: Arc::clone(world), servers: Servers::default(), started: Mutex::default() }
    }

    async fn tell(&self) {
        let world = &self.world;
        tokio::spawn(cluster::run(Arc::clone(world)));
        for index in 0..2 + world.below(2) {
            let offset = self.skew();
            self.start(Arc::new(Node::new(format!("server {index}"), offset)));
        }
        if let Theme::Plot(plot, round) = world.theme {
            // By then one of them leads.
            sleep(Duration::from_secs(1)).await;
            if timeout(Duration::from_secs(3600), (plot.tell)(self, round)).await.is_err() {
                world.violate("the plot does not come to its end");
            }
            self.cool();
        } else {
            let jobs = self.storm().await;
            self.calm().await;
            for job in jobs {
                job.await.unwrap();
            }
        }
        self.settle().await;
    }

    /// Builds come and go while things break.
    async fn storm(&self) -> Vec<tokio::task::JoinHandle<()>> {
        let world = &self.world;
        let mut jobs = Vec::new();
        let changes = if world.temper.rolls { world.below(6) } else { u64::MAX };
        let several = matches!(world.theme, Theme::Several);
        // Among few caches one orphan is enough to stop the sweeper.
        if several && world.percent(30) {
            (0..2).for_each(|number| drop(world.dormant(number)));
        }
        for round in 0..8 + world.below(16) {
            world.pause(10, if world.temper.long { 800_000 } else { 8_000 }).await;
            if round == changes {
                self.change_template();
            }
            if world.percent(25) {
                self.mishap().await;
            }
            if several && world.percent(40) {
                world.administer();
            }
            // Bursts, and pauses in which daemons go to zero.
            let burst = if world.percent(20) { 5 } else { 1 };
            if world.percent(20) {
                self.dial();
            }
            if world.percent(25) {
                // Some end just when their daemon's idle time does.
                let most = if world.percent(50) { 32_000 } else { 60_000 };
                world.pause(22_000, most).await;
            }
            // A burst is for one project, or for many.
            let same = world.percent(50).then(|| self.request());
            for _ in 0..burst {
                let request = same.clone().unwrap_or_else(|| self.request());
                jobs.push(tokio::spawn(client::job(Arc::clone(world), Arc::clone(&self.servers), request)));
            }
        }
        jobs
    }

    /// Everything that stands in the way ends.
    async fn calm(&self) {
        self.world.state().stormy = false;
        self.cool();
        self.world.say("", "the storm is over");
        let servers = self.servers.lock().unwrap().clone();
        for server in servers {
            if server.node.condition() == Condition::Frozen {
                server.node.set(Condition::Up);
            }
        }
        sleep(Duration::from_secs(60)).await;
    }

    /// Without builds and faults everything goes to rest, and comes back.
    async fn settle(&self) {
        let world = &self.world;
        // Entries of builds that vanished expire.
        let patience = tokio::time::Instant::now() + world.temper.max_build();
        while self.entries() > 0 && tokio::time::Instant::now() < patience {
            sleep(Duration::from_secs(20)).await;
        }
        // Snapshots and sweeps follow when the daemons are at zero.
        sleep(IDLE + Duration::from_secs(if world.temper.volumes { 180 } else { 90 })).await;
        let writes = world.state().writes;
        sleep(Duration::from_secs(60)).await;
        {
            let mut state = world.state();
            let more = state.writes - writes;
            if more > 0 {
                state.violate(format_args!("{more} writes in a minute in which nothing happened"));
            }
            check::at_rest(&mut state);
        }
        if client::route(world, &self.servers, &self.request()).await.is_none() {
            world.violate("a route in calm weather is not answered");
        }
    }

    /// Entries of all projects.
    fn entries(&self) -> usize {
        let state = self.world.state();
        let inflight = |project: &Value| project["status"]["inflight"].as_array().map_or(0, Vec::len);
        state.model.list(Kind::Project).map(|(_, project)| inflight(&project.value)).sum()
    }

    fn request(&self) -> Value {
        let several = [("shop", "", false), ("shop", "", true), ("shop", "api", false), ("blog", "", false)];
        let (repository, name, untrusted) = match self.world.theme {
            Theme::Several => self.world.pick(&several).unwrap(),
            _ => ("shop", "", self.world.temper.fork),
        };
        client::request(repository, name, untrusted)
    }

    /// An administrator changes the configuration of all daemons.
    fn change_template(&self) {
        let world = &self.world;
        let map = json!({"metadata": {"name": CONFIG}, "data": {"buildkitd.toml": "debug = true"}});
        world.create(Kind::ConfigMap, map);
        // A daemon that is always on has no other time to take it.
        if world.percent(30) {
            self.edit_all(&json!({"tier": "hot"}));
        }
    }

    /// No project asks for a daemon by its specification any more.
    fn cool(&self) {
        self.edit_all(&json!({"tier": "warm", "fanout": null}));
    }

    /// Clones are left to their project.
    fn edit_all(&self, spec: &Value) {
        for key in self.world.names(Kind::Project).iter().filter(|key| !key.starts_with('c')) {
            self.world.edit(Kind::Project, key, spec.clone());
        }
    }

    /// A client dials a daemon directly, past the gate: the one way to it that
    /// the gate does not close.
    fn dial(&self) {
        let world = &self.world;
        let build = world.below(60_000);
        let mut state = world.state();
        let keys: Vec<String> = state.model.list(Kind::Project).map(|(name, _)| name.to_owned()).collect();
        let pods: Vec<_> = keys.iter().filter_map(|key| state.serving(key)).collect();
        for pod in pods {
            let until = state.model.now.ms + build;
            state.say("a client", format_args!("dials {pod} past the gate"));
            state.builds.dialed(&pod, until);
        }
    }

    async fn mishap(&self) {
        let world = &self.world;
        let servers = self.servers.lock().unwrap().clone();
        let leader = servers.iter().position(|server| *server.leading.borrow());
        // Leaders are the ones that do harm.
        let index = match leader {
            Some(leader) if world.percent(70) => leader,
            _ => usize::try_from(world.below(servers.len() as u64)).unwrap(),
        };
        let server = Arc::clone(&servers[index]);
        match world.below(8) {
            0..=1 => {
                world.say(&server.node.name, "crashes");
                world.reached("crash");
                if *server.leading.borrow() && world.state().closed() {
                    world.reached("crash of a leader while a gate is closed");
                }
                server.crash();
                self.again(index, &server);
            }
            2 => {
                world.say(&server.node.name, "is asked to end");
                if *server.leading.borrow() {
                    world.reached("lease given back");
                }
                let offset = self.skew();
                server.terminate().await;
                self.replace(index, Arc::new(Node::new(server.node.name.clone(), offset)));
            }
            3..=5 => {
                world.say(&server.node.name, "freezes");
                world.reached("freeze");
                if *server.leading.borrow() && world.state().closed() {
                    world.reached("freeze of a leader while a gate is closed");
                }
                server.node.set(Condition::Frozen);
                let (world, node) = (Arc::clone(world), Arc::clone(&server.node));
                tokio::spawn(async move {
                    world.pause(1_000, 40_000).await;
                    if node.condition() == Condition::Frozen {
                        world.say(&node.name, "thaws");
                        node.set(Condition::Up);
                    }
                });
            }
            6 if world.temper.jumps => {
                world.reached("clock jump");
                let offset = self.skew();
                world.say(&server.node.name, format_args!("has a clock that is wrong by {offset} ms"));
                server.node.offset_ms.store(offset, std::sync::atomic::Ordering::Relaxed);
            }
            _ => {
                if let Some(key) = world.pick(&world.names(Kind::Project)) {
                    cluster::kill(world, &key);
                }
            }
        }
    }

    /// How wrong a node's clock is.
    fn skew(&self) -> i64 {
        if !self.world.temper.jumps {
            return 0;
        }
        i64::try_from(self.world.below(40_000)).unwrap() - 20_000
    }

    /// Starts a crashed server again, some time later.
    fn again(&self, index: usize, server: &Replica) {
        let offset = server.node.offset();
        self.replace(index, Arc::new(Node::new(server.node.name.clone(), offset)));
    }

    fn start(&self, node: Arc<Node>) {
        let server = self.process(node);
        self.servers.lock().unwrap().push(Arc::new(server));
    }

    fn replace(&self, index: usize, node: Arc<Node>) {
        let server = self.process(node);
        self.servers.lock().unwrap()[index] = Arc::new(server);
    }

    fn process(&self, node: Arc<Node>) -> Replica {
        let mut started = self.started.lock().unwrap();
        *started += 1;
        let identity = format!("{} process {started}", node.name);
        let observe = self.leadership(node.name.clone());
        Replica::start(&self.world, node, identity, observe)
    }

    /// At most one process may believe that it leads.
    fn leadership(&self, name: String) -> impl FnMut(bool) + Send + 'static {
        let (world, servers) = (Arc::clone(&self.world), Arc::clone(&self.servers));
        move |leads| {
            if !leads {
                world.say(&name, "leads no more");
                return;
            }
            world.say(&name, "leads");
            world.reached("change of the leader");
            if world.state().closed() {
                world.reached("change of the leader while a gate is closed");
            }
            if world.state().model.list(Kind::Project).any(|(_, project)| project.value["status"]["queue"].is_object())
            {
                world.reached("change of the leader while daemons queue");
            }
            let alive = |server: &&Arc<Replica>| server.node.condition() != Condition::Dead;
            let leaders = servers.lock().unwrap().iter().filter(alive).filter(|s| *s.leading.borrow()).count();
            if leaders > 1 {
                world.violate(format_args!("{leaders} servers lead at once"));
            }
        }
    }
}
