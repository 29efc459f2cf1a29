//! Lists the tables and columns of a database's copy, and counts their rows exactly.
//!
//! A rehearsal takes one such survey before the release command and one after it. In: a connection to the copy. Out: a
//! [`Survey`]. IO: SQL queries.

use std::collections::{BTreeMap, BTreeSet};

use tokio_postgres::{Client, Error, Row};

/// PostgreSQL's identifier of a relation, which survives renaming and rewriting.
pub(super) type Oid = u32;

/// The query for the names of all relations, columns and constraints.
const NAMES: &str = "
    SELECT relname::text FROM pg_class UNION SELECT attname::text FROM pg_attribute WHERE NOT attisdropped
    UNION SELECT conname::text FROM pg_constraint";

/// The size and the tables of a database at one moment.
#[derive(Default)]
pub(super) struct Survey {
    pub(super) bytes: i64,
    pub(super) tables: BTreeMap<Oid, Table>,
    /// The names of all tables, indexes, columns and constraints.
    pub(super) names: BTreeSet<String>,
}

/// A table, a partition or a view.
#[derive(Clone, Default)]
pub(super) struct Table {
    pub(super) name: String,
    /// The quoted name with its schema, for queries.
    pub(super) sql_name: String,
    /// The OID of a partition's topmost parent, or else the table's own.
    pub(super) root: Oid,
    /// The number of the table's data file, which changes when the table is rewritten.
    pub(super) file: Oid,
    /// Whether this is a plain or materialized view. The rows of a view are derived, so they are not counted.
    pub(super) is_view: bool,
    pub(super) indexes: Vec<Oid>,
    /// The number of rows, without those in partitions.
    pub(super) rows: i64,
    /// The columns by their number, which survives renaming.
    pub(super) columns: BTreeMap<i16, Column>,
    /// The numbers of the columns that identify a row. Empty if the table has no such key.
    pub(super) key: Vec<i16>,
    /// PostgreSQL's count of updated and deleted rows, which includes transactions that were rolled back.
    pub(super) writes: i64,
    /// The number of rows that carry the mark of a lock, such as that of `SELECT … FOR UPDATE`.
    pub(super) marked_rows: i64,
}

/// A column of a table, a partition or a view.
#[derive(Clone, Default)]
pub(super) struct Column {
    pub(super) name: String,
    /// The type as in SQL, such as `numeric(10,2)`.
    pub(super) type_name: String,
    /// The OID of the type, or of a domain's underlying type.
    pub(super) base_type: Oid,
    pub(super) is_generated: bool,
    /// The number of non-NULL values, without those in partitions.
    pub(super) values: i64,
}

impl Table {
    /// The column of this name, with its number.
    pub(super) fn column(&self, name: &str) -> Option<(i16, &Column)> {
        self.columns.iter().find(|(_, column)| column.name == name).map(|(number, column)| (*number, column))
    }
}

impl Survey {
    /// Surveys the copy before the release command, and analyzes it so that the planner has realistic statistics.
    pub(super) async fn before(client: &Client) -> Result<Self, Error> {
        Self::take(client, true).await
    }

    /// Surveys the copy after the release command.
    pub(super) async fn after(client: &Client) -> Result<Self, Error> {
        Self::take(client, false).await
    }

    async fn take(client: &Client, is_before: bool) -> Result<Self, Error> {
        let bytes = client.query_one("SELECT pg_database_size(current_database())", &[]).await?.try_get(0)?;
        let names = client.query(NAMES, &[]).await?.iter().map(|row| row.try_get(0)).collect::<Result<_, Error>>()?;
        let mut tables = BTreeMap::new();
        for row in client.query(include_str!("../sql/survey.sql"), &[]).await? {
            if let Some(analysing) = row.try_get::<_, Option<&str>>("analysing")?.filter(|_| is_before) {
                // What fails here fails for autovacuum too, and leaves the real table without statistics.
                let _ = client.batch_execute(analysing).await;
            }
            tables.insert(row.try_get("oid")?, count_table(client, &row).await?);
        }
        Ok(Self { bytes, tables, names })
    }
}

/// Decodes one row of `survey.sql`, and runs the counting query that the row contains.
async fn count_table(client: &Client, row: &Row) -> Result<Table, Error> {
    let (numbers, names): (Vec<i16>, Vec<String>) = (row.try_get("numbers")?, row.try_get("names")?);
    let (types, base_types): (Vec<String>, Vec<Oid>) = (row.try_get("types")?, row.try_get("base_types")?);
    let generated: Vec<bool> = row.try_get("generated")?;
    let (rows, values, marked_rows): (i64, Vec<i64>, i64) = match row.try_get::<_, Option<&str>>("counting")? {
        Some(counting) => {
            let counts = client.query_one(counting, &[]).await?;
            (counts.try_get(0)?, counts.try_get(1)?, counts.try_get(2)?)
        }
        None => (0, Vec::new(), 0),
    };
    let columns = names.into_iter().zip(types).zip(base_types).zip(generated).enumerate();
    let columns = columns.map(|(index, (((name, type_name), base_type), is_generated))| Column {
        name,
        type_name,
        base_type,
        is_generated,
        values: values.get(index).copied().unwrap_or(0),
    });
    Ok(Table {
        name: row.try_get("name")?,
        sql_name: row.try_get("sql_name")?,
        root: row.try_get("root")?,
        file: row.try_get("relfilenode")?,
        is_view: row.try_get("is_view")?,
        indexes: row.try_get("indexes")?,
        rows,
        columns: numbers.into_iter().zip(columns).collect(),
        key: row.try_get("key")?,
        writes: row.try_get("writes")?,
        marked_rows,
    })
}
