//! The agent's step `serve`: a scratch server that holds the copy of a database during a rehearsal.
//!
//! 1. An empty PostgreSQL starts, and another Job restores a dump into it.
//! 2. The release command's sidecar connects. If it has started early, the server waits for the end of the restore.
//!    PostgreSQL restarts with the real settings, and the rows are surveyed.
//! 3. The release command is allowed to start, and its locks are sampled until the sidecar reports its exit.
//! 4. The rows are compared with that survey, and the server keeps running for the health checks.
//!
//! Pods that have started early wait at the control port for the end of 2 or 4, which are the [`Stage`]s.
//!
//! In: the server's settings. Out: the findings, as one line of JSON on stdout. IO: TCP, SQL and a child process.

use std::io::Write as _;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::path::Path;
use std::time::Duration;

use anyhow::Context as _;
use bko_apps_core::api::DatabaseFindings;
use bko_apps_data_core::rehearsal_agent::{Serve, Stage};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::mpsc::{self, Receiver, Sender};
use tokio::sync::watch::{Receiver as StageReceiver, Sender as StageSender};
use tokio::time::{Instant, sleep, timeout};
use tokio_postgres::Client;

use super::app_pod::{BEGIN, COMPARED, END, HOLD, HOLD_EARLY, SURVEYED, gate_signal};
use super::findings;
use super::locks::{self, Locks};
use super::postgres::{Access, Server, redact};
use super::survey::Survey;
use super::values::Baseline;

/// The time between two samples of the locks.
const SAMPLE_INTERVAL: Duration = Duration::from_millis(10);
/// How long a new connection to the control port may take to identify itself.
const FIRST_SIGNAL_TIMEOUT: Duration = Duration::from_secs(30);
const CLOSED: &str = "the temporary server's control port was closed";

/// The query that terminates the app's sessions, and describes the most serious work that was left unfinished.
const TERMINATE_SESSIONS: &str = "
    WITH sessions AS MATERIALIZED (
      SELECT pid, state, wait_event_type FROM pg_stat_activity
      WHERE backend_type = 'client backend' AND usename IN ('app', 'bko_dump'))
    SELECT CASE
        WHEN bool_or(wait_event_type = 'Lock') THEN 'a statement was waiting for a lock'
        WHEN bool_or(state = 'active') THEN 'a statement was still running'
        WHEN bool_or(state LIKE 'idle in transaction%') THEN 'a transaction was still open'
      END::text, count(pg_terminate_backend(pid, 30000))
    FROM sessions";

/// The connection of a sidecar, which reports the exit of the release command.
struct Sidecar {
    stream: TcpStream,
    /// Whether the restore may still be running.
    awaits_restore: bool,
}

/// The incoming connections from the release command's pod.
struct ControlPort {
    sidecars: Receiver<Sidecar>,
    /// Connections of isolation checks, which delay the release command until they get a reply.
    checks: Receiver<TcpStream>,
}

/// Runs the scratch server in `folder`. Returns only on an error.
pub(super) async fn run(order: &Serve, password: &str, folder: &Path) -> anyhow::Result<()> {
    let mut server = Server::create(order, password, folder).await?;
    let witness = listen(order.address, order.witness_port).await?;
    tokio::spawn(async move {
        loop {
            accept(&witness).await;
        }
    });
    let stage = StageSender::new(None);
    let mut control = ControlPort::serve(listen(order.address, order.control_port).await?, stage.subscribe());
    let sidecar = server.supervise(async { control.sidecars.recv().await.context(CLOSED) }).await?;
    if sidecar.awaits_restore {
        let access = server.access.clone();
        server.supervise(access.until_restored()).await?;
    }
    let mut server = server.restart_with_real_settings().await?;
    let access = server.access.clone();
    let findings = server.supervise(watch(&access, sidecar.stream, control, &stage)).await?;
    writeln!(std::io::stdout(), "{}", serde_json::to_string(&findings)?)?;
    stage.send_replace(Some(Stage::Compared));
    server.supervise(std::future::pending()).await
}

/// Lets the release command start, and returns what it did to the copy.
async fn watch(
    access: &Access,
    mut sidecar: TcpStream,
    mut control: ControlPort,
    stage: &StageSender<Option<Stage>>,
) -> anyhow::Result<DatabaseFindings> {
    let client = access.connect_as_watcher().await?;
    let before = Survey::before(&client).await.map_err(redact).context("cannot count the rows of the database copy")?;
    let baseline = Baseline::read(&client, &before).await.map_err(redact).context("cannot read the copy's values")?;
    stage.send_replace(Some(Stage::Surveyed));
    // The command must not begin without a sidecar, since nothing would report its exit.
    let mut check = loop {
        tokio::select! {
            biased;
            _ = sidecar.read_u8() => sidecar = control.sidecars.recv().await.context(CLOSED)?.stream,
            check = control.checks.recv() => break check.context(CLOSED)?,
        }
    };
    let _ = check.write_u8(BEGIN).await;
    let mut locks = Locks::new(&before);
    let last_signal = sample(&client, &mut locks, &mut sidecar)
        .await
        .map_err(redact)
        .context("cannot monitor the locks of the database copy")?;
    // The command may have outlived its sidecar, and must not go on unwatched.
    if last_signal != Some(END) {
        access.lock_out().await?;
    }
    let unfinished: Option<String> =
        client.query_one(TERMINATE_SESSIONS, &[]).await.and_then(|row| row.try_get(0)).map_err(redact)?;
    let after = Survey::after(&client).await.map_err(redact).context("cannot count the rows of the migrated copy")?;
    let compared = baseline.compare(&client, &before, &after).await;
    let comparisons = compared.map_err(redact).context("cannot compare the values of the migrated copy")?;
    let is_known = |name: &str| before.names.contains(name) || after.names.contains(name);
    let errors = access.log.borrow().errors(is_known);
    Ok(DatabaseFindings { errors, unfinished, ..findings::compare(&before, &after, &locks, &comparisons) })
}

/// Samples the locks until the sidecar sends a signal, which is returned, or disconnects.
async fn sample(
    client: &Client,
    locks: &mut Locks,
    sidecar: &mut TcpStream,
) -> Result<Option<u8>, tokio_postgres::Error> {
    let (query, start) = (client.prepare(locks::QUERY).await?, Instant::now());
    loop {
        let rows = client.query(&query, &[]).await?;
        let seen = rows.iter().map(|row| Ok((row.try_get(0)?, row.try_get(1)?, row.try_get(2)?)));
        locks.add_sample(start.elapsed(), seen.collect::<Result<Vec<_>, tokio_postgres::Error>>()?);
        if let Ok(signal) = timeout(SAMPLE_INTERVAL, sidecar.read_u8()).await {
            locks.add_sample(start.elapsed(), Vec::new());
            return Ok(signal.ok());
        }
    }
}

impl ControlPort {
    /// Accepts connections in the background.
    fn serve(listener: TcpListener, stage: StageReceiver<Option<Stage>>) -> Self {
        let ((to_sidecars, sidecars), (to_checks, checks)) = (mpsc::channel(4), mpsc::channel(4));
        tokio::spawn(async move {
            loop {
                tokio::spawn(dispatch(accept(&listener).await, to_sidecars.clone(), to_checks.clone(), stage.clone()));
            }
        });
        Self { sidecars, checks }
    }
}

/// Handles a connection according to its first byte. The kubelet's probe sends none, and is dropped.
async fn dispatch(
    mut stream: TcpStream,
    sidecars: Sender<Sidecar>,
    checks: Sender<TcpStream>,
    stage: StageReceiver<Option<Stage>>,
) {
    let Ok(Ok(signal)) = timeout(FIRST_SIGNAL_TIMEOUT, stream.read_u8()).await else { return };
    match signal {
        HOLD | HOLD_EARLY => drop(sidecars.try_send(Sidecar { stream, awaits_restore: signal == HOLD_EARLY })),
        BEGIN => drop(checks.try_send(stream)),
        SURVEYED => open_gate(stream, stage, Stage::Surveyed).await,
        COMPARED => open_gate(stream, stage, Stage::Compared).await,
        _ => {}
    }
}

/// Replies to a waiting pod once the server has reached the stage `until`.
async fn open_gate(mut stream: TcpStream, mut stage: StageReceiver<Option<Stage>>, until: Stage) {
    let is_reached = stage.wait_for(|reached| *reached >= Some(until)).await.is_ok();
    if is_reached {
        let _ = stream.write_u8(gate_signal(until)).await;
    }
}

/// Waits for the next connection, and retries after errors.
pub(super) async fn accept(listener: &TcpListener) -> TcpStream {
    loop {
        match listener.accept().await {
            Ok((stream, _)) => return stream,
            Err(_) => sleep(SAMPLE_INTERVAL).await,
        }
    }
}

/// Listens on `address`, or else on all addresses, with IPv6 if the pod has it.
pub(crate) async fn listen(address: Option<IpAddr>, port: u16) -> anyhow::Result<TcpListener> {
    let listener = match TcpListener::bind((address.unwrap_or(Ipv6Addr::UNSPECIFIED.into()), port)).await {
        Err(_) if address.is_none() => TcpListener::bind((Ipv4Addr::UNSPECIFIED, port)).await,
        outcome => outcome,
    };
    listener.with_context(|| format!("cannot listen on the port {port}"))
}
