//! Connects to a store, and logs in. IO: DNS, TCP and TLS, never through a proxy.
//!
//! A tenant chooses the address and reads the result. So a result is one of our own sentences: it quotes neither the
//! server nor a setting.

pub(crate) mod tls;

use std::error::Error;
use std::io;
use std::time::Duration;

use bko_delivery_core::api::StoreProbe;
use bko_delivery_core::stores::status::Verdict;
use bko_delivery_core::stores::{Dialect, Login, Problem, Target, TlsMode};
use bko_runtime::http_client::{self, HttpError, Proxy, causes, dial, of_tls, read_bounded};
use futures::future::BoxFuture;
use futures::stream::FuturesOrdered;
use futures::{FutureExt as _, StreamExt as _};
use tokio::io::AsyncReadExt as _;
use tokio::net::TcpStream;
use tokio_postgres::config::SslMode;
use tokio_postgres::tls::MakeTlsConnect;
use tokio_postgres_rustls::MakeRustlsConnect;

const TIMEOUT: Duration = Duration::from_secs(20);
/// Bytes that a server may send during a login.
const ANSWER_LIMIT: u64 = 1 << 20;

/// Probes all addresses at once. If none passes, the verdict is that of the first.
pub fn probe(target: &Target) -> BoxFuture<'_, Verdict> {
    let limited = |address| tokio::time::timeout(TIMEOUT, attempt(address, target.login.as_ref()));
    let mut attempts: FuturesOrdered<_> = target.addresses.iter().map(limited).collect();
    async move {
        let mut first = None;
        while let Some(outcome) = attempts.next().await {
            match outcome.unwrap_or_else(|_| Err(silent())) {
                Ok(passed) => return Verdict::passed(passed),
                Err(problem) => first = first.or(Some(problem)),
            }
        }
        first.unwrap_or_else(silent).into()
    }
    .boxed()
}

async fn attempt((host, port): &(String, u16), login: Option<&Login>) -> Result<StoreProbe, Problem> {
    let bare = host.trim_matches(['[', ']']);
    match login {
        None => return connect(bare, *port).await.map(|_| StoreProbe::Tcp),
        Some(login) if login.dialect == Dialect::Postgres => postgres(bare, *port, login).await?,
        Some(login) => clickhouse(host, *port, login).await?,
    }
    Ok(StoreProbe::Login)
}

async fn connect(host: &str, port: u16) -> Result<TcpStream, Problem> {
    dial(host, port, None).await.map_err(|error| match error {
        HttpError::Resolve { .. } => unreachable("the host name does not resolve"),
        HttpError::Connect { source, .. } if source.kind() == io::ErrorKind::ConnectionRefused => {
            unreachable("the host refused the connection; check the port")
        }
        _ => silent(),
    })
}

async fn postgres(host: &str, port: u16, login: &Login) -> Result<(), Problem> {
    let mut config = tokio_postgres::Config::new();
    config.user(&login.user).password(&login.password).dbname(login.database.as_ref().unwrap_or(&login.user));
    config.application_name("bko-install probe").ssl_mode(match login.tls {
        TlsMode::Disable => SslMode::Disable,
        TlsMode::Prefer => SslMode::Prefer,
        _ => SslMode::Require,
    });
    if let Some(options) = &login.options {
        config.options(options);
    }
    let Ok(tls) = MakeTlsConnect::<TcpStream>::make_tls_connect(&mut MakeRustlsConnect::new(tls::config(login)?), host);
    let (read, write) = connect(host, port).await?.into_split();
    let connected = config.connect_raw(tokio::io::join(read.take(ANSWER_LIMIT), write), tls).await;
    let (client, connection) = connected.map_err(|error| match error.code().map(|code| code.code()) {
        Some("28P01") => wrong_password(),
        Some("28000") => login_failed("the server does not allow this user to connect; check the role and pg_hba.conf"),
        Some("3D000") => no_database(),
        Some("42501") => login_failed("the user does not have CONNECT on the database"),
        Some("53300") => login_failed("the server has too many connections"),
        Some("57P03") => login_failed("the server is starting or stopping"),
        Some(_) if error.as_db_error().is_some_and(|it| it.message().contains("unsupported startup parameter")) => {
            login_failed(
                "a connection pooler rejected the settings \"schema\" and \"options\"; remove them, and run ALTER \
                 ROLE <user> SET search_path = <schema>",
            )
        }
        Some(_) => login_failed("the server rejected the login; see its log"),
        None => {
            tls_failed(&error).unwrap_or_else(|| login_failed("the server does not speak PostgreSQL with this sslmode"))
        }
    })?;
    // Says goodbye, so that the server logs no broken connection.
    drop(client);
    let _ = connection.await;
    Ok(())
}

async fn clickhouse(host: &str, port: u16, login: &Login) -> Result<(), Problem> {
    let failed = |error: reqwest::Error| {
        tls_failed(&error)
            .unwrap_or_else(|| unreachable("the HTTP interface is not responding; check host, http_port and sslmode"))
    };
    let client = http_client::builder(tls::config(login)?, Proxy::Never).build().map_err(failed)?;
    let scheme = if login.tls == TlsMode::Disable { "http" } else { "https" };
    let request = client.get(format!("{scheme}://{host}:{port}/")).basic_auth(&login.user, Some(&login.password));
    let request = request.query(&[("query", Some("SELECT 1")), ("database", login.database.as_deref())]);
    let mut response = request.send().await.map_err(failed)?;
    let body = read_bounded(&mut response, 15).await.map_err(failed)?;
    // An exception begins with its code: 192 and 193 in old releases, 516 in new ones.
    match body.strip_prefix(b"Code: ").and_then(|rest| rest.split(|byte| !byte.is_ascii_digit()).next()) {
        Some(b"192" | b"193" | b"194" | b"516") => Err(wrong_password()),
        Some(b"81") => Err(no_database()),
        Some(_) => Err(login_failed("the server rejected the login; see its log")),
        None if response.status().is_success() && body == b"1\n" => Ok(()),
        None => Err(login_failed("the server does not respond like ClickHouse; check http_port")),
    }
}

fn tls_failed(error: &(dyn Error + 'static)) -> Option<Problem> {
    let message = match of_tls(error) {
        _ if causes(error).any(|cause| cause.to_string() == "server does not support TLS") => {
            "the server does not offer TLS; enable TLS on the server, or set `sslmode: disable`"
        }
        Some(rustls::Error::InvalidCertificate(_)) => {
            "the certificate is not trusted for this host; check the setting \"ca\""
        }
        Some(_) => "the TLS handshake failed; check port and sslmode",
        None => return None,
    };
    Some(Problem::new("TlsFailed", message))
}

fn unreachable(message: &str) -> Problem {
    Problem::new("Unreachable", message)
}

fn silent() -> Problem {
    unreachable("the host is not responding; check routes and network policies")
}

fn login_failed(message: &str) -> Problem {
    Problem::new("LoginFailed", message)
}

fn wrong_password() -> Problem {
    login_failed("the server rejected the user name or password")
}

fn no_database() -> Problem {
    login_failed("the database does not exist")
}
