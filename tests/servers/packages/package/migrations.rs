//! What `pkg lint` says of migrations.

use super::pkg;
use bko_testkit::desk::Source;

fn source() -> Source {
    let source = Source::new("a", "1.0.0");
    let store = "apiVersion: datakit.infoblox.dev/v1alpha1\nkind: Store\nmetadata: {name: depot}\nspec: {connector: postgres}\n";
    source.write("store/depot.yaml", store);
    source
}

#[test]
fn variables_are_named_and_a_package_can_switch_them_off() {
    let source = source();
    source.write("migrations/depot/post/1.sql", "SELECT $${\"a\": 1}$$;\nSELECT 'Dear ${customer}';");
    pkg(source.path(), "lint --strict").fails(0, &["note: migrations/depot/post/1.sql:2: needs the variable customer"]);
    source.write("migrations/depot/post/2.sql", "SELECT 'Total: $${amount}'");
    source.write("migrations/depot/flyway/V1__a.sql", "SELECT '${flyway:database}'");
    pkg(source.path(), "lint --strict").fails(2, &["2.sql:1: $${ is sent as ${", "V1__a.sql:1: the placeholder"]);
    let root = "apiVersion: datakit.infoblox.dev/v1alpha1\nkind: Transform\nmetadata: {name: a, version: 1.0.0}\n\
                spec: {runtime: dbt, image: r.example/a:1, migrations: {variables: false}}\n";
    source.write("dk.yaml", root);
    assert_eq!(pkg(source.path(), "lint --strict").ok().stderr, "a: no errors\n");
}

#[test]
fn a_file_is_read_however_it_was_saved_and_each_fault_has_its_line() {
    let source = source();
    let utf16: Vec<u8> =
        "\u{feff}SELECT 'é';\r\nROLLBACK;\r\n\\i b.sql\r\n".encode_utf16().flat_map(u16::to_le_bytes).collect();
    source
        .write("migrations/depot/post/1.sql", utf16)
        .write("migrations/depot/post/2.sql", b"SELECT 1;\nSELECT '\xe9'");
    source.write("migrations/depot/post/3_add_undo.sql", "-- +goose Up\nSELECT 1");
    let findings = pkg(source.path(), "lint -o json").fails(2, &[]).json();
    let places = Vec::from_iter(
        findings.as_array().unwrap().iter().map(|it| format!("{}:{}", it["file"].as_str().unwrap(), it["line"])),
    );
    assert_eq!(places, ["1.sql:2", "1.sql:3", "2.sql:2"].map(|place| format!("migrations/depot/post/{place}")));
}

#[test]
fn folders_of_other_tools_pass_or_get_one_line_each() {
    let source = source();
    for name in ["2024-01-10.0-fees", "2024-02-20.0-to-cents"] {
        source.write(&format!("migrations/depot/dated/{name}.sql"), "-- +migrate Up\nSELECT 1;\n-- +migrate Down\n");
    }
    source.write("migrations/depot/noted/1_a.up.sql", "SELECT 1;\n-- Rollback\n-- DROP TABLE a;\nSELECT 2;");
    source.write("migrations/depot/noted/1_a.down.sql", "DROP TABLE a;");
    assert_eq!(pkg(source.path(), "lint --strict").ok().stderr, "a: no errors\n");

    source.write("migrations/depot/code/m20240101_000001_parcels.rs", "pub struct Migration;");
    source.write("migrations/depot/drizzle/0000_a.sql", "SELECT 1;--> statement-breakpoint\nSELECT 2;");
    source.write("migrations/depot/drizzle/meta/_journal.json", "{}");
    source.write("migrations/depot/drizzle/meta/0000_snapshot.json", "{}");
    source.write("migrations/depot/helper/embed.go", "package migrations");
    source.write("migrations/depot/sets/1.sql", "--liquibase formatted sql\n--changeset a:1 dbms:h2\nDROP TABLE a;");
    let findings = pkg(source.path(), "lint -o json").fails(2, &[]).json();
    let files = Vec::from_iter(findings.as_array().unwrap().iter().map(|it| it["file"].as_str().unwrap()));
    let wanted = ["code/m20240101_000001_parcels.rs", "drizzle/meta/", "helper/embed.go", "sets/1.sql"];
    assert_eq!(files, wanted.map(|file| format!("migrations/depot/{file}")));
}
