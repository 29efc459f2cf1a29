//! Finds the views that refer to a missing table, column or function.
//!
//! MariaDB keeps such a view, but `mariadb-dump` fails on it and no server could create it again. A view holds no rows,
//! so the dump goes on without it, and keeps its definition as a comment.

use std::io::{self, Write};

use anyhow::Context as _;
use bko_apps_data_core::mariadb::FROM_BROKEN_VIEWS;
use bko_apps_data_core::postgres::OWNER;
use bko_base::printable;

use super::client::Client;

/// A name in hexadecimal needs no escapes, and the client escapes the line breaks of a definition.
const SELECT: &str = "SELECT HEX(table_name), CONCAT('AS ', view_definition)";
/// How many characters of the views' names a warning has.
const LONGEST_NAMES: usize = 120;

struct View {
    name: String,
    definition: String,
}

pub(super) struct BrokenViews(Vec<View>);

impl BrokenViews {
    pub(super) fn find(client: &Client) -> anyhow::Result<Self> {
        let parse = |line: &str| {
            let (name, definition) = line.split_once('\t').context("unexpected output from mariadb: expected views")?;
            Ok(View { name: String::from_utf8(hex::decode(name)?)?, definition: definition.to_owned() })
        };
        client
            .ask(&format!("{SELECT} {FROM_BROKEN_VIEWS}"))?
            .lines()
            .map(parse)
            .collect::<anyhow::Result<_>>()
            .map(Self)
    }

    /// The arguments with which `mariadb-dump` leaves them out.
    pub(super) fn exclusions(&self) -> impl Iterator<Item = String> {
        self.0.iter().map(|view| format!("--ignore-table={OWNER}.{}", view.name))
    }

    pub(super) fn write_comments(&self, to: &mut impl Write) -> io::Result<()> {
        for View { name, definition } in &self.0 {
            writeln!(to, "-- Broken view: {name:?} {definition}")?;
        }
        Ok(())
    }

    pub(super) fn warning(&self) -> Option<String> {
        let names = Vec::from_iter(self.0.iter().map(|view| view.name.as_str())).join(", ");
        let names = printable::line(&names, LONGEST_NAMES);
        (!self.0.is_empty())
            .then(|| format!("a restore leaves out these views, which refer to a missing table or column: {names}"))
    }
}
