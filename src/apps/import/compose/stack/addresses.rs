//! Addresses on the developer's machine, such as `http://localhost:8000` → those of the public hosts. Pure.

use bko_apps_core::validate::WEB;
use serde_json::json;

use super::member::Member;
use super::public::Host;
use super::variables::{APP_ADDRESS, Variables};
use super::{arguments, development, passwords, ports, template, values};
use crate::import::placeholder::{has_bracketed, is_placeholder, is_placeholder_host};
use crate::import::secret::is_secret;
use crate::import::{Node, Plan, amounts};

const LOCAL_HOSTS: [&str; 2] = ["localhost", "127.0.0.1"];
/// Only browsers read these variables, so a path of the page's own host can be their value.
const FOR_BROWSERS: [&str; 3] = ["VITE_", "REACT_APP_", "VUE_APP_"];
/// With one of these words in its name, a variable has an address that visitors get.
const FOR_VISITORS: &str = "PUBLIC EXTERNAL VITE REACT VUE BROWSER";
/// With one of these words in its name, a variable has an image's own address.
const OWN: &str = "BASE APP ROOT SITE ORIGIN ORIGINS FRONTEND NEXTAUTH CALLBACK REDIRECT";
/// With one of these words in its name, a variable has the origins whose pages may call the app.
const ORIGINS: &str = "CORS ORIGINS";

fn has_word(name: &str, words: &str) -> bool {
    name.to_ascii_uppercase().split('_').any(|word| words.split(' ').any(|known| known == word))
}

fn has_local_url(value: &str) -> bool {
    LOCAL_HOSTS.iter().any(|host| value.contains(&format!("://{host}")))
}

/// The port that follows a local host, if any, and the text after that. None if the host's name goes on.
fn split_port(after: &str) -> Option<(Option<u16>, &str)> {
    let Some(rest) = after.strip_prefix(':') else {
        let is_longer = after.starts_with(|next: char| next.is_ascii_alphanumeric() || ".-".contains(next));
        return (!is_longer).then_some((None, after));
    };
    let (digits, rest) = match rest.strip_prefix("${") {
        Some(variable) => variable.split_once(":-")?.1.split_once('}')?,
        None => rest.split_at(rest.find(|letter: char| !letter.is_ascii_digit()).unwrap_or(rest.len())),
    };
    Some((Some(amounts::port(digits)?), rest))
}

/// The text before a local address, and its scheme, which may be empty. None for another protocol or a subdomain.
fn split_scheme(before: &str) -> Option<(&str, &'static str)> {
    if let Some(start) = before.strip_suffix("://") {
        return ["http", "https", "ws", "wss"].into_iter().find_map(|it| Some((start.strip_suffix(it)?, it)));
    }
    let start = before.strip_suffix('.').unwrap_or(before);
    let is_first = start.is_empty() || start.ends_with(":-") || start.ends_with([',', ';', ' ', '"', '\'', '[']);
    is_first.then_some((before, ""))
}

/// The public hosts that can replace local addresses, each as the start of the variables with its address.
#[derive(Default)]
struct PublicAddresses<'p> {
    /// By the port that Compose publishes.
    published: &'p [(u16, String)],
    /// The app's own host.
    app: Option<&'p str>,
    /// The host by which visitors reach the member.
    member: Option<&'p str>,
    is_web: bool,
}

impl PublicAddresses<'_> {
    /// The template that replaces one local address in the variable `name`.
    fn replacement(&self, name: &str, scheme: &str, port: Option<u16>) -> Option<String> {
        let outer = port.unwrap_or(80);
        let published = self.published.iter().find(|(other, _)| *other == outer).map(|(_, it)| it.as_str());
        // The port of a server for development is seldom published, and the pages are on the app's own host now.
        let is_of_pages = has_word(name, ORIGINS) || (has_word(name, "FRONTEND") && !self.is_web);
        let address = published.or(self.app.filter(|_| is_of_pages || (port.is_none() && has_word(name, OWN))));
        let host = match scheme {
            "http" | "https" => return Some(format!("${{{}_URL}}", address?)),
            "ws" | "wss" => return Some(format!("wss://${{{}_HOST}}", address?)),
            // A browser refuses a cookie for another host than the one that sets it.
            _ if is_domain(name) && (port.is_none() || has_word(name, "COOKIE COOKIES SESSION")) => self.member,
            // Under another name it may be the address on which the process listens.
            _ if is_domain(name) || has_word(name, ORIGINS) || has_word(name, "URL") => address,
            _ => address.filter(|_| port.is_some() && has_word(name, FOR_VISITORS)),
        };
        Some(format!("${{{}_HOST}}", host?))
    }

    fn apply(&self, name: &str, value: &str) -> String {
        LOCAL_HOSTS.into_iter().fold(value.to_owned(), |text, host| {
            let mut parts = text.split(host);
            let start = parts.next().unwrap_or_default().to_owned();
            parts.fold(start, |done, after| {
                let replaced =
                    split_scheme(&done).zip(split_port(after)).and_then(|((before, scheme), (port, rest))| {
                        Some(format!("{before}{}{rest}", self.replacement(name, scheme, port)?))
                    });
                replaced.unwrap_or_else(|| format!("{done}{host}{after}"))
            })
        })
    }
}

/// Whether a variable holds the domain of the app's pages or cookies.
fn is_domain(name: &str) -> bool {
    has_word(name, "DOMAIN DOMAINS") && !has_word(name, "MAIL EMAIL MAILER MAILGUN SMTP LDAP DB DATABASE")
}

/// Whether a variable lists the hosts for which an app answers, as those of Django and ASP.NET do.
pub(super) fn is_host_list(name: &str) -> bool {
    name.replace('_', "").to_ascii_uppercase().ends_with("ALLOWEDHOSTS")
}

/// Adds the public hosts to such a list, which would refuse every visitor without them.
fn with_public_hosts(name: &str, value: &str, hosts: &[Host<'_, '_>]) -> Option<String> {
    let list = template::plain(value).filter(|list| !list.is_empty() && !list.contains(['*', '\'']))?;
    // Under another name, real hosts may be those that the app calls.
    let is_own = ["ALLOWED_HOSTS", "DJANGO_ALLOWED_HOSTS", "AllowedHosts"].contains(&name);
    let is_unreal = |host: &str| host.contains("localhost") || host == "127.0.0.1" || is_placeholder_host(host);
    let (start, quote, end) = list.strip_suffix("\"]").map_or((list.as_str(), "", ""), |start| (start, "\"", "\"]"));
    let separator = match list.contains(' ') && !list.contains(',') {
        _ if list.contains(';') || name.ends_with("AllowedHosts") => ";",
        true => " ",
        false => ",",
    };
    let added = hosts.iter().map(|host| format!("{quote}{separator}{quote}${{{}_HOST}}", host.address()));
    let is_readable = list.contains(['"', '[']) != quote.is_empty();
    (is_readable && (is_own || list.split([',', ';', ' ', '"']).any(is_unreal)))
        .then(|| format!("{}{}{end}", template::literal(start), String::from_iter(added)))
}

/// The starts of the variables that a bundler has written into a member's pages, so that their values do not count.
fn bundled(member: &Member<'_, '_>) -> &'static [&'static str] {
    let Some(stage) = member.service.build.as_ref().and_then(|build| build.stage.as_ref()) else { return &[] };
    let line = member.command.as_ref().map_or_else(|| stage.command.clone(), |command| command.words.join(" "));
    let is_next = line.contains("next start") || stage.copies.iter().any(|it| it.source.contains("next.config"));
    let is_late = development::is_server(&line) || line.contains("build") || !stage.entrypoint.is_empty();
    match member.only_serves_files() {
        true => &["VITE_", "REACT_APP_", "VUE_APP_", "NEXT_PUBLIC_"],
        false if is_next && !is_late => &["NEXT_PUBLIC_"],
        false => &[],
    }
}

/// Gives the public address to the config vars for which the example of an env file has a local one.
fn fill_examples(members: &mut [Member<'_, '_>], published: &[(u16, String)], variables: &mut Variables) {
    for (name, value) in variables.hidden().clone() {
        let new = PublicAddresses { published, ..PublicAddresses::default() }.apply(&name, &value);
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
    let app = hosts.iter().map(Host::address).find(|address| address == APP_ADDRESS);
    for member in members.iter_mut().filter(|one| one.service.is_built() || !(is_template || one.service.is_tool())) {
        let is_own = |outer: &u16| member.published.iter().any(|(own, target)| own == outer && own == target);
        let of_others = Vec::from_iter(published.iter().filter(|(outer, _)| !is_own(outer)).cloned());
        let (bundled, passed) = (bundled(member), member.service.keys.get("build").get("args").pairs());
        let own = hosts.iter().find(|host| host.reaches(member.service)).map(Host::address).or_else(|| app.clone());
        let is_web = member.process == WEB;
        for (name, (from, value)) in &mut member.env {
            if bundled.iter().any(|start| name.starts_with(start)) && has_local_url(value) {
                let is_passed = passed.iter().any(|(other, ..)| other == name);
                if !(hosts.is_empty() || is_passed || arguments::is_inherited(member.service, name)) {
                    let advice = format!(
                        "only the build reads {name}, so the pages keep the address that they are built with; add \
                         `ARG {name}` to the Dockerfile, and the public address to `build.env`"
                    );
                    plan.lose(from, &advice);
                }
                continue;
            }
            // A pulled image may have several programs, which reach each other at localhost.
            let is_outward = member.service.is_built()
                || [FOR_VISITORS, OWN, ORIGINS].iter().any(|words| has_word(name, words))
                || is_domain(name);
            let published = if is_outward { &published } else { &of_others };
            let public = PublicAddresses { published, app: app.as_deref(), member: own.as_deref(), is_web };
            let is_listener = ["ASPNETCORE", "BIND", "LISTEN", "HEALTH"].iter().any(|word| name.contains(word));
            let changed = match is_host_list(name) {
                true => with_public_hosts(name, value, hosts).filter(|_| !hosts.is_empty()),
                false => Some(public.apply(name, value)).filter(|new| new != value && !is_listener),
            };
            if let Some(changed) = changed {
                let why = if is_host_list(name) { "would refuse visitors" } else { "was for your own machine" };
                from.remark(&format!("{name} {why}, so it gets the public address"));
                *value = changed;
            } else if has_word(name, FOR_VISITORS) && has_local_url(value) && !hosts.is_empty() {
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
    if values::placeholder_host(name, &value, members).is_some() || (is_placeholder(&value) && value.contains("://")) {
        plan.lose(from, &format!("{name} has only a placeholder; write the public address into `build.env`"));
        return value;
    }
    if has_bracketed(&value) {
        plan.lose(from, &format!("{name} has only a placeholder; write its value into `build.env`"));
        return value;
    }
    let local = LOCAL_HOSTS.into_iter().find_map(|host| split_port(value.strip_prefix("http://")?.strip_prefix(host)?));
    let Some((port, path)) = local else {
        if has_word(name, FOR_VISITORS) && (has_local_url(&value) || value.starts_with("localhost:")) {
            plan.lose(from, &format!("{name} points at your own machine; write the public address into `build.env`"));
        }
        return value;
    };
    let owner = members.iter().find_map(|member| {
        let (_, target) = member.published.iter().find(|(outer, _)| *outer == port.unwrap_or(80))?;
        Some((&member.process, *target))
    });
    // Only a front end on the app's own host can use a path of that host.
    let is_of_web = members.iter().filter(|member| member.process == WEB).any(|web| {
        web.service.keys.get("build").get("args").pairs().iter().any(|(_, own, _)| own.origin() == from.origin())
            || web.env.get(name).is_some_and(|(own, _)| own.origin() == from.origin())
    });
    let is_for_browsers = FOR_BROWSERS.iter().any(|start| name.starts_with(start));
    let is_bare_api = ["", "/"].contains(&path) && is_of_web && is_for_browsers && has_word(name, "API BACKEND SERVER");
    if let Some((process, target)) = owner.filter(|(process, _)| is_bare_api && *process != WEB) {
        let prefix = format!("/_{process}");
        plan.append(from, &["processes", process, "paths"], json!({"path": prefix, "strip": true, "port": target}));
        from.remark(&format!(
            "{name} was for your own machine, so it is {prefix}, which leads to {process}; if the code needs a whole \
             URL, write the public one into `build.env`"
        ));
        return prefix + path;
    }
    let is_word = |first: &&str| !first.is_empty() && first.bytes().all(|byte| byte.is_ascii_alphanumeric());
    match owner.zip(path.split('/').nth(1).filter(is_word)).filter(|_| is_for_browsers) {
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
