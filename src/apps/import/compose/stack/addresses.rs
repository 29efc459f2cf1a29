//! Addresses on the developer's machine, such as `http://localhost:8000` → those of the public hosts. Pure.

use bko_apps_core::validate::WEB;
use serde_json::json;

use super::member::Member;
use super::public::Host;
use super::variables::Variables;
use super::{ports, template};
use crate::import::{Node, Plan, amounts};

const LOCAL: [&str; 2] = ["http://localhost", "http://127.0.0.1"];
/// Only browsers read these variables, so a path of the page's own host can be their value.
const FOR_BROWSERS: [&str; 3] = ["VITE_", "REACT_APP_", "VUE_APP_"];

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

/// Changes the variables of the user's own code, and notes each member's published ports for [`in_argument`].
pub(super) fn replace(members: &mut [Member<'_, '_>], hosts: &[Host<'_, '_>], variables: &mut Variables) {
    let mut published = Vec::new();
    for member in members.iter_mut() {
        for port in ports::for_http(member.service, variables) {
            let host = hosts.iter().find(|host| host.leads_to(member.service, Some(port.target)));
            let Some((outer, host)) = port.published.zip(host) else { continue };
            published.push((outer, host.address()));
            member.published.push((outer, port.target));
        }
    }
    for member in members.iter_mut().filter(|member| member.service.is_built()) {
        for (name, (from, value)) in &mut member.env {
            let is_listener = ["ASPNETCORE", "BIND", "LISTEN", "HEALTH"].iter().any(|word| name.contains(word));
            let changed = match name.ends_with("ALLOWED_HOSTS") {
                true => with_public_hosts(value, hosts).filter(|_| !hosts.is_empty()),
                false => Some(with_public_urls(value, &published)).filter(|new| new != value && !is_listener),
            };
            if let Some(changed) = changed {
                from.remark(&format!("{name} was for your own machine, so it gets the public address"));
                *value = changed;
            } else if !is_listener && value.contains("localhost") {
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
