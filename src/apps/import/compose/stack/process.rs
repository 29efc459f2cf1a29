//! A member of a stack → the keys of its process. Pure.

use bko_apps_core::validate::{RELEASE, WEB};
use bko_base::value::did_you_mean;
use serde_json::json;

use super::super::{jobs, process};
use super::member::Member;
use super::variables::Variables;
use super::{File, checks, commands, databases, template};
use crate::import::{Node, Plan, amounts};

/// Why a service gets no access to its node.
pub(super) const NODE: &str = "it would give a container the node, and with it every other project";

const CONDITIONS: [&str; 3] = ["service_started", "service_healthy", "service_completed_successfully"];

pub(super) fn is_once(member: &Member<'_, '_>, file: &File<'_, '_>) -> bool {
    let service = member.service;
    let is_server = member.process == WEB || (databases::is_database(service) && !super::has_command(service));
    !is_server && !jobs::is_off(service, file.dotenv) && jobs::runs_once(service, file.all, file.dotenv)
}

/// Writes all that concerns no other member.
pub(super) fn write(member: &mut Member<'_, '_>, file: &File<'_, '_>, variables: &mut Variables, plan: &mut Plan) {
    let (service, name) = (member.service, member.process.clone());
    let at = |key: &'static str| ["processes", name.as_str(), key];
    if !service.is_built()
        && let Some(from) = service.keys.get("image").last()
    {
        name_unset_in_image(&from, file, variables, plan);
    }
    let mut setting = |key: &str| {
        let from = service.keys.get(key).last()?;
        let text = variables.plain(&from.text()?);
        if text.is_none() {
            from.leave("this uses a secret or a required variable; write its value into shpyrd.yaml");
        }
        text.map(|text| (from, text))
    };
    if service.is_built() {
        plan.put(&service.node, &["processes", &name], json!({}));
    } else {
        // Without a valid image the process is skipped, since it would run the app's.
        let (from, image) = setting("image").unwrap_or_else(|| (service.node.clone(), String::new()));
        plan.put(&from, &at("image"), image.trim());
    }
    if name != service.name {
        service.node.remark(&format!("runs as {name}"));
    }
    match setting("user") {
        Some((from, user)) if user.is_empty() || user.starts_with(':') => {
            from.remark("no variable gives this a value, so it runs as the image's user");
        }
        Some((from, user)) => plan.put(&from, &at("user"), user.trim_end_matches(':')),
        None => {}
    }
    if let Some((from, folder)) = setting("working_dir") {
        plan.put(&from, &at("workingDir"), folder);
    }
    if let Some((from, size)) = setting("shm_size") {
        match amounts::size(&size, 1) {
            Some(size) => plan.put(&from, &at("sharedMemory"), size),
            None => from.leave("expected a size, such as 256m"),
        }
    }
    if let Some((from, host)) = setting("hostname").filter(|(_, host)| !host.is_empty()) {
        let label = host.split('.').next().unwrap_or_default().replace('_', "-").to_ascii_lowercase();
        if label != host {
            from.remark(&format!("a host name is one DNS label here, so the process sees {label}"));
        }
        plan.put(&from, &at("hostname"), label);
    }
    write_temporary_folders(member, plan);
    commands::write(member, plan);
    if name == RELEASE {
        service.keys.get("healthcheck").needless("the release command is judged by its exit code");
    } else if is_once(member, file) {
        plan.put(&service.node, &at("once"), true);
        service.keys.get("healthcheck").needless("a process that runs once is judged by its exit code");
    } else if let Some(why) = checks::doubt(member, file) {
        service.keys.get("healthcheck").needless(&why);
    } else {
        commands::write_check(member, variables, plan);
    }
}

/// A deploy refuses a `VOLUME` of the image that is neither mounted nor one of these folders.
fn write_temporary_folders(member: &Member<'_, '_>, plan: &mut Plan) {
    let (keys, path) = (&member.service.keys, ["processes", member.process.as_str(), "temporaryFolders"]);
    for from in keys.get("tmpfs").items() {
        if let Some(text) = from.text() {
            plan.append(&from, &path, text.split(':').next().unwrap_or_default());
        }
    }
    for from in keys.get("volumes").items().into_iter().filter(|from| from.peek()["type"] == "tmpfs") {
        if let Some(target) = from.peek()["target"].as_str() {
            plan.append(&member.service.node, &path, target);
        }
    }
}

/// Names the variables without a value, if the image lacks a part. One that only adds a suffix may stay unset.
fn name_unset_in_image(from: &Node<'_>, file: &File<'_, '_>, variables: &mut Variables, plan: &mut Plan) {
    let expanded = variables.expand(&from.text().unwrap_or_default());
    let mut unset: Vec<String> = Vec::new();
    let image = template::replace(&expanded, |found| {
        let default = found.default.map(template::with_defaults).unwrap_or_default();
        if default.is_empty() && file.dotenv.get(found.name).is_none() && unset.iter().all(|name| name != found.name) {
            unset.push(found.name.to_owned());
        }
        default
    });
    let lacks_part = template::plain(&expanded).is_none() || image.trim().split(['/', ':', '@']).any(str::is_empty);
    if lacks_part {
        for name in unset {
            plan.lose(from, &format!("the variable {name} has no value; set it in {}", file.dotenv.file()));
        }
    }
}

/// Writes what it waits for, and its resources. They follow its mounts: where a volume and several instances exclude
/// each other, the data must stay.
pub(super) fn write_order(member: &Member<'_, '_>, members: &[Member<'_, '_>], file: &File<'_, '_>, plan: &mut Plan) {
    member.service.keys.get("depends_on").take();
    let expand = |text: String| file.dotenv.expand(&text).plain().unwrap_or(text);
    for (name, from) in member.dependencies() {
        let name = expand(name);
        let condition = from.get("condition");
        if condition.exists() && !CONDITIONS.contains(&expand(condition.text().unwrap_or_default()).as_str()) {
            condition.leave(&format!("expected one of {}", CONDITIONS.join(", ")));
        }
        let is_required = from.get("required").flag() != Some(false) && from.peek().get("!reset").is_none();
        if is_required && file.all.iter().all(|service| service.name != name) {
            let suggestion = did_you_mean(&name, file.all.iter().map(|service| service.name.as_str()));
            plan.lose(&from, &format!("the file has no service of this name{suggestion}"));
            continue;
        }
        let needed = members.iter().find(|other| other.service.name == name);
        match needed.filter(|other| !jobs::is_off(other.service, file.dotenv)) {
            Some(other) if other.process == RELEASE && member.service.is_built() => {
                from.needless("the release command finishes before the processes of your own code start");
            }
            Some(other) => plan.append(&from, &["processes", &member.process, "after"], other.process.as_str()),
            None => {
                from.needless("that service is no running process, and add-ons are ready before any process starts")
            }
        }
    }
    process::resources(&member.service.keys, &member.process, file.dotenv, plan);
}
