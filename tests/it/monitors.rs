//! Scrape objects, alerts and dashboards as they are rendered. `tests/node/apps/monitors.rs` runs them.

use std::collections::BTreeSet;
use std::fs::{read_to_string, write};
use std::process::Command;

use bko_base::emit::to_yaml;
use bko_core::manifest::Rendered;
use bko_engine::commands;
use bko_farm_core::build::DAEMON_SELECTOR;
use bko_farm_core::build::pod::COMPANION;
use bko_install::PLATFORM;
use regex::Regex;
use serde_json::{Value, json};

use crate::apps::{body, find, list};
use crate::rendering::embedded;

const OPERATOR: &str = "monitors.prometheusOperator=true";
const RULE: &str = "PrometheusRule buildkit-operator/bko-install";
const OWN_RULES: &str = "ConfigMap bko-apps/prometheus-rules";

/// An installation that has every alert and every dashboard.
fn everything(more: &[&str]) -> Rendered {
    let set = [
        OPERATOR,
        "monitors.grafanaDashboards=true",
        "prometheus.enabled=true",
        "gateway.domains=b.example.org",
        "delivery.enabled=true",
        "delivery.lineage.url=https://lineage.example.org",
        "apps.drains.enabled=true",
        "apps.logs.enabled=true",
        "backup.url=s3://backups/one",
        "backup.secret=s3",
        "backup.recipients=[age16k4nyayu6mtu5rffjpg52g3ncyx29hxrhg37a2d64u9f4hrmhcsqk9a7gm]",
    ];
    embedded("apps", &[&set[..], more].concat()).unwrap()
}

fn text(value: &Value) -> &str {
    value.as_str().unwrap()
}

fn alerts(rendered: &Rendered) -> impl Iterator<Item = &Value> {
    list(&body(rendered, RULE)["spec"]["groups"]).flat_map(|group| list(&group["rules"]))
}

fn names(rendered: &Rendered) -> BTreeSet<&str> {
    alerts(rendered).map(|rule| text(&rule["alert"])).collect()
}

fn dashboards(rendered: &Rendered) -> Vec<Value> {
    let maps = rendered.objects.iter().filter(|object| object.body["metadata"]["labels"]["grafana_dashboard"] == "1");
    let files = maps.flat_map(|map| map.body["data"].as_object().unwrap().values());
    files.map(|file| serde_json::from_str(text(file)).unwrap()).collect()
}

#[test]
#[ignore = "needs promtool; run make test"]
fn promtool_sees_every_alert_fire_and_stay_quiet() {
    let rendered = everything(&["monitors.backupAgeHours=1", "monitors.runbookUrl=trouble.md"]);
    let folder = tempfile::tempdir().unwrap();
    let rules = text(&body(&rendered, OWN_RULES)["data"]["bko-install.yaml"]);
    assert_eq!(serde_json::from_str::<Value>(rules).unwrap(), body(&rendered, RULE)["spec"]);
    let cases = include_str!("monitors/alerts.yaml");
    write(folder.path().join("rules.yaml"), rules).unwrap();
    write(folder.path().join("cases.yaml"), cases).unwrap();
    let ended = Command::new("promtool").args(["test", "rules", "cases.yaml"]).current_dir(&folder).output().unwrap();
    assert!(ended.status.success(), "{}", String::from_utf8_lossy(&[ended.stdout, ended.stderr].concat()));

    let cases: Value = serde_yaml::from_str(cases).unwrap();
    for fires in [true, false] {
        let checks = list(&cases["tests"]).flat_map(|case| list(&case["alert_rule_test"]));
        let checks = checks.filter(|check| check["exp_alerts"].is_array() == fires);
        assert_eq!(BTreeSet::from_iter(checks.map(|check| text(&check["alertname"]))), names(&rendered), "{fires}");
    }
}

#[test]
fn each_alert_links_to_its_entry_which_names_a_command_that_exists() {
    let rendered = everything(&["monitors.runbookUrl=https://docs.example.org/trouble"]);
    let (page, label) =
        (read_to_string("docs/operate/troubleshooting.md").unwrap(), Regex::new(r"\{\{.*?\}\}").unwrap());
    let entries: Vec<_> = page.split("\n### ").skip(1).map(|entry| entry.split_once('\n').unwrap()).collect();
    assert_eq!(BTreeSet::from_iter(entries.iter().map(|(heading, _)| *heading)), names(&rendered));
    let mut parser = commands::command(&PLATFORM);
    for rule in alerts(&rendered) {
        let (name, notes) = (text(&rule["alert"]), &rule["annotations"]);
        assert_eq!(notes["runbook_url"], format!("https://docs.example.org/trouble#{}", name.to_lowercase()));
        let command = label.replace_all(text(&notes["summary"]).split_once("Run: ").unwrap().1, "NAME");
        let (_, entry) = entries.iter().find(|(heading, _)| *heading == name).unwrap();
        assert!(entry.contains(&format!("`{command}`")), "{name} does not name `{command}`");
        if command.starts_with("bko-install ") {
            parser.try_get_matches_from_mut(command.to_lowercase().split(' ')).unwrap();
        }
    }
}

#[test]
fn by_default_an_alert_links_to_the_console_if_that_has_an_address() {
    let link = |rendered: Rendered| text(&alerts(&rendered).next().unwrap()["annotations"]["runbook_url"]).to_owned();
    for (value, origin) in [
        ("apps.routing.domain=apps.example.org", "https://shpyrd.apps.example.org"),
        ("edge.httpsPort=8443", "https://shpyrd.apps.localhost:8443"),
        ("console.url=https://console.example.org", "https://console.example.org"),
    ] {
        assert_eq!(link(everything(&[value])), format!("{origin}/ui/alerts/RoutesFailing"));
    }
    assert_eq!(link(embedded("default", &[OPERATOR]).unwrap()), "docs/operate/troubleshooting.md#routesfailing");
}

/// Other tests hold the pages to the servers of the farm and of delivery, and run every query on a node.
#[test]
fn every_metric_of_a_rule_or_a_dashboard_is_documented() {
    let rendered = everything(&[]);
    let dashboards = dashboards(&rendered);
    assert_eq!(dashboards.len(), 4);
    let targets = dashboards.iter().flat_map(|it| list(&it["panels"])).flat_map(|panel| list(&panel["targets"]));
    let pages = ["docs/reference/metrics.md", "docs/delivery/monitoring.md"].map(|it| read_to_string(it).unwrap());
    let pages = pages.concat();
    // What is left without groupings, matchers, ranges and functions.
    let syntax = Regex::new(r"by \(.*?\)|\{.*?\}|\[.*?\]|\w+\(").unwrap();
    let mut seen = 0;
    for query in alerts(&rendered).chain(targets) {
        let rest = syntax.replace_all(text(&query["expr"]), " ");
        let words = rest.split(|letter: char| !letter.is_alphanumeric() && letter != '_');
        for name in words.filter(|word| word.contains('_') && !word.starts_with("traefik_")) {
            let name = name.trim_end_matches("_bucket");
            assert!(['`', '{'].iter().any(|end| pages.contains(&format!("| `{name}{end}"))), "no page has {name}");
            seen += 1;
        }
    }
    assert!(seen > 70, "{seen}");
}

#[test]
fn each_monitor_selects_one_kind_of_pod_and_a_port_that_it_has() {
    let rendered = everything(&[]);
    let (mut jobs, mut scraped) = (BTreeSet::new(), BTreeSet::new());
    for monitor in rendered.objects.iter().filter(|object| object.id.kind == "PodMonitor") {
        let (spec, id) = (&monitor.body["spec"], &monitor.id);
        let (labels, port) =
            (spec["selector"]["matchLabels"].as_object().unwrap(), &spec["podMetricsEndpoints"][0]["port"]);
        jobs.insert(id.name.as_str());
        // The controller makes the daemons.
        if labels.iter().any(|(key, value)| format!("{key}={}", text(value)) == DAEMON_SELECTOR) {
            assert_eq!((text(port), id.namespace.as_deref()), (COMPANION, Some("buildkit-builds")));
            continue;
        }
        let selected = Vec::from_iter(rendered.objects.iter().filter(|object| {
            let own = &object.body["spec"]["template"]["metadata"]["labels"];
            object.id.namespace == id.namespace && labels.iter().all(|(key, value)| own[key] == *value)
        }));
        assert!(selected.len() == 1 && scraped.insert(selected[0].id.to_string()), "{id}");
        let containers = list(&selected[0].body["spec"]["template"]["spec"]["containers"]);
        assert!(containers.flat_map(|it| list(&it["ports"])).any(|it| it["name"] == *port), "{id}");
    }
    let watched = Vec::from_iter(alerts(&rendered).filter_map(|rule| rule["labels"]["job"].as_str()));
    assert!(watched.len() == 5 && watched.iter().all(|job| jobs.contains(job)), "{watched:?} of {jobs:?}");
}

#[test]
fn a_pod_that_runs_builds_cannot_choose_its_labels() {
    let (rendered, daemons) = (everything(&[]), "buildkit-operator-buildkitd");
    for monitor in rendered.objects.iter().filter(|object| object.id.kind == "PodMonitor") {
        assert_eq!(monitor.body["spec"]["podMetricsEndpoints"][0]["honorLabels"], monitor.id.name != daemons);
    }
    let config = text(&body(&rendered, "ConfigMap bko-apps/prometheus")["data"]["prometheus.yml"]);
    let config: Value = serde_json::from_str(config).unwrap();
    let believed = list(&config["scrape_configs"]).filter(|job| job["honor_labels"] == true);
    let drops = json!([{"source_labels": ["job"], "regex": daemons, "action": "drop"}]);
    assert_eq!(Vec::from_iter(believed.map(|job| &job["relabel_configs"])), [&drops]);
}

#[test]
fn an_installation_gets_only_what_it_has_asked_for_and_no_alert_on_what_it_lacks() {
    assert!(embedded("apps", &[]).unwrap().objects.iter().all(|object| object.component != "monitors"));
    let own = embedded("apps", &["prometheus.enabled=true"]).unwrap();
    assert!(find(&own, OWN_RULES).is_some() && find(&own, RULE).is_none() && dashboards(&own).is_empty());

    let farm = embedded("default", &[OPERATOR, "monitors.disabledAlerts=[DaemonsQueued]"]).unwrap();
    let want = ["RoutesFailing", "DaemonFailed", "CacheNearlyFull", "FarmHasNoLeader", "FarmCertificateEnding"];
    assert_eq!(names(&farm), BTreeSet::from(want));
    let said = embedded("default", &[OPERATOR, "monitors.disabledAlerts=[Queued]"]).unwrap_err().to_string();
    assert!(said.contains("\"Queued\" is no alert; want one of RoutesFailing, "), "{said}");
}

#[test]
fn up_serves_the_same_rules_for_builds() {
    let (rendered, path) = (embedded("default", &[OPERATOR]).unwrap(), "src/farm/host/alerts.yaml");
    let want = json!({"groups": [body(&rendered, RULE)["spec"]["groups"][0]]});
    let how = "BKO_UPDATE=1 cargo test --test it monitors";
    if std::env::var_os("BKO_UPDATE").is_some_and(|value| value == "1") {
        write(path, format!("# The alerts of `bko-install up`. Generated: {how}\n{}", to_yaml(&want))).unwrap();
    }
    assert_eq!(serde_yaml::from_str::<Value>(&read_to_string(path).unwrap()).unwrap(), want, "run {how}");
}
