//! Which tables hold the history of another tool, and whether one says that something was applied.
//!
//! A table that cannot be read or understood counts as applied. A needless stop costs one decision, and a history
//! that runs twice costs data.

use serde_json::Value;

use self::Sign::{Columns, Ending, OnlyColumns};
use super::{Tool, table};

/// The most rows that are read of a table whose columns we know.
const MOST_ROWS: usize = 100_000;
const SOME_TOOL: &str = "a migration tool";

/// A table of the database.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Table {
    /// In ClickHouse, its database.
    pub schema: String,
    /// Without the schema.
    pub name: String,
    /// The names of its columns.
    pub columns: Vec<String>,
    /// Its name alone finds it.
    pub is_visible: bool,
}

/// A table that shows that another tool has migrated the database, or may have.
#[derive(Clone, Debug)]
pub struct Trace {
    /// The table.
    pub table: Table,
    /// Who keeps such a table.
    pub keeper: Keeper,
    /// Its first rows. `None` if they cannot be read.
    pub rows: Option<Vec<Value>>,
}

/// Who keeps a table.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Keeper {
    /// For messages.
    pub name: &'static str,
    /// The tool by whose rules the rows can be read, if there is one.
    pub tool: Option<Tool>,
}

/// How a table is recognised. All names are in lower case.
enum Sign {
    /// It has these columns, whatever it is called.
    Columns(&'static [&'static str]),
    /// It has these columns and no other.
    OnlyColumns(&'static [&'static str]),
    /// Its name ends so. Teams put a prefix before a tool's default.
    Ending(&'static str),
}

/// The first that fits counts.
const SIGNS: &[(Sign, &str, Option<Tool>)] = &[
    (Columns(&["version_id", "is_applied"]), "goose", Some(Tool::Goose)),
    (Columns(&["installed_rank", "version", "success"]), "Flyway", Some(Tool::Flyway)),
    (Columns(&["migration_name", "finished_at", "rolled_back_at"]), "Prisma", Some(Tool::Prisma)),
    (Columns(&["version", "applied", "total", "operator_version"]), "Atlas", Some(Tool::Atlas)),
    (OnlyColumns(&["version", "dirty"]), "golang-migrate", Some(Tool::GolangMigrate)),
    (OnlyColumns(&["version", "dirty", "sequence"]), "golang-migrate", Some(Tool::GolangMigrate)),
    (OnlyColumns(&["id", "applied_at"]), "sql-migrate or a similar tool", Some(Tool::SqlMigrate)),
    (Columns(&["md5sum", "orderexecuted"]), "Liquibase", None),
    (OnlyColumns(&["version_num"]), "Alembic", None),
    (OnlyColumns(&["migrationid", "productversion"]), "EF Core", None),
    (OnlyColumns(&["id", "applied_at", "description"]), "MyBatis", None),
    (Columns(&["schemaversionsid", "scriptname"]), "DbUp", None),
    (Columns(&["change_id", "script_hash", "project"]), "Sqitch", None),
    (Ending("atlas_schema_revisions"), "Atlas", Some(Tool::Atlas)),
    (Ending("__diesel_schema_migrations"), "Diesel", Some(Tool::Diesel)),
    (Ending("flyway_schema_history"), "Flyway", Some(Tool::Flyway)),
    (Ending("goose_db_version"), "goose", Some(Tool::Goose)),
    (Ending("_prisma_migrations"), "Prisma", Some(Tool::Prisma)),
    (Ending("gorp_migrations"), "sql-migrate", Some(Tool::SqlMigrate)),
    (Ending("_sqlx_migrations"), "sqlx", Some(Tool::Sqlx)),
    (Ending("schema_migrations"), "dbmate, Rails or a similar tool", Some(Tool::Dbmate)),
    (Ending("databasechangelog"), "Liquibase", None),
    (Ending("alembic_version"), "Alembic", None),
    (Ending("django_migrations"), "Django", None),
    (Ending("knex_migrations"), "Knex", None),
    (Ending("__drizzle_migrations"), "Drizzle", None),
    (Ending("seaql_migrations"), "SeaORM", None),
    (Ending("sequelizemeta"), "Sequelize", None),
    (Ending("__efmigrationshistory"), "EF Core", None),
    (Ending("doctrine_migration_versions"), "Doctrine", None),
    (Ending("play_evolutions"), "Play", None),
    // TypeORM, Laravel, MikroORM, node-pg-migrate, Bun and Graphile Migrate.
    (Ending("migrations"), SOME_TOOL, None),
    // Kysely and yoyo.
    (Ending("migration"), SOME_TOOL, None),
    // refinery.
    (Ending("schema_history"), SOME_TOOL, None),
    // tern.
    (Ending("schema_version"), SOME_TOOL, None),
    (Ending("schema_versions"), SOME_TOOL, None),
    (Ending("schemaversions"), SOME_TOOL, None),
    (Ending("migration_history"), SOME_TOOL, None),
    (Ending("migrations_history"), SOME_TOOL, None),
    (Ending("migrationhistory"), SOME_TOOL, None),
];

impl Table {
    /// `SCHEMA.TABLE`.
    pub fn qualified(&self) -> String {
        format!("{}.{}", self.schema, self.name)
    }

    /// Who keeps it, if it looks like the history of another tool.
    pub fn keeper(&self) -> Option<Keeper> {
        let name = self.name.to_ascii_lowercase();
        // The ledger of another Store has the ending of many tools.
        if name == "_bko_migrations" {
            return None;
        }
        let has = |wanted: &&str| self.columns.iter().any(|column| column.eq_ignore_ascii_case(wanted));
        let fits = |sign: &Sign| match sign {
            Columns(columns) => columns.iter().all(has),
            OnlyColumns(columns) => columns.len() == self.columns.len() && columns.iter().all(has),
            Ending(ending) => name.ends_with(ending),
        };
        SIGNS.iter().find(|(sign, ..)| fits(sign)).map(|&(_, name, tool)| Keeper { name, tool })
    }

    /// Whether a tool has its table here unless it is told otherwise.
    pub fn is_default_of(&self, tool: Tool) -> bool {
        tool.tables().iter().any(|default| *default == self.qualified() || (self.is_visible && *default == self.name))
    }
}

impl Keeper {
    /// How many rows [`has_applied`](Self::has_applied) needs to see.
    pub fn rows_needed(self) -> usize {
        if self.tool.is_some() { MOST_ROWS } else { 2 }
    }

    /// Whether the rows say that anything is applied, whichever files there are.
    pub fn has_applied(self, rows: &[Value]) -> bool {
        match (self.tool, rows) {
            (_, []) => false,
            (Some(tool), _) => rows.len() >= MOST_ROWS || !table::read(tool, rows).is_ok_and(|it| it.is_empty()),
            // tern begins with this row.
            (None, [only]) => *only != serde_json::json!({"version": 0}),
            (None, _) => true,
        }
    }
}
