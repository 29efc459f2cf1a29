//! No undo is ever among the statements that are sent.

use bko_simulation::sql::texts::compose;
use bko_sql_core::Dialect::{ClickHouse, Postgres};
use bko_sql_core::{Dialect, Problem, Script, Style, folder, undo};

pub(super) const TESTS: &[(&str, fn())] = tests![
    only_the_up_section_runs_and_the_checksum_is_of_the_whole_file,
    a_marker_in_a_string_or_in_a_sentence_is_none,
    what_may_be_an_undo_is_refused_with_its_line,
    a_heading_above_a_commented_statement_is_a_note_where_the_undo_has_its_own_file,
    no_text_below_a_down_marker_is_sent_wherever_quotes_and_comments_stand,
    an_undo_file_is_known_by_its_name,
];

/// The Up and Down markers of each tool.
const MARKERS: [(&str, &str); 14] = [
    ("-- +goose Up", "-- +goose Down"),
    ("--+goose up", "--  +goose down  "),
    ("-- +migrate Up notransaction", "-- +migrate Down notransaction"),
    ("-- migrate:up", "-- migrate:down"),
    ("--migrate:up transaction:false", "--migrate:down transaction:false"),
    ("", "---- create above / drop below ----"),
    ("-- // make parcels", "-- //@UNDO"),
    ("", "--//@UNDO"),
    ("-- !Ups", "-- !Downs (drops t)"),
    ("-- Up Migration", "-- Down Migration"),
    ("-- Up", "-- Down"),
    ("-- ==== UP ====", "-- ==== DOWN ===="),
    ("/* up */", "/* down */"),
    ("-- atlas:txtar\n-- migration.sql --", "-- down.sql --"),
];

fn sent(dialect: Dialect, text: &str) -> Result<Vec<String>, Problem> {
    let bound = Script::parse(dialect, text)?.bind(&[].into())?;
    Ok(bound.queries.into_iter().map(|query| query.text).collect())
}

fn only_the_up_section_runs_and_the_checksum_is_of_the_whole_file() {
    for ((up, down), dialect) in MARKERS.into_iter().flat_map(|pair| [(pair, Postgres), (pair, ClickHouse)]) {
        for (end, undo) in [(";\n", "DROP TABLE t;"), (";\r\n", "DROP TABLE 't; ${GONE}"), (";\n ", "BEGIN; \\q")] {
            let text = format!("{up}\nCREATE TABLE t (a int){end}{down}\n{undo}\n");
            assert_eq!(sent(dialect, &text), Ok(vec!["CREATE TABLE t (a int)".to_owned()]), "{text}");
        }
    }
    // As `sha256sum` gives it, and as ledgers have it.
    let script = Script::parse(Postgres, "-- +goose Up\nSELECT 1;\n-- +goose Down\nSELECT 2;\n").unwrap();
    assert_eq!(script.checksum, "dd598c66bb517d611b03e4853a1e284155a9823ab12a9f76a082b07d8db5da12");
}

fn a_marker_in_a_string_or_in_a_sentence_is_none() {
    for (text, count) in [
        ("-- Slow down the retries\nSELECT 'Download\n-- +goose Down\n'; SELECT 2", 2),
        ("-- +goose Up\nSELECT $$\n-- +goose Down\n$$; SELECT 2;\n-- +goose Down\nSELECT 3", 2),
        ("-- +goose Up\nSELECT 1;\n-- Rollback:\n-- DROP TABLE t;\nSELECT 2;\n-- +goose Down\nSELECT 3", 2),
        ("-- +goose Up\nSELECT 1;\n-- Down\nSELECT 2;", 2),
        ("SELECT 1; -- up\nSELECT 2; -- down\nSELECT 3", 3),
        ("-- Up\nSELECT 1; -- down\nSELECT 2", 2),
        ("SELECT 1;\n-- Revert the prices of May\nSELECT 2", 2),
        ("-- Rollback:\n-- DROP TABLE t;\nSELECT 1; SELECT 2", 2),
        ("SELECT 1;\n-- migrate down the old rows\nSELECT 2;\n-- Rollback\n-- DROP TABLE t;", 2),
    ] {
        assert_eq!(sent(Postgres, text).map(|all| all.len()), Ok(count), "{text}");
    }
    let update = "UPDATE t SET step = -1 -- down\nWHERE id = 7";
    for (up, down) in MARKERS {
        assert_eq!(sent(Postgres, &format!("{up}\n{update};\n{down}\nSELECT 1")), Ok(vec![update.to_owned()]), "{up}");
    }
}

/// These stay scripts, so that a ledger which has them as applied holds nothing back.
fn what_may_be_an_undo_is_refused_with_its_line() {
    for (text, reason, part) in [
        ("SELECT 1;\n-- DOWN\nDROP TABLE t;", "Undo", "line 2, column 1: the statements below"),
        ("-- Down\nDROP TABLE t;\n-- Up\nSELECT 1;", "Undo", "line 1, column 1"),
        ("-- Up\nSELECT 1;\n-- Down: drop t\nDROP TABLE t;", "Undo", "line 3, column 1"),
        ("-- Up\nSELECT 1;\n-- Rollback\n-- DROP TABLE t;\nSELECT 2;", "Undo", "line 3, column 1"),
        ("-- Up\nUPDATE t SET a = 1\n-- down\nWHERE id = 7;", "Undo", "line 3, column 1"),
        ("SELECT 1;\n-- migrate:down is not used here\nSELECT 2;", "Undo", "line 2, column 1"),
        ("-- migrate:up\nSELECT 1;\n-- migrate:down drops t\nDROP TABLE t;", "Undo", "line 3: this Down marker"),
        ("-- +goose Up\nSELECT $$\n-- +goose Down\n$$; DROP TABLE t;", "Undo", "line 3: this Down marker"),
        ("-- migrate:down\nDROP TABLE t;\n-- migrate:up\nSELECT 1;", "Undo", "line 3: nothing below"),
        (
            "-- +goose Down\nDROP TABLE t;\n-- +goose Up\nSELECT 1;",
            "Undo",
            "move this Up section above the Down marker",
        ),
        (
            "-- migrate:up\nSELECT 1;\n-- migrate:down\n-- migrate:up transaction:false\nVACUUM;",
            "Undo",
            "a separate file",
        ),
        ("DROP TABLE t;\n-- +goose Up\nSELECT 1;", "MarkerUnsupported", "line 1: this is above the Up marker"),
    ] {
        let problem = Script::parse(Postgres, text).unwrap().bind(&[].into()).err().unwrap();
        assert!(problem.reason == reason && problem.message.contains(part), "{text}: {problem:?}");
    }
}

fn a_heading_above_a_commented_statement_is_a_note_where_the_undo_has_its_own_file() {
    let count = |path: &str, middle: &str| {
        let style = Style { is_forward: folder::is_forward(path), ..Style::default() };
        let script = Script::parse_with(Postgres, &format!("SELECT 1;\n{middle}\nSELECT 2;"), style).unwrap();
        script.runnable().map(|script| script.statements.len()).map_err(|problem| problem.reason)
    };
    for note in ["-- Rollback\n-- DROP TABLE t;", "-- Down:\n/* drop table t; */", "-- Undo\n--\n-- DROP TABLE t"] {
        for path in ["1_a.up.sql", "2026-03-01-120000_a/up.sql", "1_a/migration.sql", "V1__a.sql"] {
            assert_eq!(count(path, note), Ok(2), "{path}: {note}");
        }
        assert_eq!(count("1_a.sql", note), Err("Undo"), "{note}");
    }
    for doubtful in ["-- Rollback", "-- Rollback\n-- This takes it back"] {
        assert_eq!(count("1_a.up.sql", doubtful), Err("Undo"), "{doubtful}");
    }
}

fn no_text_below_a_down_marker_is_sent_wherever_quotes_and_comments_stand() {
    let pieces = ["'", "\"", "`", "\\", "$$", "$a$", "/*", "*/", "--", "# ", ";", "(", ")", "\n", "E'", "é"];
    let (mut random, mut accepted) = (fastrand::Rng::with_seed(28), 0);
    for (seed, dialect) in (0..super::repetitions(30_000)).zip([Postgres, ClickHouse].into_iter().cycle()) {
        // Those whose Up marker says which tool reads the file.
        let (up, down) = MARKERS[[0, 1, 2, 3, 4, 8][random.usize(..6)]];
        let [forward, back] =
            [compose(dialect, seed).0, "DROP TABLE undone; SELECT undone".to_owned()].map(|mut text| {
                for _ in 0..random.usize(..3) {
                    text.insert_str(text.floor_char_boundary(random.usize(..=text.len())), pieces[random.usize(..16)]);
                }
                text
            });
        let text = format!("{up}\n{forward}\n{down}\nundone {back}");
        for statements in sent(dialect, &text).iter() {
            assert!(!statements.concat().contains("undone"), "seed {seed}: {text}");
            accepted += 1;
        }
    }
    assert!(accepted > 500, "{accepted}");
}

fn an_undo_file_is_known_by_its_name() {
    let beside = ["1_parcels.sql", "7_scale_down.sql"];
    assert!(undo::is_file("2_drop_a_down.sql", ["1_create_a_up.sql"]));
    assert!(undo::takes_back("1_drop.down.sql", "1_make.up.sql") && undo::takes_back("1_a_undo.sql", "1_a.sql"));
    assert!(undo::takes_back("1_undo_a.sql", "1_a.sql") && undo::takes_back("1_drop_down.sql", "1_make_up.sql"));
    assert!(undo::is_file("2_step 1_down.sql", ["1_step 1.sql"]) && !undo::is_file("2_rollback 2024.sql", beside));
    assert!(!undo::takes_back("5_add_can_undo.sql", "5_add_index.sql"));
    for file in [
        "2_x.down.sql",
        "2_x.undo.sql",
        "2_x_rollback.sql",
        "2_X.DOWN.sql",
        "2_parcels_down.sql",
        "2_down.sql",
        "2_a.down.postgres.sql",
        "2_a.down (1).sql",
        "2_a b.down(1).sql",
        "2_a.down - Kopie.sql",
        "2_a.down_old.sql",
        "2_parcels_down - Copy.sql",
        "2_parcels_down copy 2.sql",
    ] {
        assert!(undo::is_file(file, beside), "{file}");
    }
    for file in ["2_x.up.sql", "7_scale_down.sql", "2_countdown.sql", "2_rollback_log.sql", "2.sql", "2_é.sql"] {
        assert!(!undo::is_file(file, beside), "{file}");
    }
}
