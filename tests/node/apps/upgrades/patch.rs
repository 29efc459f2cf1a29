//! Makes another release of an executable by overwriting bytes with as many others, so nothing is compiled.

use anyhow::{Context as _, Result, ensure};
use bko_base::VERSION;
use regex::bytes::Regex;

/// The annotation with the number of the console's last migration, up to that number.
const DATABASE_VERSION: &str = "bko-install/database-version: \"";
/// The name, the first words and the last words of the embedded file that becomes an additional migration.
const SPARE_FILE: [&str; 3] =
    ["adding-migrations.txt", "Each file NNNN_name.sql in this folder", "Never edit a released file."];
const LONGEST_SQL_LINE: usize = 200;

/// How a release differs from the executable under test, beside its version.
pub(super) enum Edit {
    /// Replaces a text of an embedded manifest.
    Text { old: &'static str, new: &'static str },
    /// Adds a migration of the console's database. Its name must have 12 characters.
    Migration { name: &'static str, sql: &'static str },
}

pub(super) fn apply(executable: &mut [u8], version: &str, edits: &[Edit]) -> Result<()> {
    let mut places = find(executable, VERSION)?;
    // The database has the checksum of each migration, and their comments name releases.
    places.retain(|place| !is_in_sql_comment(executable, *place));
    overwrite(executable, &places, VERSION, version)?;
    for edit in edits {
        match edit {
            Edit::Text { old, new } => replace(executable, old, new)?,
            Edit::Migration { name, sql } => add_migration(executable, name, sql)?,
        }
    }
    Ok(())
}

fn is_in_sql_comment(executable: &[u8], place: usize) -> bool {
    let before = &executable[place.saturating_sub(LONGEST_SQL_LINE)..place];
    before.iter().rposition(|byte| *byte == b'\n').is_some_and(|end| before[end + 1..].starts_with(b"-- "))
}

fn add_migration(executable: &mut [u8], name: &str, sql: &str) -> Result<()> {
    let digits = &executable[find(executable, DATABASE_VERSION)?[0] + DATABASE_VERSION.len()..];
    let digits = String::from_iter(digits.iter().copied().take_while(u8::is_ascii_digit).map(char::from));
    let last: u32 = digits.parse().context("the console's manifest has no number of a migration")?;
    let next = last + 1;
    replace(executable, &format!("{DATABASE_VERSION}{last}\""), &format!("{DATABASE_VERSION}{next}\""))?;

    let [file, first_words, last_words] = SPARE_FILE;
    let (start, end) = (find(executable, first_words)?[0], find(executable, last_words)?[0] + last_words.len());
    let content = executable.get(start..end).with_context(|| format!("{file} ends before it begins"))?;
    let content = String::from_utf8(content.to_vec()).with_context(|| format!("{file} is not one text"))?;
    replace(executable, &content, &format!("{sql:width$}", width = content.len()))?;
    replace(executable, file, &format!("{next:04}_{name}.sql"))
}

/// The offset of each occurrence. There is at least one.
fn find(executable: &[u8], text: &str) -> Result<Vec<usize>> {
    let pattern = Regex::new(&regex::escape(text))?;
    let places = Vec::from_iter(pattern.find_iter(executable).map(|found| found.start()));
    ensure!(!places.is_empty(), "the executable does not contain {text:?}; choose another text for this release");
    Ok(places)
}

fn replace(executable: &mut [u8], old: &str, new: &str) -> Result<()> {
    let places = find(executable, old)?;
    overwrite(executable, &places, old, new)
}

fn overwrite(executable: &mut [u8], places: &[usize], old: &str, new: &str) -> Result<()> {
    ensure!(old.len() == new.len(), "{new:?} cannot replace {old:?}, since their lengths differ");
    for &place in places {
        executable[place..place + new.len()].copy_from_slice(new.as_bytes());
    }
    Ok(())
}
