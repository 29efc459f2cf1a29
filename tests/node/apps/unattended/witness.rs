//! The app that works beside a story's trouble. Each POST passes the edge and commits one row.

use std::collections::BTreeSet;
use std::time::Duration;

use anyhow::{Result, ensure};
use jiff::Timestamp;
use serde_json::json;
use tokio::task::JoinHandle;
use tokio_util::sync::{CancellationToken, DropGuard};

use super::within;
use bko_testkit::apps::internet::DOMAIN;
use bko_testkit::apps::world::{CLIENTS, World, write};

/// The name of the app and of its folder. Its database is `db`, of version 15.
pub(crate) const APP: &str = "witness";

const PAUSE: Duration = Duration::from_millis(500);
const TIMEOUT: Duration = Duration::from_secs(20);
const PROCFILE: &str = r#"web: trap 'exit 0' TERM; httpd -f -p $PORT -h /app & wait
release: psql "$DATABASE_URL" -c 'CREATE TABLE IF NOT EXISTS requests (id bigint PRIMARY KEY)'
"#;
/// It reads the request before it answers. Traefik may cut off an answer that begins earlier.
const PAGE: &str = r#"#!/bin/sh
statement='SELECT id FROM requests'
if [ "$REQUEST_METHOD" = POST ]; then statement="INSERT INTO requests VALUES ($(head -c "$CONTENT_LENGTH"))"; fi
answer=$(psql "$DATABASE_URL" --quiet -At -c "$statement" 2>&1 && echo committed)
printf 'Content-Type: text/plain\r\nCache-Control: no-store\r\nContent-Length: %s\r\n\r\n%s' "${#answer}" "$answer"
"#;

pub(super) async fn deploy(world: &World) -> Result<()> {
    let dockerfile = format!("FROM {CLIENTS}\nCOPY --chmod=755 index.cgi /app/cgi-bin/\nUSER 1000\n");
    let settings = json!({
        "bindings": [{"kind": "Postgres", "name": "db"}],
        "rollout": {"watch": "0s", "backup": false},
    });
    write(&format!("{APP}/Dockerfile"), dockerfile)?;
    write(&format!("{APP}/shpyrd.yaml"), settings.to_string())?;
    write(&format!("{APP}/Procfile"), PROCFILE)?;
    write(&format!("{APP}/index.cgi"), PAGE)?;
    let script = format!(
        "bko-install app create {APP}
        bko-install app --app {APP} pg create db --version 15
        bko-install app --app {APP} deploy --working-tree"
    );
    world.ends(0, APP, &script).await?;
    within(5, "the witness answers", async || rows(world).await).await.map(drop)
}

fn url() -> String {
    format!("https://{APP}.{DOMAIN}")
}

async fn send(request: reqwest::RequestBuilder) -> Result<String> {
    let answer = request.timeout(TIMEOUT).send().await?.error_for_status()?.text().await?;
    ensure!(answer.ends_with("committed"), "{answer}");
    Ok(answer)
}

/// The ids of all rows, as the app reads them now.
pub(crate) async fn rows(world: &World) -> Result<BTreeSet<i64>> {
    let answer = send(world.internet.visitor()?.build()?.get(url())).await?;
    Ok(answer.lines().filter_map(|line| line.parse().ok()).collect())
}

/// About two writing requests a second, until it is stopped or dropped.
pub(crate) struct Traffic {
    running: DropGuard,
    outcome: JoinHandle<Outcome>,
}

/// What the client knows of its requests.
#[derive(Default)]
pub(crate) struct Outcome {
    /// The ids of the committed rows, which are the times of their requests in milliseconds.
    pub(crate) acknowledged: BTreeSet<i64>,
    pub(crate) failures: Vec<String>,
}

impl Traffic {
    pub(crate) fn start(world: &World) -> Result<Self> {
        let (client, stop) = (world.internet.visitor()?.build()?, CancellationToken::new());
        let running = stop.clone().drop_guard();
        let outcome = tokio::spawn(async move {
            let mut outcome = Outcome::default();
            while stop.run_until_cancelled(tokio::time::sleep(PAUSE)).await.is_some() {
                let sent = Timestamp::now();
                let id = sent.as_millisecond();
                match send(client.post(url()).body(id.to_string())).await {
                    Ok(_) => outcome.acknowledged.extend([id]),
                    Err(error) => outcome.failures.push(format!("{sent:.0}: {error:#}")),
                }
            }
            outcome
        });
        Ok(Self { running, outcome })
    }

    /// Ends the traffic, and checks that the app has every acknowledged row. Requests may have failed.
    pub(crate) async fn stop(self, world: &World) -> Result<Outcome> {
        drop(self.running);
        let outcome = self.outcome.await?;
        let Outcome { acknowledged, failures } = &outcome;
        eprintln!("the witness acknowledged {} requests, and {} failed", acknowledged.len(), failures.len());
        if let (Some(first), Some(last)) = (failures.first(), failures.last()) {
            eprintln!("the first failure: {first}\nthe last failure: {last}");
        }
        ensure!(!acknowledged.is_empty(), "the witness acknowledged no request");
        let stored = within(2, "the witness answers", async || rows(world).await).await?;
        let lost = Vec::from_iter(acknowledged.difference(&stored));
        ensure!(lost.is_empty(), "these acknowledged rows are lost: {lost:?}");
        Ok(outcome)
    }

    /// Ends the traffic, and checks that no request has failed and no row is lost.
    pub(crate) async fn stop_without_failures(self, world: &World) -> Result<()> {
        let failures = self.stop(world).await?.failures;
        ensure!(failures.is_empty(), "the witness failed {} requests", failures.len());
        Ok(())
    }
}
