//! Holds the simulation's model to the real servers: two holders make the same random requests of both.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use anyhow::{Result, ensure};
use bko_sql::{Engine, Options, connect};
use bko_sql_core::{Entry, Outcome, Problem, Query};
use bko_testkit::repetitions;

use crate::migrations::model;
use crate::migrations::support::{Database, Kind};

const LIMIT: Duration = Duration::from_secs(120);

/// Makes a request, and returns what can be compared of the answer.
async fn request(engine: &mut dyn Engine, verb: &str, row: &Entry, table: &str) -> Result<String, Problem> {
    let query = Query::new(format!("INSERT INTO {table} SELECT '{}'", row.name));
    let outcome = match verb {
        "acquire" => return Ok(engine.acquire(row.epoch, &Options::new(&row.by)).await?.to_string()),
        "release" => engine.release().await.map(|()| Outcome::Done)?,
        "append" => engine.append(row).await.map(|()| Outcome::Done)?,
        "transact" => engine.transact(&[query], row, LIMIT).await?,
        "outcome" => engine.outcome(row).await?,
        "send" => loop {
            engine.look().await?;
            match engine.send(&query, row, LIMIT).await? {
                Outcome::Refused => {}
                outcome => break outcome,
            }
        },
        _ => {
            let read = engine.read().await?;
            let rows: Vec<_> =
                read.ledger.entries().map(|row| (row.order, row.epoch, row.sequence, &row.name)).collect();
            return Ok(format!("{rows:?} {:?}", (read.lock.epoch, read.lock.until.map(|_| read.lock.holder))));
        }
    };
    Ok(format!("{outcome:?}").chars().take_while(char::is_ascii_alphabetic).collect())
}

pub(crate) async fn the_model_answers_as_the_server_does(database: Database) -> Result<()> {
    let (mut state, postgres) = (model::Database::default(), database.clickhouse().is_none());
    (state.postgres, state.query_log) = (postgres, database.kind == Kind::Old);
    let (state, mut clients) = (Arc::new(Mutex::new(state)), Vec::new());
    for _ in 0..3 {
        clients.push((
            connect(&database.target, &bko_sql::Scope::default()).await?,
            model::Connection::new(&state),
            0,
            0,
        ));
    }
    let (mut random, mut latest, mut sent) = (fastrand::Rng::with_seed(7), 0, None);
    for step in 0..repetitions(600) {
        let verb = ["acquire", "release", "append", "transact", "send", "send", "read", "outcome"][random.usize(..8)];
        // The third only watches.
        let who = if verb == "outcome" { 2 } else { random.usize(..2) };
        let (real, model, epoch, rows) = &mut clients[who];
        let (order, name, by) = (random.u64(..4), step.to_string(), who.to_string());
        let mut row = Entry { epoch: *epoch, sequence: *rows + 1, order, name, by, ..Entry::default() };
        (row.detail.query_id, row.detail.server) = (format!("trace-{step}"), real.facts().server.clone());
        let verb = if *epoch == 0 && who < 2 { "acquire" } else { verb };
        match (verb, &sent) {
            ("acquire", _) => row.epoch = random.u64(latest.max(1)..=latest + 1),
            ("outcome", Some(sent)) => row.clone_from(sent),
            // Whether ClickHouse takes a stale holder's row depends on time.
            ("append", _) if !postgres && *epoch != latest && *rows > 0 => continue,
            ("transact", _) if !postgres => continue,
            _ => {}
        }
        let table = ["t", "t", "wrong"][random.usize(..3)];
        let answer = request(&mut **real, verb, &row, table).await;
        ensure!(
            answer == request(model, verb, &row, table).await,
            "step {step}: the server answers {verb} with {answer:?}"
        );
        match (verb, answer.as_deref()) {
            ("acquire", Ok("true")) => (*epoch, *rows, latest) = (row.epoch, 0, row.epoch),
            ("append" | "transact", Ok("Done")) => *rows += 1,
            ("send", Ok("Done")) => sent = Some(row),
            ("release", _) => *epoch = 0,
            _ => {}
        }
    }
    let effects = state.lock().unwrap().effects.iter().filter(|it| it.starts_with("INSERT")).count();
    ensure!(effects > 0 && database.count("t").await? == effects);
    Ok(())
}
