//! The rows that a pass writes when nothing goes wrong.

use std::ops::ControlFlow;
use std::sync::{Arc, Mutex};

use bko_simulation::sql::model::{Connection, Database};
use bko_sql::{Options, migrate};
use bko_sql_core::State::{self, Applied, Failed, Partial, Started};
use bko_sql_core::{Dialect, Entry, Migration, Script};

pub(super) const TESTS: &[(&str, fn())] = tests![
    one_row_lies_between_two_statements,
    a_failure_has_its_row_and_no_sequel,
    a_success_is_written_before_a_transaction_begins,
    no_statement_follows_the_one_during_which_a_stop_was_asked_for,
];

const THREE: &str = "INSERT INTO a; INSERT INTO b; INSERT INTO c";

/// State and count of done statements in each row of a pass, which is asked to stop from this row on.
async fn pass(database: &Arc<Mutex<Database>>, text: &str, stop_at: usize) -> Vec<(State, usize)> {
    let dialect = if database.lock().unwrap().postgres { Dialect::Postgres } else { Dialect::ClickHouse };
    let (wanted, mut rows) = ([Migration::new(1, "m", Script::parse(dialect, text), &[].into())], Vec::new());
    let mut written = |row: &Entry| {
        rows.push((row.state, row.statement));
        if rows.len() < stop_at { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
    };
    migrate(&mut Connection::new(database), &wanted, &Options::new("east"), &mut written).await.unwrap();
    assert_eq!(database.lock().unwrap().violations, [""; 0]);
    rows
}

#[tokio::main(flavor = "current_thread", start_paused = true)]
async fn one_row_lies_between_two_statements() {
    assert_eq!(pass(&Arc::default(), THREE, 99).await, [(Started, 0), (Started, 1), (Started, 2), (Applied, 3)]);
}

#[tokio::main(flavor = "current_thread", start_paused = true)]
async fn a_failure_has_its_row_and_no_sequel() {
    let text = "INSERT INTO a; INSERT INTO wrong; INSERT INTO c";
    assert_eq!(pass(&Arc::default(), text, 99).await, [(Started, 0), (Started, 1), (Failed, 1)]);
}

#[tokio::main(flavor = "current_thread", start_paused = true)]
async fn a_success_is_written_before_a_transaction_begins() {
    let database = Arc::new(Mutex::new(Database::default()));
    database.lock().unwrap().postgres = true;
    let text = "VACUUM a; VACUUM b; INSERT INTO c";
    assert_eq!(pass(&database, text, 99).await, [(Started, 0), (Started, 1), (Partial, 2), (Applied, 3)]);
}

#[tokio::main(flavor = "current_thread", start_paused = true)]
async fn no_statement_follows_the_one_during_which_a_stop_was_asked_for() {
    for (stop_at, rows) in [(1, vec![(Started, 0), (Partial, 1)]), (2, vec![(Started, 0), (Started, 1), (Partial, 1)])]
    {
        let database = Arc::<Mutex<Database>>::default();
        assert_eq!(pass(&database, THREE, stop_at).await, rows);
        assert!(!database.lock().unwrap().effects.contains("INSERT INTO b"));
        assert_eq!(pass(&database, THREE, 99).await, [(Started, 1), (Started, 2), (Applied, 3)]);
    }
}
