//! The rules of `docs/develop/architecture.md` that the compiler does not hold by itself.

mod circles;
mod hints;
mod vocabulary;

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::LazyLock;

use regex::Regex;

fn sources(path: &Path) -> Vec<PathBuf> {
    if path.is_file() {
        return vec![path.to_owned()];
    }
    let entries = std::fs::read_dir(path).unwrap_or_else(|error| panic!("{}: {error}", path.display()));
    entries
        .flat_map(|entry| sources(&entry.unwrap().path()))
        .filter(|p| p.extension().is_some_and(|e| e == "rs"))
        .collect()
}

/// The Rust files below `src` that are not tests.
fn product_sources() -> impl Iterator<Item = PathBuf> {
    let is_test = |path: &Path| path.iter().any(|part| part == "testkit" || part == "tests" || part == "tests.rs");
    sources(Path::new("src")).into_iter().filter(move |path| !is_test(path))
}

/// The string literals of a source file, up to its unit tests.
fn string_literals(source: &str) -> impl Iterator<Item = &str> {
    // Comments and the character `"` are matched too, so that their quotes begin no string.
    static TOKEN: LazyLock<Regex> =
        LazyLock::new(|| Regex::new(r##"(?s)//[^\n]*|'\\?"'|r#".*?"#|"(?:[^"\\]|\\.)*""##).unwrap());
    let product = source.split("#[cfg(test)]\nmod tests {").next().unwrap();
    TOKEN.find_iter(product).map(|token| token.as_str()).filter(|token| !token.starts_with("//"))
}

/// Code without comments and without its tests.
fn code(path: &Path) -> String {
    let text = std::fs::read_to_string(path).unwrap();
    let text = text.split("#[cfg(test)]").next().unwrap_or_default();
    text.lines().filter(|line| !line.trim_start().starts_with("//")).collect::<Vec<_>>().join("\n")
}

fn manifest(member: &str) -> toml::Table {
    std::fs::read_to_string(format!("{member}/Cargo.toml")).unwrap().parse().unwrap()
}

/// The dependencies that a member's manifest lists, for any system.
fn dependencies(member: &str) -> BTreeSet<String> {
    let manifest = manifest(member);
    let targets = manifest.get("target").into_iter().flat_map(|targets| targets.as_table().unwrap().values());
    let tables = targets.filter_map(|target| target.get("dependencies")).chain([&manifest["dependencies"]]);
    tables.flat_map(|table| table.as_table().unwrap().keys().cloned()).collect()
}

/// The members, from the ground up. Each says whether it is pure, and which family it belongs to.
const MEMBERS: [(&str, bool, &str); 48] = [
    ("base", true, ""),
    ("core", true, ""),
    ("workload", true, ""),
    ("sql/core", true, ""),
    ("identity/core", true, ""),
    ("runtime", false, ""),
    ("identity", false, ""),
    ("dns", false, ""),
    ("sql", false, ""),
    ("registry", false, ""),
    ("signature", false, ""),
    ("forge", false, ""),
    ("engine", false, ""),
    ("backup", false, ""),
    ("backup/cluster", false, ""),
    ("api/core", true, ""),
    ("api", false, ""),
    ("dashboard", false, ""),
    ("api/store", false, ""),
    ("api/server", false, ""),
    ("api/client", false, ""),
    ("farm/core", true, "farm"),
    ("farm/history/core", true, "farm"),
    ("farm/history", false, "farm"),
    ("farm/dashboard", false, "farm"),
    ("farm/gateway/core", true, "farm"),
    ("farm/gateway", false, "farm"),
    ("farm/route", false, "farm"),
    ("farm/client", false, "farm"),
    ("farm/companion", false, "farm"),
    ("farm/host", false, "farm"),
    ("farm", false, "farm"),
    ("delivery/core", true, "delivery"),
    ("delivery", false, "delivery"),
    ("apps/core", true, "apps"),
    ("apps/addons/core", true, "apps"),
    ("apps/dumps", false, "apps"),
    ("apps/addons", false, "apps"),
    ("apps/drains", false, "apps"),
    ("apps/metrics", false, "apps"),
    ("apps/install", false, "apps"),
    ("apps/registry", false, "apps"),
    ("apps/builder", false, "apps"),
    ("apps/certificates", false, "apps"),
    ("apps/notify", false, "apps"),
    ("apps/console", false, "apps"),
    ("apps/controller", false, "apps"),
    ("apps", false, "apps"),
];

fn package(member: &str) -> String {
    format!("bko-{}", member.replace("farm/gateway", "gateway").replace('/', "-"))
}

#[test]
fn a_member_depends_only_on_those_below_it() {
    for (at, (member, is_pure, family)) in MEMBERS.into_iter().enumerate() {
        let below = MEMBERS[..at].iter().filter(|(_, pure, of)| (*pure || !is_pure) && ["", family].contains(of));
        let allowed: Vec<String> = below.map(|(member, ..)| package(member)).collect();
        for name in dependencies(&format!("src/{member}")).iter().filter(|name| name.starts_with("bko-")) {
            assert!(allowed.contains(name), "{member} depends on {name}");
        }
    }
    let roots = sources(Path::new("src")).into_iter().filter(|file| file.ends_with("lib.rs"));
    assert_eq!(roots.count(), MEMBERS.len() + 2, "all are listed but the root and the test kit");
}

#[test]
fn each_member_has_a_description_of_its_own() {
    let workspace = manifest(".");
    let members = workspace["workspace"]["members"].as_array().unwrap();
    let mut seen = BTreeSet::new();
    for member in members.iter().map(|member| member.as_str().unwrap()).chain(["."]) {
        let manifest = manifest(member);
        let description = manifest["package"].get("description").and_then(toml::Value::as_str).unwrap_or_default();
        assert_eq!(description.lines().count(), 1, "{member} needs a description of one line");
        assert!(seen.insert(description.to_owned()), "{member} repeats the description of another member");
    }
}

/// Each further source of JSON compiles a type's whole decoder again, which for a Pod is thousands of functions.
#[test]
fn members_decode_json_through_the_shared_functions() {
    for file in sources(Path::new("src")) {
        let member = file.ancestors().find(|folder| folder.join("Cargo.toml").exists()).unwrap();
        let code = code(&file);
        if code.contains("serde_json::from_slice") || code.contains("serde_json::from_value") {
            let has_base = dependencies(&format!("./{}", member.display())).contains("bko-base");
            assert!(!has_base, "{}: use the functions of bko_base::json", file.display());
        }
    }
}

/// So an edit of the installer compiles none of them again.
#[test]
fn what_all_share_knows_no_installer() {
    for member in ["runtime", "identity", "identity/core", "workload", "sql", "registry", "signature", "forge"] {
        let names = dependencies(&format!("src/{member}"));
        assert!(!names.contains("bko-core") && !names.contains("bko-engine"), "{member}");
    }
}

#[test]
fn the_cores_depend_on_nothing_that_does_io() {
    let io = ["tokio", "kube", "axum", "hyper", "reqwest", "rustix", "socket2", "tracing"];
    assert!(io.iter().all(|name| dependencies("src/runtime").contains(*name)));
    for (core, ..) in MEMBERS.into_iter().filter(|(_, is_pure, _)| *is_pure) {
        let names = dependencies(&format!("src/{core}"));
        let found: Vec<_> = names.into_iter().filter(|name| io.contains(&name.as_str())).collect();
        assert!(found.is_empty(), "{core}: {found:?}");
    }
}

/// Code, comments and messages count; fixtures of unit tests do not.
#[test]
fn the_engine_has_none_of_the_words_of_the_farm() {
    let words = ["buildkit", "buildd", "buildproject", "buildx", "builds", "daemon", "farm", "gateway", "companion"];
    let mut found = Vec::new();
    let files = ["src/base", "src/core", "src/runtime", "src/identity", "src/engine"]
        .into_iter()
        .flat_map(|member| sources(Path::new(member)));
    for file in files.filter(|file| !file.ends_with("tests.rs")) {
        let text = std::fs::read_to_string(&file).unwrap();
        for line in text.split("#[cfg(test)]").next().unwrap().lines() {
            let plain = line.to_lowercase().replace("daemonset", "").replace("daemon_set", "");
            if words.iter().any(|word| plain.contains(word)) {
                found.push(format!("{}: {}", file.display(), line.trim()));
            }
        }
    }
    // Existing installations carry these names, whichever families they have.
    let inherited = [
        r#"src/base/names.rs: pub const INSTALLATION: &str = "buildkit-operator";"#,
        r#"src/base/names.rs: pub const DECLARATIONS: &str = "buildkit-operator-secrets";"#,
        r#"src/base/names.rs: pub const PREDECESSOR_MANAGER: &str = "buildd";"#,
    ];
    assert_eq!(found, inherited);
}

/// Limits hold where there is no way past them.
#[test]
fn the_yaml_parser_has_one_door() {
    let mut found = Vec::new();
    let product = sources(Path::new("src")).into_iter().filter(|path| !path.starts_with("src/testkit"));
    for path in product.filter(|path| path != Path::new("src/base/yaml.rs")) {
        let text = std::fs::read_to_string(&path).unwrap();
        if text.contains("serde_yaml") {
            found.push(path);
        }
    }
    assert!(found.is_empty(), "use crate::yaml: {found:?}");
    assert!(std::fs::read_to_string("src/base/yaml.rs").unwrap().contains("serde_yaml::from_str"));
}

/// Every client states its authorities and its use of proxies, and follows no redirect unless it says so.
#[test]
fn http_clients_have_one_builder() {
    let ways = ["Client::builder(", "reqwest::Client::new(", "reqwest::ClientBuilder", "reqwest::get("];
    let product = sources(Path::new("src")).into_iter().filter(|path| !path.starts_with("src/testkit"));
    let found: Vec<_> = product.filter(|path| ways.iter().any(|way| code(path).contains(way))).collect();
    assert_eq!(found, [Path::new("src/runtime/http_client.rs")], "use bko_runtime::http_client::builder");
}

/// `build` and `key` run wherever the builders do: what one system alone has is
/// in one file, behind conditions.
const PLATFORM: &str = "src/runtime/os.rs";

#[test]
fn nothing_of_one_operating_system_is_called() {
    let parts = [
        "src/farm/client",
        "src/runtime/http_client.rs",
        "src/runtime/http_client",
        "src/base/shell.rs",
        PLATFORM,
        "src/farm/cli/access.rs",
        "src/farm/cli/build.rs",
        "src/farm/cli/build",
        "src/farm/cli/key.rs",
        "src/farm/ops/hints.rs",
        "src/farm/core/key.rs",
        "src/base/printable.rs",
    ];
    let files: Vec<_> = parts.iter().flat_map(|part| sources(Path::new(part))).collect();
    assert!(files.len() > 15 && files.iter().any(|file| file == Path::new(PLATFORM)), "{files:?}");
    for file in files.iter().filter(|file| *file != Path::new(PLATFORM)) {
        for forbidden in ["rustix", "std::os::", "signal::unix", "/proc", "libc", "nix::"] {
            assert!(!code(file).contains(forbidden), "{}: {forbidden}", file.display());
        }
    }
}

#[test]
fn what_is_of_one_system_has_a_counterpart_for_the_others() {
    let code = code(Path::new(PLATFORM));
    assert!(!code.contains("std::os::linux") && !code.contains("target_os"), "unix, not Linux");
    for name in ["impl Stops {", "pub fn forward(", "pub fn make_private("] {
        assert_eq!(code.matches(name).count(), 2, "{name}");
    }
}
