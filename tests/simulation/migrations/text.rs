//! Splitting, forms, interpolation and scrubbing.

use bko_simulation::sql::texts::compose;
use bko_sql_core::Dialect::{ClickHouse, Postgres};
use bko_sql_core::{Bound, Dialect, Problem, SIZE_LIMIT, Script};

pub(super) const TESTS: &[(&str, fn())] = tests![
    composed_texts_split_back_into_their_statements,
    mutated_texts_pass_the_fuzz_target,
    bad_text_is_refused_with_place_and_remedy,
    what_fits_into_no_transaction_is_a_segment,
    only_a_guard_on_everything_makes_a_statement_repeatable,
    several_targets_make_a_statement_compound,
    a_value_stays_where_it_is_put,
    a_value_is_scrubbed_even_if_cut_folded_or_escaped,
];

fn composed_texts_split_back_into_their_statements() {
    for (seed, dialect) in (0..super::repetitions(10_000)).zip([Postgres, ClickHouse].into_iter().cycle()) {
        let (text, statements) = compose(dialect, seed);
        let script = Script::parse(dialect, &text).expect(&text);
        assert_eq!(script.statements.iter().map(|it| &it.text).collect::<Vec<_>>(), statements);
    }
}

fn mutated_texts_pass_the_fuzz_target() {
    let pieces =
        ["'", "\"", "`", "\\", "$", "${A}", "${A}", "$${", "/*", "*/", "--", ";", "(", ")", "é", "\n", "E", "._"];
    let (mut random, mut accepted) = (fastrand::Rng::with_seed(1), 0);
    for (seed, dialect) in (0..super::repetitions(20_000)).zip([Postgres, ClickHouse].into_iter().cycle()) {
        let mut bytes = compose(dialect, seed).0.into_bytes();
        for _ in 0..random.usize(1..4) {
            let at = random.usize(..bytes.len());
            bytes.splice(at..at + random.usize(..2), pieces[random.usize(..pieces.len())].bytes());
        }
        accepted += bko_simulation::sql::fuzz::check(&bytes);
    }
    assert!(accepted > 500, "{accepted}");
}

fn bad_text_is_refused_with_place_and_remedy() {
    for (dialect, text, reason, part) in [
        (Postgres, "SELECT 1;\nSELECT é, 'a", "Unsplittable", "line 2, column 11"),
        (Postgres, "DO $x$ a;\n", "Unsplittable", "line 1, column 4"),
        (ClickHouse, "SELECT (1; SELECT 2", "Unsplittable", "line 1, column 8"),
        (Postgres, "SELECT 1 --\r;COMMIT", "Unsplittable", "carriage return"),
        (Postgres, "SELECT 1; rollback", "TransactionControl", "column 11: a migration either commits"),
        (Postgres, "\\i other.sql", "ClientCommand", "psql"),
        (Postgres, "COPY t (a) FROM stdin;\n1\n\\.", "InlineData", "INSERT"),
        (Postgres, "COPY t (a) FROM stdin;\nO'Brien\n\\.", "InlineData", "INSERT"),
        (ClickHouse, "INSERT INTO t FORMAT CSV 1;2", "InlineData", "VALUES"),
        (Postgres, "SELECT 1;\nBEGIN; SELECT 2", "TransactionControl", "line 2: this transaction is never committed"),
        (
            Postgres,
            "BEGIN;\nVACUUM; COMMIT",
            "TransactionControl",
            "line 2: this statement cannot run in a transaction",
        ),
        (Postgres, "SET TRANSACTION READ ONLY", "TransactionControl", "only its isolation level"),
        (ClickHouse, "BEGIN TRANSACTION; COMMIT", "TransactionControl", "runs each statement separately"),
        (Postgres, "SET client_encoding = 'LATIN1'", "SessionState", "UTF-8"),
        (Postgres, "SET standard_conforming_strings = off", "SessionState", "E'"),
        (Postgres, "CREATE TEMP TABLE t ();\nVACUUM", "SessionState", "line 2: this statement may run in a different"),
        (Postgres, "SET LOCAL search_path=a;\nCREATE INDEX CONCURRENTLY i ON t (v)", "SessionState", "line 2"),
        (Postgres, "SET /* as */ LOCAL ROLE a;\nVACUUM; CREATE TABLE t ()", "SessionState", "setting of line 1"),
        (Postgres, "SELECT pg_catalog.set_config('role', 'a', true); VACUUM", "SessionState", "setting of line 1"),
        (Postgres, "DO $$ BEGIN set  local role a; END $$; VACUUM", "SessionState", "setting of line 1"),
        (Postgres, "WITH s AS (SELECT set_config('a', 'b', false)) TABLE s; VACUUM", "SessionState", "plain SET"),
        (ClickHouse, "SET ROLE a", "SessionState", "SETTINGS"),
        (ClickHouse, "SET max_threads = 1, database = 'other'", "SessionState", "SETTINGS"),
        (ClickHouse, "SET log_comment = '${SECRET}'", "SessionState", "SETTINGS"),
        (ClickHouse, "USE other", "SessionState", "fully qualified names"),
        (Postgres, &" ".repeat(SIZE_LIMIT + 1), "TooLarge", "900 KiB"),
    ] {
        let problem = Script::parse(dialect, text).unwrap_err();
        assert!(problem.reason == reason && problem.message.contains(part), "{text:.80}: {problem:?}");
    }
    let problem = Script::from_statements(
        Postgres,
        &["SELECT 1".into(), "SELECT 1; SELECT 2".into()],
        bko_sql_core::Style::default(),
    )
    .unwrap_err();
    assert_eq!(problem.message, "statements[1]: expected one statement, got 2");
}

fn what_fits_into_no_transaction_is_a_segment() {
    let text = "CREATE FUNCTION f() RETURNS int BEGIN ATOMIC SELECT CASE WHEN true THEN 1 END; END;
        CREATE RULE r AS ON INSERT TO t DO (SELECT 1; SELECT 2); CREATE UNIQUE INDEX CONCURRENTLY ON t (a); VACUUM;
        REFRESH MATERIALIZED VIEW CONCURRENTLY v; SELECT 'VACUUM'; CREATE DATABASE d; SET LOCAL ROLE a; SELECT 1";
    let script = Script::parse(Postgres, text).unwrap();
    assert_eq!(script.segments(), [0..2, 2..3, 3..4, 4..6, 6..7, 7..9]);
    assert_eq!(Script::parse(Postgres, &text.replace('\n', "\r\n")).unwrap(), script);
}

fn only_a_guard_on_everything_makes_a_statement_repeatable() {
    for (text, repeatable) in [
        ("create table if not exists t (a UInt8) ENGINE = Log", true),
        ("CREATE OR REPLACE VIEW v AS SELECT 1", true),
        ("ALTER TABLE t ADD COLUMN IF NOT EXISTS a Decimal(9, 2), ADD COLUMN IF NOT EXISTS b UInt8", true),
        ("ALTER TABLE t ADD COLUMN IF NOT EXISTS a UInt8, UPDATE n = n + 1 WHERE 1", false),
        ("ALTER TABLE t DROP COLUMN IF EXISTS a, RENAME COLUMN IF EXISTS b TO a", false),
        ("CREATE TABLE IF NOT EXISTS t ENGINE = Log AS SELECT 1", false),
        ("CREATE OR REPLACE TABLE t ENGINE = Log AS SELECT a * 100 FROM t", false),
        ("CREATE MATERIALIZED VIEW IF NOT EXISTS v ENGINE = Log POPULATE AS SELECT 1", false),
        ("CREATE /* IF NOT EXISTS */ VIEW v AS SELECT ' IF NOT EXISTS '", false),
        ("DROP TABLE IF EXISTS a PARALLEL WITH INSERT INTO t SELECT 1", false),
    ] {
        assert_eq!(Script::parse(ClickHouse, text).unwrap().statements[0].form.repeatable, repeatable, "{text}");
    }
}

fn several_targets_make_a_statement_compound() {
    for (text, compound) in [
        ("EXCHANGE TABLES a AND b", false),
        ("exchange tables a and b, c and d", true),
        ("DROP TABLE a,b", true),
        ("ALTER TABLE t ADD COLUMN a Decimal(9, 2), DROP COLUMN b", false),
        ("ALTER TABLE t ADD COLUMN a UInt8, UPDATE n = n + 1 WHERE 1", true),
        ("CREATE TABLE a (n UInt8) ENGINE = Log PARALLEL WITH DROP TABLE b", true),
        ("INSERT INTO t SELECT 1, 2", false),
    ] {
        assert_eq!(Script::parse(ClickHouse, text).unwrap().statements[0].form.compound, compound, "{text}");
    }
}

fn bind(dialect: Dialect, text: &str, value: &str) -> Result<Bound, Problem> {
    Script::parse(dialect, text)?.bind(&[("A".to_owned(), value.to_owned())].into())
}

fn a_value_stays_where_it_is_put() {
    for (dialect, text, value, expected) in [
        (Postgres, "SELECT '${A}', E'${A}'", r"\'", Ok(r"SELECT '\''', E'\\'''")),
        (ClickHouse, "SELECT '$${A}' /* ${B} */ FROM ${A}", "a.b", Ok("SELECT '${A}' /* ${B} */ FROM a.b")),
        (Postgres, "SELECT ${B}", "unused", Err("VariableMissing")),
        (Postgres, "SELECT ${A}", "1;2", Err("VariableUnsafe")),
        (Postgres, "DELETE FROM ${A} WHERE old", "t--", Err("VariableUnsafe")),
        (Postgres, "DO $$ UPDATE t SET a = ${A} WHERE old $$", "7--", Err("VariableUnsafe")),
        (Postgres, "DO $$ UPDATE t SET a = a -${A} WHERE old $$", "-7", Err("VariableUnsafe")),
        (
            Postgres,
            "SELECT set_config('a', lower('${A}'), true)",
            "b--",
            Ok("SELECT set_config('a', lower('b--'), true)"),
        ),
        (Postgres, "${A}", "COMMIT", Err("VariableUnsafe")),
        (Postgres, "DO $$ '${A}' $$", "x$$", Err("VariableUnsafe")),
        (Postgres, "SELECT E''\n'${A}'", r"x\'", Err("VariableUnsafe")),
        (ClickHouse, r"SELECT '\${A}'", "'x", Err("VariableUnsafe")),
    ] {
        let bound = bind(dialect, text, value).inspect_err(|problem| assert!(!problem.message.contains(value)));
        assert_eq!(bound.as_ref().map(|it| it.queries[0].text.as_str()).map_err(|it| it.reason), expected, "{text}");
    }
}

fn a_value_is_scrubbed_even_if_cut_folded_or_escaped() {
    let bound = bind(Postgres, "SELECT '${A}'", "Hu'nter2-Zebra").unwrap();
    assert_eq!(bound.scrub("at Hu''nter2-Zebra, hu\\'nter2… and\nZEBRA."), "at ***, ***… and ***.");
}
