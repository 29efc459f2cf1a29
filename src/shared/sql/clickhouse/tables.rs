//! Reads tables that are not ours.

use std::collections::BTreeMap;

use bko_sql_core::Problem;
use bko_sql_core::history::Table;
use serde_json::Value;

use super::ClickHouse;
use super::http::Exception;
use crate::engine::unreadable;
use crate::target::PATIENCE;

/// Where a tool's table may be. It is in `default` if the tool's address names no database.
const DATABASES: &str = "(database = currentDatabase() OR database IN ('default', 'atlas_schema_revisions'))";
/// The engines that store rows. Reading a queue would consume its messages.
const STORING: &str = "MergeTree$|^(Log|TinyLog|StripeLog|Memory|Distributed|KeeperMap|EmbeddedRocksDB)$";

impl ClickHouse {
    /// The server shows only the tables on which the user has some right.
    pub(super) async fn list_tables(&self) -> Result<Vec<Table>, Problem> {
        let sql = format!("SELECT database, name FROM system.tables WHERE {DATABASES} AND match(engine, '{STORING}')");
        let names = self.http.select::<2>(&sql).await?;
        let mut columns: BTreeMap<_, Vec<String>> = names.into_iter().map(|name| (name, Vec::new())).collect();
        let sql = format!("SELECT database, table, name FROM system.columns WHERE {DATABASES}");
        for [database, table, column] in self.http.select::<3>(&sql).await? {
            if let Some(own) = columns.get_mut(&[database, table]) {
                own.push(column);
            }
        }
        let mut tables = Vec::new();
        for ([schema, name], columns) in columns {
            tables.push(Table { is_visible: schema == self.http.target.database, schema, name, columns });
        }
        tables.sort_by_key(|table| !table.is_visible);
        Ok(tables)
    }

    /// The rows of a table whose name is quoted, if it exists.
    pub(super) async fn read_rows(&self, name: &str, limit: Option<usize>) -> Result<Option<Vec<Value>>, Problem> {
        let limit = limit.map(|limit| format!(" LIMIT {limit}")).unwrap_or_default();
        match self.http.post(&format!("SELECT * FROM {name}{limit} FORMAT JSONEachRow"), &[], PATIENCE).await? {
            // There is no such table, or no such database.
            Err(Exception { code: 60 | 81, .. }) => Ok(None),
            Err(exception) => Err(self.http.explain(&exception)),
            Ok(text) => {
                text.lines().map(serde_json::from_str).collect::<Result<_, _>>().map(Some).map_err(|_| unreadable())
            }
        }
    }
}
