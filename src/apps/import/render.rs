//! `render.yaml` → a plan. Services that are built alike are the processes of one app. Pure.

mod paths;
mod process;
#[cfg(test)]
mod tests;
mod variables;

use std::path::Path;

use bko_apps_core::bindings::AddonKind;

use self::paths::Paths;
use super::wiring::{self, Addon, Source};
use super::{Folder, Node, Plan, choice, folder};

/// The runtimes for which the default builder has a buildpack.
const NATIVE: [&str; 4] = ["node", "python", "ruby", "go"];
pub(super) const PREVIEWS: &str =
    "previews follow shpyrd.yaml; enable them and set their variables with `bko-install app previews`";
const OUTSIDE: &str = "the Dockerfile is outside the folder that is built; move it into that folder";
const ANYWHERE: &str = "the cluster decides where it runs";

/// What the file defines for one environment.
#[derive(Default)]
struct Blueprint<'a> {
    services: Vec<Node<'a>>,
    databases: Vec<Node<'a>>,
    groups: Vec<Node<'a>>,
}

fn text<'a>(node: &Node<'a>, key: &str) -> &'a str {
    node.get(key).peek().as_str().unwrap_or_default()
}

fn is_store(service: &Node<'_>) -> bool {
    matches!(text(service, "type"), "redis" | "keyvalue")
}

/// `env` is its old name.
fn runtime<'a>(service: &Node<'a>) -> Node<'a> {
    Some(service.get("runtime")).filter(Node::exists).unwrap_or_else(|| service.get("env"))
}

fn can_run(service: &Node<'_>) -> bool {
    matches!(text(service, "type"), "web" | "pserv" | "worker" | "cron") && runtime(service).peek() != "static"
}

/// What decides the image of a service.
fn origin(service: &Node<'_>) -> Vec<String> {
    let path = |key, default: &str| match text(service, key).trim_start_matches("./").trim_end_matches('/') {
        "" => default.to_owned(),
        path => path.to_owned(),
    };
    vec![
        runtime(service).peek().to_string(),
        service.get("image").get("url").peek().to_string(),
        text(service, "repo").trim_end_matches(".git").to_owned(),
        text(service, "branch").to_owned(),
        path("rootDir", "."),
        path("dockerContext", "."),
        path("dockerfilePath", "Dockerfile"),
    ]
}

pub(super) fn read(top: &Node<'_>, folder: &Folder<'_>, plan: &mut Plan) -> Result<(), String> {
    let blueprint = blueprint(top, folder.service);
    let main = main(&blueprint, folder.service)?;
    top.remark(
        "if the app reads RENDER or RENDER_EXTERNAL_HOSTNAME, set them in `env`; if it ignores PORT, set its `port`",
    );
    let (mut own, others): (Vec<_>, Vec<_>) = (blueprint.services.iter().filter(|service| !is_store(service)))
        .partition(|service| can_run(service) && origin(service) == origin(main));
    own.sort_by_key(|service| (text(service, "type") != "web", text(service, "name") != text(main, "name")));
    let first = own[0];
    if let Some(name) = first.get("name").text() {
        plan.name(&first.get("name"), &name);
    }
    let dockerfile = build(first, folder, plan);
    for service in &others {
        service.leave(&other(service));
    }
    let paths = Paths::of(first, dockerfile.as_deref());
    let own = process::read(&own, &paths, plan);
    let addons = addons(&blueprint, &own, &others);
    let mut all = wiring::shared(own.iter().map(|one| variables::of(one, &blueprint, &own, &addons)).collect());
    for variable in &mut all {
        if let Source::Text(value) = &mut variable.source {
            *value = paths.rewrite(&variable.from, value);
        }
    }
    for (addon, name) in addons.iter().zip(wiring::write(plan, &addons, &all)) {
        settings(&blueprint, addon, &name);
    }
    if runtime(first).peek() != "image" {
        variables::of_build(&all, dockerfile.as_deref(), plan);
    }
    variables::unused_groups(&blueprint, &own);
    top.leave_all(&[("previews", PREVIEWS), ("previewsEnabled", PREVIEWS), ("previewsExpireAfterDays", PREVIEWS)]);
    top.needless_all(&[("version", "this is only the version of the file format")]);
    Ok(())
}

/// The environment with the wanted service, or else the one for production.
fn blueprint<'a>(top: &Node<'a>, wanted: Option<&str>) -> Blueprint<'a> {
    let projects = top.get("projects").items();
    let mut environments = Vec::from_iter(projects.iter().flat_map(|project| project.get("environments").items()));
    environments.sort_by_key(|environment| {
        let has_wanted = environment.get("services").items().iter().any(|one| Some(text(one, "name")) == wanted);
        (!has_wanted, !text(environment, "name").to_ascii_lowercase().starts_with("prod"))
    });
    for environment in environments.iter().skip(1) {
        environment.leave("each environment is a separate app; choose one of its services with --service");
    }
    environments.truncate(1);
    for named in projects.iter().chain(&environments) {
        named.get("name").needless("an app has no project or environment above it");
    }
    let mut all = Blueprint::default();
    for scope in [top.clone(), top.get("ungrouped")].iter().chain(&environments) {
        all.services.extend(scope.get("services").items());
        all.databases.extend(scope.get("databases").items());
        all.groups.extend(scope.get("envVarGroups").items());
    }
    all
}

fn main<'b, 'a>(blueprint: &'b Blueprint<'a>, wanted: Option<&str>) -> Result<&'b Node<'a>, String> {
    let all = Vec::from_iter(blueprint.services.iter().filter(|service| can_run(service)));
    if all.is_empty() {
        return Err(
            "the file has no web service, private service, worker or cron job; a static site needs no import, so \
             use --blank"
                .into(),
        );
    }
    let rank = |service: &&&Node<'_>| {
        let uses_addon = variables::references(service).iter().any(|name| {
            let stores = blueprint.services.iter().filter(|one| is_store(one));
            stores.chain(&blueprint.databases).any(|one| text(one, "name") == *name)
        });
        (runtime(service).peek() == "image", text(service, "type") != "web", !uses_addon)
    };
    let found = all.iter().filter(|one| wanted.is_none_or(|name| text(one, "name") == name)).min_by_key(rank);
    let names = || Vec::from_iter(all.iter().map(|one| text(one, "name"))).join(", ");
    found.copied().ok_or_else(|| format!("--service: expected one of {}", names()))
}

fn other(service: &Node<'_>) -> String {
    if can_run(service) {
        let name = text(service, "name");
        format!("{name} has a different image, so it is a separate app; {}", choice::of_service(name))
    } else if runtime(service).peek() == "static" {
        "a static site is not imported; add it as a process with its own `build`, or deploy it as a separate app".into()
    } else {
        "expected the type web, pserv, worker, cron or keyvalue".into()
    }
}

/// Returns the text of the Dockerfile.
fn build(service: &Node<'_>, folder: &Folder<'_>, plan: &mut Plan) -> Option<String> {
    let (runtime, root) = (runtime(service), service.get("rootDir"));
    let kind = runtime.text().unwrap_or_default();
    if kind == "image" {
        let url = service.get("image").get("url");
        plan.image(&url, &url.text()?);
        return None;
    }
    let top = root.text().filter(|path| !path.is_empty()).unwrap_or_else(|| ".".into());
    let below = |from: &Node<'_>, default: &str| locate(&top, &from.text().unwrap_or_else(|| default.into()), folder);
    let (context, file) = (service.get("dockerContext"), service.get("dockerfilePath"));
    let Some(built) = below(&context, ".") else {
        for from in [root, context] {
            from.leave("this is outside the current folder; set it as `build.context`");
        }
        return None;
    };
    if built != "." {
        plan.set(if context.exists() { &context } else { &root }, &["subPath"], built.as_str());
    }
    if NATIVE.contains(&kind.as_str()) {
        plan.set(&runtime, &["build", "strategy"], "buildpacks");
        runtime.remark("buildpacks build it here; they read the language's version from the app's own files");
        return None;
    }
    if ["rust", "elixir"].contains(&kind.as_str()) {
        runtime.leave("the default builder has no buildpack for it; it needs a Dockerfile, or another `build.builder`");
    } else if kind != "docker" {
        runtime.leave("it is built by its Dockerfile if it has one, and else by buildpacks");
    }
    let path = below(&file, "Dockerfile");
    match path.as_deref().and_then(|path| folder::relative(&built, path)) {
        Some(inside) if inside != "Dockerfile" || file.exists() => plan.set(&file, &["build", "dockerfile"], inside),
        Some(_) => {}
        None if file.exists() => file.leave(OUTSIDE),
        None => file.remark(OUTSIDE),
    }
    folder.text(&path?)
}

/// A path counts from `rootDir`, also with a leading slash. Many files repeat `rootDir` in it, and the folder tells which.
fn locate(root: &str, path: &str, folder: &Folder<'_>) -> Option<String> {
    let below = folder.path(&format!("./{root}/{path}"))?;
    let root = folder.path(&format!("./{root}"))?;
    let repeating = folder.path(&format!("./{path}")).filter(|whole| Path::new(whole).starts_with(&root));
    Some(repeating.filter(|whole| folder.exists(whole) && !folder.exists(&below)).unwrap_or(below))
}

/// The databases and stores, but for those that only other apps use.
fn addons<'a>(blueprint: &Blueprint<'a>, own: &[&Node<'a>], others: &[&Node<'a>]) -> Vec<Addon<'a>> {
    let databases = blueprint.databases.iter().map(|one| (one, AddonKind::Postgres));
    let stores = blueprint.services.iter().filter(|one| is_store(one)).map(|one| (one, AddonKind::Redis));
    let mut addons = Vec::new();
    for (node, kind) in databases.chain(stores) {
        let name = text(node, "name");
        let uses = |services: &[&Node<'_>]| services.iter().any(|one| variables::references(one).contains(&name));
        if name.is_empty() {
            node.leave("expected a name");
        } else if uses(others) && !uses(own) {
            node.leave("only another app uses it");
        } else {
            if uses(others) {
                node.get("name").remark("another app uses it too, and an add-on serves only one app");
            }
            addons.push(Addon { from: node.get("name"), kind, name: name.to_owned() });
        }
    }
    addons
}

/// A deploy makes an add-on with its defaults.
fn settings(blueprint: &Blueprint<'_>, addon: &Addon<'_>, name: &str) {
    let all = if addon.kind == AddonKind::Postgres { &blueprint.databases } else { &blueprint.services };
    let is_it =
        |one: &&Node<'_>| text(one, "name") == addon.name && (addon.kind == AddonKind::Postgres || is_store(one));
    let Some(node) = all.iter().find(is_it) else { return };
    let create = |flag: &str| {
        format!("before the first deploy, run `bko-install app {} create {name}{flag}`", addon.kind.verb())
    };
    node.get("type").take();
    node.needless_all(&[
        ("region", ANYWHERE),
        ("ipAllowList", "only the app and `bko-install app tunnel` can reach the add-on"),
        ("databaseName", "the add-on names its database"),
        ("user", "the add-on names its user"),
    ]);
    let policy = node.get("maxmemoryPolicy");
    if policy.peek() == "noeviction" {
        policy.needless("the add-on keeps its data and evicts nothing");
    } else {
        policy.leave(&format!("it keeps its data and evicts nothing; for a cache, {}", create("")));
    }
    let replicas = "standby servers need CloudNativePG, and `instances` of the add-on";
    node.leave_all(&[
        ("plan", &format!("it gets the default size; for another, {}", create(" --size SIZE"))),
        ("postgresMajorVersion", &format!("it gets the default version; for another, {}", create(" --version N"))),
        ("diskSizeGB", &format!("it gets the default disk; for another, {}", create(" --storage SIZE"))),
        ("readReplicas", replicas),
        ("highAvailability", replicas),
        ("previewPlan", PREVIEWS),
        ("previewDiskSizeGB", PREVIEWS),
    ]);
}
