//! Prepares a built-in PostgreSQL server for the backup of its write-ahead log. The server needs a replication role
//! whose password no app gets, and a bound on the log that it retains for that role.
//!
//! In: the live server and the installation's settings. Out: a Secret in the plan, and parts of the pod. IO: none.

use bko_apps_core::project::keyed;
use bko_workload::parts::secret_variable;
use bko_workload::{capacity, single_server};
use k8s_openapi::api::core::v1::EnvVar;

use super::PORT;
use crate::dump::log::{SLOT_PREFIX, STREAMER};
use crate::names;
use crate::pass::{Pass, State};
use crate::project::text;
use crate::server::{LiveServer, kept_password};
use crate::size::{MI, Wanted};

/// The script that sets up replication before the server starts.
pub const SCRIPT: &str = include_str!("replication.sh");
/// The script that removes our replication slots. Without backups of the log they would fill the disk.
const DROP_SLOTS: &str = "rm -rf \"$PGDATA\"/pg_replslot/bko_log_*\n";

/// The Secret's key for the bound. If the bound were in the pod's template, a growing disk would restart the server.
const BOUND: &str = "bound";
/// The log that is not backed up yet may take the disk's size divided by this number.
const DISK_DIVISOR: i128 = 5;

/// The replication role's password, and the variables that [`SCRIPT`] reads.
pub(super) struct Replication {
    pub(super) password: String,
    pub(super) env: [EnvVar; 2],
}

/// Whether the logs of this project's built-in databases are backed up.
pub(crate) fn is_on(pass: &Pass<'_>) -> bool {
    pass.config.backup.log && !pass.config.backup.url.is_empty() && !pass.project.is_preview && !pass.config.drill
}

/// The script that runs before a server starts while its log is not backed up. It is empty if the log never was.
pub(super) fn script_while_off(live: &LiveServer) -> &'static str {
    let script = live.container().and_then(single_server::start_script);
    if script.is_some_and(|script| script.contains(SLOT_PREFIX)) { DROP_SLOTS } else { "" }
}

/// The name of the Secret with the replication role's password and the bound.
pub(super) fn secret(name: &str) -> String {
    format!("{name}-postgres-log")
}

/// The URL with which the replication role connects, once its Secret exists.
pub(crate) fn url(pass: &Pass<'_>) -> Option<String> {
    let password = text(pass.own_secret(&secret(pass.name)).ok()??, "password")?;
    let host = names::host(&names::postgres_service(pass.name), pass.namespace);
    Some(format!("postgresql://{STREAMER}:{password}@{host}:{PORT}/postgres?sslmode=require"))
}

/// Creates or updates the replication role's Secret.
pub(super) fn keep(pass: &mut Pass<'_>, wanted: &Wanted, live: &LiveServer) -> Result<Replication, State> {
    let name = secret(pass.name);
    let password = match url(pass) {
        Some(_) => kept_password(pass, &name)?.to_owned(),
        // The same digits may become the app's password in this pass.
        None => keyed(pass.project.new_password.as_bytes(), STREAMER),
    };
    // A disk may have failed to grow.
    let actual = live.claim.as_ref().and_then(capacity::actual_size);
    let disk = actual.into_iter().chain(wanted.storage).min().unwrap_or_default();
    let bound = format!("{}MB", disk / DISK_DIVISOR / MI);
    pass.keep_secret(name.clone(), "Opaque", &[("password", &password), (BOUND, &bound)])?;
    let env = [secret_variable("LOG_PASSWORD", &name, "password"), secret_variable("LOG_BOUND", &name, BOUND)];
    Ok(Replication { password, env })
}
