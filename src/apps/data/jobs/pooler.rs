//! Finds a pooler that lends its connections for one transaction at a time. `pg_dump` changes the settings of its
//! session, and behind such a pooler the application would get them next. IO: the database, on which nothing is set.

use anyhow::{Context as _, bail};
use bko_apps_data_core::dump::job::BACKUP_URL;
use bko_apps_data_core::job_failure::Failure;

use crate::database::{Connection, Database};

/// A busy pool hands out its connections in any order, which may look right once or twice.
const ROUNDS: usize = 16;

/// Each of two clients must keep one server process to itself. A pool that hands out the connection that was used last
/// gives both the same one. A pool that takes turns gives one client two of them.
pub(crate) fn refuse(database: &Database) -> anyhow::Result<()> {
    let connect = || Connection::open(database, "a dump needs two connections");
    let mut clients = [connect()?, connect()?];
    let mut processes = [None; 2];
    for turn in [0, 0, 1, 1].repeat(ROUNDS) {
        let printed = clients[turn].ask("SELECT pg_catalog.pg_backend_pid();")?;
        let process: i64 = printed.trim().parse().context("psql returned no process ID")?;
        let is_own = *processes[turn].get_or_insert(process) == process && processes[1 - turn] != Some(process);
        if !is_own {
            let message = "the URL points to a connection pooler, where a dump would break the app's queries; nothing was \
                 changed";
            let hint = format!(
                "pass the server's direct URL to `bko-install app pg update NAME --backup-url-file FILE`, or \
                     set it as the key {BACKUP_URL} of the Secret in spec.urlFrom"
            );
            bail!(Failure::other(message).hint(hint));
        }
    }
    Ok(())
}
