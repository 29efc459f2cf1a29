//! The default variables of every app, and those of `compatibility` and of `from`. A release holds them resolved, so
//! its pods never change.

use std::collections::BTreeMap;

use bko_base::json;
use bko_base::network::{self, ranges};

use super::context::{Pass, hash};
use super::environment::Environment;
use super::own_address;
use crate::api::{Compatibility, DefaultEnv, Process, ReleaseSpec};
use crate::config::RoutingMode;
use crate::project;
use crate::validate::WEB;
use crate::validate::config_vars::{Part, parts};

/// What one worker of a server is taken to need, in MiB, as by Heroku's buildpack for Node.js. That for Python takes
/// half as much, but here an instance that outgrows its memory is killed, and does not swap.
const WEB_MEMORY: i128 = 512;
/// Without it, gunicorn and uvicorn ignore `X-Forwarded-Proto`, so an app writes `http://` links or redirects for ever.
const FORWARDED_ALLOW_IPS: &str = "FORWARDED_ALLOW_IPS";

type Values = BTreeMap<String, String>;

/// What the App asks for, without the values.
pub(super) fn asked(pass: &Pass<'_>) -> DefaultEnv {
    let spec = &pass.app.spec;
    let from = spec.config.iter().filter_map(|(name, need)| Some((name.clone(), need.from.clone()?))).collect();
    DefaultEnv { compatibility: spec.compatibility, from, ..DefaultEnv::default() }
}

/// Whether they ask for different things.
pub(super) fn differ(one: &DefaultEnv, other: &DefaultEnv) -> bool {
    (one.compatibility, &one.from) != (other.compatibility, &other.from)
}

/// The end of `basis.env`. It is empty for an App that asks for none, as it is in stored releases.
pub(super) fn basis(pass: &Pass<'_>) -> String {
    let asked = asked(pass);
    if asked == DefaultEnv::default() { String::new() } else { format!("/{}", hash(&json::to_value(&asked))) }
}

/// What a new release asks for, with the values. A container's own variables win over those of a Secret, so the names
/// that the release's environment has are left out.
pub(super) fn resolve_in(pass: &Pass<'_>, spec: &ReleaseSpec, own: &Environment) -> DefaultEnv {
    let DefaultEnv { compatibility, from, .. } = spec.default_env.clone();
    let (mut shared, mut processes) = (Values::new(), BTreeMap::new());
    if compatibility == Some(Compatibility::Heroku) {
        let given = own.get("WEB_MEMORY").and_then(|value| str::from_utf8(value).ok()?.parse::<i128>().ok());
        let web_memory = given.filter(|size| *size > 0).unwrap_or(WEB_MEMORY);
        let run = spec.processes.get(WEB).or(spec.processes.values().next()).map(|like| ("run", like));
        let all = spec.processes.iter().map(|(name, process)| (name.as_str(), process)).chain(run);
        processes.extend(all.map(|(name, process)| (name.to_owned(), of_dyno(name, process, web_memory))));
        shared = of_app(pass, spec);
    }
    if trusts_proxies(pass, spec) {
        shared.insert(FORWARDED_ALLOW_IPS.into(), proxies(pass));
    }
    let is_unset = |name: &str| own.get(name).is_none() && !from.contains_key(name);
    for values in processes.values_mut() {
        if is_unset("WEB_CONCURRENCY") {
            // This marks the number as a default, so Heroku's start scripts for PHP calculate their own.
            values.insert("WEB_CONCURRENCY_SET_BY".into(), "bko-install".into());
        }
        values.retain(|name, _| is_unset(name));
    }
    let mut address = own_address::variables(pass);
    address.extend(own_address::of_sites(pass, &spec.processes));
    address.retain(|name, _| is_unset(name));
    shared.extend(from.iter().map(|(name, text)| (name.clone(), for_kubernetes(text, &address))));
    shared.extend(address);
    shared.retain(|name, _| own.get(name).is_none());
    DefaultEnv { compatibility, from, shared, processes }
}

/// Whether the release gets the default of `FORWARDED_ALLOW_IPS`. An image that has run only without it goes on so,
/// because a description that an earlier version stored does not say whether the image sets the variable itself.
fn trusts_proxies(pass: &Pass<'_>, spec: &ReleaseSpec) -> bool {
    let earlier = || pass.releases.iter().filter(|release| release.spec.has_images_of(spec));
    let has_had_it = earlier().any(|release| release.spec.default_env.shared.contains_key(FORWARDED_ALLOW_IPS));
    let sets_its_own = spec.app_image().config.as_ref().is_some_and(|config| config.sets_forwarded_allow_ips);
    !sets_its_own && (has_had_it || earlier().next().is_none())
}

/// The value of `FORWARDED_ALLOW_IPS`. With `*`, uvicorn takes the first address of `X-Forwarded-For`, which a visitor
/// can choose if the edge passes on a proxy's header. Otherwise `*` is safe, and older servers accept no network.
fn proxies(pass: &Pass<'_>) -> String {
    let trusted = &pass.config.edge.trusted_proxies;
    if trusted.is_empty() || pass.config.routing.mode != RoutingMode::Edge {
        return "*".into();
    }
    // The edge's pods have private addresses, or those that the installation lists as closed. gunicorn refuses host
    // bits.
    let listed = trusted.iter().chain(&pass.config.closed_networks);
    let listed = listed.map(|text| network::cidr(text).map_or_else(|| text.clone(), |net| net.trunc().to_string()));
    Vec::from_iter(ranges::PRIVATE.iter().map(ToString::to_string).chain(listed)).join(",")
}

/// Heroku's dyno metadata, and what its buildpacks give every process.
fn of_app(pass: &Pass<'_>, spec: &ReleaseSpec) -> Values {
    let has_host = pass.config.routing.mode != RoutingMode::None;
    let all = [
        ("HEROKU_APP_ID", pass.app.metadata.uid.clone()),
        ("HEROKU_APP_NAME", Some(pass.name.to_owned())),
        ("HEROKU_APP_DEFAULT_DOMAIN_NAME", has_host.then(|| project::host(pass.name, pass.config))),
        ("HEROKU_RELEASE_VERSION", Some(format!("v{}", spec.number))),
        ("HEROKU_RELEASE_CREATED_AT", Some(pass.now.to_string())),
        ("HEROKU_BUILD_COMMIT", spec.revision.clone()),
        ("HEROKU_SLUG_COMMIT", spec.revision.clone()),
        ("WEB_MEMORY", Some(WEB_MEMORY.to_string())),
        (FORWARDED_ALLOW_IPS, Some(proxies(pass))),
    ];
    all.into_iter().filter_map(|(name, value)| Some((name.to_owned(), value?))).collect()
}

fn of_dyno(name: &str, process: &Process, web_memory: i128) -> Values {
    let limit = |resource| process.resources.as_ref().and_then(|all| all.amount(resource)).unwrap_or(0);
    let (memory, cores) = ((limit("limits.memory") / 1000) >> 20, (limit("limits.cpu") + 999) / 1000);
    let workers = (memory / web_memory).clamp(1, 2 * cores + 1);
    let sized = [("MEMORY_AVAILABLE", memory), ("DYNO_RAM", memory), ("WEB_CONCURRENCY", workers)];
    let sized = sized.into_iter().map(|(name, number)| (name.to_owned(), number.to_string()));
    // The pods of a Deployment have no numbers, and programs expect one after the dot.
    sized.chain([("DYNO".to_owned(), format!("{name}.1"))]).collect()
}

/// Kubernetes replaces only the names of variables that come earlier in a container, so `known` values are written out.
fn for_kubernetes(from: &str, known: &Values) -> String {
    let written = |part| match part {
        Part::Text(text) => text.replace('$', "$$"),
        Part::Variable(name) => known.get(name).cloned().unwrap_or_else(|| format!("$({name})")),
    };
    parts(from).unwrap_or_default().into_iter().map(written).collect()
}
