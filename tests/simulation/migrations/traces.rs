//! Which tables of other tools hold migrations back.

use bko_sql_core::history::{History, Table, Tool};
use bko_sql_core::{Decision, Detail, Verb};
use serde_json::{Value, json};

pub(super) const TESTS: &[(&str, fn())] = tests![
    any_applied_row_counts_whatever_it_names,
    a_tool_that_has_applied_nothing_holds_nothing_back,
    no_takeover_leaves_a_renamed_file_to_run_again,
    the_decision_to_run_all_has_a_field_of_its_own_in_the_ledger,
];

/// Who has applied something, by a table with these rows. Its columns are those of the first.
fn applier(name: &str, rows: &Value) -> Option<&'static str> {
    let columns = rows[0].as_object().into_iter().flat_map(|row| row.keys().cloned()).collect();
    let keeper = Table { name: name.to_owned(), columns, ..Table::default() }.keeper()?;
    keeper.has_applied(rows.as_array().unwrap()).then_some(keeper.name)
}

fn any_applied_row_counts_whatever_it_names() {
    let flyway =
        |version: Option<&str>| json!([{"installed_rank": 1, "version": version, "type": "SQL", "success": true}]);
    for (name, rows, wanted) in [
        ("gorp_migrations", json!([{"id": "2024-01-10.0-fees.sql"}]), "sql-migrate"),
        ("gorp_migrations", json!([{"id": "fees.sql"}]), "sql-migrate"),
        ("shop_history", json!([{"id": "1-a.sql", "applied_at": "2024"}]), "sql-migrate or a similar tool"),
        ("versions", json!([{"id": 2, "version_id": 20_240_110, "is_applied": true}]), "goose"),
        ("goose_db_version", json!([{"other": "columns"}]), "goose"),
        ("schema_migrations", json!([{"version": 7, "dirty": false}]), "golang-migrate"),
        ("schema_migrations", json!([{"version": -1, "dirty": true}]), "golang-migrate"),
        ("schema_migrations", json!([{"version": "20240110120000"}]), "dbmate, Rails or a similar tool"),
        ("schema_migrations", json!([{"version": "first"}]), "dbmate, Rails or a similar tool"),
        ("schema_version", flyway(Some("1.2")), "Flyway"),
        ("flyway_schema_history", flyway(None), "Flyway"),
        ("databasechangelog", json!([{"id": "1"}]), "Liquibase"),
        ("changes", json!([{"MD5SUM": "9:a", "ORDEREXECUTED": 1, "ID": "1"}]), "Liquibase"),
        ("alembic_version_shop", json!([{"version_num": "be51c07d9a42"}]), "Alembic"),
        ("django_migrations", json!([{"app": "shop"}]), "Django"),
        ("knex_migrations", json!([{"name": "a.js"}]), "Knex"),
        ("__drizzle_migrations", json!([{"hash": "a"}]), "Drizzle"),
        ("shop_seaql_migrations", json!([{"version": "m20240101_000001_a"}]), "SeaORM"),
        ("SequelizeMeta", json!([{"name": "a.js"}]), "Sequelize"),
        ("__EFMigrationsHistory", json!([{"migration_id": "a"}]), "EF Core"),
        ("changelog", json!([{"id": 1, "applied_at": "2024", "description": "a"}]), "MyBatis"),
        ("migrations", json!([{"id": 1, "timestamp": 1, "name": "A1"}]), "a migration tool"),
        ("schema_version", json!([{"version": 3}]), "a migration tool"),
    ] {
        assert_eq!(applier(name, &rows), Some(wanted), "{name}: {rows}");
    }
}

fn a_tool_that_has_applied_nothing_holds_nothing_back() {
    let goose = |id, version, is| json!({"id": id, "version_id": version, "is_applied": is});
    for (name, rows) in [
        ("alembic_version", json!([])),
        ("goose_db_version", json!([goose(1, 0, true), goose(2, 1, true), goose(3, 1, false)])),
        ("flyway_schema_history", json!([{"installed_rank": 0, "version": null, "type": "SCHEMA", "success": true}])),
        ("atlas_schema_revisions", json!([{"version": ".atlas_cloud_identifier", "applied": 0, "total": 0}])),
        ("schema_migrations", json!([{"version": "-1", "dirty": 0, "sequence": "9"}])),
        ("schema_version", json!([{"version": 0}])),
        ("knex_migrations_lock", json!([{"index": 1, "is_locked": 0}])),
        ("databasechangeloglock", json!([{"id": 1, "locked": false}])),
        ("_bko_migrations", json!([{"order": 1}])),
        ("documents", json!([{"id": 1, "version": 2, "dirty": true}])),
        ("changelog", json!([{"id": 1, "text": "faster"}])),
    ] {
        assert_eq!(applier(name, &rows), None, "{name}: {rows}");
    }
}

fn no_takeover_leaves_a_renamed_file_to_run_again() {
    let cover = |applied: &[&str], paths: &[&str]| {
        let rows = Vec::from_iter(applied.iter().map(|id| json!({"id": id})));
        History::read(Tool::SqlMigrate, &rows).unwrap().cover(Tool::SqlMigrate, paths).map(|cover| cover.count)
    };
    for (paths, words) in [
        (&["01_a.sql", "02_b.sql"][..], "no row of sql-migrate's table matches a file"),
        (&["01_a.sql", "2_b.sql"], "but not 01_a.sql before it"),
        (&["1_a.sql", "2_renamed.sql", "3_c.sql"], "2_renamed.sql may be the same migration"),
        (&["1_a.sql"], "newer than every file"),
    ] {
        let said = cover(&["1_a.sql", "2_b.sql"], paths).unwrap_err();
        assert!(said.contains(words) && said.contains("`migrate baseline ORDER`"), "{said}");
    }
    assert_eq!(cover(&["1_a.sql", "2_b.sql"], &["2_b.sql", "3_c.sql"]), Ok(1), "an old file may be removed");
    assert_eq!(cover(&["1_a.sql", "fees.sql"], &["1_a.sql", "fees.sql", "taxes.sql"]), Ok(2));
}

/// A release that meets an unknown verb in `decision` cannot read the ledger.
fn the_decision_to_run_all_has_a_field_of_its_own_in_the_ledger() {
    let consent = Decision { verb: Verb::RunAll, by: "ada".into(), reason: "the queue's table".into() };
    let stored = json!(Detail { consent: Some(consent), ..Detail::default() });
    assert_eq!((&stored["decision"], &stored["consent"]["verb"]), (&Value::Null, &json!("run-all")));
    assert_eq!(json!(Detail::default()).get("consent"), None);
}
