//! Build script. Whole folders are embedded, so a file that is added or removed must rebuild this crate.
#![expect(clippy::print_stdout, reason = "cargo reads what a build script prints")]

fn main() {
    // Only the farm's own, so that a change to another family's manifests compiles nothing here.
    let embedded = include_str!("bundle.rs").lines().filter(|line| line.contains("include_dir!("));
    for folder in embedded.filter_map(|line| line.split('"').nth(1)) {
        println!("cargo::rerun-if-changed=../../../{folder}");
    }
}
