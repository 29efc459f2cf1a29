//! The settings of an App that only the platform's edge can serve.

use std::time::Duration;

use bko_base::printable;

use super::{Problem, WEB, invalid};
use crate::api::{Access, AppSpec, Sleep};
use crate::config::{Config, RoutingMode};

const DEFAULT_AFTER: Duration = Duration::from_secs(30 * 60);
const SHORTEST_AFTER: Duration = Duration::from_secs(10);
const LONGEST_AFTER: Duration = Duration::from_secs(168 * 3600);

pub(super) fn check(spec: &AppSpec, config: &Config) -> Result<(), Problem> {
    let of_edge = [
        ("access", spec.access.unwrap_or_default() != Access::Public),
        ("maintenance", spec.maintenance),
        ("processes.*.sleep", spec.processes.values().any(|process| process.sleep.is_some())),
        ("tls", !spec.tls.is_empty()),
        ("edge.affinity", spec.edge.affinity),
        ("edge.redirect", spec.edge.redirect.is_some()),
        ("edge.compress", spec.edge.compress),
        ("edge.hsts", spec.edge.hsts),
        ("edge.cdn", spec.edge.cdn),
        ("edge.requestHeaders", spec.edge.request_headers == Some(true)),
    ];
    let refused = of_edge.into_iter().find(|(_, is_set)| *is_set && config.routing.mode != RoutingMode::Edge);
    if let Some((field, _)) = refused {
        // A deploy that only leaves this key out keeps it.
        let remedy = if field == "edge.hsts" { "set it to false" } else { "remove it" };
        let message = format!("{field} needs the platform's edge: {remedy}, or install with apps.routing.mode=edge");
        return Err(Problem::new("Unsupported", message));
    }
    access(spec.access.unwrap_or_default(), config)?;
    if spec.edge.hsts_subdomains && !spec.edge.hsts {
        return invalid("edge.hstsSubdomains does nothing without edge.hsts: set both, or neither".to_owned());
    }
    for (name, process) in &spec.processes {
        if name != WEB && (process.sleep.is_some() || process.protocol.is_some()) {
            let name = printable::line(name, 64);
            return invalid(format!(
                "processes.{name}: only web receives requests, so only web can set sleep and protocol"
            ));
        }
        if let Some(Err(fault)) = process.sleep.as_ref().map(sleep) {
            return invalid(format!("processes.{WEB}.sleep.{fault}"));
        }
    }
    Ok(())
}

/// Checks that people can sign in, if an app behind the edge asks for it.
///
/// # Errors
/// The console has no database.
pub fn access(access: Access, config: &Config) -> Result<(), Problem> {
    if access == Access::Public || config.edge.sign_in {
        return Ok(());
    }
    let message = "access: sign-in requires a database for the console: make the app public, or install with \
         console.database.enabled=true or console.database.secret";
    Err(Problem::new("Unsupported", message))
}

/// Checks when a process sleeps, and returns its time without requests.
///
/// # Errors
/// Begins with the field that is wrong.
pub fn sleep(sleep: &Sleep) -> Result<Duration, String> {
    if let Some(other) = sleep.resuming.as_deref().filter(|text| !matches!(*text, "wait" | "page")) {
        return Err(format!("resuming: expected wait or page, found \"{}\"", printable::line(other, 40)));
    }
    let Some(text) = &sleep.after else { return Ok(DEFAULT_AFTER) };
    let after = humantime::parse_duration(text).ok().filter(|after| (SHORTEST_AFTER..=LONGEST_AFTER).contains(after));
    after.ok_or_else(|| format!("after: expected 10s to 168h, such as 30m, found \"{}\"", printable::line(text, 40)))
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use crate::config::Config;

    fn verdict(mode: &str, spec: &Value) -> String {
        let config = json!({"routing": {"mode": mode, "domain": "apps.example"}});
        let config: Config = config.to_string().parse().unwrap();
        let checked = crate::validate::spec(&bko_base::json::from_value(spec).unwrap(), &config);
        checked.map_or_else(|problem| format!("{}: {problem}", problem.reason), |()| "ok".into())
    }

    #[test]
    fn what_needs_the_edge_is_refused_without_it() {
        for (spec, field) in [
            (json!({"access": "authenticated"}), "access"),
            (json!({"access": "identified"}), "access"),
            (json!({"maintenance": true}), "maintenance"),
            (json!({"processes": {"web": {"sleep": {}}}}), "processes.*.sleep"),
            (json!({"tls": [{"host": "a.example"}]}), "tls"),
            (json!({"edge": {"affinity": true}}), "edge.affinity"),
            (json!({"edge": {"redirect": "www"}}), "edge.redirect"),
            (json!({"edge": {"compress": true}}), "edge.compress"),
            (json!({"edge": {"hsts": true, "hstsSubdomains": true}}), "edge.hsts"),
            (json!({"edge": {"cdn": true}}), "edge.cdn"),
            (json!({"edge": {"requestHeaders": true}}), "edge.requestHeaders"),
        ] {
            assert_eq!(verdict("edge", &spec), "ok");
            for mode in ["ingress", "none"] {
                assert!(verdict(mode, &spec).starts_with(&format!("Unsupported: {field} needs the platform's edge")));
            }
        }
    }

    #[test]
    fn hsts_for_subdomains_needs_hsts() {
        assert!(verdict("edge", &json!({"edge": {"hstsSubdomains": true}})).contains("set both, or neither"));
    }

    #[test]
    fn a_bad_host_holds_back_a_deploy_only_without_the_edge() {
        let spec = json!({"domains": ["no name"]});
        assert_eq!(verdict("edge", &spec), "ok");
        assert!(verdict("ingress", &spec).starts_with("InvalidSpec: domains"));
    }

    #[test]
    fn sleep_has_limits_and_is_for_web() {
        let web = |sleep: Value| verdict("edge", &json!({"processes": {"web": {"sleep": sleep}}}));
        for after in ["10s", "1h30m", "168h"] {
            assert_eq!(web(json!({"after": after, "resuming": "page"})), "ok");
        }
        for after in ["9s", "169h", "30", "30M", "-1m", ""] {
            assert!(web(json!({"after": after})).contains("web.sleep.after: expected 10s to 168h"), "{after}");
        }
        assert!(web(json!({"resuming": "Page"})).contains("web.sleep.resuming: expected wait or page"));
        for worker in [json!({"sleep": {}}), json!({"protocol": "h2c"})] {
            assert!(verdict("edge", &json!({"processes": {"worker": worker}})).contains("only web"));
        }
    }
}
