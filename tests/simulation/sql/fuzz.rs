//! The fuzz target for the text of a migration.

use bko_sql_core::{Dialect, Script};

/// Panics if splitting or interpolation panics or breaks a promise. Returns how many dialects accept the bytes.
pub fn check(data: &[u8]) -> usize {
    let text = String::from_utf8_lossy(data);
    let scripts = [Dialect::Postgres, Dialect::ClickHouse].map(|dialect| Script::parse(dialect, &text));
    for script in scripts.iter().flatten() {
        assert!(script.segments().into_iter().flatten().eq(0..script.statements.len()), "{text:?}");
        let count = |text: &str| Script::parse(script.dialect, text).map(|again| again.statements.len());
        assert!(script.remarks().iter().all(|(line, _)| *line <= text.split('\n').count()), "{text:?}");
        for statement in script.statements.iter().filter(|statement| !statement.text.starts_with('\u{feff}')) {
            assert_eq!(count(&statement.text), Ok(1), "{text:?}");
        }
        // No value gets out of its literal.
        let values = script.variables().into_iter().map(|name| (name.to_owned(), "\\'; DROP '; x".to_owned()));
        for query in script.bind(&values.collect()).iter().flat_map(|bound| &bound.queries) {
            assert!(count(&query.text).unwrap_or(1) == 1, "{text:?}");
        }
    }
    scripts.iter().flatten().count()
}
