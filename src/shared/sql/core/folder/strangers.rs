//! Files that are no migration: some belong beside migrations, and the others are faults.

use std::collections::BTreeMap;

use super::{AFTER_RENAMING, Layout, Read, flyway, name};

/// For a folder in which every file belongs beside migrations.
pub(super) const NO_MIGRATION: &str = "this database's folder has files but no migration, so nothing would run; write the migrations as SQL, or list \
     the folder in .dkignore";
const IN_CODE: &str =
    "a migration written in code cannot run here; write it as SQL, or leave an empty .sql file in its place";
const NAMES: &str = "<order>[_name].sql, V<version>__name.sql, <time>_name/migration.sql or <time>_name/up.sql";

/// The languages in which a file such as `embed.go` may lie beside migrations.
const HELPERS: [&str; 9] = ["go", "java", "kt", "class", "py", "js", "ts", "rs", "rb"];
const OTHER_CODE: [&str; 6] = ["cjs", "cs", "exs", "mjs", "mts", "php"];
/// What a migration in code says, whatever its file is called.
const DEFINITIONS: [&str; 14] = [
    "def upgrade(",
    "(migrations.Migration)",
    "ActiveRecord::Migration",
    "impl MigrationTrait",
    "goose.AddMigration",
    "goose.AddNamedMigration",
    "BaseJavaMigration",
    "implements MigrationInterface",
    "exports.up ",
    "exports.up=",
    "const up =",
    "function up(",
    "async up(",
    "up: async",
];

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Stranger {
    Code,
    /// Flyway runs it, and this is what to write in its place.
    Unsupported(&'static str),
    /// SQL, under a name of no layout.
    Misnamed,
    Other,
}

/// The faults of `others`, which are those of `paths` that do not run. A subfolder of them is named once.
pub(super) fn faults<'a>(others: &[&'a str], paths: &[&str], read: &Read<'_>) -> Vec<(&'a str, String)> {
    let mut groups = BTreeMap::<_, Vec<_>>::new();
    for path in others.iter().copied() {
        if let Some(stranger) = Stranger::of(path, paths, read) {
            let top = path.split_inclusive('/').next().unwrap_or(path);
            groups.entry((top, stranger)).or_default().push(path);
        }
    }
    let mut faults = Vec::new();
    for ((top, stranger), members) in groups {
        let has_migration = || paths.iter().any(|path| path.starts_with(top) && Layout::of(path).is_some());
        if members.len() > 1 && !has_migration() {
            faults.push((top, stranger.of_folder(members.len())));
        } else {
            faults.extend(members.into_iter().map(|path| (path, stranger.of_file())));
        }
    }
    faults
}

impl Stranger {
    /// `None` if the file belongs beside migrations.
    fn of(path: &str, paths: &[&str], read: &Read<'_>) -> Option<Self> {
        let (name, has) = (name(path), |other: &str| paths.contains(&other));
        let beside = |file: &str| {
            path.strip_suffix(name).is_some_and(|folder| !folder.is_empty() && has(&format!("{folder}{file}")))
        };
        let ending = name.rsplit_once('.').map_or("", |(_, ending)| ending);
        let is_migration =
            || is_versioned(name) || read(path).is_some_and(|text| DEFINITIONS.iter().any(|it| text.contains(it)));
        match name {
            "atlas.sum" | "migration_lock.toml" | "migrate.lock" => None,
            "down.sql" | "metadata.toml" | "schema.prisma" | "steps.json"
                if beside("up.sql") || beside("migration.sql") =>
            {
                None
            }
            _ if path.strip_suffix(".conf").is_some_and(has) || flyway::is_undo(name) => None,
            _ if HELPERS.contains(&ending) => (path.contains('/') || is_migration()).then_some(Self::Code),
            _ if OTHER_CODE.contains(&ending) && is_migration() => Some(Self::Code),
            _ if ending.eq_ignore_ascii_case("sql") => {
                Some(flyway::unsupported(name).map_or(Self::Misnamed, Self::Unsupported))
            }
            _ => Some(Self::Other),
        }
    }

    fn of_file(self) -> String {
        match self {
            Self::Code => IN_CODE.to_owned(),
            Self::Unsupported(advice) => format!("{advice}; {AFTER_RENAMING}"),
            Self::Misnamed => format!("expected {NAMES}; list the file in .dkignore, or rename it; {AFTER_RENAMING}"),
            Self::Other => format!("expected {NAMES}; if the file is not a migration, list it in .dkignore"),
        }
    }

    fn of_folder(self, count: usize) -> String {
        match self {
            Self::Other => format!("these {count} files are not migrations; list the folder in .dkignore"),
            Self::Code => {
                format!(
                    "the folder has {count} files of code; if none is a migration, list the folder in .dkignore; \
                     {IN_CODE}"
                )
            }
            _ => format!("for each of its {count} files: {}", self.of_file()),
        }
    }
}

/// Whether a name begins as those of migrations do: `2_a.go`, `V2__A.java`, `m20240101_a.rs`, or with Alembic's hash.
fn is_versioned(name: &str) -> bool {
    let first = name.split(['_', '-', '.']).next().unwrap_or(name);
    let is_hash = first.len() >= 12 && first.bytes().all(|byte| byte.is_ascii_hexdigit());
    first.trim_start_matches('V').starts_with(|c: char| c.is_ascii_digit())
        || first.bytes().filter(u8::is_ascii_digit).count() >= 4
        || is_hash
}
