//! The Compose files of a repository that are not read: which there are, and what they have that the result lacks. Pure.

use std::collections::BTreeSet;

use bko_apps_core::bindings::AddonKind;
use bko_base::printable;
use serde_json::Value;

use super::super::addons;
use super::super::volumes::{DATA, DEPENDENCIES};
use super::found::{self, EXAMPLE_ENDS, FOLDERS, GUIDES, OTHER, OVERRIDES};
use super::paths::{inside, parent};
use super::{MOST_FILES, Project, at, defined, items};
use crate::import::folder::Load;
use crate::import::source::Source;
use crate::import::{Folder, Node, Plan};

/// Further words in the names of files. A listing of a large folder is cut off, so these are asked for by name.
const WORDS: &str = "traefik caddy nginx proxy https ssl tls app server vps coolify dokploy swarm example";
/// Beside [`OTHER`], the words of files that no production runs.
const FOR_TESTS: [&str; 6] = ["e2e", "qa", "perf", "tests", "debug", "demo"];
/// The words of paths with samples or tools.
const ASIDE: [&str; 8] = ["docs", "example", "examples", "samples", "fixtures", "testdata", "templates", "monitoring"];
/// How many files a hint lists.
const MOST_NAMED: usize = 20;
const PROXIES: [&str; 4] = ["traefik", "caddy", "nginx", "haproxy"];

fn is_compose_name(path: &str) -> bool {
    let name = path.rsplit('/').next().unwrap_or_default();
    let has = |wanted: &[&str]| name.split(['.', '-', '_']).any(|word| wanted.contains(&word));
    let is_plain = path.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"./-_".contains(&byte));
    is_plain && has(&["compose"]) && has(&["yml", "yaml"])
}

/// The Compose files among the paths of a repository, those nearest to its top first.
pub(crate) fn candidates(paths: impl Iterator<Item = String>) -> Vec<String> {
    let mut all = Vec::from_iter(paths.filter(|path| is_compose_name(path)));
    all.sort_by_cached_key(|path| (path.matches('/').count(), path.clone()));
    all.truncate(MOST_NAMED);
    all
}

/// The files of the app's project among `candidates`, which lie outside the usual folders. There are none unless one
/// folder has all files for production, or else all files whose paths do not say that they serve something else.
pub(crate) fn choose_nested(candidates: &[String], load: Load<'_>) -> Vec<String> {
    let has = |path: &str, words: &[&str]| {
        path.to_ascii_lowercase().split(['/', '.', '-', '_']).any(|it| words.contains(&it))
    };
    let aside = [OTHER.as_slice(), &FOR_TESTS, &ASIDE].concat();
    let mut paths = Vec::from_iter(candidates.iter().filter(|path| !has(path, &aside)));
    if paths.iter().any(|path| has(path, &["prod", "production"])) {
        paths.retain(|path| has(path, &["prod", "production"]));
    }
    let places = Vec::from_iter(BTreeSet::from_iter(paths.iter().map(|path| parent(path))));
    let [place] = places.as_slice() else { return Vec::new() };
    if candidates.len() == 1 {
        return candidates.to_vec();
    }
    let load_inside = |name: &str| load(&inside(place, name));
    let chosen = found::choose(&Folder::of("", None, &load_inside)).unwrap_or_default();
    chosen.iter().map(|source| inside(place, &source.file)).collect()
}

/// All Compose files in the usual folders.
pub(in crate::import) fn all(folder: &Folder<'_>) -> Vec<String> {
    let mut names = BTreeSet::from_iter(folder.list.into_iter().flat_map(|list| list(".")));
    for (stem, end) in [("compose", "yaml"), ("compose", "yml"), ("docker-compose", "yaml"), ("docker-compose", "yml")]
    {
        names.extend(WORDS.split(' ').map(|word| format!("{stem}.{word}.{end}")));
        let pairs = WORDS.split(' ').flat_map(|word| [format!("{word}.prod"), format!("prod.{word}")]);
        names.extend(pairs.map(|words| format!("{stem}.{words}.{end}")));
        names.extend(EXAMPLE_ENDS.map(|example| format!("{stem}.{end}{example}")));
    }
    for text in GUIDES.into_iter().filter_map(|guide| folder.mounted_text(guide)) {
        let words = text.split(|letter: char| letter.is_whitespace() || "=\"'`()[]".contains(letter));
        names
            .extend(words.filter(|word| word.contains("compose")).map(|word| word.trim_start_matches("./").to_owned()));
    }
    let mut all = found::with_known_name(folder);
    names.retain(|path| {
        is_compose_name(path) && FOLDERS.contains(&parent(path).as_str()) && !all.contains(path) && folder.is_file(path)
    });
    all.extend(names.into_iter().take(MOST_FILES));
    all
}

fn is_published(keys: &Value) -> bool {
    let is_local = |port: &Value| ["127.0.0.1", "::1"].iter().any(|address| port.to_string().contains(address));
    !items(at(keys, "ports")).iter().all(is_local)
}

fn has_route(keys: &Value) -> bool {
    let labels = format!("{}{}", keys["labels"], keys["deploy"]["labels"]);
    labels.contains("traefik.http.routers.")
        || labels.contains("caddy.reverse_proxy")
        || keys["environment"].to_string().contains("VIRTUAL_HOST")
}

fn is_proxy(name: &str, keys: &Value) -> bool {
    is_published(keys) && PROXIES.iter().any(|proxy| name.contains(proxy) || keys["image"].to_string().contains(proxy))
}

/// Whether `other` leads visitors to a service that they cannot reach by the files that are read.
fn adds_routes(other: &Value, read: &[&Source]) -> bool {
    let services = || read.iter().flat_map(|source| defined(&source.value, "services"));
    if services().any(|(name, keys)| has_route(keys) || is_proxy(name, keys)) {
        return false;
    }
    let is_closed = !services().any(|(_, keys)| is_published(keys));
    let is_hidden = |name: &String| {
        let own = Vec::from_iter(services().filter(|(own, _)| *own == name));
        !own.is_empty() && !own.iter().any(|(_, keys)| is_published(keys))
    };
    defined(other, "services").any(|(name, keys)| match has_route(keys) {
        true => is_closed || (is_hidden(name) && !found::is_complete(other)),
        false => is_closed && is_proxy(name, keys),
    })
}

/// The files that may be for production, and that have routes which those in `read` lack.
pub(super) fn with_routes(folder: &Folder<'_>, read: &[&Source]) -> Vec<Source> {
    let is_for_other =
        |path: &str| path.split(['/', '.', '-', '_']).any(|word| OTHER.contains(&word) || FOR_TESTS.contains(&word));
    let unread = all(folder).into_iter().filter(|path| read.iter().all(|one| one.file != *path) && !is_for_other(path));
    let parsed = unread.filter_map(|path| Source::parse_compose(&path, &folder.mounted_text(&path)?).ok());
    parsed.filter(|other| adds_routes(&other.value, read)).collect()
}

/// The override file that is left out, if no other file has a port or a route.
fn with_all_ports(folder: &Folder<'_>, read: &[&Source]) -> Option<Source> {
    let mut services = read.iter().flat_map(|source| defined(&source.value, "services"));
    if services.any(|(_, keys)| has_route(keys) || !keys["ports"].is_null()) {
        return None;
    }
    let path = OVERRIDES.into_iter().map(|name| folder.beside(name)).find(|path| folder.is_file(path))?;
    let other = Source::parse_compose(&path, &folder.mounted_text(&path)?).ok()?;
    let has_ports = defined(&other.value, "services").any(|(_, keys)| is_published(keys));
    has_ports.then_some(other)
}

/// Names the routes in the files that a project does not have.
pub(in crate::import) fn name_routes(project: &Project, folder: &Folder<'_>, plan: &mut Plan) {
    let read = Vec::from_iter(project.sources());
    for other in with_routes(folder, &read).into_iter().chain(with_all_ports(folder, &read)) {
        let files = if found::is_complete(&other.value) { "it" } else { "it after the other files" };
        let advice = format!(
            "{} is not read, and has routes or ports that these files lack; if production uses it, pass {files} \
             with --from, and otherwise pass only the others",
            other.file
        );
        plan.lose(&project.top().get("services"), &advice);
    }
}

/// The path in the container of a mount that keeps what the app writes.
fn data_folder(mount: &Value) -> Option<String> {
    let line = match mount.as_str() {
        Some(line) => line.to_owned(),
        None => format!("{}:{}", mount["source"].as_str()?, mount["target"].as_str()?),
    };
    let (source, rest) = line.rsplit_once(":/").filter(|_| !line.ends_with(":ro") && mount["read_only"] != true)?;
    let target = format!("/{}", rest.split(':').next()?);
    let has_part = |names: &[&str]| target.split('/').any(|part| names.contains(&part));
    let is_cache = has_part(&DEPENDENCIES) || has_part(&["cache", ".cache", ".m2", ".npm", "pkg", "tmp"]);
    let is_data = !is_cache && (has_part(&DATA) || !source.starts_with(['.', '/', '~', '$']));
    is_data.then_some(target)
}

/// Tells what a Compose project has beside the file of another platform, which wins over it.
pub(in crate::import) fn name_project(top: &Node<'_>, folder: &Folder<'_>, plan: &mut Plan) {
    let sources = found::choose(folder).unwrap_or_default();
    let (mut services, mut lacking, mut data) = (BTreeSet::new(), BTreeSet::new(), BTreeSet::new());
    for (name, keys) in sources.iter().flat_map(|source| defined(&source.value, "services")) {
        let image = keys["image"].as_str().and_then(|image| image.rsplit('/').next()).unwrap_or_default();
        let program = image.split([':', '@']).next().unwrap_or_default();
        let kind =
            addons::of_program(program).or(["mysql", "mariadb"].contains(&program).then_some(AddonKind::MariaDb));
        lacking.extend(kind.map_or(program == "mongo", |kind| !plan.has_addon(kind)).then_some(name.as_str()));
        services.insert(name.as_str());
        if kind.is_none() && program != "mongo" {
            data.extend(items(at(keys, "volumes")).iter().filter_map(data_folder));
        }
    }
    let list = |names: &BTreeSet<&str>| printable::line(&Vec::from_iter(names.iter().copied()).join(", "), 120);
    let from = String::from_iter(sources.iter().map(|source| format!(" --from {}", source.file)));
    let remedy = format!("delete shpyrd.yaml and pass{from}");
    if !data.is_empty() && !plan.has_volume() {
        let folders = printable::line(&Vec::from_iter(data).join(", "), 120);
        let advice = format!(
            "this file wins over the Compose project, and has no volume for its {folders}, so each restart loses that \
             data; add it to `volumes`, or {remedy}"
        );
        plan.lose(top, &advice);
    }
    if !lacking.is_empty() {
        let lacking = list(&lacking);
        let advice = format!(
            "this file wins over the Compose project, and has no add-on for its {lacking}; if the app needs that, add \
             it to `bindings`, or {remedy}"
        );
        plan.lose(top, &advice);
    } else if services.len() > 1 {
        top.remark(&format!("this file wins over the Compose project with {}; for that, {remedy}", list(&services)));
    }
}
