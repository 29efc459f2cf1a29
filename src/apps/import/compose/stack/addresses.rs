//! Addresses on the developer's machine, such as `http://localhost:8000` → those of the public hosts. Pure.

use bko_apps_core::validate::WEB;
use serde_json::json;

use super::member::Member;
use super::public::Host;
use super::variables::Variables;
use super::{passwords, ports, template};
use crate::import::secret::is_secret;
use crate::import::{Node, Plan, amounts};

const LOCAL: [&str; 2] = ["http://localhost", "http://127.0.0.1"];
/// Only browsers read these variables, so a path of the page's own host can be their value.
const FOR_BROWSERS: [&str; 3] = ["VITE_", "REACT_APP_", "VUE_APP_"];
/// With one of these words in its name, a variable has an address that visitors get.
const FOR_VISITORS: &str = "PUBLIC EXTERNAL VITE REACT VUE BROWSER";
/// The same for an image's own address.
const OWN: &str = "BASE APP ROOT SITE ORIGIN ORIGINS FRONTEND NEXTAUTH CALLBACK REDIRECT";

fn has_word(name: &str, words: &str) -> bool {
    name.to_ascii_uppercase().split('_').any(|word| words.split(' ').any(|known| known == word))
}

/// The port that follows a local host, and the text after that.
fn split_port(after: &str) -> Option<(u16, &str)> {
    let Some(rest) = after.strip_prefix(':') else {
        let is_longer = after.starts_with(|next: char| next.is_ascii_alphanumeric() || ".-".contains(next));
        return (!is_longer).then_some((80, after));
    };
    let (digits, rest) = rest.split_at(rest.find(|letter: char| !letter.is_ascii_digit()).unwrap_or(rest.len()));
    Some((amounts::port(digits)?, rest))
}

/// `published` has the start of the variables with the address that replaces each port.
fn with_public_urls(value: &str, published: &[(u16, String)]) -> String {
    LOCAL.iter().fold(value.to_owned(), |text, local| {
        let mut parts = text.split(local);
        let start = parts.next().unwrap_or_default().to_owned();
        parts.fold(start, |done, after| {
            let known = |(port, rest)| Some((&published.iter().find(|(other, _)| *other == port)?.1, rest));
            match split_port(after).and_then(known) {
                Some((address, rest)) => format!("{done}${{{address}_URL}}{rest}"),
                None => format!("{done}{local}{after}"),
            }
        })
    })
}

/// Adds the public hosts to a list such as Django's, which would refuse every visitor without them.
fn with_public_hosts(value: &str, hosts: &[Host<'_, '_>]) -> Option<String> {
    let list = template::plain(value).filter(|list| list.contains("localhost") && !list.contains(['*', '"', '\'']))?;
    let separator = if list.contains(' ') && !list.contains(',') { " " } else { "," };
    let added = hosts.iter().map(|host| format!("{separator}${{{}_HOST}}", host.address()));
    Some(template::literal(&list) + &String::from_iter(added))
}

/// Gives the public address to the config vars for which the example of an env file has a local one.
fn fill_examples(members: &mut [Member<'_, '_>], published: &[(u16, String)], variables: &mut Variables) {
    for (name, value) in variables.hidden().clone() {
        let new = with_public_urls(&value, published);
        let is_local = new.contains("localhost") || new.contains("127.0.0.1") || value.contains(['{', '}', '$']);
        if new != value && !is_local && !is_secret(&name, &value) && !variables.has_real_value(&name) {
            variables.waive(&name);
            passwords::replace(members, &name, &format!("${{{name}:-{new}}}"));
        }
    }
}

/// Changes the variables of the apps, and notes each member's published ports for [`in_argument`]. The addresses of a
/// template's images are meant as they are.
pub(super) fn replace(
    members: &mut [Member<'_, '_>],
    hosts: &[Host<'_, '_>],
    is_template: bool,
    variables: &mut Variables,
    plan: &mut Plan,
) {
    let mut published = Vec::new();
    for member in members.iter_mut() {
        for port in ports::for_http(member.service, variables) {
            let host = hosts.iter().find(|host| host.leads_to(member.service, Some(port.target)));
            let Some((outer, host)) = port.published.zip(host) else { continue };
            published.push((outer, host.address()));
            member.published.push((outer, port.target));
        }
    }
    fill_examples(members, &published, variables);
    for member in members.iter_mut().filter(|one| one.service.is_built() || !(is_template || one.service.is_tool())) {
        let is_own = |outer: &u16| member.published.iter().any(|(own, target)| own == outer && own == target);
        let of_others = Vec::from_iter(published.iter().filter(|(outer, _)| !is_own(outer)).cloned());
        for (name, (from, value)) in &mut member.env {
            // A pulled image may have several programs, which reach each other at localhost.
            let is_outward = member.service.is_built() || has_word(name, FOR_VISITORS) || has_word(name, OWN);
            let published = if is_outward { &published } else { &of_others };
            let is_listener = ["ASPNETCORE", "BIND", "LISTEN", "HEALTH"].iter().any(|word| name.contains(word));
            let changed = match name.ends_with("ALLOWED_HOSTS") {
                true => with_public_hosts(value, hosts).filter(|_| !hosts.is_empty()),
                false => Some(with_public_urls(value, published)).filter(|new| new != value && !is_listener),
            };
            if let Some(changed) = changed {
                from.remark(&format!("{name} was for your own machine, so it gets the public address"));
                *value = changed;
            } else if has_word(name, FOR_VISITORS) && value.contains("://localhost") && !hosts.is_empty() {
                plan.lose(from, &format!("{name} sends visitors to their own machine; write a public address there"));
            } else if is_outward && !is_listener && value.contains("localhost") {
                from.remark(&format!("{name} points at your own machine; change it"));
            }
        }
    }
}

/// The value of a build argument. A build cannot know a public address, so a front end that asks `localhost:PORT/api`
/// asks `/api` of its own host instead, and that path leads to the service with the port.
pub(super) fn in_argument(
    from: &Node<'_>,
    name: &str,
    value: String,
    members: &[Member<'_, '_>],
    plan: &mut Plan,
) -> String {
    let Some((port, path)) = LOCAL.iter().find_map(|local| split_port(value.strip_prefix(local)?)) else {
        return value;
    };
    let owner = members.iter().find_map(|member| {
        let (_, target) = member.published.iter().find(|(outer, _)| *outer == port)?;
        Some((&member.process, *target))
    });
    let is_word = |first: &&str| !first.is_empty() && first.bytes().all(|byte| byte.is_ascii_alphanumeric());
    match owner
        .zip(path.split('/').nth(1).filter(is_word))
        .filter(|_| FOR_BROWSERS.iter().any(|start| name.starts_with(start)))
    {
        Some(((process, target), prefix)) => {
            if process != WEB {
                plan.append(
                    from,
                    &["processes", process, "paths"],
                    json!({"path": format!("/{prefix}"), "port": target}),
                );
            }
            from.remark(&format!("{name} was for your own machine, so it is {path}, which leads to {process}"));
            path.to_owned()
        }
        None => {
            plan.lose(from, &format!("{name} points at your own machine; write the public address into `build.env`"));
            value
        }
    }
}
