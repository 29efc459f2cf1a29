//! `envVars` and their groups → variables. Pure.

use std::collections::BTreeMap;

use bko_apps_core::bindings::AddonKind;

use super::super::wiring::{Addon, Source, Variable};
use super::super::{Node, Plan};
use super::{Blueprint, PREVIEWS, text};

/// Render reads these itself.
const VERSIONS: [&str; 8] = [
    "NODE_VERSION",
    "BUN_VERSION",
    "PYTHON_VERSION",
    "POETRY_VERSION",
    "RUBY_VERSION",
    "GO_VERSION",
    "ELIXIR_VERSION",
    "ERLANG_VERSION",
];
/// Bundlers write variables with these prefixes into the files that they build.
const BUNDLED: [&str; 5] = ["NEXT_PUBLIC_", "VITE_", "REACT_APP_", "NUXT_PUBLIC_", "GATSBY_"];

/// The databases and services that the variables of a service name.
pub(super) fn references<'a>(service: &Node<'a>) -> Vec<&'a str> {
    let entries = service.get("envVars").items();
    entries.iter().flat_map(|one| ["fromDatabase", "fromService"].map(|key| text(&one.get(key), "name"))).collect()
}

/// The entries of a service by their keys. Its own win over those of its groups.
fn entries<'a>(service: &Node<'a>, blueprint: &Blueprint<'a>) -> BTreeMap<&'a str, Node<'a>> {
    let (links, own): (Vec<_>, Vec<_>) =
        service.get("envVars").items().into_iter().partition(|one| one.get("fromGroup").exists());
    let mut all = Vec::new();
    for link in links {
        match blueprint.groups.iter().find(|group| text(group, "name") == text(&link, "fromGroup")) {
            Some(group) => {
                link.get("fromGroup").take();
                group.get("name").take();
                all.extend(group.get("envVars").items());
            }
            None => link.leave("the group is not in this file; set its variables with `bko-install app config set`"),
        }
    }
    let mut by_key = BTreeMap::new();
    for entry in all.into_iter().chain(own) {
        let key = text(&entry, "key");
        if key.is_empty() {
            entry.leave("expected a key");
        } else if let Some(earlier) = by_key.insert(key, entry) {
            earlier.take();
            earlier.remark(&format!("where a service sets another {key}, that value is used"));
        }
    }
    by_key
}

pub(super) fn of<'a>(
    service: &Node<'a>,
    blueprint: &Blueprint<'a>,
    own: &[&Node<'a>],
    addons: &[Addon<'a>],
) -> (Node<'a>, Vec<Variable<'a>>) {
    let mut all = Vec::new();
    for (name, entry) in entries(service, blueprint) {
        if name == "PORT" {
            entry.needless("a process gets its `port` as PORT");
            continue;
        }
        if VERSIONS.contains(&name) && !matches!(super::runtime(service).peek().as_str(), Some("docker" | "image")) {
            entry.leave(&format!("buildpacks do not read {name}; set the version in the app's own files"));
            continue;
        }
        // A variable that copies one of this app has the same source.
        let other = entry.get("fromService");
        let copied = own.iter().find(|one| text(one, "name") == text(&other, "name"));
        let copied = copied.and_then(|one| entries(one, blueprint).remove(text(&other, "envVarKey")));
        let source = match copied.map(|original| source(&original, name, addons)) {
            Some(Source::Generated | Source::Required(_)) if text(&other, "envVarKey") != name => {
                other
                    .leave(&format!("write `{name}: {{from: \"${{{}}}\"}}` under `config`", text(&other, "envVarKey")));
                entry.get("key").take();
                continue;
            }
            Some(source) => {
                other.take();
                other.get("type").needless("the name already identifies the service");
                source
            }
            None => source(&entry, name, addons),
        };
        entry.leave_all(&[("previewValue", PREVIEWS)]);
        all.push(Variable { from: entry.get("key"), name: name.to_owned(), source });
    }
    (service.get("name"), all)
}

fn source(entry: &Node<'_>, name: &str, addons: &[Addon<'_>]) -> Source {
    if let Some(value) = entry.get("value").text() {
        if value.contains(".onrender.com") {
            entry.get("value").remark(&format!("{name} refers to a host at Render; change it to the new one"));
        }
        entry.get("sync").needless("the variable has a value");
        return Source::Text(value);
    }
    if entry.get("generateValue").flag() == Some(true) {
        entry.get("generateValue").remark(&format!("{name} gets a new value; set the old one if data depends on it"));
        return Source::Generated;
    }
    for (key, kind) in [("fromDatabase", AddonKind::Postgres), ("fromService", AddonKind::Redis)] {
        let from = entry.get(key);
        if !from.exists() {
            continue;
        }
        let other = text(&from, "name");
        let addon = addons.iter().position(|one| one.kind == kind && one.name == other);
        if let Some(source) = addon.and_then(|at| property(at, kind, text(&from, "property"))) {
            from.take();
            from.get("type").needless("the name already identifies the service");
            return source;
        }
        from.leave(&format!("no add-on provides this, so set {name} with `bko-install app config set`"));
        return Source::Required(Some(format!("At Render, this came from {other}.")));
    }
    if entry.get("sync").flag() != Some(false) {
        entry.remark(&format!("{name} has no supported value, so a deploy asks for one"));
    }
    Source::Required(None)
}

fn property(at: usize, kind: AddonKind, property: &str) -> Option<Source> {
    let field = match (property, kind) {
        ("connectionString", _) => "URL",
        ("host", _) => "HOST",
        ("port", _) => "PORT",
        ("password", _) => "PASSWORD",
        ("user", AddonKind::Postgres) => "USER",
        ("database", AddonKind::Postgres) => "NAME",
        ("hostport", _) => return Some(Source::Addon(at, "${_HOST}:${_PORT}".into())),
        _ => return None,
    };
    Some(Source::field(at, field))
}

/// At Render a build has all variables. Here it gets those that its Dockerfile or a bundler asks for.
pub(super) fn of_build(variables: &[Variable<'_>], dockerfile: Option<&str>, plan: &mut Plan) {
    let declared = dockerfile.unwrap_or_default().lines().filter_map(|line| {
        let (instruction, rest) = line.trim().split_once(char::is_whitespace)?;
        instruction.eq_ignore_ascii_case("ARG").then(|| rest.trim().split('=').next())?
    });
    let declared = Vec::from_iter(declared);
    for Variable { from, name, source } in variables {
        let is_bundled = dockerfile.is_none() && BUNDLED.iter().any(|prefix| name.starts_with(prefix));
        match source {
            _ if !is_bundled && !declared.contains(&name.as_str()) => {}
            Source::Text(value) => plan.build_variable(from, name, value),
            _ => from.remark(&format!("the build does not get {name}; add it to `build.env` or `build.secrets`")),
        }
    }
}

pub(super) fn unused_groups(blueprint: &Blueprint<'_>, own: &[&Node<'_>]) {
    let links = Vec::from_iter(own.iter().flat_map(|service| service.get("envVars").items()));
    for group in &blueprint.groups {
        if !links.iter().any(|link| text(link, "fromGroup") == text(group, "name")) {
            group.leave("no service of this app uses it");
        }
    }
}
