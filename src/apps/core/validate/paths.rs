//! The paths that lead to a process: `processes.*.paths`.

use std::collections::BTreeMap;

use bko_base::printable;

use super::{Problem, RELEASE, WEB, invalid};
use crate::api::AppSpec;
use crate::config::{Config, RoutingMode};
use crate::paths::{self, Declared};
use crate::sites;

/// An HTTPRoute has at most 16 rules, and one of them is for the rest of the host.
const MOST_OF_HTTP_ROUTE: usize = 15;

pub(super) fn check(spec: &AppSpec, config: &Config) -> Result<(), Problem> {
    let (sites, mode, mut owners) = (sites::declared(&spec.processes), config.routing.mode, BTreeMap::new());
    for declared in paths::declared(&spec.processes) {
        let (name, path) = (printable::line(declared.process_name, 64), declared.route.path.as_str());
        let place = format!("processes.{name}.paths: \"{}\"", printable::line(path, 120));
        check_path(&declared).or_else(|fault| invalid(format!("{place}: {fault}")))?;
        let site = declared.route.site.as_deref();
        if let Some(unknown) = site.filter(|site| !sites.contains_key(site)) {
            let unknown = printable::line(unknown, 64);
            return invalid(format!("{place}: no process has the site {unknown}: add it to sites, or remove site"));
        }
        if let Some(other) = owners.insert((site, path), name) {
            return invalid(format!("{place}: this path of the same host already leads to {other}: remove one"));
        }
        if owners.len() > paths::MOST {
            return invalid(format!("{place}: an app can have at most {} paths", paths::MOST));
        }
        if mode == RoutingMode::GatewayApi && owners.keys().filter(|key| key.0 == site).count() > MOST_OF_HTTP_ROUTE {
            return invalid(format!("{place}: with the Gateway API, a host has at most {MOST_OF_HTTP_ROUTE} paths"));
        }
        if declared.route.strip && matches!(mode, RoutingMode::Ingress | RoutingMode::GatewayApi) {
            let fix = "remove strip and let the process serve the prefix, or install with apps.routing.mode=edge";
            return Err(Problem::new("Unsupported", format!("{place}: strip needs the platform's edge: {fix}")));
        }
    }
    Ok(())
}

fn check_path(declared: &Declared<'_>) -> Result<(), String> {
    let Declared { process_name, process, route } = *declared;
    if process_name == RELEASE || process.schedule.is_some() || process.once {
        return Err("only a process that runs all the time can have paths".into());
    }
    paths::check(&route.path)?;
    match declared.port() {
        None if process_name != WEB => Err("the process has no port: set port there, or in this entry".into()),
        Some(port) if !(1..=65535).contains(&port) => Err("expected a port from 1 to 65535".into()),
        _ => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn verdict(mode: &str, processes: &Value) -> String {
        let routing = json!({"mode": mode, "domain": "apps.example", "gateway": "front/gate"});
        let config: Config = json!({"routing": routing}).to_string().parse().unwrap();
        let spec = bko_base::json::from_value(&json!({"processes": processes})).unwrap();
        check(&spec, &config).map_or_else(|problem| problem.message, |()| "ok".into())
    }

    fn many(count: usize) -> Value {
        json!({"web": {"paths": Vec::from_iter((0..count).map(|number| json!({"path": format!("/p{number}")})))}})
    }

    #[test]
    fn each_fault_of_a_path_is_named() {
        let (api, of_site) = (json!({"path": "/api"}), json!({"path": "/api", "site": "admin"}));
        for (processes, want) in [
            (json!({"api": {"port": 80, "paths": [api, of_site]}, "web": {"sites": {"admin": {}}}}), "ok"),
            (json!({"api": {"port": 80, "paths": [api]}, "web": {"paths": [api]}}), "already leads to api"),
            (json!({"api": {"paths": [api]}}), "processes.api.paths: \"/api\": the process has no port"),
            (json!({"api": {"paths": [{"path": "/api", "port": 0}]}}), "expected a port from 1"),
            (json!({"job": {"port": 80, "schedule": "@daily", "paths": [api]}}), "runs all the time"),
            (json!({"release": {"port": 80, "paths": [api]}}), "runs all the time"),
            (json!({"web": {"paths": [of_site]}}), "no process has the site admin"),
            (json!({"web": {"paths": [{"path": "/api/"}]}}), "no / at its end"),
            (many(paths::MOST), "ok"),
            (many(paths::MOST + 1), "at most 32 paths"),
        ] {
            let found = verdict("edge", &processes);
            assert!(found == want || (want != "ok" && found.contains(want)), "{found}");
        }
    }

    #[test]
    fn other_routers_strip_nothing_and_have_their_own_limit() {
        let processes = json!({"web": {"paths": [{"path": "/v1", "strip": true}]}});
        assert_eq!(verdict("edge", &processes), "ok");
        for mode in ["ingress", "gateway-api"] {
            assert!(verdict(mode, &processes).contains("strip needs the platform's edge"));
        }
        assert_eq!([verdict("ingress", &many(16)), verdict("gateway-api", &many(15))], ["ok", "ok"]);
        assert!(verdict("gateway-api", &many(16)).contains("at most 15 paths"));
    }
}
