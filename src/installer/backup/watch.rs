//! Build script. Whole folders are embedded, so a file that is added or removed must rebuild this crate.
#![expect(clippy::print_stdout, reason = "cargo reads what a build script prints")]

fn main() {
    for folder in ["backup", "backup-place", "backup-reader"] {
        println!("cargo::rerun-if-changed=../../../manifests/{folder}");
    }
}
