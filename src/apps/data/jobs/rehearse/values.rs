//! Finds the values that a rehearsed release command has lost or overwritten.
//!
//! In: a connection to the copy, and its surveys. Out: a [`Comparison`] for each table. IO: SQL queries.
//!
//! PostgreSQL hashes the text of each value, which works for types without an equality such as `json`. The hashes stay
//! in memory while the command runs, so large tables are sampled to fit a fixed budget.

use std::collections::BTreeMap;
use std::pin::pin;

use futures::TryStreamExt as _;
use tokio_postgres::types::Type;
use tokio_postgres::{Client, Error};

use super::digests::{ByColumn, ByKey, Changes, Digests, EMPTY, NULL};
use super::groups::{self, TableGroup};
use super::survey::{Column, Oid, Survey, Table};

/// How many digests of four bytes are kept for one database.
const BUDGET: i64 = 5_000_000;
/// The memory for a row's key, counted in digests.
const KEY_COST: i64 = 4;

/// The digests of all tables before the release command, by the OID of the topmost table.
pub(super) struct Baseline(BTreeMap<Oid, Sample>);

/// The digests of all rows of a table, or of some.
struct Sample {
    /// The names of the compared columns, in the order of their digests.
    columns: Vec<String>,
    /// The names of the columns that identify a row. Empty if there are none.
    key: Vec<String>,
    /// One of so many rows is in the sample.
    step: i64,
    digests: Digests,
}

/// What became of a table's values. If only a sample was compared, the counts are scaled up to the whole table.
#[derive(Default)]
pub(super) struct Comparison {
    pub(super) rows_compared: i64,
    /// The number of rows whose key no longer exists.
    pub(super) rows_missing: i64,
    /// The changes by the column's earlier name.
    pub(super) columns: BTreeMap<String, Changes>,
}

impl Baseline {
    /// Reads the digests of every table that has rows.
    pub(super) async fn read(client: &Client, before: &Survey) -> Result<Self, Error> {
        let cost = |group: &TableGroup<'_>| {
            let width = group.old.map_or(0, |table| table.columns.len());
            group.rows_before() * (KEY_COST + i64::try_from(width).unwrap_or(0))
        };
        let mut tables = Vec::from_iter(groups::of(before, before).into_iter().filter(|(_, group)| cost(group) > 0));
        tables.sort_by_key(|(_, group)| cost(group));
        let steps = sampling_steps(&Vec::from_iter(tables.iter().map(|(_, group)| cost(group))));
        let mut samples = BTreeMap::new();
        for ((root, group), step) in tables.iter().zip(steps) {
            samples.extend(Sample::read(client, group, step).await?.map(|sample| (*root, sample)));
        }
        Ok(Self(samples))
    }

    /// Compares the migrated tables with their digests. A table that cannot be compared has no entry.
    pub(super) async fn compare(
        self,
        client: &Client,
        before: &Survey,
        after: &Survey,
    ) -> Result<BTreeMap<Oid, Comparison>, Error> {
        let (groups, mut comparisons) = (groups::of(before, after), BTreeMap::new());
        for (root, sample) in self.0 {
            let Some(group) = groups.get(&root).filter(|group| group.new.is_some()) else { continue };
            comparisons.extend(sample.compare(client, group).await?.map(|comparison| (root, comparison)));
        }
        Ok(comparisons)
    }
}

/// Divides the budget among tables with these ascending costs. Small tables are read completely, and the others share
/// the rest equally.
fn sampling_steps(costs: &[i64]) -> Vec<i64> {
    let (mut budget, mut steps) = (BUDGET, Vec::new());
    for (index, cost) in costs.iter().enumerate() {
        let share = (budget / i64::try_from(costs.len() - index).unwrap_or(i64::MAX)).max(1);
        let step = 1 + (cost - 1) / share;
        budget -= cost / step;
        steps.push(step);
    }
    steps
}

impl Sample {
    async fn read(client: &Client, group: &TableGroup<'_>, step: i64) -> Result<Option<Self>, Error> {
        let Some(table) = group.old else { return Ok(None) };
        let stored = table.columns.values().filter(|column| !column.is_generated);
        let columns = Vec::from_iter(stored.map(|column| column.name.clone()));
        let key = Vec::from_iter(table.key.iter().filter_map(|number| Some(table.columns.get(number)?.name.clone())));
        // A sample by key has a random size, and a Vec that grows would double its memory.
        let expected = usize::try_from(group.rows_before() / step).unwrap_or(0);
        let mut digests = Digests::new(expected + expected / 16, columns.len());
        for part in group.before.iter().filter(|part| part.rows > 0) {
            let find = |name: &String| part.column(name).map(|(_, column)| column);
            let mut query = query(part, key.iter().map(find), columns.iter().map(find), step);
            if key.is_empty() {
                query += &format!(" LIMIT {}", 1 + (part.rows - 1) / step);
            }
            if !scan(client, &query, &mut |key, values| digests.push(key, values)).await? {
                return Ok(None);
            }
        }
        Ok(Some(Self { columns, key, step, digests }))
    }

    async fn compare(self, client: &Client, group: &TableGroup<'_>) -> Result<Option<Comparison>, Error> {
        let Self { columns, mut key, step, digests } = self;
        if key.iter().any(|name| group.after.iter().any(|part| group.successor(*part, name).is_none())) {
            key.clear();
        }
        // Without a key, the sampled rows can only be found by reading all. That is worth it only after a write.
        if key.is_empty() && step > 1 && !group.was_written() {
            return Ok(None);
        }
        let queries = Vec::from_iter(group.after.iter().filter(|(_, table)| table.rows > 0).map(|part| {
            let find = |name: &String| group.successor(*part, name);
            query(part.1, key.iter().map(find), columns.iter().map(find), step)
        }));
        let (rows, rows_compared) = (group.rows_before(), digests.rows());
        let scaled = |count: i64| count.saturating_mul(rows) / rows_compared.max(1);
        let deleted = (rows - group.rows_after()).max(0);
        // The counts of values are exact, so they show a new NULL even outside the sample.
        let nulled = |name: &str| (group.values_before(name) - group.values_after(name) - deleted).max(0);
        let mut comparison = Comparison { rows_compared, ..Comparison::default() };
        if key.is_empty() {
            let mut by_column = ByColumn::new(digests);
            if !scan_all(client, &queries, &mut |_, values| by_column.add(values)).await? {
                return Ok(None);
            }
            for (name, missing) in columns.into_iter().zip(by_column.finish()) {
                // Deleted rows may all lie in the sample, so they are subtracted before scaling.
                let missing = scaled((missing - deleted).max(0));
                let lost = if step > 1 { nulled(&name) } else { nulled(&name).min(missing) };
                comparison.columns.insert(name, Changes { lost, changed: (missing - lost).max(0) });
            }
        } else {
            let mut by_key = ByKey::new(digests);
            if !scan_all(client, &queries, &mut |key, values| by_key.add(key, values)).await? {
                return Ok(None);
            }
            let (rows_missing, changes) = by_key.finish();
            // Only the excess over the exact count of deleted rows is estimated, and only if rows took their place.
            let may_be_replaced = step == 1 || group.is_rewritten() || group.rows_locked() > deleted;
            comparison.rows_missing = if may_be_replaced { scaled(rows_missing) } else { deleted };
            for (name, Changes { lost, changed }) in columns.into_iter().zip(changes) {
                let lost = if step > 1 { scaled(lost).max(nulled(&name)) } else { lost };
                comparison.columns.insert(name, Changes { lost, changed: scaled(changed) });
            }
        }
        Ok(Some(comparison))
    }
}

/// The query for the hash of each row's key and the digests of its values. A dropped column is `None`. With a key, it
/// selects one of `step` rows, and the same ones before and after the release command.
fn query<'a>(
    table: &Table,
    key: impl Iterator<Item = Option<&'a Column>>,
    columns: impl Iterator<Item = Option<&'a Column>>,
    step: i64,
) -> String {
    let digest = |column: Option<&Column>| match column {
        Some(column) => format!("coalesce((hashtext({}) # hashtext('')) | {EMPTY}, {NULL})", canonical_text(column)),
        None => NULL.to_string(),
    };
    let (digests, table) = (Vec::from_iter(columns.map(digest)).join(", "), &table.sql_name);
    let key = match Vec::from_iter(key.flatten().map(canonical_text)).as_slice() {
        [] => return format!("SELECT 0::int8, ARRAY[{digests}]::int4[] FROM ONLY {table}"),
        // This is computed for every row of a sampled table, and an array is slow. A migration may set a key to NULL.
        [column] => format!("coalesce(hashtextextended({column}, 0), 0)"),
        columns => format!("hashtextextended(ARRAY[{}]::text, 0)", columns.join(", ")),
    };
    let filter = if step > 1 { format!(" WHERE {key} % {step} = 0") } else { String::new() };
    format!("SELECT {key}, ARRAY[{digests}]::int4[] FROM ONLY {table}{filter}")
}

/// An expression for a column's text that stays the same in a wider type, as from `1` to `1.00` or from a date to its
/// midnight. The session's time zone is UTC.
fn canonical_text(column: &Column) -> String {
    let name = format!("\"{}\"", column.name.replace('"', "\"\""));
    let text = match Type::from_oid(column.base_type) {
        Some(Type::NUMERIC) => format!("trim_scale({name})::text"),
        Some(Type::FLOAT4) => format!("{name}::float8::text"),
        Some(Type::TIMESTAMP | Type::TIMESTAMPTZ) => format!("replace({name}::timestamp::text, ' 00:00:00', '')"),
        // `jsonb` cannot hold this one escape.
        Some(Type::JSON) => {
            format!("CASE WHEN strpos({name}::text, 'u0000') > 0 THEN {name}::text ELSE {name}::jsonb::text END")
        }
        _ => format!("{name}::text"),
    };
    format!("({text}) COLLATE \"C\"")
}

type Visitor<'a> = &'a mut (dyn FnMut(i64, &[i32]) + Send);

async fn scan_all(client: &Client, queries: &[String], visit: Visitor<'_>) -> Result<bool, Error> {
    for query in queries {
        if !scan(client, query, visit).await? {
            return Ok(false);
        }
    }
    Ok(true)
}

/// Passes each row of a [`query`] to `visit`. Returns false if PostgreSQL cannot convert a value to text, in which case
/// the report says that the table was not compared.
async fn scan(client: &Client, query: &str, visit: Visitor<'_>) -> Result<bool, Error> {
    let read = async {
        let mut rows = pin!(client.query_raw(query, std::iter::empty::<i32>()).await?);
        while let Some(row) = rows.try_next().await? {
            visit(row.try_get(0)?, &row.try_get::<_, Vec<i32>>(1)?);
        }
        Ok::<(), Error>(())
    };
    match read.await {
        Err(error) if error.code().is_some() => Ok(false),
        outcome => outcome.map(|()| true),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_key_of_several_columns_is_hashed_as_an_array() {
        let table = Table { sql_name: "t".into(), ..Table::default() };
        let columns = ["a", "b"].map(|name| Column { name: name.into(), ..Column::default() });
        for (width, key) in [
            (1, r#"coalesce(hashtextextended(("a"::text) COLLATE "C", 0), 0)"#),
            (2, r#"hashtextextended(ARRAY[("a"::text) COLLATE "C", ("b"::text) COLLATE "C"]::text, 0)"#),
        ] {
            let found = query(&table, columns[..width].iter().map(Some), std::iter::empty(), 7);
            assert_eq!(found, format!("SELECT {key}, ARRAY[]::int4[] FROM ONLY t WHERE {key} % 7 = 0"));
        }
    }

    #[test]
    fn small_tables_are_read_completely_and_all_fit_the_budget() {
        let costs = [5, 1_000_000, 40_000_000, 9_000_000_000];
        let steps = sampling_steps(&costs);
        assert_eq!(steps[..3], [1, 1, 21]);
        let used: i64 = costs.iter().zip(steps).map(|(cost, step)| cost / step).sum();
        assert!((BUDGET * 9 / 10..=BUDGET).contains(&used), "{used}");
    }
}
