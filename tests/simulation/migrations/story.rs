//! One seed: two controllers in a storm, then calm until all is applied, then one mistake of a user.

use std::ops::ControlFlow;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use anyhow::{Result, bail, ensure};
use bko_simulation::sql::model::{Connection, Database};
use bko_sql::{Options, Report, migrate};
use bko_sql_core::{Decision, Dialect, Migration, Script, State, Verb};
use fastrand::Rng;
use tokio::time::{sleep, timeout};

struct World(Arc<Mutex<Database>>);

pub(crate) async fn tell(seed: u64) -> Result<()> {
    let (mut random, mut database) = (Rng::with_seed(seed), Database::default());
    (database.postgres, database.query_log, database.storm) = (seed % 3 == 1, seed % 3 == 2, Some(random.fork()));
    let world = World(Arc::new(Mutex::new(database)));
    let forms = ["INSERT INTO", "DROP INDEX CONCURRENTLY", "DROP INDEX CONCURRENTLY IF EXISTS"];
    let mut text = |order| (0..3).map(|n| format!("{} t{order}_{n};", forms[random.usize(..3)])).collect::<String>();
    let mut wanted: Vec<_> = [10, 30, 20].map(|order| world.migration(order, &text(order))).into();
    // Two of one name take the lock from each other at any moment.
    let west = if seed.is_multiple_of(4) { "east" } else { "west" };
    tokio::select! {
        biased;
        () = world.weather(random.fork()) => {}
        ended = world.controller("east", wanted.clone(), random.fork()) => ended?,
        ended = world.controller(west, wanted.clone(), random.fork()) => ended?,
    }
    world.database().storm = None;
    sleep(Duration::from_secs(100)).await;
    world.come_to_rest(&mut wanted).await?;
    match seed % 10 {
        kind @ 0..4 => world.rewrite_history(wanted, kind).await,
        kind @ 4..7 => world.fail_halfway(wanted, kind).await,
        kind => world.add_more(wanted, kind).await,
    }
}

fn decide(migration: &mut Migration, verb: Verb) {
    migration.decision = Some(Decision { verb, by: "ada".into(), reason: "checked".into() });
}

impl World {
    fn database(&self) -> MutexGuard<'_, Database> {
        self.0.lock().unwrap()
    }

    fn migration(&self, order: u64, text: &str) -> Migration {
        let dialect = if self.database().postgres { Dialect::Postgres } else { Dialect::ClickHouse };
        Migration::new(
            order,
            &format!("m{order}"),
            Script::parse(dialect, text),
            &[("A".into(), "canary".into())].into(),
        )
    }

    async fn weather(&self, mut random: Rng) {
        for _ in 0..60 {
            sleep(Duration::from_secs(3)).await;
            let mut database = self.database();
            database.clock += if random.u8(..10) == 0 { random.i64(-60..200) } else { 3 };
            if random.u8(..25) == 0 {
                database.restart();
            }
        }
    }

    async fn controller(&self, name: &str, mut wanted: Vec<Migration>, mut random: Rng) -> Result<()> {
        loop {
            // The end of its life is a SIGKILL.
            let report = timeout(Duration::from_millis(random.u64(..60_000)), self.pass(name, &wanted)).await;
            self.check(&wanted)?;
            if matches!(report, Ok(Ok(report)) if report.standings.iter().all(Result::is_ok)) {
                return Ok(());
            }
            self.resolve(&mut wanted);
            let most = if random.bool() { 50 } else { 4000 };
            sleep(Duration::from_millis(random.u64(1..most))).await;
        }
    }

    async fn pass(&self, holder: &str, wanted: &[Migration]) -> Result<Report> {
        let (options, mut rows) = (Options { lock_ttl: Duration::from_secs(6), ..Options::new(holder) }, 0);
        let mut written = |_: &_| {
            rows += 1;
            if rows < 50 { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
        };
        Ok(migrate(&mut Connection::new(&self.0), wanted, &options, &mut written).await?)
    }

    /// A person looks into the database and tells the truth. The decision is never removed.
    fn resolve(&self, wanted: &mut [Migration]) {
        let database = self.database();
        for migration in wanted {
            if let Some(entry) = database.ledger.get(migration.order).filter(|entry| entry.state == State::Unknown) {
                let query_id = entry.detail.query_id.clone();
                decide(migration, Verb::Resolve { applied: database.effects.contains(&query_id), query_id });
            }
        }
    }

    fn check(&self, wanted: &[Migration]) -> Result<()> {
        let database = self.database();
        ensure!(database.violations.is_empty(), "{:?}", database.violations);
        for migration in wanted {
            let Some(entry) = database.ledger.get(migration.order) else { continue };
            let done = if entry.state == State::Applied { usize::MAX } else { entry.statement };
            for query in migration.bound.as_ref().unwrap().queries.iter().take(done) {
                ensure!(database.effects.contains(&query.text), "the ledger claims {}", query.text);
            }
            let needless = entry.state == State::Unknown && entry.detail.repeatable && entry.detail.note == "no trace";
            ensure!(!needless, "a repeatable statement waits for a person");
        }
        Ok(())
    }

    async fn come_to_rest(&self, wanted: &mut [Migration]) -> Result<()> {
        for _ in 0..4 {
            self.database().clock += 1000;
            let report = self.pass("north", wanted).await?;
            self.check(wanted)?;
            if report.standings.iter().all(Result::is_ok) {
                return self.expect(wanted, "", 0).await;
            }
            self.resolve(wanted);
        }
        bail!("no rest: {:?}", self.pass("north", wanted).await?.standings)
    }

    /// A pass ends with these reasons and runs so many statements. A second one writes nothing.
    async fn expect(&self, wanted: &[Migration], reasons: &str, statements: usize) -> Result<()> {
        let ran = || self.database().effects.iter().filter(|it| !it.starts_with("bko-")).count();
        let (before, epoch) = (ran(), self.database().lock.epoch);
        let report = self.pass("north", wanted).await?;
        let found: Vec<_> = report.standings.iter().filter_map(|it| Some(it.as_ref().err()?.reason)).collect();
        ensure!(found.join(" ") == reasons && ran() - before == statements, "expected {reasons:?}, got {found:?}");
        let writes = self.database().writes;
        self.pass("north", wanted).await?;
        self.check(&[])?;
        let database = self.database();
        ensure!(database.writes == writes, "it writes at rest");
        ensure!(database.lock.epoch == epoch || database.lock.until.is_none(), "it keeps the lock");
        Ok(())
    }

    async fn rewrite_history(&self, mut wanted: Vec<Migration>, kind: u64) -> Result<()> {
        let edited = self.migration(10, "INSERT INTO edited");
        let (changed, reason) = match kind {
            0 => (edited, "ChecksumMismatch"),
            1 => (Migration { name: "other".into(), ..edited }, "OrderTaken"),
            2 => (Migration { name: "other".into(), ..wanted[0].clone() }, "Renamed"),
            _ => (Migration { order: 35, ..wanted[0].clone() }, "Renamed"),
        };
        let checksum = changed.script.clone()?.checksum;
        wanted[0] = changed;
        wanted.push(self.migration(40, "INSERT INTO next"));
        decide(&mut wanted[0], Verb::Accept { checksum: "of another text".into() });
        self.expect(&wanted, &format!("{reason} WaitingForLower"), 0).await?;
        decide(&mut wanted[0], Verb::Accept { checksum });
        self.expect(&wanted, "", 1).await
    }

    async fn fail_halfway(&self, mut wanted: Vec<Migration>, kind: u64) -> Result<()> {
        wanted
            .extend([self.migration(50, "INSERT INTO next"), self.migration(40, "VACUUM a; INSERT INTO wrong '${A}'")]);
        self.expect(&wanted, "WaitingForLower ExecutionFailed", 1).await?;
        if kind == 4 {
            self.expect(&wanted[..4], "WaitingForLower", 0).await?;
        } else if kind == 5 {
            wanted[4] = self.migration(40, "VACUUM b; INSERT INTO mended");
            self.expect(&wanted, "WaitingForLower ChecksumMismatch", 0).await?;
        } else {
            decide(&mut wanted[3], Verb::Baseline);
            self.expect(&wanted, "BaselineRefused BaselineRefused", 0).await?;
        }
        (wanted[3].decision, wanted[4]) = (None, self.migration(40, "VACUUM a; INSERT INTO mended"));
        self.expect(&wanted, "", 2).await
    }

    async fn add_more(&self, mut wanted: Vec<Migration>, kind: u64) -> Result<()> {
        let orders = [[15, 40], [40, 40], [40, 50]][kind as usize - 7];
        wanted.extend([self.migration(orders[0], "INSERT INTO allowed"), self.migration(orders[1], "INSERT INTO b")]);
        if kind == 7 {
            self.expect(&wanted, "OutOfOrder WaitingForLower", 0).await?;
            wanted[3].allow_out_of_order = true;
            self.expect(&wanted, "", 2).await
        } else if kind == 8 {
            self.expect(&wanted, "DuplicateOrder DuplicateOrder", 0).await?;
            self.database().lock.holder = "south".into();
            self.database().lock.until = Some(jiff::Timestamp::MAX);
            self.expect(&wanted[..4], "LockHeld", 0).await
        } else {
            decide(&mut wanted[4], Verb::Baseline);
            wanted.push(self.migration(60, "INSERT INTO c"));
            self.expect(&wanted, "", 1).await
        }
    }
}
