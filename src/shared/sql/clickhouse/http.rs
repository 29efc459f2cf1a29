//! ClickHouse's HTTP interface: one statement a request, never repeated.

use std::collections::BTreeMap;
use std::io::Write as _;
use std::time::Duration;

use bko_runtime::http_client::{self, Proxy, read_bounded, tls};
use bko_sql_core::{Problem, fingerprint};
use flate2::write::GzEncoder;
use rustls::RootCertStore;

use crate::Target;
use crate::engine::{running, unreadable};
use crate::target::{ANSWER_LIMIT, PATIENCE, broken, login_failed, unreachable};

/// An error that the server reports.
pub(super) struct Exception {
    pub(super) code: u32,
    pub(super) message: String,
}

impl Exception {
    pub(super) fn parse(text: &str) -> Option<Self> {
        let code = text.strip_prefix("Code: ")?.split(|c: char| !c.is_ascii_digit()).next()?.parse().ok()?;
        Some(Self { code, message: text.to_owned() })
    }
}

pub(super) type Answer = Result<String, Exception>;

pub(super) struct Http {
    client: reqwest::Client,
    url: String,
    pub(super) target: Target,
    /// The settings that the server has, of those that we may send.
    pub(super) settings: Vec<String>,
}

impl Http {
    pub(super) fn new(target: &Target, (host, port): &(String, u16)) -> Result<Self, Problem> {
        let tls = target.tls.clone().unwrap_or_else(|| tls::trusting(RootCertStore::empty()).with_no_client_auth());
        let client = http_client::builder(tls, Proxy::Never).http1_only();
        let client = client.retry(reqwest::retry::never()).connect_timeout(PATIENCE);
        // Servers close idle connections after as little as 3 seconds. A request sent in that moment is lost.
        let client = client.pool_idle_timeout(Duration::from_secs(2));
        let url = format!("{}://{host}:{port}/", if target.tls.is_some() { "https" } else { "http" });
        Ok(Self { client: client.build().map_err(|e| broken(&e))?, url, target: target.clone(), settings: Vec::new() })
    }

    pub(super) fn has(&self, setting: &str) -> bool {
        self.settings.iter().any(|known| known == setting)
    }

    /// Sends a statement. Settings that the server lacks are left out.
    pub(super) async fn post(&self, sql: &str, with: &[(&str, &str)], limit: Duration) -> Result<Answer, Problem> {
        self.post_under(sql, with, &BTreeMap::new(), limit).await
    }

    /// The same under a file's own settings, which the server judges. Ours win.
    pub(super) async fn post_under(
        &self,
        sql: &str,
        with: &[(&str, &str)],
        own: &BTreeMap<String, String>,
        limit: Duration,
    ) -> Result<Answer, Problem> {
        let known = |name: &str| name.starts_with("session_") || name == "query_id" || self.has(name);
        // A profile may ask for progress, and the first report goes out with the status 200.
        let with = [with, &[("send_progress_in_http_headers", "0")]].concat();
        let mut parameters: Vec<_> = with.iter().copied().filter(|(name, _)| known(name)).collect();
        let own = own.iter().map(|(name, value)| (name.as_str(), value.as_str()));
        parameters.extend(own.filter(|(name, _)| with.iter().all(|(ours, _)| ours != name)));
        // Without waiting, the status says 200 before the statement has ended.
        parameters.extend([("database", self.target.database.as_str()), ("wait_end_of_query", "1")]);
        // The server runs a plain body that was cut short, such as a DELETE without its last condition.
        let mut body = GzEncoder::new(Vec::new(), flate2::Compression::none());
        let body = body.write_all(sql.as_bytes()).and_then(|()| body.finish()).map_err(|error| broken(&error))?;
        let request = self.client.post(&self.url).basic_auth(&self.target.user, Some(&self.target.password));
        // ClickHouse Cloud sends all requests with one tag to one replica.
        let request = request.header("x-clickhouse-replica-tag", format!("bko-{}", fingerprint(&self.target.database)));
        let request = request.query(&parameters).header("content-encoding", "gzip").body(body).timeout(limit);
        let watched = with.iter().any(|(name, _)| *name == "query_id");
        let failed = |error: reqwest::Error| if watched && error.is_timeout() { running() } else { broken(&error) };
        let mut response = request.send().await.map_err(failed)?;
        let bytes = read_bounded(&mut response, ANSWER_LIMIT).await.map_err(failed)?;
        if bytes.len() > ANSWER_LIMIT {
            return Err(Problem::new("LedgerUnavailable", "the server's response is larger than 64 MiB"));
        }
        let text = String::from_utf8_lossy(&bytes);
        let header = |name: &str| response.headers().get(name).and_then(|value| value.to_str().ok());
        let code = header("x-clickhouse-exception-code");
        // Older servers send no code after progress. Rows of our own queries may quote an error.
        let has_failed_late = watched && header("x-clickhouse-progress").is_some() && text.contains("DB::Exception");
        if response.status() == 200 && code.is_none() && !has_failed_late {
            return Ok(Ok(text.into_owned()));
        }
        let told = text.find("Code: ").and_then(|at| Exception::parse(&text[at..]));
        // Anything else comes from a proxy, and tells nothing about the statement.
        Ok(Err(told.or_else(|| Exception::parse(&format!("Code: {}", code?))).ok_or_else(unreachable)?))
    }

    /// Runs a statement of our own.
    pub(super) async fn run(&self, sql: &str, with: &[(&str, &str)]) -> Result<String, Problem> {
        self.post(sql, with, PATIENCE).await?.map_err(|exception| self.explain(&exception))
    }

    pub(super) async fn select<const N: usize>(&self, sql: &str) -> Result<Vec<[String; N]>, Problem> {
        rows(&self.run(sql, &[]).await?)
    }

    /// The problem when a statement of our own fails.
    pub(super) fn explain(&self, Exception { code, message }: &Exception) -> Problem {
        let message = self.target.scrub(message);
        match code {
            81 => self.target.no_database(),
            192..=195 | 516 => login_failed(),
            164 | 291 | 392 | 497 => {
                let usual = format!("SELECT, INSERT, CREATE TABLE, DROP TABLE ON {}.*", name(&self.target.database));
                let named = message.split_once(" grant ").and_then(|(_, rest)| rest.split(". (").next());
                let right = named.unwrap_or(&usual);
                let advice = format!("run: GRANT {right} TO <user>, whose profile needs readonly=0 and allow_ddl=1");
                Problem::new("PermissionDenied", format!("the user is missing a privilege; {advice}"))
            }
            242 => Problem::new("Standby", format!("the ledger at {} is read-only; waiting for Keeper", self.url)),
            _ => Problem::new("LedgerUnavailable", format!("the ledger cannot be used: {message}")),
        }
    }
}

/// Reads the format TabSeparated.
pub(super) fn rows<const N: usize>(text: &str) -> Result<Vec<[String; N]>, Problem> {
    let row = |line: &str| line.split('\t').map(unescape).collect::<Vec<_>>().try_into().map_err(|_| unreadable());
    text.lines().map(row).collect()
}

fn unescape(field: &str) -> String {
    if !field.contains('\\') {
        return field.to_owned();
    }
    let part = |part: &str| part.replace("\\n", "\n").replace("\\t", "\t").replace("\\r", "\r").replace("\\'", "'");
    field.split("\\\\").map(part).collect::<Vec<_>>().join("\\")
}

pub(super) fn literal(text: &str) -> String {
    format!("'{}'", text.replace('\\', "\\\\").replace('\'', "\\'"))
}

pub(super) fn name(text: &str) -> String {
    format!("`{}`", text.replace('\\', "\\\\").replace('`', "\\`"))
}
