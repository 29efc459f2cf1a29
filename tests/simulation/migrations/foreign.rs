//! Files that were written for other tools.

#![allow(clippy::expect_used, clippy::panic, reason = "tests")]

use bko_sql_core::Dialect::Postgres;
use bko_sql_core::{Entry, Remark, Script, Style};

pub(super) const TESTS: &[(&str, fn())] = tests![
    a_file_commits_where_it_says,
    each_tool_s_marker_takes_a_file_out_of_the_transaction,
    text_is_rewritten_only_where_its_author_means_that,
    a_file_that_opens_a_quote_and_escapes_with_the_same_signs_is_refused,
    a_tool_s_file_without_an_undo_has_variables_only_where_some_are_given,
    remarks_have_their_lines,
    all_faults_of_a_file_come_at_once,
    white_space_at_the_end_is_no_edit,
    a_misspelt_down_marker_is_refused,
    instructions_to_a_tool_that_is_not_supported_are_refused_once,
];

/// Each segment as its number of statements, negative for one outside a transaction.
fn segments(text: &str) -> Vec<isize> {
    let script = Script::parse(Postgres, text).expect(text);
    script.runnable().expect(text);
    let length = |it: std::ops::Range<usize>| {
        if script.statements[it.start].form.transactional { it.len().cast_signed() } else { -1 }
    };
    script.segments().into_iter().map(length).collect()
}

fn sent(text: &str) -> Vec<String> {
    let bound = Script::parse(Postgres, text).unwrap().bind(&[("A".to_owned(), "a".to_owned())].into());
    bound.expect(text).queries.into_iter().map(|query| query.text).collect()
}

fn a_file_commits_where_it_says() {
    for (text, wanted) in [
        ("BEGIN; SELECT 1; SELECT 2; COMMIT;", &[2][..]),
        ("SELECT 1; START TRANSACTION; SELECT 2; END; SELECT 3", &[2, 1]),
        ("SELECT 1; COMMIT; CREATE INDEX CONCURRENTLY ON t (a); BEGIN; SELECT 2", &[1, -1, 1]),
        ("SELECT 1; BEGIN ISOLATION LEVEL SERIALIZABLE; SELECT 2; COMMIT", &[1, 1]),
        ("SET LOCAL ROLE a; SELECT 1; COMMIT; VACUUM", &[2, -1]),
        ("SET search_path = a; VACUUM; SELECT 1", &[1, -1, 1]),
        ("SELECT 1; REINDEX TABLE t; CLUSTER t USING i; SELECT 2", &[1, -1, -1, 1]),
        ("SET LOCAL lock_timeout = 1; REINDEX TABLE t; CLUSTER t", &[3]),
        ("DO $$ BEGIN LOOP SELECT 1; COMMIT; END LOOP; END $$", &[-1]),
        ("DO $$ BEGIN RAISE NOTICE '; COMMIT;'; CREATE TEMP TABLE t () ON COMMIT DROP; END $$", &[1]),
        ("-- nothing\n;", &[]),
        ("", &[]),
        ("BEGIN; COMMIT;", &[]),
        ("-- +goose Up\n-- +goose Down\nDROP TABLE t;", &[]),
        ("\\restrict x\nSET row_security = off;\nCREATE TABLE t ();\n\\unrestrict x\n", &[2]),
        ("-- +goose Up\n-- +goose StatementBegin\nSELECT 1\n-- +goose StatementEnd\nSELECT 2;", &[2]),
    ] {
        assert_eq!(segments(text), wanted, "{text}");
    }
}

fn each_tool_s_marker_takes_a_file_out_of_the_transaction() {
    let body = "SELECT 1; SET a.b = 1; BEGIN; SELECT 2; SELECT 3; COMMIT; SELECT 4;\n";
    for head in [
        "-- bko:no-transaction",
        "-- +goose NO TRANSACTION\n-- +goose Up",
        "-- migrate:up transaction:false",
        "-- +migrate Up notransaction",
        "-- no-transaction",
        "-- atlas:txmode none",
        "---- tern: disable-tx ----",
        "--! no-transaction",
        "-- transactional: false",
    ] {
        assert_eq!(segments(&format!("{head}\n{body}")), [-1, 1, 2, -1], "{head}");
    }
    assert_eq!(segments("-- +goose Up\nSELECT 1;\n-- +goose Down\n-- +goose NO TRANSACTION\n"), [-1]);
    assert_eq!(segments("-- migrate:up\nSELECT 1;\n-- migrate:down transaction:false\nSELECT 2"), [1]);
    assert_eq!(segments("SELECT '\n-- bko:no-transaction\n';\n-- no-transaction is needed\nSELECT 2"), [2]);
    let beside = Script::parse_with(Postgres, "SELECT 1", Style { transaction: Some(false), ..Style::default() });
    assert!(!beside.unwrap().statements[0].form.transactional);
}

fn text_is_rewritten_only_where_its_author_means_that() {
    for (text, wanted) in [
        (r#"SELECT $${"a": 1}$$, $${}$$, $${A}$$, '${A}'"#, r#"SELECT $${"a": 1}$$, $${}$$, $${A}$$, 'a'"#),
        ("SELECT $$${A}$$, $q$${A}$q$, '$$${A}'", "SELECT $$a$$, $q$a$q$, '$${A}'"),
        ("DO $$ SELECT '$${A}', ${A} $$", "DO $$ SELECT '${A}', a $$"),
        (r#"DO $_$ SELECT $${"a": 1} $$, $${A}$$, '$${A}' $_$"#, r#"DO $_$ SELECT $${"a": 1} $$, $${A}$$, '${A}' $_$"#),
        ("SELECT '$${A}$${A}', '$${A} $$'", "SELECT '${A}${A}', '${A} $$'"),
        ("-- migrate:up\nSELECT 'Total: $${amount}';\n-- migrate:down\n", "SELECT 'Total: $${amount}'"),
        ("-- bko:no-variables\nSELECT '${A} $${A}'", "SELECT '${A} $${A}'"),
        ("-- +goose Up\nSELECT '${A} $${A}';\n-- +goose Down\nSELECT 2", "SELECT '${A} $${A}'"),
        ("-- bko:variables\n-- migrate:up\nSELECT '${A}';\n-- migrate:down\nSELECT 2", "SELECT 'a'"),
        (
            "-- +goose Up\nSELECT '${A}',\n-- +goose ENVSUB ON\n'${A}',\n-- +goose ENVSUB OFF\n'${A}'",
            "SELECT '${A}',\n-- +goose ENVSUB ON\n'a',\n-- +goose ENVSUB OFF\n'${A}'",
        ),
    ] {
        assert_eq!(sent(text), [wanted]);
    }
}

fn a_file_that_opens_a_quote_and_escapes_with_the_same_signs_is_refused() {
    let text = "DO $$ SELECT '$${A}' $$;\nSELECT $${}$$;\nSELECT $${}$$";
    let problem = Script::parse(Postgres, text).unwrap_err().to_string();
    assert!(problem.contains("line 2, column 8: this $${ opens a quote"), "{problem}");
    let tagged = text.replace("$${}$$", "$json${}$json$");
    assert_eq!(sent(&tagged), ["DO $$ SELECT '${A}' $$", "SELECT $json${}$json$", "SELECT $json${}$json$"]);
}

fn a_tool_s_file_without_an_undo_has_variables_only_where_some_are_given() {
    let named = Style { is_foreign: true, ..Style::default() };
    for (head, style) in [("-- +goose Up", Style::default()), ("-- migrate:up", Style::default()), ("--", named)] {
        let script = Script::parse_with(Postgres, &format!("{head}\nSELECT 'Dear ${{A}}, $${{sum}}'"), style).unwrap();
        let sent = |names: &[&str]| {
            let bound = script.bind(&names.iter().map(|name| (name.to_string(), "a".to_owned())).collect());
            bound.map(|bound| bound.queries[0].text.clone()).map_err(|problem| problem.reason)
        };
        assert_eq!(sent(&[]).unwrap(), "SELECT 'Dear ${A}, $${sum}'");
        assert_eq!(sent(&["A"]).unwrap(), "SELECT 'Dear a, ${sum}'");
        assert_eq!(sent(&["B"]), Err("VariableMissing"));
        assert_eq!(script.remarks(), [(2, Remark::Optional("A")), (2, Remark::KeptEscape)]);
    }
    for text in ["-- +goose ENVSUB ON\nSELECT '${A}'", "create role app password '${A}'"] {
        let script = Script::parse(Postgres, &format!("-- +goose Up\n{text}")).unwrap();
        assert_eq!(script.bind(&Default::default()).unwrap_err().reason, "VariableMissing");
    }
}

fn remarks_have_their_lines() {
    let text = "SELECT '${A}',\n'$${B}', '${c.d}';\nALTER TYPE e ADD VALUE 'x';\nSELECT 'x'::e; COMMIT; SELECT 'x'";
    let wanted =
        [(1, Remark::Variable("A")), (2, Remark::Escape), (2, Remark::Misnamed("c.d")), (4, Remark::NewValue("'x'"))];
    assert_eq!(Script::parse(Postgres, text).unwrap().remarks(), wanted);
}

fn all_faults_of_a_file_come_at_once() {
    let text = "COPY t FROM stdin;\nO'Brien\n\\.\n\\connect a\nLISTEN a;\n-- bko:no-transactions\nSELECT 1);\nROLLBACK;\n\
                -- +goose ENVSUB ON\nSELECT $USER;\n-- atlas:delimiter //\nSELECT 'a";
    let faults = Script::read(Postgres, text, Style::default()).unwrap_err();
    assert_eq!(
        Vec::from_iter(faults.iter().map(|it| it.located().unwrap().0)),
        [1, 4, 5, 6, 7, 8, 10, 11, 12],
        "{faults:#?}"
    );
}

fn white_space_at_the_end_is_no_edit() {
    let script = |text| Script::parse(Postgres, text).unwrap();
    let mut row = Entry { checksum: script("SELECT 1;\n").checksum, ..Entry::default() };
    assert!(["SELECT 1;", "SELECT 1;\r\n\r\n\t"].iter().all(|text| script(text).is_text_of(&row)));
    assert!(!["SELECT 1", " SELECT 1;", "SELECT 1;\n--"].iter().any(|text| script(text).is_text_of(&row)));
    row.checksum = script("SELECT 1;\t \n\n").checksum;
    row.detail.trimmed = script("SELECT 1;\t \n\n").trimmed().to_owned();
    assert!(script("SELECT 1;").is_text_of(&row));
}

fn a_misspelt_down_marker_is_refused() {
    for marker in ["-- goose Down", "-- migrate: down", "-- +goose Down;"] {
        let script = Script::parse(Postgres, &format!("-- +goose Up\nSELECT 1;\n{marker}\nDROP TABLE t;")).unwrap();
        assert_eq!(script.runnable().unwrap_err().reason, "Undo", "{marker}");
    }
}

fn instructions_to_a_tool_that_is_not_supported_are_refused_once() {
    for (head, line, words) in [
        ("--liquibase formatted sql\n--changeset team:1\nSELECT 1;\n--changeset team:2 dbms:h2", 1, "Liquibase"),
        ("\u{feff}\r\n-- Liquibase  Formatted SQL logicalFilePath:a.sql\r", 2, "Liquibase"),
        ("SELECT 1;\n-- changeset team:2 context:test", 2, "Liquibase"),
        ("--preconditions onFail:MARK_RAN\n--precondition-sql-check expectedResult:0 SELECT 1", 1, "Liquibase"),
        ("--ignoreLines:1", 1, "Liquibase"),
        ("-- @DELIMITER |", 1, "semicolon"),
        ("-- atlas:import users.sql", 1, "including another file"),
        ("--!include functions/a.sql", 1, "including another file"),
        ("-- flyway:shouldExecute=false", 1, "every environment"),
    ] {
        let script = Script::parse(Postgres, &format!("{head}\nDROP TABLE parcels;")).unwrap();
        let [problem] = script.refusals() else { panic!("{head}: {:?}", script.refusals()) };
        assert_eq!((problem.reason, problem.located().unwrap().0), ("MarkerUnsupported", line), "{head}");
        assert!(problem.message.contains(words), "{head}: {problem}");
        assert!(script.bind(&Default::default()).is_err(), "{head}");
    }
    for head in ["-- Liquibase made this table", "-- changeset 12: parcels", "--> statement-breakpoint"] {
        assert_eq!(sent(&format!("{head}\nSELECT '\n--changeset a:1'")).len(), 1, "{head}");
    }
}
