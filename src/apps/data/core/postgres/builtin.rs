//! Describes the server of a database with the provider `builtin`: one PostgreSQL server from a stock image.
//!
//! In: the database's validated spec and credentials. Out: writes in the plan, and the database's state. IO: none.

use bko_apps_core::quantity::show;
use bko_workload::parts::{empty_dir, secret_variable, secret_volume, variable};
use bko_workload::{capacity, single_server};

use super::spec::{VERSION, parameters};
use super::{OWNER, PORT, extensions, replication, upgrade};
use crate::database::Credentials;
use crate::pass::{Pass, Phase, State};
use crate::server::{DISK, LiveServer, Server};
use crate::size::Wanted;
use crate::{lost, names};

const SOCKETS: &str = "/run/postgresql";
const TLS: &str = "/etc/addon/tls";
/// The start script. Changing it restarts every server, so optional steps are in separate scripts.
const START: &str = include_str!("start.sh");
/// The line of [`START`] between preparing the data and starting the server. Optional steps are inserted there.
const PREPARED: &str = "# shellcheck disable=SC2086\n";

/// A server's TLS certificate and key, in PEM.
#[derive(Clone, Default)]
pub struct Certificate {
    /// The certificate.
    pub chain: String,
    /// The private key.
    pub key: String,
}

/// The name of the Secret with a database's TLS certificate.
pub(super) fn tls_secret(name: &str) -> String {
    format!("{name}-postgres-tls")
}

/// PostgreSQL's settings. The write-ahead log gets more disk space only once the claim has grown, unless the server
/// already runs with the larger setting.
fn settings(live: &LiveServer, wanted: &Wanted) -> [(&'static str, String); 5] {
    let asked = parameters(wanted);
    let running = live.container().and_then(|live| single_server::variable_value(live, "SETTINGS")).unwrap_or_default();
    if asked.iter().all(|(name, value)| running.contains(&format!("{name}={value}"))) {
        return asked;
    }
    let granted = live.claim.as_ref().and_then(capacity::requested_size);
    parameters(&Wanted { image: String::new(), storage: granted.into_iter().chain(wanted.storage).min(), ..*wanted })
}

/// Creates or updates the server, and returns the database's state. `new` is used if there is no certificate yet.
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
    let live = LiveServer::read(pass, wanted)?;
    let settings = settings(&live, wanted).into_iter().chain(extensions::preloaded(extensions));
    let settings = Vec::from_iter(settings.map(|(name, value)| format!("-c {name}={value}"))).join(" ");
    let (prepare, run) = START.split_at(START.find(PREPARED).unwrap_or(0));
    let log = replication::is_on(pass).then(|| replication::keep(pass, wanted, &live)).transpose()?;
    let log_script = if log.is_some() { replication::SCRIPT } else { replication::script_while_off(&live) };
    let script = [prepare, log_script, run].concat();
    let init_script = [prepare, extensions::SCRIPT].concat();
    let passwords = [credentials.password.as_str(), log.as_ref().map_or("", |log| &log.password)].concat();
    let caveat = if log.is_some() { "" } else { "; point-in-time recovery is off" };
    let mut server = Server {
        wanted,
        service: names::postgres_service(pass.name),
        port: PORT,
        script: &script,
        init: (!extensions.is_empty()).then_some((extensions::CONTAINER, &init_script)),
        env: vec![
            variable("PGDATA", format!("{DISK}/data")),
            variable("PGHOST", SOCKETS),
            variable("PGUSER", OWNER),
            variable("PGDATABASE", OWNER),
            variable("TLS", TLS),
            variable("SETTINGS", settings),
            secret_variable("PASSWORD", &names::postgres_secret(pass.name), "password"),
        ],
        probe: "exec pg_isready --quiet".into(),
        // In the middle of a change of the major version, the folder has the version in its name.
        finds_data: lost::finds("data*/PG_VERSION", ""),
        password: &passwords,
        volumes: vec![
            (SOCKETS, empty_dir("sockets", None)),
            ("/tmp", empty_dir("tmp", None)),
            // Parallel queries need more shared memory than a container's 64 MB. They get half of the memory limit.
            ("/dev/shm", single_server::memory_volume("shm", &show("memory", wanted.limits.memory / 2000 * 1000))),
            (TLS, secret_volume("tls", &tls)),
        ],
        claim_annotations: vec![(VERSION, version)],
        allows_backups: true,
        summary: format!("a single PostgreSQL {version} server{caveat}"),
    };
    server.env.extend(log.into_iter().flat_map(|log| log.env));
    server.env.extend((!extensions.is_empty()).then(|| variable("EXTENSIONS", extensions.join(" "))));
    let mut pod = server.pod(pass);
    upgrade::adapt_pod(pass, &mut pod);
    let state = server.keep_with_pod(pass, &live, pod)?;
    let state = upgrade::closed(pass).unwrap_or(state);
    Ok(extensions::failure(pass, version).filter(|_| state.phase == Phase::Ready).unwrap_or(state))
}
