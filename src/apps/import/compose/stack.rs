//! A Compose file with pulled images, or a template of Coolify or Dokploy → one process for each service. Pure.
//!
//! The public hosts are chosen first, because variables hold their addresses. Each service is then read into a
//! [`Member`], whose texts are templates. Databases become add-ons and hosts are renamed in those texts, and what
//! remains is written into the plan.

mod commands;
mod coolify;
mod databases;
mod dokploy;
mod member;
mod mounts;
mod names;
mod ports;
mod process;
mod public;
mod reading;
mod secrets;
mod template;
#[cfg(test)]
mod tests;
mod variables;

use bko_apps_core::validate::{RELEASE, WEB};

use self::member::Member;
use self::public::Host;
use self::variables::Variables;
use super::interpolation::Dotenv;
use super::merged::Merged;
use super::service::Service;
use super::{build, jobs, volumes};
use crate::import::{Folder, Node, Plan};

/// Bounds the work, since each service is compared with every other.
const MOST_SERVICES: usize = 100;

/// A Compose file and what lies around it.
pub(super) struct File<'s, 'a> {
    pub(super) top: &'s Node<'a>,
    pub(super) files: &'s Merged<'a>,
    pub(super) all: &'s [Service<'a>],
    pub(super) folder: &'s Folder<'s>,
    pub(super) dotenv: &'s Dotenv,
}

/// Returns false, and writes nothing, if the file is no stack. `main` is the service that visitors reach.
pub(super) fn read<'s, 'a>(file: &File<'s, 'a>, main: Option<&Service<'a>>, plan: &mut Plan) -> Result<bool, String> {
    let dokploy = dokploy::Template::find(file.folder)?;
    let is_template = dokploy.is_some() || coolify::has_header(file.top);
    let is_coolify = dokploy.is_none() && (is_template || coolify::has_variables(file));
    if !(is_template || is_coolify || file.folder.is_standalone || has_pulled_service(file, main)) {
        return Ok(false);
    }
    if file.all.len() > MOST_SERVICES {
        return Err(format!("the file has more than {MOST_SERVICES} services"));
    }
    plan.begin_stack();
    let services = kept(file, main, plan);
    let mut variables = Variables::new(file.dotenv, &services, is_coolify);
    let declared = match &dokploy {
        Some(template) => template.routes(file, &services, plan),
        None => coolify::routes(file, &services),
    };
    let mut hosts = public::hosts(file, &services, declared, is_template, &mut variables, plan);
    let has_procfile = build::has_procfile(&services, file.folder, file.dotenv);
    let web = web(file, &services, &hosts, has_procfile);
    // Beside a process with its own image, one of any name may run the default command of an image without a Procfile.
    let needs_command = has_procfile || web.is_none_or(Service::is_built);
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
        if service.is_built() && !is_web && needs_command && !has_command(service) {
            let advice = "only web runs the default command of the image that is built; give this service a `command`";
            lose(service, advice, plan);
            continue;
        }
        let process = if is_web { WEB.to_owned() } else { process_name(service, plan) };
        members.push(Member::read(service, process, file, &provided, &mut variables));
    }
    if members.is_empty() {
        return Err("no service can run here: each one is built, has a profile, or is a proxy for Docker".into());
    }
    mounts::inherit(&mut members);
    databases::replace_by_addons(&mut members, &mut variables, plan);
    members.iter_mut().for_each(|member| secrets::protect(member, &mut variables));
    names::rename_hosts(&mut members);
    write(file, &mut members, &mut variables, plan);
    public::write(file, &members, &hosts, &mut variables, plan);
    for member in &members {
        ports::write(member, &hosts, is_template, &mut variables, plan);
    }
    if hosts.is_empty() {
        file.top.get("services").remark("no service has a public host; to publish one, give its process `sites`");
        if members.iter().any(|member| member.service.is_guarded()) {
            plan.assume(&["exposure"], "internal");
        }
    }
    variables.write(&file.top.get("services"), &members, plan)?;
    Ok(true)
}

fn write(file: &File<'_, '_>, members: &mut [Member<'_, '_>], variables: &mut Variables, plan: &mut Plan) {
    let built = Vec::from_iter(members.iter().map(|member| member.service).filter(|service| service.is_built()));
    build::read(&built, file.folder, file.dotenv, plan);
    if let Some(service) = built.first().filter(|_| members.iter().all(|member| member.process != WEB)) {
        plan.keep_private(&service.node, "the default command of the built image runs as web");
    }
    for member in members.iter_mut() {
        process::write(member, file, variables, plan);
    }
    for member in members.iter() {
        mounts::write(member, members, file.folder, plan);
        names::write(member, members, plan);
        process::write_order(member, members, file, plan);
    }
}

/// Whether a service needs a process with its own image. Beside the user's own code, the add-ons and a proxy that only
/// forwards to it do not.
fn has_pulled_service(file: &File<'_, '_>, main: Option<&Service<'_>>) -> bool {
    let mut pulled = file.all.iter().filter(|one| one.origin.is_some() && !one.is_built());
    let Some(main) = main else { return pulled.any(Service::is_proxy) };
    let own_mounts = volumes::sources(main, file.dotenv);
    let only_forwards = |proxy: &Service<'_>| {
        let serves_files = volumes::sources(proxy, file.dotenv).iter().any(|source| own_mounts.contains(source));
        proxy.is_proxy() && !serves_files && main.route.is_some() && !main.is_guarded()
    };
    let is_replaced = |one: &Service<'_>| one.addon.is_some() || one.program().0 == "mc" || only_forwards(one);
    !main.is_built() || pulled.any(|one| one.is_started(None, file.dotenv) && !is_replaced(one))
}

fn lose(service: &Service<'_>, advice: &str, plan: &mut Plan) {
    service.keys.take();
    plan.lose(&service.node, advice);
}

/// The services that become processes or add-ons. The others are named.
fn kept<'s, 'a>(file: &File<'s, 'a>, main: Option<&Service<'a>>, plan: &mut Plan) -> Vec<&'s Service<'a>> {
    let own_code = || file.all.iter().find(|one| one.is_built() && one.addon.is_none() && !one.is_proxy());
    let built = main.filter(|main| main.is_built()).or_else(own_code).or(file.all.iter().find(|one| one.is_built()));
    let mut kept = Vec::new();
    for service in file.all {
        let watches_docker = volumes::sources(service, file.dotenv).iter().any(|source| mounts::is_socket(source));
        if !service.is_started(None, file.dotenv) {
            service.keys.leave("this service starts only with a profile; name that in COMPOSE_PROFILES in .env");
        } else if service.origin.is_none() {
            lose(service, "it has neither `build` nor `image`", plan);
        } else if service.is_built() && file.folder.is_standalone {
            lose(service, "this service is built from a folder, which is not here; deploy its repository", plan);
        } else if service.is_built() && built.is_some_and(|built| built.origin != service.origin) {
            lose(service, "an app builds only one image; push this one to a registry, and name it in `image`", plan);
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

/// The pulled service that visitors reach before the user's own code: a proxy, or any server if that code has no public
/// host. A tool such as Adminer only stands beside it.
fn front<'s, 'a>(hosts: &[Host<'s, 'a>]) -> Option<&'s Service<'a>> {
    let first = hosts.iter().map(|host| host.service).find(|one| one.is_proxy() || !one.is_tool())?;
    let is_in_front = first.is_proxy() || hosts.iter().all(|host| !host.service.is_built());
    (is_in_front && !first.is_built()).then_some(first)
}

/// The service that becomes `web`, and so gets the app's own host. One that others reach by this name must have it.
/// One that runs the default command of the built image has it if no service is in front, or if a Procfile ties it to
/// that name. Otherwise it is the one with the first public host.
fn web<'s, 'a>(
    file: &File<'s, 'a>,
    services: &[&'s Service<'a>],
    hosts: &[Host<'s, 'a>],
    has_procfile: bool,
) -> Option<&'s Service<'a>> {
    let lasting = Vec::from_iter(services.iter().copied().filter(|one| !jobs::runs_once(one, file.all, file.dotenv)));
    let find = |is_it: &dyn Fn(&Service<'a>) -> bool| lasting.iter().copied().find(|one| is_it(one));
    find(&|one| one.answers_to(&[WEB]))
        .or_else(|| {
            let own = find(&|one| one.is_built() && !has_command(one))?;
            Some(front(hosts).filter(|_| !has_procfile).unwrap_or(own))
        })
        .or_else(|| hosts.first().map(|host| host.service))
        // Without a `web`, the built image would bring its own, and that would be public.
        .or_else(|| find(&|one| one.is_built()))
}

fn process_name(service: &Service<'_>, plan: &mut Plan) -> String {
    for reserved in [WEB, RELEASE, "run"] {
        plan.short_name("process", reserved, reserved);
    }
    plan.short_name("process", &format!("services.{}", service.name), &service.name)
}
