//! One connection to PostgreSQL. It uses only the simple protocol, which leaves nothing behind in a pooler.

use std::time::Duration;

use bko_sql_core::Problem;
use futures::FutureExt as _;
use futures::future::{BoxFuture, Fuse, FusedFuture as _};
use tokio::io::AsyncReadExt as _;
use tokio::net::TcpStream;
use tokio_postgres::config::SslMode;
use tokio_postgres::error::Severity;
use tokio_postgres::tls::MakeTlsConnect;
use tokio_postgres::{Client, Config, Error, NoTls, SimpleQueryMessage};
use tokio_postgres_rustls::MakeRustlsConnect;

use crate::Target;
use crate::target::{ANSWER_LIMIT, PATIENCE, broken, login_failed, unreachable};

/// An error after which the session lives on.
pub(super) struct Rejection {
    pub(super) code: String,
    pub(super) message: String,
}

pub(super) struct Wire {
    client: Client,
    /// Polled only while a request waits. So requests that are made together leave in one write.
    connection: Fuse<BoxFuture<'static, ()>>,
    target: Target,
}

impl Wire {
    pub(super) async fn open(target: &Target, host: &str, port: u16) -> Result<Self, Problem> {
        let host = host.trim_matches(['[', ']']);
        let mut config = Config::new();
        config.user(&target.user).password(&target.password).dbname(&target.database).application_name("bko-install");
        let stream = TcpStream::connect((host, port)).await.map_err(|_| unreachable())?;
        stream.set_nodelay(true).map_err(|_| unreachable())?;
        let (read, write) = stream.into_split();
        let stream = tokio::io::join(read.take(ANSWER_LIMIT as u64), write);
        let opened = if let Some(tls) = &target.tls {
            let Ok(tls) = MakeTlsConnect::<TcpStream>::make_tls_connect(&mut MakeRustlsConnect::new(tls.clone()), host);
            let opened = config.ssl_mode(SslMode::Require).connect_raw(stream, tls).await;
            opened.map(|(client, connection)| (client, connection.map(drop).boxed()))
        } else {
            let opened = config.ssl_mode(SslMode::Disable).connect_raw(stream, NoTls).await;
            opened.map(|(client, connection)| (client, connection.map(drop).boxed()))
        };
        let (client, connection) = opened.map_err(|error| match error.code().map(|code| code.code()) {
            Some("3D000") => target.no_database(),
            Some("42501") => denied(&format!("CONNECT ON DATABASE {:?}", target.database)),
            Some("57P03") => Problem::new("Unreachable", "the server is starting, stopping or recovering"),
            Some("53300") => Problem::new("Unreachable", "the server has too many connections"),
            Some(_) => login_failed(),
            None => broken(&error),
        })?;
        Ok(Self { client, connection: connection.fuse(), target: target.clone() })
    }

    /// Runs statements of our own, and returns the first column of their rows.
    pub(super) async fn ask(&mut self, sql: &str) -> Result<Result<Vec<String>, Rejection>, Problem> {
        let answer = drive(&mut self.connection, self.client.simple_query(sql), PATIENCE).await?;
        let first = |message: &SimpleQueryMessage| match message {
            SimpleQueryMessage::Row(row) => row.try_get(0).ok().flatten().map(str::to_owned),
            _ => None,
        };
        self.sort(answer.map(|messages| messages.iter().filter_map(first).collect()))
    }

    /// Sends the requests in one write, and returns how the last one ended.
    pub(super) async fn run(&mut self, requests: &[&str], limit: Duration) -> Result<Result<(), Rejection>, Problem> {
        self.run_before(requests, None, limit).await
    }

    /// The same, with one more request whose end does not count.
    pub(super) async fn run_before(
        &mut self,
        requests: &[&str],
        after: Option<&str>,
        limit: Duration,
    ) -> Result<Result<(), Rejection>, Problem> {
        let all: Vec<_> = requests.iter().chain(&after).map(|sql| self.client.batch_execute(sql)).collect();
        let mut answers = drive(&mut self.connection, futures::future::join_all(all), limit).await?;
        answers.truncate(requests.len());
        self.sort(answers.pop().unwrap_or(Ok(())))
    }

    fn sort<T>(&self, answer: Result<T, Error>) -> Result<Result<T, Rejection>, Problem> {
        answer.map(Ok).or_else(|error| {
            // These classes end the session, or come from a pooler. They tell nothing about the statement.
            let fatal = |code: &str| ["08P", "57P", "25P03"].iter().any(|class| code.starts_with(class));
            let error = error.as_db_error().filter(|error| !fatal(error.code().code())).ok_or_else(unreachable)?;
            let code = error.code().code().to_owned();
            if error.parsed_severity() == Some(Severity::Fatal) {
                // Its text may quote a variable's value, so only the known cause is put into words.
                let cause = if code == "25P04" { "its transaction_timeout has expired" } else { "see its log" };
                return Err(Problem::new(
                    "SessionEnded",
                    format!("the server terminated the session (SQLSTATE {code}): {cause}"),
                ));
            }
            // The detail is left out: it quotes rows.
            Ok(Err(Rejection { message: self.target.scrub(&format!("{} (SQLSTATE {code})", error.message())), code }))
        })
    }
}

async fn drive<T>(
    connection: &mut Fuse<BoxFuture<'static, ()>>,
    request: impl Future<Output = T>,
    limit: Duration,
) -> Result<T, Problem> {
    let mut request = std::pin::pin!(tokio::time::timeout(limit, request));
    let answer = loop {
        tokio::select! {
            biased;
            answer = &mut request => break answer,
            () = &mut *connection, if !connection.is_terminated() => {}
        }
    };
    answer.map_err(|_| {
        *connection = Fuse::terminated();
        Problem::new("Unreachable", format!("the server has not responded within {} s", limit.as_secs()))
    })
}

pub(super) fn denied(right: &str) -> Problem {
    Problem::new("PermissionDenied", format!("the user is missing a privilege; run: GRANT {right} TO <user>"))
}
