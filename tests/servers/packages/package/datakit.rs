//! The fields and folders of DataKit's projects.

use bko_delivery_core::manifest::{Contents, Files};

use super::{pkg, shell};
use bko_testkit::desk::{HEAD, Source};

fn transform(spec: &str) -> String {
    format!("{HEAD}kind: Transform\nmetadata: {{name: parcels, version: 1.0.0}}\nspec: {{{spec}}}\n")
}

fn dataset(name: &str, spec: &str) -> String {
    format!("{HEAD}kind: DataSet\nmetadata: {{name: {name}}}\nspec: {{{spec}}}\n")
}

#[test]
fn a_composite_trigger_runs_on_its_schedule() {
    let source = Source::new("a", "1.0.0");
    for (trigger, is_scheduled, warning) in [
        ("policy: composite", true, None),
        ("policy: composite, policies: [schedule, manual]", true, None),
        ("policy: composite, policies: [schedule, on-change]", true, Some("runs on its schedule")),
        ("policy: composite, policies: [on-change]", false, Some("as with policy manual")),
        ("policy: schedule, policies: [manual]", true, Some("no effect without policy composite")),
    ] {
        let text = transform(&format!("runtime: dbt, image: a, trigger: {{{trigger}, schedule: {{cron: 0 4 * * *}}}}"));
        let said = pkg(source.write("dk.yaml", &text).path(), "lint").fails(0, warning.as_slice()).stderr;
        assert_eq!(said.contains("warning"), warning.is_some(), "{said}");
        let contents = Contents::read(&Files::from([("dk.yaml".to_owned(), text.into())])).unwrap();
        assert_eq!(contents.transform.spec.schedule().is_some(), is_scheduled, "{trigger}");
    }
    source.write("dk.yaml", transform("runtime: dbt, image: a, trigger: {policy: composite, policies: [schedule]}"));
    pkg(source.path(), "lint").fails(2, &["spec.trigger.schedule: policy schedule needs"]);
}

#[test]
fn fields_without_effect_and_what_a_cell_may_have_are_warnings() {
    let source = Source::new("a", "1.0.0");
    let settings = "connectionSchema: {port: {type: integer, required: true, default: 5432}}";
    let connector = |name, spec| format!("{HEAD}kind: Connector\nmetadata: {{name: {name}}}\nspec: {{{spec}}}\n");
    let connectors = [connector("pg", format!("provider: postgres, {settings}")), connector("s3", String::new())];
    let root = transform("runtime: cloudquery, inputs: [{dataset: ordres}, {dataset: api}]");
    source.write("dk.yaml", &root).write("connector/all.yaml", connectors.join("---\n"));
    source.write("dataset/api.yaml", dataset("api", "store: web, dev: {seed: {inline: [{id: 1}]}}"));
    let warnings = [
        "nothing in dataset/ defines \"ordres\"; did you mean \"orders\"?",
        "nothing in store/ defines \"web\"",
        "dataset/api.yaml:4: spec.dev: the field has no effect",
        "covers its whole store",
        "pass --image",
    ];
    pkg(source.path(), "lint").fails(0, &warnings);
    pkg(source.path(), "lint --strict").fails(2, &warnings);
    let files = [("dk.yaml", root), ("connector/all.yaml", connectors.join("---\n"))];
    let read = Contents::read(&files.map(|(path, text)| (path.to_owned(), text.into())).into()).unwrap().connectors;
    assert_eq!([&*read[0].spec.r#type, &*read[1].spec.r#type], ["postgres", "s3"]);
    assert_eq!(read[0].spec.connection_schema["port"].default.as_deref(), Some("5432"));
    let schema = pkg(source.path(), "lint --schema").ok().json();
    assert_eq!(schema["oneOf"][1]["properties"]["spec"]["properties"]["dev"]["type"], "object");
}

#[test]
fn data_sets_come_from_the_project_unless_the_package_or_the_cell_has_them() {
    let project = Source::new("unused", "1.0.0");
    let inputs = ["own", "near", "far", "flat", "cells", "linked"].map(|name| format!("{{dataset: {name}}}")).join(",");
    let root = transform(&format!("runtime: dbt, image: r.example.com/a:1, inputs: [{inputs}]"));
    let annotated = "version: 1.0.0, annotations: {datakit.infoblox.dev/cell-datasets: cells}";
    project.write("transforms/p/dk.yaml", root.replace("version: 1.0.0", annotated));
    for (path, name, table) in [
        ("transforms/p/dataset/mine.yaml", "own", "right"),
        ("transforms/p/datasets/near/dataset.yaml", "near", "right"),
        ("transforms/datasets/flat.yaml", "flat", "right"),
        ("datasets/far/dk.yaml", "far", "right"),
        ("datasets/own/dk.yaml", "own", "wrong"),
        ("datasets/near/dk.yaml", "near", "wrong"),
        ("datasets/cells/dk.yaml", "cells", "wrong"),
        ("elsewhere/dk.yaml", "linked", "wrong"),
    ] {
        project.write(path, dataset(name, &format!("store: depot, table: {table}")));
    }
    shell(project.path(), "ln -s ../elsewhere datasets/linked");
    pkg(project.path(), "build transforms/p --layout out").fails(0, &["nothing in dataset/ defines \"linked\""]);
    let script = "bko-install pkg pull out got >&2; cd got/dataset; ls; cat * | grep -c right";
    assert_eq!(shell(project.path(), script), "far.yaml\nflat.yaml\nmine.yaml\nnear.yaml\n4\n");

    shell(project.path(), "git init -q; git add .; git -c user.name=a -c user.email=a@example.com commit -qm one");
    pkg(project.path(), "build transforms/p --git-stamp --layout out").ok();
    project.write("datasets/far/dk.yaml", dataset("far", "store: depot, table: edited"));
    pkg(project.path(), "build transforms/p --git-stamp --layout out")
        .fails(2, &["commit the data set ../../datasets/far"]);

    project.write("datasets/far/dk.yaml", dataset("far", "store: depot, tabel: t"));
    pkg(project.path(), "lint transforms/p").fails(2, &["../../datasets/far/dk.yaml:4: spec.tabel: unknown field"]);
    pkg(project.path(), "lint datasets/near").fails(2, &["dk.yaml:2", "belongs in dataset/ of a Transform"]);
    project.write("transforms/.git/HEAD", "");
    pkg(project.path(), "lint transforms/p").fails(0, &["nothing in dataset/ defines \"far\""]);
}

#[test]
fn a_store_that_a_long_history_lacks_is_named_once() {
    let source = Source::new("a", "1.0.0");
    for order in 1..=3 {
        source.write(&format!("migrations/depot/shop/{order}.sql"), "SELECT 1");
    }
    let said = pkg(source.path(), "lint").fails(2, &["1.sql: nothing in store/", "1.sql: the store's engine"]).stderr;
    assert!(!said.contains("2.sql"), "{said}");
}
