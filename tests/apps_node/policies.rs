//! What the cluster's NetworkPolicies say of its pods. The node's network does not enforce them, so they are
//! evaluated here, by the rules of Kubernetes.

use std::net::Ipv4Addr;

use anyhow::{Context as _, Result, ensure};
use bko_testkit::installation::{BUILDS, OPERATOR};
use serde_json::Value;

use crate::world::{World, items, name, text};

struct Cluster {
    namespaces: Value,
    policies: Value,
}

pub(crate) async fn keep_projects_apart(world: &World) -> Result<()> {
    let policies = world.get("/apis/networking.k8s.io/v1/networkpolicies").await?;
    let cluster = Cluster { namespaces: world.get("/api/v1/namespaces").await?, policies };
    let pod = async |namespace: &str, labels: &str| {
        let list = world.get(&format!("/api/v1/namespaces/{namespace}/pods?labelSelector={labels}")).await?;
        let placed = items(&list["items"]).iter().find(|pod| pod["status"]["podIP"].is_string());
        placed.cloned().with_context(|| format!("{namespace} has no pod with {labels}"))
    };
    let web = pod("app-hello", "shpyrd.io/process%3Dweb").await?;
    let worker = pod("app-hello", "shpyrd.io/process%3Dworker").await?;
    let stranger = pod("app-other", "shpyrd.io/process%3Dweb").await?;
    let build = pod("app-hello", "shpyrd.io/build").await?;
    let farm = pod(OPERATOR, "app.kubernetes.io/component%3Dbuildd").await?;
    let registry = pod("bko-apps", "app.kubernetes.io/name%3Dbko-apps-registry").await?;
    let controller = pod("bko-apps", "app.kubernetes.io/name%3Dbko-apps").await?;
    let daemon = pod(BUILDS, "").await?;
    let mut wrong = Vec::new();
    for (from, to, port, want) in [
        (&worker, &web, 8080, true),
        (&stranger, &web, 8080, false),
        (&web, &stranger, 8080, false),
        (&daemon, &web, 8080, false),
        (&web, &farm, 8080, false),
        (&web, &farm, 8443, false),
        (&web, &daemon, 1234, false),
        // What a deploy needs.
        (&build, &farm, 8443, true),
        (&build, &daemon, 1234, true),
        (&build, &registry, 5001, true),
        (&daemon, &registry, 5000, true),
        (&daemon, &registry, 5001, true),
        (&controller, &registry, 5000, true),
        (&controller, &registry, 5001, true),
    ] {
        if (cluster.allows("Egress", from, to, port) && cluster.allows("Ingress", to, from, port)) != want {
            wrong.push(format!("{} to {}:{port}: want {want}", name(from), name(to)));
        }
    }
    ensure!(wrong.is_empty(), "{wrong:#?}");
    Ok(())
}

impl Cluster {
    /// Whether the policies of `pod` let it speak with `peer` in this direction.
    fn allows(&self, direction: &str, pod: &Value, peer: &Value, port: u64) -> bool {
        let (peers, server) = if direction == "Egress" { ("to", peer) } else { ("from", pod) };
        let applies = |policy: &&Value| {
            policy["metadata"]["namespace"] == pod["metadata"]["namespace"]
                && selects(&policy["spec"]["podSelector"], pod)
                && items(&policy["spec"]["policyTypes"]).iter().any(|it| it == direction)
        };
        let policies: Vec<_> = items(&self.policies["items"]).iter().filter(applies).collect();
        let mut rules = policies.iter().flat_map(|policy| items(&policy["spec"][direction.to_lowercase()]));
        policies.is_empty()
            || rules.any(|rule| {
                none_or_any(&rule["ports"], |entry| is_port(entry, server, port))
                    && none_or_any(&rule[peers], |entry| self.is_peer(entry, pod, peer))
            })
    }

    /// An `ipBlock` holds for pods too, as in most networks.
    fn is_peer(&self, entry: &Value, pod: &Value, peer: &Value) -> bool {
        if let Some(block) = entry.get("ipBlock") {
            return contains(&block["cidr"], peer) && !items(&block["except"]).iter().any(|it| contains(it, peer));
        }
        let home = &peer["metadata"]["namespace"];
        let is_there = entry.get("namespaceSelector").map_or(*home == pod["metadata"]["namespace"], |selector| {
            items(&self.namespaces["items"]).iter().any(|it| home == name(it) && selects(selector, it))
        });
        is_there && selects(&entry["podSelector"], peer)
    }
}

fn none_or_any(list: &Value, holds: impl Fn(&Value) -> bool) -> bool {
    items(list).is_empty() || items(list).iter().any(holds)
}

fn is_port(entry: &Value, server: &Value, port: u64) -> bool {
    let mut declared = items(&server["spec"]["containers"]).iter().flat_map(|container| items(&container["ports"]));
    entry["protocol"] == "TCP"
        && match entry["port"].as_u64() {
            Some(first) => (first..=entry["endPort"].as_u64().unwrap_or(first)).contains(&port),
            None => {
                entry["port"].is_null() || declared.any(|it| it["name"] == entry["port"] && it["containerPort"] == port)
            }
        }
}

fn contains(cidr: &Value, pod: &Value) -> bool {
    let bits = |address: &str| address.parse::<Ipv4Addr>().ok().map(|address| u64::from(address.to_bits()));
    let (network, length) = text(cidr).split_once('/').unwrap();
    let address = bits(text(&pod["status"]["podIP"])).unwrap();
    bits(network).is_some_and(|network| (network ^ address) >> (32 - length.parse::<u32>().unwrap()) == 0)
}

fn selects(selector: &Value, object: &Value) -> bool {
    let labels = &object["metadata"]["labels"];
    selector["matchLabels"].as_object().into_iter().flatten().all(|(key, value)| labels[key] == *value)
        && items(&selector["matchExpressions"]).iter().all(|expression| {
            let value = &labels[text(&expression["key"])];
            match text(&expression["operator"]) {
                "In" => items(&expression["values"]).contains(value),
                "NotIn" => !items(&expression["values"]).contains(value),
                "Exists" => !value.is_null(),
                _ => value.is_null(),
            }
        })
}
