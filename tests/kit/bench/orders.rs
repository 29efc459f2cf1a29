//! The table that the benches of rehearsals and restores fill their databases with.

use crate::Node;
use anyhow::Result;

pub const TABLE: &str =
    "CREATE TABLE orders (id bigint PRIMARY KEY, email text NOT NULL, amount int NOT NULL, note text)";
const ROWS_IN_A_MEGABYTE: u64 = 6700;

/// The statement that fills the empty table to this size, with its index.
pub fn insert(megabytes: u64) -> String {
    let row = "n, 'user' || n || '@example.org', n % 1000, md5(n::text) || ' was ordered by telephone'";
    format!("INSERT INTO orders SELECT {row} FROM generate_series(1, {}) n", megabytes * ROWS_IN_A_MEGABYTE)
}

/// Runs a statement in the server of an app's database, and returns its rows.
pub async fn sql(node: &Node, app: &str, database: &str, statement: &str) -> Result<String> {
    let (namespace, pod) = (format!("app-{app}"), format!("{database}-postgres-0"));
    Ok(node.exec(&namespace, &pod, ["psql", "-XAtc", statement]).await?.trim().to_owned())
}

/// Fills the table of an app's database `db`, and returns the bytes of the database.
pub async fn fill(node: &Node, app: &str, megabytes: u64) -> Result<u64> {
    sql(node, app, "db", &insert(megabytes)).await?;
    // Otherwise autovacuum would do this during a measurement.
    sql(node, app, "db", "VACUUM ANALYZE orders").await?;
    Ok(sql(node, app, "db", "SELECT pg_database_size(current_database())").await?.parse()?)
}

/// Such as `107 MB` or `2.0 GB`.
pub fn size(bytes: u64) -> String {
    let megabytes = bytes as f64 / 1e6;
    if megabytes < 999.5 { format!("{megabytes:.0} MB") } else { format!("{:.1} GB", megabytes / 1e3) }
}
