//! Whether the security profile of new projects suits the nodes and the builds. Pure.

use bko_core::preflight::Finding;
use serde_json::Value;

use super::check;
use crate::api::SecurityProfile;
use crate::settings::Settings;

/// Systems that come with `user.max_user_namespaces` at 0.
const WITHOUT_USER_NAMESPACES: [&str; 2] = ["Bottlerocket", "Talos"];

/// A warning, if there is reason for one. Only nodes that `daemon.scheduling` selects count.
pub(super) fn security_profile(settings: &Settings, nodes: &[Value]) -> Option<Finding> {
    if settings.security_profile == SecurityProfile::Privileged {
        return settings.sandbox.is_none().then(|| {
            check::SECURITY_PROFILE.warn(
                "projects.securityProfile is privileged: every build is root on its node, that of a fork too",
                "give daemons nodes of their own with daemon.scheduling, and forks a forks.sandbox.runtimeClass",
            )
        });
    }
    let selector = &settings.scheduling.node_selector;
    let is_selected = |node: &&Value| selector.iter().all(|(key, value)| node["metadata"]["labels"][key] == *value);
    let (node, system) = nodes.iter().filter(is_selected).find_map(|node| {
        let image = node["status"]["nodeInfo"]["osImage"].as_str()?;
        let system = WITHOUT_USER_NAMESPACES.into_iter().find(|system| image.starts_with(system))?;
        Some((node["metadata"]["name"].as_str()?, system))
    })?;
    Some(check::SECURITY_PROFILE.warn(
        format!(
            "node \"{node}\" runs {system}, which by default allows no user namespaces: daemons cannot start there"
        ),
        "raise the sysctl user.max_user_namespaces in the nodes' settings, or choose other nodes with \
         daemon.scheduling; where neither is possible, as in EKS Auto Mode, set projects.securityProfile=privileged",
    ))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::settings::Sandbox;

    fn node(pool: &str, image: &str) -> Value {
        json!({"metadata": {"name": pool, "labels": {"pool": pool}}, "status": {"nodeInfo": {"osImage": image}}})
    }

    #[test]
    fn a_node_without_user_namespaces_is_named_if_daemons_may_land_there() {
        let nodes = [node("a", "Ubuntu 22.04.5 LTS"), node("b", "Bottlerocket (EKS Auto, Standard) 2025.9.1")];
        let said = security_profile(&Settings::default(), &nodes).unwrap().message;
        assert!(said.starts_with("node \"b\" runs Bottlerocket"), "{said}");
        let scheduling = r#"{"nodeSelector": {"pool": "a"}}"#.parse().unwrap();
        assert_eq!(security_profile(&Settings { scheduling, ..Settings::default() }, &nodes), None);
    }

    #[test]
    fn privileged_needs_no_user_namespaces_but_a_sandbox_for_forks() {
        let nodes = [node("b", "Bottlerocket OS 1.44.0")];
        let mut settings = Settings { security_profile: SecurityProfile::Privileged, ..Settings::default() };
        assert!(security_profile(&settings, &nodes).unwrap().message.contains("that of a fork too"));
        settings.sandbox = Some(Sandbox { runtime_class: "kata".into(), image: None });
        assert_eq!(security_profile(&settings, &nodes), None);
    }
}
