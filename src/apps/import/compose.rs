//! A Compose file and its override file → a plan. Pure.
//!
//! A file with pulled images is a [`stack`]. For a file of the user's own code, or with `--service`, the services of
//! one image are the processes of the app, and share their variables.

mod addons;
mod build;
mod env_file;
mod environment;
mod exposure;
mod hosts;
mod interpolation;
mod jobs;
mod links;
mod merged;
mod ports;
mod probe;
mod process;
mod route;
mod routes;
mod service;
mod stack;
#[cfg(test)]
mod tests;
mod user;
mod volumes;

use exposure::Reach;
use interpolation::Dotenv;
use jobs::Role;
use merged::Merged;
use service::Service;

use super::{Folder, Node, Plan, wiring};

pub(super) fn read(top: &Node<'_>, folder: &Folder<'_>, plan: &mut Plan) -> Result<(), String> {
    let files = Merged::of([top.clone()].into_iter().chain(folder.overriding.clone()));
    if let Some(services) = folder.overriding.as_ref().map(|file| file.get("services")) {
        services.remark(
            "this file is merged in, as Compose does; if it is only for development, pass the other file with \
                 --from",
        );
    }
    let dotenv = Dotenv::of(folder, &top.get("services"));
    check_chosen_files(folder, &dotenv)?;
    let mut all = service::all(&files, folder, &dotenv);
    routes::assign(&mut all, &files, folder, &dotenv);
    if all.is_empty() {
        return Err(format!("the file has no `services`; {}", service::FLATTEN));
    }
    for (name, entry) in all.iter().flat_map(|service| &service.environment.entries) {
        plan.conceal(name, &entry.value.plain().unwrap_or_default());
    }
    for (name, value) in dotenv.all() {
        plan.conceal(name, &value.plain().unwrap_or_default());
    }
    let main = main(&all, folder.service, &dotenv)?;
    if let Some((from, name)) = dotenv.read(&files.get("name")) {
        plan.name(&from, &name);
    }
    let file = stack::File { top, files: &files, all: &all, folder, dotenv: &dotenv };
    if folder.service.is_none() && stack::read(&file, main, plan)? {
        rest(&files, true);
        return Ok(());
    }
    let (started, resting): (Vec<_>, Vec<_>) = all.iter().partition(|one| one.is_started(main, &dotenv));
    for service in resting {
        service.keys.leave(
            "this service starts only with a profile; --service NAME imports it, with the services of that profile",
        );
    }
    let (servers, apps): (Vec<_>, Vec<_>) = started.into_iter().partition(|one| one.addon.is_some());
    let (own, others): (Vec<_>, Vec<_>) =
        apps.into_iter().partition(|one| main.is_some_and(|main| main.origin == one.origin));
    for service in &others {
        service.keys.leave(&service.advice());
    }
    if own.is_empty() {
        top.get("services").remark("none of the services is an app, so this folder is built and gets the add-ons");
    }
    let servers = addons::used(&servers, &own, &others);
    let processes = process::read(&own, &all, folder, &dotenv, plan);
    let variables = wiring::shared(links::variables(&processes, &servers, &all));
    environment::name_copied(&top.get("services"), &processes, &variables);
    let addons = Vec::from_iter(servers.iter().filter_map(|server| addons::of(server)));
    for (server, name) in servers.iter().zip(wiring::write(plan, &addons, &variables)) {
        addons::settings(server, &name);
    }
    rest(&files, false);
    Ok(())
}

/// Fails if `.env` makes Compose read other files than those that were found. They may close a port or add a login.
fn check_chosen_files(folder: &Folder<'_>, dotenv: &Dotenv) -> Result<(), String> {
    let listed = dotenv.get("COMPOSE_FILE").map_or("", |value| value.template.as_str());
    let files = listed.split([':', ';']).map(|file| file.trim_start_matches("./"));
    if listed.is_empty() || folder.found.is_empty() || files.eq(folder.found.iter().map(String::as_str)) {
        return Ok(());
    }
    Err(format!(
        "COMPOSE_FILE in .env chooses other files; pass each with --from, or if they are more than two, {}",
        service::FLATTEN
    ))
}

/// The service whose image is the app: the one that visitors reach, and of several one that is built here and uses
/// a database.
fn main<'s, 'a>(
    all: &'s [Service<'a>],
    wanted: Option<&str>,
    dotenv: &Dotenv,
) -> Result<Option<&'s Service<'a>>, String> {
    let apps = Vec::from_iter(all.iter().filter(|one| one.addon.is_none() && one.origin.is_some()));
    if let Some(name) = wanted {
        let names = Vec::from_iter(apps.iter().map(|one| one.name.as_str())).join(", ");
        let found = apps.into_iter().find(|one| one.name == name);
        return found.map(Some).ok_or_else(|| format!("--service: expected a service that is not an add-on ({names})"));
    }
    let has_addons = all.iter().any(|one| one.addon.is_some());
    if apps.is_empty() && !has_addons {
        return Err(format!("no service has `build` or `image`; {}", service::FLATTEN));
    }
    // A tool such as phpMyAdmin is the app of a file that builds nothing and gives it a domain.
    let builds = apps.iter().any(|one| one.is_built());
    let is_helper = |one: &Service<'_>| one.is_tool() && (builds || one.route.is_none() || one.is_proxy());
    let candidates = apps.iter().copied().filter(|one| one.is_built() || !is_helper(one) || !has_addons);
    Ok(candidates.min_by_key(|one| {
        let uses_addon = all.iter().any(|other| other.addon.is_some() && one.uses(other));
        let is_backend = apps.iter().any(|other| other.name != one.name && !other.is_proxy() && other.uses(one));
        let is_job = jobs::role(one, all, dotenv) != Role::Lasting;
        // One's own code comes before a pulled image, in whatever way its port is published.
        let reach = match exposure::reach(one, dotenv) {
            Reach::Published | Reach::Local if one.is_built() => Reach::Routed,
            reach => reach,
        };
        (
            is_helper(one) || (is_job && !one.is_built()),
            !one.is_started(None, dotenv) || jobs::is_off(one, dotenv),
            is_job,
            reach,
            one.is_tool(),
            !one.is_built(),
            one.is_guarded(),
            !uses_addon,
            !ports::serves(one, dotenv),
            !one.has_usual_name(),
            is_backend && reach != Reach::Routed,
        )
    }))
}

fn rest(files: &Merged<'_>, is_stack: bool) {
    for volume in files.get("volumes").nodes().flat_map(Node::entries) {
        if ["driver", "driver_opts"].iter().any(|key| volume.get(key).exists() && volume.get(key).peek() != "local") {
            volume.leave("for other storage, create the volume with `bko-install app volumes create --storage-class`");
        } else {
            volume.needless("a deploy creates the volumes that a process mounts");
        }
    }
    files.get("version").needless("this is only the version of the file format");
    files.get("networks").needless("each app has a network of its own");
    for (key, advice) in [("secrets", process::SECRETS), ("configs", process::CONFIGS)] {
        if is_stack {
            files.get(key).needless("each process has the files that its service mounts");
        } else {
            files.get(key).leave(advice);
        }
    }
    files.get("include").leave(&format!("other files are not read; {}", service::FLATTEN));
    for (_, extension) in files.entries().iter().filter(|(key, _)| key.starts_with("x-")) {
        extension.needless("this is imported wherever an alias refers to it");
    }
}
