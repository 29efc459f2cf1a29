//! What lint accepts, and what it says of the rest.

use bko_workload::cron;

use super::{pkg, shell};
use bko_testkit::desk::{HEAD, Source};

const FAULTY: &str = "kind: Transform
metadata:
  name: Totals
  version: v1.2
spec:
  runtme: dbt
  mode: batch
  image: ${REGISTRY}/totals:${VERSON}
  command: run
  inputs:
    - dataset: ordres
    - dataset: one
    - dataset: two
    - tags: {tier: gold}
  env:
    - {name: PIN, value: 4711}
    - {name: DK_STORE_DSN_A}
  trigger:
    policy: on-change
    schedule:
      cron: 0 0 30 2 *
      timezone: Europe/Pariss
  timeout: soon
  replicas: 2
  resources:
    cpu: 0.5
    memory: 2GB
";

#[test]
fn the_units_of_cpu_and_memory_cannot_be_swapped() {
    let source = Source::new("a", "1.0.0");
    let spec = "spec: {runtime: dbt, image: a, resources: {cpu: 500Mi, memory: 256m}}";
    source.write("dk.yaml", format!("{HEAD}kind: Transform\nmetadata: {{name: a, version: 1.0.0}}\n{spec}\n"));
    pkg(source.path(), "lint").fails(2, &["expected cores such as", "expected bytes such as"]);
}

#[test]
fn an_undo_is_left_out_or_refused_and_never_renumbered() {
    let source = Source::new("a", "1.0.0");
    source.write(
        "store/depot.yaml",
        format!("{HEAD}kind: Store\nmetadata: {{name: depot}}\nspec: {{connector: postgres}}\n"),
    );
    source.write("migrations/depot/post/1_a.up.sql", "CREATE TABLE a ()");
    source.write("migrations/depot/post/1_a.down.sql", "BEGIN; DROP TABLE 'a");
    pkg(source.path(), "lint").fails(0, &[]);
    source.write("migrations/depot/post/2_a.down.sql", "DROP TABLE a");
    source.write("migrations/depot/post/3_b.sql", "CREATE TABLE b ();\n-- Down\nDROP TABLE b;");
    let wanted = ["2_a.down.sql: this file is named like an undo", "3_b.sql:2: column 1"];
    for verb in ["lint", "build --layout out"] {
        let said = pkg(source.path(), verb).fails(2, &wanted).stderr;
        assert!(!said.contains("renumber") && !said.contains("1_a."), "{said}");
    }
}

#[test]
fn all_faults_come_at_once_and_each_once() {
    let source = Source::new("a", "1.0.0");
    source.write("dk.yaml", format!("{HEAD}{FAULTY}"));
    for (name, store) in [("one", "a-b"), ("two", "a.b"), ("three", "warehose")] {
        let spec = format!("spec:\n  store: {store}\n  topic: t\n");
        source
            .write(&format!("dataset/{name}.yaml"), format!("{HEAD}kind: DataSet\nmetadata: {{name: {name}}}\n{spec}"));
    }
    let store = |name| format!("{HEAD}kind: Store\nmetadata: {{name: {name}}}\nspec: {{connector: kafka}}\n");
    source.write("store/more.yaml", ["a-b", "a.b", "a-b"].map(store).join("---\n"));
    source.write("connector/a.yaml", "a: 1\nb: [\n").write(".env", "A=1").write("cosign.key", "");
    source.write("connector/b.yaml", format!("{HEAD}kind: Connector\nspec: {{type: a, capabilities: [sorce]}}"));
    for path in ["warehouse/shop/01_a.sql", "warehouse/shop/1.sql", "warehouse/2.sql", "lake/shop/1.sql", "README.md"] {
        source.write(&format!("migrations/{path}"), "SELECT 1");
    }
    let large = "SELECT 1;\n".repeat(93_000);
    for (order, sql) in
        [(3, "SELECT 1;\n  SELECT 'a"), (4, "BEGIN"), (5, &large), (6, "CREATE INDEX CONCURRENTLY i ON t (a)")]
    {
        source.write(&format!("migrations/warehouse/shop/{order}.sql"), sql);
    }
    source.write("migrations/a-b/shop/1.sql", "SELECT 1");
    source.write("notes.txt", rcgen::KeyPair::generate().unwrap().serialize_pem());
    shell(source.path(), "ln -s ../.. up; mkfifo pipe");
    let said = pkg(source.path(), "lint").fails(2, &[]).stderr;
    assert_eq!(pkg(source.path(), "build --layout out").fails(2, &[]).stderr, said);
    assert!(!source.path().join("out").exists());
    let findings = pkg(source.path(), "lint -o json").fails(2, &[]).json();
    assert_eq!(findings.as_array().unwrap().len(), said.lines().count() - 1);
    insta::assert_snapshot!("faults", said);
}

#[test]
fn what_readers_refuse_as_too_large_is_a_fault() {
    let source = Source::new("a", "1.0.0");
    for (script, limit) in [
        ("truncate -s 16M schemas/big", "16 MiB"),
        ("head -c 4M /dev/urandom >schemas/big", "4 MiB compressed"),
        ("touch schemas/{1..1998}", "2000 files"),
    ] {
        shell(source.path(), &format!("rm -rf schemas; mkdir schemas; {script}"));
        pkg(source.path(), "lint").fails(2, &["too large", limit]);
    }
    source.write(".dkignore", "/schemas/1998\n");
    pkg(source.path(), "lint --strict").ok();
    pkg(source.write(".env", "").path(), "lint --strict").fails(2, &[".env"]);
}

#[test]
fn new_packages_and_the_example_have_no_faults() {
    let folder = tempfile::tempdir().unwrap();
    let runtimes = ["", "--runtime generic-go", "--runtime dbt", "--runtime cloudquery"];
    for (name, flags) in runtimes.into_iter().chain(["--mode streaming", "--mode semantic"]).enumerate() {
        pkg(folder.path(), &format!("init {name} {flags}")).ok();
        pkg(folder.path(), &format!("lint --strict {name}")).ok();
    }
    pkg(folder.path(), "init 0").fails(5, &["already exists"]);
    pkg(folder.path(), "init My_Package").fails(2, &["--name"]);
    pkg(folder.path(), "lint").fails(2, &["dk.yaml", "pkg init"]);
    assert_eq!(
        shell(folder.path(), "cd 0; rm dk.yaml; echo mine >main.py; bko-install pkg init; cat main.py"),
        "mine\n"
    );
    pkg(bko_testkit::repository(), "lint --strict examples/package").ok();
}

#[test]
fn another_validator_understands_the_schema() {
    let source = Source::new("a", "1.0.0");
    for kind in ["transform", "dataset", "connector", "store"] {
        let text = std::fs::read_to_string(
            bko_testkit::repository().join(format!("tests/fuzz/corpus/package/manifest-{kind}")),
        )
        .unwrap();
        source.write(&format!("json/{kind}"), bko_base::document::parse_value(&text).unwrap().to_string());
    }
    let script = "cd json; bko-install pkg lint --schema >schema; sed s/emitter/emiter/ transform >typo
        /usr/bin/python3 -m jsonschema -i transform -i dataset -i connector -i store schema
        ! /usr/bin/python3 -m jsonschema -i typo schema";
    shell(source.path(), script);
}

#[test]
fn cron_is_that_of_a_cron_job() {
    for good in ["@daily", "*/5 0-6/2,12 ? JAN-mar sun", "0 0 29 2 *", "0 0 31 2 mon", "5/10 * * * *"] {
        assert_eq!(cron::check(good), Ok(()), "{good}");
    }
    for bad in ["", "* * * * * *", "60 * * * *", "* * * * 7", "*/0 * * * *", "5-1 * * * *", "0 0 31 4,6 *", "* * 0 * *"]
    {
        assert!(cron::check(bad).is_err(), "{bad}");
    }
}

#[test]
fn a_field_that_looks_like_a_check_and_is_none_is_told() {
    let source = Source::new("a", "1.0.0");
    let connector = "kind: Connector\nmetadata: {name: a}\nspec: {type: a, connectionSchema: {host: {default: h}}}";
    source.write("connector/a.yaml", format!("{HEAD}{connector}"));
    shell(
        source.path(),
        "sed -i 's/dataset: orders/&, schema: s/; s/table: orders/&, schemaRef: s/' dk.yaml dataset/*",
    );
    let fields = ["dk.yaml:9: spec.inputs[0].schema", "spec.connectionSchema", "spec.schemaRef", "only informational"];
    pkg(source.path(), "lint").fails(0, &fields);
    pkg(source.path(), "lint --strict").fails(2, &fields);
}
