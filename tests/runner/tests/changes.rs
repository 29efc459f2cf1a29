//! Which tiers a change runs, in this very checkout.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::process::Command;

use crate::inputs::EMBEDDED;
use crate::memory::{self, Memory};
use crate::plan::{self, Harness, Tier};
use crate::tree::Tree;

fn root() -> PathBuf {
    std::env::current_dir().unwrap().ancestors().nth(2).unwrap().to_owned()
}

fn tree() -> Tree {
    Tree::read(&root(), &Vec::from_iter(plan::every_tier().into_iter().map(|tier| tier.inputs))).unwrap()
}

fn others() -> Vec<Tier> {
    plan::others().into_iter().flatten().flatten().collect()
}

/// The tiers of `make test-changed` that have this file among their inputs.
fn run_by(tree: &Tree, path: &str) -> BTreeSet<&'static str> {
    assert!(tree.files.iter().any(|file| file.path == path), "there is no {path}");
    let notices = |tier: &Tier| tree.files_of(&tier.inputs).any(|file| file.path == path);
    others().into_iter().filter(notices).map(|tier| tier.name).collect()
}

#[test]
fn a_change_in_one_family_runs_its_tiers_and_those_of_the_whole_executable() {
    let (tree, whole) = (tree(), ["api", "cluster", "cluster-serial", "released", "sandbox"]);
    let delivery = ["delivery", "delivery_node", "delivery_simulation", "packages"];
    let apps = ["apps", "apps_builder", "apps_node", "apps_registry"];
    for (path, own) in [
        ("src/delivery/lib.rs", delivery),
        ("src/delivery/core/lib.rs", delivery),
        ("manifests/delivery-crd/crds.yaml", delivery),
        ("src/apps/lib.rs", apps),
        ("manifests/edge/component.yaml", apps),
    ] {
        assert_eq!(run_by(&tree, path), own.into_iter().chain(whole).collect(), "{path}");
    }
    assert!(run_by(&tree, "src/apps/core/lib.rs").contains("apps_simulation"));
    // Apps and packages are built by the farm.
    assert!(run_by(&tree, "src/farm/lib.rs").is_superset(&["node", "local", "apps_node", "delivery_node"].into()));
}

#[test]
fn shared_code_and_what_nobody_claims_run_every_tier() {
    let (tree, all) = (tree(), others().iter().map(|tier| tier.name).collect());
    let unclaimed = ["src/lib.rs", "Cargo.lock", "manifests/globals.yaml", "tests/tools/install.sh", "LICENSE-MIT"];
    for path in ["src/base/lib.rs"].into_iter().chain(unclaimed) {
        assert_eq!(run_by(&tree, path), all, "{path}");
    }
}

#[test]
fn a_page_or_a_test_runs_only_the_tiers_that_read_it() {
    let tree = tree();
    assert_eq!(run_by(&tree, "docs/apps/start.md"), ["apps_node"].into());
    assert_eq!(run_by(&tree, "tests/apps/registry/main.rs"), ["apps_registry"].into());
    assert_eq!(run_by(&tree, "README.md"), [].into());
}

/// The beginnings of paths that a source names in its strings, seen from the root and from its own folder.
fn named_by(source: &str) -> Vec<String> {
    let text = std::fs::read_to_string(root().join(source)).unwrap();
    let code = text.lines().filter(|line| !line.trim_start().starts_with("//"));
    let words = code.flat_map(|line| line.split(|c: char| !c.is_alphanumeric() && !"/._-".contains(c)));
    let resolve = |word: &str| {
        let up = word.matches("../").count();
        let folder = Path::new(source).ancestors().nth(up + 1).filter(|_| up > 0).unwrap_or(Path::new(""));
        folder.join(word.trim_start_matches("../")).to_string_lossy().into_owned()
    };
    words.filter(|word| word.trim_matches('/').contains('/')).map(resolve).collect()
}

#[test]
fn a_tier_has_every_file_that_its_tests_name() {
    let (tree, mut lacking) = (tree(), BTreeSet::new());
    let may_be_skipped = |tier: &Tier| tier.harness != Harness::Make && !["it", "unit"].contains(&tier.target);
    // Many tiers are stories of one program, with the same inputs.
    let mut seen = BTreeSet::new();
    for tier in plan::every_tier().iter().filter(|tier| may_be_skipped(tier) && seen.insert(tier.inputs.clone())) {
        let own: BTreeSet<&str> = tree.files_of(&tier.inputs).map(|file| file.path.as_str()).collect();
        let sources = own.iter().filter(|path| path.starts_with(tier.inputs[0]) && path.ends_with(".rs"));
        for named in sources.flat_map(|source| named_by(source)) {
            if tree.files.iter().any(|file| file.path.starts_with(&named) && !own.contains(file.path.as_str())) {
                lacking.insert(format!("{}: {named}", tier.target));
            }
        }
    }
    assert!(lacking.is_empty(), "add these to tests/runner/inputs.rs: {lacking:#?}");
}

#[test]
fn every_input_exists() {
    let tree = tree();
    let embedded = EMBEDDED.iter().flat_map(|(member, paths)| [member].into_iter().chain(*paths)).copied();
    for input in plan::every_tier().into_iter().flat_map(|tier| tier.inputs).chain(embedded) {
        assert!(tree.files.iter().any(|file| file.path.starts_with(input)), "{input}");
    }
}

#[test]
fn a_pass_holds_until_an_input_changes_and_is_not_kept_after_an_edit_under_way() {
    let (copy, cache) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let manifests = tree().files.into_iter().map(|file| file.path).filter(|path| path.ends_with("Cargo.toml"));
    let mut cp = Command::new("cp");
    assert!(cp.arg("--parents").args(manifests).arg(copy.path()).current_dir(root()).status().unwrap().success());
    let write = |path: &str, text: &str| std::fs::write(copy.path().join(path), text).unwrap();
    let open = |begun| Memory::open(copy.path(), cache.path(), begun).unwrap();
    let tiers = ["apps", "delivery"].map(|name| others().into_iter().find(|tier| tier.name == name).unwrap());
    let passed = || tiers.each_ref().map(|tier| open(i64::MAX).passed(tier).is_some());

    write("src/delivery/lib.rs", "first");
    assert_eq!(passed(), [false, false], "a new machine");
    assert!(open(0).remember(&tiers[0]).unwrap().is_some(), "edited since compiling began");
    assert!(tiers.iter().all(|tier| open(i64::MAX).remember(tier).unwrap().is_none()));
    assert_eq!(passed(), [true, true]);
    let soak = Tier { part: Some("soak-apps"), ..tiers[0].clone() };
    assert!(open(i64::MAX).passed(&soak).is_none(), "a part has passes of its own");

    let under_way = open(i64::MAX);
    write("src/delivery/lib.rs", "second");
    assert!(under_way.remember(&tiers[1]).unwrap().is_some());
    assert_eq!(passed(), [true, false]);
    write("src/delivery/lib.rs", "first");
    assert_eq!(passed(), [true, true]);
    open(i64::MAX).forget(&tiers[1]).unwrap();
    assert_eq!(passed(), [true, false], "it has failed since");
    write("a-new-file", "");
    assert_eq!(passed(), [false, false]);
}

#[test]
fn a_variable_that_changes_what_is_tested_is_unusual() {
    let unusual = |names: &[&str]| memory::unusual(names.iter().map(|&name| name.to_owned()));
    assert_eq!(unusual(&["PATH", "BKO_CACHE", "BKO_COMMIT"]), None);
    for name in ["BKO_EXECUTABLE", "BKO_STORIES", "KUBEBUILDER_ASSETS", "RELEASE"] {
        assert_eq!(unusual(&["BKO_CACHE", name]).as_deref(), Some(name));
    }
}
