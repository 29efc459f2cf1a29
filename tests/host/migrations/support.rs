//! The shared servers, and a database of its own for each test.

use std::ops::ControlFlow;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, ensure};
use bko_sql::{Options, Report, Scope, Target};
use bko_sql_core::{Decision, Dialect, Migration, Problem, Script, Verb};
use bko_testkit::clickhouse::ClickHouse;
use bko_testkit::postgres::Postgres;
use bko_testkit::tcp_proxy::TcpProxy;
use bko_testkit::tools::Tools;
use bko_testkit::{ADDRESS, DEADLINE, Late, Tier, eventually, zookeeper};

use crate::migrations::runner::{self, PASSWORD};

pub(crate) const TTL: Duration = Duration::from_secs(4);
/// The value of `${SECRET}`. `${WORD}` is its first word.
pub(crate) const SECRET: &str = "Xylo9Kanarie '\\;\"Jq8wv";

#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Kind {
    Postgres,
    /// PostgreSQL behind PgBouncer.
    Pooled,
    /// ClickHouse 18.16.
    Old,
    /// Today's ClickHouse engine.
    Current,
}

pub(crate) struct Servers {
    pub(crate) postgres: Postgres,
    pooler: u16,
    pub(crate) old: ClickHouse,
    pub(crate) current: ClickHouse,
}

/// The configuration of host `number`. Cluster `c<n>` has the hosts 1 to n.
pub(crate) fn member(number: u16) -> String {
    let replica = |n| format!("<replica><host>{ADDRESS}</host><port>900{n}</port></replica>");
    let cluster = |n| format!("<c{n}><shard>{}</shard></c{n}>", (1..=n).map(replica).collect::<String>());
    format!(
        "{}<tcp_port>900{number}</tcp_port><remote_servers>{}</remote_servers><macros><replica>r{number}</replica></macros>
         <interserver_http_host>{ADDRESS}</interserver_http_host><interserver_http_port>901{number}</interserver_http_port>
         <distributed_ddl><path>/clickhouse/ddl</path></distributed_ddl>",
        zookeeper::CONFIG,
        [1, 2, 3].map(cluster).concat()
    )
}

impl Tier for Servers {
    const NAME: &str = "databases";
    const PROGRAMS: &[&str] = &["clickhouse-server", "pgbouncer", "java"];

    async fn start(tools: Arc<Tools>) -> Result<Self> {
        let (postgres, ()) = tokio::try_join!(Postgres::start(), zookeeper::start())?;
        postgres.sql("postgres", &format!("CREATE ROLE app LOGIN CREATEDB PASSWORD '{PASSWORD}'")).await?;
        // SCRAM is slow in an unoptimised client, and these tests log in a thousand times.
        postgres.sql("postgres", &format!(
            "COPY (VALUES ('local all all trust'), ('host all all all md5')) TO '/run/postgres-{}/data/pg_hba.conf';
             SET password_encryption = md5; ALTER ROLE app PASSWORD '{PASSWORD}'; SELECT pg_reload_conf()", postgres.port)).await?;
        let (first, fourth) = (member(1), member(4));
        let (old, current) =
            tokio::try_join!(ClickHouse::start_with("", &first), ClickHouse::start_current(&tools, &fourth))?;
        Ok(Self { pooler: postgres.pooler("app", PASSWORD).await?, postgres, old, current })
    }
}

/// It has an empty table `t` with a column of text, `v`.
#[derive(Clone)]
pub(crate) struct Database {
    pub(crate) servers: Arc<Servers>,
    pub(crate) kind: Kind,
    pub(crate) target: Target,
    pub(crate) options: Options,
    pub(crate) scope: Scope,
}

impl Database {
    pub(crate) async fn new(servers: &Arc<Servers>, kind: Kind) -> Result<Self> {
        static NEXT: AtomicU32 = AtomicU32::new(0);
        let name = format!("d{}", NEXT.fetch_add(1, Ordering::Relaxed));
        let target = match kind {
            Kind::Postgres => runner::target(Dialect::Postgres, servers.postgres.port, &name, PASSWORD),
            Kind::Pooled => runner::target(Dialect::Postgres, servers.pooler, &name, PASSWORD),
            Kind::Old => runner::target(Dialect::ClickHouse, servers.old.http_port, &name, ""),
            Kind::Current => runner::target(Dialect::ClickHouse, servers.current.http_port, &name, PASSWORD),
        };
        let it =
            Self { servers: servers.clone(), kind, target, options: Options::new("test"), scope: Scope::default() };
        if let Some(server) = it.clickhouse() {
            server.sql(&format!("CREATE DATABASE {name}")).await?;
            it.sql("CREATE TABLE t (v String) ENGINE = MergeTree() ORDER BY tuple()").await?;
        } else {
            servers.postgres.sql("postgres", &format!("CREATE DATABASE {name} OWNER app STRATEGY file_copy")).await?;
            it.sql("SET ROLE app; CREATE TABLE t (v text)").await?;
        }
        Ok(it)
    }

    pub(crate) fn clickhouse(&self) -> Option<&ClickHouse> {
        match self.kind {
            Kind::Old => Some(&self.servers.old),
            Kind::Current => Some(&self.servers.current),
            _ => None,
        }
    }

    pub(crate) async fn sql(&self, sql: &str) -> Result<String> {
        match self.clickhouse() {
            Some(server) => server.sql_in(&self.target.database, sql).await,
            None => self.servers.postgres.sql(&self.target.database, sql).await,
        }
    }

    pub(crate) async fn count(&self, from: &str) -> Result<usize> {
        Ok(self.sql(&format!("SELECT count(*) FROM {from}")).await?.parse()?)
    }

    pub(crate) async fn until_any(&self, from: &str) -> Result<()> {
        eventually(from, async || (self.count(from).await? > 0).then_some(()).context("there is no row")).await
    }

    /// The same database, for another holder at another port.
    pub(crate) fn at(&self, port: u16) -> Self {
        let target = Target { addresses: vec![(ADDRESS.into(), port)], ..self.target.clone() };
        Self { target, options: Options::new(&format!("at {port}")), ..self.clone() }
    }

    /// The same database behind a proxy, for a holder whose lock expires soon.
    pub(crate) async fn proxied(&self) -> Result<(TcpProxy, Self)> {
        let proxy = TcpProxy::start(&[self.target.addresses[0].1]).await?;
        let mut other = self.at(proxy.port);
        other.options.lock_ttl = TTL;
        Ok((proxy, other))
    }

    pub(crate) fn wanted(&self, texts: &[impl AsRef<str>]) -> Vec<Migration> {
        let values = [("SECRET".into(), SECRET.into()), ("WORD".into(), SECRET[..12].into())].into();
        let one = |(order, text)| {
            let migration =
                Migration::new(order, &format!("m{order}"), Script::parse(self.target.dialect, text), &values);
            Migration { uid: self.target.database.clone(), ..migration }
        };
        (1..).zip(texts.iter().map(AsRef::as_ref)).map(one).collect()
    }

    pub(crate) async fn pass(&self, wanted: &[Migration]) -> Result<Report, Problem> {
        let mut engine = bko_sql::connect(&self.target, &self.scope).await?;
        bko_sql::migrate(&mut *engine, wanted, &self.options, &mut |_| ControlFlow::Continue(())).await
    }

    /// Makes passes until the first open migration has one of these reasons. `Applied` means that none is open.
    pub(crate) async fn until(&self, wanted: &[Migration], reasons: &str) -> Result<Problem> {
        let deadline = Instant::now() + DEADLINE;
        loop {
            let report = self.pass(wanted).await;
            let rests = report.as_ref().is_ok_and(|report| report.retry_after.is_none());
            let first = report.and_then(|report| report.standings.into_iter().collect::<Result<(), _>>());
            let found = first.err().unwrap_or(Problem::new("Applied", ""));
            if reasons.contains(found.reason) {
                return Ok(found);
            }
            let lasting = rests || found.reason == "ExecutionFailed";
            ensure!(!lasting, "expected {reasons}, got {found:?}");
            ensure!(Instant::now() < deadline, Late(format!("expected {reasons}, got {found:?}")));
            tokio::time::sleep(bko_sql_core::plan::POLL).await;
        }
    }

    pub(crate) async fn expect(&self, wanted: &[Migration], reason: &str, part: &str) -> Result<()> {
        let found = self.until(wanted, reason).await?;
        ensure!(found.message.contains(part), "expected {part:?} in {found:?}");
        Ok(())
    }

    pub(crate) async fn apply(&self, wanted: &[Migration]) -> Result<()> {
        self.expect(wanted, "Applied", "").await
    }

    pub(crate) async fn resolve(&self, migration: &mut Migration, applied: bool) -> Result<()> {
        let ledger = bko_sql::connect(&self.target, &Scope::default()).await?.read().await?.ledger;
        let query_id = ledger.get(migration.order).context("no row")?.detail.query_id.clone();
        migration.decision = Some(Decision {
            verb: Verb::Resolve { query_id, applied },
            by: "ada".into(),
            reason: "it's\n\\seen".into(),
        });
        Ok(())
    }
}

pub(crate) fn inserts(count: usize) -> Vec<String> {
    (1..=count).map(|number| format!("INSERT INTO t VALUES ('{number}')")).collect()
}
