//! Where a database is, and what can go wrong on the way to it.

use std::error::Error;
use std::time::Duration;

use bko_runtime::http_client::{causes, of_tls};
use bko_sql_core::{Dialect, Problem};

use crate::Engine;
use crate::clickhouse::ClickHouse;
use crate::postgres::Postgres;

/// For a login, and for each request of our own.
pub(crate) const PATIENCE: Duration = Duration::from_secs(30);
/// The bytes that we take from a server. A tenant may choose the address.
pub(crate) const ANSWER_LIMIT: usize = 64 << 20;

/// A database and its login.
#[derive(Clone)]
pub struct Target {
    /// Its kind.
    pub dialect: Dialect,
    /// Hosts and ports, tried in turn. For ClickHouse, those of the HTTP interface.
    pub addresses: Vec<(String, u16)>,
    /// Who logs in.
    pub user: String,
    /// The user's password.
    pub password: String,
    /// It must exist.
    pub database: String,
    /// `None` sends everything in the clear.
    pub tls: Option<rustls::ClientConfig>,
    /// The ClickHouse cluster whose hosts share the ledger.
    pub cluster: Option<String>,
}

/// The part of a PostgreSQL database that migrations work in.
#[derive(Clone, Debug, Default)]
pub struct Scope {
    /// The schemas in which names are looked up. The first has the ledger. Without any, that is in `public`.
    pub search_path: Vec<String>,
    /// Order and name of the migrations. If a release that knew no search path has one of them in `public`, they go
    /// on there, and without the search path.
    pub migrations: Vec<(u64, String)>,
}

/// Logs in for a part of the database. Nothing is kept between connections, so new credentials count from the next one.
pub async fn connect(target: &Target, scope: &Scope) -> Result<Box<dyn Engine>, Problem> {
    Ok(match target.dialect {
        Dialect::Postgres => Box::new(Postgres::connect(target, scope).await?),
        Dialect::ClickHouse => Box::new(ClickHouse::connect(target).await?),
    })
}

impl Target {
    pub(crate) fn scrub(&self, message: &str) -> String {
        let message = if self.password.is_empty() { message.into() } else { message.replace(&self.password, "***") };
        message.trim().chars().take(2000).collect()
    }

    pub(crate) fn no_database(&self) -> Problem {
        Problem::new("DatabaseNotFound", format!("database {:?} does not exist; create it", self.database))
    }
}

pub(crate) fn unreachable() -> Problem {
    Problem::new(
        "Unreachable",
        "the server is not responding, or the connection was lost; check host, port and sslmode",
    )
}

pub(crate) fn login_failed() -> Problem {
    Problem::new(
        "LoginFailed",
        "the server rejected the login; check the user name, the password and which hosts the server allows",
    )
}

/// Our own words for an error of the transport, whose text may hold an address or what a stranger sent.
pub(crate) fn broken(error: &(dyn Error + 'static)) -> Problem {
    if of_tls(error).is_some() {
        return Problem::new("TlsFailed", "the TLS handshake failed; check the CA, the host name and the port");
    }
    if causes(error).any(|cause| cause.to_string() == "server does not support TLS") {
        let message =
            "the server does not offer TLS; enable TLS on the server, or set `sslmode: disable` to migrate without it";
        return Problem::new("TlsFailed", message);
    }
    unreachable()
}
