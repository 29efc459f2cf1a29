//! Texts composed of known statements. Each statement adds one row to the table `t (v)`.

use bko_sql_core::Dialect;

const BOTH: &[&str] = &[
    "INSERT INTO t VALUES ('a;b')",
    "insert into t select 'it''s; -- no comment'",
    "INSERT INTO t SELECT /* ; ' */ '/*;'",
    "INSERT INTO t -- ; \"\nSELECT 'é;\n😀' AS \"a;'b\"",
    "INSERT INTO t SELECT 'COMMIT; $$ http://x ('",
];

const POSTGRES: &[&str] = &[
    r"INSERT INTO t SELECT 'c:\'",
    r"INSERT INTO t SELECT E'\';\xc3\xa9\\'",
    "INSERT INTO t SELECT $a$ $$; ' $b$ $a$ AS a$b$",
    "INSERT INTO t SELECT 1 <-- ;'\n2",
    "INSERT INTO t SELECT 1 # 2 /* /* ; */ ; */ + (r)._a FROM (SELECT 1 AS _a) r",
    "DO $$ BEGIN INSERT INTO t VALUES (';'); END $$",
];

const CLICKHOUSE: &[&str] = &[
    r"INSERT INTO t SELECT '\';\\'",
    r"INSERT INTO t SELECT 'x' AS `a\`;'`",
    "INSERT INTO t SELECT $a$;'$a$",
    "INSERT INTO t SELECT # ;'\n 'x'",
    "INSERT INTO t SELECT // ;'\n 'x'",
];

const GAPS: &[&str] = &["", " ", "\n", "\r\n\t", " -- ;'\n", "/* ; \" */", ";"];

/// A text, and the statements in it.
pub fn compose(dialect: Dialect, seed: u64) -> (String, Vec<&'static str>) {
    let mut random = fastrand::Rng::with_seed(seed);
    let known = [BOTH, if dialect == Dialect::Postgres { POSTGRES } else { CLICKHOUSE }].concat();
    let statements: Vec<_> = (0..random.usize(1..5)).map(|_| known[random.usize(..known.len())]).collect();
    let mut gap = || GAPS[random.usize(..GAPS.len())];
    (statements.iter().map(|it| [gap(), it, gap()].concat()).collect::<Vec<_>>().join(";"), statements)
}
