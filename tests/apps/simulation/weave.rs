//! Build script: makes a copy of the decisions in which every broken variant stands behind a switch.
#![expect(clippy::print_stdout, reason = "cargo reads what a build script prints")]
#![expect(clippy::disallowed_methods, reason = "reads sources and writes their copy")]

#[path = "../../farm/simulation/variants.rs"]
mod variants;

use std::path::Path;
use std::{env, fs, io};

/// Beside `queue`, the modules whose private items `reconcile` uses.
const MODULES: [&str; 4] = ["queue", "image", "render", "validate"];
/// The copy takes and returns the library's types.
const RECONCILE: &str = "pub use bko_apps_core::reconcile::*;
    pub fn plan(observed: &Observed, settings: &Settings, now: jiff::Timestamp) -> Result<Plan, Box<Question>> {
        pass::plan(observed, settings, now)
    }";

fn main() -> io::Result<()> {
    let variants = variants::parse(include_str!("variants.diff"));
    let mut unwoven = Vec::new();
    let mut copy = |folder: &str, name: &str| {
        let text = variants::module(&format!("{folder}/{name}"), &variants, &mut unwoven);
        let text = text.replace("crate::", "crate::copy::").replace("IN_FORCE", "crate::is_in_force");
        format!("pub mod {name} {{\n{text}\n}}\n")
    };
    let names = include_str!("../../../src/apps/core/reconcile.rs").lines();
    let names = names.filter_map(|line| line.strip_prefix("mod ")?.strip_suffix(';'));
    let steps: String = names.map(|name| copy("apps/core/reconcile", name)).collect();
    let others = MODULES.map(|name| copy("apps/core", name)).concat();
    let listed: Vec<_> = variants.iter().map(|variant| (variant.name, variant.theme.unwrap_or_default())).collect();
    // A copied module hides the library's of the same name.
    let code = format!(
        "pub use bko_apps_core::*;\n{others}pub mod reconcile {{\n{RECONCILE}\n{steps}}}\n\
         pub const VARIANTS: &[(&str, &str)] = &{listed:?};\npub const UNWOVEN: &[&str] = &{unwoven:?};"
    );
    fs::write(Path::new(&env::var("OUT_DIR").unwrap_or_default()).join("copy.rs"), code)
}
