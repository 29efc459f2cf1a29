//! Build script. Whole folders are embedded, so a file that is added or removed must rebuild this crate.
#![expect(clippy::print_stdout, reason = "cargo reads what a build script prints")]

fn main() {
    for folder in ["manifests/bootstrap", "manifests/namespaces"] {
        println!("cargo::rerun-if-changed=../../../{folder}");
    }
}
