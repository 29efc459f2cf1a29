//! Applies ordered migrations to PostgreSQL and ClickHouse. IO: the database, and nothing else.
//!
//! [`connect`] gives an [`Engine`], and [`migrate`] carries out on it what `bko_sql_core` plans.
//! `docs/develop/adr/0020-migrations.md` tells why no statement runs twice.

#![expect(clippy::disallowed_methods, reason = "measures how long statements take")]

mod clickhouse;
mod driver;
mod engine;
mod postgres;
mod target;
pub mod tls;
mod traces;

pub use driver::{Report, migrate};
pub(crate) use engine::FENCE;
pub use engine::{Engine, Facts, Host, Options, SESSION, lock_lost};
pub use target::{Scope, Target, connect};
pub use traces::traces;
