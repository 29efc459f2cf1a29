//! This executable as a process that applies a folder of `<order>.sql`, so that it can be killed and measured.

use std::ops::ControlFlow;
use std::process::{Command, ExitCode};
use std::time::Duration;

use bko_sql::{Options, Target};
use bko_sql_core::{Dialect, Migration, Script};
use bko_testkit::ADDRESS;

pub(crate) const PASSWORD: &str = "Zq7-login-canary";

pub(crate) fn target(dialect: Dialect, port: u16, database: &str, password: &str) -> Target {
    let user = if dialect == Dialect::Postgres { "app" } else { "default" }.into();
    let (addresses, password) = (vec![(ADDRESS.into(), port)], password.into());
    Target { dialect, addresses, user, password, database: database.into(), tls: None, cluster: None }
}

/// Writes the migrations, with orders from 1, and returns the command that applies them.
pub(crate) fn command(target: &Target, texts: &[String], lock_ttl: Duration) -> anyhow::Result<Command> {
    let Target { dialect, database, password, addresses, .. } = target;
    std::fs::create_dir_all(format!("/run/{database}"))?;
    for (order, text) in (1..).zip(texts) {
        std::fs::write(format!("/run/{database}/{order}.sql"), text)?;
    }
    let mut command = Command::new(std::env::current_exe()?);
    command.args(["--apply", &format!("{dialect:?}"), &addresses[0].1.to_string(), database, password]);
    command.arg(lock_ttl.as_secs().to_string());
    Ok(command)
}

/// `None` unless [`command`] started this process.
pub(crate) fn main() -> Option<ExitCode> {
    let arguments: Vec<_> = std::env::args().skip_while(|argument| argument != "--apply").collect();
    let [_, dialect, port, database, password, ttl] = arguments.as_slice() else { return None };
    let dialect = if dialect == "Postgres" { Dialect::Postgres } else { Dialect::ClickHouse };
    let read = |order| {
        let text = std::fs::read_to_string(format!("/run/{database}/{order}.sql")).ok()?;
        Some(Migration {
            uid: database.clone(),
            ..Migration::new(order, &format!("m{order}"), Script::parse(dialect, &text), &[].into())
        })
    };
    let wanted: Vec<_> = (1..).map_while(read).collect();
    let holder = format!("process {}", std::process::id());
    let options = Options { lock_ttl: Duration::from_secs(ttl.parse().unwrap()), ..Options::new(&holder) };
    let target = target(dialect, port.parse().unwrap(), database, password);
    tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap().block_on(async {
        loop {
            let mut engine = bko_sql::connect(&target, &bko_sql::Scope::default()).await.unwrap();
            let report = bko_sql::migrate(&mut *engine, &wanted, &options, &mut |_| ControlFlow::Continue(())).await;
            let report = report.unwrap();
            match report.retry_after {
                Some(pause) => tokio::time::sleep(pause).await,
                None => return Some(u8::from(report.standings.iter().any(Result::is_err)).into()),
            }
        }
    })
}
