//! The Secret that opens a database. It has CloudNativePG's keys, whoever runs the server.

use bko_apps_core::bindings::AddonKind;

use crate::pass::{Pass, State};
use crate::{names, server};

/// The name of the database, and of the role that owns it. That is no superuser.
pub const OWNER: &str = "app";
/// Where a server listens.
pub const PORT: u16 = AddonKind::Postgres.endpoint().unwrap().port;

/// The way into a database.
pub(super) struct Credentials {
    pub(super) username: String,
    pub(super) password: String,
    pub(super) host: String,
    pub(super) port: u16,
    pub(super) dbname: String,
    pub(super) uri: String,
}

impl Credentials {
    /// The URL names no `sslmode`, since drivers disagree on whether `require` checks the certificate.
    pub(super) fn of_own_server(pass: &Pass<'_>) -> Result<Self, State> {
        let password = server::kept_password(pass, &names::postgres_secret(pass.name))?.to_owned();
        let host = names::host(&names::postgres_service(pass.name), pass.namespace);
        let uri = format!("postgresql://{OWNER}:{password}@{host}:{PORT}/{OWNER}");
        Ok(Self { username: OWNER.into(), password, host, port: PORT, dbname: OWNER.into(), uri })
    }

    pub(super) fn endpoint(&self) -> String {
        let Self { host, port, .. } = self;
        if host.contains(':') { format!("[{host}]:{port}") } else { format!("{host}:{port}") }
    }

    /// `mark` is a label for its Secret.
    pub(super) fn keep(&self, pass: &mut Pass<'_>, mark: Option<&str>) -> Result<(), State> {
        let port = self.port.to_string();
        let keys: [(&str, &str); 6] = [
            ("username", &self.username),
            ("password", &self.password),
            ("host", &self.host),
            ("port", &port),
            ("dbname", &self.dbname),
            ("uri", &self.uri),
        ];
        pass.keep_marked_secret(names::postgres_secret(pass.name), "kubernetes.io/basic-auth", &keys, mark).map(drop)
    }
}
