//! The course of a scratch server: it takes a dump, watches one release command, and then serves until it is stopped.

use std::io::Write as _;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::path::Path;
use std::time::Duration;

use anyhow::Context as _;
use bko_apps_addons_core::scratch::Serve;
use bko_apps_core::api::DatabaseFindings;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::mpsc::{self, Receiver, Sender};
use tokio::time::{Instant, sleep, timeout};
use tokio_postgres::Client;

use super::findings;
use super::locks::{self, Locks};
use super::pod::{BEGIN, END, HOLD};
use super::server::{Access, Server, hushed};
use super::survey::Survey;

/// Between two looks at the locks.
const INTERVAL: Duration = Duration::from_millis(10);
/// How long a caller of the control port may be silent.
const FIRST_WORD: Duration = Duration::from_secs(30);
const CLOSED: &str = "the control port has closed";

/// Ends the app's sessions, and says what the worst of them was doing.
const DISMISS: &str = "
    WITH sessions AS MATERIALIZED (
      SELECT pid, state, wait_event_type FROM pg_stat_activity
      WHERE backend_type = 'client backend' AND usename IN ('app', 'bko_dump'))
    SELECT CASE
        WHEN bool_or(wait_event_type = 'Lock') THEN 'a statement was waiting for a lock'
        WHEN bool_or(state = 'active') THEN 'a statement was still running'
        WHEN bool_or(state LIKE 'idle in transaction%') THEN 'a transaction was still open'
      END::text, count(pg_terminate_backend(pid, 30000))
    FROM sessions";

/// Those who have called the control port, by their first word.
struct Callers {
    sidecars: Receiver<TcpStream>,
    proofs: Receiver<TcpStream>,
}

/// It ends only with an error.
pub(super) async fn run(order: &Serve, password: &str, folder: &Path) -> anyhow::Result<()> {
    let mut server = Server::make(order, password, folder).await?;
    let witness = listen(order.address, order.witness_port).await?;
    tokio::spawn(async move {
        loop {
            accept(&witness).await;
        }
    });
    let mut callers = Callers::of(listen(order.address, order.control_port).await?);
    let sidecar = server.during(async { callers.sidecars.recv().await.context(CLOSED) }).await?;
    let mut server = server.like_the_real_one().await?;
    let access = server.access.clone();
    let findings = server.during(watch(&access, sidecar, callers)).await?;
    writeln!(std::io::stdout(), "{}", serde_json::to_string(&findings)?)?;
    server.during(std::future::pending()).await
}

async fn watch(access: &Access, mut sidecar: TcpStream, mut callers: Callers) -> anyhow::Result<DatabaseFindings> {
    let client = access.watcher().await?;
    let before = Survey::before(&client).await.map_err(hushed).context("cannot count the rows of the copy")?;
    // The command must not begin without a sidecar, since nothing would tell its end.
    let mut proof = loop {
        tokio::select! {
            biased;
            _ = sidecar.read_u8() => sidecar = callers.sidecars.recv().await.context(CLOSED)?,
            proof = callers.proofs.recv() => break proof.context(CLOSED)?,
        }
    };
    let _ = proof.write_u8(BEGIN).await;
    let mut locks = Locks::new(&before);
    let last_word =
        sample(&client, &mut locks, &mut sidecar).await.map_err(hushed).context("cannot watch the locks")?;
    // The command may have outlived its sidecar, and must not go on unwatched.
    if last_word != Some(END) {
        access.lock_out().await?;
    }
    let unfinished: Option<String> =
        client.query_one(DISMISS, &[]).await.and_then(|row| row.try_get(0)).map_err(hushed)?;
    let after = Survey::after(&client).await.map_err(hushed).context("cannot count the rows of the migrated copy")?;
    let is_known = |name: &str| before.names.contains(name) || after.names.contains(name);
    let errors = access.said.borrow().errors(is_known);
    Ok(DatabaseFindings { errors, unfinished, ..findings::of(&before, &after, &locks) })
}

/// Looks at the locks until the sidecar says its last word, or goes without one.
async fn sample(
    client: &Client,
    locks: &mut Locks,
    sidecar: &mut TcpStream,
) -> Result<Option<u8>, tokio_postgres::Error> {
    let (query, start) = (client.prepare(locks::QUERY).await?, Instant::now());
    loop {
        let rows = client.query(&query, &[]).await?;
        let seen = rows.iter().map(|row| Ok((row.try_get(0)?, row.try_get(1)?, row.try_get(2)?)));
        locks.note(start.elapsed(), seen.collect::<Result<Vec<_>, tokio_postgres::Error>>()?);
        if let Ok(word) = timeout(INTERVAL, sidecar.read_u8()).await {
            locks.note(start.elapsed(), Vec::new());
            return Ok(word.ok());
        }
    }
}

impl Callers {
    fn of(listener: TcpListener) -> Self {
        let ((to_sidecars, sidecars), (to_proofs, proofs)) = (mpsc::channel(4), mpsc::channel(4));
        tokio::spawn(async move {
            loop {
                tokio::spawn(sort(accept(&listener).await, to_sidecars.clone(), to_proofs.clone()));
            }
        });
        Self { sidecars, proofs }
    }
}

/// A probe says nothing, and is dropped.
async fn sort(mut caller: TcpStream, sidecars: Sender<TcpStream>, proofs: Sender<TcpStream>) {
    let _ = match timeout(FIRST_WORD, caller.read_u8()).await {
        Ok(Ok(HOLD)) => sidecars.try_send(caller),
        Ok(Ok(BEGIN)) => proofs.try_send(caller),
        _ => Ok(()),
    };
}

async fn accept(listener: &TcpListener) -> TcpStream {
    loop {
        match listener.accept().await {
            Ok((stream, _)) => return stream,
            Err(_) => sleep(INTERVAL).await,
        }
    }
}

async fn listen(address: Option<IpAddr>, port: u16) -> anyhow::Result<TcpListener> {
    let listener = match TcpListener::bind((address.unwrap_or(Ipv6Addr::UNSPECIFIED.into()), port)).await {
        Err(_) if address.is_none() => TcpListener::bind((Ipv4Addr::UNSPECIFIED, port)).await,
        outcome => outcome,
    };
    listener.with_context(|| format!("cannot listen on the port {port}"))
}
