//! Steady writes to a database, and what its client knows of each. The client is the machine's `psql`.

use std::process::Stdio;
use std::time::Duration;

use anyhow::{Context as _, Result, bail, ensure};
use bko_testkit::in_time;
use jiff::Timestamp;
use k8s_openapi::api::core::v1::Secret;
use kube::Api;
use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::process::{Child, Command};
use tokio::sync::watch;
use tokio::task::JoinHandle;
use tokio_util::sync::{CancellationToken, DropGuard};

use bko_testkit::apps::world::World;

/// The pace of the writes, which leaves time between two rows.
const PAUSE: Duration = Duration::from_millis(100);

/// One of the table `beats`. It was committed between its two times.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Row {
    pub(crate) id: u64,
    pub(crate) sent: Timestamp,
    pub(crate) acknowledged: Timestamp,
}

/// Signed in as the app is.
async fn psql(world: &World, app: &str, database: &str) -> Result<Command> {
    let namespace = format!("app-{app}");
    let secret = Api::<Secret>::namespaced(world.node.client(), &namespace).get(&format!("{database}-app")).await?;
    let url = secret.data.and_then(|mut data| data.remove("uri")).context("the database has no URL")?;
    let mut command = Command::new("psql");
    command.args(["-XAqtw", "--set=ON_ERROR_STOP=1"]).arg(String::from_utf8(url.0)?).kill_on_drop(true);
    command.env("PGHOSTADDR", world.address(&namespace, &format!("{database}-rw")).await?);
    Ok(command)
}

/// The rows of a statement, trimmed.
pub(crate) async fn sql(world: &World, app: &str, database: &str, statement: &str) -> Result<String> {
    let ended = psql(world, app, database).await?.args(["--command", statement]).output().await?;
    ensure!(ended.status.success(), "{database}: {statement}: {}", String::from_utf8_lossy(&ended.stderr));
    Ok(String::from_utf8(ended.stdout)?.trim().to_owned())
}

/// Those in `beats`, sorted.
pub(crate) async fn ids(world: &World, app: &str, database: &str) -> Result<Vec<u64>> {
    let printed = sql(world, app, database, "SELECT id FROM beats ORDER BY id").await?;
    printed.lines().map(|id| Ok(id.parse()?)).collect()
}

/// Commits about ten rows a second, each alone, until it is dropped.
pub(crate) struct Writer {
    running: DropGuard,
    count: watch::Receiver<usize>,
    rows: JoinHandle<Result<Vec<Row>>>,
}

impl Writer {
    pub(crate) async fn start(world: &World, app: &str, database: &str) -> Result<Self> {
        sql(world, app, database, "CREATE TABLE IF NOT EXISTS beats (id bigint PRIMARY KEY)").await?;
        let first = ids(world, app, database).await?.last().map_or(1, |last| last + 1);
        let mut command = psql(world, app, database).await?;
        let client = command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn()?;
        let (stop, (counted, count)) = (CancellationToken::new(), watch::channel(0));
        Ok(Self { running: stop.clone().drop_guard(), count, rows: tokio::spawn(write(client, first, stop, counted)) })
    }

    /// Waits until so many more rows are acknowledged.
    pub(crate) async fn wrote(&self, more: usize) -> Result<()> {
        let (mut count, want) = (self.count.clone(), *self.count.borrow() + more);
        in_time("rows are written", count.wait_for(|count| *count >= want)).await?.context("a write has failed")?;
        Ok(())
    }

    /// Ends it, and returns its rows, whose ids follow each other. No write may have failed.
    pub(crate) async fn stop(self) -> Result<Vec<Row>> {
        drop(self.running);
        in_time("the last write ends", self.rows).await??
    }
}

async fn write(
    mut client: Child,
    first: u64,
    stop: CancellationToken,
    count: watch::Sender<usize>,
) -> Result<Vec<Row>> {
    let mut input = client.stdin.take().context("no input")?;
    let mut lines = BufReader::new(client.stdout.take().context("no output")?).lines();
    let mut rows = Vec::new();
    while stop.run_until_cancelled(tokio::time::sleep(PAUSE)).await.is_some() {
        let (id, sent) = (first + rows.len() as u64, Timestamp::now());
        input.write_all(format!("INSERT INTO beats VALUES ({id}) RETURNING id;\n").as_bytes()).await?;
        if lines.next_line().await? != Some(id.to_string()) {
            drop(input);
            bail!("the row {id}, at {sent}: {}", String::from_utf8_lossy(&client.wait_with_output().await?.stderr));
        }
        rows.push(Row { id, sent, acknowledged: Timestamp::now() });
        count.send_replace(rows.len());
    }
    Ok(rows)
}
