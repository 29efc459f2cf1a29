//! The engine for ClickHouse. Whoever creates the next epoch's table has the lock. A statement shares a short HTTP
//! session with the look before it, so the server refuses a holder that froze between the two.

mod cluster;
mod evidence;
mod http;
mod ledger;
mod mutations;
mod tables;

use std::collections::BTreeMap;
use std::time::Duration;

use async_trait::async_trait;
use bko_sql_core::history::Table;
use bko_sql_core::{Entry, Outcome, Problem, Query, Snapshot, fingerprint};
use jiff::Timestamp;

use self::http::{Exception, Http, literal};
use crate::engine::unreadable;
use crate::target::{PATIENCE, unreachable};
use crate::{Engine, Facts, Host, Options, SESSION, Target, lock_lost};

const SESSION_NOT_FOUND: u32 = 372;
const SESSION_IS_LOCKED: u32 = 373;

/// With these, a reply means that the statement has ended, and the query log has it.
const STATEMENT: [(&str, &str); 8] = [
    ("log_queries", "1"),
    ("mutations_sync", "2"),
    ("replication_alter_partitions_sync", "2"),
    ("insert_distributed_sync", "1"),
    ("async_insert", "0"),
    ("distributed_ddl_output_mode", "throw"),
    ("http_write_exception_in_output_format", "0"),
    ("max_query_size", "4194304"),
];

/// A file's `SET` of these has no effect: they are other names of the above, or would undo them.
const OVERRULED: [&str; 6] = [
    "alter_sync",
    "distributed_foreground_insert",
    "lightweight_deletes_sync",
    "log_queries_min_query_duration_ms",
    "log_queries_min_type",
    "log_queries_probability",
];

const OTHER_SETTINGS: &str = "'distributed_ddl_task_timeout', 'insert_quorum', 'insert_quorum_timeout',
  'receive_timeout', 'skip_unavailable_shards', 'send_progress_in_http_headers'";

/// Tells servers apart, even on one machine. It is selected from `system.databases`.
const SERVER: &str = "concat(hostName(), ':', metadata_path)";

/// How the hosts share ledger and lock.
#[derive(PartialEq, Eq)]
enum Sharing {
    /// There is one host.
    Single,
    /// Below this path in Keeper.
    Keeper(String),
    /// By the database engine `Replicated`.
    Replicated,
    /// By the database engine `Shared`.
    Shared,
}

pub(crate) struct ClickHouse {
    http: Http,
    facts: Facts,
    sharing: Sharing,
    options: Options,
    /// The latest reading found a ledger.
    prepared: bool,
    /// Ours; 0 without the lock.
    epoch: u64,
    /// A column that only the table of our lock has.
    seal: String,
}

impl ClickHouse {
    /// Connects to the first address that answers.
    pub(crate) async fn connect(target: &Target) -> Result<Self, Problem> {
        for address in &target.addresses {
            match Self::open(Http::new(target, address)?).await {
                Err(problem) if problem.reason == "Unreachable" => {}
                opened => return opened,
            }
        }
        Err(unreachable())
    }

    async fn open(mut http: Http) -> Result<Self, Problem> {
        let [server, version, engine] = identify(&http).await?;
        let names = STATEMENT.map(|(name, _)| literal(name)).join(", ");
        let sql = format!("SELECT name FROM system.settings WHERE name IN ({names}, {OTHER_SETTINGS})");
        http.settings = http.select::<1>(&sql).await?.into_flattened();
        let facts = Facts { id: fingerprint(&server), version, server };
        let (sharing, options) = (Sharing::Single, Options::new(""));
        let mut it = Self { http, facts, sharing, options, prepared: false, epoch: 0, seal: String::new() };
        it.sharing = match engine.as_str() {
            "Replicated" => it.demand_one_shard().await.map(|()| Sharing::Replicated)?,
            "Shared" => Sharing::Shared,
            _ => it.find_sharing().await?,
        };
        Ok(it)
    }

    /// Each epoch has a session of its own, so nobody revives that of another.
    fn session(&self, epoch: u64) -> String {
        format!("bko-{}-{epoch}", fingerprint(&self.http.target.database))
    }

    /// Fails unless the highest lock is ours and our host answers. Only this opens the epoch's session.
    async fn look_at_all(&self) -> Result<(), Problem> {
        let (id, timeout) = (self.session(self.epoch), SESSION.as_secs().to_string());
        let server = format!("SELECT {SERVER} FROM system.databases WHERE name = currentDatabase()");
        let sql = format!("SELECT max({}), ({server}) FROM {}", ledger::EPOCH, self.locks());
        self.sync_tables().await?;
        for round in ROUNDS {
            match self.http.post(&sql, &[("session_id", &id), ("session_timeout", &timeout)], PATIENCE).await? {
                Err(Exception { code: SESSION_IS_LOCKED, .. }) => pause(round).await,
                Err(exception) => return Err(self.http.explain(&exception)),
                Ok(text) => {
                    let [epoch, server] = http::rows(&text)?.pop().ok_or_else(unreadable)?;
                    if server != self.facts.server {
                        return Err(Problem::new(
                            "Unreachable",
                            "a different host responded; enable sticky sessions on the load balancer",
                        ));
                    }
                    return if epoch == self.epoch.to_string() { Ok(()) } else { Err(lock_lost()) };
                }
            }
        }
        Err(unreachable())
    }

    /// A look that lists no tables. On a single host, whoever takes over drops our table before it reads the ledger.
    /// The seal tells our table from one that was created again.
    async fn is_sealed(&self) -> Result<bool, Problem> {
        let sql = format!("DESCRIBE TABLE _bko_lock_{}", self.epoch);
        for round in ROUNDS {
            match self.fenced(self.epoch, &sql, &[], &BTreeMap::new(), PATIENCE).await? {
                Err(Exception { code: SESSION_IS_LOCKED, .. }) => pause(round).await,
                answer => return Ok(answer.is_ok_and(|columns| columns.contains(&self.seal))),
            }
        }
        Ok(false)
    }

    /// Sends a statement that the server takes only while the epoch's session lives.
    async fn fenced(
        &self,
        epoch: u64,
        sql: &str,
        with: &[(&str, &str)],
        own: &BTreeMap<String, String>,
        limit: Duration,
    ) -> Result<http::Answer, Problem> {
        let (id, timeout) = (self.session(epoch), SESSION.as_secs().to_string());
        let session = [("session_id", id.as_str()), ("session_timeout", &timeout), ("session_check", "1")];
        self.http.post_under(sql, &[&session, with].concat(), own, limit).await
    }
}

/// The server's identity, its release, and the engine of the database.
async fn identify(http: &Http) -> Result<[String; 3], Problem> {
    let sql = format!("SELECT {SERVER}, version(), engine FROM system.databases WHERE name = currentDatabase()");
    http::rows(&http.run(&sql, &[]).await?).map_err(|_| unreachable())?.pop().ok_or_else(|| http.target.no_database())
}

/// The server frees a session only after it has replied, so the next request may find it locked.
async fn pause(round: u32) {
    tokio::time::sleep(Duration::from_millis(1 << round)).await;
}

/// Pauses that add up to eight seconds.
const ROUNDS: std::ops::Range<u32> = 0..13;

#[async_trait]
impl Engine for ClickHouse {
    fn facts(&self) -> &Facts {
        &self.facts
    }

    async fn read(&mut self) -> Result<Snapshot, Problem> {
        self.snapshot().await
    }

    async fn acquire(&mut self, epoch: u64, options: &Options) -> Result<bool, Problem> {
        if !self.prepared {
            self.create_ledger().await?;
        }
        let seal = format!("seal_{}", fingerprint(&format!("{} {}", options.holder, Timestamp::now())));
        // The table of an old epoch can be created again once it was dropped.
        if !self.create_lock(epoch, &seal).await? || self.latest_lock().await?.0 != epoch {
            return Ok(false);
        }
        (self.epoch, self.seal, self.options) = (epoch, seal, options.clone());
        self.drop_old_locks().await?;
        self.mark(ledger::LOCKED).await?;
        Ok(true)
    }

    async fn release(&mut self) -> Result<(), Problem> {
        let marked = self.mark(ledger::RELEASED).await;
        self.epoch = 0;
        marked
    }

    async fn append(&mut self, row: &Entry) -> Result<(), Problem> {
        let (sql, quorum) = (ledger::insert(row, &format!("{:?}", row.state).to_lowercase()), self.quorum().await?);
        let with = [("async_insert", "0"), ("insert_quorum", &quorum), ("insert_quorum_timeout", "20000")];
        if row.sequence == 1 {
            self.look_at_all().await?;
        }
        for round in ROUNDS {
            match self.fenced(self.epoch, &sql, &with, &BTreeMap::new(), PATIENCE).await? {
                Err(Exception { code: SESSION_NOT_FOUND, .. }) => self.look_at_all().await?,
                Err(Exception { code: SESSION_IS_LOCKED, .. }) => pause(round).await,
                answer => return answer.map(drop).map_err(|exception| self.http.explain(&exception)),
            }
        }
        Err(Problem::new(
            "LedgerUnavailable",
            "the server does not keep the session; enable sticky sessions on the load balancer",
        ))
    }

    async fn transact(&mut self, _: &[Query], _: &Entry, _: Duration) -> Result<Outcome, Problem> {
        Err(Problem::new("ServerUnsupported", "the migration is for PostgreSQL, but the server is ClickHouse"))
    }

    async fn look(&mut self) -> Result<(), Problem> {
        if self.sharing == Sharing::Single && self.epoch > 0 && self.is_sealed().await? {
            return Ok(());
        }
        self.look_at_all().await
    }

    async fn send(&mut self, query: &Query, row: &Entry, timeout: Duration) -> Result<Outcome, Problem> {
        // The server names the task of ON CLUSTER when it gives up waiting. That must come before we do.
        let wait = (timeout.as_secs() / 2).clamp(1, 20).to_string();
        let own = [("query_id", row.detail.query_id.as_str()), ("distributed_ddl_task_timeout", &wait)];
        // A SET would stay in the session, which later files share. So the server only checks its settings.
        let (text, mut settings) = (if query.changes_session { "SELECT 1" } else { &query.text }, query.parameters());
        settings.retain(|name, _| !OVERRULED.contains(&name.as_str()));
        let sql = format!("{} {text}", self.tag(row.detail.query_id.as_str(), self.epoch));
        for round in ROUNDS {
            match self.fenced(self.epoch, &sql, &[&own[..], &STATEMENT].concat(), &settings, timeout).await? {
                Err(it) if it.code == SESSION_NOT_FOUND => break,
                Err(it) if it.code == SESSION_IS_LOCKED => pause(round).await,
                Err(it) => {
                    let outcome = self.after_error(row, &it, self.http.target.scrub(&it.message)).await?;
                    return match self.mind_mutations(row, outcome).await? {
                        // As after a timeout, the row stays as it is, and the next pass asks about it.
                        Outcome::Running(problem) => Err(problem),
                        outcome => Ok(outcome),
                    };
                }
                Ok(_) => return self.after_success(row).await,
            }
        }
        Ok(Outcome::Refused)
    }

    async fn outcome(&mut self, row: &Entry) -> Result<Outcome, Problem> {
        self.mind_mutations(row, self.investigate(row).await?).await
    }

    async fn hosts(&mut self) -> Result<Vec<Host>, Problem> {
        self.compare_hosts().await
    }

    async fn rows(&mut self, table: &str) -> Result<Option<Vec<serde_json::Value>>, Problem> {
        let name = table.splitn(2, '.').map(http::name).collect::<Vec<_>>().join(".");
        self.read_rows(&name, None).await
    }

    async fn tables(&mut self) -> Result<Vec<Table>, Problem> {
        self.list_tables().await
    }

    async fn first_rows(&mut self, table: &Table, limit: usize) -> Result<Option<Vec<serde_json::Value>>, Problem> {
        self.read_rows(&format!("{}.{}", http::name(&table.schema), http::name(&table.name)), Some(limit)).await
    }
}
