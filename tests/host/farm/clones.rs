//! Clones on one host.

use std::process::Command;
use std::sync::Arc;

use anyhow::ensure;
use bko_testkit::file_system::mount;
use bko_testkit::host::{Farm, Routed, Who, cached, printed};

use crate::farm::Machine;
use crate::farm::storage::shares_blocks;

const REPO: &str = "github.com/acme/shop";

pub(crate) async fn a_saturated_project_builds_on_copies_of_its_cache(machine: Arc<Machine>) -> anyhow::Result<()> {
    let folder = mount("clones", &["mkfs.btrfs", "-q"], 600 << 20)?;
    let flags = [
        "--fanout=2",
        "--idle-seconds=1",
        "--adaptive-idle-max-seconds=0",
        "--cache-volume-gi=1",
        "--api-rate-limit=0",
    ];
    let mut farm = Farm::at(&machine.tools, Who::Root, &flags, folder.join("s"))?;
    farm.start().await?;
    let mut routes = vec![farm.route(REPO)?];
    let key = routes[0].key.clone();
    let [first, second] = [1, 2].map(|number| format!("c{number}{key}"));
    farm.build(&routes[0].endpoint, "cloned").await?;
    ensure!(farm.projects()?.projects.len() == 1, "clones without demand");
    while routes.len() < 64 {
        routes.push(farm.route(REPO)?);
    }
    ensure!(routes.iter().all(|routed| routed.key == key), "{routes:?}");
    farm.until("both clones are ready", |farm| {
        Ok(farm.project(&first)?.summary.ready && farm.project(&second)?.summary.ready)
    })
    .await?;
    ensure!(farm.project(&first)?.builds.is_empty(), "the clone shows its project's builds");
    let table = printed(farm.run("ps", &[])?)?;
    let rows: Vec<_> = table.lines().filter(|row| row.contains("shop")).collect();
    ensure!(rows.len() == 3 && rows[1].contains("(clone 1)") && rows[2].contains("(clone 2)"), "{table}");
    let spilled = farm.route(REPO)?;
    ensure!(spilled.key == first && spilled.endpoint != routes[0].endpoint, "{spilled:?}");

    // The project goes idle. Its idle clone goes; the other waits for its build.
    routes.iter().try_for_each(|routed| farm.complete(routed))?;
    let caches = farm.state.join("caches");
    farm.until("the idle clone is gone", |_| Ok(!caches.join(&second).exists())).await?;
    ensure!(cached(&farm.build(&spilled.endpoint, "cloned").await?), "the clone began without a cache");
    ensure!(shares_blocks(&caches.join(&first))?, "the copy takes room of its own");
    ensure!(farm.is_registered(&Routed { key: key.clone(), ..spilled })?, "not found under the project's key");
    farm.until("the last clone is gone", |_| Ok(!caches.join(&first).exists())).await?;
    ensure!(farm.projects()?.projects.len() == 1 && caches.join(&key).exists());
    farm.stop().await?;
    printed(Command::new("umount").arg("--lazy").arg(&folder).output()?).map(drop)
}
