//! Warns of settings that are allowed but risky: an open API, and memory limits that let one step
//! kill its daemon. Pure.

use bko_core::manifest::Rendered;
use bko_core::preflight::Finding;
use serde_json::Value;

use super::check;
use crate::config::{FarmConfig, SERVER_CONFIG_MAP};
use crate::defaults::ProjectDefaults;

/// Whether the routing API wants to know who asks; nothing where none is installed.
pub(super) fn access(rendered: &Rendered) -> Option<Finding> {
    Some(if FarmConfig::rendered(rendered, SERVER_CONFIG_MAP)?.auth.open {
        check::ACCESS.warn(
            "the routing API is open (auth.open: true): whoever reaches it has builds run, and chooses for which project",
            "set auth.open: false, and give clients what `bko-install credentials` prints, or tokens of their CI provider",
        )
    } else {
        check::ACCESS.ok("the routing API asks for a token")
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
    let names = projects.iter().filter(limited).filter_map(|project| project["metadata"]["name"].as_str());
    let all: Vec<String> = rules.chain(names.map(|name| format!("BuildProject \"{name}\""))).collect();
    let more = all.len().saturating_sub(SHOWN);
    let more = if more > 0 { format!(" and {more} more") } else { String::new() };
    let shown = all.get(..SHOWN.min(all.len())).unwrap_or_default().join(", ");
    (!all.is_empty()).then(|| {
        check::MEMORY_LIMITS.warn(
            format!(
                "{shown}{more} set a memory limit: on cgroup v2 a step that goes beyond it ends the daemon with all its \
                 builds"
            ),
            "set singleProcessOOMKill: true in the kubelets' configuration (Kubernetes 1.32 or later), which cannot be \
             looked up here, or leave the limit out",
        )
    })
}

/// How many are named.
const SHOWN: usize = 5;

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use bko_core::certificate::Mode;
    use bko_core::object::{Object, ObjectId, Runlevel};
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
            policies: std::collections::BTreeMap::default(),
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
