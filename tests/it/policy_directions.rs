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

#[test]
fn the_backup_jobs_of_a_project_reach_private_addresses_only_at_the_backup_location() {
    let recipient = "backup.recipients=age16k4nyayu6mtu5rffjpg52g3ncyx29hxrhg37a2d64u9f4hrmhcsqk9a7gm";
    for (endpoint, network, port, namespace) in [
        ("http://10.0.0.9:9000", "10.0.0.9/32", 9000, None),
        ("https://s3.example.com/base", "0.0.0.0/0", 443, None),
        ("http://minio.storage.svc:80", "0.0.0.0/0", 80, Some("storage")),
    ] {
        let (endpoint, nodes) = (format!("backup.endpoint={endpoint}"), "network.nodeNetworks=198.20.0.1/32");
        let rendered = apps(&["backup.url=s3://backups/one", "backup.secret=s3", recipient, &endpoint, nodes]);
        let egress = |name: &str| {
            let policy = rendered.objects.iter().find(|object| object.id.name == name).unwrap();
            Vec::from_iter(list(&policy.body["spec"]["egress"]))
        };
        let rules = egress("bko-apps-egress");
        assert_eq!(rules[3], egress("buildkit-operator-daemon-egress")[1], "the internet");
        assert!(list(&rules[3]["to"][0]["ipBlock"]["except"]).any(|closed| closed == "198.20.0.1/32"));
        let location = rules[4 + usize::from(namespace.is_some())];
        assert!(location["to"][1]["ipBlock"]["cidr"] == network && location["ports"][0]["port"] == port, "{location}");
        let whole = &rules[4]["to"][0]["namespaceSelector"]["matchLabels"]["kubernetes.io/metadata.name"];
        assert_eq!(whole.as_str(), namespace);
    }
}
