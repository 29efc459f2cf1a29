//! The folders and tables of other tools.

use bko_sql_core::folder::Folder;
use bko_sql_core::history::{History, Tool};
use serde_json::{Value, json};

pub(super) const TESTS: &[(&str, fn())] = tests![
    files_run_in_their_tool_s_order_and_keep_their_orders_as_the_history_grows,
    what_cannot_run_as_its_tool_runs_it_is_named,
    sql_migrate_s_files_run_by_number_and_then_by_name,
    advice_to_rename_says_what_that_means_for_a_takeover,
    a_table_covers_what_its_tool_would_not_run_again,
    what_its_tool_would_not_run_is_left_out_or_refused,
    a_file_that_atlas_has_skipped_is_not_taken_as_applied,
];

fn read<'a>(paths: &[&'a str]) -> Folder<'a> {
    Folder::read(paths, &|path| match path {
        _ if path.contains("dbmate") => Some("-- migrate:up".into()),
        _ if path.contains("alembic") => Some("def upgrade() -> None:".into()),
        _ => None,
    })
}

/// Ledgers have these numbers.
fn files_run_in_their_tool_s_order_and_keep_their_orders_as_the_history_grows() {
    for wanted in [
        &[("9_x.sql", 9), ("10-y.sql", 10), ("11.up.sql", 11)][..],
        &[
            ("V1__a.sql", 1_000_000_000_000),
            ("z/V1_2__a.sql", 1_002_000_000_000),
            ("V1.10.1__a.sql", 1_010_001_000_000),
            ("V2026.03.01.12.30.45__a.sql", 2_026_003_001_123_045),
            ("V20260301.1230__a.sql", 102_026_030_100_123_000),
            ("V20260301120000__a.sql", 1_020_260_301_120_000_000),
        ],
        &[
            ("0_init/migration.sql", 999_999_999_999_900),
            ("20260315120000_a/migration.sql", 2_026_031_512_000_000),
            ("20260315120000_b/migration.sql", 2_026_031_512_000_001),
            ("20260315_short/migration.sql", 2_026_031_599_999_900),
            ("20260401120000_c/migration.sql", 2_026_040_112_000_000),
        ],
        &[
            ("00000000000000_diesel_initial_setup/up.sql", 0),
            ("2026-03-01-120000_a/up.sql", 2_026_030_112_000_000),
            ("2026-03-01-120000-0001_b/up.sql", 2_026_030_112_000_001),
        ],
    ] {
        for count in 1..=wanted.len() {
            let folder = read(&Vec::from_iter(wanted[..count].iter().rev().map(|(path, _)| *path)));
            assert_eq!(Vec::from_iter(folder.files.iter().map(|it| (it.path, it.order))), wanted[..count]);
            assert!(folder.faults.is_empty() && folder.warnings.is_empty(), "{folder:?}");
        }
    }
}

fn what_cannot_run_as_its_tool_runs_it_is_named() {
    for (paths, path, words) in [
        (&["20260301120000000000_a.sql"][..], "20260301120000000000_a.sql", "larger than 9223372036854775807"),
        (&["V1__a.sql", "R__view.sql"], "R__view.sql", "repeatable migrations are not supported"),
        (&["V1__a.sql", "B1__all.sql"], "B1__all.sql", "baseline"),
        (&["V1__a.sql", "afterMigrate.sql"], "afterMigrate.sql", "callbacks"),
        (&["V1.20260301120000__a.sql"], "V1.20260301120000__a.sql", "cannot be converted to an order"),
        (&["1_a.sql", "2_b.go", "embed.go"], "2_b.go", "in code"),
        (&["m20240101_000001_create_parcels.rs", "lib.rs"], "m20240101_000001_create_parcels.rs", "in code"),
        (&["1_a.sql", "be51c07d9a42_add_weight.py", "env.py"], "be51c07d9a42_add_weight.py", "in code"),
        (&["1_a.sql", "abcdefabcdef_add_weight.py"], "abcdefabcdef_add_weight.py", "in code"),
        (&["1_a.sql", "alembic_weight.py", "__init__.py"], "alembic_weight.py", "in code"),
        (&["1_a.sql", "Version20240101120000.php"], "Version20240101120000.php", "in code"),
        (&["embed.go", "README.md"], "embed.go", "files but no migration"),
        (&["atlas.sum"], "atlas.sum", "files but no migration"),
        (&["U1__a.sql"], "U1__a.sql", "files but no migration"),
        (&["0000_a.sql", "meta/0000_snapshot.json", "meta/_journal.json"], "meta/", "these 2 files are not migrations"),
        (&["env.py", "versions/a.py", "versions/b.py"], "versions/", "2 files of code"),
        (&["1_a.sql", "V2__b.sql"], "V2__b.sql", "a different tool than 1_a.sql"),
        (&["1_a.sql", "schema.sql", "README"], "schema.sql", ".dkignore"),
        (&["1_a/down.sql"], "1_a/down.sql", "rename"),
        (&["9_dbmate.sql", "10_dbmate.sql"], "9_dbmate.sql", "its original tool runs it afterwards"),
        (&["9_a.sql", "10_a.sql", "atlas.sum"], "9_a.sql", "its original tool runs it afterwards"),
    ] {
        let faults = read(paths).faults;
        assert!(matches!(&faults[..], [(found, said)] if *found == path && said.contains(words)), "{faults:?}");
    }
    for (paths, words) in [
        (&["20260301120000_a.sql", "20260315_b.sql"][..], "runs before 20260301120000_a.sql"),
        (&["1_a.sql", "2026_03_01_120000_b.sql"], "order number is 2026"),
        (&["1_a.up.sql", "2_b.sql", "3_c.up.sql", "4_d.sql"], "golang-migrate skips it"),
    ] {
        let warnings = read(paths).warnings;
        assert!(matches!(&warnings[..], [(found, said)] if *found == paths[1] && said.contains(words)), "{warnings:?}");
    }
}

fn read_sql_migrate<'a>(paths: &[&'a str]) -> Folder<'a> {
    Folder::read(paths, &|path| (!path.contains("plain")).then_some("-- +migrate Up\r\nSELECT 1;".into()))
}

/// Ledgers have these numbers. Up to the first tie they are those that the names begin with.
fn sql_migrate_s_files_run_by_number_and_then_by_name() {
    for wanted in [
        &[
            ("2023-01-20.0-initial.sql", 2023),
            ("2024-01-10.0-sign-up.sql", 2024),
            ("2024-02-20.1-to-cents.sql", 2_024_022_010_000_000),
            ("2024-02-20.10-tenth.sql", 2_024_022_010_000_001),
            ("2024-02-20.2-scale-down.sql", 2_024_022_020_000_000),
            ("2025-01-01.0-next.sql", 2_025_010_100_000_000),
        ][..],
        &[
            ("20240101-a.sql", 20_240_101),
            ("20240101-b.sql", 1_000_002_024_010_100),
            ("20240102-plain.sql", 1_000_002_024_010_200),
        ],
        &[
            ("9_a.sql", 9),
            ("10a.sql", 10),
            ("fees-1.sql", 5_717_921_139_000_000),
            ("fees-2.sql", 5_717_921_139_000_001),
        ],
    ] {
        for count in 1..=wanted.len() {
            let folder = read_sql_migrate(&Vec::from_iter(wanted[..count].iter().rev().map(|(path, _)| *path)));
            assert_eq!(Vec::from_iter(folder.files.iter().map(|it| (it.path, it.order))), wanted[..count]);
            assert!(folder.faults.is_empty() && folder.warnings.is_empty(), "{folder:?}");
            assert!(folder.files.iter().all(|file| file.style.variables.is_none()), "{folder:?}");
        }
    }
    let orders = |paths| Vec::from_iter(read_sql_migrate(paths).files.iter().map(|file| file.order));
    assert_eq!(orders(&["1_a.sql", "1_plain.sql", "2_b.sql"]), [1, 1, 2], "only that tool allows a tie");
    let doubtful = read_sql_migrate(&["1_a.sql", "1_a_down.sql", "2_b.sql"]);
    assert_eq!(Vec::from_iter(doubtful.files.iter().map(|file| file.order)), [1, 2]);
    assert!(matches!(&doubtful.faults[..], [("1_a_down.sql", said)] if said.contains("sql-migrate would run it")));
}

fn advice_to_rename_says_what_that_means_for_a_takeover() {
    for paths in [
        &["2026_03_01_120000_b.sql"][..],
        &["9_dbmate.sql", "10_dbmate.sql"],
        &["20260301120000000000_a.sql"],
        &["1_a.sql", "V2__b.sql"],
        &["V1.20260301120000__a.sql"],
        &["V1__a.sql", "B1__all.sql"],
        &["fees.sql"],
    ] {
        let Folder { faults, warnings, .. } = read(paths);
        let said = [faults, warnings].concat();
        assert!(matches!(&said[..], [(_, said)] if said.contains("`migrate baseline ORDER`")), "{said:?}");
    }
}

fn cover(tool: Tool, rows: &Value, paths: &[&str]) -> Result<usize, String> {
    Ok(History::read(tool, rows.as_array().unwrap())?.cover(tool, paths)?.count)
}

fn a_table_covers_what_its_tool_would_not_run_again() {
    let (numbered, flyway) = (["1_a.sql", "02_b.sql", "3_c.sql"], ["V1__a.sql", "V1_1__b.sql", "V2__c.sql"]);
    let goose = |id, version, is| json!({"id": id, "version_id": version, "is_applied": is});
    let run =
        |rank, version, kind, is| json!({"installed_rank": rank, "version": version, "type": kind, "success": is});
    let (prisma, now) = (["1_a/migration.sql", "2_b/migration.sql"], Some("2026"));
    let tried = |name, end: Option<&str>, back: Option<&str>| json!({"migration_name": name, "finished_at": end, "rolled_back_at": back});
    let atlas = |version, kind, applied| json!({"version": version, "type": kind, "applied": applied, "total": 2});
    for (tool, rows, paths, wanted) in [
        (
            Tool::Goose,
            json!([goose(10, 2, false), goose(1, 0, true), goose(2, 1, true), goose(9, 2, true)]),
            &numbered[..],
            Ok(1),
        ),
        (Tool::Goose, json!([goose(1, 1, true), goose(2, 3, true)]), &numbered, Err("but not 02_b.sql before it")),
        (Tool::Goose, json!([goose(1, 1, true), goose(2, 4, true)]), &numbered, Err("4, which is newer")),
        (Tool::Goose, json!([goose(1, 0, true)]), &numbered, Err("none of these")),
        (Tool::GolangMigrate, json!([{"version": 2, "dirty": false}]), &numbered, Ok(2)),
        (Tool::GolangMigrate, json!([{"version": 2, "dirty": true}]), &numbered, Err("dirty: 2 has failed")),
        (
            Tool::GolangMigrate,
            json!([{"version": "3", "dirty": 0, "sequence": "12"}, {"version": "3", "dirty": 1, "sequence": "9"}]),
            &numbered,
            Ok(3),
        ),
        (Tool::GolangMigrate, json!([{"version": "1"}]), &numbered, Err("no column dirty")),
        (Tool::Dbmate, json!([{"version": 2, "dirty": false}]), &numbered, Err("the table belongs to golang-migrate")),
        (Tool::Flyway, json!([run(1, "1.1", "BASELINE", true)]), &flyway, Ok(2)),
        (
            Tool::Flyway,
            json!([run(1, "1.0", "SQL", true), run(2, "1.1", "SQL", true), run(3, "1.1", "UNDO_SQL", true)]),
            &flyway,
            Ok(1),
        ),
        (Tool::Flyway, json!([run(1, "1", "SQL", true), run(2, "1.1", "SQL", false)]), &flyway, Err("flyway repair")),
        (Tool::Prisma, json!([tried("1_a", now, None), tried("2_b", None, now)]), &prisma, Ok(1)),
        (Tool::Prisma, json!([tried("1_a", now, None), tried("2_b", None, None)]), &prisma, Err("2_b has failed")),
        (Tool::Atlas, json!([atlas("02", 6, 1), atlas(".atlas_cloud_identifier", 0, 2)]), &numbered, Ok(2)),
        (Tool::Atlas, json!([atlas("02", 2, 1)]), &numbered, Err("dirty")),
        (Tool::Sqlx, json!([{"version": 1, "success": false}]), &numbered, Err("dirty")),
    ] {
        match (cover(tool, &rows, paths), wanted) {
            (Err(said), Err(words)) => assert!(said.contains(words), "{rows}: {said}"),
            (found, wanted) => assert_eq!(found, wanted.map_err(str::to_owned), "{rows}"),
        }
    }
}

fn what_its_tool_would_not_run_is_left_out_or_refused() {
    let text = |path: &str| match path {
        "V4__d.sql.conf" => Some("shouldExecute=${environment}==dev".into()),
        "2_all.sql" => Some("-- atlas:checkpoint v1\n".into()),
        _ => None,
    };
    let flyway = Folder::read(&["V1__a.sql", "V1__a.down.sql", "V2__a.undo.sql", "V4__d.sql", "V4__d.sql.conf"], &text);
    assert_eq!(Vec::from_iter(flyway.files.iter().map(|file| file.path)), ["V1__a.sql", "V4__d.sql"]);
    assert_eq!(Vec::from_iter(flyway.faults.iter().map(|fault| fault.0)), ["V2__a.undo.sql", "V4__d.sql"]);
    let atlas = Folder::read(&["1_a.sql", "2_all.sql", "3_c.sql"], &text);
    assert_eq!(Vec::from_iter(atlas.files.iter().map(|file| file.path)), ["1_a.sql", "3_c.sql"]);
}

fn a_file_that_atlas_has_skipped_is_not_taken_as_applied() {
    let rows = json!(["1", "3"].map(|version| json!({"version": version, "type": 2, "applied": 1, "total": 1})));
    assert!(cover(Tool::Atlas, &rows, &["1_a.sql", "2_b.sql", "3_c.sql"]).unwrap_err().contains("2_b.sql"));
}
