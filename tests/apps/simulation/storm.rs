//! Random histories: requests, vandalism and faults at once, and then rest.

use bko_apps_core::project;

use crate::registry::Flavour;
use crate::user::Request;
use crate::world::{Faults, World};

/// What the stories of a default run must reach between them.
pub(crate) const STATES: &[&str] = &[
    "a build is pruned",
    "a build succeeds before its container ends",
    "a build takes a standby",
    "a build waits for another project's",
    "a compare-and-swap fails",
    "a controller crashes before a write",
    "a controller pauses between two reads",
    "a controller pauses between two writes",
    "a deposed controller writes",
    "a name is taken",
    "a pass plans again without reading",
    "a pass reads a stale cache",
    "a person deletes a Deployment",
    "a person deletes a Job",
    "a person deletes a Secret",
    "a pod starts with older values than the config vars",
    "a release cancels one that rolls",
    "a release for Config",
    "a release for Deploy",
    "a release for Resize",
    "a release for Rollback",
    "a release is pruned",
    "a reply is lost",
    "a rollback is refused",
    "an image is collected",
    "App: BuildFailed",
    "App: Cancelled",
    "App: CrashLoop",
    "App: DeadlineExceeded",
    "App: ImagePull",
    "App: Queued",
    "App: QuotaExceeded",
    "App: RegistryUnavailable",
    "App: ReleaseCommandFailed",
    "App: Returning",
    "App: RootImage",
    "App: Running",
    "App: SecretMissing",
    "Build: Failed",
    "Build: Succeeded",
    "Build: Superseded",
    "Release: Failed",
    "Release: Live",
    "Release: RolledBack",
    "Release: Superseded",
];

pub(crate) const FAULTS: Faults = Faults { crash: 4, lost: 4, pause: 4, stale: 30, is_cache_stuck: false };

pub(crate) fn tell(world: &mut World) {
    let names = &["shop", "blog", "wiki"][..world.rng.usize(2..=3)];
    world.faults = FAULTS;
    world.settings.config.standby_seconds = if names.len() == 2 { 240 } else { 0 };
    for (at, name) in names.iter().enumerate() {
        // The others are there to compete for builds.
        world.create(name, if at == 0 { 2 } else { 1 });
        let flavour = if at == 0 { Flavour::Good } else { Flavour::Plain };
        world.ask(at, &Request::Source(flavour));
    }
    for _ in 0..20 {
        let seconds = [0, 2, 8, 20, 60][world.rng.usize(..5)];
        world.wait(seconds);
        let at = if world.rng.u8(..10) == 0 { world.rng.usize(1..names.len()) } else { 0 };
        if world.rng.u8(..5) < 3 {
            let request = request(world, at);
            world.ask(at, &request);
        } else {
            disturb(world, at);
        }
        world.collect_images(at);
    }
    world.wait(30);
    world.rest();
    // Whatever has happened, a person can get out of it.
    world.ask(0, &Request::Config("MODE", "well".into()));
    world.ask(0, &Request::Image(Flavour::Good));
    world.rest();
    let latest = world.projects[0].ledger.releases.keys().next_back().copied();
    world.expect(0, "Running", latest.unwrap_or(0));
}

fn request(world: &mut World, at: usize) -> Request {
    let latest = world.projects[at].status().latest_release.unwrap_or(1);
    let (value, rng) = (world.fresh().to_string(), &mut world.rng);
    let flavour = Flavour::ALL[if rng.bool() { rng.usize(..2) } else { rng.usize(2..Flavour::ALL.len()) }];
    match rng.u8(..17) {
        0..4 => Request::Source(flavour),
        4..7 => Request::Image(flavour),
        7..9 => Request::Config("A", value),
        9 => Request::Config("MODE", ["crash", "unmigratable", "well"][rng.usize(..3)].into()),
        10 => Request::Resize,
        11 => Request::Scale(rng.u8(1..4)),
        12 => Request::Rollback(None),
        13..15 => Request::Rollback(Some(latest.saturating_sub(rng.u32(..4)).max(1))),
        15 => Request::Cancel,
        _ => Request::Restart,
    }
}

fn disturb(world: &mut World, at: usize) {
    let (project, config) = (&world.projects[at], project::config_secret(world.projects[at].name));
    match world.rng.u8(..8) {
        // To delete the config vars is a request like any other.
        0 => world.delete(at, "Secret", |secret| secret.name() != config),
        1 => world.delete(at, "Job", |_| true),
        2 => world.delete(at, "Deployment", |_| true),
        3 => world.fill_quota(at, !project.is_full),
        4 => {
            world.registry.is_away = true;
            world.wait(40);
            world.registry.is_away = false;
        }
        _ if project.pods.is_empty() => {}
        _ => {
            let index = world.rng.usize(..project.pods.len());
            world.evict(at, index);
        }
    }
}
