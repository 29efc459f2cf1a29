//! `fly.toml` → a plan. Pure.

mod exposure;
mod machines;
mod services;
#[cfg(test)]
mod tests;

use std::time::Duration;

use bko_apps_core::validate::{RELEASE, WEB};

use super::{Folder, Node, Plan, amounts, words};

const SECOND: Duration = Duration::from_secs(1);
/// The process group of an app that names none.
const DEFAULT_GROUP: &str = "app";

/// A process group, and the process type that it becomes.
struct Group {
    name: String,
    process: String,
}

pub(super) fn read(top: &Node<'_>, folder: &Folder<'_>, plan: &mut Plan) {
    let app = top.get("app");
    if let Some(name) = app.text() {
        plan.name(&app, &name);
    }
    app.remark(
        "its secrets and databases are not in this file; see `fly secrets list`, and use `bko-install app config set` \
         or `bindings`",
    );
    build(&top.get("build"), folder, plan);
    let main = services::main(top);
    let groups = groups(top, main.as_ref(), plan);
    let port = services::read(top, main.as_ref(), &groups, plan);
    variables(&top.get("env"), port, plan);
    deploy(&top.get("deploy"), &top.get("experimental"), plan);
    machines::read(top, &groups, plan);
    top.needless_all(&[("primary_region", "the cluster decides where it runs, and sets no PRIMARY_REGION")]);
    top.leave_all(&[
        ("console_command", "run it with `bko-install app run`"),
        ("swap_size_mb", "there is no swap; raise the process's `memory`"),
        ("statics", "the edge proxy does not serve files; serve them from the app"),
        ("files", "copy the file into the image, or write it from a config var at the start"),
        ("metrics", "an app's own metrics are not collected; `bko-install app metrics` shows its load and requests"),
        ("host_dedication_id", "the cluster decides where it runs"),
    ]);
    let experimental = top.get("experimental");
    experimental.needless_all(&[
        ("auto_rollback", "a failed rollout is rolled back, unless `rollout.onFailure` is `hold`"),
        ("private_network", "each app has a network of its own"),
        ("allowed_public_ports", "the edge proxy serves ports 80 and 443"),
    ]);
    experimental.leave_all(&[("enable_consul", "there is no Consul; start the app without LiteFS, on its volume")]);
}

fn build(build: &Node<'_>, folder: &Folder<'_>, plan: &mut Plan) {
    let image = build.get("image");
    if let Some(reference) = image.text().filter(|text| !text.is_empty()) {
        return plan.image(&image, &reference);
    }
    let dockerfile = build.get("dockerfile");
    if let Some(path) = dockerfile.text() {
        // Fly takes a leading slash for the folder of its file.
        match folder.path(path.trim_start_matches('/')).filter(|_| !path.contains("://")) {
            Some(path) => plan.set(&dockerfile, &["build", "dockerfile"], path),
            None => dockerfile.leave("put the Dockerfile into this folder, and set it as `build.dockerfile`"),
        }
    }
    for target in [build.get("build-target"), build.get("build_target")] {
        if let Some(stage) = target.text() {
            plan.set(&target, &["build", "target"], stage);
        }
    }
    let builder = build.get("builder");
    if let Some(image) = builder.text() {
        plan.set(&builder, &["build", "strategy"], "buildpacks");
        plan.set(&builder, &["build", "builder"], image);
    }
    let buildpacks = build.get("buildpacks");
    match buildpacks.words().map(|all| all.iter().map(|one| buildpack(one)).collect::<Option<Vec<_>>>()) {
        Some(Some(ids)) if !ids.is_empty() => plan.set(&buildpacks, &["build", "buildpacks"], ids),
        Some(None) => buildpacks.leave("`build.buildpacks` takes the IDs of buildpacks that the builder has"),
        _ => {}
    }
    for argument in build.get("args").entries() {
        if let Some(value) = argument.text() {
            plan.build_variable(&argument, argument.key(), &value);
        }
    }
    let ignored = build.get("ignorefile");
    if dockerfile.peek().as_str().is_some_and(|path| *ignored.peek() == format!("{path}.dockerignore")) {
        ignored.needless("a file with this name is used automatically next to its Dockerfile");
    } else {
        ignored.leave("call it .dockerignore, or name it after the Dockerfile, as in Dockerfile.dockerignore");
    }
    let advice = "write a Dockerfile, or let buildpacks detect the app";
    build.leave_all(&[("builtin", advice), ("settings", advice)]);
}

/// The ID of a buildpack of Paketo or Heroku, which Fly names by its image.
fn buildpack(image: &str) -> Option<String> {
    let mut parts = image.split([':', '@']).next()?.rsplit('/');
    match (parts.next()?, parts.next()?) {
        (name, "paketo-buildpacks" | "paketobuildpacks") => Some(format!("paketo-buildpacks/{name}")),
        (name, "heroku") => Some(format!("heroku/{}", name.trim_start_matches("buildpack-"))),
        _ => None,
    }
}

/// Carries the commands over. The first group is `web`: the one that gets requests, or else the default one.
fn groups(top: &Node<'_>, service: Option<&Node<'_>>, plan: &mut Plan) -> Vec<Group> {
    let mut listed = top.get("processes").entries();
    let served = service.and_then(|service| service.get("processes").words()).unwrap_or_default();
    let rank = |name: &str| (!served.iter().any(|one| one == name), name != WEB, name != DEFAULT_GROUP);
    listed.sort_by_key(|group| rank(group.key()));
    let experimental = top.get("experimental");
    let mut groups = Vec::new();
    if listed.is_empty() {
        start(&experimental, &experimental.get("cmd"), WEB, plan);
        groups.push(Group { name: DEFAULT_GROUP.into(), process: WEB.into() });
    }
    for group in listed {
        let name = group.key().to_owned();
        let process = if groups.is_empty() { WEB.to_owned() } else { words::other_type(plan, &group, &name) };
        if process == WEB && name != WEB {
            group.remark("runs as web");
        }
        if start(&experimental, &group, &process, plan) || process == WEB {
            groups.push(Group { name, process });
        } else if group.peek() == "" {
            group.leave("only web runs the image's default command; write out the command under `processes`");
        }
    }
    groups
}

/// Tells whether the process has got a command.
fn start(experimental: &Node<'_>, command: &Node<'_>, process: &str, plan: &mut Plan) -> bool {
    let exec = experimental.get("exec");
    if let Some(all) = words_of(&exec).filter(|all| !all.is_empty()) {
        command.needless("experimental.exec replaces it");
        return words::entrypoint(plan, &exec, process, &all);
    }
    behind_entrypoint(experimental, command, words_of(command).unwrap_or_default(), process, plan)
}

fn words_of(node: &Node<'_>) -> Option<Vec<String>> {
    node.words().or_else(|| words::split(node, &node.text()?))
}

/// The same for words that follow the file's entrypoint, or else the image's.
fn behind_entrypoint(
    experimental: &Node<'_>,
    command: &Node<'_>,
    own: Vec<String>,
    process: &str,
    plan: &mut Plan,
) -> bool {
    let entrypoint = experimental.get("entrypoint");
    match words_of(&entrypoint).filter(|all| !all.is_empty()) {
        Some(before) => {
            words::is_public(command, &own) && words::entrypoint(plan, &entrypoint, process, &[before, own].concat())
        }
        None => words::command(plan, command, process, &own),
    }
}

/// The groups that a section is for: those that it names, or else all.
fn chosen<'g>(section: &Node<'_>, groups: &'g [Group]) -> Vec<&'g Group> {
    let list = section.get("processes");
    let names = list.words().or_else(|| list.text().map(|name| vec![name])).unwrap_or_default();
    if !names.iter().all(|name| groups.iter().any(|group| group.name == *name)) {
        list.leave("this refers to a process group that is not carried over");
    }
    groups.iter().filter(|group| names.is_empty() || names.contains(&group.name)).collect()
}

fn variables(env: &Node<'_>, port: Option<u16>, plan: &mut Plan) {
    for variable in env.items().iter().flat_map(Node::entries) {
        let Some(value) = variable.text() else { continue };
        if variable.key() == "PORT" && port.is_some() && amounts::port(&value) == port {
            variable.needless("web gets its port as PORT");
            continue;
        }
        let mut hosts = value.split(['/', ':', ',', '@', ' ']);
        if hosts.any(|host| [".internal", ".flycast", ".fly.dev"].iter().any(|end| host.ends_with(end))) {
            variable.remark("this refers to a host at Fly; change it to the new one");
        } else if value.contains("/litefs") {
            variable.remark("there is no LiteFS here; change it to a path on the volume");
        }
        plan.variable(&variable, variable.key(), &value);
    }
}

fn deploy(deploy: &Node<'_>, experimental: &Node<'_>, plan: &mut Plan) {
    let release = deploy.get("release_command");
    if let Some(command) = words_of(&release).filter(|all| !all.is_empty()) {
        behind_entrypoint(experimental, &release, command, RELEASE, plan);
    }
    let wait = deploy.get("wait_timeout");
    amounts::set_time(plan, &wait, &["rollout", "deadline"], wait.text(), SECOND);
    let order = "a new instance is ready before an old one stops, unless it has a volume";
    deploy.needless_all(&[("strategy", order), ("max_unavailable", order)]);
    deploy.leave_all(&[
        ("release_command_timeout", "raise `rollout.deadline` if the release command needs more than ten minutes"),
        ("release_command_vm", "set `memory` or `size` of the process `release`"),
        ("seed_command", "run it with `bko-install app run` after the first deploy"),
    ]);
}
