//! A store's settings as a DSN. `docs/delivery/stores.md` has the table. Pure.

use std::fmt;
use std::net::Ipv6Addr;

use super::Problem;
use super::settings::{self, CONNECTION_STRING, SecretData, Settings, is_key};
use crate::api::Store;
use bko_base::percent::encode;

/// The connectors that have a DSN of their own form.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Dialect {
    /// `postgres` or `postgresql`.
    Postgres,
    /// `clickhouse`.
    ClickHouse,
    /// `mysql`.
    MySql,
    /// `s3`.
    S3,
    /// `kafka`.
    Kafka,
    /// Any other connector.
    Other,
}

impl Dialect {
    /// The dialect of a Store's `connector`.
    pub fn of(connector: &str) -> Self {
        match connector {
            "postgres" | "postgresql" => Self::Postgres,
            "clickhouse" => Self::ClickHouse,
            "mysql" => Self::MySql,
            "s3" => Self::S3,
            "kafka" => Self::Kafka,
            _ => Self::Other,
        }
    }

    pub(super) fn port(self, tls: TlsMode) -> Option<u16> {
        match self {
            Self::Postgres => Some(5432),
            Self::ClickHouse if tls == TlsMode::Disable => Some(9000),
            Self::ClickHouse => Some(9440),
            Self::MySql => Some(3306),
            Self::Kafka => Some(9092),
            Self::S3 => Some(443),
            Self::Other => None,
        }
    }
}

/// The values of `sslmode`, as libpq defines them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TlsMode {
    /// No TLS.
    Disable,
    /// TLS if the server offers it, with any certificate.
    Prefer,
    /// TLS with any certificate.
    Require,
    /// TLS with a certificate of a trusted authority.
    VerifyCa,
    /// TLS with a certificate of a trusted authority for the host's name.
    VerifyFull,
}

impl TlsMode {
    pub(super) fn parse(text: &str) -> Result<Self, Problem> {
        match text {
            "disable" => Ok(Self::Disable),
            "allow" | "prefer" => Ok(Self::Prefer),
            "require" => Ok(Self::Require),
            "verify-ca" => Ok(Self::VerifyCa),
            "verify-full" => Ok(Self::VerifyFull),
            _ => {
                Err(Problem::invalid("setting \"sslmode\" must be disable, prefer, require, verify-ca or verify-full"))
            }
        }
    }
}

/// How to connect to a store.
#[derive(Clone, PartialEq, Eq)]
pub struct Connection {
    pub(super) connector: String,
    pub(super) dsn: String,
    pub(super) ca: Option<String>,
    pub(super) http_port: Option<u16>,
}

impl fmt::Debug for Connection {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Connection").field("connector", &self.connector).finish_non_exhaustive()
    }
}

impl Connection {
    /// Reads a store. `secret` is the data of its Secret, if that exists.
    ///
    /// # Errors
    /// A setting is missing or wrong, or names a key that the Secret lacks.
    pub fn new(store: &Store, secret: Option<&SecretData>) -> Result<Self, Problem> {
        let connector = store.spec.connector.clone();
        if !is_key(&connector) {
            return Err(Problem::invalid("connector must consist of letters, digits, \"-\", \".\" and \"_\""));
        }
        let mut settings = settings::fill(store, secret)?;
        let ca = settings.remove("ca");
        let http_port = match Dialect::of(&connector) {
            Dialect::ClickHouse => settings.remove("http_port").map(|text| port("http_port", &text)).transpose()?,
            _ => None,
        };
        let dsn = match settings.remove(CONNECTION_STRING).filter(|dsn| !dsn.is_empty()) {
            Some(dsn) => dsn,
            None => dsn(&connector, settings)?,
        };
        Ok(Self { connector, dsn, ca, http_port })
    }

    /// The DSN, with its password.
    pub fn expose_dsn(&self) -> &str {
        &self.dsn
    }
}

fn dsn(connector: &str, mut settings: Settings) -> Result<String, Problem> {
    let base = match Dialect::of(connector) {
        Dialect::Postgres => {
            search_path(&mut settings);
            format!("postgresql://{}", database(Dialect::Postgres, &mut settings)?)
        }
        dialect @ (Dialect::ClickHouse | Dialect::MySql) => {
            format!("{connector}://{}", database(dialect, &mut settings)?)
        }
        Dialect::S3 => format!("s3://{}", encode(&required(&mut settings, "bucket")?)),
        Dialect::Kafka => {
            let brokers =
                addresses("brokers", &required(&mut settings, "brokers")?, Dialect::Kafka.port(TlsMode::Disable))?;
            format!("kafka://{}{}", user_info(&mut settings), authority(&brokers))
        }
        Dialect::Other => format!("{connector}://"),
    };
    let query: Vec<_> = settings.iter().map(|(name, value)| format!("{}={}", encode(name), encode(value))).collect();
    Ok(if query.is_empty() { base } else { format!("{base}?{}", query.join("&")) })
}

/// Takes `user:password@host:port/database` out of the settings.
fn database(dialect: Dialect, settings: &mut Settings) -> Result<String, Problem> {
    let tls = spell_tls(dialect, settings)?;
    let port = settings.remove("port").map(|text| port("port", &text)).transpose()?.or(dialect.port(tls));
    let hosts = addresses("host", &required(settings, "host")?, port)?;
    let database = settings.remove("database").unwrap_or_default();
    Ok(format!("{}{}/{}", user_info(settings), authority(&hosts), encode(&database)))
}

/// Replaces `sslmode` with the parameters that the dialect's drivers read.
fn spell_tls(dialect: Dialect, settings: &mut Settings) -> Result<TlsMode, Problem> {
    if let Some(own) = ["secure", "skip_verify", "ssl-mode"].iter().find(|name| settings.contains_key(**name)) {
        return Err(Problem::invalid(format!("setting {own:?} is derived from \"sslmode\"; set that instead")));
    }
    let text = settings.remove("sslmode").unwrap_or_else(|| "verify-full".to_owned());
    let tls = TlsMode::parse(&text)?;
    let parameters = match (dialect, tls) {
        (Dialect::ClickHouse, TlsMode::Disable) => vec![],
        (Dialect::ClickHouse, TlsMode::Require) => vec![("secure", "true"), ("skip_verify", "true")],
        (Dialect::ClickHouse, TlsMode::VerifyFull) => vec![("secure", "true")],
        (Dialect::ClickHouse, _) => {
            return Err(Problem::invalid("setting \"sslmode\" must be disable, require or verify-full for clickhouse"));
        }
        (Dialect::MySql, TlsMode::Disable) => vec![("ssl-mode", "DISABLED")],
        (Dialect::MySql, TlsMode::Prefer) => vec![("ssl-mode", "PREFERRED")],
        (Dialect::MySql, TlsMode::Require) => vec![("ssl-mode", "REQUIRED")],
        (Dialect::MySql, TlsMode::VerifyCa) => vec![("ssl-mode", "VERIFY_CA")],
        (Dialect::MySql, TlsMode::VerifyFull) => vec![("ssl-mode", "VERIFY_IDENTITY")],
        _ => vec![("sslmode", text.as_str())],
    };
    settings.extend(parameters.into_iter().map(|(name, value)| (name.to_owned(), value.to_owned())));
    Ok(tls)
}

/// libpq refuses a parameter `schema`, so it becomes an option of the session.
fn search_path(settings: &mut Settings) {
    let Some(schema) = settings.remove("schema") else { return };
    let option = format!("-csearch_path={}", schema.replace('\\', r"\\").replace(' ', r"\ "));
    settings.entry("options".to_owned()).and_modify(|options| *options += &format!(" {option}")).or_insert(option);
}

fn user_info(settings: &mut Settings) -> String {
    let user = settings.remove("username").or(settings.remove("user"));
    match (user, settings.remove("password")) {
        (user, Some(password)) => format!("{}:{}@", encode(&user.unwrap_or_default()), encode(&password)),
        (Some(user), None) => format!("{}@", encode(&user)),
        (None, None) => String::new(),
    }
}

fn required(settings: &mut Settings, name: &str) -> Result<String, Problem> {
    let missing = || Problem::invalid(format!("setting {name:?} is missing; set it or {CONNECTION_STRING:?}"));
    settings.remove(name).filter(|value| !value.is_empty()).ok_or_else(missing)
}

pub(super) fn port(setting: &str, text: &str) -> Result<u16, Problem> {
    let wrong = || Problem::invalid(format!("setting {setting:?} needs a port from 1 to 65535"));
    text.trim().parse().ok().filter(|port| *port > 0).ok_or_else(wrong)
}

/// Reads `host[:port],…`. An IPv6 address comes out in brackets.
pub(super) fn addresses(setting: &str, list: &str, default: Option<u16>) -> Result<Vec<(String, u16)>, Problem> {
    let ipv6 = |host: &str| host.trim_matches(['[', ']']).parse::<Ipv6Addr>().ok();
    let one = |text: &str| {
        let (host, number) = text.rsplit_once(':').filter(|_| ipv6(text).is_none()).unwrap_or((text, ""));
        let host = match ipv6(host) {
            Some(address) => format!("[{address}]"),
            None if is_key(host) => host.to_owned(),
            None => return Err(Problem::invalid(format!("setting {setting:?} needs a host name or an IP address"))),
        };
        Ok((host, default.filter(|_| number.is_empty()).map_or_else(|| port(setting, number), Ok)?))
    };
    list.split(',').map(str::trim).map(one).collect()
}

fn authority(addresses: &[(String, u16)]) -> String {
    addresses.iter().map(|(host, port)| format!("{host}:{port}")).collect::<Vec<_>>().join(",")
}
