//! What another tool has recorded in a database, and which of our migrations that covers.

mod table;
mod trace;

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};
use serde_json::Value;

use self::table::Unfit;
pub use self::trace::{Keeper, Table, Trace};
use crate::folder::{self, Layout};

/// What to do when the table and the files do not match, though the database may have the files' schema.
const BY_ORDER: &str = "if files were renamed, renumbered or squashed, record the last one that the database has with \
                        `migrate baseline ORDER`";

/// A tool whose table can be read.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
#[expect(missing_docs, reason = "they are named as their makers name them")]
pub enum Tool {
    Atlas,
    Dbmate,
    Diesel,
    Flyway,
    GolangMigrate,
    Goose,
    Prisma,
    SqlMigrate,
    Sqlx,
}

/// A migration, as its tool names and sorts it.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
struct Version {
    numbers: Vec<u128>,
    name: String,
}

/// What a tool's table says.
#[derive(Debug, Default)]
pub struct History {
    applied: BTreeSet<Version>,
    /// This and all lower ones count as applied.
    floor: Option<Version>,
    /// Something without a version is applied, such as a repeatable migration of Flyway.
    has_unversioned: bool,
}

/// Which migrations a history covers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Cover {
    /// How many, from the first on.
    pub count: usize,
    /// What the tool has applied, and no file stands for.
    pub strangers: Vec<String>,
}

impl Tool {
    /// All of them.
    pub const ALL: [Self; 9] = [
        Self::Atlas,
        Self::Dbmate,
        Self::Diesel,
        Self::Flyway,
        Self::GolangMigrate,
        Self::Goose,
        Self::Prisma,
        Self::SqlMigrate,
        Self::Sqlx,
    ];

    /// As a command line spells it.
    pub fn name(self) -> &'static str {
        match self {
            Self::Atlas => "atlas",
            Self::Dbmate => "dbmate",
            Self::Diesel => "diesel",
            Self::Flyway => "flyway",
            Self::GolangMigrate => "golang-migrate",
            Self::Goose => "goose",
            Self::Prisma => "prisma",
            Self::SqlMigrate => "sql-migrate",
            Self::Sqlx => "sqlx",
        }
    }

    /// Where its table is unless it was told otherwise. The first that exists counts.
    pub fn tables(self) -> &'static [&'static str] {
        match self {
            Self::Atlas => &["atlas_schema_revisions", "atlas_schema_revisions.atlas_schema_revisions"],
            Self::Dbmate | Self::GolangMigrate => &["schema_migrations"],
            Self::Diesel => &["__diesel_schema_migrations"],
            Self::Flyway => &["flyway_schema_history"],
            Self::Goose => &["goose_db_version"],
            Self::Prisma => &["_prisma_migrations"],
            Self::SqlMigrate => &["gorp_migrations"],
            Self::Sqlx => &["_sqlx_migrations"],
        }
    }

    /// The tools that may have written a file.
    pub fn behind(path: &str, text: &str) -> &'static [Self] {
        match Layout::of(path) {
            Some(Layout::Flyway) => &[Self::Flyway],
            Some(Layout::Prisma) => &[Self::Prisma],
            Some(Layout::Diesel) => &[Self::Diesel],
            _ if text.contains("+goose") => &[Self::Goose],
            _ if text.contains("migrate:up") => &[Self::Dbmate],
            _ if text.contains("+migrate") => &[Self::SqlMigrate],
            _ if path.ends_with(".up.sql") => &[Self::GolangMigrate, Self::Sqlx],
            _ => &[Self::Atlas, Self::Sqlx],
        }
    }

    /// The version that it gives the file at a path within the database's folder.
    fn version_of(self, path: &str) -> Option<Version> {
        let (first, named) = (path.split('/').next()?, |name| Version { numbers: Vec::new(), name });
        match self {
            Self::Flyway => Some(Version { numbers: folder::flyway_version(path)?, name: String::new() }),
            Self::Prisma => Some(named(first.to_owned())),
            Self::Diesel => Some(named(first.split('_').next()?.replace('-', ""))),
            Self::SqlMigrate => {
                // It sorts names without a number last.
                let numbers = Version::number(path).map_or(vec![u128::MAX], |version| version.numbers);
                Some(Version { numbers, name: path.to_owned() })
            }
            _ => Version::number(path),
        }
    }
}

impl Version {
    fn number(text: &str) -> Option<Self> {
        let number = text.split(|c: char| !c.is_ascii_digit()).next()?.parse().ok()?;
        Some(Self { numbers: vec![number], name: String::new() })
    }

    fn text(&self) -> String {
        let numbers = || self.numbers.iter().map(u128::to_string).collect::<Vec<_>>().join(".");
        if self.name.is_empty() { numbers() } else { self.name.clone() }
    }
}

impl History {
    /// Reads the rows of a tool's table, each as an object.
    ///
    /// # Errors
    /// The table is not that tool's, or a migration in it has failed halfway.
    pub fn read(tool: Tool, rows: &[Value]) -> Result<Self, String> {
        table::read(tool, rows).map_err(|(Unfit::Dirty(why) | Unfit::Foreign(why))| why)
    }

    /// Whether a table says that the tool has applied the first file, or has failed at some file.
    pub fn has_begun(tool: Tool, rows: &[Value], first: &str) -> bool {
        table::read(tool, rows)
            .map_or_else(|unfit| matches!(unfit, Unfit::Dirty(_)), |history| history.has(tool, first))
    }

    fn is_empty(&self) -> bool {
        self.applied.is_empty() && self.floor.is_none() && !self.has_unversioned
    }

    fn has(&self, tool: Tool, path: &str) -> bool {
        let covers = |it: Version| self.applied.contains(&it) || self.floor.as_ref().is_some_and(|floor| it <= *floor);
        tool.version_of(path).is_some_and(covers)
    }

    /// Holds it against the paths of migrations, lowest order first.
    ///
    /// # Errors
    /// No baseline says the same as the table.
    pub fn cover(&self, tool: Tool, paths: &[&str]) -> Result<Cover, String> {
        let (name, count) = (tool.name(), paths.iter().take_while(|path| self.has(tool, path)).count());
        if let Some(later) = paths[count..].iter().find(|path| self.has(tool, path)) {
            return Err(format!(
                "{name} has applied {later}, but not {} before it; {BY_ORDER}; otherwise apply it with {name} first",
                paths[count]
            ));
        }
        if count == 0 && self.is_empty() {
            return Err(format!("{name} has applied none of these migrations, so there is nothing to take over"));
        }
        let versions: BTreeSet<_> = paths.iter().filter_map(|path| tool.version_of(path)).collect();
        let strangers: BTreeSet<_> =
            self.applied.iter().chain(&self.floor).filter(|it| !versions.contains(it)).collect();
        let last_covered = paths[..count].iter().filter_map(|path| tool.version_of(path)).max();
        match (strangers.last(), paths.get(count)) {
            _ if count == 0 => Err(format!(
                "no row of {name}'s table matches a file; {BY_ORDER}; if the database has none of these migrations, \
                 run them all with `migrate baseline --none`"
            )),
            (Some(newest), _) if versions.last() < Some(*newest) => Err(format!(
                "{name} has applied {}, which is newer than every file; deploy a version that has it; {BY_ORDER}",
                newest.text()
            )),
            // The next file may be that migration under another name, and would run a second time.
            (Some(newest), Some(next)) if last_covered.as_ref() < Some(*newest) => Err(format!(
                "{name} has applied {}, for which there is no file, and {next} may be the same migration; {BY_ORDER}",
                newest.text()
            )),
            _ => Ok(Cover { count, strangers: strangers.into_iter().map(Version::text).collect() }),
        }
    }
}
