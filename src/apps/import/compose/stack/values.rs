//! The values that production must not keep: switches for development, and placeholders. Pure.

use bko_apps_core::validate;
use serde_json::json;

use super::super::{examples, hosts};
use super::member::Member;
use super::variables::Variables;
use super::{addresses, names, passwords, template};
use crate::import::Plan;
use crate::import::placeholder::{has_bracketed, is_placeholder, is_placeholder_host};

/// The ends of the names of Django's settings for development.
const SETTINGS: [&str; 4] = [".dev", ".develop", ".development", ".local"];

/// Switches debugging off in an app with a public host. An environment that the Compose file itself names is only
/// reported, because the file may lack what the app needs in another one.
pub(super) fn leave_development(members: &mut [Member<'_, '_>], plan: &mut Plan) {
    for member in members.iter_mut().filter(|member| member.service.is_built() || !member.service.is_tool()) {
        if member.only_serves_files() {
            continue;
        }
        let service = member.service;
        let is_for_production = service.build.as_ref().is_some_and(|build| build.replaces.is_some());
        for (name, (from, value)) in &mut member.env {
            let Some(old) = template::plain(value) else { continue };
            let is_from_file = service.environment.entries.get(name).is_none_or(|entry| entry.value.is_from_file);
            let is_module = name.ends_with("SETTINGS_MODULE") && SETTINGS.iter().any(|end| old.ends_with(end));
            match examples::for_production(name, &old) {
                Some(new) if is_from_file || is_for_production || name.ends_with("DEBUG") => {
                    from.remark(&format!("{name}={old} is for development, so it is {new}"));
                    *value = value.replace(&format!(":-{old}}}"), &format!(":-{new}}}"));
                    if *value == old {
                        *value = new.to_owned();
                    }
                }
                None if !is_module => {}
                _ => plan.lose(
                    from,
                    &format!("{name}={old} runs the app for development; change it, and add what production needs"),
                ),
            }
        }
    }
}

/// The host in an address that is only a placeholder, and no name of a member.
pub(super) fn placeholder_host<'t>(name: &str, text: &'t str, members: &[Member<'_, '_>]) -> Option<&'t str> {
    let is_address = text.contains("://") || (names::holds_host(name) && !text.contains('@'));
    let mut found = hosts::in_variable(name, text).into_iter().filter(|host| is_address && !host.contains('/'));
    found.find(|host| is_placeholder_host(host) && !members.iter().any(|member| member.service.answers_to(&[*host])))
}

/// Asks for the variables whose value is a placeholder. One that another place repeats stays, since both must match,
/// unless it is in brackets, with which nothing works.
pub(super) fn ask_for_placeholders(members: &mut [Member<'_, '_>], variables: &mut Variables, plan: &mut Plan) {
    let entries = members.iter().flat_map(|member| &member.env).filter_map(|(name, (from, value))| {
        let text = template::plain(value)?;
        // A list of allowed hosts gets the public ones instead.
        let is_address = !addresses::is_host_list(name) && placeholder_host(name, &text, members).is_some();
        (is_address || is_placeholder(&text)).then(|| (name.clone(), from.clone(), value.clone(), text, is_address))
    });
    for (name, from, value, text, is_address) in Vec::from_iter(entries).into_iter().take(validate::MOST_VARIABLES) {
        let is_same = |key: &String, other: &String| *key == name && *other == value;
        let is_bound = |member: &Member<'_, '_>| {
            // Each variable with a copy of an address is asked for too.
            let others = member.env.iter().filter(|(key, (_, other))| {
                !(is_same(key, other) || (is_address && !template::names(other).contains(&name)))
            });
            let mut texts = others.map(|(_, (_, other))| other).chain(member.texts());
            let is_server = member.service.is_tool() && member.env.contains_key(&name);
            is_server || texts.any(|other| other.contains(&text) || template::names(other).contains(&name))
        };
        let is_done = !members.iter().any(|member| member.env.iter().any(|(key, (_, other))| is_same(key, other)));
        if is_done {
            continue;
        }
        let is_key = passwords::is_signing_key(&name);
        let (is_valid, advice) =
            (validate::variable(&name).is_ok(), format!("{name} is a placeholder; change it, with each copy of it"));
        if has_bracketed(&text) {
            if !is_valid || members.iter().flat_map(Member::texts).any(|other| other.contains(&text)) {
                plan.lose(&from, &advice);
                continue;
            }
        } else if !is_valid || members.iter().any(is_bound) {
            from.remark(&advice);
            continue;
        }
        let new = if is_key {
            variables.generate(&name, json!({"generate": true}))
        } else {
            variables.require(&name, "The Compose project has only a placeholder.")
        };
        for (key, (_, other)) in members.iter_mut().flat_map(|member| &mut member.env) {
            if is_same(key, other) {
                other.clone_from(&new);
            }
        }
    }
}
