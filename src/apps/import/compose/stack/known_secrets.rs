//! A public service must not run with a secret that every reader of the repository knows. Pure.

use bko_apps_core::validate;
use serde_json::{Value, json};

use super::super::interpolation::{Dotenv, split_name};
use super::super::ports;
use super::super::service::Service;
use super::member::Member;
use super::public::Host;
use super::variables::Variables;
use super::{databases, names, passwords, storage, template};
use crate::import::secret::{is_for_secret, is_secret};
use crate::import::{Plan, words};

/// Parts of the names of variables that hold a secret.
const KEYS: [&str; 8] = ["PASS", "PWD", "SECRET", "KEY", "TOKEN", "SALT", "PEPPER", "CREDENTIAL"];

/// Whether it is a secret, and not only a setting near one, as `WEBHOOK_ALLOWED_HOSTS` is.
fn is_key(name: &str, text: &str) -> bool {
    let upper = name.to_ascii_uppercase();
    is_secret(name, text) && (KEYS.iter().any(|part| upper.contains(part)) || text.contains(':') || is_secret("", text))
}

fn is_server(service: &Service<'_>) -> bool {
    service.is_backing || databases::is_database(service) || (service.is_tool() && !service.is_proxy())
}

/// Whether the Compose file writes a secret into its command, other than the password of a server.
fn has_secret_command(service: &Service<'_>, all: &[Service<'_>], dotenv: &Dotenv) -> bool {
    let lines = ["entrypoint", "command"].map(|key| service.keys.get(key).nodes().last().map(|it| it.peek().clone()));
    let items = lines.iter().flatten().flat_map(|it| it.as_array().map_or(std::slice::from_ref(it), Vec::as_slice));
    let written = items.filter_map(Value::as_str).flat_map(str::split_whitespace).map(|word| dotenv.expand(word));
    let entries = all.iter().filter(|one| is_server(one)).flat_map(|one| &one.environment.entries);
    let logins = Vec::from_iter(entries.map(|(_, entry)| entry.value.template.as_str()));
    let is_login = |word: &str| word.contains("://") || word.rsplit('=').next().is_some_and(|it| logins.contains(&it));
    let shown = written.map(|it| if it.is_from_file || is_login(&it.template) { "$".to_owned() } else { it.template });
    words::has_secret(&Vec::from_iter(shown))
}

/// Keeps a service private if no config var can replace its known login.
pub(super) fn withhold(all: &mut [Service<'_>], dotenv: &Dotenv) {
    let reason = |service: &Service<'_>| {
        let is_published = !service.is_backing && ports::has_public(service, dotenv);
        if !is_published && service.route.as_ref().is_none_or(|route| !route.is_open()) {
            return None;
        }
        let mut variables = service.environment.entries.keys();
        if service.is_store() && !variables.any(|name| storage::is_password(name.trim_end_matches("_FILE"))) {
            return Some("no variable sets the password of this S3 server, which may have a known one or none");
        }
        let is_app = !is_server(service) && !service.is_proxy();
        (is_app && has_secret_command(service, all, dotenv)).then_some("the Compose file shows a secret in its command")
    };
    let reasons = Vec::from_iter(all.iter().map(reason));
    for (service, why) in all.iter_mut().zip(reasons) {
        let Some(why) = why else { continue };
        if service.route.is_some() && service.proxied.routes.is_empty() {
            service.proxied.losses.push(format!("{why}, and a proxy leads to it; change that before you deploy"));
        } else {
            service.proxied.lost_rules.get_or_insert_with(|| why.to_owned());
        }
    }
}

/// Whether a member only signs in to a private server with this variable, so that visitors cannot use it.
fn is_login_for(server: &Member<'_, '_>, member: &Member<'_, '_>, key: &str, text: &str) -> bool {
    let has_host = |text: &str| server.service.hosts.iter().any(|host| !names::mentions(text, host).is_empty());
    let is_own = passwords::is_signing_key(key) || ["ADMIN", "SUPERUSER"].iter().any(|word| key.contains(word));
    let stem = key.rsplit_once('_').map_or(key, |(stem, _)| stem);
    let mut beside = member.env.iter().filter(|(other, _)| *other != key && other.starts_with(stem));
    let mut known = server.env.values().map(|(_, value)| value).chain(server.texts());
    let is_known = known.any(|it| template::with_defaults(it).split([' ', '=']).any(|word| word == text));
    (text.contains(['@', ';']) && has_host(text))
        || (passwords::is_for_server(key, server.service.program().0) && (is_known || !is_own))
        || (!is_own && (is_known || beside.any(|(_, (_, value))| has_host(&template::with_defaults(value)))))
}

/// Replaces the secrets that the variables of a public service show by config vars, also in its clients.
pub(super) fn replace(
    members: &mut [Member<'_, '_>],
    hosts: &[Host<'_, '_>],
    variables: &mut Variables,
    plan: &mut Plan,
) {
    let is_public = |service: &Service<'_>| {
        let is_proxied = service.route.is_some() && service.proxied.routes.is_empty();
        hosts.iter().any(|host| host.reaches(service) || (is_proxied && host.service.is_proxy()))
    };
    let (mut public, mut servers): (Vec<_>, Vec<_>) =
        (0..members.len()).partition(|at| is_public(members[*at].service));
    servers.retain(|at| is_server(members[*at].service));
    // A password is named after its server, and not after a client.
    public.sort_by_key(|at| !is_server(members[*at].service));
    for owner in public {
        let service = members[owner].service;
        for key in Vec::from_iter(members[owner].env.keys().cloned()) {
            let (from, value) = members[owner].env[&key].clone();
            let Some(text) = template::plain(&value) else { continue };
            let is_login = || servers.iter().any(|at| is_login_for(&members[*at], &members[owner], &key, &text));
            // Without a password, an S3 server takes the one of its image.
            let is_needed = service.is_store() && storage::is_password(&key);
            if !is_needed && (text.is_empty() || !is_key(&key, &text) || is_login()) {
                continue;
            }
            let read = value.strip_prefix("${").map(|rest| split_name(rest).0);
            let read = read.filter(|_| template::replace(&value, |_| String::new()).is_empty());
            let name = read.map_or_else(|| free_name(&key, owner, members), str::to_owned);
            let new = if passwords::is_signing_key(&key) && !is_needed {
                variables.generate(&name, json!({"generate": true}))
            } else {
                variables.require(&name, &format!("A secret of {}, which is public.", service.name))
            };
            from.remark(&format!("{key} of a public service must be secret, so the config var {name} holds it"));
            passwords::replace(members, &name, &new);
            members[owner].env[&key].1.clone_from(&new);
            if !text.is_empty() && replace_copies(members, owner, &key, &text, &new) {
                plan.lose(&from, &format!("a command, a file or an address repeats {key}; make it read {name}"));
            }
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
fn is_user(name: &str) -> bool {
    let name = name.to_ascii_uppercase();
    name.contains("ACCESS") && name.contains("KEY") && !name.contains("SECRET")
}

/// Gives the new secret to the other members that have the old one. Tells whether a copy remains.
fn replace_copies(members: &mut [Member<'_, '_>], owner: usize, key: &str, text: &str, new: &str) -> bool {
    let (service, own) = (members[owner].service, Vec::from_iter(members[owner].env.keys().cloned()));
    let mut remains = false;
    for (at, member) in members.iter_mut().enumerate() {
        let is_client = at != owner && member.service.uses(service);
        for (other, (_, value)) in &mut member.env {
            let is_like = is_for_secret(other) && is_user(other) == is_user(key);
            let is_copy = other == key || (is_client && is_like && !own.contains(other));
            if is_copy && template::plain(value).is_some_and(|it| it == text) {
                new.clone_into(value);
            }
            remains |= is_client && template::with_defaults(value).contains(&format!(":{text}@"));
        }
        let repeats = |it: &String| {
            template::with_defaults(it).split([' ', '=', ':', '@', '"', '\'', ';', '\n']).any(|word| word == text)
        };
        remains |= (is_client || at == owner) && member.texts().any(repeats);
    }
    remains
}
