//! The ways into a process from outside the cluster: `processes.*.sites` and `processes.*.publicPorts`.

use std::collections::{BTreeMap, BTreeSet};

use bko_base::printable;

use super::{Problem, RELEASE, WEB, edge, host, invalid};
use crate::api::{Access, AppSpec, Process, Site};
use crate::config::{Config, RoutingMode};
use crate::public_ports::Port;
use crate::sites;

/// The sites of all processes of an app.
pub const MAX_SITES: usize = 20;
const MAX_SITE_DOMAINS: usize = 20;
/// The public ports of all processes of an app.
pub const MAX_PORTS: usize = 100;

pub(super) fn check(spec: &AppSpec, config: &Config) -> Result<(), Problem> {
    spec.processes.iter().try_for_each(|(name, process)| check_process(name, process))?;
    check_sites(spec, config)?;
    check_ports(spec)
}

fn check_process(name: &str, process: &Process) -> Result<(), Problem> {
    if process.sites.is_empty() && process.public_ports.is_empty() {
        return Ok(());
    }
    let place = format!("processes.{}", printable::line(name, 64));
    if name == RELEASE || process.schedule.is_some() || process.once {
        return invalid(format!("{place}: only a process that runs all the time can have sites and publicPorts"));
    }
    if process.sleep.is_some() {
        return invalid(format!("{place}: sites and publicPorts do not wake a process: remove them, or remove sleep"));
    }
    Ok(())
}

fn check_sites(spec: &AppSpec, config: &Config) -> Result<(), Problem> {
    let mut places = BTreeMap::new();
    let mut domains = BTreeSet::from_iter(&spec.domains);
    for (process_name, process) in &spec.processes {
        for (name, site) in &process.sites {
            let place = format!("processes.{}.sites.{}", printable::line(process_name, 64), printable::line(name, 64));
            if !sites::is_name(name) {
                let longest = sites::LONGEST_NAME;
                return invalid(format!(
                    "{place}: expected a name of up to {longest} characters of a-z, 0-9 and single hyphens between them"
                ));
            }
            if let Some(other) = places.insert(sites::host("", name, config), place.clone()) {
                return invalid(format!("{place} would have the same host as {other}: rename one of them"));
            }
            if places.len() > MAX_SITES {
                return invalid(format!("{place}: an app can have at most {MAX_SITES} sites"));
            }
            if site.port.or(process.port).is_none() && process_name != WEB {
                return invalid(format!(
                    "{place}.port: expected the port that requests go to, as the process has none"
                ));
            }
            check_site(site, config).map_err(|why| Problem::new(why.reason, format!("{place}.{}", why.message)))?;
            if let Some(twice) = site.domains.iter().find(|domain| !domains.insert(*domain)) {
                let twice = printable::line(twice, 253);
                return invalid(format!("{place}.domains: {twice} is listed twice in this app: remove one"));
            }
        }
    }
    Ok(())
}

/// The message begins with the field that is wrong.
fn check_site(site: &Site, config: &Config) -> Result<(), Problem> {
    let (mode, access) = (config.routing.mode, site.access.unwrap_or_default());
    if !site.port.is_none_or(is_port) {
        return invalid("port: expected 1 to 65535");
    }
    if access != Access::Public && mode != RoutingMode::Edge {
        let message = "access needs the platform's edge: remove the site, or install with apps.routing.mode=edge";
        return Err(Problem::new("Unsupported", message));
    }
    edge::access(access, config)?;
    if site.domains.len() > MAX_SITE_DOMAINS {
        return invalid(format!("domains: a site can have at most {MAX_SITE_DOMAINS}"));
    }
    if !site.domains.is_empty() && mode == RoutingMode::None {
        return invalid("domains: routing is disabled in this installation; set apps.routing.mode, or remove them");
    }
    // The edge has a condition of its own for hosts, so that a bad one holds back no deploy.
    site.domains.iter().filter(|_| mode != RoutingMode::Edge).try_for_each(|one| host(one, config))
}

fn check_ports(spec: &AppSpec) -> Result<(), Problem> {
    let mut seen = BTreeSet::new();
    for (name, process) in &spec.processes {
        let place = format!("processes.{}.publicPorts", printable::line(name, 64));
        for declared in &process.public_ports {
            let Some(port) = Port::of(declared).filter(|_| declared.target.is_none_or(is_port)) else {
                return invalid(format!("{place}: expected port and target from 1 to 65535"));
            };
            if !seen.insert(port) {
                return invalid(format!("{place}: port {port} is listed twice in this app: remove one"));
            }
            if seen.len() > MAX_PORTS {
                return invalid(format!("{place}: an app can have at most {MAX_PORTS} public ports"));
            }
        }
    }
    Ok(())
}

fn is_port(number: i32) -> bool {
    (1..=65535).contains(&number)
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn verdict(mode: &str, processes: &Value) -> String {
        let config: Config = json!({"routing": {"mode": mode, "domain": "apps.example"}}).to_string().parse().unwrap();
        let spec = bko_base::json::from_value(&json!({"domains": ["a.test"], "processes": processes})).unwrap();
        check(&spec, &config).map_or_else(|problem| problem.message, |()| "ok".into())
    }

    #[test]
    fn each_fault_names_its_place() {
        for (processes, want) in [
            (
                json!({"web": {"sites": {"a": {}}, "publicPorts": [{"port": 53}, {"port": 53, "transport": "udp"}]}}),
                "ok",
            ),
            (json!({"web": {"sites": {"a--b": {}}}}), "processes.web.sites.a--b: expected a name"),
            (json!({"web": {"sites": {"ui": {}, "ui-site": {}}}}), "processes.web.sites.ui-site would have the same"),
            (json!({"a": {"sites": {"x": {"port": 1}}}, "web": {"sites": {"x": {}}}}), "processes.web.sites.x would"),
            (json!({"db": {"sites": {"a": {}}}}), "processes.db.sites.a.port: expected the port"),
            (json!({"web": {"sites": {"a": {"port": 0}}}}), "processes.web.sites.a.port: expected 1 to"),
            (json!({"web": {"sites": {"a": {"domains": ["a.test"]}}}}), "processes.web.sites.a.domains: a.test is"),
            (json!({"web": {"sites": {"a": {}}, "sleep": {}}}), "processes.web: sites and publicPorts do not wake"),
            (json!({"job": {"once": true, "publicPorts": [{"port": 25}]}}), "processes.job: only a process that"),
            (json!({"web": {"publicPorts": [{"port": 70000}]}}), "processes.web.publicPorts: expected port"),
            (json!({"web": {"publicPorts": [{"port": 25}, {"port": 25}]}}), "processes.web.publicPorts: port 25 is"),
        ] {
            let found = verdict("edge", &processes);
            assert!(found.starts_with(want), "{found}");
        }
    }

    #[test]
    fn a_closed_site_needs_the_edge() {
        let processes = json!({"web": {"sites": {"a": {"access": "authenticated"}}}});
        assert_eq!(verdict("edge", &processes), "ok");
        assert!(verdict("ingress", &processes).starts_with("processes.web.sites.a.access needs the platform's edge"));
    }
}
