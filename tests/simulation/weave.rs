//! Build script: makes a copy of the decision code in which every broken variant stands behind a switch.
#![expect(clippy::print_stdout, reason = "cargo reads what a build script prints")]
#![expect(clippy::disallowed_methods, reason = "reads sources and writes their copy")]

use std::fmt::Write as _;
use std::path::Path;
use std::{env, fs};

/// The broken variants, in the format that its head describes.
const VARIANTS: &str = "variants.diff";

/// Modules of the farm's core that are copied: those with variants, and those that use them.
const CORE: &[&str] = &[
    "availability",
    "build",
    "event_hints",
    "events",
    "growth",
    "health",
    "lifecycle",
    "pass",
    "project",
    "roll",
    "snapshot",
    "status",
    "status_ops",
    "sweep",
    "tenancy",
    "validate",
    "volume",
];

fn main() {
    println!("cargo::rerun-if-changed={VARIANTS}");
    match fs::read_to_string(VARIANTS) {
        Ok(variants) => weave(&variants),
        Err(error) => println!("cargo::error=read {VARIANTS}: {error}"),
    }
}

/// One way to be wrong.
#[derive(Default)]
struct Variant<'a> {
    name: &'a str,
    file: &'a str,
    theme: Option<&'a str>,
    find: Vec<&'a str>,
    replace: Vec<&'a str>,
}

fn parse(text: &str) -> Vec<Variant<'_>> {
    let mut variants: Vec<Variant<'_>> = Vec::new();
    for line in text.lines() {
        if let Some(name) = line.strip_prefix("# ") {
            variants.push(Variant { name, ..Variant::default() });
        }
        let Some(last) = variants.last_mut() else { continue };
        if let Some(file) = line.strip_prefix("@ ") {
            last.file = file;
        } else if let Some(theme) = line.strip_prefix("! ") {
            last.theme = Some(theme);
        } else if let Some(find) = line.strip_prefix('-') {
            last.find.push(find);
        } else if let Some(replace) = line.strip_prefix('+') {
            last.replace.push(replace);
        }
    }
    variants
}

/// Writes `product.rs` into the build's folder: the copy, with every variant
/// behind a switch, so that one build tries them all. What does not fit any more
/// is left out and named in `UNWOVEN`, so that a test fails and not the build.
fn weave(variants: &str) {
    let variants = parse(variants);
    let mut unwoven = Vec::new();
    let mut copy = |member: &str, path: &str| {
        let name = path.rsplit('/').next().unwrap_or_default();
        let text = module(path, &variants, &mut unwoven).replace("crate::", &format!("{member}::"));
        let text = text.replace("bko_farm", "crate::product::bko_farm").replace("IN_FORCE", "crate::mutant::is");
        format!("pub mod {name} {{\n{text}\n}}\n")
    };
    let core: String = CORE.iter().map(|name| copy("bko_farm_core", &format!("farm/core/{name}"))).collect();
    let controller = copy("bko_farm", "farm/controller");
    let lease = copy("bko_engine", "engine/runtime/lease");
    let names: Vec<&str> = variants.iter().map(|variant| variant.name).collect();
    // A copied module hides the library's of the same name.
    let mut text = format!(
        "pub mod bko_farm_core {{ pub use ::bko_farm_core::*;\n{core}}}\n\
         pub mod bko_farm {{ pub use ::bko_farm::*;\n{controller}}}\n\
         pub mod bko_engine {{ pub mod runtime {{ pub use ::bko_engine::runtime::*;\n{lease}}} }}\n"
    );
    let _ = writeln!(text, "pub const VARIANTS: &[&str] = &{names:?};\npub const UNWOVEN: &[&str] = &{unwoven:?};");
    let themes: Vec<&str> = variants.iter().map(|variant| variant.theme.unwrap_or("one-project")).collect();
    let _ = writeln!(text, "pub const THEMES: &[&str] = &{themes:?};");
    let out = env::var("OUT_DIR").unwrap_or_default();
    if let Err(error) = fs::write(Path::new(&out).join("product.rs"), text) {
        println!("cargo::error=write product.rs: {error}");
    }
}

/// The source of a module with its submodules in place.
fn module<'a>(path: &str, variants: &[Variant<'a>], unwoven: &mut Vec<&'a str>) -> String {
    let file = format!("{path}.rs");
    println!("cargo::rerun-if-changed=../../src/{file}");
    let source = fs::read_to_string(format!("../../src/{file}")).unwrap_or_default();
    // Tests stand at the end.
    let source = source.split("#[cfg(test)]\n").next().unwrap_or_default();
    let text = mutate(&file, source, variants, unwoven);
    let mut whole = String::new();
    for line in text.lines() {
        let name =
            line.strip_prefix("pub mod ").or_else(|| line.strip_prefix("mod ")).and_then(|l| l.strip_suffix(';'));
        let _ = match name {
            Some(name) => {
                let inner = module(&format!("{path}/{name}"), variants, unwoven);
                write!(whole, "pub mod {name} {{\n{inner}\n}}\n")
            }
            None => writeln!(whole, "{line}"),
        };
    }
    whole
}

fn mutate<'a>(file: &str, source: &str, variants: &[Variant<'a>], unwoven: &mut Vec<&'a str>) -> String {
    let mut text = source.to_owned();
    for (number, variant) in variants.iter().enumerate().filter(|(_, variant)| variant.file == file) {
        let find = variant.find.join("\n");
        if text.matches(&find).count() != 1 {
            unwoven.push(variant.name);
            continue;
        }
        let switch = format!("IN_FORCE({number})");
        text = text.replace(&find, &variant.replace.join("\n").replace("BROKEN", &switch));
    }
    text
}
