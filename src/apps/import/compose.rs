//! A Compose project → a plan. Pure.
//!
//! Every file is read as a [`stack`], with one process for each service. `--service` only chooses the services.

mod addons;
mod build;
mod dockerfile;
mod env_file;
mod environment;
mod examples;
mod exposure;
mod hosts;
mod interpolation;
mod jobs;
mod local_images;
mod merged;
mod nginx;
mod ports;
mod probe;
mod process;
mod profiles;
pub(super) mod project;
mod route;
mod routes;
mod service;
mod stack;
#[cfg(test)]
mod tests;
mod volumes;

use merged::Merged;
use project::Project;
use service::Service;

use super::{Folder, Node, Plan};

pub(super) fn read(project: &Project, folder: &Folder<'_>, plan: &mut Plan) -> Result<(), String> {
    let (top, files, mut dotenv) = (&project.top(), project.files(), project.dotenv.clone());
    let mut all = service::all(project.services()?, &files, folder, &dotenv);
    local_images::build(&mut all, folder);
    folder.check()?;
    if folder.service.is_none() {
        profiles::choose(&all, &top.get("services"), &mut dotenv)?;
    }
    routes::assign(&mut all, &files, folder, &dotenv);
    stack::copy_into_images(&mut all, folder, &dotenv);
    stack::mark_development(&mut all, top, folder, &dotenv);
    if all.is_empty() {
        return Err("the file has no `services`".into());
    }
    for (name, entry) in all.iter().flat_map(|service| &service.environment.entries) {
        plan.conceal(name, &entry.value.plain().unwrap_or_default());
    }
    for (name, value) in dotenv.all() {
        plan.conceal(name, &value.plain().unwrap_or_default());
    }
    if all.iter().all(|one| one.origin.is_none()) {
        return Err("no service has `build` or `image`; pass all files of the project with --from".into());
    }
    let chosen = folder.service.map(|name| chosen(&all, name)).transpose()?;
    if let Some((from, name)) = dotenv.read(&files.get("name")) {
        plan.name(&from, &name);
    }
    let file = stack::File { top, files: &files, all: &all, folder, dotenv: &dotenv };
    stack::read(&file, chosen, plan)?;
    rest(&files);
    Ok(())
}

/// The service that `--service` names.
fn chosen<'s, 'a>(all: &'s [Service<'a>], name: &str) -> Result<&'s Service<'a>, String> {
    let apps = all.iter().filter(|one| one.addon.is_none() && one.origin.is_some());
    apps.clone().find(|one| one.name == name).ok_or_else(|| {
        let names = Vec::from_iter(apps.map(|one| one.name.as_str())).join(", ");
        format!("--service: expected a service that is not an add-on ({names})")
    })
}

fn rest(files: &Merged<'_>) {
    for volume in files.get("volumes").nodes().flat_map(Node::entries) {
        if ["driver", "driver_opts"].iter().any(|key| volume.get(key).exists() && volume.get(key).peek() != "local") {
            volume.leave("for other storage, create the volume with `bko-install app volumes create --storage-class`");
        } else {
            volume.needless("a deploy creates the volumes that a process mounts");
        }
    }
    files.get("version").needless("this is only the version of the file format");
    files.get("networks").needless("each app has a network of its own");
    for key in ["secrets", "configs"] {
        files.get(key).needless("each process has the files that its service mounts");
    }
    for (_, extension) in files.entries().iter().filter(|(key, _)| key.starts_with("x-")) {
        extension.needless("this is imported wherever an alias refers to it");
    }
}
