//! The console's memory with many followers of logs, of which some never read.

use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use bko_testkit::in_time;
use futures::future::try_join_all;
use futures::{StreamExt as _, TryStreamExt as _, stream};
use reqwest::Response;
use serde_json::json;

use bko_testkit::api::console::{Console, Setup};
use bko_testkit::bench::process::Process;
use bko_testkit::bench::report::{Table, divisor, each};

const SERVER: Process = Process("--roles=console");
const FOLLOWERS: usize = 500;
/// The app of the followers that read, and that of the tenth that never do.
pub(crate) const APPS: [&str; 2] = ["read", "unread"];
/// The second prints 100 lines of this length in a second, and the first 10 short ones.
const LONG_LINE: usize = 8 << 10;
/// Together they are more than the kernel keeps for a connection.
const LONG_LINES: usize = 1000;
const LAST_LINE: &str = "the last line";
const LONGEST_STREAM: Duration = Duration::from_secs(600);

/// Opens streams, and reads nothing of them yet.
async fn follow(console: &Console, app: &str, count: usize) -> Result<Vec<Response>> {
    let request = format!("GET /api/projects/{app}/logs?follow=true");
    let open = async |_| {
        let response = console.admin.request(&request).timeout(LONGEST_STREAM).send().await?;
        ensure!(response.status() == 200, "{request}: {}", response.text().await?);
        Ok(response)
    };
    stream::iter(0..count).map(open).buffer_unordered(16).try_collect().await
}

async fn read_until(follower: &mut Response, line: &str) -> Result<()> {
    let mut unseen = Vec::new();
    while !String::from_utf8_lossy(&unseen).contains(line) {
        unseen.drain(..unseen.len().saturating_sub(line.len()));
        unseen.extend(follower.chunk().await?.context("a stream has ended")?);
    }
    Ok(())
}

async fn print(console: &Console) -> Result<()> {
    let (logs, [read, unread]) = (&console.installation.logs, APPS.map(bko_apps_core::project::namespace));
    let (mut ticks, long) = (tokio::time::interval(Duration::from_millis(10)), "x".repeat(LONG_LINE));
    ticks.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
    for lines in 1..=LONG_LINES {
        ticks.tick().await;
        logs.print(&unread, &long);
        if lines % 10 == 0 {
            logs.print(&read, &format!("request {lines} was answered"));
        }
    }
    logs.print(&read, LAST_LINE);
    Ok(())
}

/// The peak of its memory, once those that read have had every line.
async fn peak(console: &Console, followers: usize) -> Result<f64> {
    let mut readers = follow(console, APPS[0], followers - followers / 10).await?;
    let _stalled = follow(console, APPS[1], followers / 10).await?;
    let first = try_join_all(readers.iter_mut().map(|one| read_until(one, bko_testkit::played_logs::FIRST)));
    in_time("the first lines", first).await??;
    let last = try_join_all(readers.iter_mut().map(|one| read_until(one, LAST_LINE)));
    tokio::try_join!(print(console), last)?;
    SERVER.mebibytes("VmHWM")
}

/// Each round has a new console.
pub(crate) async fn measure(setup: &mut Setup, table: &mut Table) -> Result<()> {
    let followers = FOLLOWERS / divisor() as usize;
    setup.settings["limits"] = json!({"streams": followers, "streamsPerCaller": followers});
    let round = async |_: usize| {
        let console = setup.start().await?;
        let without = SERVER.mebibytes("VmHWM")?;
        anyhow::Ok([console.explained(peak(&console, followers).await)?, without])
    };
    let work = format!("memory with {followers} followers of logs, of which a tenth never read");
    table
        .compare(3, round, |table, [rounds]| {
            let [with, without] = [0, 1].map(|at: usize| each(rounds, |peaks| peaks[at]));
            table.row(&work, "MiB", &with, "no follower", &without)
        })
        .await?;
    Ok(())
}
