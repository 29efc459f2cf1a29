//! A Compose file, or a template of Coolify or Dokploy → one process for each service. Pure.
//!
//! The public hosts are chosen first, because variables hold their addresses. Each service is then read into a
//! [`Member`], whose texts are templates. Databases become add-ons and hosts are renamed in those texts, and what
//! remains is written into the plan.

mod addresses;
mod arguments;
mod attributes;
mod builds;
mod checks;
mod code_settings;
mod commands;
mod coolify;
mod databases;
mod development;
mod dokploy;
mod inventory;
mod known_secrets;
mod limits;
mod member;
mod mounts;
mod names;
mod obstacles;
mod own_code;
mod passwords;
mod ports;
mod process;
mod proxy;
mod public;
mod reading;
mod release;
mod resting;
mod secrets;
mod storage;
mod template;
#[cfg(test)]
mod tests;
mod unset;
mod values;
mod variables;
mod web;

use std::collections::BTreeSet;

use bko_apps_core::validate::{RELEASE, WEB};
use serde_json::json;

pub(super) use self::development::mark as mark_development;
use self::member::Member;
pub(super) use self::mounts::copy_into_images;
use self::variables::Variables;
use super::interpolation::Dotenv;
use super::merged::Merged;
use super::service::Service;
use super::volumes;
use crate::import::{Folder, Node, Plan};

/// A Compose file and what lies around it.
pub(super) struct File<'s, 'a> {
    pub(super) top: &'s Node<'a>,
    pub(super) files: &'s Merged<'a>,
    pub(super) all: &'s [Service<'a>],
    pub(super) folder: &'s Folder<'s>,
    pub(super) dotenv: &'s Dotenv,
}

/// `chosen` is the service that `--service` names.
pub(super) fn read<'s, 'a>(file: &File<'s, 'a>, chosen: Option<&Service<'a>>, plan: &mut Plan) -> Result<(), String> {
    let dokploy = dokploy::Template::find(file.folder)?;
    let is_template = dokploy.is_some() || coolify::has_header(file.top);
    let is_coolify = dokploy.is_none() && (is_template || coolify::has_variables(file));
    plan.begin_stack();
    let services = kept(file, chosen, plan);
    let mut variables = Variables::new(file.dotenv, &services, is_coolify);
    let declared = match &dokploy {
        Some(template) => template.routes(file, &services, plan),
        None => coolify::routes(file, &services),
    };
    let mut hosts = public::hosts(file, &services, declared, is_template, &mut variables, plan);
    // A file with only databases and tools is how many teams run those beside the code in the folder.
    let is_for_folder = !(is_template || is_coolify || file.folder.is_standalone)
        && services.iter().any(|one| one.addon.is_some())
        && services.iter().all(|one| one.is_tool() && !one.is_built() && !one.is_proxy() && one.route.is_none());
    let local = public::local::hosts(&services, &hosts, &mut variables);
    let web = web::choose(file, &services, if local.is_empty() { &hosts } else { &local }).filter(|_| !is_for_folder);
    public::name_sites(&mut hosts, web, &mut variables, plan);

    let mut provided = mounts::contents(&services, &mut variables);
    provided.extend(dokploy.iter().flat_map(|template| template.apply(&hosts, &mut variables)));
    if !(is_template || is_coolify) {
        variables.require_throughout(&services);
        mounts::name_undeclared(&services, file, &mut variables);
    }
    let mut members = Vec::new();
    for service in services {
        let is_web = web.is_some_and(|web| web.name == service.name);
        let process = if is_web { WEB.to_owned() } else { process_name(service, plan) };
        members.push(Member::read(service, process, file, &provided, &mut variables));
    }
    if members.is_empty() {
        return Err(
            "no service can run here: each one cannot be built, has a profile, or only routes or serves development"
                .into(),
        );
    }
    mounts::inherit(&mut members);
    members.iter_mut().for_each(|member| proxy::remove_tls(member, file, plan));
    proxy::remove_resolver(&mut members, file, plan);
    mounts::share_written(&mut members);
    members.iter_mut().for_each(|member| development::settle_command(member, file.folder));
    if !(is_template || is_coolify) {
        passwords::generate(&mut members, &hosts, &mut variables);
    }
    let given = databases::replace_by_addons(&mut members, file, is_for_folder, &mut variables, plan)?;
    if !(is_template || is_coolify) {
        passwords::settle(&mut members, &hosts, &mut variables);
    }
    own_code::protect(&mut members, &mut variables);
    if !(is_template || is_coolify) {
        values::ask_for_placeholders(&mut members, &mut variables, plan);
    }
    known_secrets::replace(&mut members, file.all, &hosts, &mut variables, plan);
    if !(is_template || is_coolify || (hosts.is_empty() && local.is_empty())) {
        values::leave_development(&mut members, plan);
    }
    code_settings::replace_keys(&mut members, file.folder, &mut variables);
    own_code::name_missing(&members, file);
    addresses::replace(&mut members, &hosts, is_template || is_coolify, &mut variables, plan);
    members.iter_mut().for_each(|member| secrets::protect(member, file, &mut variables));
    limits::check(&mut members)?;
    names::rename_hosts(&mut members, file, plan);
    release::choose(&mut members, file);
    builds::share_image(&mut members, if local.is_empty() { &hosts } else { &local }, file);
    members.iter_mut().for_each(|member| unset::fill_port(member, &hosts, &mut variables));
    for member in members.iter_mut().filter(|member| member.process != RELEASE && !process::is_once(member, file)) {
        mounts::add_uploads(member, file.folder);
        mounts::add_declared(member);
    }
    mounts::serve_uploads(&mut members);
    write(file, &mut members, &given, &mut variables, plan);
    public::write(file, &members, &hosts, &local, &mut variables, plan);
    public::local::write(file, &members, &local, &mut variables, plan);
    for member in &members {
        ports::write(member, &hosts, is_template, &mut variables, plan);
    }
    builds::name_procfile(&members, file, plan);
    if is_for_folder {
        crate::import::name_procfile(file.top, file.folder);
        file.top.get("services").remark("none of the services is an app, so this folder is built, and runs as web");
        plan.assume(&["processes", WEB], json!({}));
    } else if hosts.is_empty() && (local.is_empty() || web.is_none()) {
        file.top.get("services").remark("no service has a public host; to publish one, give its process `sites`");
        if members.iter().any(|member| member.service.is_guarded()) {
            plan.assume(&["exposure"], "internal");
        }
    }
    inventory::write(file, &members, plan);
    obstacles::name(&members, &hosts, file, plan);
    variables.write(&file.top.get("services"), &members, plan)
}

fn write(
    file: &File<'_, '_>,
    members: &mut [Member<'_, '_>],
    given: &BTreeSet<String>,
    variables: &mut Variables,
    plan: &mut Plan,
) {
    for member in members.iter() {
        builds::write(member, members, file, plan);
    }
    for member in members.iter_mut() {
        process::write(member, file, variables, plan);
    }
    own_code::write(members, given, plan);
    for member in members.iter() {
        mounts::write(member, members, file.folder, plan);
        mounts::name_unready(member, file, plan);
        proxy::write_copies(member, members, file, plan);
        names::write(member, members, plan);
        process::write_order(member, members, file, plan);
    }
}

/// Whether `--service` takes a service along: one of the same image, or a database unless only other services use it.
fn is_chosen(service: &Service<'_>, chosen: &Service<'_>, all: &[Service<'_>]) -> bool {
    let is_own = |one: &Service<'_>| one.origin == chosen.origin;
    let users = Vec::from_iter(all.iter().filter(|one| !one.is_tool() && one.uses(service)));
    let is_server = service.addon.is_some() || databases::is_database(service);
    is_own(service) || (is_server && (users.is_empty() || users.into_iter().any(is_own)))
}

fn lose(service: &Service<'_>, advice: &str, plan: &mut Plan) {
    service.keys.take();
    plan.lose(&service.node, advice);
}

/// The services that become processes or add-ons. The others are named.
fn kept<'s, 'a>(file: &File<'s, 'a>, chosen: Option<&Service<'a>>, plan: &mut Plan) -> Vec<&'s Service<'a>> {
    let mut kept = Vec::new();
    for service in file.all {
        let watches_docker = volumes::sources(service, file.dotenv).iter().any(|source| mounts::is_socket(source));
        if !service.is_started(chosen, file.dotenv) {
            resting::name(service, chosen, file);
        } else if let Some(why) = service.left_out {
            service.keys.needless(why);
        } else if chosen.is_some_and(|chosen| !is_chosen(service, chosen, file.all)) {
            service.keys.leave("--service does not choose this service; to import all of them, omit that option");
        } else if service.proxied.is_replaced {
            public::replace(service, plan);
        } else if service.origin.is_none() {
            lose(service, "it has neither `build` nor `image`", plan);
        } else if service.is_built() && file.folder.is_standalone {
            lose(service, "this service is built from a folder, which is not here; deploy its repository", plan);
        } else if let Some(advice) = service.build.as_ref().and_then(|build| build.obstacle) {
            lose(service, advice, plan);
        } else if service.is_proxy() && watches_docker {
            lose(service, "this proxy needs the Docker socket, which is refused; the edge proxy replaces it", plan);
        } else {
            kept.push(service);
        }
    }
    kept
}

fn has_command(service: &Service<'_>) -> bool {
    service.keys.get("command").exists() || service.keys.get("entrypoint").exists()
}

fn process_name(service: &Service<'_>, plan: &mut Plan) -> String {
    for reserved in [WEB, RELEASE, "run"] {
        plan.short_name("process", reserved, reserved);
    }
    let wanted = if service.name == WEB { "web-app" } else { &service.name };
    plan.short_name("process", &format!("services.{}", service.name), wanted)
}
