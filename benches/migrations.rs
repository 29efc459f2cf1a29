//! Migrations beside goose and golang-migrate, on PostgreSQL and ClickHouse, through one counting proxy. As root:
//!
//! ```text
//! tests/tools/migrators.sh && cargo bench --bench migrators
//! ```
//!
//! Our side is the library in this executable, without Kubernetes. `BKO_BENCH_DIVISOR` shortens the run.

#![allow(clippy::disallowed_methods, clippy::unwrap_used, clippy::print_stdout, reason = "a benchmark")]

#[path = "../tests/delivery/migrations/runner.rs"]
mod runner;

use std::process::{Command, ExitCode};
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::Result;
use bko_sql::Options;
use bko_sql_core::Dialect;
use bko_testkit::clickhouse::ClickHouse;
use bko_testkit::postgres::Postgres;
use bko_testkit::tcp_proxy::{Moment, TcpProxy};
use bko_testkit::tools::Tools;
use bko_testkit::{ADDRESS, Tier, process};
use runner::PASSWORD;

struct Servers(Postgres, ClickHouse);

impl Tier for Servers {
    const NAME: &str = "databases";
    const PROGRAMS: &[&str] = &["clickhouse-server"];

    async fn start(_: Arc<Tools>) -> Result<Self> {
        let postgres = Postgres::start().await?;
        postgres.create("app", PASSWORD).await?;
        Ok(Self(postgres, ClickHouse::start_with(PASSWORD, "<tcp_port>9000</tcp_port>").await?))
    }
}

fn main() -> ExitCode {
    runner::main().unwrap_or_else(|| {
        bko_testkit::enter::<Servers>(|servers, runtime| {
            runtime.block_on(servers.compare()).unwrap();
            ExitCode::SUCCESS
        })
    })
}

fn texts(dialect: Dialect, count: usize, statements: usize) -> Vec<String> {
    let engine = if dialect == Dialect::Postgres { "" } else { " ENGINE = MergeTree() ORDER BY a" };
    let text = |n| {
        let create = format!("CREATE TABLE t{n} (a Int8){engine};");
        [create, format!("ALTER TABLE t{n} ADD COLUMN b Int8;"), format!("INSERT INTO t{n} SELECT 1, 2;")][..statements]
            .join("\n")
    };
    (0..count).map(text).collect()
}

fn command(tool: &str, dialect: Dialect, port: u16, name: &str, texts: &[String]) -> Result<Command> {
    if tool == "bko" {
        return runner::command(&runner::target(dialect, port, name, PASSWORD), texts, Options::new("").lock_ttl);
    }
    let (folder, mut command) = (format!("/run/{name}"), Command::new(tool));
    let (suffix, head) = if tool == "goose" { ("sql", "-- +goose Up\n") } else { ("up.sql", "") };
    std::fs::create_dir(&folder)?;
    for (order, text) in (1..).zip(texts) {
        std::fs::write(format!("{folder}/{order}_m.{suffix}"), format!("{head}{text}\n"))?;
    }
    let url = match (dialect, tool) {
        (Dialect::Postgres, _) => format!("postgres://app:{PASSWORD}@{ADDRESS}:{port}/{name}?sslmode=disable"),
        (_, "goose") => format!("clickhouse://default:{PASSWORD}@{ADDRESS}:{port}/{name}"),
        _ => format!("clickhouse://{ADDRESS}:{port}?password={PASSWORD}&database={name}&x-multi-statement=true"),
    };
    match tool {
        "goose" => command.args(["-dir", &folder, url.split(':').next().unwrap(), &url, "up"]),
        _ => command.args(["-path", &folder, "-database", &url, "up"]),
    };
    Ok(command)
}

impl Servers {
    async fn compare(&self) -> Result<()> {
        let divisor = std::env::var("BKO_BENCH_DIVISOR").map_or(Ok(1), |it| it.parse())?;
        println!("our side is {}", if cfg!(debug_assertions) { "NOT optimised" } else { "optimised" });
        for dialect in [Dialect::Postgres, Dialect::ClickHouse] {
            for (count, statements) in [(200 / divisor, 3), (1000 / divisor, 1)] {
                for tool in ["bko", "goose", "migrate"] {
                    let figures = self.measure(tool, dialect, &texts(dialect, count, statements)).await;
                    let figures = figures.unwrap_or_else(|error| format!("FAILED: {error:#}"));
                    println!("{dialect:?}, {count} migrations of {statements}, {tool}: {figures}");
                }
            }
        }
        let median = async |dialect| {
            let mut times = futures::future::try_join_all((0..5).map(|round| self.takeover(dialect, round))).await?;
            times.sort();
            println!("{dialect:?}, killed holder to next statement: p50 {:.1?} of 5", times[2]);
            anyhow::Ok(())
        };
        tokio::try_join!(median(Dialect::Postgres), median(Dialect::ClickHouse)).map(drop)
    }

    /// A new database, and a proxy to the port that the tool speaks to.
    async fn database(&self, tool: &str, dialect: Dialect, name: &str) -> Result<TcpProxy> {
        if dialect == Dialect::Postgres {
            self.0.sql("postgres", &format!("CREATE DATABASE {name} OWNER app")).await?;
            return TcpProxy::start(&[self.0.port]).await;
        }
        self.1.sql(&format!("CREATE DATABASE {name}")).await?;
        TcpProxy::start(&[if tool == "bko" { self.1.http_port } else { 9000 }]).await
    }

    async fn measure(&self, tool: &str, dialect: Dialect, texts: &[String]) -> Result<String> {
        let name = format!("{tool}_{dialect:?}_{}", texts.len()).to_lowercase();
        let proxy = self.database(tool, dialect, &name).await?;
        let (inner, mut timed) = (command(tool, dialect, proxy.port, &name, texts)?, Command::new("/usr/bin/time"));
        // goose hangs on ClickHouse 18.16.
        let limit = if (tool, dialect) == ("goose", Dialect::ClickHouse) { "15" } else { "120" };
        timed.args(["-f", "%M", "-o", "/run/memory", "timeout", limit]).arg(inner.get_program()).args(inner.get_args());
        let begin = Instant::now();
        process::output(timed).await?;
        let (each, memory) = (begin.elapsed() / texts.len() as u32, std::fs::read_to_string("/run/memory")?);
        let last = format!("SELECT a FROM t{}", texts.len() - 1);
        if dialect == Dialect::Postgres {
            self.0.sql(&name, &last).await?;
        } else {
            self.1.sql_in(&name, &last).await?;
            // Its tables would slow the next tool down.
            self.1.sql(&format!("DROP DATABASE {name}")).await?;
        }
        Ok(format!("{each:.2?} each, {} connections, {} KiB", proxy.connections(), memory.trim()))
    }

    async fn takeover(&self, dialect: Dialect, round: usize) -> Result<Duration> {
        let name = format!("t{round}_{dialect:?}").to_lowercase();
        let proxy = self.database("bko", dialect, &name).await?;
        let mut holder =
            tokio::process::Command::from(command("bko", dialect, proxy.port, &name, &texts(dialect, 3, 1))?);
        let (trap, mut first) = (proxy.trap("TABLE t1", 0, Moment::BeforeReply), holder.kill_on_drop(true).spawn()?);
        let held = trap.await?;
        first.kill().await?;
        drop(held);
        let (begin, trap, _second) = (Instant::now(), proxy.trap("TABLE t2", 0, Moment::BeforeSend), holder.spawn()?);
        tokio::time::timeout(Duration::from_secs(120), trap).await??;
        Ok(begin.elapsed())
    }
}
