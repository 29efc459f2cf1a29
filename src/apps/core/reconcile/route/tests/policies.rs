//! The policies of a project under kube-router, which applies all rules of a policy with both types in either direction.

use super::*;

#[test]
fn a_policy_has_both_directions_only_if_each_allows_everything_within_the_project() {
    let world = World::running(json!({"allow": ["other"]}));
    let policies = world.observed.objects.iter().filter(|object| object["kind"] == "NetworkPolicy");
    let mixed = Vec::from_iter(policies.filter(|policy| policy["spec"]["policyTypes"][1].is_string()));
    assert!(!mixed.is_empty());
    for policy in mixed {
        for (direction, peers) in [("ingress", "from"), ("egress", "to")] {
            let rule = &policy["spec"][direction][0];
            assert!(rule["ports"].is_null() && rule[peers][0] == json!({"podSelector": {}}), "{policy}");
        }
    }
}

#[test]
fn the_policy_of_rehearsals_is_narrowed_after_the_other_one_exists() {
    let mut world = World::running(json!({}));
    let ingress = world.object("NetworkPolicy", "shop-rehearsal.ingress");
    let mut both = world.object("NetworkPolicy", "shop-rehearsal");
    both["spec"]["policyTypes"] = json!(["Ingress", "Egress"]);
    both["spec"]["ingress"] = ingress["spec"]["ingress"].clone();
    both["metadata"]["annotations"] = json!({});
    world.remove(&ingress);
    world.put(both);
    let writes = world.plan().writes;
    let [Write::Create(first), Write::Update(second)] = writes.as_slice() else { panic!("{writes:?}") };
    assert_eq!(first["spec"]["policyTypes"], json!(["Ingress"]));
    assert_eq!(second["spec"]["policyTypes"], json!(["Egress"]));
}
