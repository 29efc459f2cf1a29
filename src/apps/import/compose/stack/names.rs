//! The names by which the services of a stack reach each other. Pure.

use std::collections::BTreeSet;

use bko_apps_core::validate::{RELEASE, WEB};
use bko_base::dns;

use super::super::hosts::HOST_ENDS;
use super::member::Member;
use super::{File, code_settings, proxy, template};
use crate::import::Plan;

/// What stands in front of a host in commands, connection strings and configuration files.
const BEFORE_HOST: [&str; 13] = [
    "upstream ",
    "://",
    "@",
    "host=",
    "host ",
    "host: ",
    "host = ",
    "<host>",
    "-h ",
    "-z ",
    "server ",
    "server=",
    "data source=",
];

fn is_valid(host: &str) -> bool {
    dns::is_label(&host.to_ascii_lowercase()) && host.starts_with(|first: char| first.is_ascii_alphabetic())
}

/// The positions at which a text has the host as a whole word.
pub(super) fn mentions(text: &str, host: &str) -> Vec<usize> {
    let is_part = |letter: char| letter.is_ascii_alphanumeric() || "_-.".contains(letter);
    let found = text.match_indices(host).map(|(start, _)| start);
    let is_word =
        |start: &usize| !text[..*start].ends_with(is_part) && !text[start + host.len()..].starts_with(is_part);
    found.filter(|_| !host.is_empty()).filter(is_word).collect()
}

/// Whether the word between these texts is a host, and not a user or a database of the same name.
fn is_address(before: &str, after: &str) -> bool {
    let authority = after.split(['/', ' ', ',', ';', '\n', '"']).next().unwrap_or_default();
    let has_port =
        after.strip_prefix(':').is_some_and(|port| port.starts_with(|c: char| c.is_ascii_digit() || c == '$'));
    let ends_with = |start: &&str| {
        let end = before.len().checked_sub(start.len()).and_then(|position| before.get(position..));
        end.is_some_and(|end| end.eq_ignore_ascii_case(start))
    };
    !authority.contains('@') && (has_port || BEFORE_HOST.iter().any(ends_with))
}

/// Whether a text has the host in the place of a host.
pub(super) fn has_address(text: &str, host: &str) -> bool {
    mentions(text, host).into_iter().any(|start| is_address(&text[..start], &text[start + host.len()..]))
}

/// `context` stands in front of the text. Returns none if the text has no such address.
fn renamed(context: &str, text: &str, old: &str, new: &str) -> Option<String> {
    let text = template::with_defaults_if(text, |default| !mentions(default, old).is_empty());
    let mut whole = format!("{context}{text}");
    let mut found = mentions(&whole, old);
    found.retain(|start| *start >= context.len() && is_address(&whole[..*start], &whole[start + old.len()..]));
    for start in found.iter().rev() {
        whole.replace_range(*start..start + old.len(), new);
    }
    (!found.is_empty()).then(|| whole[context.len()..].to_owned())
}

/// Whether the name of a variable says that its value is a host.
pub(super) fn holds_host(name: &str) -> bool {
    let name = name.to_ascii_uppercase();
    HOST_ENDS.iter().any(|end| name.ends_with(end)) || name.split('_').any(|word| word == "HOST")
}

/// Replaces the names that DNS does not allow, such as `my_db`, and `web` where a proxy has taken it, by the name of
/// their process.
pub(super) fn rename_hosts(members: &mut [Member<'_, '_>], file: &File<'_, '_>, plan: &mut Plan) {
    let mut changes = Vec::new();
    for member in members.iter() {
        // A name with a dot may be a public one too, which must stay as it is.
        let is_taken =
            |host: &str| host == WEB && ![WEB, RELEASE].contains(&member.process.as_str()) && member.service.is_built();
        let invalid = member
            .service
            .hosts
            .iter()
            .filter(|host| (!is_valid(host) || is_taken(host)) && !host.contains(['.', '$']));
        changes.extend(invalid.map(|host| (host.clone(), member.process.clone())));
    }
    for member in members {
        proxy::uncover(member, file, |text| changes.iter().any(|(old, _)| has_address(text, old)));
        override_settings(member, &changes, file, plan);
        for (old, new) in &changes {
            rename_in(member, old, new);
        }
    }
}

/// Copies the settings in a member's image that have a renamed host into variables, in which it can be replaced.
fn override_settings(member: &mut Member<'_, '_>, changes: &[(String, String)], file: &File<'_, '_>, plan: &mut Plan) {
    let from = member.service.node.clone();
    let files = if changes.is_empty() { Vec::new() } else { code_settings::files(member, file.folder) };
    // The first file with a setting decides its value.
    let mut seen = BTreeSet::new();
    for code_settings::SettingsFile { path, text, settings } in files {
        for (old, new) in changes.iter().filter(|(old, _)| settings.is_empty() && has_address(&text, old)) {
            if !is_client_of(member, old) && !member.service.answers_to(&[old.as_str()]) {
                plan.lose(&from, &format!("{path} has the host {old}, which is {new} here; change it"));
            }
        }
        for setting in settings.into_iter().filter(|it| seen.insert(it.name.clone())) {
            let (name, value) = (&setting.name, template::literal(&setting.value));
            let context = if holds_host(name) { "host=" } else { "" };
            let has_host = changes.iter().any(|(old, new)| renamed(context, &value, old, new).is_some());
            if has_host && !code_settings::is_overridden(member, &setting) {
                from.remark(&format!("{path} has a host that is renamed here, so the variable {name} overrides it"));
                member.env.entry(name.clone()).or_insert_with(|| (from.clone(), String::new())).1 = value;
            }
        }
    }
}

fn rename_in(member: &mut Member<'_, '_>, old: &str, new: &str) {
    for (name, (from, value)) in member.env.iter_mut().filter(|(_, (_, value))| value.contains(old)) {
        match renamed(if holds_host(name) { "host=" } else { "" }, value, old, new) {
            Some(text) => *value = text,
            None if template::with_defaults(value) == old => {
                from.remark(&format!("if {name} is the host {old}, change it to {new}"));
            }
            None => {}
        }
    }
    for command in [&mut member.entrypoint, &mut member.command, &mut member.check].into_iter().flatten() {
        let mut previous = String::new();
        for word in &mut command.words {
            if let Some(text) = renamed(&previous, word, old, new) {
                *word = text;
            }
            previous = format!("{word} ");
        }
    }
    for mount in &mut member.mounts {
        if let Some(text) = mount.text().and_then(|text| renamed("", text, old, new)) {
            mount.from.remark(&format!("shpyrd.yaml has a copy of this file, in which the host {old} is {new}"));
            mount.set_text(text);
        }
    }
}

/// Whether only Docker or a local network resolves a name with a dot, such as `db.internal`.
fn is_local_domain(host: &str) -> bool {
    let locals = ["local", "localhost", "internal", "docker", "lan", "test"];
    host.rsplit_once('.').is_some_and(|(_, last)| locals.contains(&last))
}

fn is_client_of(member: &Member<'_, '_>, host: &str) -> bool {
    let mut texts = member.env.values().map(|(_, value)| value).chain(member.texts());
    !member.service.answers_to(&[host]) && texts.any(|text| !mentions(&template::with_defaults(text), host).is_empty())
}

pub(super) fn write(member: &Member<'_, '_>, members: &[Member<'_, '_>], plan: &mut Plan) {
    let (service, process) = (member.service, &member.process);
    if process == RELEASE {
        return;
    }
    // Without any such setting, the processes of the app's image would not be a stack, and would have no names.
    let is_client =
        |other: &Member<'_, '_>| other.process != *process && other.service.environment.addresses(&service.hosts);
    if member.has_app_image && members.iter().all(|one| one.has_app_image) && members.iter().any(is_client) {
        plan.append(&service.node, &["processes", process, "hostNames"], process.as_str());
    }
    for host in service.hosts.iter().filter(|host| !host.is_empty() && !host.eq_ignore_ascii_case(process)) {
        // A name leads to one process: that of this type, or else the first that has the name.
        let named = members.iter().find(|other| host.eq_ignore_ascii_case(&other.process));
        let owner = named.or_else(|| members.iter().find(|other| other.service.answers_to(&[host.as_str()])));
        if is_valid(host) && owner.is_some_and(|owner| owner.process == *process) {
            plan.append(&service.node, &["processes", process, "hostNames"], host.to_ascii_lowercase());
        } else if is_local_domain(host) && members.iter().any(|other| is_client_of(other, host)) {
            plan.lose(&service.node, &format!("{host} cannot be a host name here; replace it by {process}"));
        } else {
            service
                .node
                .remark(&format!("{host} cannot be a host name here, so other processes reach it as {process}"));
        }
    }
}
