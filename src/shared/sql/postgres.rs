//! The engine for PostgreSQL. Every write locks the epoch's row in its own transaction, so a stale holder commits
//! nothing.

mod home;
mod session;
mod tables;
mod wire;

use std::time::{Duration, Instant};

use async_trait::async_trait;
use bko_sql_core::history::Table;
use bko_sql_core::{Effect, Entry, NO_TRANSACTION, Outcome, Problem, Query, Snapshot, fingerprint};

use self::home::Home;
use self::session::TIDY;
use self::wire::{Rejection, Wire, denied};
use crate::engine::{running, unreadable};
use crate::target::{PATIENCE, unreachable};
use crate::{Engine, Facts, Options, Scope, Target, lock_lost};

/// A copy of a database has the identifiers of the original, but not its start time.
const FACTS: &str = "SELECT unnest(ARRAY[extract(epoch FROM pg_postmaster_start_time()) || current_database(),
  current_setting('server_version'), session_user::text, current_setting('transaction_read_only'),
  current_setting('standard_conforming_strings'), coalesce(current_setting('transaction_timeout', true), '0')])";

pub(crate) struct Postgres {
    wire: Wire,
    facts: Facts,
    home: Home,
    /// The role or the database has a `transaction_timeout`, which would end the session.
    is_timed: bool,
    options: Options,
    /// The latest reading found ledger and lock.
    prepared: bool,
    epoch: u64,
    /// Of our latest row. A standby that took over without that row refuses the next.
    sequence: u64,
}

impl Postgres {
    /// Connects to the first address that takes writes.
    pub(crate) async fn connect(target: &Target, scope: &Scope) -> Result<Self, Problem> {
        let mut problem = unreachable();
        for (host, port) in &target.addresses {
            match tokio::time::timeout(PATIENCE, Self::open(target, scope, host, *port)).await {
                Ok(Ok(engine)) => return Ok(engine),
                Ok(Err(found)) if problem.reason == "Unreachable" => problem = found,
                _ => {}
            }
        }
        Err(problem)
    }

    async fn open(target: &Target, scope: &Scope, host: &str, port: u16) -> Result<Self, Problem> {
        let mut wire = Wire::open(target, host, port).await?;
        let facts = <[String; 6]>::try_from(wire.ask(FACTS).await?.map_err(unusable)?);
        let [id, version, role, read_only, conforming, limit] = facts.map_err(|_| unreadable())?;
        if read_only == "on" {
            return Err(Problem::new(
                "Standby",
                format!("{host}:{port} is a standby or read-only; waiting for a primary"),
            ));
        }
        if conforming != "on" {
            let message = "literals cannot be escaped; run: ALTER ROLE <user> SET standard_conforming_strings = on";
            return Err(Problem::new("ServerUnsupported", message));
        }
        let home = Home::find(&mut wire, scope).await?;
        let facts = Facts { id: fingerprint(&(id + &home.ledger())), version, server: fingerprint(&role) };
        Ok(Self {
            wire,
            facts,
            home,
            is_timed: limit != "0",
            options: Options::new(""),
            prepared: false,
            epoch: 0,
            sequence: 0,
        })
    }

    async fn ask(&mut self, sql: &str) -> Result<Vec<String>, Problem> {
        let answer = self.wire.ask(sql).await?;
        if answer.is_err() {
            self.roll_back().await?;
        }
        answer.map_err(|rejection| self.own(rejection))
    }

    /// The problem when a statement on ledger or lock is rejected.
    fn own(&self, rejection: Rejection) -> Problem {
        match rejection.code.as_str() {
            "42501" => denied(&format!("SELECT, INSERT, UPDATE ON {}, {}", self.home.ledger(), self.home.lock())),
            _ => unusable(rejection),
        }
    }

    async fn roll_back(&mut self) -> Result<(), Problem> {
        self.wire.ask("ROLLBACK").await.map(drop)
    }

    fn until(&self) -> String {
        format!("until = clock_timestamp() + interval '{} ms'", milliseconds(self.options.lock_ttl))
    }

    fn ours(&self) -> String {
        format!("epoch = {} AND holder = {}", self.epoch, literal(&self.options.holder))
    }

    /// Begins a transaction that holds the lock's row. If we freeze in it, the server ends the session.
    async fn begin(&mut self, sequence: u64, timeout: Duration, isolation: Option<&str>) -> Result<(), Problem> {
        let [idle, wait, statement] = [self.options.lock_ttl, self.options.lock_timeout, timeout].map(milliseconds);
        let (lock, until, ours, last) = (self.home.lock(), self.until(), self.ours(), self.sequence);
        let level = isolation.map(|level| format!(" ISOLATION LEVEL {level}")).unwrap_or_default();
        let sql = format!(
            "BEGIN{level}; SET LOCAL idle_in_transaction_session_timeout = {idle}; {}
             UPDATE {lock} SET sequence = {sequence}, {until} WHERE {ours} AND sequence = {last} RETURNING 1;
             SET LOCAL lock_timeout = {wait}; SET LOCAL statement_timeout = {statement}",
            self.own_settings("LOCAL")
        );
        if self.ask(&sql).await?.is_empty() {
            self.roll_back().await?;
            return Err(lock_lost());
        }
        Ok(())
    }

    /// Runs `last`, adds the row and commits. Deferred constraints are checked only now.
    async fn commit(
        &mut self,
        last: &str,
        row: &Entry,
        took: Duration,
        limit: Duration,
    ) -> Result<Result<(), Rejection>, Problem> {
        let Entry { epoch, sequence, order, name, checksum, state, statement, by, mut detail, .. } = row.clone();
        detail.duration_ms = detail.duration_ms.saturating_add(took.as_millis() as u64);
        let (state, detail) = (format!("{state:?}").to_lowercase(), serde_json::to_string(&detail).unwrap_or_default());
        let [name, checksum, by, detail] = [name, checksum, by, detail].map(|text| literal(&text));
        let slow = took > self.options.lock_ttl / 10;
        let prolong = if slow { format!("UPDATE {} SET {};", self.home.lock(), self.until()) } else { String::new() };
        let sql = format!(
            "{last} SET LOCAL role TO DEFAULT; SET LOCAL synchronous_commit = on; {prolong}
             INSERT INTO {} VALUES ({epoch}, {sequence}, {order}, {name}, {checksum}, '{state}',
               {statement}, {by}, clock_timestamp(), {detail}); COMMIT",
            self.home.ledger()
        );
        let answer = self.wire.run(&[&sql], limit).await?;
        match answer {
            Ok(()) => self.sequence = sequence,
            Err(_) => self.roll_back().await?,
        }
        Ok(answer)
    }

    /// `IF NOT EXISTS` takes an invalid index for a finished one. So no outcome counts while there is one.
    async fn check_index(&mut self, row: &Entry, outcome: Outcome) -> Result<Outcome, Problem> {
        let subject = row.detail.subject.as_ref();
        if row.detail.effect != Effect::Index || (outcome == Outcome::Done && subject.is_none()) {
            return Ok(outcome);
        }
        let sql = "SELECT unnest(ARRAY[relname::text, oid::regclass::text]) FROM pg_index JOIN pg_class
                   ON oid = indexrelid WHERE NOT indisvalid AND relkind = 'i'";
        let found = self.ask(sql).await?;
        let ours = found.as_chunks().0.iter().filter(|[name, _]| subject.is_none_or(|it| *it == fingerprint(name)));
        let advice = |[_, name]: &[String; 2]| format!("index {name} is invalid: run DROP INDEX CONCURRENTLY {name}");
        let mut notes: Vec<String> = ours.take(5).map(advice).collect();
        if notes.is_empty() {
            return Ok(outcome);
        }
        if let Outcome::Failed(note) | Outcome::Untraced(note) = outcome {
            notes.insert(0, note);
        }
        Ok(Outcome::Doubtful(notes.join("; ")))
    }
}

#[async_trait]
impl Engine for Postgres {
    fn facts(&self) -> &Facts {
        &self.facts
    }

    async fn read(&mut self) -> Result<Snapshot, Problem> {
        let (ledger, lock, schema) = (self.home.ledger(), self.home.lock(), literal(&self.home.schema));
        let tables = format!(
            "SELECT to_json(now()); SELECT tablename FROM pg_tables
             WHERE schemaname = {schema} AND tablename IN ('_bko_migrations', '_bko_lock')"
        );
        let found = self.ask(&tables).await?;
        let now = found.first().and_then(|now| serde_json::from_str(now).ok()).ok_or_else(unreadable)?;
        let (mut snapshot, has) = (Snapshot { now, ..Snapshot::default() }, |name| found.iter().any(|it| it == name));
        if has("_bko_migrations") {
            let latest = format!(
                r#"SELECT DISTINCT ON ("order") to_json(m) FROM {ledger} m ORDER BY "order", epoch DESC, sequence DESC"#
            );
            for row in self.ask(&latest).await? {
                snapshot.ledger.add(serde_json::from_str(&row).map_err(|_| unreadable())?);
            }
        }
        snapshot.lock.epoch = snapshot.ledger.entries().map(|entry| entry.epoch).max().unwrap_or(0);
        self.prepared = false;
        if has("_bko_lock")
            && let Some(lock) = self.ask(&format!("SELECT to_json(l) FROM {lock} l")).await?.first()
        {
            let written = snapshot.lock.epoch;
            snapshot.lock = serde_json::from_str(lock).map_err(|_| unreadable())?;
            // The ledger may have been restored without the lock.
            snapshot.lock.epoch = snapshot.lock.epoch.max(written);
            self.prepared = has("_bko_migrations");
        }
        Ok(snapshot)
    }

    async fn acquire(&mut self, epoch: u64, options: &Options) -> Result<bool, Problem> {
        if !self.prepared {
            self.home.create(&mut self.wire).await?;
        }
        self.options = options.clone();
        let (lock, holder, until) = (self.home.lock(), literal(&options.holder), self.until());
        let sql = format!(
            "UPDATE {lock} SET epoch = {epoch}, sequence = 0, holder = {holder}, since = now(), {until}
             WHERE one IN (SELECT one FROM {lock} WHERE epoch < {epoch} FOR UPDATE SKIP LOCKED) RETURNING 1"
        );
        let won = !self.ask(&sql).await?.is_empty();
        if won {
            (self.epoch, self.sequence) = (epoch, 0);
        }
        Ok(won)
    }

    async fn release(&mut self) -> Result<(), Problem> {
        self.ask(&format!("UPDATE {} SET until = NULL WHERE {}", self.home.lock(), self.ours())).await.map(drop)
    }

    async fn append(&mut self, row: &Entry) -> Result<(), Problem> {
        self.begin(row.sequence, PATIENCE, None).await?;
        self.commit("", row, Duration::ZERO, PATIENCE).await?.map_err(|rejection| self.own(rejection))
    }

    async fn transact(&mut self, queries: &[Query], row: &Entry, timeout: Duration) -> Result<Outcome, Problem> {
        let (begin, limit) = (Instant::now(), timeout.saturating_add(PATIENCE));
        self.begin(row.sequence, timeout, queries.iter().rev().find_map(|query| query.isolation)).await?;
        let settings = queries.first().map(Query::settings).unwrap_or_default();
        if let Some(failure) = self.replay("", settings, timeout).await? {
            return Ok(failure);
        }
        for (index, query) in queries.iter().enumerate() {
            let mut sql = self.tagged(query, row);
            if query.changes_session {
                sql += &self.guards(timeout);
            }
            let Err(Rejection { code, message }) = self.wire.run(&[&sql], limit).await? else { continue };
            self.roll_back().await?;
            let number = (row.statement + index + 1).saturating_sub(queries.len());
            if matches!(code.as_str(), "55P03" | "40P01" | "40001") {
                let message =
                    format!("statement {number} could not get a lock that another session holds; it will be retried");
                return Err(Problem::new("TableBusy", message));
            }
            let advice = match code.as_str() {
                "25001" | "2D000" | "55P04" => {
                    format!("; with the comment `{NO_TRANSACTION}`, each statement runs outside a transaction")
                }
                _ => String::new(),
            };
            // Each item of `statements` begins in a line 1 of its own.
            let line = if query.line > 1 { format!("line {}, ", query.line) } else { String::new() };
            return Ok(Outcome::Failed(format!("{line}statement {number}: {message}{advice}")));
        }
        // Deferred triggers still need the file's settings and tables.
        let is_changed = !settings.is_empty() || queries.iter().any(|query| query.changes_session);
        let last = if is_changed { format!("SET CONSTRAINTS ALL IMMEDIATE; {TIDY};") } else { String::new() };
        Ok(match self.commit(&last, row, begin.elapsed(), limit).await? {
            Ok(()) => Outcome::Done,
            Err(rejection) if rejection.code == "42501" && rejection.message.contains("_bko_") => {
                Err(self.own(rejection))?
            }
            Err(Rejection { message, .. }) => Outcome::Failed(format!("at the commit: {message}")),
        })
    }

    async fn look(&mut self) -> Result<(), Problem> {
        self.begin(self.sequence, PATIENCE, None).await
    }

    /// The look's transaction ends in the same write. Until then nobody takes over, unless the session is dead.
    async fn send(&mut self, query: &Query, row: &Entry, timeout: Duration) -> Result<Outcome, Problem> {
        let harmless = row.detail.repeatable || row.detail.effect != Effect::Any;
        let own = self.own_settings("SESSION");
        if let Some(failure) = self.replay(&own, query.settings(), timeout).await? {
            return Ok(failure);
        }
        // In one write, so that a pooler gives the session to nobody before it is tidy.
        let is_changed = !own.is_empty() || !query.settings().is_empty() || query.changes_session;
        let (sql, tidy) = (self.tagged(query, row), is_changed.then_some(TIDY));
        // Class 42 is raised before a statement does anything, but a procedure may have committed by then.
        let verb = query.text.split(|c: char| !c.is_ascii_alphabetic()).next().unwrap_or_default();
        let is_procedure = ["DO", "CALL"].iter().any(|word| verb.eq_ignore_ascii_case(word));
        let outcome = match self.wire.run_before(&["COMMIT", &sql], tidy, timeout).await? {
            Ok(()) => Outcome::Done,
            Err(Rejection { code, message }) if harmless || (code.starts_with("42") && !is_procedure) => {
                Outcome::Failed(message)
            }
            Err(Rejection { message, .. }) => {
                Outcome::Doubtful(format!("the statement may be partly applied: {message}"))
            }
        };
        self.check_index(row, outcome).await
    }

    async fn outcome(&mut self, row: &Entry) -> Result<Outcome, Problem> {
        let tag = literal(&format!("/* {} */", row.detail.query_id));
        let sql = format!(
            "SELECT pid FROM pg_stat_activity
             WHERE datname = current_database() AND state = 'active' AND strpos(query, {tag}) = 1"
        );
        if !self.ask(&sql).await?.is_empty() {
            return Ok(Outcome::Running(running()));
        }
        if row.detail.server != self.facts.server {
            return Ok(Outcome::Doubtful(
                "another role sent the statement, so pg_stat_activity may not show that it is running".into(),
            ));
        }
        self.check_index(
            row,
            Outcome::Untraced("no reply was recorded, and the statement is not in pg_stat_activity".into()),
        )
        .await
    }

    async fn rows(&mut self, table: &str) -> Result<Option<Vec<serde_json::Value>>, Problem> {
        let name = table.splitn(2, '.').map(home::identifier).collect::<Vec<_>>().join(".");
        self.read_rows(&name, None).await
    }

    async fn tables(&mut self) -> Result<Vec<Table>, Problem> {
        self.list_tables().await
    }

    async fn first_rows(&mut self, table: &Table, limit: usize) -> Result<Option<Vec<serde_json::Value>>, Problem> {
        let name = format!("{}.{}", home::identifier(&table.schema), home::identifier(&table.name));
        self.read_rows(&name, Some(limit)).await
    }
}

/// The problem when a statement of our own is rejected, and no right is lacking.
fn unusable(Rejection { code, message }: Rejection) -> Problem {
    match code.as_str() {
        "25006" => Problem::new("Standby", "the server has become read-only; waiting for a primary"),
        _ => Problem::new("LedgerUnavailable", format!("the ledger cannot be used: {message}")),
    }
}

fn literal(text: &str) -> String {
    format!("E'{}'", text.replace('\\', "\\\\").replace('\'', "''"))
}

/// Zero would switch a timeout off.
fn milliseconds(time: Duration) -> u128 {
    time.as_millis().clamp(1, i32::MAX as u128)
}
