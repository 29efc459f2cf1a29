//! For build scripts: reads broken variants, and puts them into the text of a module.

use std::fmt::Write as _;
use std::fs;

/// One way to be wrong.
#[derive(Default)]
pub(crate) struct Variant<'a> {
    pub(crate) name: &'a str,
    file: &'a str,
    pub(crate) theme: Option<&'a str>,
    /// A seed that is known to catch it.
    pub(crate) seed: Option<u64>,
    find: Vec<&'a str>,
    replace: Vec<&'a str>,
}

pub(crate) fn parse(text: &str) -> Vec<Variant<'_>> {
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
        } else if let Some(seed) = line.strip_prefix("= ") {
            last.seed = seed.parse().ok();
        } else if let Some(find) = line.strip_prefix('-') {
            last.find.push(find);
        } else if let Some(replace) = line.strip_prefix('+') {
            last.replace.push(replace);
        }
    }
    variants
}

/// The source of a module with its submodules in place.
pub(crate) fn module<'a>(path: &str, variants: &[Variant<'a>], unwoven: &mut Vec<&'a str>) -> String {
    let file = format!("{path}.rs");
    println!("cargo::rerun-if-changed=../../../src/{file}");
    let source = fs::read_to_string(format!("../../../src/{file}")).unwrap_or_default();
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
