//! The built services of a stack → the app's `build` if they have one image, and else a `build` for each. Pure.

use bko_apps_core::procfile;
use bko_apps_core::validate::WEB;
use serde_json::json;

use super::super::build::Build;
use super::super::examples;
use super::super::service::Service;
use super::member::Member;
use super::public::Host;
use super::{File, addresses, arguments, databases, obstacles, template};
use crate::import::secret::is_secret;
use crate::import::{Node, Plan, amounts};

/// The official images whose servers start as root, and then switch to their own user.
const SWITCH_USER: [&str; 6] = ["nginx", "httpd", "caddy", "traefik", "wordpress", "drupal"];
/// The servers of other publishers that start as root.
const ROOT_IMAGES: [&str; 2] = ["openresty", "frankenphp"];
/// Programs in a command that only root can run.
const ROOT_PROGRAMS: &str =
    "supervisord nginx apache2-foreground apache2ctl cron crond chown gosu su-exec apt-get apk pip";

/// The Procfile that would replace the command of a member's Dockerfile in the app's image.
fn competing_procfile(member: &Member<'_, '_>, file: &File<'_, '_>) -> Option<String> {
    let build = member.service.build.as_ref().filter(|_| member.command.is_none() && member.entrypoint.is_none())?;
    let path = build.stage.as_ref().map(|_| build.path("Procfile"))?;
    let read = procfile::parse(file.folder.mounted_text(&path)?.as_bytes()).ok()?;
    read.processes.contains_key(&member.process).then_some(path)
}

/// Whether `web` has another `PORT` than the port of its host, which the app's image would get instead.
fn has_other_port(member: &Member<'_, '_>, hosts: &[Host<'_, '_>]) -> bool {
    let stated = member.env.get("PORT").and_then(|(_, value)| amounts::port(&template::plain(value)?));
    let served = hosts.iter().find(|host| host.service.name == member.service.name).and_then(|host| host.port);
    member.process == WEB && stated.zip(served).is_some_and(|(stated, served)| stated != served)
}

/// Gives the app's image to the built members if it can serve them all. They then get every config var.
pub(super) fn share_image(members: &mut [Member<'_, '_>], hosts: &[Host<'_, '_>], file: &File<'_, '_>) {
    let built = Vec::from_iter(members.iter().filter(|member| member.service.is_built()));
    let Some((first, build)) = built.iter().find_map(|one| Some((one.service, one.service.build.as_ref()?))) else {
        return;
    };
    let is_one = built.iter().all(|one| one.service.origin == first.origin && !databases::is_database(one.service));
    let has_pulled_web = members.iter().any(|one| one.process == WEB && !one.service.is_built());
    // Beside a pulled `web`, any process may run the default command of an image without a Procfile.
    let has_free_names = has_pulled_web && !file.folder.is_file(&build.path("Procfile"));
    let has_commands = built.iter().all(|one| one.process == WEB || one.command.is_some() || one.entrypoint.is_some());
    // Without a `web`, the app's image would bring its own.
    let has_web = members.iter().any(|one| one.process == WEB);
    let is_above = build.context.starts_with("..") || (build.dockerfile.starts_with("..") && !build.is_inline);
    let would_differ = built.iter().any(|one| has_other_port(one, hosts) || competing_procfile(one, file).is_some());
    if is_one && has_web && (has_commands || has_free_names) && !is_above && !would_differ {
        members.iter_mut().for_each(|member| member.has_app_image = member.service.is_built());
    }
}

/// Compose ignores a Procfile, but the app's image runs each of its process types.
pub(super) fn name_procfile(members: &[Member<'_, '_>], file: &File<'_, '_>, plan: &mut Plan) {
    for path in members.iter().filter_map(|member| competing_procfile(member, file)) {
        let advice = format!("{path} is not read, as in Compose; add the processes of it that production needs");
        file.top.get("services").remark(&advice);
    }
    let build = members.iter().filter(|member| member.has_app_image).find_map(|member| member.service.build.as_ref());
    let Some(path) = build.map(|build| build.path("Procfile")).filter(|path| file.folder.is_file(path)) else { return };
    let (from, remedy) = (file.top.get("services"), "delete it if it is stale");
    let Ok(read) = procfile::parse(&file.folder.bytes(&path).unwrap_or_default()) else {
        return plan.lose(&from, &format!("a build also reads {path}, which is not valid; fix it, or {remedy}"));
    };
    let added = read.processes.into_keys().filter(|name| members.iter().all(|member| member.process != *name));
    match Vec::from_iter(added).join(", ").as_str() {
        "" => from.remark(&format!("a build also reads {path}, whose commands replace that of the image; {remedy}")),
        names => {
            plan.lose(&from, &format!("a build also reads {path}, which adds {names} to these services; {remedy}"))
        }
    }
}

/// Why a built image is likely to need root, as it has it in Docker. Any other image without a user gets one.
fn root_reason(member: &Member<'_, '_>, build: &Build, file: &File<'_, '_>) -> Option<String> {
    let (stage, (program, tag)) = (build.stage.as_ref()?, member.service.program());
    if let Some(user) = &stage.user {
        return matches!(user.split(':').next(), Some("root" | "0")).then(|| "its Dockerfile says USER root".into());
    }
    // Other images may name a user of their own.
    let is_official = !stage.base.trim_start_matches("docker.io/").trim_start_matches("library/").contains('/');
    let is_php_server = program == "php" && (tag.contains("fpm") || tag.contains("apache"));
    let is_server = SWITCH_USER.contains(&program) || is_php_server || databases::is_database(member.service);
    if (is_server && is_official) || ROOT_IMAGES.contains(&program) {
        return Some(format!("{program} starts as root"));
    }
    let own = [&member.entrypoint, &member.command].into_iter().flatten().flat_map(|command| &command.words);
    let lines = own.chain([&stage.entrypoint]).chain(member.command.is_none().then_some(&stage.command));
    let mut words = lines.flat_map(|line| line.split([' ', ';', '\n'])).filter_map(|word| word.rsplit("bin/").next());
    let program = words.find(|word| ROOT_PROGRAMS.split(' ').any(|known| known == *word));
    let script = obstacles::start_lines(member, file);
    let mut steps = script.iter().filter(|line| !line.contains("||")).flat_map(|line| line.split(' ').take(2));
    let program = program.or_else(|| steps.find(|word| ["chown", "gosu", "su-exec"].contains(word)));
    let low_port =
        || Some(format!("it has no USER and exposes port {}", stage.ports.iter().find(|port| **port < 1024)?));
    program.map(|word| format!("it runs {word}")).or_else(low_port).filter(|_| is_official)
}

/// Writes how the image of a member is built.
pub(super) fn write<'a>(member: &Member<'_, 'a>, members: &[Member<'_, '_>], file: &File<'_, 'a>, plan: &mut Plan) {
    let service = member.service;
    let Some(build) = &service.build else { return };
    // A service that runs the image of another may have added its own mounted folders to that.
    let is_base = |other: &Build| other.path(&other.dockerfile) == build.path(&build.dockerfile);
    let is_owner = |one: &&Service<'_>| {
        let is_extended = !build.mounted.is_empty() && !build.is_of_image() && one.build.as_ref().is_some_and(is_base);
        (one.origin == service.origin || is_extended) && one.keys.get("build").exists()
    };
    let owner = [service].into_iter().find(is_owner).or_else(|| file.all.iter().find(is_owner));
    let own = ["processes", member.process.as_str(), "build"];
    let place = if member.has_app_image { &own[2..] } else { &own[..] };
    let from = service.keys.get("build").nodes().last().cloned().unwrap_or_else(|| service.node.clone());
    if !member.has_app_image {
        plan.put(&from, place, json!({"context": build.context}));
    } else if build.context != "." {
        plan.put(&from, &["subPath"], build.context.as_str());
    }
    if build.is_inline {
        let image = service.keys.get("image").last().filter(|_| build.is_of_image());
        image.iter().for_each(Node::take);
        plan.put(image.as_ref().unwrap_or(&from), place, json!({"dockerfileInline": build.text}));
    } else if build.dockerfile != "Dockerfile" {
        plan.put(&from, place, json!({"dockerfile": build.dockerfile}));
    }
    if let Some(target) = &build.target {
        plan.put(&from, place, json!({"target": target}));
    }
    if let Some(old) = &build.replaces {
        let new = build.target.as_ref().unwrap_or(&build.dockerfile);
        from.remark(&format!("{old} is for development, so {new} is built instead"));
    }
    write_arguments(owner.unwrap_or(service), member, place, members, file, plan);
    if let Some(why) = root_reason(member, build, file).filter(|_| !service.keys.get("user").exists()) {
        plan.put(&service.node, &["processes", &member.process, "user"], "root");
        service.node.remark(&format!("runs as root, because {why}; that needs `bko-install app allow-root`"));
    }
    if !build.is_of_image() {
        name_the_rest(service);
    }
}

fn write_arguments<'a>(
    service: &Service<'a>,
    member: &Member<'_, 'a>,
    place: &[&str],
    members: &[Member<'_, '_>],
    file: &File<'_, '_>,
    plan: &mut Plan,
) {
    for (name, from, value) in arguments::all(service, member, file) {
        from.take();
        let Some((text, value)) = value.and_then(|value| Some((value.plain()?, value))) else {
            arguments::report_unset(service, &name, &from, plan);
            continue;
        };
        if !arguments::is_public(&name) && (value.has_secret || is_secret(&name, &text)) {
            from.leave(&format!(
                "{name} looks secret; set it as a config var, list it in `build.secrets`, and read it with RUN \
                 --mount=type=secret,id={name}"
            ));
            continue;
        }
        let replacing = service.build.as_ref().filter(|build| build.replaces.is_some());
        let text = match replacing.zip(examples::for_production(&name, &text)) {
            Some((build, new)) if build.arguments.get(&name) == Some(&false) => {
                from.remark(&format!("{name}={text} is for development, so it is {new}"));
                new.to_owned()
            }
            Some(_) => {
                from.needless("this is for development, and the build for production does not need it");
                continue;
            }
            None => text,
        };
        if value.is_from_file {
            from.remark("the value comes from .env, so review `build.env` before you commit");
        }
        let text = addresses::in_argument(&from, &name, text, members, plan);
        plan.put(&from, &[place, &["env", name.as_str()]].concat(), text);
    }
}

fn name_the_rest(service: &Service<'_>) {
    let build = service.keys.get("build");
    service.keys.get("image").needless("the platform names the image that it builds");
    build.get("secrets").leave("set each secret as a config var, and list it in `build.secrets`");
    build.get("ssh").leave("a build has no SSH agent; use a token in `build.secrets`");
    build.get("platforms").needless("the image is built for the architectures of the nodes");
}
