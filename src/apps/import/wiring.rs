//! The variables of an app's services, and the add-ons that some of them point at → `env`, `config` and `bindings`. Pure.

use std::collections::{BTreeMap, BTreeSet};

use bko_apps_core::api::Binding;
use bko_apps_core::bindings::{self, AddonKind};

use super::{Node, Plan};

/// Where a variable's value comes from.
#[derive(Clone, Debug, PartialEq)]
pub(super) enum Source {
    Text(String),
    /// With its description.
    Required(Option<String>),
    Generated,
    /// An index into the add-ons, and a text in which `${_HOST}` stands for that add-on's `PREFIX_HOST`.
    Addon(usize, String),
}

impl Source {
    /// One variable of an add-on, such as `HOST`.
    pub(super) fn field(addon: usize, field: &str) -> Self {
        Self::Addon(addon, format!("${{_{field}}}"))
    }
}

pub(super) struct Variable<'a> {
    pub(super) from: Node<'a>,
    pub(super) name: String,
    pub(super) source: Source,
}

pub(super) struct Addon<'a> {
    pub(super) from: Node<'a>,
    pub(super) kind: AddonKind,
    pub(super) name: String,
}

/// The variables of all services, of which the first has the say. Each name is there once.
pub(super) fn shared<'a>(services: Vec<(Node<'a>, Vec<Variable<'a>>)>) -> Vec<Variable<'a>> {
    let names = |own: &[Variable<'_>]| own.iter().map(|one| one.name.clone()).collect::<BTreeSet<_>>();
    let every: BTreeSet<String> = services.iter().flat_map(|(_, own)| names(own)).collect();
    let (mut all, mut sources) = (Vec::new(), BTreeMap::new());
    for (service, own) in services {
        let gained = Vec::from_iter(every.difference(&names(&own)).cloned());
        if !gained.is_empty() {
            service.remark(&format!("all processes share their variables, so it also gets {}", gained.join(", ")));
        }
        for one in own {
            match sources.get(&one.name) {
                Some(first) if *first == one.source => one.from.take(),
                Some(_) => one.from.leave(&format!(
                    "another process has a different {0}, and all processes share their variables; put {0}=… \
                         before its command",
                    one.name
                )),
                None => {
                    sources.insert(one.name.clone(), one.source.clone());
                    all.push(one);
                }
            }
        }
    }
    all
}

/// Binds the add-ons, writes the variables, and returns each add-on's name here.
pub(super) fn write(plan: &mut Plan, addons: &[Addon<'_>], variables: &[Variable<'_>]) -> Vec<String> {
    let (mut prefixes, mut names) = (Vec::new(), Vec::new());
    for (at, addon) in addons.iter().enumerate() {
        let prefix = prefix(at, addon, variables, &prefixes);
        let chosen = Some(prefix.as_str()).filter(|prefix| *prefix != addon.kind.prefix());
        names.push(plan.addon(&addon.from, addon.kind, &addon.name, chosen));
        addon.from.remark(&summary(at, addon, &prefix, variables));
        prefixes.push(prefix);
    }
    for Variable { from, name, source } in variables {
        match source {
            Source::Text(value) => plan.variable(from, name, value),
            Source::Required(description) => plan.required(from, name, description.as_deref()),
            Source::Generated => plan.generated(from, name),
            Source::Addon(at, _) if is_given(name, source, *at, &prefixes[*at]) => from.take(),
            Source::Addon(at, text) => {
                plan.set(from, &["config", name, "from"], text.replace("${_", &format!("${{{}_", prefixes[*at])));
            }
        }
    }
    names
}

/// Whether a binding with this prefix gives the variable as it is wanted.
fn is_given(name: &str, source: &Source, addon: usize, prefix: &str) -> bool {
    let field = name.strip_prefix(prefix).and_then(|rest| rest.strip_prefix('_'));
    field.is_some_and(|field| *source == Source::field(addon, field))
}

/// The prefix that gives most of the names that the app reads. A binding wins over any other variable, so it must
/// give none that is wanted otherwise.
fn prefix(at: usize, addon: &Addon<'_>, variables: &[Variable<'_>], taken: &[String]) -> String {
    let stems = variables.iter().filter_map(|one| {
        let Source::Addon(_, text) = &one.source else { return None };
        let end = text.strip_prefix("${")?.strip_suffix('}')?;
        one.name.strip_suffix(end).filter(|_| ["_URL", "_HOST", "_ACCESS_KEY_ID"].contains(&end))
    });
    let own = addon.name.to_ascii_uppercase().replace(|letter: char| !letter.is_ascii_alphanumeric(), "_");
    let last_resort = format!("{}_{}", addon.kind.prefix(), at + 1);
    let candidates = [addon.kind.prefix()].into_iter().chain(stems).chain([own.as_str()]);
    let scored = candidates.filter_map(|prefix| {
        let binding =
            Binding { kind: addon.kind.name().into(), name: "a".into(), prefix: Some(prefix.into()), version: None };
        let given = binding.variables();
        let met = Vec::from_iter(variables.iter().filter(|one| given.contains(&one.name)));
        let is_free = !taken.iter().any(|other| other == prefix) && prefix == prefix.to_ascii_uppercase();
        let fits = met.iter().all(|one| is_given(&one.name, &one.source, at, prefix));
        (is_free && fits && bindings::check(&[binding]).is_ok()).then_some((prefix, met.len()))
    });
    scored.min_by_key(|(_, met)| std::cmp::Reverse(*met)).map_or(last_resort, |(prefix, _)| prefix.to_owned())
}

/// What the add-on gives, and what the app must still learn to read.
fn summary(at: usize, addon: &Addon<'_>, prefix: &str, variables: &[Variable<'_>]) -> String {
    let linked = variables.iter().filter_map(|one| match &one.source {
        Source::Addon(other, text) if *other == at => Some((one.name.as_str(), text.as_str())),
        _ => None,
    });
    let (names, texts): (Vec<_>, Vec<_>) = linked.unzip();
    let has = |field: &str| texts.iter().any(|text| text.contains(&format!("${{_{field}}}")));
    let needed: &[&str] = match addon.kind {
        AddonKind::ObjectBucket => &["ENDPOINT_URL", "BUCKET", "ACCESS_KEY_ID", "SECRET_ACCESS_KEY"],
        _ if has("URL") => &[],
        _ if names.is_empty() => &["URL"],
        AddonKind::Postgres | AddonKind::MariaDb => &["HOST", "USER", "PASSWORD", "NAME"],
        AddonKind::Redis => &["HOST", "PASSWORD"],
    };
    let missing = Vec::from_iter(needed.iter().filter(|field| !has(field)).map(|field| format!("{prefix}_{field}")));
    let mut text = String::from("becomes an add-on, which starts empty");
    if !missing.is_empty() {
        text += &format!("; change the app to read {}", missing.join(", "));
    }
    if !names.is_empty() {
        text += &format!("; it provides {}", names.join(", "));
    }
    text
}
