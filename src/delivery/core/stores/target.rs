//! What a probe connects to. It is read from the DSN, so a probe tries what a package gets. Pure.

use percent_encoding::percent_decode_str;

use super::connection::{addresses, port};
use super::settings::{CONNECTION_STRING, Settings};
use super::{Connection, Dialect, Problem, TlsMode};
use crate::api::StoreProbe;

/// Addresses that one probe tries.
const ADDRESSES: usize = 8;

/// Where a probe goes. It passes if one address does.
#[derive(Clone, PartialEq, Eq)]
pub struct Target {
    /// Hosts and ports. An IPv6 address is in brackets.
    pub addresses: Vec<(String, u16)>,
    /// How to log in; without it the probe only connects.
    pub login: Option<Login>,
}

/// What a login needs.
#[derive(Clone, PartialEq, Eq)]
pub struct Login {
    /// PostgreSQL or ClickHouse.
    pub dialect: Dialect,
    /// The user.
    pub user: String,
    /// The password, possibly empty.
    pub password: String,
    /// The database, unless the server's default serves.
    pub database: Option<String>,
    /// How the connection is protected.
    pub tls: TlsMode,
    /// The only authorities to trust, as PEM. Without it the public ones are trusted.
    pub ca: Option<String>,
    /// PostgreSQL's parameter `options`.
    pub options: Option<String>,
}

impl Login {
    /// The schemas that `options` puts on the search path, as the server's catalogue spells them.
    pub fn search_path(&self) -> Vec<String> {
        let options = self.options.as_deref().unwrap_or_default().replace(r"\\", "\u{1}").replace(r"\ ", "\0");
        let value = |word: &str| {
            Some(word.trim_start_matches("-c").trim_start_matches("--").strip_prefix("search_path=")?.to_owned())
        };
        let path = options.split_whitespace().filter_map(value).next_back().unwrap_or_default();
        let schema = |name: &str| match name.strip_prefix('"').and_then(|name| name.strip_suffix('"')) {
            Some(quoted) => quoted.replace("\"\"", "\""),
            None => name.to_ascii_lowercase(),
        };
        let (path, mut is_quoted) = (path.replace('\0', " ").replace('\u{1}', r"\"), false);
        let names = path.split(|c| {
            is_quoted ^= c == '"';
            c == ',' && !is_quoted
        });
        names.map(str::trim).filter(|name| !name.is_empty()).map(schema).collect()
    }
}

impl Connection {
    /// The target of this probe; none for [`StoreProbe::None`].
    ///
    /// # Errors
    /// The connector has no such probe, or the settings lack what it needs.
    pub fn target(&self, probe: StoreProbe) -> Result<Option<Target>, Problem> {
        let dialect = Dialect::of(&self.connector);
        match (probe, dialect) {
            (StoreProbe::None, _) => return Ok(None),
            (StoreProbe::Tcp, _) | (StoreProbe::Login, Dialect::Postgres | Dialect::ClickHouse) => {}
            _ => return Err(Problem::invalid("probe login is for postgres and clickhouse only; use tcp")),
        }
        let url = Url::parse(&self.dsn)
            .ok_or_else(|| Problem::invalid(format!("a probe needs setting {CONNECTION_STRING:?} as a URL")))?;
        let tls = url.tls(dialect)?;
        let mut addresses = url.addresses(dialect, tls)?;
        addresses.truncate(ADDRESSES);
        if probe == StoreProbe::Tcp {
            return Ok(Some(Target { addresses, login: None }));
        }
        if dialect == Dialect::ClickHouse && url.web_port().is_none() {
            let http_port = self.http_port.unwrap_or(if tls == TlsMode::Disable { 8123 } else { 8443 });
            addresses.iter_mut().for_each(|(_, port)| *port = http_port);
        }
        let user = url.get(&["user", "username"]).or((dialect == Dialect::ClickHouse).then_some("default"));
        let login = Login {
            dialect,
            user: user.ok_or_else(|| Problem::invalid("probe login needs setting \"username\""))?.to_owned(),
            password: url.get(&["password"]).unwrap_or_default().to_owned(),
            database: url.get(&["dbname", "database"]).map(str::to_owned),
            tls,
            ca: self.ca.clone(),
            options: url.get(&["options"]).map(str::to_owned),
        };
        Ok(Some(Target { addresses, login: Some(login) }))
    }
}

/// A DSN in parts. URL libraries refuse the lists of hosts that DSNs have.
struct Url<'a> {
    scheme: &'a str,
    parts: Settings,
}

impl<'a> Url<'a> {
    fn parse(text: &'a str) -> Option<Self> {
        let cut = |text: &'a str, at| text.split_once::<char>(at).unwrap_or((text, ""));
        let (scheme, rest) = text.trim().split_once("://")?;
        let (rest, query) = cut(rest, '?');
        let (authority, database) = cut(rest, '/');
        let (user_info, host) = authority.rsplit_once('@').unwrap_or(("", authority));
        let (user, password) = cut(user_info, ':');
        let named = [("host", host), ("username", user), ("password", password), ("database", database)];
        let decode = |text| percent_decode_str(text).decode_utf8_lossy().into_owned();
        let parts = named.into_iter().chain(query.split('&').map(|pair| cut(pair, '=')));
        let parts = parts.filter(|(_, value)| !value.is_empty()).map(|(name, value)| (decode(name), decode(value)));
        Some(Self { scheme, parts: parts.collect() })
    }

    fn get(&self, names: &[&str]) -> Option<&str> {
        names.iter().find_map(|name| self.parts.get(*name)).map(String::as_str)
    }

    fn web_port(&self) -> Option<u16> {
        match self.scheme {
            "http" => Some(80),
            "https" => Some(443),
            _ => None,
        }
    }

    fn tls(&self, dialect: Dialect) -> Result<TlsMode, Problem> {
        if dialect == Dialect::Postgres {
            return self.get(&["sslmode"]).map_or(Ok(TlsMode::Prefer), TlsMode::parse);
        }
        let on = |name| self.get(&[name]).is_some_and(|value| value == "1" || value.eq_ignore_ascii_case("true"));
        Ok(match (on("secure") || matches!(self.scheme, "https" | "clickhouses"), on("skip_verify")) {
            (false, _) => TlsMode::Disable,
            (true, true) => TlsMode::Require,
            (true, false) => TlsMode::VerifyFull,
        })
    }

    fn addresses(&self, dialect: Dialect, tls: TlsMode) -> Result<Vec<(String, u16)>, Problem> {
        let named = self.get(&["port"]).map(|text| port("port", text)).transpose()?;
        let default = named.or(self.web_port()).or(dialect.port(tls));
        let endpoint = self.get(&["endpoint"]).filter(|_| matches!(dialect, Dialect::S3 | Dialect::Other));
        match (endpoint, endpoint.and_then(Url::parse)) {
            (_, Some(url)) => addresses("endpoint", url.get(&["host"]).unwrap_or_default(), url.web_port().or(default)),
            (Some(endpoint), None) => addresses("endpoint", endpoint, default),
            _ if self.scheme == "s3" => addresses(
                "region",
                &format!("s3.{}.amazonaws.com", self.get(&["region"]).unwrap_or("us-east-1")),
                default,
            ),
            _ => addresses("host", self.get(&["host"]).unwrap_or_default(), default),
        }
    }
}
