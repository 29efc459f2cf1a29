//! A database that runs elsewhere: behind a real PgBouncer, with a verified certificate, and with a driver's options.

use std::os::unix::process::CommandExt as _;
use std::process::Command;
use std::sync::Arc;

use anyhow::{Result, ensure};
use bko_apps_data_core::dump::job::CA;
use bko_testkit::process::Process;
use bko_testkit::{ADDRESS, Cluster, DEADLINE};
use futures::future::try_join_all;

use super::{SMALL, fails, servers};
use bko_testkit::apps::dump_job::{Job, NOBODY, PASSWORD, url};

/// What a session of `pg_dump`, or one of ours, would change.
const SESSION: &str =
    "SELECT current_setting('search_path'), current_setting('row_security'), count(*), pg_sleep(0.2) FROM t";

async fn pooler(job: &Job, server: u16, port: u16, settings: &str) -> Result<Process> {
    let config = format!(
        "[databases]\n* = host=127.0.0.1 port={server}\n[pgbouncer]\nlisten_addr = {ADDRESS}\nlisten_port = {port}\n\
         unix_socket_dir =\nauth_type = plain\nauth_file = users\n{settings}\n"
    );
    std::fs::write(job.folder.join("pooler.ini"), config)?;
    std::fs::write(job.folder.join("users"), format!("\"app\" {PASSWORD:?}\n"))?;
    let mut command = Command::new("pgbouncer");
    command.arg("pooler.ini").current_dir(&job.folder).uid(NOBODY).gid(NOBODY);
    let process = Process::spawn("pgbouncer", command)?;
    process.wait_until(DEADLINE, async move || tokio::net::TcpStream::connect((ADDRESS, port)).await.is_ok()).await?;
    Ok(process)
}

pub(super) async fn a_pooler_that_shares_connections_is_refused_unharmed(cluster: Arc<Cluster>) -> Result<()> {
    let servers = servers(&cluster).await?;
    servers.database("pooled", SMALL).await?;
    let pools = [
        ("pool_mode = transaction", 0),
        ("pool_mode = transaction", 3),
        ("pool_mode = transaction\nserver_round_robin = 1", 2),
        ("pool_mode = transaction\ndefault_pool_size = 1", 1),
        ("pool_mode = statement", 1),
        ("pool_mode = session", 2),
    ];
    for (port, (settings, idle)) in (26_432..).zip(pools) {
        let mut job = servers.job("pooled", "pooled").await?;
        let pooler = pooler(&job, servers.postgres.port, port, settings).await?;
        let pooled = url(port, "pooled");
        let clients = |count| try_join_all((0..count).map(|_| servers.postgres.sql_at(&pooled, SESSION)));
        clients(idle).await?;
        (job.url, job.order.reader) = (pooled.clone(), None);
        match job.run(&["take"]).await {
            taken if settings.ends_with("session") => taken?,
            taken => fails(taken, &["points to a connection pooler", "--backup-url-file"])?,
        }
        let seen = clients(3).await?;
        ensure!(seen.iter().all(|row| row == "\"$user\", public|on|1000|"), "{settings}: {seen:?}");
        pooler.kill()?;
    }
    Ok(())
}

pub(super) async fn a_drivers_url_and_an_authority_of_its_own_will_do(cluster: Arc<Cluster>) -> Result<()> {
    let servers = servers(&cluster).await?;
    servers.database("verified", SMALL).await?;
    let mut job = servers.job("verified", "verified").await?;
    let with = |options: &str| url(servers.postgres.port, "verified").replace("sslmode=disable", options);
    job.url = with("schema=public&pgbouncer=true&connection_limit=5&sslmode=no-verify");
    job.run(&["take"]).await?;
    job.url = with("sslmod=verify-full");
    fails(job.run(&["take"]).await, &["\"sslmod\"", "--backup-url-file"])?;

    // The public authorities are read, and none of them has signed this certificate.
    job.url = with("sslmode=verify-full&sslrootcert=/app/ca.pem");
    fails(job.run(&["take"]).await, &["certificate verify failed", "--backup-ca-file"])?;
    std::fs::write(job.folder.join(CA), &servers.postgres.ca)?;
    job.run(&["take"]).await
}
