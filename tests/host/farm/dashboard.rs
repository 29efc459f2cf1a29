//! The dashboard of `up` in a browser, with real builds. Each story starts and stops its farm itself.

use std::process::Command;
use std::sync::Arc;

use anyhow::Result;
use bko_testkit::host::{Farm, PROGRAMS, Who};
use bko_testkit::story::Story;
use bko_testkit::{Part, sandbox};
use serde_json::json;

use crate::farm::Machine;

pub(crate) async fn builds_are_watched_and_every_page_is_sound(machine: Arc<Machine>) -> Result<()> {
    tell(&machine, "builds").await
}

pub(crate) async fn history_outlives_daemons_and_keeps_none_warm(machine: Arc<Machine>) -> Result<()> {
    tell(&machine, "history").await
}

pub(crate) async fn what_a_build_says_stays_text_and_keeps_no_secret(machine: Arc<Machine>) -> Result<()> {
    tell(&machine, "text").await
}

async fn tell(machine: &Machine, name: &str) -> Result<()> {
    // It never starts. It has a folder, and ends the daemons that a failed story leaves.
    let farm = Farm::new(&machine.tools, Who::Root, &[])?;
    let given = json!({
        "program": format!("{PROGRAMS}/bko-install"),
        "state": farm.state,
        "flags": [format!("--cgroup=/{}/story-{name}", sandbox::cgroup())],
        "isSoak": Part::is_soak(),
    });
    // Chromium drops its requests when an address of its network changes, and other tests change some.
    let mut own_network = Command::new("unshare");
    own_network.args(["--net", "sh", "-c", "ip link set lo up && exec \"$@\"", "sh"]);
    Story::through(own_network, name, &given)?.tell().await
}
