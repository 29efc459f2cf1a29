//! Statements with bound parameters and a time limit. Nothing outlasts a transaction, so a pooler may be in between.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use bko_api_core::problem::Problem;
use deadpool_postgres::{Object, Pool};
use serde::de::DeserializeOwned;
use tokio::runtime::Handle;
use tokio::sync::Notify;
use tokio::time::timeout;
use tokio_postgres::types::{ToSql, Type};
use tokio_postgres::{Error, Row};

use crate::{Outcome, PATIENCE, schema, unavailable};

/// A value that tells the server its type. So a statement needs no preparing, and casts what is not text.
pub(crate) trait Parameter: ToSql + Sync {
    fn kind(&self) -> Type;
}

macro_rules! parameters {
    ($($kind:ident: $($rust:ty),+;)+) => {$($(
        impl Parameter for $rust {
            fn kind(&self) -> Type {
                Type::$kind
            }
        }
    )+)+};
}

parameters! {
    TEXT: &str, String, Option<&str>, Option<String>;
    TEXT_ARRAY: Vec<String>, Option<Vec<String>>;
    INT8: i64;
    BOOL: bool, Option<bool>;
}

/// Dropping it rolls it back.
pub(crate) struct Transaction {
    /// Until it is committed.
    connection: Option<Object>,
    /// Its connection may hang, or lead to a server that has become a standby.
    has_failed: AtomicBool,
    trouble: Arc<Notify>,
}

impl Transaction {
    pub(crate) async fn begin(pool: &Pool, trouble: Arc<Notify>) -> Outcome<Self> {
        let mut db = Self { connection: None, has_failed: AtomicBool::new(false), trouble };
        let connection = timeout(PATIENCE, pool.get()).await.map_err(|_| db.late())?;
        db.connection = Some(connection.map_err(|_| db.failure("cannot be reached"))?);
        // The server too gives up, so a console that is frozen or cut off holds no lock for long.
        let (schema, limit) = (schema::NAME, PATIENCE.as_millis());
        let begin = format!(
            "BEGIN ISOLATION LEVEL READ COMMITTED; SET LOCAL search_path = {schema}; SET LOCAL timezone = 'UTC';
             SET LOCAL statement_timeout = {limit}; SET LOCAL idle_in_transaction_session_timeout = {limit}"
        );
        db.answer(db.connection()?.batch_execute(&begin)).await?;
        Ok(db)
    }

    /// Commits, and passes its result on.
    pub(crate) async fn commit<T>(mut self, result: T) -> Outcome<T> {
        self.answer(self.connection()?.batch_execute("COMMIT")).await?;
        self.connection = None;
        Ok(result)
    }

    /// Runs a statement, and tells whether it has returned a row.
    pub(crate) async fn run(&self, sql: &str, parameters: &[&dyn Parameter]) -> Outcome<bool> {
        Ok(!self.query(sql, parameters).await?.is_empty())
    }

    /// The rows of a statement, whose columns are named as the fields of `T` are in JSON.
    pub(crate) async fn all<T: DeserializeOwned>(&self, sql: &str, parameters: &[&dyn Parameter]) -> Outcome<Vec<T>> {
        let rows =
            self.query(&format!("WITH result AS ({sql}) SELECT to_json(result)::text FROM result"), parameters).await?;
        let read = |row: &Row| serde_json::from_str(row.try_get(0).ok()?).ok();
        rows.iter()
            .map(read)
            .collect::<Option<_>>()
            .ok_or_else(|| self.failure("returned a row that the console cannot read"))
    }

    pub(crate) async fn first<T: DeserializeOwned>(
        &self,
        sql: &str,
        parameters: &[&dyn Parameter],
    ) -> Outcome<Option<T>> {
        Ok(self.all(sql, parameters).await?.into_iter().next())
    }

    /// The row of a statement that always has one.
    pub(crate) async fn one<T: DeserializeOwned>(&self, sql: &str, parameters: &[&dyn Parameter]) -> Outcome<T> {
        self.first(sql, parameters).await?.ok_or_else(|| self.failure("is missing a required row"))
    }

    async fn query(&self, sql: &str, parameters: &[&dyn Parameter]) -> Outcome<Vec<Row>> {
        let typed: Vec<_> = parameters.iter().map(|value| (*value as &(dyn ToSql + Sync), value.kind())).collect();
        self.answer(self.connection()?.query_typed(sql, &typed)).await
    }

    fn connection(&self) -> Outcome<&Object> {
        self.connection.as_ref().ok_or_else(|| self.failure("cannot be reached"))
    }

    async fn answer<T>(&self, request: impl Future<Output = Result<T, Error>>) -> Outcome<T> {
        timeout(PATIENCE, request).await.map_err(|_| self.late())?.map_err(|error| match error.as_db_error() {
            None => self.failure("has closed the connection"),
            Some(error) if error.code().code() == "57014" => self.late(),
            Some(error) => {
                // The detail is left out: it quotes rows.
                let (code, said) = (error.code().code(), error.message());
                tracing::warn!(code, said, "the control-plane database rejected a statement");
                self.failure(&format!("rejected a statement (SQLSTATE {code})")).hint("see the console's log")
            }
        })
    }

    fn late(&self) -> Problem {
        self.failure(&format!("has not answered within {} s", PATIENCE.as_secs()))
    }

    fn failure(&self, what: &str) -> Problem {
        self.has_failed.store(true, Ordering::Relaxed);
        self.trouble.notify_one();
        unavailable(what)
    }
}

impl Drop for Transaction {
    fn drop(&mut self) {
        let Some(connection) = self.connection.take() else { return };
        match Handle::try_current() {
            Ok(runtime) if !*self.has_failed.get_mut() => drop(runtime.spawn(roll_back(connection))),
            _ => drop(Object::take(connection)),
        }
    }
}

/// A connection returns to the pool only outside a transaction.
async fn roll_back(connection: Object) {
    if !matches!(timeout(PATIENCE, connection.batch_execute("ROLLBACK")).await, Ok(Ok(()))) {
        drop(Object::take(connection));
    }
}
