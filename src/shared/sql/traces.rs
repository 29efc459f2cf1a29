//! Searches a database for the histories of other tools. IO: the database, which it only reads.

use bko_sql_core::Problem;
use bko_sql_core::history::Trace;

use crate::Engine;

/// A database with a schema for each tenant may have thousands.
const MOST_TRACES: usize = 10;

/// The first ten tables that show that another tool has migrated the database, or may have.
pub async fn traces(engine: &mut dyn Engine) -> Result<Vec<Trace>, Problem> {
    let mut traces = Vec::new();
    for table in engine.tables().await? {
        let Some(keeper) = table.keeper() else { continue };
        let rows = match engine.first_rows(&table, keeper.rows_needed()).await {
            Ok(Some(rows)) if keeper.has_applied(&rows) => Some(rows),
            Ok(_) => continue,
            // The tool may have run as another user, on the same tables.
            Err(problem) if problem.reason == "PermissionDenied" => None,
            Err(problem) => return Err(problem),
        };
        traces.push(Trace { table, keeper, rows });
        if traces.len() == MOST_TRACES {
            break;
        }
    }
    Ok(traces)
}
