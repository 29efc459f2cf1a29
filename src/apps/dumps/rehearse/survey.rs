//! The tables of a copy at one time, with exact counts. IO: the scratch server.

use std::collections::{BTreeMap, BTreeSet};

use tokio_postgres::{Client, Error, Row};

/// What stays the same when a table is renamed or rewritten.
pub(super) type Oid = u32;

const NAMES: &str = "
    SELECT relname::text FROM pg_class UNION SELECT attname::text FROM pg_attribute WHERE NOT attisdropped
    UNION SELECT conname::text FROM pg_constraint";

#[derive(Default)]
pub(super) struct Survey {
    pub(super) bytes: i64,
    pub(super) tables: BTreeMap<Oid, Table>,
    /// Of all tables, indexes, columns and constraints.
    pub(super) names: BTreeSet<String>,
}

/// A table, a partition or a view.
#[derive(Clone, Default)]
pub(super) struct Table {
    pub(super) name: String,
    /// The table whose partition it is, or itself.
    pub(super) root: Oid,
    /// It changes when the rows are written anew.
    pub(super) file: Oid,
    /// Also a materialized one. Its rows follow from others, so they are not counted.
    pub(super) is_view: bool,
    pub(super) indexes: Vec<Oid>,
    /// Without those of its partitions.
    pub(super) rows: i64,
    /// By number, which a rename keeps.
    pub(super) columns: BTreeMap<i16, String>,
    /// In how many rows each column is not NULL, by name. Only before the command.
    pub(super) values: BTreeMap<String, i64>,
}

impl Survey {
    /// This also gives the planner the statistics that the real database has.
    pub(super) async fn before(client: &Client) -> Result<Self, Error> {
        Self::take(client, true).await
    }

    pub(super) async fn after(client: &Client) -> Result<Self, Error> {
        Self::take(client, false).await
    }

    async fn take(client: &Client, is_before: bool) -> Result<Self, Error> {
        let bytes = client.query_one("SELECT pg_database_size(current_database())", &[]).await?.try_get(0)?;
        let names = client.query(NAMES, &[]).await?.iter().map(|row| row.try_get(0)).collect::<Result<_, Error>>()?;
        let mut tables = BTreeMap::new();
        for row in client.query(include_str!("../sql/survey.sql"), &[&is_before]).await? {
            if let Some(analysing) = row.try_get::<_, Option<&str>>("analysing")?.filter(|_| is_before) {
                // What fails here fails for autovacuum too, and leaves the real table without statistics.
                let _ = client.batch_execute(analysing).await;
            }
            tables.insert(row.try_get("oid")?, table(client, &row).await?);
        }
        Ok(Self { bytes, tables, names })
    }
}

async fn table(client: &Client, row: &Row) -> Result<Table, Error> {
    let (numbers, names): (Vec<i16>, Vec<String>) = (row.try_get("numbers")?, row.try_get("names")?);
    let (rows, values): (i64, Vec<i64>) = match row.try_get::<_, Option<&str>>("counting")? {
        Some(counting) => {
            let counts = client.query_one(counting, &[]).await?;
            (counts.try_get(0)?, counts.try_get(1)?)
        }
        None => (0, Vec::new()),
    };
    Ok(Table {
        name: row.try_get("name")?,
        root: row.try_get("root")?,
        file: row.try_get("relfilenode")?,
        is_view: row.try_get("is_view")?,
        indexes: row.try_get("indexes")?,
        rows,
        values: names.iter().cloned().zip(values).collect(),
        columns: numbers.into_iter().zip(names).collect(),
    })
}
