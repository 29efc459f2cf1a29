//! kube-router applies all rules of a policy with both types to a packet in either direction. So a rule of such a
//! policy must not name the policy's own pods as peers, or it would open the other direction among them too.

use serde_json::Value;

use crate::apps::{apps, list};

/// Whether a peer is certain to select none of the policy's own pods.
fn is_apart(peer: &Value, policy: &Value) -> bool {
    let namespaces = &peer["namespaceSelector"];
    let named = &namespaces["matchLabels"]["kubernetes.io/metadata.name"];
    let is_elsewhere = named.is_string() && *named != policy["metadata"]["namespace"];
    let is_in_projects =
        list(&namespaces["matchExpressions"]).any(|one| one["key"] == "shpyrd.io/app" && one["operator"] == "Exists");
    let own = &policy["spec"]["podSelector"]["matchLabels"];
    let mut labels = peer["podSelector"]["matchLabels"].as_object().into_iter().flatten();
    is_elsewhere || is_in_projects || labels.any(|(key, value)| own.get(key).is_some_and(|ours| ours != value))
}

#[test]
fn no_installed_policy_with_both_directions_has_its_own_pods_as_peers() {
    let rendered = apps(&["apps.buckets.enabled=true"]);
    let policies = rendered.objects.iter().filter(|object| object.id.kind == "NetworkPolicy");
    let mixed = Vec::from_iter(policies.filter(|object| list(&object.body["spec"]["policyTypes"]).count() != 1));
    assert!(!mixed.is_empty());
    for policy in mixed {
        for (direction, peers) in [("ingress", "from"), ("egress", "to")] {
            for rule in list(&policy.body["spec"][direction]) {
                let is_safe = rule[peers][0].is_object() && list(&rule[peers]).all(|peer| is_apart(peer, &policy.body));
                assert!(is_safe, "{} needs one policy for each direction: {rule}", policy.id);
            }
        }
    }
}
