//! A model of both databases behind the `Engine` trait. Requests are late or lost, replies are lost, statements
//! outlive their client, replicas lag, the clock jumps and the server restarts. It notes each broken promise.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use async_trait::async_trait;
use bko_sql::{Engine, Facts, Options, SESSION, lock_lost};
use bko_sql_core::{Entry, Ledger, Lock, Outcome, Problem, Query, Snapshot, State};
use jiff::Timestamp;
use tokio::time::{Instant, sleep};

#[derive(Default)]
pub struct Database {
    pub postgres: bool,
    pub query_log: bool,
    /// Decides faults; there are none without it.
    pub storm: Option<fastrand::Rng>,
    /// Seconds since 1970.
    pub clock: i64,
    pub ledger: Ledger,
    pub lock: Lock,
    /// The texts that have taken effect, and the query ids by which they did.
    pub effects: BTreeSet<String>,
    pub highest: u64,
    pub writes: usize,
    pub violations: Vec<String>,
    /// When the session of each epoch ends.
    sessions: BTreeMap<u64, Instant>,
    /// PostgreSQL's lock row is locked until then.
    row_locked: Option<Instant>,
    /// A read fails until the replica has caught up.
    lags: Option<Instant>,
    running: BTreeSet<String>,
    log: BTreeMap<String, Outcome>,
    restarts: u32,
}

fn ahead(time: Option<Instant>) -> bool {
    time.is_some_and(|time| time > Instant::now())
}

fn lost() -> Problem {
    Problem::new("Unreachable", "lost")
}

impl Database {
    pub fn restart(&mut self) {
        self.restarts += 1;
        (self.sessions, self.running, self.row_locked) = Default::default();
        self.log.retain(|id, _| id.starts_with("task"));
    }

    fn chance(&mut self, percent: u8) -> bool {
        self.storm.as_mut().is_some_and(|random| random.u8(..100) < percent)
    }

    /// Mostly none; sometimes as long as a freeze.
    fn delay(&mut self, percent: u8) -> Duration {
        let most = if self.chance(50) { 2000 } else { 30_000 };
        let long = self.storm.as_mut().map_or(0, |random| random.u64(..most));
        Duration::from_millis(if self.chance(percent) { long } else { 1 })
    }

    fn time(&self, later: Duration) -> Timestamp {
        Timestamp::from_second(self.clock).unwrap() + later
    }

    fn check(&mut self, kept: bool, promise: &str, row: &Entry) {
        self.violations.extend((!kept).then(|| format!("{promise}: {}", row.detail.query_id)));
    }

    fn look(&mut self, epoch: u64, ttl: Duration) -> Result<(), Problem> {
        let (ours, until) = (self.lock.epoch == epoch, Instant::now() + if self.postgres { ttl } else { SESSION });
        if ours || !self.postgres {
            self.sessions.insert(epoch, until);
            self.row_locked = self.postgres.then_some(until);
        }
        if ours { Ok(()) } else { Err(lock_lost()) }
    }

    fn append(&mut self, epoch: u64, row: Entry, ttl: Duration) -> Result<(), Problem> {
        if self.postgres && self.lock.epoch != epoch {
            return Err(lock_lost());
        } else if !self.postgres {
            if row.sequence == 1 || !ahead(self.sessions.get(&epoch).copied()) {
                self.look(epoch, ttl)?;
            }
            self.sessions.insert(epoch, Instant::now() + SESSION);
            self.lags = Some(Instant::now() + self.delay(3) - Duration::from_millis(1));
        }
        if self.lock.epoch == epoch && (self.postgres || self.lock.until.is_some()) {
            self.lock.until = Some(self.time(ttl));
        }
        self.check(!row.detail.note.contains("canary"), "a secret is in the ledger", &row);
        self.ledger.add(Entry { at: self.time(Duration::ZERO), ..row });
        self.writes += 1;
        Ok(())
    }

    fn begin(&mut self, text: &str, row: &Entry) {
        self.check(self.running.is_empty(), "two writers", row);
        self.check(text.contains("IF EXISTS") || !self.effects.contains(text), "a statement runs twice", row);
        self.check(row.order >= self.highest || text.contains("allowed"), "a lower order runs late", row);
    }

    fn take_effect(&mut self, text: &str, row: &Entry) {
        self.effects.extend([text.to_owned(), row.detail.query_id.clone()]);
        self.highest = self.highest.max(row.order);
    }

    fn fails(&mut self, text: &str) -> Option<Outcome> {
        (text.contains("wrong") || self.chance(2)).then(|| Outcome::Failed(format!("error in {text}")))
    }
}

/// A connection to the model.
pub struct Connection {
    database: Arc<Mutex<Database>>,
    facts: Facts,
    epoch: u64,
    ttl: Duration,
}

impl Connection {
    pub fn new(database: &Arc<Mutex<Database>>) -> Self {
        Self { database: database.clone(), facts: Facts::default(), epoch: 0, ttl: Duration::ZERO }
    }

    /// The server works on a request whether or not its client is still there.
    async fn request<T: Send + 'static>(
        &self,
        risk: u8,
        work: impl Future<Output = Result<T, Problem>> + Send + 'static,
    ) -> Result<T, Problem> {
        let (there, back, [dropped, abandoned, unanswered]) = {
            let mut it = self.database.lock().unwrap();
            (it.delay(risk * 6), it.delay(risk * 3), [(); 3].map(|()| it.chance(risk)))
        };
        if dropped {
            return Err(lost());
        }
        let task = tokio::spawn(async move {
            sleep(there).await;
            work.await
        });
        let answer = if abandoned { Err(lost()) } else { task.await.unwrap() };
        sleep(back).await;
        if unanswered { Err(lost()) } else { answer }
    }

    async fn ask<T: Send + 'static>(
        &self,
        work: impl FnOnce(&mut Database, u64, Duration) -> Result<T, Problem> + Send + 'static,
    ) -> Result<T, Problem> {
        let (database, epoch, ttl) = (self.database.clone(), self.epoch, self.ttl);
        self.request(1, async move { work(&mut database.lock().unwrap(), epoch, ttl) }).await
    }
}

async fn execute(database: Arc<Mutex<Database>>, epoch: u64, text: String, row: Entry) -> Result<Outcome, Problem> {
    let id = row.detail.query_id.clone();
    let (restarts, time, background) = {
        let mut it = database.lock().unwrap();
        if !ahead(it.sessions.get(&epoch).copied()) {
            return if it.postgres { Err(lost()) } else { Ok(Outcome::Refused) };
        }
        it.row_locked = None;
        it.begin(&text, &row);
        if let Some(failure) = it.fails(&text) {
            return Ok(failure);
        }
        it.running.insert(id.clone());
        (it.restarts, it.delay(40), !it.postgres && it.chance(10))
    };
    let finish = tokio::spawn(async move {
        sleep(time).await;
        let mut it = database.lock().unwrap();
        if it.restarts != restarts {
            return Err(lost());
        }
        it.running.remove(&id);
        it.take_effect(&text, &row);
        let outcome = if it.chance(5) { Outcome::Doubtful("an error at the end".into()) } else { Outcome::Done };
        it.log.insert(if background { format!("task {id}") } else { id }, outcome.clone());
        Ok(outcome)
    });
    if background { Ok(Outcome::Submitted("task".into())) } else { finish.await.unwrap() }
}

#[async_trait]
impl Engine for Connection {
    fn facts(&self) -> &Facts {
        &self.facts
    }

    async fn read(&mut self) -> Result<Snapshot, Problem> {
        self.ask(|it, _, _| match ahead(it.lags) {
            true => Err(lost()),
            false => Ok(Snapshot { ledger: it.ledger.clone(), lock: it.lock.clone(), now: it.time(Duration::ZERO) }),
        })
        .await
    }

    async fn acquire(&mut self, epoch: u64, options: &Options) -> Result<bool, Problem> {
        let (holder, ttl) = (options.holder.clone(), options.lock_ttl);
        let take = move |it: &mut Database, _, _| {
            let won = epoch > it.lock.epoch && !ahead(it.row_locked);
            if won {
                it.lock = Lock { epoch, holder, since: it.time(Duration::ZERO), until: Some(it.time(ttl)) };
                it.writes += 1;
            }
            Ok(won)
        };
        let freeze = self.database.lock().unwrap().delay(30);
        sleep(freeze).await;
        let won = self.ask(take).await?;
        if won {
            (self.epoch, self.ttl) = (epoch, ttl);
        }
        Ok(won)
    }

    async fn release(&mut self) -> Result<(), Problem> {
        self.ask(|it, epoch, _| Ok(it.lock.until.take_if(|_| it.lock.epoch == epoch))).await.map(drop)
    }

    async fn append(&mut self, row: &Entry) -> Result<(), Problem> {
        let row = row.clone();
        self.ask(|it, epoch, ttl| it.append(epoch, row, ttl)).await
    }

    async fn transact(&mut self, queries: &[Query], row: &Entry, _: Duration) -> Result<Outcome, Problem> {
        let (queries, row) = (queries.to_vec(), row.clone());
        self.ask(move |it, epoch, ttl| {
            if it.lock.epoch != epoch {
                return Err(lock_lost());
            }
            if let Some(failure) = queries.iter().find_map(|query| it.fails(&query.text)) {
                return Ok(failure);
            }
            for query in &queries {
                it.begin(&query.text, &row);
                it.take_effect(&query.text, &row);
            }
            it.append(epoch, row, ttl).map(|()| Outcome::Done)
        })
        .await
    }

    async fn look(&mut self) -> Result<(), Problem> {
        self.ask(Database::look).await
    }

    async fn send(&mut self, query: &Query, row: &Entry, _: Duration) -> Result<Outcome, Problem> {
        self.request(8, execute(self.database.clone(), self.epoch, query.text.clone(), row.clone())).await
    }

    /// It does not see the sessions of others, as when two clusters log in as different users.
    async fn outcome(&mut self, row: &Entry) -> Result<Outcome, Problem> {
        let (id, submitted) = (row.detail.query_id.clone(), row.state == State::Submitted);
        self.ask(move |it, _, _| {
            let logged =
                if submitted { it.log.get(&format!("task {id}")) } else { it.log.get(&id).filter(|_| it.query_log) };
            Ok(match logged {
                _ if it.running.contains(&id) => Outcome::Running(Problem::new("StatementRunning", "it runs")),
                Some(outcome) => outcome.clone(),
                None => Outcome::Untraced("no trace".into()),
            })
        })
        .await
    }
}
