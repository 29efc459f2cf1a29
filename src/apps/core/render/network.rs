//! Who reaches a project, and whom it reaches.

use bko_base::network::{IpNet, ranges};
use bko_workload::parts::peer;
use bko_workload::traffic::{
    dns_rule, egress_rule, egress_spec, having, ingress_rule, ingress_spec, ip_block, lacking,
};
use k8s_openapi::api::core::v1::{Service, ServicePort, ServiceSpec};
use k8s_openapi::api::networking::v1::{
    NetworkPolicy, NetworkPolicyEgressRule, NetworkPolicyIngressRule, NetworkPolicyPeer, NetworkPolicySpec,
};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{LabelSelector, ObjectMeta};
use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;
use serde_json::{Value, json};

use super::process::PORT;
use super::{labels, owned_by, rehearsal, selector};
use crate::api::{App, Exposure, Protocol, label};
use crate::bindings::AddonKind;
use crate::config::{Config, NAMESPACE, Routing, RoutingMode};
use crate::validate::WEB;
use crate::{edge, project, validate};

pub(crate) fn service(metadata: ObjectMeta, app: &str, name: &str, port: i32, protocol: Option<Protocol>) -> Service {
    let port = ServicePort {
        name: Some(PORT.into()),
        port: if name == WEB { 80 } else { port },
        target_port: Some(IntOrString::String(PORT.into())),
        app_protocol: (protocol == Some(Protocol::H2c)).then(|| "kubernetes.io/h2c".into()),
        ..ServicePort::default()
    };
    let selector = Some(labels(&[(label::APP, app), (label::PROCESS, name)]));
    let spec = ServiceSpec { selector, ports: Some(vec![port]), ..ServiceSpec::default() };
    Service { metadata, spec: Some(spec), status: None }
}

/// The Ingress or HTTPRoute that leads these hosts to the Service of `web`, whose name it has. Each of `paths` is a
/// prefix with the Service that it leads to instead.
///
/// The order of the keys is part of the stored hash, so this is not built from types. After a rollback, a changed hash
/// would make an earlier release replace each Ingress, and drop the default class that the API server filled in.
pub(crate) fn route(metadata: &ObjectMeta, hosts: &[String], paths: &[(String, String)], routing: &Routing) -> Value {
    let service = &metadata.name;
    if routing.mode == RoutingMode::GatewayApi {
        let (namespace, name) = routing.gateway.split_once('/').unwrap_or_default();
        let mut rules = vec![json!({"backendRefs": [{"name": service, "port": 80}]})];
        rules.extend(paths.iter().map(|(prefix, service)| {
            let matches = json!([{"path": {"type": "PathPrefix", "value": prefix}}]);
            json!({"matches": matches, "backendRefs": [{"name": service, "port": 80}]})
        }));
        let spec = json!({
            "parentRefs": [{"namespace": namespace, "name": name}],
            "hostnames": hosts,
            "rules": rules,
        });
        return json!({"apiVersion": "gateway.networking.k8s.io/v1", "kind": "HTTPRoute", "metadata": metadata, "spec": spec});
    }
    let path = |prefix: &str, service: Option<&String>| json!({"path": prefix, "pathType": "Prefix", "backend": {"service": {"name": service, "port": {"number": 80}}}});
    let further = paths.iter().map(|(prefix, service)| path(prefix, Some(service)));
    let paths = Vec::from_iter([path("/", service.as_ref())].into_iter().chain(further));
    let rules: Vec<Value> = hosts.iter().map(|host| json!({"host": host, "http": {"paths": paths}})).collect();
    let mut spec = json!({"rules": rules});
    if !routing.ingress_class.is_empty() {
        spec["ingressClassName"] = routing.ingress_class.as_str().into();
    }
    json!({"apiVersion": "networking.k8s.io/v1", "kind": "Ingress", "metadata": metadata, "spec": spec})
}

/// The servers of add-ons have policies of their own, so whom an app lets in reaches none of them. So have the pods of
/// a rehearsal.
fn app_pods() -> LabelSelector {
    let servers = AddonKind::ALL.into_iter().filter(|kind| kind.has_server()).map(AddonKind::label);
    lacking(&Vec::from_iter(servers.chain([label::REHEARSAL])))
}

fn namespace(name: impl AsRef<str>) -> NetworkPolicyPeer {
    let namespace_selector = Some(selector(&[("kubernetes.io/metadata.name", name.as_ref())]));
    NetworkPolicyPeer { namespace_selector, ..NetworkPolicyPeer::default() }
}

fn edge_pods() -> NetworkPolicyPeer {
    peer(Some(edge::NAMESPACE), &[("app.kubernetes.io/name", edge::NAME)])
}

/// In IPv6 a cluster often has public addresses, which only its administrator knows.
fn internet(config: &Config) -> Vec<NetworkPolicyPeer> {
    let named = config.closed_networks.iter().chain(&config.server_addresses).cloned();
    let closed = Vec::from_iter(ranges::internal().iter().map(IpNet::to_string).chain(named));
    let without_closed = |all: &str| {
        let of_family = closed.iter().filter(|network| network.contains(':') == all.contains(':'));
        ip_block(all, &Vec::from_iter(of_family.map(String::as_str)))
    };
    ["0.0.0.0/0", "::/0"].map(without_closed).into()
}

/// The edge, and the load balancers that are no pods.
pub(super) fn balancer_peers(config: &Config) -> Vec<NetworkPolicyPeer> {
    let mut from: Vec<_> = config.routing.networks.iter().map(|cidr| ip_block(cidr, &[])).collect();
    if config.routing.mode == RoutingMode::Edge {
        from.push(edge_pods());
    }
    from
}

/// Lets them reach `web`.
fn balancers(app: &App, config: &Config) -> Option<NetworkPolicySpec> {
    let from = balancer_peers(config);
    let is_reached = !from.is_empty() && app.spec.exposure != Some(Exposure::Internal);
    let rule = NetworkPolicyIngressRule { from: Some(from), ports: None };
    is_reached.then(|| ingress_spec(selector(&[(label::PROCESS, WEB)]), vec![rule]))
}

/// The way to the S3 API of Garage.
fn to_garage() -> NetworkPolicyEgressRule {
    let garage = peer(Some(NAMESPACE), &[("app.kubernetes.io/name", "bko-apps-garage")]);
    egress_rule(vec![garage], &[3900])
}

/// The way to the public addresses of apps and of the console. kube-proxy turns a load balancer's address into that of
/// a pod behind it before a policy judges the connection, so the rule for the internet does not cover them.
fn to_public_addresses(config: &Config) -> Option<NetworkPolicyEgressRule> {
    let (to, ports) = match config.routing.mode {
        RoutingMode::Edge => (vec![edge_pods()], &edge::PUBLIC_PORTS[..]),
        _ => (Vec::from_iter(config.routing.namespaces.iter().map(namespace)), &config.routing_ports[..]),
    };
    // An empty list would allow every peer, or every port.
    (!to.is_empty() && !ports.is_empty()).then(|| egress_rule(to, ports))
}

/// The same way where a server's address is translated outside of it, and so stays the connection's destination.
fn to_servers(config: &Config) -> Option<NetworkPolicyEgressRule> {
    let to = Vec::from_iter(config.server_addresses.iter().map(|cidr| ip_block(cidr, &[])));
    (config.routing.mode == RoutingMode::Edge && !to.is_empty()).then(|| egress_rule(to, &[80, config.edge.https_port]))
}

/// The pods of a rehearsal reach only each other's scratch servers, which the project's restores may fill, and the
/// rehearsed processes of an update. The policies are there between rehearsals too, so that no such pod is ever without
/// them.
///
/// Each direction has its own policy. kube-router applies all rules of a policy with both types to a packet in either
/// direction, so the ingress rule would also let these pods out to each other's closed ports.
fn rehearsals(name: &str) -> [(String, NetworkPolicySpec); 2] {
    let own = NetworkPolicyPeer { pod_selector: Some(having(label::REHEARSAL)), ..NetworkPolicyPeer::default() };
    let restores = peer(Some("bko-backup"), &[("shpyrd.io/dump-of", &project::namespace(name))]);
    // All ports are open, so that a pod which cannot reach one knows that its egress is filtered.
    let from_own = NetworkPolicyIngressRule { from: Some(vec![own.clone()]), ports: None };
    let [to_postgres, to_mariadb] = [5432, 3306].map(|port| ingress_rule(vec![restores.clone()], port));
    let ingress = ingress_spec(having(label::REHEARSAL), vec![from_own, to_postgres, to_mariadb]);
    let processes =
        NetworkPolicyPeer { pod_selector: Some(having(label::REHEARSED_PROCESS)), ..NetworkPolicyPeer::default() };
    let to_processes = NetworkPolicyEgressRule { to: Some(vec![processes]), ports: None };
    let rules = vec![egress_rule(vec![own.clone()], &rehearsal::PORTS), dns_rule(&[own]), to_processes];
    let egress = egress_spec(having(label::REHEARSAL), rules);
    // In an upgrade the second still has both directions. It may lose one only after the first is written.
    let policy = rehearsal::policy(name);
    [(format!("{policy}.ingress"), ingress), (policy, egress)]
}

/// One for the app's pods, one that also lets builds reach the farm and the registry, one for load balancers, and two
/// for rehearsals.
pub(crate) fn policies(app: &App, name: &str, config: &Config) -> Vec<NetworkPolicy> {
    let to = |peers: Vec<NetworkPolicyPeer>| NetworkPolicyEgressRule { to: Some(peers), ports: None };
    let own = NetworkPolicyPeer { pod_selector: Some(LabelSelector::default()), ..NetworkPolicyPeer::default() };
    let allowed =
        app.spec.allow.iter().filter(|other| validate::name(other).is_ok()).map(|other| project::namespace(other));
    let from = [own.clone()].into_iter().chain(allowed.chain(config.routing.namespaces.iter().cloned()).map(namespace));
    // Each other project decides by its own policy whom it lets in.
    let projects = NetworkPolicyPeer { namespace_selector: Some(having(label::APP)), ..NetworkPolicyPeer::default() };
    // Both directions allow everything among these pods, so neither can widen the other under kube-router.
    let mut all = NetworkPolicySpec {
        pod_selector: Some(app_pods()),
        policy_types: Some(vec!["Ingress".into(), "Egress".into()]),
        ingress: Some(vec![NetworkPolicyIngressRule { from: Some(from.collect()), ports: None }]),
        egress: Some(vec![to(vec![own, projects]), dns_rule(&config.dns_peers)]),
    };
    // A drill has production's credentials, and its values may still name production's servers.
    let outside = |rule: Option<NetworkPolicyEgressRule>| rule.filter(|_| !config.drill);
    let further = [
        outside(Some(to(internet(config)))),
        config.garage.as_ref().map(|_| to_garage()),
        to_public_addresses(config),
        outside(to_servers(config)),
    ];
    all.egress.get_or_insert_default().extend(further.into_iter().flatten());
    let platform = config.farm_namespaces.iter().map(String::as_str).chain([NAMESPACE]);
    let builds = egress_spec(having(label::BUILD), vec![to(platform.map(namespace).collect())]);
    let mut specs = vec![(name.to_owned(), all), (format!("{name}-build"), builds)];
    specs.extend(balancers(app, config).map(|spec| (format!("{name}-{WEB}"), spec)));
    let owned = |(policy, spec)| NetworkPolicy { metadata: owned_by(app, name, policy), spec: Some(spec) };
    specs.into_iter().chain(rehearsals(name)).map(owned).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_ingress_in_a_project_has_the_text_whose_hash_is_stored() {
        let config: Config = r#"{"routing": {"mode": "ingress", "domain": "apps.example"}}"#.parse().unwrap();
        let metadata = ObjectMeta { name: Some("web".into()), ..ObjectMeta::default() };
        let stored = concat!(
            r#"{"apiVersion":"networking.k8s.io/v1","kind":"Ingress","metadata":{"name":"web"},"spec":{"rules":["#,
            r#"{"host":"a.example","http":{"paths":[{"path":"/","pathType":"Prefix","#,
            r#""backend":{"service":{"name":"web","port":{"number":80}}}}]}}]}}"#,
        );
        assert_eq!(route(&metadata, &["a.example".into()], &[], &config.routing).to_string(), stored);
    }

    #[test]
    fn the_networks_of_a_load_balancer_reach_web_of_an_app_that_is_not_internal() {
        let config: Config = r#"{"routing": {"networks": ["192.0.2.0/24"]}}"#.parse().unwrap();
        let mut app = App::new("shop", Default::default());
        let want = json!({
            "podSelector": {"matchLabels": {label::PROCESS: "web"}},
            "policyTypes": ["Ingress"],
            "ingress": [{"from": [{"ipBlock": {"cidr": "192.0.2.0/24"}}]}],
        });
        assert_eq!(json!(policies(&app, "shop", &config))[2]["spec"], want);
        assert_eq!(policies(&app, "shop", &Config::default()).len(), 4);
        app.spec.exposure = Some(Exposure::Internal);
        assert_eq!(policies(&app, "shop", &config).len(), 4);
    }

    #[test]
    fn a_project_reaches_only_the_s3_port_of_garage_and_only_where_there_is_one() {
        let config: Config = r#"{"garage": {"endpoint": "", "admin": "", "tokenFile": ""}}"#.parse().unwrap();
        let last = |config: &Config| {
            json!(policies(&App::new("shop", Default::default()), "shop", config))[0]["spec"]["egress"][3].clone()
        };
        assert_eq!(last(&config)["ports"], json!([{"port": 3900, "protocol": "TCP"}]));
        assert!(last(&Config::default()).is_null());
    }

    #[test]
    fn only_one_policy_lets_a_rehearsal_out_and_it_opens_only_scratch_servers() {
        let all = json!(policies(&App::new("shop", Default::default()), "shop", &Config::default()));
        let left_out = json!({"key": label::REHEARSAL, "operator": "DoesNotExist"});
        assert!(all[0]["spec"]["podSelector"]["matchExpressions"].as_array().unwrap().contains(&left_out));
        let own = json!({"podSelector": {"matchExpressions": [{"key": label::REHEARSAL, "operator": "Exists"}]}});
        let ports = [3306, 5432, 5433, 6379, 9000].map(|port| json!({"port": port, "protocol": "TCP"}));
        let dns = ["UDP", "TCP"].map(|protocol| json!({"port": 53, "protocol": protocol}));
        let processes = json!({"podSelector": having(label::REHEARSED_PROCESS)});
        assert_eq!(all[3]["metadata"]["name"], "shop-rehearsal");
        let want = json!([{"to": [own], "ports": ports}, {"to": [own], "ports": dns}, {"to": [processes]}]);
        assert_eq!(all[3]["spec"]["egress"], want);
    }

    /// The rules of all pods beyond those for projects, DNS and the internet.
    fn further_egress(config: &Value) -> Value {
        let config: Config = bko_base::json::from_value(config).unwrap();
        let all = json!(policies(&App::new("shop", Default::default()), "shop", &config)[0]);
        json!(all["spec"]["egress"].as_array().unwrap()[3..])
    }

    #[test]
    fn a_project_reaches_only_the_public_ports_of_the_edge() {
        let want = json!([{
            "to": [{
                "namespaceSelector": {"matchLabels": {"kubernetes.io/metadata.name": "bko-apps-edge"}},
                "podSelector": {"matchLabels": {"app.kubernetes.io/name": "bko-edge"}},
            }],
            "ports": [{"port": 8000, "protocol": "TCP"}, {"port": 8443, "protocol": "TCP"}],
        }]);
        assert_eq!(further_egress(&json!({"routing": {"mode": "edge"}})), want);
    }

    #[test]
    fn a_project_reaches_another_ingress_controller_only_on_the_ports_that_are_named() {
        let egress = |namespaces: &[&str], ports: &[u16]| {
            further_egress(&json!({"routing": {"mode": "ingress", "namespaces": namespaces}, "routingPorts": ports}))
        };
        let want = json!([{
            "to": [{"namespaceSelector": {"matchLabels": {"kubernetes.io/metadata.name": "nginx"}}}],
            "ports": [{"port": 443, "protocol": "TCP"}],
        }]);
        assert_eq!(egress(&["nginx"], &[443]), want);
        assert_eq!([egress(&["nginx"], &[]), egress(&[], &[443])], [json!([]), json!([])]);
    }

    #[test]
    fn in_a_drill_no_policy_lets_a_pod_out_of_the_cluster() {
        let config = json!({"drill": true, "routing": {"mode": "edge"}, "serverAddresses": ["203.0.113.7/32"]});
        let all =
            policies(&App::new("shop", Default::default()), "shop", &bko_base::json::from_value(&config).unwrap());
        let rules = Vec::from_iter(all.into_iter().flat_map(|policy| policy.spec.unwrap().egress.unwrap_or_default()));
        let is_inside = |rule: &&NetworkPolicyEgressRule| {
            rule.to.as_ref().is_some_and(|to| !to.is_empty() && to.iter().all(|peer| peer.ip_block.is_none()))
        };
        let outside = rules.iter().filter(|rule| !is_inside(rule) && **rule != dns_rule(&Config::default().dns_peers));
        assert_eq!((rules.len(), json!(Vec::from_iter(outside))), (7, json!([])));
    }

    #[test]
    fn a_closed_network_is_no_part_of_the_internet_of_its_family() {
        let config: Config = r#"{"closedNetworks": ["2001:db8::/56", "192.0.2.0/24"]}"#.parse().unwrap();
        let all = json!(policies(&App::new("shop", Default::default()), "shop", &config)[0]);
        let except = |family: usize| all["spec"]["egress"][2]["to"][family]["ipBlock"]["except"].to_string();
        assert!(except(0).ends_with(r#""198.18.0.0/15","192.0.2.0/24"]"#), "{}", except(0));
        assert!(except(1).ends_with(r#""fe80::/10","2001:db8::/56"]"#), "{}", except(1));
    }

    #[test]
    fn a_project_asks_the_resolvers_of_the_configuration_on_port_53_only() {
        let config: Config = r#"{"dnsPeers": [{"ipBlock": {"cidr": "172.20.0.10/32"}}]}"#.parse().unwrap();
        let all = &policies(&App::new("shop", Default::default()), "shop", &config)[0];
        let want = json!({
            "to": [{"ipBlock": {"cidr": "172.20.0.10/32"}}],
            "ports": [{"port": 53, "protocol": "UDP"}, {"port": 53, "protocol": "TCP"}],
        });
        assert_eq!(json!(all)["spec"]["egress"][1], want);
        assert!(r#"{"dnsPeers": []}"#.parse::<Config>().unwrap_err().starts_with("dnsPeers: "));
    }

    #[test]
    fn a_project_reaches_its_server_only_at_the_ports_of_the_edge() {
        let given = json!({"routing": {"mode": "edge"}, "serverAddresses": ["203.0.113.7/32"]});
        let want = json!({
            "to": [{"ipBlock": {"cidr": "203.0.113.7/32"}}],
            "ports": [{"port": 80, "protocol": "TCP"}, {"port": 443, "protocol": "TCP"}],
        });
        assert_eq!(further_egress(&given)[1], want);
        assert_eq!(further_egress(&json!({"serverAddresses": ["203.0.113.7/32"]})), json!([]));
        let internet = json!(internet(&bko_base::json::from_value(&given).unwrap()));
        assert_eq!(internet[0]["ipBlock"]["except"].as_array().unwrap().last().unwrap(), "203.0.113.7/32");
    }
}
