//! What an import says to `import.sh` around the dump, and what it learns from the answer. Pure.

use serde::Deserialize;

/// What the pod prints once the transaction is committed. Nothing else counts as success.
pub(super) const COMMITTED: &str = "bko-import-committed";
const ANALYZED: &str = "bko-import-analyzed";
/// What it prints when it loads nothing more.
pub(super) const FAILED: &str = "bko-import-failed";

/// The limits that the app has set for its own sessions must not stop an import.
const BEGIN: &str = "BEGIN READ WRITE; SET client_min_messages = error; SELECT set_config(name, '0', false) \
    FROM pg_settings WHERE name IN ('statement_timeout', 'idle_in_transaction_session_timeout', 'transaction_timeout');";
const REFUSE_TABLES: &str = "DO $$BEGIN IF EXISTS (SELECT FROM pg_catalog.pg_tables WHERE schemaname !~ \
    '^(pg_|information_schema$)') THEN RAISE 'the database has tables' USING HINT = \
    'pass --replace to drop all that it holds, or import into a new database'; END IF; END$$;";
/// While this waits for a transaction of the app, the app's other queries wait behind it.
const DROP_ALL: &str = "SET lock_timeout = '60s'; DROP OWNED BY CURRENT_USER CASCADE; RESET lock_timeout; \
    CREATE SCHEMA IF NOT EXISTS public;";
const SETTINGS: &str = include_str!("settings.sql");

/// The line that comes before the dump.
pub(super) fn begin(replace: bool) -> String {
    let code = SETTINGS.lines().map(str::trim).filter(|line| !line.starts_with("--"));
    let settings = Vec::from_iter(code).join(" ");
    format!("{BEGIN} {} {settings}\n", if replace { DROP_ALL } else { REFUSE_TABLES })
}

/// What psql does after the commit. ANALYZE comes last, so that its failure takes nothing else away.
pub(super) fn after_commit(replace: bool) -> String {
    format!(
        "\\echo {COMMITTED}\n\\o\nSET client_encoding = 'UTF8'; SET client_min_messages = error;\n\
         SELECT * FROM pg_temp.bko_report({replace});\nANALYZE;\n\\echo {ANALYZED}\n"
    )
}

/// A row of `bko_report`.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
enum Row {
    Notice(String),
    Warning(String),
}

/// What the pod has printed so far.
#[derive(Default)]
pub(super) struct Answer {
    pub(super) is_committed: bool,
    pub(super) is_analyzed: bool,
    pub(super) notices: Vec<String>,
    pub(super) warnings: Vec<String>,
}

impl Answer {
    pub(super) fn read(&mut self, line: &str) {
        match line {
            COMMITTED => self.is_committed = true,
            ANALYZED => self.is_analyzed = true,
            _ if !self.is_committed => {}
            _ => match serde_json::from_str(line) {
                Ok(Row::Notice(text)) => self.notices.push(text),
                Ok(Row::Warning(text)) => self.warnings.push(text),
                Err(_) => {}
            },
        }
    }
}

/// How to fix the failure of which psql has said this.
pub(super) fn hint(errors: &str) -> &'static str {
    if errors.contains("permission denied to create extension") || errors.contains("\" is not available") {
        return "first add that extension to the database with `bko-install app pg update NAME --extension EXTENSION`";
    }
    if errors.contains("due to lock timeout") {
        return "a backup or a long transaction is using the database; wait for it to end, or stop the app";
    }
    let is_in_function = errors.lines().any(|line| line.starts_with("CONTEXT:") && line.contains(" function "));
    if is_in_function && errors.contains("does not exist") {
        return "a function refers to an object without its schema, which PostgreSQL 17 and later cannot resolve in an \
             index or a materialized view; run `ALTER FUNCTION … SET search_path = …` in the source database and \
             dump it again, or import into a database with --version 16";
    }
    if errors.lines().any(|line| line.contains("ERROR:  relation ") || line.contains("ERROR:  table "))
        && errors.contains("does not exist")
    {
        return "if the dump was created with --clean, create it without that flag or add --if-exists; --replace \
             empties the database";
    }
    "see the lines above for the cause"
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_beginning_is_one_line_that_no_comment_cuts_short() {
        let line = begin(true);
        assert_eq!((line.lines().count(), line.contains("-- "), line.contains('\\')), (1, false, false));
    }

    #[test]
    fn only_what_follows_the_commit_is_a_report() {
        let mut answer = Answer::default();
        for line in [r#"{"warning": "a row"}"#, COMMITTED, r#"{"warning": "dropped"}"#, r#"{"notice": "applied"}"#] {
            answer.read(line);
        }
        assert_eq!([answer.warnings, answer.notices], [["dropped"], ["applied"]]);
        assert!(answer.is_committed && !answer.is_analyzed);
    }

    #[test]
    fn an_extension_that_needs_a_superuser_has_its_own_hint() {
        for error in ["permission denied to create extension \"vector\"", "extension \"vector\" is not available"] {
            assert!(hint(&format!("psql:<stdin>:9: ERROR:  {error}\n")).contains("--extension"), "{error}");
        }
    }

    #[test]
    fn a_name_that_a_function_does_not_find_has_its_own_hint() {
        let error = "psql:<stdin>:9: ERROR:  function digits(text) does not exist\n";
        assert!(hint(&format!("{error}CONTEXT:  SQL function \"norm\" during inlining\n")).contains("ALTER FUNCTION"));
        assert_eq!(hint(error), "see the lines above for the cause");
        assert!(hint("psql:<stdin>:21: ERROR:  relation \"public.n\" does not exist\n").contains("--clean"));
    }
}
