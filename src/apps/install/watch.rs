//! Build script. Whole folders are embedded, so a file that is added or removed must rebuild this crate.
#![expect(clippy::print_stdout, reason = "cargo reads what a build script prints")]

fn main() {
    let of_apps = ["apps", "apps-crd", "apps-drains", "apps-logs", "apps-nodes", "apps-ns", "apps-registry"];
    for folder in of_apps.into_iter().chain(["edge", "edge-ns", "garage", "prometheus"]) {
        println!("cargo::rerun-if-changed=../../../manifests/{folder}");
    }
}
