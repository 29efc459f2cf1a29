//! Where the database is: a URL as libpq reads it, except that `sslmode` defaults to `verify-full` for another machine.
//! No error quotes any part of it.

use std::path::Path;
use std::time::Duration;

use bko_api_core::problem::Problem;
use bko_base::dns;
use bko_base::network::is_loopback_host;
use bko_sql::{Engine, Scope, Target};
use bko_sql_core::Dialect;
use deadpool_postgres::{Manager, Pool};
use tokio_postgres::config::{Host, SslMode, TargetSessionAttrs};
use tokio_postgres::{Client, Config};
use tokio_postgres_rustls::MakeRustlsConnect;

use crate::{Outcome, PATIENCE, schema, unavailable};

/// Of one replica.
pub(crate) const CONNECTIONS: usize = 8;
/// For one of several hosts, so that the next has its turn.
const DIAL: Duration = Duration::from_secs(2);

const NAME_THE_MODE: &str = "a URL without sslmode means verify-full; for a private authority, add its certificate to the \
    Secret as ca.crt and ?sslmode=verify-full&sslrootcert=ca.crt to the URL; sslmode=require skips the verification, and \
    sslmode=disable sends the password in plain text";

/// What the files hold.
#[derive(Clone, PartialEq, Eq)]
pub(crate) struct Address {
    url: String,
    /// The file that `sslrootcert` names.
    authorities: Option<String>,
}

/// What they mean.
pub(crate) struct Settings {
    config: Config,
    tls: rustls::ClientConfig,
    addresses: Vec<(String, u16)>,
    /// Whether the server's certificate is verified only because the URL has no `sslmode`.
    pub(crate) verifies_by_default: bool,
}

fn wrong(what: &str) -> Problem {
    unavailable(format!("has an invalid URL: {what}"))
        .hint("expected postgresql://USER:PASSWORD@HOST:5432/DATABASE?sslmode=MODE, with the password percent-encoded")
}

impl Address {
    pub(crate) async fn read(file: &Path) -> Outcome<Self> {
        let url = tokio::fs::read_to_string(file).await.map_err(|error| {
            unavailable(format!("has no URL: its file cannot be read: {error}"))
                .hint("its Secret must exist, and have the key \"url\"")
        })?;
        let mut address = Self { url: url.trim().to_owned(), authorities: None };
        if let Some(name) = address.authorities_file() {
            let read = tokio::fs::read_to_string(file.with_file_name("").join(name)).await;
            address.authorities = Some(read.map_err(|error| wrong(&format!("sslrootcert cannot be read: {error}")))?);
        }
        Ok(address)
    }

    /// From the keys of its Secret.
    pub(crate) fn of(key: impl Fn(&str) -> Option<String>) -> Outcome<Self> {
        let url = key("url").ok_or_else(|| unavailable("has no URL").hint("its Secret must have the key \"url\""))?;
        let mut address = Self { url: url.trim().to_owned(), authorities: None };
        if let Some(name) = address.authorities_file() {
            let name = name.rsplit('/').next().unwrap_or(name);
            address.authorities =
                Some(key(name).ok_or_else(|| wrong("sslrootcert is not a key of the database's Secret"))?);
        }
        Ok(address)
    }

    fn authorities_file(&self) -> Option<&str> {
        self.parameter("sslrootcert").filter(|name| *name != "system")
    }

    /// What comes before the query, and the query's pairs.
    fn parts(&self) -> (&str, impl Iterator<Item = &str>) {
        let host = self.url.find('@').unwrap_or(0);
        let (start, query) = self.url.split_at(self.url[host..].find('?').map_or(self.url.len(), |at| host + at));
        (start, query.trim_start_matches('?').split('&').filter(|pair| !pair.is_empty()))
    }

    fn parameter(&self, name: &str) -> Option<&str> {
        self.parts().1.filter_map(|pair| pair.strip_prefix(name)?.strip_prefix('=')).last()
    }

    pub(crate) fn settings(&self) -> Outcome<Settings> {
        let mut config = self.without_tls()?;
        let is_public = self.parameter("sslrootcert") == Some("system");
        let (addresses, named) = (addresses(&config)?, self.parameter("sslmode"));
        let is_remote = addresses.iter().any(|(host, _)| !is_loopback_host(host));
        let mode = named.unwrap_or(if is_public || is_remote { "verify-full" } else { "prefer" });
        config.ssl_mode(match mode {
            _ if is_public && mode != "verify-full" => return Err(wrong("sslrootcert=system needs verify-full")),
            "disable" => SslMode::Disable,
            "allow" | "prefer" => SslMode::Prefer,
            "verify-ca" if self.authorities.is_none() => return Err(wrong("verify-ca needs sslrootcert")),
            "require" | "verify-ca" | "verify-full" => SslMode::Require,
            _ => return Err(wrong("sslmode must be disable, prefer, require, verify-ca or verify-full")),
        });
        config.application_name("bko-install console").target_session_attrs(TargetSessionAttrs::ReadWrite);
        config.connect_timeout(DIAL).keepalives_idle(Duration::from_secs(60));
        let tls = bko_sql::tls::config(self.authorities.as_deref(), mode == "verify-full");
        let tls = tls.map_err(|_| wrong("sslrootcert contains no PEM certificate"))?;
        Ok(Settings { addresses, config, tls, verifies_by_default: named.is_none() && is_remote && !is_public })
    }

    /// The driver knows neither `sslrootcert` nor the modes that verify.
    fn without_tls(&self) -> Outcome<Config> {
        let (start, pairs) = self.parts();
        if !start.starts_with("postgresql://") && !start.starts_with("postgres://") {
            return Err(wrong("it does not begin with postgresql://"));
        }
        // The rest of a password would be taken for the host.
        if self.url.matches('@').count() > 1 {
            return Err(wrong("it has more than one @"));
        }
        let others: Vec<_> =
            pairs.filter(|pair| !pair.starts_with("sslmode=") && !pair.starts_with("sslrootcert=")).collect();
        let config = format!("{start}?{}", others.join("&")).parse::<Config>();
        let config = config.map_err(|_| wrong("it has an invalid port or an unknown parameter"))?;
        if config.get_user().is_none_or(str::is_empty) { Err(wrong("it has no user name")) } else { Ok(config) }
    }
}

fn addresses(config: &Config) -> Outcome<Vec<(String, u16)>> {
    let (hosts, ports) = (config.get_hosts(), config.get_ports());
    if hosts.is_empty() || ports.len() != hosts.len() || !config.get_hostaddrs().is_empty() {
        return Err(wrong("hosts and ports must come before the database name"));
    }
    let is_host = |name: &str| {
        name.parse::<std::net::IpAddr>().is_ok() || dns::is_name(name.to_ascii_lowercase().trim_end_matches('.'))
    };
    let one = |(host, port): (&Host, &u16)| match host {
        Host::Tcp(name) if is_host(name) => Ok((name.clone(), *port)),
        _ => Err(wrong("a host is neither a name nor an IP address")),
    };
    hosts.iter().zip(ports).map(one).collect()
}

impl Settings {
    /// A connection for migrations, to the first host that takes writes.
    pub(crate) async fn engine(&self) -> Outcome<Box<dyn Engine>> {
        let mut why = format!("no answer within {} s", PATIENCE.as_secs());
        for address in &self.addresses {
            match tokio::time::timeout(PATIENCE, self.engine_at(address)).await {
                Ok(Ok(engine)) => return Ok(engine),
                Ok(Err(problem)) => why = problem.message,
                Err(_) => {}
            }
        }
        Err(self.unreachable(&why))
    }

    fn unreachable(&self, why: &str) -> Problem {
        let problem = unavailable(format!("cannot be reached: {why}"));
        if self.verifies_by_default { problem.hint(NAME_THE_MODE) } else { problem }
    }

    async fn engine_at(&self, address: &(String, u16)) -> Result<Box<dyn Engine>, bko_sql_core::Problem> {
        let (user, mode) = (self.config.get_user().unwrap_or_default(), self.config.get_ssl_mode());
        let target = Target {
            dialect: Dialect::Postgres,
            addresses: vec![address.clone()],
            user: user.to_owned(),
            password: String::from_utf8_lossy(self.config.get_password().unwrap_or_default()).into_owned(),
            database: self.config.get_dbname().unwrap_or(user).to_owned(),
            tls: (mode != SslMode::Disable).then(|| self.tls.clone()),
            cluster: None,
        };
        let scope = Scope { search_path: vec![schema::NAME.to_owned()], migrations: Vec::new() };
        match bko_sql::connect(&target, &scope).await {
            Err(problem) if problem.reason == "TlsFailed" && mode == SslMode::Prefer => {
                bko_sql::connect(&Target { tls: None, ..target }, &scope).await
            }
            connected => connected,
        }
    }

    /// A connection of its own, for work that takes longer than a request may.
    pub(crate) async fn client(&self) -> Outcome<Client> {
        let connecting = self.config.connect(MakeRustlsConnect::new(self.tls.clone()));
        let connected = tokio::time::timeout(4 * PATIENCE, connecting).await;
        let (client, connection) = connected.map_err(|_| unavailable("does not answer"))?.map_err(|error| {
            let cause = std::error::Error::source(&error).map_or_else(|| error.to_string(), ToString::to_string);
            let refusal =
                error.as_db_error().map(|it| format!("the login was rejected (SQLSTATE {})", it.code().code()));
            self.unreachable(&refusal.unwrap_or(cause))
        })?;
        tokio::spawn(connection);
        Ok(client)
    }

    pub(crate) fn pool(self) -> Outcome<Pool> {
        let manager = Manager::new(self.config, MakeRustlsConnect::new(self.tls));
        Pool::builder(manager)
            .max_size(CONNECTIONS)
            .build()
            .map_err(|error| unavailable(format!("cannot be used: creating the connection pool failed: {error}")))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn settings(url: &str) -> Outcome<Settings> {
        Address { url: url.to_owned(), authorities: None }.settings()
    }

    #[test]
    fn a_url_is_read_as_libpq_reads_it() {
        let read = settings("postgres://u:a%40b?c@one,[::1]:6432/d?sslmode=verify-full&connect_timeout=9").unwrap();
        assert_eq!(read.addresses, [("one".to_owned(), 5432), ("::1".to_owned(), 6432)]);
        assert_eq!((read.config.get_password(), read.config.get_dbname()), (Some(&b"a@b?c"[..]), Some("d")));
        assert_eq!(read.config.get_ssl_mode(), SslMode::Require);
    }

    #[test]
    fn plain_text_needs_loopback_or_an_explicit_mode() {
        for (rest, mode, verifies_by_default) in [
            ("h/d", SslMode::Require, true),
            ("127.0.0.1,192.0.2.1/d", SslMode::Require, true),
            ("localhost,[::1]/d", SslMode::Prefer, false),
            ("h/d?sslmode=prefer", SslMode::Prefer, false),
            ("h/d?sslmode=disable", SslMode::Disable, false),
        ] {
            let read = settings(&format!("postgresql://u@{rest}")).unwrap();
            assert_eq!((read.config.get_ssl_mode(), read.verifies_by_default), (mode, verifies_by_default), "{rest}");
        }
    }

    #[test]
    fn a_wrong_url_is_explained_and_not_quoted() {
        for (url, why) in [
            ("host=h password=hunter2", "does not begin"),
            ("postgres://u:a@hunter2/x@h/d", "more than one @"),
            ("postgres://u:hunter2/d", "an invalid port or an unknown parameter"),
            ("postgres://u:hunter2@h/d?hunter2=1", "an invalid port or an unknown parameter"),
            ("postgres://u:hunter2@h/d?sslmode=hunter2", "sslmode must be"),
            ("postgres://u:hunter2@h/d?sslmode=verify-ca", "needs sslrootcert"),
            ("postgres://u:hunter2@h/d?sslmode=require&sslrootcert=system", "needs verify-full"),
            ("postgres://u:hunter2@/d", "hosts and ports"),
            ("postgres://h/d?password=hunter2", "no user"),
        ] {
            let error = settings(url).err().unwrap().error;
            assert!(error.contains(why) && !error.contains("hunter2"), "{url}: {error}");
        }
    }
}
