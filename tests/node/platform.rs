//! One case of each feature of apps that needs a node, on the installation of the main job and under network policies.

use std::time::Duration;

use anyhow::Result;
use bko_testkit::apps::world::World;
use bko_testkit::{Node, Test, policies, test};
use tokio::sync::OnceCell;
use tokio_util::sync::CancellationToken;

use crate::apps::edge::Length;
use crate::apps::{console, drains, edge, metrics, rehearsals, repositories, stacks};
use crate::main_job::installed;

pub(crate) fn tests() -> Vec<Test<Node>> {
    vec![
        case("a_compose_stack_starts_in_order", stacks::short::services_start_in_order_and_restart_alone),
        case("a_harmful_migration_is_held", rehearsals::a_delete_is_held),
        case("apps_are_served_and_woken_at_their_domains", async |world| edge::stories(world, Length::Short).await),
        case("logs_are_drained", async |world| drains::story(world, Length::Short).await),
        case("people_sign_in_deploy_and_push", async |world| {
            console::stories(world, CancellationToken::new().drop_guard()).await
        }),
        case("requests_are_measured", async |world| metrics::story(world, Length::Short).await),
        case("two_builds_share_a_host", repositories::short::two_builds_share_a_host),
    ]
}

fn case(name: &str, story: impl AsyncFnOnce(&World) -> Result<()> + Send + 'static) -> Test<Node> {
    static ENFORCER: OnceCell<bko_testkit::process::Process> = OnceCell::const_new();
    let run = |node| async move {
        let world = installed(node).await?;
        ENFORCER.get_or_try_init(|| policies::enforce(&world.node)).await?;
        world.explained(story(world)).await
    };
    test(name, run).limit(Duration::from_secs(1200)).guard()
}
