//! Files as editors save them, and paths as people type them.

use super::pkg;
use bko_testkit::desk::{HEAD, Source};

#[test]
fn every_file_may_have_a_byte_order_mark_or_be_utf_16() {
    let marked = |text: &str| format!("\u{feff}{}", text.replace('\n', "\r\n"));
    let utf_16 = |text: &str| marked(text).encode_utf16().flat_map(u16::to_le_bytes).collect::<Vec<_>>();
    for save in [&(|text: &str| marked(text).into_bytes()) as &dyn Fn(&str) -> Vec<u8>, &utf_16] {
        let source = Source::new("a", "1.0.0");
        source.write(".dkignore", "a.key\n").write("a.key", "");
        for path in ["dk.yaml", "dataset/orders.yaml", "store/warehouse.yaml", ".dkignore"] {
            source.write(path, save(&std::fs::read_to_string(source.path().join(path)).unwrap()));
        }
        pkg(source.path(), "lint --strict").ok();
        pkg(source.path(), "build --layout out").ok();
        pkg(source.path(), "pull out got").ok();
        source.write("dataset/orders.yaml", b"# a\n# caf\xe9\n");
        pkg(source.path(), "lint").fails(2, &["dataset/orders.yaml:2: the file is not UTF-8 or UTF-16"]);
    }
}

#[test]
fn slips_are_named() {
    let source = Source::new("a", "1.0.0");
    for (folder, path) in [("", "dk.yaml"), ("store", "../dk.yaml")] {
        pkg(&source.path().join(folder), &format!("lint --strict {path}")).fails(0, &["a: no errors"]);
    }
    let said =
        pkg(source.path(), "lint dataset/orders.yaml").fails(2, &["pass the folder that contains dk.yaml"]).stderr;
    assert!(!said.contains("pkg init"), "{said}");

    let head = format!("{HEAD}kind: Transform\nmetadata:\n  name: a\n  version: 1.0.0\n");
    source.write("dk.yaml", format!("{head}spec: {{runtime: dbt, image: a, resources: {{memory: 512}}}}\n"));
    pkg(source.path(), "lint").fails(0, &["dk.yaml:6: spec.resources.memory: a limit of 512 bytes is too small"]);
    source.write("dk.yaml", head.replace("  name", "\tname"));
    pkg(source.path(), "lint").fails(2, &["dk.yaml:4: this line is indented with a tab"]);
}
