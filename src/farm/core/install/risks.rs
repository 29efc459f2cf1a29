//! Warns of settings that are allowed but risky: an open API, and memory limits that let one step
//! kill its daemon. Pure.

use std::collections::BTreeMap;

use bko_base::object::Live;
use bko_core::manifest::Rendered;
use bko_core::preflight::Finding;
use bko_core::preflight::requirements::Kubelet;
use serde_json::Value;

use super::check;
use crate::config::{FarmConfig, SERVER_CONFIG_MAP};
use crate::defaults::ProjectDefaults;

/// Whether the routing API wants to know who asks; nothing where none is installed.
pub(super) fn access(rendered: &Rendered) -> Option<Finding> {
    Some(if FarmConfig::rendered(rendered, SERVER_CONFIG_MAP)?.auth.open {
        check::ACCESS.warn(
            "the routing API is open (auth.open: true): anybody who can reach it can run builds, for any project",
            "set auth.open: false, and give clients what `bko-install credentials` prints, or tokens of their CI provider",
        )
    } else {
        check::ACCESS.ok("the routing API requires a token")
    })
}

/// Projects and rules with a memory limit. Where every process of a cgroup is
/// killed together, one hungry step ends the daemon with all of its builds.
pub(super) fn memory_limits(rendered: &Rendered, projects: &[Value]) -> Option<Finding> {
    let files = rendered.objects.iter().filter(|object| object.id.kind == "ConfigMap");
    let files = files.filter_map(|object| object.body.pointer("/data/rules.yaml")?.as_str());
    // A file that is wrong keeps the installation from being rendered.
    let rules = files.filter_map(|text| ProjectDefaults::read(text).ok());
    let rules = rules.flat_map(|rules| rules.with_memory_limit()).map(|index| format!("projects.defaults[{index}]"));
    let limited = |project: &&Value| !project["spec"]["resources"]["limits"]["memory"].is_null();
    let names = projects.iter().filter(limited).filter_map(|project| Live(project).name());
    let all: Vec<String> = rules.chain(names.map(|name| format!("BuildProject \"{name}\""))).collect();
    let shown = some_of(&all);
    (!all.is_empty()).then(|| {
        check::MEMORY_LIMITS.warn(
            format!(
                "{shown} set a memory limit: on cgroup v2, a step that exceeds the limit kills the daemon with \
                     all its builds"
            ),
            "set singleProcessOOMKill: true in the kubelets' configuration (Kubernetes 1.32 or later), or \
                 remove the limit",
        )
    })
}

/// Withdraws that warning if every node that the daemons' selector matches kills single processes.
pub(super) fn on_nodes(warning: Finding, kubelets: &[Kubelet], selector: &BTreeMap<String, String>) -> Finding {
    let selected = |kubelet: &&Kubelet| selector.iter().all(|(label, value)| kubelet.node["labels"][label] == *value);
    let with = |setting: Option<bool>| -> Vec<String> {
        let has = |kubelet: &&Kubelet| {
            kubelet.config.as_ref().map(|config| config["singleProcessOOMKill"] == true) == setting
        };
        kubelets.iter().filter(selected).filter(has).map(|kubelet| kubelet.node["name"].to_string()).collect()
    };
    let (on, off, unknown) = (with(Some(true)), with(Some(false)), with(None));
    let detail = if !off.is_empty() {
        format!("singleProcessOOMKill is not set on {}", some_of(&off))
    } else if !unknown.is_empty() {
        format!("cannot read the kubelet's configuration on {} (get nodes/proxy)", some_of(&unknown))
    } else if on.is_empty() {
        return warning;
    } else {
        return check::MEMORY_LIMITS.ok("memory limits are set, and the daemons' nodes have singleProcessOOMKill");
    };
    Finding { message: format!("{}\n{detail}", warning.message), ..warning }
}

pub(super) fn some_of(all: &[String]) -> String {
    let (shown, more) = all.split_at(SHOWN.min(all.len()));
    let shown = shown.join(", ");
    if more.is_empty() { shown } else { format!("{shown} and {} more", more.len()) }
}

/// How many are named.
const SHOWN: usize = 5;

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use bko_base::object::{Object, ObjectId, Runlevel};
    use bko_core::certificate::Mode;
    use bko_core::preflight::CheckStatus;
    use serde_json::json;

    use super::*;

    fn rendered(kind: &str, body: Value) -> Rendered {
        let id = ObjectId::core(kind, None, SERVER_CONFIG_MAP);
        let object = Object {
            id,
            body: Arc::new(body),
            component: "server".into(),
            runlevel: Runlevel::Rc3,
            source: String::new(),
        };
        Rendered {
            profile: "default".into(),
            families: std::collections::BTreeSet::new(),
            operator_namespace: "operator".into(),
            objects: vec![object],
            certificates: Vec::new(),
            mode: Mode::Own,
            layout: bko_core::certificate::Layout::Pem,
            generated: Vec::new(),
            expected: Vec::new(),
            policies: BTreeMap::default(),
            own_images: bko_core::manifest::OwnImages::default(),
        }
    }

    fn server(config: &str) -> Rendered {
        rendered("ConfigMap", json!({"data": {"config.json": config}}))
    }

    #[test]
    fn an_open_api_is_told() {
        let verdict = |config: &str| access(&server(config)).map(|found| found.verdict);
        assert_eq!(verdict("auth: {open: true}"), Some(CheckStatus::Warn));
        assert_eq!(verdict("auth: {open: false}"), Some(CheckStatus::Ok));
        assert_eq!(access(&rendered("Deployment", json!({}))), None);
    }

    #[test]
    fn a_limit_is_no_risk_where_single_processes_are_killed() {
        let node = |pool: &str, config| Kubelet { node: json!({"name": "n", "labels": {"pool": pool}}), config };
        let safe = node("builds", Some(json!({"singleProcessOOMKill": true})));
        let selector = BTreeMap::from([("pool".to_owned(), "builds".to_owned())]);
        for (kubelets, verdict, words) in [
            (vec![safe.clone(), node("web", None)], CheckStatus::Ok, "have singleProcessOOMKill"),
            (vec![safe.clone(), node("builds", Some(json!({})))], CheckStatus::Warn, "not set on \"n\""),
            (vec![safe, node("builds", None)], CheckStatus::Warn, "nodes/proxy"),
            (vec![], CheckStatus::Warn, "limited"),
        ] {
            let found = on_nodes(check::MEMORY_LIMITS.warn("limited", ""), &kubelets, &selector);
            assert!(found.verdict == verdict && found.message.contains(words), "{found}");
        }
    }

    #[test]
    fn every_memory_limit_is_told() {
        let rules = json!({"data": {"rules.yaml": "- {tier: hot}\n- {resources: {limits: {memory: 4Gi}}}\n"}});
        let project =
            |name: &str, limits: Value| json!({"metadata": {"name": name}, "spec": {"resources": {"limits": limits}}});
        let projects = [project("pa", json!({"memory": "1Gi"})), project("pb", json!({"cpu": "1"}))];
        let found = memory_limits(&rendered("ConfigMap", rules), &projects).expect("two");
        assert_eq!(found.verdict, CheckStatus::Warn);
        assert!(found.message.starts_with("projects.defaults[1], BuildProject \"pa\" set a memory limit"), "{found}");
        assert_eq!(memory_limits(&server("{}"), &projects[1..]), None);
        let many: Vec<Value> = (0..7).map(|n| project(&format!("p{n}"), json!({"memory": "1Gi"}))).collect();
        assert!(memory_limits(&server("{}"), &many).expect("many").message.contains("\"p4\" and 2 more set"));
    }
}
