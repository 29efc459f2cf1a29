//! Build script: makes a copy of the controller in which every broken variant stands behind a switch.
#![expect(clippy::print_stdout, reason = "cargo reads what a build script prints")]
#![expect(clippy::disallowed_methods, reason = "reads sources and writes their copy")]

#[path = "../../farm/simulation/variants.rs"]
mod variants;

use std::path::Path;
use std::{env, fs, io};

fn main() -> io::Result<()> {
    let variants = variants::parse(include_str!("variants.diff"));
    let mut unwoven = Vec::new();
    // A copied module hides the library's of the same name.
    let mut copy = |member: &str, folder: &str, name: &str| {
        let text = variants::module(&format!("{folder}/{name}"), &variants, &mut unwoven)
            .replace("crate::", &format!("{member}::"))
            .replace("bko_delivery", "crate::copy::bko_delivery")
            .replace("IN_FORCE", "crate::server::is_in_force");
        format!("pub mod {member} {{ pub use ::{member}::*; pub mod {name} {{\n{text}\n}} }}\n")
    };
    let code = copy("bko_delivery_core", "delivery/core", "reconcile") + &copy("bko_delivery", "delivery", "packages");
    let listed: Vec<_> = variants.iter().map(|variant| (variant.name, variant.theme.unwrap_or_default())).collect();
    let lists =
        format!("pub const VARIANTS: &[(&str, &str)] = &{listed:?};\npub const UNWOVEN: &[&str] = &{unwoven:?};");
    fs::write(Path::new(&env::var("OUT_DIR").unwrap_or_default()).join("copy.rs"), code + &lists)
}
