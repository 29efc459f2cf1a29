//! The passwords of the servers that stay processes, if they are empty or if the Compose file writes them out. Pure.

use std::collections::BTreeSet;

use super::super::member::Member;
use super::super::public::Host;
use super::super::variables::Variables;
use super::super::{names, template};
use super::{Password, all, alphanumeric, has, replace, replaced, whole_variable};
use crate::import::secret::is_for_secret;

/// The servers that are often run without a password.
const OPTIONAL: &str = "REDIS_PASSWORD VALKEY_PASSWORD MEILI_MASTER_KEY CLICKHOUSE_PASSWORD ELASTIC_PASSWORD";
/// Parts of the names of the variables with which a server starts without one.
const WAIVERS: [&str; 4] = ["HOST_AUTH_METHOD", "ALLOW_EMPTY", "RANDOM_ROOT", "PASSWORD_FILE"];

pub(in crate::import::compose::stack) fn settle(
    members: &mut [Member<'_, '_>],
    hosts: &[Host<'_, '_>],
    variables: &mut Variables,
) {
    members.iter_mut().for_each(|member| add_missing(member, variables));
    let passwords = all(members);
    for password in &passwords {
        require_user(password, members, variables);
        let written = password.template(members).unwrap_or_default();
        match template::plain(&written) {
            Some(clear) if clear.is_empty() => require(password, &written, members, variables),
            Some(clear) => {
                let is_same = |other: &&Password| {
                    other.template(members).and_then(|it| template::plain(&it)).as_ref() == Some(&clear)
                };
                let equal = Vec::from_iter(passwords.iter().filter(is_same));
                let is_public =
                    |one: &&Password| hosts.iter().any(|host| host.service.name == members[one.owner].service.name);
                if !equal.iter().any(is_public) {
                    generate(&equal, &template::literal(&clear), members, variables);
                }
            }
            None => {}
        }
    }
}

fn is_waived(server: &Member<'_, '_>) -> bool {
    server.env.keys().any(|name| WAIVERS.iter().any(|part| name.contains(part)))
}

/// Gives a stock database the password that it cannot start without, if that is empty or was in a missing env file.
fn add_missing(member: &mut Member<'_, '_>, variables: &mut Variables) {
    let keys = match member.service.program().0 {
        "postgres" | "postgis" | "pgvector" | "timescaledb" => ["POSTGRES_PASSWORD", "POSTGRESQL_PASSWORD"],
        "mysql" | "mariadb" => ["MYSQL_ROOT_PASSWORD", "MARIADB_ROOT_PASSWORD"],
        _ => return,
    };
    let values = Vec::from_iter(keys.iter().filter_map(|key| member.env.get(*key)));
    let is_expected = !values.is_empty() || member.service.environment.lacks_file;
    if is_expected && values.iter().all(|(_, value)| value.is_empty()) && !is_waived(member) {
        let value = variables.require(keys[0], &format!("A part of the login of {}.", member.service.name));
        member.env.entry(keys[0].to_owned()).or_insert_with(|| (member.service.node.clone(), String::new())).1 = value;
    }
}

/// Asks for the unset user that a password is for. PostgreSQL has a default, which only its clients lack.
fn require_user(password: &Password, members: &mut [Member<'_, '_>], variables: &mut Variables) {
    let owner = &members[password.owner];
    let stem = password.key.rsplit_once('_').map_or("", |(stem, _)| stem);
    let user = ["USER", "USERNAME"].iter().find_map(|end| owner.env.get(&format!("{stem}_{end}")));
    let Some(name) = user.and_then(|(_, user)| whole_variable(user)).map(str::to_owned) else { return };
    let is_read = members.iter().any(|one| one.process != owner.process && one.variables().contains(&name));
    let has_password =
        password.template(members).is_some_and(|it| template::plain(&it).is_none_or(|it| !it.is_empty()));
    if variables.is_open(&name) && has_password && !has(OPTIONAL, &password.key) && (is_read || stem != "POSTGRES") {
        let value = variables.require(&name, &format!("A part of the login of {}.", owner.service.name));
        replace(members, &name, &value);
    }
}

/// Asks for an unset password, and for the unset variables with which the clients would sign in.
fn require(password: &Password, written: &str, members: &mut [Member<'_, '_>], variables: &mut Variables) {
    let owner = &members[password.owner];
    let Some(name) = whole_variable(written).filter(|_| !is_waived(owner) && !has(OPTIONAL, &password.key)) else {
        return;
    };
    let (server, mut wanted) = (owner.service, BTreeSet::from([name.to_owned()]));
    for client in members.iter().filter(|one| one.service.uses(server) && !one.variables().iter().any(|it| it == name))
    {
        let holders = client.env.iter().filter(|(key, _)| password.server.may_be_in(key));
        wanted.extend(holders.filter_map(|(_, (_, value))| whole_variable(value)).map(str::to_owned));
    }
    wanted.retain(|name| variables.is_open(name));
    for name in wanted {
        let value = variables.require(&name, &format!("A part of the login of {}.", server.name));
        replace(members, &name, &value);
    }
}

/// A value with `new` where it has `clear` as the password in an address of one of these hosts.
fn in_address(value: &str, clear: &str, new: &str, hosts: &[&String]) -> String {
    let mut value = value.to_owned();
    for host in hosts {
        if names::mentions(&template::with_defaults(&value), host).is_empty() {
            continue;
        }
        value = value.replace(&format!(":{clear}@{host}"), &format!(":{new}@{host}"));
        for key in ["assword=", "Pwd="] {
            let old = format!("{key}{clear}");
            value = [';', '&', '}']
                .iter()
                .fold(value, |all, end| all.replace(&format!("{old}{end}"), &format!("{key}{new}{end}")));
            if let Some(start) = value.strip_suffix(&old) {
                value = format!("{start}{key}{new}");
            }
        }
    }
    value
}

/// Replaces a password that these servers share, if every client takes it from a variable and nothing else repeats it.
fn generate(equal: &[&Password], clear: &str, members: &mut [Member<'_, '_>], variables: &mut Variables) {
    let Some(first) = equal.first() else { return };
    let written = first.template(members).unwrap_or_default();
    let used = BTreeSet::from_iter(members.iter().flat_map(Member::variables));
    let own = written.strip_prefix("${").and_then(|rest| rest.strip_suffix(&format!(":-{clear}}}")));
    let Some(name) = own.or(Some(first.key.as_str()).filter(|key| !key.is_empty() && !used.contains(*key))) else {
        return;
    };
    let may_be_in = |key: &str| equal.iter().any(|one| one.key == key || one.server.may_be_in(key));
    // The user could not write an unknown password into an address that they must set.
    if used.iter().any(|other| other != name && variables.is_open(other) && may_be_in(other)) {
        return;
    }
    let servers = Vec::from_iter(equal.iter().map(|one| members[one.owner].service));
    let (hosts, new) = (Vec::from_iter(servers.iter().flat_map(|server| &server.hosts)), template::variable(name));
    // A password such as `postgres` is also a user, a database and a host.
    let is_word = members[first.owner]
        .env
        .iter()
        .any(|(key, (_, it))| !is_for_secret(key) && template::with_defaults(it) == clear)
        || hosts.iter().any(|host| *host == clear)
        || ["postgres", "root", "mysql"].contains(&clear);
    let repeats = |text: &str| {
        let text = template::with_defaults(&replaced(text, name, ""));
        let marks = [format!(":{clear}@"), format!("-p{clear}"), format!("ssword={clear}"), format!("'{clear}'")];
        marks.iter().any(|mark| text.contains(mark)) || (!is_word && text.contains(clear))
    };
    let is_in_text = |text: &String| {
        repeats(text) || (text.contains(clear) && text.to_lowercase().contains("pass") && !text.contains(name))
    };
    let (mut changes, mut has_client) = (Vec::new(), false);
    for (position, member) in members.iter().enumerate() {
        let is_owner = equal.iter().any(|one| one.owner == position);
        let mut reads = member.texts().any(|text| template::names(text).iter().any(|it| it == name));
        for (key, (_, value)) in &member.env {
            let is_whole = template::with_defaults(value) == clear;
            let changed = match is_whole {
                true if may_be_in(key) && is_for_secret(key) => new.clone(),
                // Another login that the user must know, or one that must match in a way that is not known.
                true if is_for_secret(key) => return,
                true => continue,
                false => in_address(&replaced(value, name, &new), clear, &new, &hosts),
            };
            if !is_whole && repeats(&changed) {
                return;
            }
            reads |= changed.contains(&new);
            changes.extend((changed != *value).then(|| (position, key.clone(), changed)));
        }
        let is_client = !is_owner && !member.service.is_proxy() && servers.iter().any(|it| member.service.uses(it));
        // The clients of a server with a second user have that one's password.
        let is_spare = equal.len() == 1
            && first.key.contains("_ROOT_")
            && members[first.owner]
                .env
                .keys()
                .any(|key| ["MYSQL_PASSWORD", "MARIADB_PASSWORD"].contains(&key.as_str()));
        if member.texts().any(is_in_text) || (is_client && !reads && !is_spare) {
            return;
        }
        has_client |= !is_owner && (reads || is_spare);
    }
    if has_client {
        for (position, key, value) in changes {
            members[position].env.entry(key).and_modify(|(_, old)| *old = value);
        }
        variables.generate(name, alphanumeric());
        replace(members, name, &new);
    }
}
