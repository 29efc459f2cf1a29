//! A public service must not run with a secret that every reader of the repository knows. Pure.

pub(super) mod files;

use std::collections::{BTreeMap, BTreeSet};

use bko_apps_core::validate;
use serde_json::{Value, json};

use super::super::interpolation::{Dotenv, split_name};
use super::super::ports;
use super::super::service::Service;
use super::member::{Member, Mount};
use super::public::Host;
use super::variables::Variables;
use super::{coolify, databases, dokploy, names, passwords, secrets, storage, template};
use crate::import::secret::{is_empty_or_reference, is_for_secret, is_secret};
use crate::import::{Folder, Plan, words};

/// Parts of the names of variables that hold a secret.
const SECRET_NAME_PARTS: [&str; 8] = ["PASS", "PWD", "SECRET", "KEY", "TOKEN", "SALT", "PEPPER", "CREDENTIAL"];

/// Whether it is a secret, and not only a setting near one, as `WEBHOOK_ALLOWED_HOSTS` is.
fn is_likely_secret(name: &str, text: &str) -> bool {
    let upper = name.to_ascii_uppercase();
    let is_likely =
        SECRET_NAME_PARTS.iter().any(|part| upper.contains(part)) || text.contains(':') || is_secret("", text);
    is_likely && is_secret(name, text) && !is_empty_or_reference(text)
}

fn is_server(service: &Service<'_>) -> bool {
    service.is_backing || databases::is_database(service) || (service.is_tool() && !service.is_proxy())
}

/// Its `entrypoint` and its `command`, as they are written.
fn command_lines(service: &Service<'_>) -> [Option<Value>; 2] {
    ["entrypoint", "command"].map(|key| service.keys.get(key).nodes().last().map(|it| it.peek().clone()))
}

/// Whether the Compose file writes a secret into its command, other than the password of a server.
fn has_secret_command(
    service: &Service<'_>,
    all: &[Service<'_>],
    dokploy: Option<&dokploy::Template>,
    dotenv: &Dotenv,
) -> bool {
    let expand = |word: &str| {
        dotenv.expand(&template::replace(word, |found| {
            dokploy.and_then(|it| it.written_value(found.name)).unwrap_or_else(|| found.written.to_owned())
        }))
    };
    let lines = command_lines(service);
    let items = lines.iter().flatten().flat_map(|it| it.as_array().map_or(std::slice::from_ref(it), Vec::as_slice));
    let written = items.filter_map(Value::as_str).flat_map(str::split_whitespace).map(expand);
    let entries = all.iter().filter(|one| is_server(one)).flat_map(|one| &one.environment.entries);
    let logins = Vec::from_iter(entries.map(|(_, entry)| entry.value.template.as_str()));
    let is_login = |word: &str| word.contains("://") || word.rsplit('=').next().is_some_and(|it| logins.contains(&it));
    let shown = written.map(|it| if it.is_from_file || is_login(&it.template) { "$".to_owned() } else { it.template });
    words::has_secret(&Vec::from_iter(shown))
}

/// Whether an S3 server gets its password from a variable, or its command reads a secret one that has no default.
fn has_password_variable(service: &Service<'_>) -> bool {
    let command = json!(command_lines(service)).to_string();
    let is_password =
        |name: &str| (name.contains("PASSWORD") || name.contains("SECRET")) && !command.contains(&format!("{name}:-"));
    let is_in_command = coolify::mentioned(&command).any(is_password);
    is_in_command || service.environment.entries.keys().any(|name| storage::is_password(name.trim_end_matches("_FILE")))
}

/// The indexes of the proxies that stay processes and lead to a service, also through each other.
fn proxies_before(service: &Service<'_>, all: &[Service<'_>]) -> BTreeSet<usize> {
    let mut pending = if databases::is_database(service) { Vec::new() } else { service.proxied.kept_proxies.clone() };
    let mut found = BTreeSet::new();
    while let Some(proxy) = pending.pop() {
        if !all[proxy].proxied.is_replaced && found.insert(proxy) {
            pending.extend(&all[proxy].proxied.kept_proxies);
        }
    }
    found
}

/// Keeps a service private, with the proxies that lead to it, if no config var can replace its known login.
pub(super) fn withhold(all: &mut [Service<'_>], folder: &Folder<'_>, dotenv: &Dotenv) {
    // An invalid template stops the import later.
    let dokploy = dokploy::Template::find(folder).ok().flatten();
    let is_exposed = |service: &Service<'_>| {
        (!service.is_backing && ports::has_public(service, dotenv))
            || service.route.as_ref().is_some_and(|route| route.is_open())
            || service.proxied.routes.iter().any(|route| route.is_open())
    };
    let mut withheld = Vec::new();
    for (index, service) in all.iter().enumerate().filter(|(_, one)| one.left_out.is_none()) {
        let is_app = !is_server(service) && !service.is_proxy();
        let why = if service.is_store() && !has_password_variable(service) {
            "no variable sets the password of this S3 server, which may have a known one or none"
        } else if is_app && has_secret_command(service, all, dokploy.as_ref(), dotenv) {
            "the Compose file shows a secret in its command"
        } else {
            continue;
        };
        withheld.extend(is_exposed(service).then(|| (index, why.to_owned())));
        let proxies = proxies_before(service, all).into_iter().filter(|proxy| is_exposed(&all[*proxy]));
        withheld.extend(proxies.map(|proxy| (proxy, format!("this proxy leads to {}, where {why}", service.name))));
    }
    for (index, why) in withheld {
        all[index].proxied.lost_rules.get_or_insert(why);
    }
}

/// Whether a member only signs in to a private server with this variable, so that visitors cannot use it.
fn is_login_for(server: &Member<'_, '_>, member: &Member<'_, '_>, key: &str, text: &str) -> bool {
    let has_host = |text: &str| server.service.hosts.iter().any(|host| !names::mentions(text, host).is_empty());
    let is_own = passwords::is_signing_key(key) || ["ADMIN", "SUPERUSER"].iter().any(|word| key.contains(word));
    let stem = key.rsplit_once('_').map_or(key, |(stem, _)| stem);
    let mut beside = member.env.iter().filter(|(other, _)| *other != key && other.starts_with(stem));
    let mut known = server.env.values().map(|(_, value)| value).chain(server.texts());
    let is_known = known.any(|it| template::with_defaults(it).split([' ', '=', '\n', '\'']).any(|word| word == text));
    (text.contains(['@', ';']) && has_host(text))
        || (passwords::is_for_server(key, server.service.program().0) && (is_known || !is_own))
        || (!is_own && (is_known || beside.any(|(_, (_, value))| has_host(&template::with_defaults(value)))))
}

/// Replaces the secrets that the variables and files of a public service show by config vars, also in its clients.
pub(super) fn replace(
    members: &mut [Member<'_, '_>],
    all: &[Service<'_>],
    hosts: &[Host<'_, '_>],
    variables: &mut Variables,
    plan: &mut Plan,
) {
    let is_public = |service: &Service<'_>| {
        let is_proxied = service.route.is_some() && service.proxied.routes.is_empty();
        let proxies = proxies_before(service, all);
        hosts.iter().any(|host| {
            host.reaches(service)
                || (is_proxied && host.service.is_proxy())
                || proxies.iter().any(|proxy| host.reaches(&all[*proxy]))
        })
    };
    let (mut public, mut servers): (Vec<_>, Vec<_>) =
        (0..members.len()).partition(|at| is_public(members[*at].service));
    servers.retain(|at| is_server(members[*at].service));
    // A password is named after its server, and not after a client.
    public.sort_by_key(|at| !is_server(members[*at].service));
    for owner in public {
        let service = members[owner].service;
        let mut replaced = Vec::new();
        for key in Vec::from_iter(members[owner].env.keys().cloned()) {
            let (from, value) = members[owner].env[&key].clone();
            let Some(text) = template::plain(&value) else { continue };
            let is_login = || servers.iter().any(|at| is_login_for(&members[*at], &members[owner], &key, &text));
            // Without a password, an S3 server takes the one of its image.
            let is_needed = service.is_store() && storage::is_password(&key);
            if !is_needed && (!is_likely_secret(&key, &text) || is_login()) {
                continue;
            }
            let name = whole_variable(&value).map_or_else(|| free_name(&key, owner, members), str::to_owned);
            let new = declare(&name, passwords::is_signing_key(&key) && !is_needed, service, variables);
            from.remark(&format!("{key} of a public service must be secret, so the config var {name} holds it"));
            passwords::replace(members, &name, &new);
            members[owner].env[&key].1.clone_from(&new);
            if !text.is_empty() {
                replace_copies(members, owner, &key, &text, &new);
                replaced.push((from, key, text, name));
            }
        }
        let names = replaced.iter().map(|(_, _, text, name)| (text.clone(), name.clone())).collect();
        replace_in_files(members, owner, &servers, names, variables, plan);
        for (from, key, text, name) in replaced {
            if is_in_texts(&members[owner], &text) || is_in_clients(members, owner, &text) {
                plan.lose(&from, &format!("a command, a file or an address repeats {key}; make it read {name}"));
            }
        }
    }
}

/// Declares the config var for a secret of a public service, and returns the template that reads it.
fn declare(name: &str, is_generated: bool, service: &Service<'_>, variables: &mut Variables) -> String {
    if is_generated {
        variables.generate(name, json!({"generate": true}))
    } else {
        variables.require(name, &format!("A secret of {}, which is public.", service.name))
    }
}

/// The name of the variable that is all of a template, with or without a default.
fn whole_variable(value: &str) -> Option<&str> {
    let name = value.strip_prefix("${").map(|rest| split_name(rest).0);
    name.filter(|_| template::replace(value, |_| String::new()).is_empty())
}

/// The template of a mounted file, unless a config var is going to replace all of it.
fn settings_text<'m>(mount: &'m Mount<'_>) -> Option<&'m String> {
    mount.text().filter(|_| !secrets::is_replaced_whole(mount))
}

/// Replaces the secrets in the files of a public member, and the same settings in the files of other members.
/// `names` has the config var of each secret value that is replaced already.
fn replace_in_files(
    members: &mut [Member<'_, '_>],
    owner: usize,
    servers: &[usize],
    mut names: BTreeMap<String, String>,
    variables: &mut Variables,
    plan: &mut Plan,
) {
    let (service, mut changes) = (members[owner].service, BTreeMap::new());
    for (index, mount) in members[owner].mounts.clone().into_iter().enumerate() {
        let Some(content) = settings_text(&mount) else { continue };
        if secrets::has_key_or_logins(content) && template::plain(content).is_some() && !content.starts_with("#!") {
            let name = mount.target.rsplit('/').next().unwrap_or_default();
            let kind = secrets::as_config_var(&mount.from, name, &mount.target, Some(content.as_str()), variables);
            members[owner].mounts[index].kind = kind;
            continue;
        }
        for files::Secret { key, text, range } in files::secrets(&mount.target, content) {
            // With more config vars than an app may have, the import fails anyway.
            if names.len() > validate::MOST_VARIABLES
                || servers.iter().any(|at| is_login_for(&members[*at], &members[owner], &key, &text))
            {
                continue;
            }
            if !names.contains_key(&text) {
                let read = whole_variable(&content[range]);
                let mut name = read.map_or_else(|| free_name(&key, owner, members), str::to_owned);
                if read.is_none() && names.values().any(|other| *other == name) {
                    name = format!("{name}_{}", names.len() + 1);
                }
                let new = declare(&name, passwords::is_signing_key(&key), service, variables);
                passwords::replace(members, &name, &new);
                replace_copies(members, owner, &key, &text, &new);
                names.insert(text.clone(), name);
            }
            let name = &names[&text];
            mount.from.remark(&format!("{key} in this file must be secret, so the config var {name} holds it"));
            changes.insert((key, text), (mount.from.clone(), name.clone()));
        }
    }
    for mount in members.iter_mut().filter(|_| !changes.is_empty()).flat_map(|member| &mut member.mounts) {
        let Some(mut content) = settings_text(mount).cloned() else { continue };
        for files::Secret { key, text, range } in files::secrets(&mount.target, &content).into_iter().rev() {
            if let Some((_, name)) = changes.get(&(key, text)) {
                content.replace_range(range, &template::variable(name));
            }
        }
        if mount.text() != Some(&content) {
            mount.set_text(content);
        }
    }
    for ((key, text), (from, name)) in changes {
        if is_in_clients(members, owner, &text) {
            plan.lose(&from, &format!("another service repeats {key}; make it read {name}"));
        }
    }
}

/// The name of a new config var for a member's variable.
fn free_name(key: &str, owner: usize, members: &[Member<'_, '_>]) -> String {
    let value = |member: &Member<'_, '_>| member.env.get(key).map(|(_, value)| value.clone());
    let is_taken = members.iter().any(|member| {
        member.variables().iter().any(|name| name == key)
            || value(member).is_some_and(|it| Some(it) != value(&members[owner]))
    });
    if !is_taken && validate::variable(key).is_ok() {
        return key.to_owned();
    }
    let name = format!("{}_{key}", members[owner].process).to_ascii_uppercase();
    name.replace(|letter: char| !letter.is_ascii_alphanumeric(), "_")
}

/// Whether a variable has the user of an S3 login, which is often the same word as its password.
fn is_access_key_id(name: &str) -> bool {
    let name = name.to_ascii_uppercase();
    name.contains("ACCESS") && name.contains("KEY") && !name.contains("SECRET")
}

/// Gives the new secret to the variables of other members that have the old one.
fn replace_copies(members: &mut [Member<'_, '_>], owner: usize, key: &str, text: &str, new: &str) {
    let (service, own) = (members[owner].service, Vec::from_iter(members[owner].env.keys().cloned()));
    for (at, member) in members.iter_mut().enumerate() {
        let is_client = at != owner && member.service.uses(service);
        for (other, (_, value)) in &mut member.env {
            let is_like = is_for_secret(other) && is_access_key_id(other) == is_access_key_id(key);
            let is_copy = other == key || (is_client && is_like && !own.contains(other));
            if is_copy && template::plain(value).is_some_and(|it| it == text) {
                new.clone_into(value);
            }
        }
    }
}

/// Whether a command or a file of a member has this secret.
fn is_in_texts(member: &Member<'_, '_>, secret: &str) -> bool {
    member.texts().any(|text| {
        template::with_defaults(text).split([' ', '=', ':', '@', '"', '\'', ';', '\n']).any(|word| word == secret)
    })
}

/// Whether a client of a member still has its secret in a command, a file or an address.
fn is_in_clients(members: &[Member<'_, '_>], owner: usize, secret: &str) -> bool {
    let (server, login) = (members[owner].service, format!(":{secret}@"));
    members.iter().filter(|one| one.service.name != server.name && one.service.uses(server)).any(|client| {
        is_in_texts(client, secret)
            || client.env.values().any(|(_, value)| template::with_defaults(value).contains(&login))
    })
}
