//! The number of rows in each table, by which a restored database is compared with its source. Pure.

use std::collections::BTreeSet;

use anyhow::{Context as _, bail};
use bko_apps_data_core::dump::{FORMAT, Proof};
use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};

/// Prints them, after [`SESSION`](crate::database::SESSION).
pub(crate) const COUNT: &str = include_str!("sql/count.sql");

/// Schema, table and rows, sorted. The large objects count as a table of `pg_catalog`.
#[derive(Debug, PartialEq, Deserialize, Serialize)]
pub(crate) struct Counts(Vec<(String, String, u64)>);

impl Counts {
    /// The row counts of a database without schemas, from the name and the number of rows of each table.
    pub(crate) fn of_tables(database: &str, tables: Vec<(String, u64)>) -> Self {
        let mut counts = Vec::from_iter(tables.into_iter().map(|(name, rows)| (database.to_owned(), name, rows)));
        counts.sort();
        Self(counts)
    }

    pub(crate) fn parse(printed: &str) -> anyhow::Result<Self> {
        let counts = printed.lines().map(serde_json::from_str).collect::<Result<Vec<_>, _>>();
        let mut counts = counts.ok().context("unexpected output from psql: expected row counts")?;
        counts.sort();
        Ok(Self(counts))
    }

    /// Stored records hold its `counts`, so the text that is hashed must not change.
    pub(crate) fn proof(&self, version: u32) -> Proof {
        let tables = self.0.iter().filter(|(schema, ..)| schema != "pg_catalog");
        Proof {
            format: FORMAT,
            version,
            tables: tables.clone().count() as u64,
            rows: tables.map(|(.., rows)| rows).sum(),
            counts: hex::encode(Sha256::digest(serde_json::json!(self.0).to_string())),
        }
    }

    /// Schema and name of the tables that differ.
    pub(crate) fn odd<'a>(&'a self, restored: &'a Self) -> BTreeSet<(&'a String, &'a String)> {
        let lacks = |counts: &Self, table| counts.0.binary_search(table).is_err();
        let odd = self.0.iter().chain(&restored.0).filter(|table| lacks(self, table) || lacks(restored, table));
        odd.map(|(schema, name, _)| (schema, name)).collect()
    }

    /// Names a table that differs.
    pub(crate) fn expect(&self, restored: &Self) -> anyhow::Result<()> {
        let Some((schema, name)) = self.odd(restored).pop_first() else { return Ok(()) };
        let rows = |counts: &Self| match counts.0.iter().find(|table| (&table.0, &table.1) == (schema, name)) {
            Some((.., rows)) => format!("has {rows} rows"),
            None => "is missing".into(),
        };
        bail!("the table {schema:?}.{name:?} {} in the database, and {} once restored", rows(self), rows(restored))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn any_difference_is_named_and_the_order_is_none() {
        let counts = |printed| Counts::parse(printed).unwrap();
        let source = counts("[\"s\", \"b\", 2]\n[\"s\", \"a\", 0]\n");
        source.expect(&counts("[\"s\", \"a\", 0]\n[\"s\", \"b\", 2]")).unwrap();
        let said = |restored| source.expect(&counts(restored)).unwrap_err().to_string();
        assert!(said("[\"s\", \"a\", 0]\n[\"s\", \"b\", 0]").contains("\"b\" has 2 rows in the database, and has 0"));
        assert!(said("[\"s\", \"b\", 2]").contains("\"a\" has 0 rows in the database, and is missing"));
        assert!(counts("").expect(&source).is_err() && Counts::parse("ERROR").is_err());
        let proof = source.proof(17);
        assert_eq!((proof.tables, proof.rows), (2, 2));
        assert_eq!(proof.counts, hex::encode(Sha256::digest(r#"[["s","a",0],["s","b",2]]"#)));
    }
}
