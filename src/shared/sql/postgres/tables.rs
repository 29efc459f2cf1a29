//! Reads tables that are not ours.

use bko_sql_core::Problem;
use bko_sql_core::history::Table;
use serde_json::Value;

use super::wire::{Rejection, denied};
use super::{Postgres, literal, unusable};
use crate::engine::unreadable;

/// The catalogue shows every table, also one that the user may not read. Extensions keep histories of their own.
const TABLES: &str = "SELECT json_build_array(nspname, relname, pg_table_is_visible(c.oid),
    ARRAY(SELECT attname FROM pg_attribute WHERE attrelid = c.oid AND attnum > 0 AND NOT attisdropped))
  FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace
  WHERE relkind IN ('r', 'p') AND relpersistence <> 't' AND nspname NOT IN ('pg_catalog', 'information_schema')
    AND NOT EXISTS (SELECT FROM pg_inherits WHERE inhrelid = c.oid)
    AND NOT EXISTS (SELECT FROM pg_depend WHERE classid = 'pg_class'::regclass AND objid = c.oid AND deptype = 'e')
  ORDER BY pg_table_is_visible(c.oid) DESC NULLS LAST, nspname, relname";

impl Postgres {
    /// The tables of all schemas.
    pub(super) async fn list_tables(&mut self) -> Result<Vec<Table>, Problem> {
        let sql = format!("{} {TABLES}", self.own_settings("LOCAL"));
        let table = |row: &String| {
            let (schema, name, is_visible, columns): (_, _, Option<bool>, _) =
                serde_json::from_str(row).map_err(|_| unreadable())?;
            Ok(Table { schema, name, columns, is_visible: is_visible == Some(true) })
        };
        self.wire.ask(&sql).await?.map_err(unusable)?.iter().map(table).collect()
    }

    /// The rows of a table whose name is quoted, if it exists.
    pub(super) async fn read_rows(&mut self, name: &str, limit: Option<usize>) -> Result<Option<Vec<Value>>, Problem> {
        // Both requests are transactions of their own.
        let own = self.own_settings("LOCAL");
        let explain =
            |it: Rejection| if it.code == "42501" { denied(&format!("SELECT ON {name}")) } else { unusable(it) };
        if self.wire.ask(&format!("{own} SELECT to_regclass({})", literal(name))).await?.map_err(explain)?.is_empty() {
            return Ok(None);
        }
        let limit = limit.map_or("ALL".to_owned(), |limit| limit.to_string());
        // A policy would hide rows in silence. With this setting, it is an error.
        let sql =
            format!("{own} SET LOCAL row_security = off; SELECT to_json(bko_row) FROM {name} bko_row LIMIT {limit}");
        let rows = self.wire.ask(&sql).await?.map_err(explain)?;
        rows.iter().map(|row| serde_json::from_str(row).map_err(|_| unreadable())).collect::<Result<_, _>>().map(Some)
    }
}
