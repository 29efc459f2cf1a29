//! Plans a MariaDB database: one server from the stock image.
//!
//! In: a `MariaDB` object, its observed project and its Jobs. Out: the writes for its Secret, server, Jobs and status.
//! IO: none.

use bko_apps_core::api::{AddonStatus, DataStatus, DatabaseLog, MariaDb, MariaDbSpec, MariaDbStatus};
use bko_apps_core::backup_source::BackupSource;
use bko_apps_core::bindings::AddonKind;
use bko_apps_core::config::Config;
use bko_base::object::Live;
use bko_workload::parts::{empty_dir, restricted_container, secret_variable, variable};
use bko_workload::single_server;
use jiff::Timestamp;
use k8s_openapi::api::core::v1::Container;

use crate::backups::dump::{self, Jobs};
use crate::database::{self, Credentials, DEFAULT_STORAGE, Database, OWNER};
use crate::pass::{Pass, Plan, State};
use crate::project::Project;
use crate::rehearsal_agent::{FOLDER, PASSWORD};
use crate::server::{self, DISK, LiveServer, Server};
use crate::size::{self, MI, Wanted, invalid};
use crate::{lost, names, resize, sleep};

/// The arguments of `mariadb-dump` for a backup or an export, after those that connect it.
pub const DUMP_ARGUMENTS: [&str; 9] = [
    "--single-transaction",
    "--routines",
    "--events",
    "--dump-history",
    "--hex-blob",
    "--no-tablespaces",
    "--default-character-set=utf8mb4",
    "--max-allowed-packet=1G",
    OWNER,
];
/// The end of a query for the views that refer to a missing table, column or function, on which `mariadb-dump` fails.
/// The server lists no columns for a view that it cannot open.
pub const FROM_BROKEN_VIEWS: &str = "FROM information_schema.views \
    WHERE table_schema = DATABASE() AND HEX(table_name) NOT IN \
    (SELECT HEX(table_name) FROM information_schema.columns WHERE table_schema = DATABASE()) ORDER BY 1";
/// The arguments that connect a client in the server's container. The password is in the container's environment.
pub const LOCAL_ARGUMENTS: &str = "--no-defaults --socket=\"$SOCKET\" --skip-ssl --user=app";

const KIND: AddonKind = AddonKind::MariaDb;
const DEFAULT_VERSION: &str = "11.8";
const PORT: u16 = KIND.endpoint().unwrap().port;
const SOCKETS: &str = "/run/mysqld";
/// The annotation of a claim that has the release series of its data.
const VERSION: &str = "shpyrd.io/mariadb-version";
/// The start script, with which an import also starts its own server. Changing it restarts every server.
pub const START: &str = include_str!("mariadb/start.sh");

/// Validates a spec against what the installation offers.
///
/// # Errors
/// A state that names the invalid field and the expected value.
pub fn check(spec: &MariaDbSpec, config: &Config) -> Result<(), State> {
    resolve(spec, spec.version.as_deref().unwrap_or(DEFAULT_VERSION), config).map(drop)
}

fn resolve(spec: &MariaDbSpec, version: &str, config: &Config) -> Result<Wanted, State> {
    if let Some(recovery) = &spec.recovery {
        names::check(&recovery.from).map_err(|why| invalid(format!("recovery.from: {why}")))?;
    }
    let image = size::image(&config.addons.mariadb, version)?;
    let storage = size::storage(spec.storage.as_deref().unwrap_or(DEFAULT_STORAGE), 512 * MI)?;
    Wanted::new(image, spec.size.as_ref(), 256 * MI, Some(storage), config)
}

impl Database for MariaDb {
    type Status = MariaDbStatus;

    fn status(&self) -> Option<&MariaDbStatus> {
        self.status.as_ref()
    }

    fn common(status: &mut MariaDbStatus) -> &mut AddonStatus {
        &mut status.addon
    }

    fn with_status(&self, status: MariaDbStatus) -> BackupSource {
        BackupSource::from(&Self { status: Some(status), ..self.clone() })
    }

    fn record_backups(status: &mut MariaDbStatus, data: DataStatus, _: Option<DatabaseLog>) {
        status.data = data;
    }
}

/// Plans a MariaDB's next writes. A deleted database keeps running while its app uses it, and until it has its final
/// backup.
pub fn plan(mariadb: &MariaDb, project: &Project, jobs: &Jobs, config: &Config, now: Timestamp) -> Plan {
    let mut pass = Pass::new(KIND, &mariadb.metadata, project, config, now);
    let source = BackupSource::from(mariadb);
    if dump::let_go(&mut pass, &source, jobs) {
        return leave(pass, mariadb);
    }
    database::keep(pass, mariadb, jobs, |pass, status| serve(pass, &mariadb.spec, status, !dump::needs_server(&source)))
}

/// The existing claim that holds data under the database's name.
fn kept_claim<'a>(pass: &Pass<'a>) -> Option<Live<'a>> {
    let claim = Live(pass.own("PersistentVolumeClaim", &KIND.claim(pass.name)).ok()??);
    (!claim.is_terminating()).then_some(claim)
}

/// Chooses the release series. The series of existing data takes precedence, because a server of another series would
/// convert or reject the data.
fn choose_version(pass: &Pass<'_>, spec: &MariaDbSpec, chosen: Option<&str>) -> Result<String, State> {
    let stored = kept_claim(pass).and_then(|claim| claim.annotation(VERSION));
    let version = stored.or(chosen).or(spec.version.as_deref()).unwrap_or(DEFAULT_VERSION);
    if spec.version.as_deref().is_some_and(|asked| asked != version) {
        let hint = "set that in the spec, or choose another name; nothing was changed";
        let message = format!("the existing data under this name uses version {version}: {hint}");
        return Err(State::failed("OtherData", message));
    }
    Ok(version.into())
}

/// Creates or updates the Secret and the server, fills in `status`, and returns the server's state.
fn serve(pass: &mut Pass<'_>, spec: &MariaDbSpec, status: &mut MariaDbStatus, may_sleep: bool) -> Result<State, State> {
    let version = choose_version(pass, spec, status.version.as_deref())?;
    let wanted = resolve(spec, &version, pass.config)?;
    status.version = Some(version.clone());
    let wanted = resize::choose(pass, wanted, 1, &mut status.addon)?;
    let (service, secret) = (KIND.server(pass.name), names::database_secret(KIND, pass.name));
    database::reserve(pass, &mut status.addon, &service, vec![wanted.resources()])?;
    let credentials = Credentials::of_own_server(pass, &service, PORT)?;
    credentials.keep(pass, &mut status.addon, None)?;
    if may_sleep && let Some(asleep) = sleep::keep(pass, &status.addon) {
        return Ok(asleep);
    }

    let live = LiveServer::read(pass, &wanted)?;
    let server = Server {
        wanted: &wanted,
        service,
        port: PORT,
        script: START,
        init: None,
        env: vec![
            variable("DATA", format!("{DISK}/data")),
            variable("SOCKET", format!("{SOCKETS}/mysqld.sock")),
            variable("SETTINGS", settings(&wanted)),
            secret_variable("MYSQL_PWD", &secret, "password"),
        ],
        // It also succeeds if the server refuses the login, as after the app has changed its own password.
        probe: format!("exec mariadb-admin {LOCAL_ARGUMENTS} ping"),
        // While an import replaces the data, the folder is `data.imported`, which is then renamed to `data`.
        finds_data: lost::finds("data*/mysql", "data.imported"),
        password: &credentials.password,
        volumes: vec![(SOCKETS, empty_dir("sockets", None)), ("/tmp", empty_dir("tmp", None))],
        claim_annotations: vec![(VERSION, version.as_str())],
        allows_backups: true,
        summary: format!("a single MariaDB {version} server"),
    };
    server.keep(pass, &live)
}

/// The container of a rehearsal's empty server, which keeps its files in [`FOLDER`] and needs the variable [`PASSWORD`].
pub(crate) fn temporary_server(real: &MariaDb, config: &Config) -> Result<Container, State> {
    let version = real.status.as_ref().and_then(|status| status.version.as_deref()).or(real.spec.version.as_deref());
    let wanted = resolve(&real.spec, version.unwrap_or(DEFAULT_VERSION), config)?;
    let env = vec![
        variable("DATA", format!("{FOLDER}/data")),
        variable("SOCKET", format!("{FOLDER}/mysqld.sock")),
        variable("SETTINGS", settings(&wanted)),
        variable("MYSQL_PWD", format!("$({PASSWORD})")),
    ];
    let container = restricted_container("server", &wanted.image, &size::requirements(&wanted.resources()));
    Ok(Container { command: Some(single_server::shell(START)), env: Some(env), ..container })
}

/// The server's options that follow from its memory. The caches of MyISAM and Aria would take 128 MB each.
fn settings(wanted: &Wanted) -> String {
    let memory = wanted.limits.memory / MI;
    let (pool, cache, connections) = (memory / 4, (memory / 32).min(128), (memory / 4).min(500));
    format!(
        "--innodb-buffer-pool-size={pool}M --key-buffer-size={cache}M --aria-pagecache-buffer-size={cache}M \
         --max-connections={connections}"
    )
}

/// Removes the server. The data is deleted only on request, and the Secret is kept as long as the data is.
fn leave(mut pass: Pass<'_>, mariadb: &MariaDb) -> Plan {
    let spec = &mariadb.spec;
    // A database that was refused has never had the data under its name. A deletion may overtake the first status.
    let is_accepted =
        choose_version(&pass, spec, None).is_ok_and(|version| resolve(spec, &version, pass.config).is_ok());
    let was_served =
        mariadb.status.as_ref().is_some_and(|status| status.version.is_some()) || (pass.has_finalizer() && is_accepted);
    let deletes_data = was_served && pass.deletion(&BackupSource::from(mariadb)).deletes_data;
    let name = pass.name;
    server::remove(&mut pass, &KIND.server(name), deletes_data);
    if deletes_data || kept_claim(&pass).is_none() {
        pass.delete("Secret", &names::database_secret(KIND, name));
    }
    pass.release()
}
