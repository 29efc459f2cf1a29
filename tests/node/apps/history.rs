//! The builds of `hello` in the dashboard, through the real companion, insight and network policies.

use anyhow::Result;
use bko_testkit::installation::{BUILDS, OPERATOR};
use bko_testkit::story::Story;
use serde_json::json;

use bko_testkit::apps::world::World;

/// It needs no browser.
pub(crate) async fn story(world: &World) -> Result<()> {
    let mut shell = world.shell("hello", "exec \"$@\"")?.into_std();
    shell.arg("bash");
    Story::through(shell, "insight", &json!({"operator": OPERATOR, "builds": BUILDS}))?.tell().await
}
