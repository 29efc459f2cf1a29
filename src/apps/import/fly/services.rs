//! Fly's services and checks → the port and the health check of `web`. Pure.

use std::time::Duration;

use bko_apps_core::validate::WEB;

use super::super::{Node, Plan, amounts};
use super::{Group, chosen, exposure};

const DEFAULT_PORT: u16 = 8080;
const ONLY_HTTP: &str = "the edge proxy serves HTTP on ports 80 and 443, and only to one port of web";

fn all<'a>(top: &Node<'a>) -> Vec<Node<'a>> {
    [top.get("http_service").items(), top.get("services").items()].concat()
}

fn is_http(service: &Node<'_>) -> bool {
    let ports = service.get("ports").items();
    service.key() == "http_service" || ports.iter().any(is_served)
}

/// Whether the edge does the same as this public port.
fn is_served(port: &Node<'_>) -> bool {
    let is_usual = matches!(port.get("port").number(), Some(80 | 443));
    is_usual && port.get("handlers").words().is_some_and(|handlers| handlers.iter().any(|one| one == "http"))
}

/// The service that becomes the port of `web`.
pub(super) fn main<'a>(top: &Node<'a>) -> Option<Node<'a>> {
    let over_tcp = all(top).into_iter().filter(|service| service.get("protocol").peek() != "udp");
    over_tcp.min_by_key(|service| {
        let speaks_http = service.get("ports").items().iter().any(|port| exposure::has_handler(port, "http"));
        (!is_http(service), !speaks_http && service.key() != "http_service")
    })
}

fn port_of(service: &Node<'_>) -> Option<u16> {
    let port = service.get("internal_port");
    let found = port.text().and_then(|text| amounts::port(&text));
    if found.is_none() {
        port.leave("expected a port from 1 to 65535");
    }
    found
}

/// Returns the port of `web`.
pub(super) fn read(top: &Node<'_>, main: Option<&Node<'_>>, groups: &[Group], plan: &mut Plan) -> Option<u16> {
    let is_for_web = |section: &Node<'_>| chosen(section, groups).iter().any(|group| group.process == WEB);
    let named = top.get("checks");
    let named = if named.peek().is_array() { named.items() } else { named.entries() };
    // An app without a service may still listen, and then its checks say where.
    let listening = main.map(|service| service.get("internal_port"));
    let listening = listening.or_else(|| named.iter().find(|check| is_for_web(check)).map(|check| check.get("port")));
    let port = listening.map(|from| {
        let port = from.text().and_then(|text| amounts::port(&text)).unwrap_or(DEFAULT_PORT);
        plan.set(&from, &["processes", WEB, "port"], port);
        port
    });
    if !main.is_some_and(is_http) {
        top.get("http_service").remark("nothing is served over HTTP on port 80 or 443, so the app gets no route");
        plan.assume(&["exposure"], "internal");
        if port.is_none() {
            plan.assume(&["processes", WEB, "healthCheck", "disabled"], true);
        }
    } else if let Some(service) = main.filter(|service| !is_for_web(service)) {
        plan.keep_private(service, "the process group that runs as web gets no requests");
    } else if let Some(service) = main {
        exposure::write(top, service, plan);
    }
    let mut checks = Vec::new();
    for service in all(top) {
        let is_same = port_of(&service).or(Some(DEFAULT_PORT)) == port && service.get("protocol").peek() != "udp";
        if !is_same || !is_for_web(&service) {
            service.leave(ONLY_HTTP);
            continue;
        }
        if chosen(&service, groups).len() > 1 {
            service.get("processes").remark(&format!("only {} gets requests here, as web", groups[0].name));
        }
        options(&service, plan);
        for (key, is_http) in [("checks", true), ("http_checks", true), ("tcp_checks", false)] {
            checks.extend(service.get(key).items().into_iter().map(|check| (check, is_http)));
        }
    }
    for check in named {
        let is_same = check.get("port").text().is_none_or(|text| amounts::port(&text) == port);
        match check.get("type").text().as_deref() {
            Some(kind @ ("http" | "tcp")) if is_same && is_for_web(&check) => checks.push((check, kind == "http")),
            _ => check.leave("give its process that `port`, and a `healthCheck`"),
        }
    }
    health(checks, plan);
    port
}

fn options(service: &Node<'_>, plan: &mut Plan) {
    let (ports, others): (Vec<_>, Vec<_>) = service.get("ports").items().into_iter().partition(is_served);
    for port in others {
        port.leave(ONLY_HTTP);
    }
    for section in ports.iter().chain([service]) {
        let (options, https) = (section.get("http_options"), section.get("force_https"));
        let h2 = options.get("h2_backend");
        if h2.flag() == Some(true) {
            plan.set(&h2, &["processes", WEB, "protocol"], "h2c");
        }
        options.leave_all(&[
            ("response", "set the headers in the app"),
            ("idle_timeout", "the edge proxy's timeouts are set for the whole installation"),
            ("compress", "set `edge.compress`"),
            ("replay_cache", "the edge proxy does not replay requests; `edge.affinity` enables sticky sessions"),
        ]);
        https.needless("the edge proxy always redirects to HTTPS");
        section.leave_all(&[("tls_options", "TLS is set up for the whole installation")]);
    }
    for port in ports {
        port.needless_all(&[
            ("port", "the edge proxy serves this port"),
            ("handlers", "the edge proxy serves HTTP and HTTPS"),
        ]);
    }
    let stop = service.get("auto_stop_machines");
    if matches!(stop.text().as_deref(), Some("false" | "off")) {
        stop.needless("web always runs");
    } else {
        stop.leave("web always runs; `sleep: {after: 5m}` stops it when there are no requests");
    }
    let least = service.get("min_machines_running");
    match least.number() {
        Some(count) if count > 1 => plan.set(&least, &["processes", WEB, "replicas"], count),
        _ => least.needless("web has one instance, until you run `bko-install app scale`"),
    }
    service.needless_all(&[
        ("protocol", "web speaks TCP"),
        ("auto_start_machines", "a request wakes a sleeping app"),
        ("concurrency", "the edge proxy does not limit the requests per instance"),
    ]);
    service.leave_all(&[
        ("script_checks", "write it as `healthCheck.command`"),
        ("machine_checks", "run it after a deploy, with `bko-install app run`"),
    ]);
}

/// A process has one check. The first one over HTTP says most.
fn health(mut checks: Vec<(Node<'_>, bool)>, plan: &mut Plan) {
    let differs = |check: &Node<'_>, key, usual: &str| {
        check.get(key).peek().as_str().is_some_and(|text| !text.eq_ignore_ascii_case(usual))
    };
    checks.retain(|(check, _)| {
        let is_other =
            differs(check, "protocol", "http") || (differs(check, "method", "get") && differs(check, "method", "head"));
        if is_other {
            check.leave("a health check here is a GET without TLS; set a path for it in `healthCheck.path`");
        }
        !is_other
    });
    checks.sort_by_key(|(_, is_http)| !is_http);
    let Some(((check, is_http), others)) = checks.split_first() else { return };
    for (other, is_http) in others {
        if *is_http {
            other.leave("a process has one health check, and web uses the first");
        } else {
            other.needless("web has a health check that also connects to its port");
        }
    }
    let at = |key| ["processes", WEB, "healthCheck", key];
    let path = check.get("path");
    if *is_http {
        plan.set(&path, &at("path"), format!("/{}", path.text().unwrap_or_default().trim_start_matches('/')));
    } else {
        plan.assume(&at("tcp"), true);
    }
    for key in ["interval", "timeout"] {
        let time = check.get(key);
        amounts::set_time(plan, &time, &at(key), time.text(), Duration::from_millis(1));
    }
    check.needless_all(&[
        // Fly only waits that long before it asks. `gracePeriod` would end a process that starts more slowly.
        ("grace_period", "a process can take up to `rollout.deadline` to start"),
        ("restart_limit", "an instance that keeps failing its check is restarted"),
        ("method", "a check is a GET"),
        ("protocol", "a check uses no TLS"),
        ("tls_skip_verify", "a check uses no TLS"),
        ("tls_server_name", "a check uses no TLS"),
        ("name", "a check has no name"),
    ]);
    check.leave_all(&[("headers", "a health check sends only the headers of a request from the edge proxy")]);
}
