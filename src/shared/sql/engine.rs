//! What the driver needs of a database.

use std::time::Duration;

use async_trait::async_trait;
use bko_sql_core::history::Table;
use bko_sql_core::{Entry, Outcome, Problem, Query, Snapshot};

/// How long after a [look](Engine::look) ClickHouse takes a statement. All who share a database must agree on it.
pub const SESSION: Duration = Duration::from_secs(2);
/// How long a takeover waits before it judges a statement. ClickHouse closes a session up to two seconds late.
pub(crate) const FENCE: Duration = Duration::from_secs(5);

/// Who migrates, and how patiently.
#[derive(Clone, Debug)]
pub struct Options {
    /// A name that no other pass has at the same time. It takes its own lock over without waiting.
    pub holder: String,
    /// How long the lock outlasts its holder's latest row.
    pub lock_ttl: Duration,
    /// How long a transaction waits for a table, and thus how long others may queue behind it.
    pub lock_timeout: Duration,
}

impl Options {
    /// A lock of 30 seconds, and a lock timeout of 5.
    pub fn new(holder: &str) -> Self {
        Self { holder: holder.to_owned(), lock_ttl: Duration::from_secs(30), lock_timeout: Duration::from_secs(5) }
    }
}

/// What a server says of itself.
#[derive(Clone, Debug, Default)]
pub struct Facts {
    /// Equal for two connections to one ledger. It changes when PostgreSQL restarts.
    pub id: String,
    /// The server's release.
    pub version: String,
    /// Where our statements can be seen running: a host of ClickHouse, or a role of PostgreSQL.
    pub server: String,
}

/// A host of a cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Host {
    /// As the cluster knows it.
    pub name: String,
    /// It answered.
    pub reachable: bool,
    /// Tables, and columns as `table.column`, that another host has.
    pub lacks: Vec<String>,
}

/// A connection to one database. After an error it is unknown whether the request took effect, or still will.
#[async_trait]
pub trait Engine: Send {
    /// What the server said at the login.
    fn facts(&self) -> &Facts;

    /// Reads the lock and every row that was written before, on whichever replica.
    async fn read(&mut self) -> Result<Snapshot, Problem>;

    /// Takes the lock, if `epoch` is the next. One caller wins. Creates the ledger if there is none.
    async fn acquire(&mut self, epoch: u64, options: &Options) -> Result<bool, Problem>;

    /// Gives up our epoch.
    async fn release(&mut self) -> Result<(), Problem>;

    /// Adds a row, and so prolongs the lock.
    async fn append(&mut self, row: &Entry) -> Result<(), Problem>;

    /// Commits statements and row together, if the lock is ours. The outcome is `Done` or `Failed`.
    async fn transact(&mut self, queries: &[Query], row: &Entry, timeout: Duration) -> Result<Outcome, Problem>;

    /// Fails unless the lock is ours. Opens the short time in which the server takes one [`send`](Self::send).
    async fn look(&mut self) -> Result<(), Problem>;

    /// Runs the statement of a started row outside a transaction. The outcome may quote secrets.
    async fn send(&mut self, query: &Query, row: &Entry, timeout: Duration) -> Result<Outcome, Problem>;

    /// Finds out what became of the statement of a row that is in flight.
    async fn outcome(&mut self, row: &Entry) -> Result<Outcome, Problem>;

    /// Compares the hosts of the cluster, if there is one.
    async fn hosts(&mut self) -> Result<Vec<Host>, Problem> {
        Ok(Vec::new())
    }

    /// The rows of `[SCHEMA.]TABLE`, each as an object, if it exists.
    async fn rows(&mut self, _table: &str) -> Result<Option<Vec<serde_json::Value>>, Problem> {
        Ok(None)
    }

    /// The tables in which another tool may keep its history. Those that their names alone find come first.
    async fn tables(&mut self) -> Result<Vec<Table>, Problem> {
        Ok(Vec::new())
    }

    /// At most `limit` rows of one of the [tables](Self::tables), each as an object, if it still exists.
    async fn first_rows(&mut self, _table: &Table, _limit: usize) -> Result<Option<Vec<serde_json::Value>>, Problem> {
        Ok(None)
    }
}

/// What an engine answers to a holder whose epoch is over.
pub fn lock_lost() -> Problem {
    Problem::new("LockLost", "another controller has taken over the lock, and continues from the ledger")
}

pub(crate) fn running() -> Problem {
    Problem::new(
        "StatementRunning",
        "the server is still running the statement; waiting for it instead of sending it again",
    )
}

pub(crate) fn unreadable() -> Problem {
    Problem::new(
        "LedgerUnavailable",
        "the ledger or its lock has an unknown format; a newer release may have written it",
    )
}
