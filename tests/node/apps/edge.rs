//! The edge: real Traefik pods before `tests/tools/echo`, with certificates from Pebble.
//!
//! Each story has projects of its own, deployed from the image, so most run beside each other and beside builds.

mod domains;
mod forwarding;
mod intruder;
mod outage;
mod project;
mod protocols;
mod rollouts;
pub(crate) mod traefik;
mod waking;

use std::sync::Arc;
use std::time::Duration;

use anyhow::Result;
use bko_testkit::Node;

pub(crate) use self::forwarding::{connect_is_refused, no_forged_header_passes};
pub(crate) use self::outage::{public_apps_serve, without_controller_and_console};
pub(crate) use self::project::{Project, ask};
pub(crate) use self::protocols::{PLAIN, claim_every_identity};
pub(crate) use self::waking::is_at_zero;
use crate::apps::policies;
use bko_testkit::apps::world::{World, all};

/// Of certificates, where a renewal is awaited. Its last third must outlast a busy machine's delays.
const SHORT_LIFETIME: Duration = Duration::from_secs(300);

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Length {
    /// One of each kind.
    Short,
    /// Also what is slow.
    Long,
}

/// All the stories at full length, on an installation that builds nothing.
pub(crate) async fn every_app_has_an_https_address(node: Arc<Node>) -> Result<()> {
    let world = &World::with_certificates_for(node, SHORT_LIFETIME).await?;
    let _enforcer = policies::enforce(world).await?;
    if let Err(error) = world.stage("init on an empty cluster", world.install()).await {
        eprintln!("{}", world.state().await);
        return Err(error);
    }
    let (served, rolled) = tokio::join!(stories(world, Length::Long), Box::pin(rollouts::story(world, Length::Long)));
    all([
        served,
        rolled,
        Box::pin(waking::burst(world)).await,
        rollouts::a_new_edge_pod_answers_no_404(world).await,
        without_controller_and_console(world, public_apps_serve(world, Length::Long)).await,
        domains::the_platform_signs_a_wildcard(world).await,
    ])
}

/// What disturbs no other project. It leaves the app `plain` running.
pub(crate) async fn stories(world: &World, length: Length) -> Result<()> {
    let told = tokio::join!(
        Box::pin(protocols::story(world)),
        Box::pin(waking::story(world, length)),
        Box::pin(domains::story(world, length)),
    );
    all(<[_; 3]>::from(told))
}

/// The stories that send load through the edge. They run alone, after [`stories`].
///
/// Traefik waits 30 seconds for a waking check, and must learn of a rollout within the app's `shutdownDelay`. Beside
/// builds or each other, they would measure the machine's speed.
pub(crate) async fn stories_under_load(world: &World) -> Result<()> {
    all([Box::pin(rollouts::story(world, Length::Short)).await, Box::pin(waking::burst(world)).await])
}
