//! One stock PostgreSQL server in the project.

use bko_apps_core::quantity::{millis, show};
use serde_json::json;

use super::credentials::{Credentials, OWNER, PORT, dumpers};
use super::spec::{VERSION, parameters};
use super::{extensions, replication};
use crate::names;
use crate::pass::{Pass, Phase, State};
use crate::server::{DISK, Server, password, variable};
use crate::size::Wanted;

const SOCKETS: &str = "/run/postgresql";
const TLS: &str = "/etc/addon/tls";
/// Any change of it restarts every server, so what only some need is in scripts of its own.
const START: &str = include_str!("start.sh");
/// Where that script has prepared the data, and starts the server.
const PREPARED: &str = "# shellcheck disable=SC2086\n";

/// What a server shows its clients, in PEM.
#[derive(Clone, Default)]
pub struct Certificate {
    /// The certificate.
    pub chain: String,
    /// Its key.
    pub key: String,
}

pub(super) fn tls_secret(name: &str) -> String {
    format!("{name}-postgres-tls")
}

/// The log gets more room only once the claim has it. A server that already runs with it is not restarted.
fn settings(pass: &Pass<'_>, wanted: &Wanted) -> [(&'static str, String); 5] {
    let asked = parameters(wanted);
    let live = pass.project.object("StatefulSet", &pass.kind.server(pass.name));
    let live =
        live.map(|live| live["spec"]["template"]["spec"]["containers"][0]["env"].to_string()).unwrap_or_default();
    if asked.iter().all(|(name, value)| live.contains(&format!("{name}={value}"))) {
        return asked;
    }
    let claim = pass.project.object("PersistentVolumeClaim", &pass.kind.claim(pass.name));
    let granted = claim.and_then(|claim| millis(claim["spec"]["resources"]["requests"]["storage"].as_str()?));
    parameters(&Wanted { image: String::new(), storage: granted.into_iter().chain(wanted.storage).min(), ..*wanted })
}

pub(super) fn keep(
    pass: &mut Pass<'_>,
    wanted: &Wanted,
    (version, extensions): (&str, &[String]),
    credentials: &Credentials,
    new: &Certificate,
) -> Result<State, State> {
    let tls = tls_secret(pass.name);
    if pass.own_secret(&tls)?.is_none() {
        pass.keep_secret(tls.clone(), "kubernetes.io/tls", &[("tls.crt", &new.chain), ("tls.key", &new.key)])?;
    }
    // Parallel queries share their work there, and a container has only 64 MB of it by itself.
    let shared = json!({"medium": "Memory", "sizeLimit": show("memory", wanted.limits.memory / 2000 * 1000)});
    let settings = settings(pass, wanted).into_iter().chain(extensions::preloaded(extensions));
    let settings = Vec::from_iter(settings.map(|(name, value)| format!("-c {name}={value}"))).join(" ");
    let (prepare, run) = START.split_at(START.find(PREPARED).unwrap_or(0));
    let log = replication::is_on(pass).then(|| replication::keep(pass, wanted)).transpose()?;
    let script =
        [prepare, if log.is_some() { replication::SCRIPT } else { replication::script_while_off(pass) }, run].concat();
    let first = [prepare, extensions::SCRIPT].concat();
    let passwords = [credentials.password.as_str(), log.as_ref().map_or("", |log| &log.password)].concat();
    let past = if log.is_some() { "" } else { "; it can return to a dump, and not to any point in time" };
    let mut server = Server {
        wanted,
        service: names::postgres_service(pass.name),
        port: PORT,
        script: &script,
        first: (!extensions.is_empty()).then_some((extensions::CONTAINER, &first)),
        env: vec![
            variable("PGDATA", format!("{DISK}/data")),
            variable("PGHOST", SOCKETS),
            variable("PGUSER", OWNER),
            variable("PGDATABASE", OWNER),
            variable("TLS", TLS),
            variable("SETTINGS", settings),
            password("PASSWORD", &names::postgres_secret(pass.name)),
        ],
        probe: "exec pg_isready --quiet".into(),
        password: &passwords,
        volumes: vec![
            (SOCKETS, json!({"name": "sockets", "emptyDir": {}})),
            ("/tmp", json!({"name": "tmp", "emptyDir": {}})),
            ("/dev/shm", json!({"name": "shm", "emptyDir": shared})),
            (TLS, json!({"name": "tls", "secret": {"secretName": tls}})),
        ],
        notes: json!({VERSION: version}),
        guests: vec![dumpers(pass)],
        summary: format!("one server of PostgreSQL {version}{past}"),
    };
    server.env.extend(log.into_iter().flat_map(|log| log.env));
    server.env.extend((!extensions.is_empty()).then(|| variable("EXTENSIONS", extensions.join(" "))));
    let state = server.keep(pass)?;
    Ok(extensions::failure(pass, version).filter(|_| state.phase == Phase::Ready).unwrap_or(state))
}
