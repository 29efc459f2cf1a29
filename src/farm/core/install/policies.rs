//! What the network policies do, as far as their manifests tell. Pure.

use bko_core::manifest::Rendered;
use bko_core::preflight::Finding;
use serde_json::Value;

use super::check;

/// The annotation of the routing API's policy that holds the value `cloud`.
const CLOUD: &str = "buildkit-operator.socialgouv.github.io/cloud";

/// Clouds that enforce no policy by default, and how to change that.
const OFF_AT_FIRST: [(&str, &str); 3] = [
    ("eks", "enable network policies in the VPC CNI add-on, or in Auto Mode"),
    ("gke", "use Dataplane V2, or enable network policy enforcement"),
    ("oci", "install Calico"),
];

/// Nothing where no policy is installed.
pub(super) fn findings(rendered: &Rendered) -> Vec<Finding> {
    let of_kind = |kind: &'static str| rendered.objects.iter().filter(move |object| object.id.kind == kind);
    let Some(policy) = of_kind("NetworkPolicy").find(|object| object.id.name == "buildkit-operator-buildd-ingress")
    else {
        return Vec::new();
    };
    let is_required = of_kind("Deployment").any(|server| {
        let arguments = server.body["spec"]["template"]["spec"]["containers"][0]["args"].as_array();
        arguments.is_some_and(|arguments| arguments.iter().any(|word| word == "--require-network-policies"))
    });
    let otherwise = if is_required { "untrusted builds are refused" } else { "builds of forks can reach the cluster" };
    let effect = format!("unless the network enforces the installation's policies, {otherwise}");
    let chosen = &policy.body["metadata"]["annotations"][CLOUD];
    let mut findings = vec![match OFF_AT_FIRST.iter().find(|(cloud, _)| chosen == cloud) {
        Some((cloud, how)) => check::NETWORK_POLICIES.warn(
            format!("{effect}, and this cloud does not by default"),
            format!("unless you have done so, {how}: docs/operate/profiles.md#{cloud}"),
        ),
        None => check::NETWORK_POLICIES.ok(effect),
    }];
    let exposed = of_kind("Service").find(|service| {
        let spec = &service.body["spec"];
        spec["selector"]["app.kubernetes.io/component"] == "buildd" && spec["type"] != "ClusterIP"
    });
    if let Some(service) = exposed.filter(|_| !admits_addresses(&policy.body)) {
        findings.push(check::NETWORK_POLICIES.warn(
            format!(
                "Service \"{}\" is for callers outside the cluster, but the policy admits only pods",
                service.id.name
            ),
            "list the networks of the callers, the nodes and the load balancer in networkPolicy.apiNetworks",
        ));
    }
    findings
}

/// Whether a rule of a policy is for anybody, or for a network.
fn admits_addresses(policy: &Value) -> bool {
    let mut rules = policy["spec"]["ingress"].as_array().into_iter().flatten();
    rules.any(|rule| rule["from"].as_array().is_none_or(|peers| peers.iter().any(|peer| peer.get("ipBlock").is_some())))
}
