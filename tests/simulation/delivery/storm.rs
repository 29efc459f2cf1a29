//! A history that is drawn from its seed: people change things while everything breaks. Then it is calm.

use std::sync::Arc;
use std::time::Duration;

use bko_simulation::{
    Condition, Hold, Kind, LONGEST_DELAY_MS, Node, Weather, announce, ms, pause, percent, pick, say, seconds, trap,
};
use tokio::time::timeout;

use crate::delivery::user::{ONCE, Quality, SCHEDULED, SEMANTIC, STREAMING, Wish};
use crate::delivery::world::World;

/// What the storms of one run must reach, or their checks would be in vain.
pub(crate) const STATES: &[&str] = &[
    "a run starts",
    "a scheduled run starts",
    "an old workload goes",
    "an old Secret goes",
    "a server is elected",
    "two leaders write",
    "a write outlives its sender",
    "write whose reply was lost",
    "watch expired",
    "a clock jumps",
    "tags move",
    "a resolution fails",
];

/// Two leaders that disagree would answer each other for ever. A Lease ends that, and so does this limit.
const WRITES_OF_A_RIVAL: usize = 12;

pub(crate) async fn tell(world: &World) {
    let is_elected = percent(30);
    let servers = (0..=u8::from(is_elected)).map(|_| world.start(is_elected)).collect();
    let usual = Wish { policy: pick(&["Forbid", "Forbid", "Replace", "Allow"]), ..pick(&[ONCE, SCHEDULED, STREAMING]) };
    let mut storm = Storm { world, servers, is_elected, usual };
    seconds(1).await;
    world.state().weather =
        Weather { slow: fastrand::u8(0..12), lost: fastrand::u8(0..20), lagging: fastrand::u8(0..25) };
    world.wish(usual);
    for _ in 0..fastrand::u8(6..12) {
        if percent(60) {
            storm.mishap().await;
        }
        pause(10..pick(&[300, 5_000, 30_000])).await;
        if percent(40) {
            world.tick();
        }
        storm.act();
    }
    say("storm", "is over");
    world.state().weather = Weather::default();
    world.state().registry.is_down = false;
    storm.servers.iter().for_each(|node| node.set_offset(0));
    seconds(LONGEST_DELAY_MS / 1000).await;
}

struct Storm<'a> {
    world: &'a World,
    servers: Vec<Arc<Node>>,
    is_elected: bool,
    usual: Wish,
}

impl Storm<'_> {
    fn act(&self) {
        let (world, wishes) = (self.world, self.world.state().facts.wishes.len());
        match fastrand::u8(0..20) {
            0..=7 => world.wish(self.draw()),
            8..=9 => world.return_to(fastrand::usize(0..wishes)),
            10..=12 => world.request_run(),
            13..=14 => world.rotate(),
            15..=17 => world.remove(Kind::Job),
            18 => world.remove(pick(&[Kind::CronJob, Kind::Deployment, Kind::ConfigMap])),
            _ => world.remove(Kind::Package),
        }
    }

    fn draw(&self) -> Wish {
        let bad = pick(&[Quality::Failing, Quality::Unstartable, Quality::Refused]);
        Wish {
            shape: pick(&[self.usual, self.usual, ONCE, SCHEDULED, STREAMING, SEMANTIC]).shape,
            quality: if percent(25) { bad } else { Quality::Good },
            cell: if percent(25) { "away" } else { "home" },
            rolls_back: percent(50),
            ..self.usual
        }
    }

    async fn mishap(&mut self) {
        let (world, last) = (self.world, self.world.state().writers.last().cloned());
        let leader = self.servers.iter().position(|node| Some(&node.name) == last.as_ref()).unwrap_or_default();
        let node = Arc::clone(&self.servers[leader]);
        match fastrand::u8(0..10) {
            0..=2 => self.crash_at_a_write(leader).await,
            3..=4 => drop(tokio::spawn(rival(world.clone()))),
            5 => drop(tokio::spawn(freeze(node))),
            6 => {
                announce(&node.name, "a clock jumps");
                node.set_offset(fastrand::i64(-120_000..120_000));
            }
            7..=8 => world.move_tags(),
            _ => {
                world.state().registry.is_down = true;
                let world = world.clone();
                tokio::spawn(async move {
                    pause(1_000..LONGEST_DELAY_MS).await;
                    world.state().registry.is_down = false;
                });
            }
        }
    }

    async fn crash_at_a_write(&mut self, server: usize) {
        let world = self.world;
        let held = timeout(Duration::from_secs(2), trap(|call| call.is_write() && percent(35), Hold::Request)).await;
        world.crash(&self.servers[server]);
        self.servers[server] = world.start(self.is_elected);
        let Ok(held) = held else { return };
        tokio::spawn(async move {
            pause(1..pick(&[10, LONGEST_DELAY_MS])).await;
            announce("storm", "a write outlives its sender");
            drop(held);
        });
    }
}

async fn freeze(node: Arc<Node>) {
    announce(&node.name, "a server freezes");
    node.set(Condition::Frozen);
    pause(1_000..LONGEST_DELAY_MS).await;
    node.thaw();
}

/// A second leader for a while. Some of its watches may bring nothing.
async fn rival(world: World) {
    let (node, from) = (world.leader(), world.state().writers.len());
    node.stall(pick::<&[Kind]>(&[&[], &[Kind::Package], &[Kind::Job, Kind::CronJob, Kind::Deployment]]));
    let writes = |own: bool| world.state().writers[from..].iter().filter(|who| (**who == node.name) == own).count();
    let end = ms() + LONGEST_DELAY_MS;
    while ms() < end && writes(true) < WRITES_OF_A_RIVAL {
        pause(100..300).await;
    }
    if writes(true) > 0 && writes(false) > 0 {
        announce(&node.name, "two leaders write");
    }
    world.crash(&node);
}
