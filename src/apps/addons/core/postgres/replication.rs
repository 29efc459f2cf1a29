//! What a built-in server needs so that its log can be read: a role with a password that no app gets, and a bound on
//! the log that it keeps for that role.

use bko_apps_core::project::keyed;
use bko_apps_core::quantity::millis;
use serde_json::{Value, json};

use super::credentials::PORT;
use crate::dump::log::{SLOT_PREFIX, STREAMER};
use crate::names;
use crate::pass::{Pass, State};
use crate::project::text;
use crate::server::{kept_password, password};
use crate::size::{MI, Wanted};

/// What runs before the server starts.
pub(super) const SCRIPT: &str = include_str!("replication.sh");
/// What takes its place once the log is switched off. Nobody would move the slot any more.
const RELEASE: &str = "rm -rf \"$PGDATA\"/pg_replslot/bko_log_*\n";

/// The key in the Secret with the bound. In the pod's template, a disk that grows would restart the server.
const BOUND: &str = "bound";
/// The log that is not stored yet may take one such part of the disk.
const PARTS: i128 = 5;

/// What the server's pod gets.
pub(super) struct Reader {
    pub(super) password: String,
    pub(super) env: [Value; 2],
}

/// Whether the logs of this project's built-in databases are backed up.
pub(super) fn is_on(pass: &Pass<'_>) -> bool {
    pass.config.backup.log && !pass.config.backup.url.is_empty() && !pass.project.is_preview && !pass.config.drill
}

/// What runs before a server starts while the log is off. That is nothing, unless it has been on.
pub(super) fn script_while_off(pass: &Pass<'_>) -> &'static str {
    let live = pass.project.object("StatefulSet", &pass.kind.server(pass.name));
    let script = live.and_then(|live| live["spec"]["template"]["spec"]["containers"][0]["command"][2].as_str());
    if script.is_some_and(|script| script.contains(SLOT_PREFIX)) { RELEASE } else { "" }
}

pub(super) fn secret(name: &str) -> String {
    format!("{name}-postgres-log")
}

/// The role's way in, once it has one.
pub(super) fn url(pass: &Pass<'_>) -> Option<String> {
    let password = text(pass.own_secret(&secret(pass.name)).ok()??, "password")?;
    let host = names::host(&names::postgres_service(pass.name), pass.namespace);
    Some(format!("postgresql://{STREAMER}:{password}@{host}:{PORT}/postgres?sslmode=require"))
}

pub(super) fn keep(pass: &mut Pass<'_>, wanted: &Wanted) -> Result<Reader, State> {
    let name = secret(pass.name);
    let own = match url(pass) {
        Some(_) => kept_password(pass, &name)?.to_owned(),
        // The same digits may become the app's password in this pass.
        None => keyed(pass.project.new_password.as_bytes(), STREAMER),
    };
    // A disk may have failed to grow.
    let claim = pass.own("PersistentVolumeClaim", &pass.kind.claim(pass.name))?;
    let has = claim.and_then(|claim| millis(claim["status"]["capacity"]["storage"].as_str()?));
    let disk = has.into_iter().chain(wanted.storage).min().unwrap_or_default();
    pass.keep_secret(name.clone(), "Opaque", &[("password", &own), (BOUND, &format!("{}MB", disk / PARTS / MI))])?;
    let bound = json!({"name": "LOG_BOUND", "valueFrom": {"secretKeyRef": {"name": name, "key": BOUND}}});
    Ok(Reader { password: own, env: [password("LOG_PASSWORD", &name), bound] })
}
