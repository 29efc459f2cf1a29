//! Random histories: requests, vandalism and faults at once, and then rest.

use bko_apps_core::project;
use bko_simulation::{Kind, percent, pick};

use crate::apps::registry::Flavour;
use crate::apps::user::Request;
use crate::apps::world::World;

pub(crate) async fn tell(world: &World) {
    let names = &["shop", "blog", "wiki"][..fastrand::usize(2..=3)];
    world.configure(|config| config.standby_seconds = if names.len() == 2 { 240 } else { 0 });
    (0..fastrand::u8(1..=2)).for_each(|_| world.leader());
    world.begin_faults();
    for (at, name) in names.iter().enumerate() {
        // The others are there to compete for builds.
        world.create(name, "2m");
        if names.len() == 3 {
            world.manage_here(at);
        }
        world.ask(at, &Request::Source(if at == 0 { Flavour::Good } else { Flavour::Plain }));
    }
    for _ in 0..20 {
        world.wait(pick(&[0, 2, 8, 20, 60])).await;
        let at = if percent(10) { fastrand::usize(1..names.len()) } else { 0 };
        if percent(60) {
            world.ask(at, &request(world, at));
        } else {
            disturb(world, at).await;
        }
        world.state().collect_images(at);
    }
    world.wait(30).await;
    world.rest().await;
    // Whatever has happened, a person can get out of it.
    world.ask(0, &Request::Config("MODE", "well".into()));
    world.ask(0, &Request::Image(Flavour::Good));
    world.rest().await;
    let latest = world.state().projects[0].ledger.releases.keys().next_back().copied();
    world.expect(0, "Running", latest.unwrap_or(0));
}

fn request(world: &World, at: usize) -> Request {
    let latest = world.state().projects[at].status().latest_release.unwrap_or(1);
    let value = world.state().fresh().to_string();
    let flavour =
        Flavour::ALL[if fastrand::bool() { fastrand::usize(..2) } else { fastrand::usize(2..Flavour::ALL.len()) }];
    match fastrand::u8(..17) {
        0..4 => Request::Source(flavour),
        4..7 => Request::Image(flavour),
        7..9 => Request::Config("A", value),
        9 => Request::Config("MODE", ["crash", "unmigratable", "well"][fastrand::usize(..3)].into()),
        10 => Request::Resize,
        11 => Request::Scale(fastrand::u8(1..4)),
        12 => Request::Rollback(None),
        13..15 => Request::Rollback(Some(latest.saturating_sub(fastrand::u32(..4)).max(1))),
        15 => Request::Cancel,
        _ => Request::Restart,
    }
}

async fn disturb(world: &World, at: usize) {
    let (config, is_full, pods) = {
        let project = &world.state().projects[at];
        (project::config_secret(project.name), project.is_full, project.pods.len())
    };
    match fastrand::u8(..8) {
        // To delete the config vars is a request like any other.
        0 => world.remove(at, Kind::Secret, |name| name != config),
        1 => world.remove(at, Kind::Job, |_| true),
        2 => world.remove(at, Kind::Deployment, |_| true),
        3 => world.fill_quota(at, !is_full),
        4 => {
            world.state().registry.is_away = true;
            world.wait(40).await;
            world.state().registry.is_away = false;
        }
        _ if pods == 0 => {}
        _ => world.evict(at, fastrand::usize(..pods)),
    }
}
