//! Whether the security profile of new projects suits the nodes and the builds. Pure.

use bko_base::object::Live;
use bko_core::preflight::Finding;
use bko_core::preflight::requirements::{Host, NODES, Observed};
use serde_json::Value;

use super::check;
use crate::api::SecurityProfile;
use crate::settings::Settings;

/// Systems that come with `user.max_user_namespaces` at 0.
const WITHOUT_USER_NAMESPACES: [&str; 2] = ["Bottlerocket", "Talos"];

/// A finding, if there is reason for one. Only nodes that `daemon.scheduling` selects count. Only a farm that
/// `is_new` is refused, and only by what this machine's own kernel says.
pub(super) fn security_profile(settings: &Settings, observed: &Observed, is_new: bool) -> Option<Finding> {
    if settings.security_profile == SecurityProfile::Privileged {
        return settings.sandbox.is_none().then(|| {
            check::SECURITY_PROFILE.warn(
                "projects.securityProfile is privileged: every build runs as root on its node, including builds \
                     of forks",
                "run daemons on dedicated nodes with daemon.scheduling, and sandbox forks with \
                     forks.sandbox.runtimeClass",
            )
        });
    }
    let selector = &settings.scheduling.node_selector;
    let is_selected = |node: &&Value| selector.iter().all(|(key, value)| node["metadata"]["labels"][key] == *value);
    let is_here = |node: &&Value| observed.host.as_ref().is_some_and(|host| host.nodes.contains(name(node)));
    let (here, elsewhere): (Vec<&Value>, Vec<&Value>) =
        observed.items(NODES).iter().filter(is_selected).partition(is_here);
    let is_rootless = settings.security_profile == SecurityProfile::Rootless;
    let known = observed.host.as_ref().zip(here.first());
    known
        .and_then(|(host, node)| by_kernel(host, name(node), is_rootless, is_new))
        .or_else(|| without_user_namespaces(&elsewhere))
        .or_else(|| restricted(&elsewhere).filter(|_| is_rootless))
}

fn by_kernel(host: &Host, node: &str, is_rootless: bool, is_new: bool) -> Option<Finding> {
    // The kubelet's own user namespaces are root's, which only their number limits.
    let lacking = host.lacking_sysctls.iter().filter(|setting| is_rootless || setting.starts_with("user."));
    let lacking = lacking.map(String::as_str).collect::<Vec<_>>().join(" ");
    let message = format!(
        "node \"{node}\" does not allow unprivileged users to create user namespaces: daemons cannot start there"
    );
    (!lacking.is_empty()).then(|| match format!("run on this machine: {}", command(&lacking)) {
        hint if is_new => check::SECURITY_PROFILE.fail(message, hint),
        hint => check::SECURITY_PROFILE.warn(message, hint),
    })
}

/// Ubuntu restricts user namespaces from 24.04 on.
fn restricted(nodes: &[&Value]) -> Option<Finding> {
    let year = |node: &Value| system(node).strip_prefix("Ubuntu ")?.split_once('.')?.0.parse::<u32>().ok();
    let node = nodes.iter().find(|node| year(node) >= Some(24))?;
    Some(check::SECURITY_PROFILE.warn(
        format!(
            "node \"{}\" runs {}, which by default restricts user namespaces: daemons may not start there",
            name(node),
            system(node)
        ),
        format!(
            "if you have not done so yet, run on those nodes: {}",
            command("kernel.apparmor_restrict_unprivileged_userns=0")
        ),
    ))
}

/// Sets sysctls now and at every boot.
fn command(settings: &str) -> String {
    format!("`printf '%s\\n' {settings} | sudo tee -a /etc/sysctl.d/99-rootless.conf && sudo sysctl --system`")
}

fn name(node: &Value) -> &str {
    Live(node).name().unwrap_or_default()
}

fn system(node: &Value) -> &str {
    node["status"]["nodeInfo"]["osImage"].as_str().unwrap_or_default()
}

fn without_user_namespaces(nodes: &[&Value]) -> Option<Finding> {
    let (node, system) = nodes.iter().find_map(|node| {
        let known = WITHOUT_USER_NAMESPACES.into_iter().find(|known| system(node).starts_with(known))?;
        Some((name(node), known))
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
    use bko_core::preflight::CheckStatus;
    use bko_core::preflight::requirements::Listed;
    use serde_json::json;

    use super::*;
    use crate::settings::Sandbox;

    fn node(pool: &str, image: &str) -> Value {
        json!({"metadata": {"name": pool, "labels": {"pool": pool}}, "status": {"nodeInfo": {"osImage": image}}})
    }

    fn observed(nodes: &[Value]) -> Observed {
        Observed { lists: [(NODES.to_owned(), Listed::Items(nodes.to_vec()))].into(), ..Observed::default() }
    }

    fn security_profile(settings: &Settings, nodes: &[Value]) -> Option<Finding> {
        super::security_profile(settings, &observed(nodes), true)
    }

    #[test]
    fn the_own_kernel_refuses_a_new_farm_and_the_name_of_another_only_warns() {
        const SYSCTL: &str = "kernel.apparmor_restrict_unprivileged_userns=0";
        let nodes = [node("a", "Ubuntu 24.04.3 LTS")];
        let found = |security_profile, lacking: Option<&[&str]>, is_new| {
            let host = lacking.map(|lacking| Host {
                nodes: ["a".to_owned()].into(),
                lacking_sysctls: lacking.iter().map(|it| (*it).to_owned()).collect(),
                ..Host::default()
            });
            let settings = Settings { security_profile, ..Settings::default() };
            let finding = super::security_profile(&settings, &Observed { host, ..observed(&nodes) }, is_new)?;
            assert!(finding.to_string().contains(&format!("printf '%s\\n' {SYSCTL} | sudo tee")), "{finding}");
            Some(finding.verdict)
        };
        assert_eq!(found(SecurityProfile::Rootless, Some(&[SYSCTL]), true), Some(CheckStatus::Fail));
        assert_eq!(found(SecurityProfile::Rootless, Some(&[SYSCTL]), false), Some(CheckStatus::Warn));
        assert_eq!(found(SecurityProfile::Rootless, Some(&[]), true), None);
        assert_eq!(found(SecurityProfile::Rootless, None, true), Some(CheckStatus::Warn));
        assert_eq!(found(SecurityProfile::Userns, Some(&[SYSCTL]), true), None);
        assert_eq!(found(SecurityProfile::Userns, None, true), None);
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
        assert!(security_profile(&settings, &nodes).unwrap().message.contains("including builds of forks"));
        settings.sandbox = Some(Sandbox { runtime_class: "kata".into(), image: None });
        assert_eq!(security_profile(&settings, &nodes), None);
    }
}
