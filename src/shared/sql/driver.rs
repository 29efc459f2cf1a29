//! One pass over a database: carries out the planner's steps until it says to rest or to wait.

use std::ops::ControlFlow;
use std::time::Duration;

use bko_sql_core::plan::{self, Hold, Step, View};
use bko_sql_core::{Entry, Ledger, Migration, Outcome, Problem, Query};
use tokio::time::Instant;

use crate::{Engine, FENCE, Options};

/// How often a statement is offered to a server that finds the look too old.
const OFFERS: usize = 5;

/// How a pass ended.
#[derive(Clone, Debug)]
pub struct Report {
    /// For each wanted migration, that it is applied or why it is not.
    pub standings: Vec<Result<(), Problem>>,
    /// The ledger, as far as the pass knows it.
    pub ledger: Ledger,
    /// When to make the next pass; `None` if only a change of the migrations or the ledger can help.
    pub retry_after: Option<Duration>,
}

/// Applies what can be applied now. With nothing to do, it takes no lock and writes nothing.
///
/// `written` sees each new row of the ledger. When it breaks, the pass ends after the current statement. Dropping
/// the future is safe, but may leave an outcome unknown. An error means that the ledger could not be read.
pub async fn migrate(
    engine: &mut dyn Engine,
    wanted: &[Migration],
    options: &Options,
    written: &mut (dyn FnMut(&Entry) -> ControlFlow<()> + Send),
) -> Result<Report, Problem> {
    let mut sorted: Vec<&Migration> = wanted.iter().collect();
    sorted.sort_by_key(|migration| migration.order);
    let view = View { snapshot: engine.read().await?, holder: options.holder.clone(), hold: Hold::None, outcome: None };
    let clock = Instant::now();
    let mut pass = Pass { engine, wanted: &sorted, options, written, view, clock, epoch: 0, rows: 0, stop: false };
    let ended = pass.run().await.unwrap_or_else(|problem| {
        let pause = match problem.reason {
            "TableBusy" => options.lock_timeout,
            "SessionEnded" => Duration::from_secs(300),
            "LockHeld" | "LockLost" | "Unreachable" | "StatementRunning" | "MutationRunning" | "MutationStuck" => {
                plan::POLL
            }
            _ => Duration::from_secs(30),
        };
        Some((problem, pause))
    });
    if pass.view.hold != Hold::None {
        // If this fails, the lock expires.
        let _ = pass.engine.release().await;
    }
    let ((cause, retry_after), ledger) = (ended.unzip(), pass.view.snapshot.ledger);
    Ok(Report { standings: plan::standings(wanted, &ledger, cause.as_ref()), ledger, retry_after })
}

struct Pass<'a> {
    engine: &'a mut dyn Engine,
    wanted: &'a [&'a Migration],
    options: &'a Options,
    written: &'a mut (dyn FnMut(&Entry) -> ControlFlow<()> + Send),
    view: View,
    /// When the server's clock showed the time of the snapshot.
    clock: Instant,
    epoch: u64,
    rows: u64,
    stop: bool,
}

impl Pass<'_> {
    /// Any error ends the pass and its epoch: a request that got no answer may still arrive.
    async fn run(&mut self) -> Result<Option<(Problem, Duration)>, Problem> {
        loop {
            let step = plan::next(self.wanted, &self.view);
            tracing::debug!(%step, "planned a step of a migration");
            self.view.outcome = None;
            match step {
                Step::Rest => return Ok(None),
                Step::Wait(problem, pause) => return Ok(Some((problem, pause))),
                _ if self.stop => {
                    return Ok(Some((Problem::new("Pending", "this migration runs next"), Duration::ZERO)));
                }
                Step::Acquire(epoch) => self.acquire(epoch).await?,
                Step::Fence => {
                    tokio::time::sleep(FENCE).await;
                    self.view.hold = Hold::Fenced;
                    self.read().await?;
                }
                Step::Inquire(row) => {
                    let outcome = self.engine.outcome(&row).await?;
                    self.view.outcome = Some(self.scrub(&row, outcome));
                }
                Step::Record(row) => self.record(row).await?,
                Step::Transact(migration, queries, row) => self.transact(queries, row, migration.timeout).await?,
                Step::Send(migration, query, row) => self.send_each(migration, query, row).await?,
            }
        }
    }

    async fn read(&mut self) -> Result<(), Problem> {
        self.view.snapshot = self.engine.read().await?;
        self.clock = Instant::now();
        Ok(())
    }

    async fn acquire(&mut self, epoch: u64) -> Result<(), Problem> {
        let won = self.engine.acquire(epoch, self.options).await?;
        if won {
            (self.epoch, self.view.hold) = (epoch, Hold::Taken);
        }
        // The earlier holder may have written until now.
        self.read().await?;
        if won { Ok(()) } else { Err(plan::held(&self.view.snapshot.lock)) }
    }

    async fn transact(&mut self, queries: &[Query], row: Entry, timeout: Duration) -> Result<(), Problem> {
        let (mut done, begin) = (self.stamp(plan::settled(&row, &Outcome::Done)), Instant::now());
        let outcome = self.engine.transact(queries, &done, timeout).await?;
        if outcome != Outcome::Done {
            return self.record(self.settled(row, outcome, begin)).await;
        }
        add_time(&mut done, begin);
        self.remember(done);
        Ok(())
    }

    /// Sends a statement and its [sequels](plan::sequel). One row lies between two of them.
    async fn send_each(&mut self, migration: &Migration, query: &Query, row: Entry) -> Result<(), Problem> {
        let started = self.start(row).await?;
        let mut settled = self.send(query, started, migration.timeout).await?;
        while let Some((query, row)) = plan::sequel(migration, &settled).filter(|_| !self.stop) {
            let started = self.start(row).await?;
            // This row was the first chance to stop since the statement before it.
            settled = match self.stop {
                true => plan::settled(&started, &Outcome::Refused),
                false => self.send(query, started, migration.timeout).await?,
            };
        }
        self.record(settled).await
    }

    /// The row comes before the look. So whoever takes over either reads the row, or makes the look fail.
    async fn start(&mut self, mut row: Entry) -> Result<Entry, Problem> {
        row.detail.server.clone_from(&self.engine.facts().server);
        self.record(row.clone()).await?;
        Ok(Entry { at: self.view.snapshot.now, ..row })
    }

    /// Returns the row that tells the outcome, which is not written yet.
    async fn send(&mut self, query: &Query, row: Entry, timeout: Duration) -> Result<Entry, Problem> {
        let begin = Instant::now();
        let mut problem = Problem::new(
            "Unreachable",
            "the server does not keep the session; enable sticky sessions on the load balancer",
        );
        for _ in 0..OFFERS {
            if let Err(error) = self.engine.look().await {
                problem = error;
                break;
            }
            let outcome = self.engine.send(query, &row, timeout).await?;
            if outcome != Outcome::Refused {
                return Ok(self.settled(row, outcome, begin));
            }
        }
        // Only we know that the statement never began.
        if problem.reason != "LockLost" {
            self.record(self.settled(row, Outcome::Refused, begin)).await?;
        }
        Err(problem)
    }

    fn settled(&self, mut row: Entry, outcome: Outcome, begin: Instant) -> Entry {
        add_time(&mut row, begin);
        plan::settled(&row, &self.scrub(&row, outcome))
    }

    async fn record(&mut self, row: Entry) -> Result<(), Problem> {
        let row = self.stamp(row);
        self.engine.append(&row).await?;
        self.remember(row);
        Ok(())
    }

    fn stamp(&self, mut row: Entry) -> Entry {
        row.detail.version = env!("CARGO_PKG_VERSION").to_owned();
        Entry { epoch: self.epoch, sequence: self.rows + 1, by: self.options.holder.clone(), ..row }
    }

    fn remember(&mut self, mut row: Entry) {
        let (snapshot, passed) = (&mut self.view.snapshot, self.clock.elapsed());
        row.at = snapshot.now.checked_add(passed).unwrap_or(snapshot.now);
        (snapshot.now, self.clock, self.rows) = (row.at, self.clock + passed, row.sequence);
        // A row of a later epoch hides ours, and the planner would ask for it again and again.
        self.stop |= snapshot.ledger.get(row.order).is_some_and(|known| known.epoch > row.epoch);
        self.stop |= (self.written)(&row).is_break();
        snapshot.ledger.add(row);
    }

    /// An error may quote what another migration stored, so the values of those go too.
    fn scrub(&self, row: &Entry, mut outcome: Outcome) -> Outcome {
        if let Outcome::Failed(text) | Outcome::Doubtful(text) | Outcome::Untraced(text) = &mut outcome {
            let (lower, higher): (Vec<&Migration>, Vec<_>) =
                self.wanted.iter().rev().partition(|it| it.order <= row.order);
            for bound in lower.into_iter().chain(higher).flat_map(|it| &it.bound) {
                *text = bound.scrub(text);
            }
        }
        outcome
    }
}

fn add_time(row: &mut Entry, begin: Instant) {
    row.detail.duration_ms = row.detail.duration_ms.saturating_add(begin.elapsed().as_millis() as u64);
}
