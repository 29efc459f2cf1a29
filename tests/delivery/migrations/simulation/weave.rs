//! Build script: makes a copy of planner and driver in which every broken variant stands behind a switch.
#![expect(clippy::print_stdout, reason = "cargo reads what a build script prints")]
#![expect(clippy::disallowed_methods, reason = "reads sources and writes their copy")]

#[path = "../../../farm/simulation/variants.rs"]
mod variants;

fn main() -> Result<(), Box<dyn std::error::Error>> {
    println!("cargo::rerun-if-changed=simulation/variants.diff");
    let text = std::fs::read_to_string("simulation/variants.diff")?;
    let (all, mut unwoven) = (variants::parse(&text), Vec::new());
    let plan = variants::module("sql/core/plan", &all, &mut unwoven).replace("crate::", "bko_sql_core::");
    let driver = variants::module("sql/driver", &all, &mut unwoven).replace("crate::", "bko_sql::");
    let driver = driver.replace("bko_sql_core::plan", "super::plan");
    let names: Vec<_> = all.iter().map(|variant| variant.name).collect();
    let copy = format!(
        "pub mod plan {{\n{plan}}}\npub mod driver {{\n{driver}}}\n\
         pub const VARIANTS: &[&str] = &{names:?};\npub const UNWOVEN: &[&str] = &{unwoven:?};\n"
    );
    Ok(std::fs::write(std::env::var("OUT_DIR")? + "/product.rs", copy.replace("IN_FORCE", "crate::in_force"))?)
}
