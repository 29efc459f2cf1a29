//! Build script: makes a copy of the decisions and their shell in which every broken variant stands behind a switch.

use bko_weave::Weaver;

/// Beside `queue`, the modules whose private items `reconcile` uses.
const MODULES: [&str; 15] = [
    "queue",
    "backup_stop",
    "command",
    "config",
    "image",
    "image_copy",
    "launcher",
    "mounts",
    "render",
    "root",
    "schedule",
    "sites",
    "template",
    "validate",
    "volume_moves",
];
/// Those of them whose types go into `plan`, and so must be the library's.
const SHARED: [&str; 2] = ["config", "root"];
/// The shell, without what an `Environment` stands for.
const CONTROLLER: [&str; 14] = [
    "caches",
    "context",
    "edge",
    "hosts",
    "metrics",
    "notices",
    "pass",
    "previews",
    "projects",
    "public_ports",
    "readings",
    "reports",
    "root",
    "server",
];
/// The shell of add-ons. It calls the library's decisions.
const ADDONS: [&str; 15] = [
    "backups",
    "context",
    "copies",
    "listing",
    "mariadb",
    "observe",
    "pass",
    "postgres",
    "redis",
    "rehearsals",
    "slots",
    "term",
    "volume_backups",
    "waiting",
    "write",
];
/// What stands for its clients of Garage, which no story reaches, and of the backup location, which gets no key.
const UNREACHED: &str = "impl pass::Addon for bko_apps_core::api::ObjectBucket {
        const KIND: bko_apps_core::bindings::AddonKind = bko_apps_core::bindings::AddonKind::ObjectBucket;
        fn common(&mut self) -> &mut bko_apps_core::api::AddonStatus { unreachable!() }
        async fn plan(&self, _: &context::Context, _: &bko_apps_addons_core::project::Project)
            -> Result<bko_apps_addons_core::pass::Plan, context::Stop> { unreachable!() }
    }
    pub use bko_apps_addons::capacity;
    mod bucket_route {
        pub async fn keep<T>(_: &super::context::Context, _: &T) {}
    }
    mod location {
        pub async fn dumps<T>(_: &super::context::Context, _: &str, _: &[u8]) -> anyhow::Result<T> {
            anyhow::bail!(\"no key\")
        }
    }";
/// The private decisions of other crates about which stored files to keep.
const STORAGE: [&str; 5] = [
    "apps/dumps/retention",
    "apps/registry/collect/keep",
    "apps/registry/collect/named",
    "backup/cluster/backup/expiry",
    "backup/cluster/summary",
];
/// What stands for the error of the registry's requests, which no story makes.
const STORAGE_ERROR: &str = "pub mod error { pub enum Error { List(String, anyhow::Error) } }";
/// The copy takes and returns the library's types.
const RECONCILE: &str = "pub use bko_apps_core::reconcile::*;
    pub use self::pass::{plan_in_queue, plan_within};
    pub fn plan(observed: &Observed, settings: &Settings, now: jiff::Timestamp) -> Result<Plan, Box<Question>> {
        pass::plan(observed, settings, now)
    }";

/// A module without its own types and their `impl` blocks. An item ends with a brace in the first column.
fn with_shared_types(name: &str, text: &str) -> String {
    let is_type = |line: &str| ["pub struct ", "pub enum ", "impl "].iter().any(|start| line.starts_with(start));
    let is_kept = |line: &&str| !line.starts_with("//!") && !line.starts_with("pub use self::");
    let mut kept = format!("pub use bko_apps_core::{name}::*;\n");
    for item in text.split_inclusive("\n}\n") {
        let parts = item.split_inclusive("\n\n").take_while(|part| !part.lines().any(is_type));
        kept.extend(parts.flat_map(str::lines).filter(is_kept).flat_map(|line| [line, "\n"]));
    }
    kept
}

fn main() -> std::io::Result<()> {
    let mut weaver = Weaver::new(include_str!("variants.diff"));
    let mut copy = |folder: &str, name: &str| {
        let text = weaver.module(&format!("{folder}/{name}"));
        let text = text.replace("crate::", "crate::copy::");
        let text = if SHARED.contains(&name) { with_shared_types(name, &text) } else { text };
        format!("pub mod {name} {{\n{text}\n}}\n")
    };
    let names = include_str!("../../../src/apps/core/reconcile.rs").lines();
    let names = names.filter_map(|line| line.strip_prefix("mod ")?.strip_suffix(';'));
    let steps: String = names.map(|name| copy("apps/core/reconcile", name)).collect();
    let root = include_str!("../../../src/apps/core/preview.rs").lines();
    let part =
        |line: &str| match line.trim_start_matches("pub ").strip_prefix("mod ").and_then(|name| name.strip_suffix(';'))
        {
            Some(name) if name != "tests" => copy("apps/core/preview", name),
            _ if line.starts_with("pub use self::") => format!("{line}\n"),
            _ => String::new(),
        };
    let preview: String = root.map(part).collect();
    let others = MODULES.map(|name| copy("apps/core", name)).concat();
    let shell = CONTROLLER.map(|name| {
        let text = weaver.module(&format!("apps/controller/{name}")).replace("crate::", "crate::copy::controller::");
        format!("pub mod {name} {{\n{}\n}}\n", text.replace("bko_apps_core", "crate::copy"))
    });
    let addons = ADDONS.map(|name| {
        let text = weaver.module(&format!("apps/addons/{name}")).replace("crate::", "crate::copy::addons::");
        format!("pub mod {name} {{\n{text}\n}}\n")
    });
    let storage = STORAGE.map(|path| {
        let text = weaver.module(path).replace("crate::", "super::").replace("pub(super)", "pub(crate)");
        format!("pub mod {} {{\n{text}\n}}\n", path.rsplit('/').next().unwrap_or_default())
    });
    let storage = storage.concat();
    // A copied module hides the library's of the same name.
    weaver.write(format!(
        "pub use bko_apps_core::*;\n{others}pub mod reconcile {{\n{RECONCILE}\n{steps}}}\n\
         pub mod preview {{\npub use bko_apps_core::preview::*;\n{preview}}}\n\
         pub mod controller {{\nuse bko_apps_controller as environment;\n{}}}\n\
         pub mod storage {{\n{STORAGE_ERROR}\n{storage}}}\n\
         pub mod addons {{\n{UNREACHED}\n{}}}\n",
        shell.concat(),
        addons.concat()
    ))
}
