//! Which crate may import which, as `docs/develop/architecture.md` draws it. Only Cargo's manifests are read.

use std::collections::{BTreeMap, BTreeSet};

/// The product's crates, from the ground up. Each says whether it is pure, and which family it belongs to.
const CRATES: &[(&str, bool, &str)] = &[
    ("bko-base", true, ""),
    ("bko-core", true, ""),
    ("bko-workload", true, ""),
    ("bko-sql-core", true, ""),
    ("bko-identity-core", true, ""),
    ("bko-runtime", false, ""),
    ("bko-identity", false, ""),
    ("bko-dns", false, ""),
    ("bko-sql", false, ""),
    ("bko-registry", false, ""),
    ("bko-signature", false, ""),
    ("bko-forge", false, ""),
    ("bko-engine", false, ""),
    ("bko-backup", false, ""),
    ("bko-backup-cluster", false, ""),
    ("bko-api-core", true, ""),
    ("bko-api", false, ""),
    ("bko-dashboard", false, ""),
    ("bko-api-store", false, ""),
    ("bko-api-server", false, ""),
    ("bko-api-client", false, ""),
    ("bko-farm-core", true, "farm"),
    ("bko-farm-history-core", true, "farm"),
    ("bko-farm-history", false, "farm"),
    ("bko-farm-dashboard", false, "farm"),
    ("bko-gateway-core", true, "farm"),
    ("bko-gateway", false, "farm"),
    ("bko-farm-route", false, "farm"),
    ("bko-farm-client", false, "farm"),
    ("bko-farm-companion", false, "farm"),
    ("bko-farm-host", false, "farm"),
    ("bko-farm", false, "farm"),
    ("bko-delivery-core", true, "delivery"),
    ("bko-delivery", false, "delivery"),
    ("bko-apps-core", true, "apps"),
    ("bko-apps-data-core", true, "apps"),
    ("bko-apps-data-jobs", false, "apps"),
    ("bko-apps-data-controller", false, "apps"),
    ("bko-apps-drains", false, "apps"),
    ("bko-apps-metrics", false, "apps"),
    ("bko-apps-install", false, "apps"),
    ("bko-apps-registry", false, "apps"),
    ("bko-apps-builder", false, "apps"),
    ("bko-apps-certificates", false, "apps"),
    ("bko-apps-notify", false, "apps"),
    ("bko-apps-gate", false, "apps"),
    ("bko-apps-controller", false, "apps"),
    ("bko-apps", false, "apps"),
];

const EXECUTABLE: &str = "bko-install";

fn manifest(folder: &str) -> toml::Table {
    std::fs::read_to_string(format!("{folder}/Cargo.toml")).unwrap().parse().unwrap()
}

/// The executable and each of our crates that it links, with their dependencies for any system.
fn product() -> BTreeMap<String, BTreeSet<String>> {
    let root = manifest(".");
    let folder = |name: &str| root["workspace"]["dependencies"].get(name)?.get("path")?.as_str();
    let (mut found, mut open) = (BTreeMap::new(), vec![(EXECUTABLE.to_owned(), ".")]);
    while let Some((name, at)) = open.pop() {
        if found.contains_key(&name) {
            continue;
        }
        let manifest = manifest(at);
        let targets = manifest.get("target").into_iter().flat_map(|targets| targets.as_table().unwrap().values());
        let tables = targets.filter_map(|target| target.get("dependencies")).chain(manifest.get("dependencies"));
        let names: BTreeSet<_> = tables.flat_map(|table| table.as_table().unwrap().keys().cloned()).collect();
        open.extend(names.iter().filter_map(|name| Some((name.clone(), folder(name)?))));
        found.insert(name, names);
    }
    found
}

#[test]
fn a_crate_depends_only_on_those_below_it() {
    let product = product();
    let listed = BTreeSet::from_iter(CRATES.iter().map(|(name, ..)| *name).chain([EXECUTABLE]));
    assert_eq!(BTreeSet::from_iter(product.keys().map(String::as_str)), listed, "linked, and listed");
    for (at, &(name, is_pure, family)) in CRATES.iter().enumerate() {
        let below = CRATES[..at].iter().filter(|(_, pure, of)| (*pure || !is_pure) && ["", family].contains(of));
        let allowed = Vec::from_iter(below.map(|(name, ..)| *name));
        for used in product[name].iter().filter(|used| used.starts_with("bko-")) {
            assert!(allowed.contains(&used.as_str()), "{name} depends on {used}");
        }
    }
}

/// So an edit of the installer compiles none of them again.
#[test]
fn what_all_share_knows_no_installer() {
    let product = product();
    for name in ["runtime", "identity", "identity-core", "workload", "sql", "registry", "signature", "forge"] {
        let used = &product[&format!("bko-{name}")];
        assert!(!used.contains("bko-core") && !used.contains("bko-engine"), "bko-{name}");
    }
}

#[test]
fn the_cores_depend_on_nothing_that_does_io() {
    let (product, io) = (product(), ["tokio", "kube", "axum", "hyper", "reqwest", "rustix", "socket2", "tracing"]);
    assert!(io.iter().all(|name| product["bko-runtime"].contains(*name)));
    for (core, ..) in CRATES.iter().filter(|(_, is_pure, _)| *is_pure) {
        let found = Vec::from_iter(product[*core].iter().filter(|name| io.contains(&name.as_str())));
        assert!(found.is_empty(), "{core}: {found:?}");
    }
}

/// The others read YAML through `bko_base::yaml`, which limits its size and depth.
#[test]
fn only_the_base_depends_on_the_yaml_parser() {
    let users = product().into_iter().filter(|(_, used)| used.contains("serde_yaml"));
    assert_eq!(Vec::from_iter(users.map(|(name, _)| name)), ["bko-base"]);
}
