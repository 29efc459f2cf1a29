//! What an export makes of the files in `stores/`.

use bko_base::yaml;
use serde_json::{Value, json};

use super::tree::Tree;
use bko_testkit::desk::{HEAD, Outcome, Source};

const CELL: &str = "gitops/envs/dev/cells/c0";

fn tree() -> Tree {
    let tree = Tree::empty("ada");
    tree.policy("registry.example.com/data", "");
    tree
}

fn export(tree: &Tree, text: &str) -> Outcome {
    tree.write(&format!("{CELL}/stores/a.yaml"), text);
    tree.pkg("export --env dev")
}

fn object(kind: &str, metadata: &str, spec: &str) -> String {
    format!("{HEAD}kind: {kind}\nmetadata: {{{metadata}}}\nspec: {{{spec}}}\n")
}

#[test]
fn lint_and_export_agree_on_a_connection() {
    let (tree, source) = (tree(), Source::new("a", "1.0.0"));
    let both = |connection: &str, code, words: &[&str]| {
        let text = object("Store", "name: warehouse", &format!("connector: postgres, connection: {{{connection}}}"));
        source.write("store/warehouse.yaml", &text);
        tree.pkg(&format!("lint --strict {}", source.path().display())).fails(code, words);
        export(&tree, &format!("\u{feff}{text}")).fails(code, words).stdout
    };
    let printed: Value = yaml::from_str(&both("port: 5432, tls: true, wait: 0.5, none: null", 0, &[])).unwrap();
    assert_eq!(printed["spec"]["connection"], json!({"port": "5432", "tls": "true", "wait": "0.5"}));
    for changed in ["1.10", "1e3", "0x1F"] {
        both(&format!("a: {changed}"), 2, &[".yaml:4: spec.connection.a", "put it in quotes"]);
    }
    tree.pkg(&format!("lint {}", source.path().display())).fails(0, &["warning", "put it in quotes"]);
    for hidden in ["&n 1.10", "&n # why\n  1.10", "!!float 1.10"] {
        both(&format!("a: {hidden}"), 2, &["spec.connection.a", "put it in quotes"]);
    }
    let store = |name, rest| object("Store", &format!("name: {name}"), &format!("connector: s3, connection: {rest}"));
    export(&tree, &[store("a", "{v: 1.1}"), store("b", "{v: 1.10}")].join("---\n"))
        .fails(2, &[":9: spec.connection.v"]);
    export(&tree, &format!("# v: 2.0\n{}", store("a", "{v: &n 5}"))).ok();
    for nested in ["[b]", "{b: c}"] {
        both(&format!("a: {nested}"), 2, &[".yaml:4: spec.connection.a: expected a string"]);
    }
}

#[test]
fn what_the_cluster_would_refuse_is_a_fault() {
    let tree = tree();
    let store = |metadata: &str, spec: &str| object("Store", metadata, &format!("connector: postgres, {spec}"));
    let (good, dataset) = (store("name: a", ""), |spec| object("DataSet", "name: a", spec));
    for (text, said) in [
        (good.replace("Store", "store"), "2: kind: expected Store"),
        (good.replace("Store", "Stroe"), "2: kind: expected Store or DataSet"),
        (good.replace("Store", "Dataset"), "2: kind: expected DataSet"),
        (good.replace("v1alpha1", "v1"), "1: apiVersion: expected datakit.infoblox.dev/v1alpha1"),
        (good.replace("datakit.infoblox.dev", "data.infoblox.com"), "1: apiVersion: expected"),
        (good.replace("apiVersion", "apiversion"), "1: apiVersion: expected"),
        (format!("{good}specs: {{}}\n"), "5: specs: unknown field"),
        (format!("{good}---\n{good}"), "8: metadata.name: Store \"a\" is also defined"),
        (format!("{HEAD}kind: Store\nmetadata: a\n"), "3: metadata: expected a mapping"),
        (store("name: My_Store", ""), "3: metadata.name: expected a name"),
        (store("name: a, namespace: other", ""), "3: metadata.namespace: expected the cell's"),
        (store("name: a, version: 1.0.0", ""), "3: metadata.version: only a package"),
        (store("name: a, lables: {}", ""), "3: metadata.lables: unknown field; did you mean \"labels\"?"),
        (store("name: a, labels: {tier: 1}", ""), "3: metadata.labels.tier: expected a string in quotes"),
        (store("name: a, labels: {team: a b}", ""), "3: metadata.labels.team: expected at most 63"),
        (store("name: a, annotations: {a/b/c: d}", ""), "3: metadata.annotations.a/b/c: expected a key"),
        (store("name: a, finalizers: [a.b/c, 'keep me']", ""), "3: metadata.finalizers[1]: expected a key"),
        (store("name: a, finalizers: [orphan, foregroundDeletion]", ""), "3: metadata.finalizers: expected orphan or"),
        (store("name: a, generateName: My_", ""), "3: metadata.generateName: has no effect"),
        (store("name: a", "migrations: {timeout: 1d}"), "4: spec.migrations.timeout: expected the units"),
        (
            store("name: a", "migrations: {envFrom: [{prefix: A}]}"),
            "4: spec.migrations.envFrom[0]: expected exactly one",
        ),
        (store("name: a", "secrets: {password: 987654321}"), "4: spec.secrets.password: expected a string in quotes"),
        (object("Store", "name: a", "connector: ''"), "4: spec.connector: minLength is 1"),
        (dataset("store: a"), "4: spec.table: expected exactly one"),
        (dataset("store: a, table: t, topic: t"), "4: spec.table: expected exactly one"),
        (dataset("store: a, table: t, schema: [], schemaRef: r"), "4: spec.schemaRef: expected schema or schemaRef"),
        (dataset("store: a, table: t, dev: {}"), "4: spec.dev: unknown field"),
    ] {
        let stderr = export(&tree, &text).fails(2, &[&format!("stores/a.yaml:{said}")]).stderr;
        assert!(!stderr.contains("987654321"), "{stderr}");
    }
    tree.write(&format!("{CELL}/stores/b.yml"), &good);
    export(&tree, &good).fails(2, &["b.yml:3: metadata.name: Store \"a\" is also defined in", "a.yaml"]);
}

#[test]
fn a_list_is_unpacked_and_nothing_is_left_out_silently() {
    let tree = tree();
    let list = "apiVersion: v1
kind: List
items:
- apiVersion: datakit.infoblox.dev/v1alpha1
  kind: Store
  metadata: {name: a, namespace: dk-c0, uid: u, ownerReferences: [{}], resourceVersion: '1', generation: 2, creationTimestamp: t}
  spec:
    connector: postgres
  status: {ready: true}
- apiVersion: v1
  kind: Secret
";
    for path in ["stores/b.json", "stores/.gitkeep", "stores/c.yaml", "store/d.yaml", "apps/e/values.yml"] {
        tree.write(&format!("{CELL}/{path}"), "");
    }
    tree.write(&format!("{CELL}-old/stores/a.yaml"), "");
    let warnings = [
        "c0-old: is skipped; environments.yaml has no such cell",
        "a.yaml:6: items[0].metadata: uid",
        "a.yaml:11: items[1].kind: Secret is skipped",
        "b.json: is skipped",
        "c.yaml: the file contains no object",
        "d.yaml: is skipped",
        "values.yml: is skipped",
    ];
    let exported = export(&tree, list).fails(0, &warnings);
    assert_eq!(exported.stderr.lines().count(), warnings.len(), "{}", exported.stderr);
    let wanted = object("Store", "name: a, namespace: dk-c0", "connector: postgres");
    assert_eq!(yaml::from_str::<Value>(&exported.stdout).unwrap(), yaml::from_str::<Value>(&wanted).unwrap());
    export(&tree, &list.replace("connector", "conector")).fails(2, &["a.yaml:8: items[0].spec.conector: unknown"]);
}
