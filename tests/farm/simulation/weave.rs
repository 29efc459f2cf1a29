//! Build script: makes a copy of the decision code in which every broken variant stands behind a switch.

use bko_weave::Weaver;

/// Modules of the farm's core that are copied: those with variants, and those that use them.
const CORE: &[&str] = &[
    "availability",
    "build",
    "discard",
    "event_hints",
    "events",
    "growth",
    "health",
    "lifecycle",
    "lost_node",
    "pass",
    "project",
    "roll",
    "silent_node",
    "snapshot",
    "status",
    "status_ops",
    "sweep",
    "tenancy",
    "validate",
    "volume",
];

fn main() -> std::io::Result<()> {
    let mut weaver = Weaver::new(include_str!("variants.diff"));
    let mut copy = |member: &str, path: &str| {
        let name = path.rsplit('/').next().unwrap_or_default();
        let text = weaver.module(path).replace("crate::", &format!("{member}::"));
        let text = text.replace("bko_farm", "crate::product::bko_farm");
        format!("pub mod {name} {{\n{text}\n}}\n")
    };
    let core: String = CORE.iter().map(|name| copy("bko_farm_core", &format!("farm/core/{name}"))).collect();
    let controller = copy("bko_farm", "farm/controller");
    let lease = copy("bko_runtime", "runtime/lease");
    // A copied module hides the library's of the same name.
    weaver.write(format!(
        "pub mod bko_farm_core {{ pub use ::bko_farm_core::*;\n{core}}}\n\
         pub mod bko_farm {{ pub use ::bko_farm::*;\n{controller}}}\n\
         pub mod bko_runtime {{ pub use ::bko_runtime::*;\n{lease}}}\n"
    ))
}
