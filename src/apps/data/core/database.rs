//! What the plans of all SQL databases share: the order of a pass, and the Secret with their credentials.
//!
//! In: a database, its Jobs, and the function that plans its server. Out: its [`Plan`]. IO: none.

use bko_apps_core::api::{AddonStatus, DataStatus, DatabaseLog, Resources};
use bko_apps_core::backup_source::BackupSource;
use serde::Serialize;

use crate::backups::dump::{self, Decided, Jobs};
use crate::pass::{Pass, Plan, State};
use crate::{lost, names, network, quota, server};

/// The name of the database, and of the role that owns it. The role is not a superuser.
pub const OWNER: &str = "app";
/// The size of a server's disk, unless the spec names one.
pub(crate) const DEFAULT_STORAGE: &str = "5Gi";

/// The object of a kind of SQL database.
pub(crate) trait Database {
    type Status: Clone + Default + PartialEq + Serialize;

    fn status(&self) -> Option<&Self::Status>;

    /// The part of the status that every add-on has.
    fn common(status: &mut Self::Status) -> &mut AddonStatus;

    /// This database as a backup source, with its status replaced by `status`.
    fn with_status(&self, status: Self::Status) -> BackupSource;

    /// Puts the lists of backups into the status.
    fn record_backups(status: &mut Self::Status, data: DataStatus, log: Option<DatabaseLog>);
}

/// Plans a database that is to keep running: its server through `serve`, then its restore or its backups, and then its
/// status.
pub(crate) fn keep<K: Database>(
    mut pass: Pass<'_>,
    database: &K,
    jobs: &Jobs,
    serve: impl FnOnce(&mut Pass<'_>, &mut K::Status) -> Result<State, State>,
) -> Plan {
    let (bound, mut status) = (pass.bound(), database.status().cloned().unwrap_or_default());
    let server = lost::hold(&mut pass, K::common(&mut status)).unwrap_or_else(|| {
        let server = serve(&mut pass, &mut status).unwrap_or_else(|problem| problem);
        lost::judge(&mut pass, K::common(&mut status), server)
    });
    let source = database.with_status(status.clone());
    let Decided { pass, state, conditions, data, log, after } = dump::keep(pass, &source, jobs, server);
    K::common(&mut status).conditions = conditions;
    K::record_backups(&mut status, data, log);
    let mut plan = pass.finish(&bound.unwrap_or(state), database.status(), status, K::common);
    plan.writes.extend(after);
    plan
}

/// Records the `servers` in the status, provided that the name of their Service is free and they fit the quota.
pub(crate) fn reserve(
    pass: &mut Pass<'_>,
    status: &mut AddonStatus,
    service: &str,
    servers: Vec<Resources>,
) -> Result<(), State> {
    network::check_service(pass, service)?;
    quota::check_servers(pass, &status.servers, &servers)?;
    status.servers = servers;
    Ok(())
}

/// What a client needs to connect to a database. Its Secret has CloudNativePG's keys, whoever runs the server.
pub(crate) struct Credentials {
    pub(crate) username: String,
    pub(crate) password: String,
    pub(crate) host: String,
    pub(crate) port: u16,
    pub(crate) dbname: String,
    pub(crate) uri: String,
}

impl Credentials {
    /// The credentials of a server in the project. The URL names no `sslmode`, since drivers disagree on whether
    /// `require` checks the certificate.
    pub(crate) fn of_own_server(pass: &Pass<'_>, service: &str, port: u16) -> Result<Self, State> {
        let password = server::kept_password(pass, &names::database_secret(pass.kind, pass.name))?.to_owned();
        let host = names::host(service, pass.namespace);
        let scheme = pass.kind.engine().map_or("", |engine| engine.scheme);
        let uri = format!("{scheme}://{OWNER}:{password}@{host}:{port}/{OWNER}");
        Ok(Self { username: OWNER.into(), password, host, port, dbname: OWNER.into(), uri })
    }

    /// The host and the port as one address.
    pub(crate) fn endpoint(&self) -> String {
        let Self { host, port, .. } = self;
        if host.contains(':') { format!("[{host}]:{port}") } else { format!("{host}:{port}") }
    }

    /// Creates or updates the Secret, with the label `mark`, and names it and the endpoint in the status.
    pub(crate) fn keep(&self, pass: &mut Pass<'_>, status: &mut AddonStatus, mark: Option<&str>) -> Result<(), State> {
        let (secret, port) = (names::database_secret(pass.kind, pass.name), self.port.to_string());
        let keys: [(&str, &str); 6] = [
            ("username", &self.username),
            ("password", &self.password),
            ("host", &self.host),
            ("port", &port),
            ("dbname", &self.dbname),
            ("uri", &self.uri),
        ];
        pass.keep_marked_secret(secret.clone(), "kubernetes.io/basic-auth", &keys, mark)?;
        status.endpoint = Some(self.endpoint());
        status.credentials_secret = Some(secret);
        Ok(())
    }
}
