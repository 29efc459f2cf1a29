//! How the executable gets to a user: the install script, `cargo install --git`, and the commit in `--version`.

mod script;

use std::path::{Path, PathBuf};
use std::process::Command;

/// Runs a script that must succeed, and returns what it prints.
fn sh(script: &str) -> String {
    let output = Command::new("sh").args(["-ec", script]).output().unwrap();
    assert!(output.status.success(), "{script}: {output:?}");
    String::from_utf8(output.stdout).unwrap().trim().to_owned()
}

#[test]
fn the_version_begins_with_the_release_and_names_the_commit() {
    let printed = sh(&format!("'{}' --version", env!("CARGO_BIN_EXE_bko-install")));
    let commit = printed.strip_prefix(&format!("bko-install {} (commit ", bko_base::VERSION)).expect(&printed);
    assert!(commit.strip_suffix(')').is_some_and(|commit| !commit.is_empty()), "{printed}");
}

/// Cargo searches the whole repository but for hidden folders, and wants a package's name if it finds two.
#[test]
#[ignore = "needs find; run make test"]
fn only_one_package_has_a_binary() {
    let found = sh("find * -name '.*' -prune -o -path target -prune -o -name Cargo.toml -print");
    let has_binary = |manifest: &PathBuf| {
        let table: toml::Table = std::fs::read_to_string(manifest).unwrap().parse().unwrap();
        table.contains_key("bin")
            || ["src/main.rs", "src/bin"].iter().any(|path| manifest.with_file_name(path).exists())
    };
    assert_eq!(found.lines().map(PathBuf::from).filter(has_binary).collect::<Vec<_>>(), [Path::new("Cargo.toml")]);
}
