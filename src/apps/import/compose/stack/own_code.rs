//! The variables of the user's own code: its secrets become config vars, and `app config set` can change the others.
//! Pure.

use std::collections::{BTreeMap, BTreeSet};

use bko_apps_core::validate::{self, RELEASE, WEB};
use serde_json::json;

use super::super::hosts;
use super::super::service::Service;
use super::member::Member;
use super::passwords::is_signing_key;
use super::variables::Variables;
use super::{File, databases, names, template};
use crate::import::secret::is_secret;
use crate::import::{Plan, amounts};

fn is_own(member: &Member<'_, '_>) -> bool {
    member.service.is_built() && !databases::is_database(member.service)
}

/// Replaces the secrets that the Compose file writes out. A login for another service stays, since that must match.
pub(super) fn protect(members: &mut [Member<'_, '_>], variables: &mut Variables) {
    let servers = Vec::from_iter(members.iter().filter(|member| !is_own(member)));
    let texts = servers.iter().flat_map(|server| server.env.values().map(|(_, value)| value).chain(server.texts()));
    let known = Vec::from_iter(texts.map(|text| template::with_defaults(text))).join("\n");
    let hosts = Vec::from_iter(servers.iter().flat_map(|server| server.service.hosts.clone()));
    let names_server =
        |value: &str| hosts.iter().any(|host| !names::mentions(&template::with_defaults(value), host).is_empty());
    let subject = |name: &str| name.split('_').next().unwrap_or_default().to_owned();
    let (mut by_value, mut taken) = (BTreeMap::<String, String>::new(), BTreeSet::new());
    for member in members.iter_mut().filter(|member| is_own(member)) {
        let logins = member.env.iter().filter(|(_, (_, value))| names_server(value)).map(|(name, _)| subject(name));
        let logins = BTreeSet::from_iter(logins);
        for (name, (from, value)) in &mut member.env {
            let Some(text) = template::plain(value).filter(|text| !text.is_empty() && is_secret(name, text)) else {
                continue;
            };
            let is_login = known.contains(&template::literal(&text)) || logins.contains(&subject(name));
            if is_login || validate::variable(name).is_err() {
                continue;
            }
            // Equal signing keys stay equal, and each other secret has a config var of its own name.
            let identity = if is_signing_key(name) { text } else { format!("{name}={text}") };
            let own = format!("{}_{name}", member.process.to_ascii_uppercase().replace('-', "_"));
            let stored =
                by_value.entry(identity).or_insert_with(|| if taken.insert(name.clone()) { name.clone() } else { own });
            *value = if is_signing_key(name) {
                from.remark(&format!(
                    "{name} gets a new random value; if your data needs the old one, set the config var {stored}"
                ));
                variables.declare(stored, json!({"generate": true}))
            } else {
                from.remark(&format!(
                    "the value of {name} looks secret, so it is not copied; set the config var {stored}"
                ));
                variables.declare(stored, json!({"required": true}))
            };
        }
    }
}

/// Names the variables that point at a service which the user has not chosen, or which only serves development.
pub(super) fn name_missing(members: &[Member<'_, '_>], file: &File<'_, '_>) {
    let is_other_app = |one: &Service<'_>| {
        file.folder.service.is_some()
            && one.addon.is_none()
            && members.iter().all(|member| member.service.name != one.name)
    };
    for service in file.all.iter().filter(|one| one.left_out.is_some() || is_other_app(one)) {
        for member in members.iter().filter(|member| member.service.environment.addresses(&service.hosts)) {
            for (name, (from, value)) in &member.env {
                if service.answers_to(&hosts::in_variable(name, &template::with_defaults(value))) {
                    from.remark(&format!("{name} points at {}, which does not run here; change it", service.name));
                }
            }
        }
    }
}

/// What decides where a variable is written.
struct Uses<'m> {
    /// The texts that read each variable of the app.
    references: BTreeMap<String, BTreeSet<&'m str>>,
    /// The values that own code has for each name, and how many processes of the app's image have it.
    values: BTreeMap<&'m str, (BTreeSet<&'m str>, usize)>,
}

impl<'m> Uses<'m> {
    fn of(members: &'m [Member<'_, '_>]) -> Self {
        let mut uses = Self { references: BTreeMap::new(), values: BTreeMap::new() };
        for member in members {
            for text in member.env.values().map(|(_, value)| value).chain(member.texts()) {
                for name in template::names(text) {
                    uses.references.entry(name).or_default().insert(text.as_str());
                }
            }
            for (name, (_, value)) in member.env.iter().filter(|_| is_own(member)) {
                let (values, count) = uses.values.entry(name.as_str()).or_default();
                values.insert(value.as_str());
                *count += usize::from(member.has_app_image);
            }
        }
        uses
    }

    /// What a variable is while no config var has its name. None if a config var of that name would change more.
    fn default<'v>(&self, name: &str, value: &'v str) -> Option<&'v str> {
        self.values.get(name).filter(|(values, _)| values.len() == 1 && validate::variable(name).is_ok())?;
        let Some(texts) = self.references.get(name) else { return Some(value) };
        let default = value.strip_prefix(&format!("${{{name}:-"))?.strip_suffix('}')?;
        (texts.len() == 1 && can_be_default(default)).then_some(default)
    }
}

/// A default ends at a brace, and a variable without a value must hold the release back.
fn can_be_default(text: &str) -> bool {
    let is_always_set = |name: &String| name.starts_with("SHPYRD_");
    !template::replace(text, |_| String::new()).contains(['{', '}']) && template::names(text).iter().all(is_always_set)
}

/// Writes the variables of all members. Those that every process of the app's image has are the app's, so `app run` gets
/// them too. `given` are the variables of the add-ons.
pub(super) fn write(members: &[Member<'_, '_>], given: &BTreeSet<String>, plan: &mut Plan) {
    let uses = Uses::of(members);
    let sharing = members.iter().filter(|member| member.has_app_image).count();
    for member in members {
        for (name, (from, value)) in &member.env {
            from.claim();
            let own = ["processes", member.process.as_str(), "env", name.as_str()];
            let is_everywhere = |(values, count): &(BTreeSet<&str>, usize)| values.len() == 1 && *count == sharing;
            let is_shared = member.has_app_image && uses.values.get(name.as_str()).is_some_and(is_everywhere);
            match uses.default(name, value).filter(|_| is_own(member) && !given.contains(name)) {
                _ if member.has_app_image && name == "PORT" => {
                    from.needless("a process gets its `port` as PORT");
                    let port = template::plain(value).as_deref().and_then(amounts::port);
                    if let Some(port) = port.filter(|_| ![WEB, RELEASE].contains(&member.process.as_str())) {
                        plan.put(from, &["processes", &member.process, "port"], port);
                    }
                }
                _ if is_shared && *value == template::variable(name) => {}
                Some(text) if is_shared && template::names(text).is_empty() => {
                    plan.put(from, &["env", name], text.replace("$$", "$"));
                }
                Some(text) if is_shared && !text.contains(":-") && !text.contains("-}") && !text.contains("$$") => {
                    plan.put(from, &["config", name, "from"], text);
                }
                Some(text) if can_be_default(text) => plan.put(from, &own, format!("${{{name}:-{text}}}")),
                _ => plan.put(from, &own, value.as_str()),
            }
        }
    }
}
