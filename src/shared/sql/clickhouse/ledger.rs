//! The tables of ledger and lock. A lock's table only decides who wins; rows of the ledger tell who that was.

use std::time::{Duration, Instant};

use bko_sql_core::{Entry, Lock, Problem, Snapshot};
use jiff::Timestamp;

use super::http::{Exception, literal, name, rows};
use super::{ClickHouse, Sharing};
use crate::engine::unreadable;
use crate::target::PATIENCE;

/// The state of the row that opens an epoch. Its duration is the lock's time to live.
pub(super) const LOCKED: &str = "locked";
/// The state of the row that closes an epoch.
pub(super) const RELEASED: &str = "released";
/// The number in `_bko_lock_<epoch>`.
pub(super) const EPOCH: &str = "toUInt64OrZero(substring(name, 11, 20))";
const LOCAL_LOCKS: &str = "system.tables WHERE database = currentDatabase() AND startsWith(name, '_bko_lock_')";
/// How long a winner has to write its first row.
const UNNAMED: Duration = Duration::from_secs(5);

const COLUMNS: &str = "epoch UInt64, sequence UInt64, `order` UInt64, name String, checksum String, state String,
  statement UInt32, `by` String, at DateTime DEFAULT now(), detail String";

pub(super) fn insert(row: &Entry, state: &str) -> String {
    let Entry { epoch, sequence, order, statement, .. } = row;
    let detail = serde_json::to_string(&row.detail).unwrap_or_default();
    let texts = [&row.name, &row.checksum, state, &row.by, &detail].map(literal).join(", ");
    format!(
        "INSERT INTO _bko_migrations (epoch, sequence, `order`, statement, name, checksum, state, `by`, detail)
         VALUES ({epoch}, {sequence}, {order}, {statement}, {texts})"
    )
}

fn time(seconds: &str) -> Option<Timestamp> {
    Timestamp::from_second(seconds.parse().ok()?).ok()
}

/// Folds rows, oldest first, into a snapshot that has the latest lock table.
fn fold(mut snapshot: Snapshot, rows: Vec<[String; 10]>) -> Option<Snapshot> {
    let mut ttl = UNNAMED;
    for [epoch, sequence, order, statement, name, checksum, state, by, detail, at] in rows {
        let (epoch, sequence, order) = (epoch.parse().ok()?, sequence.parse().ok()?, order.parse().ok()?);
        let (statement, at, detail) = (statement.parse().ok()?, time(&at)?, serde_json::from_str(&detail).ok()?);
        let row = Entry { epoch, sequence, order, name, checksum, statement, by, at, detail, ..Entry::default() };
        if epoch >= snapshot.lock.epoch {
            let mut since = snapshot.lock.since;
            if state == LOCKED {
                // Times are rounded down to seconds.
                (since, ttl) = (at, Duration::from_millis(row.detail.duration_ms.saturating_add(1000)));
            }
            let until = at.checked_add(ttl).ok().filter(|_| state != RELEASED);
            snapshot.lock = Lock { epoch, holder: row.by.clone(), since, until };
        }
        if state != LOCKED && state != RELEASED {
            snapshot.ledger.add(Entry { state: serde_json::from_value(state.into()).ok()?, ..row });
        }
    }
    Some(snapshot)
}

impl ClickHouse {
    fn ledger(&self) -> String {
        format!("{}._bko_migrations", name(&self.http.target.database))
    }

    pub(super) async fn has_ledger(&self) -> Result<bool, Problem> {
        Ok(self.http.run("EXISTS TABLE _bko_migrations", &[]).await?.trim() == "1")
    }

    pub(super) async fn snapshot(&mut self) -> Result<Snapshot, Problem> {
        let (epoch, since) = self.latest_lock().await?;
        self.prepared = self.has_ledger().await?;
        // A host that joined the cluster later must not take the ledger for empty.
        if !self.prepared && epoch > 0 && matches!(self.sharing, Sharing::Keeper(_)) {
            self.create_ledger().await?;
        }
        let mut rows = Vec::new();
        if self.prepared {
            self.sync_rows().await?;
            // The latest row of each order, and the latest that opens and that closes an epoch.
            let sql = "SELECT epoch, sequence, `order`, statement, name, checksum, state, `by`, detail, toUInt32(at)
                       FROM _bko_migrations ORDER BY epoch DESC, sequence DESC
                       LIMIT 1 BY `order`, state = 'locked', state = 'released'";
            rows = self.http.select(sql).await?;
            rows.reverse();
        }
        let now = time(self.http.run("SELECT toUInt32(now())", &[]).await?.trim()).ok_or_else(unreadable)?;
        let until = since.checked_add(UNNAMED).ok().filter(|_| epoch > 0);
        let lock = Lock { epoch, holder: "a new holder".into(), since, until };
        fold(Snapshot { lock, now, ..Snapshot::default() }, rows).ok_or_else(unreadable)
    }

    /// Waits until this replica has every row that any replica has taken.
    async fn sync_rows(&self) -> Result<(), Problem> {
        if self.sharing == Sharing::Single {
            return Ok(());
        }
        let (sql, begin) = (format!("SYSTEM SYNC REPLICA {}", self.ledger()), Instant::now());
        let synced = self.http.run(&sql, &[("receive_timeout", &(PATIENCE.as_secs() + 5).to_string())]).await;
        // Old servers report success when they give up.
        if begin.elapsed() >= PATIENCE {
            let message = "this replica is missing rows of the ledger; start the replica that has them";
            return Err(Problem::new("LedgerUnavailable", message));
        }
        synced.map(drop)
    }

    /// Waits until this replica has every table that any replica has created.
    pub(super) async fn sync_tables(&self) -> Result<(), Problem> {
        if self.sharing == Sharing::Replicated {
            self.http.run(&format!("SYSTEM SYNC DATABASE REPLICA {}", name(&self.http.target.database)), &[]).await?;
        }
        Ok(())
    }

    /// A majority of the replicas, or all that are up. Readers do not rely on it; it guards against a lost disk.
    pub(super) async fn quorum(&self) -> Result<String, Problem> {
        if matches!(self.sharing, Sharing::Single | Sharing::Shared) {
            return Ok("0".into());
        }
        let sql = "SELECT least(active_replicas, intDiv(total_replicas, 2) + 1) FROM system.replicas
                   WHERE database = currentDatabase() AND table = '_bko_migrations'";
        Ok(self.http.run(sql, &[]).await?.trim().to_owned())
    }

    pub(super) async fn create_ledger(&mut self) -> Result<(), Problem> {
        let engine = match &self.sharing {
            Sharing::Single => self.demand_one_host().await.map(|()| "MergeTree()".to_owned())?,
            Sharing::Shared => "MergeTree()".to_owned(),
            // Such a database refuses a path of ours.
            Sharing::Replicated => "ReplicatedMergeTree".to_owned(),
            Sharing::Keeper(path) => {
                let sharded =
                    !self.http.run("SELECT 1 FROM system.macros WHERE macro = 'shard'", &[]).await?.is_empty();
                let replica = if sharded { "{shard}-{replica}" } else { "{replica}" };
                format!("ReplicatedMergeTree({}, '{replica}')", literal(&format!("{path}/ledger")))
            }
        };
        let sql = "SELECT name FROM system.merge_tree_settings WHERE startsWith(name, 'fsync_')";
        let durable = self.http.run(sql, &[]).await?.contains("fsync_after_insert");
        let settings = if durable { "SETTINGS fsync_after_insert = 1, fsync_part_directory = 1" } else { "" };
        let head = format!("CREATE TABLE IF NOT EXISTS {}", self.ledger());
        let body = format!("({COLUMNS}) ENGINE = {engine} ORDER BY (epoch, sequence) {settings}");
        let with = [("distributed_ddl_task_timeout", "0")];
        self.http.run(&format!("{head} {body}"), &with).await?;
        if let (Sharing::Keeper(_), Some(cluster)) = (&self.sharing, &self.http.target.cluster) {
            self.http.run(&format!("{head} ON CLUSTER {} {body}", name(cluster)), &with).await?;
        }
        self.prepared = true;
        Ok(())
    }

    /// A table and a condition that list the locks by `name`.
    pub(super) fn locks(&self) -> String {
        match &self.sharing {
            Sharing::Keeper(path) => format!("system.zookeeper WHERE path = {}", literal(path)),
            _ => LOCAL_LOCKS.to_owned(),
        }
    }

    /// The highest epoch that has a table, and when that was created.
    pub(super) async fn latest_lock(&self) -> Result<(u64, Timestamp), Problem> {
        self.sync_tables().await?;
        let created = if matches!(self.sharing, Sharing::Keeper(_)) { "ctime" } else { "metadata_modification_time" };
        let sql = format!("SELECT {EPOCH} AS e, toUInt32({created}) FROM {} ORDER BY e DESC LIMIT 1", self.locks());
        let Some([epoch, since]) = rows(&self.maybe_in_keeper(&sql).await?)?.pop() else {
            return Ok(Default::default());
        };
        epoch.parse().ok().zip(time(&since)).ok_or_else(unreadable)
    }

    pub(super) async fn create_lock(&self, epoch: u64, seal: &str) -> Result<bool, Problem> {
        // There is no such table. A user who may create but not drop would leave one behind at each try.
        self.http.run("DROP TABLE IF EXISTS _bko_lock_0", &[("distributed_ddl_task_timeout", "0")]).await?;
        let table = format!("_bko_lock_{epoch}");
        let shape = match &self.sharing {
            // All ask for the same replica name, and Keeper gives it to one.
            Sharing::Keeper(path) => {
                let path = literal(&format!("{path}/{table}"));
                format!("(one UInt8) ENGINE = ReplicatedMergeTree({path}, 'holder') ORDER BY one")
            }
            Sharing::Single => format!("(one UInt8, {seal} UInt8) ENGINE = Null"),
            Sharing::Replicated | Sharing::Shared => "(one UInt8) ENGINE = Null".to_owned(),
        };
        let sql = format!("CREATE TABLE {table} {shape}");
        match self.http.post(&sql, &[("distributed_ddl_task_timeout", "0")], PATIENCE).await? {
            Ok(_) => Ok(true),
            // The table, or the replica, exists.
            Err(Exception { code: 57 | 253, .. }) => Ok(false),
            Err(_) if self.latest_lock().await?.0 >= epoch => Ok(false),
            Err(exception) => Err(self.http.explain(&exception)),
        }
    }

    pub(super) async fn drop_old_locks(&self) -> Result<(), Problem> {
        let sql = format!("SELECT name FROM {LOCAL_LOCKS} AND {EPOCH} BETWEEN 1 AND {}", self.epoch.saturating_sub(1));
        for [table] in self.http.select(&sql).await? {
            let sql = format!("DROP TABLE IF EXISTS {}", name(&table));
            self.http.run(&sql, &[("distributed_ddl_task_timeout", "0")]).await?;
        }
        Ok(())
    }

    /// Writes the first or the last row of our epoch. It stays outside the session, which it must not prolong.
    pub(super) async fn mark(&self, state: &str) -> Result<(), Problem> {
        let sequence = if state == LOCKED { 0 } else { u32::MAX.into() };
        let mut row = Entry { epoch: self.epoch, sequence, by: self.options.holder.clone(), ..Entry::default() };
        row.detail.duration_ms = self.options.lock_ttl.as_millis() as u64;
        let with =
            [("async_insert", "0"), ("insert_quorum", &self.quorum().await?), ("insert_quorum_timeout", "20000")];
        self.http.run(&insert(&row, state), &with).await.map(drop)
    }
}
