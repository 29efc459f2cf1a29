//! One simulation, from its seed: a storm of builds and faults, then calm.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use bko_simulation::{
    Condition, Kind, Node, Outcome, ms, pause, percent, pick, reach, require, say, seconds, seeds, violate,
};
use serde_json::{Value, json};
use tokio::time::{sleep, timeout};

use crate::farm::client::{self, Servers};
use crate::farm::context::World;
use crate::farm::replica::{IDLE, Replica};
use crate::farm::theme::Theme;
use crate::farm::{check, cluster};

/// Where the daemons' configuration is.
const CONFIG: &str = "buildkitd-config";

/// Plays one seed. The history of `BKO_SEED` includes the control plane's log.
pub(crate) fn play(seed: u64) -> Outcome {
    if seeds::chosen().is_some() {
        // A second history finds the subscriber in place.
        _ = tracing_subscriber::fmt().without_time().with_ansi(false).with_max_level(tracing::Level::INFO).try_init();
    }
    bko_simulation::play(seed, || Scenario::history(Theme::of(seed)))
}

pub(crate) struct Scenario {
    pub(crate) world: Arc<World>,
    pub(crate) servers: Servers,
    /// Processes that were ever started.
    started: Mutex<u64>,
}

impl Scenario {
    async fn history(theme: Theme) {
        let world = Arc::new(World::new(theme));
        Self { world, servers: Servers::default(), started: Mutex::default() }.tell().await;
    }

    async fn tell(&self) {
        let world = &self.world;
        tokio::spawn(cluster::run(Arc::clone(world)));
        for index in 0..2 + fastrand::u64(..2) {
            let offset = self.skew();
            self.start(Arc::new(Node::new(format!("server {index}"), offset)));
        }
        if let Theme::Plot(plot, round) = world.theme {
            // By then one of them leads.
            seconds(1).await;
            if timeout(Duration::from_secs(3600), (plot.tell)(self, round)).await.is_err() {
                violate("the plot does not come to its end");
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
        let changes = if world.temper.rolls { fastrand::u64(..6) } else { u64::MAX };
        let several = matches!(world.theme, Theme::Several);
        // Among few caches one orphan is enough to stop the sweeper.
        if several && percent(30) {
            (0..2).for_each(|number| drop(world.dormant(number)));
        }
        for round in 0..8 + fastrand::u64(..16) {
            pause(10..if world.temper.long { 800_000 } else { 8_000 }).await;
            if round == changes {
                self.change_template();
            }
            if percent(25) {
                self.mishap().await;
            }
            if several && percent(40) {
                world.administer();
            }
            if matches!(world.theme, Theme::Discards) && percent(50) {
                world.administer_caches();
            }
            // Bursts, and pauses in which daemons go to zero.
            let burst = if percent(20) { 5 } else { 1 };
            if percent(20) {
                self.dial();
            }
            if percent(25) {
                // Some end just when their daemon's idle time does.
                let most = if percent(50) { 32_000 } else { 60_000 };
                pause(22_000..most).await;
            }
            // A burst is for one project, or for many.
            let same = percent(50).then(|| self.request());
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
        say("", "the storm is over");
        self.servers.lock().unwrap().iter().for_each(|server| server.node.thaw());
        seconds(60).await;
    }

    /// Without builds and faults everything goes to rest, and comes back.
    async fn settle(&self) {
        let world = &self.world;
        // Entries of builds that vanished expire.
        let patience = tokio::time::Instant::now() + world.temper.max_build();
        while self.entries() > 0 && tokio::time::Instant::now() < patience {
            seconds(20).await;
        }
        // Snapshots and sweeps follow when the daemons are at zero.
        sleep(IDLE + Duration::from_secs(if world.temper.volumes { 180 } else { 90 })).await;
        let writes = world.state().writes;
        seconds(60).await;
        let more = world.state().writes - writes;
        require(more == 0, format_args!("{more} writes in a minute in which nothing happened"));
        check::at_rest(&mut world.state());
        if client::route(world, &self.servers, &self.request()).await.is_none() {
            violate("a route in calm weather is not answered");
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
            Theme::Several | Theme::Discards => pick(&several),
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
        if percent(30) {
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
        let build = fastrand::u64(..60_000);
        let mut state = world.state();
        let keys: Vec<String> = state.model.list(Kind::Project).map(|(name, _)| name.to_owned()).collect();
        let pods: Vec<_> = keys.iter().filter_map(|key| state.serving(key)).collect();
        for pod in pods {
            let until = ms() + build;
            say("a client", format_args!("dials {pod} past the gate"));
            state.builds.dialed(&pod, until);
        }
    }

    async fn mishap(&self) {
        let world = &self.world;
        let servers = self.servers.lock().unwrap().clone();
        let leader = servers.iter().position(|server| *server.leading.borrow());
        // Leaders are the ones that do harm.
        let index = match leader {
            Some(leader) if percent(70) => leader,
            _ => fastrand::usize(..servers.len()),
        };
        let server = Arc::clone(&servers[index]);
        match fastrand::u64(..8) {
            0..=1 => {
                say(&server.node.name, "crashes");
                reach("crash");
                if *server.leading.borrow() && world.state().closed() {
                    reach("crash of a leader while a gate is closed");
                }
                server.crash();
                self.again(index, &server);
            }
            2 => {
                say(&server.node.name, "is asked to end");
                if *server.leading.borrow() {
                    reach("lease given back");
                }
                let offset = self.skew();
                server.terminate().await;
                self.replace(index, Arc::new(Node::new(server.node.name.clone(), offset)));
            }
            3..=5 => {
                say(&server.node.name, "freezes");
                reach("freeze");
                if *server.leading.borrow() && world.state().closed() {
                    reach("freeze of a leader while a gate is closed");
                }
                server.node.set(Condition::Frozen);
                let node = Arc::clone(&server.node);
                tokio::spawn(async move {
                    pause(1_000..40_000).await;
                    say(&node.name, "thaws");
                    node.thaw();
                });
            }
            6 if world.temper.jumps => {
                reach("clock jump");
                let offset = self.skew();
                say(&server.node.name, format_args!("has a clock that is wrong by {offset} ms"));
                server.node.set_offset(offset);
            }
            _ => {
                if let Some(key) = fastrand::choice(world.names(Kind::Project)) {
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
        fastrand::i64(-20_000..20_000)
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
                say(&name, "leads no more");
                return;
            }
            say(&name, "leads");
            reach("change of the leader");
            if world.state().closed() {
                reach("change of the leader while a gate is closed");
            }
            if world.state().model.list(Kind::Project).any(|(_, project)| project.value["status"]["queue"].is_object())
            {
                reach("change of the leader while daemons queue");
            }
            if check::discards::is_under_way(&world.state()) {
                reach("change of the leader during a discard");
            }
            let alive = |server: &&Arc<Replica>| server.node.condition() != Condition::Dead;
            let leaders = servers.lock().unwrap().iter().filter(alive).filter(|s| *s.leading.borrow()).count();
            if leaders > 1 {
                violate(format_args!("{leaders} servers lead at once"));
            }
        }
    }
}
