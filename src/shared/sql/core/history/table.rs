//! The columns of each tool's table. ClickHouse gives large numbers as text, and truth as 0 or 1.

use serde_json::Value;

use super::{History, Tool, Version};

/// Why a table gives no history.
pub(super) enum Unfit {
    /// A migration in it has failed halfway.
    Dirty(String),
    /// It is not this tool's.
    Foreign(String),
}

struct Row<'a>(&'a Value);

impl Row<'_> {
    /// Empty for NULL.
    fn text(&self, column: &str) -> Result<String, Unfit> {
        match self.0.get(column) {
            None => Err(Unfit::Foreign(format!("the table has no column {column}, so it belongs to another tool"))),
            Some(Value::Null) => Ok(String::new()),
            Some(Value::String(text)) => Ok(text.clone()),
            Some(other) => Ok(other.to_string()),
        }
    }

    fn is(&self, column: &str) -> Result<bool, Unfit> {
        Ok(matches!(self.text(column)?.as_str(), "true" | "1"))
    }

    fn number(&self, column: &str) -> Result<u128, Unfit> {
        Ok(self.text(column)?.parse().unwrap_or(0))
    }

    /// Later rows overrule earlier ones.
    fn age(&self) -> (Option<u128>, Option<String>) {
        let counter = ["id", "installed_rank", "sequence"].iter().find_map(|column| self.number(column).ok());
        (counter, ["tstamp", "ts"].iter().find_map(|column| self.text(column).ok()))
    }
}

pub(super) fn read(tool: Tool, rows: &[Value]) -> Result<History, Unfit> {
    let (mut history, mut rows) = (History::default(), rows.iter().map(Row).collect::<Vec<_>>());
    rows.sort_by_cached_key(Row::age);
    if tool == Tool::GolangMigrate {
        rows.drain(..rows.len().saturating_sub(1));
    }
    rows.iter().try_for_each(|row| history.add(tool, row)).map(|()| history)
}

impl History {
    fn add(&mut self, tool: Tool, row: &Row<'_>) -> Result<(), Unfit> {
        let text = row.text(match tool {
            Tool::Goose => "version_id",
            Tool::Prisma => "migration_name",
            Tool::SqlMigrate => "id",
            _ => "version",
        })?;
        let version = match tool {
            Tool::Flyway => tool.version_of(&format!("V{text}.sql")),
            _ => tool.version_of(&text),
        };
        let dirty = |cure: &str| {
            Err(Unfit::Dirty(format!("the database is dirty: {text} has failed; fix the database, then run `{cure}`")))
        };
        match tool {
            // Its first row stands for no file.
            Tool::Goose if text == "0" => {}
            Tool::Goose => self.set(version, row.is("is_applied")?),
            Tool::GolangMigrate if row.is("dirty")? => return dirty("migrate force VERSION"),
            Tool::GolangMigrate => self.floor = version,
            Tool::Dbmate if row.text("dirty").is_ok() => {
                return Err(Unfit::Foreign("the table belongs to golang-migrate".to_owned()));
            }
            Tool::Dbmate => self.set(version, row.is("applied").unwrap_or(true)),
            Tool::Flyway if !row.is("success")? => return dirty("flyway repair"),
            Tool::Flyway => match row.text("type")?.as_str() {
                kind if kind.ends_with("BASELINE") => self.floor = version.max(self.floor.take()),
                "SCHEMA" => {}
                kind => self.set(version, kind != "DELETE" && !kind.starts_with("UNDO")),
            },
            Tool::Prisma if !row.text("rolled_back_at")?.is_empty() => {}
            Tool::Prisma if row.text("finished_at")?.is_empty() => return dirty("prisma migrate resolve"),
            // The bit 4 of its type says that a person has settled it.
            Tool::Atlas if row.number("applied")? < row.number("total")? && row.number("type")? & 4 == 0 => {
                return dirty("atlas migrate set VERSION");
            }
            // Such a row names the database, and stands for no file.
            Tool::Atlas if text.starts_with('.') => {}
            // It may begin at a baseline or a checkpoint.
            Tool::Atlas => {
                self.floor = self.floor.take().into_iter().chain(version.clone()).min();
                self.set(version, true);
            }
            Tool::Sqlx if !row.is("success")? => return dirty("DELETE FROM _sqlx_migrations WHERE NOT success"),
            Tool::Prisma | Tool::Sqlx | Tool::Diesel | Tool::SqlMigrate => self.set(version, true),
        }
        Ok(())
    }

    fn set(&mut self, version: Option<Version>, is_applied: bool) {
        let Some(version) = version else {
            self.has_unversioned |= is_applied;
            return;
        };
        if is_applied {
            self.applied.insert(version);
        } else {
            self.applied.remove(&version);
        }
    }
}
