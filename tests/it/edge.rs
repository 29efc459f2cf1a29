//! What the installer renders for the edge and the console. `tests/node/apps` runs it.

mod passes;
mod start;

use std::collections::BTreeSet;

use bko_apps_core::api::Issuer;
use bko_apps_core::edge::{self, CertificateRequest, CertificateSource, annotation, provided};
use bko_apps_core::project;
use bko_apps_install::{configuration, next_steps};
use bko_core::manifest::Rendered;
use serde_json::{Value, json};

use crate::apps::{apps, body, find, list, pod};
use crate::rendering::embedded;

const TRAEFIK: &str = "Deployment bko-apps-edge/bko-edge";
const CONSOLE: &str = "Deployment bko-console/console";
const SERVICE: &str = "Service bko-apps-edge/bko-edge";
const DOMAIN: &str = "apps.routing.domain=apps.example.org";
const EMAIL: &str = "edge.certificates.acme.email=ops@example.org";
const ISSUER: &str = "edge.certificates.certManager.name=corp";
const SOLVER: &str = "edge.certificates.dns01={cloudflare: {apiTokenSecretRef: {name: dns, key: token}}}";

/// One of Traefik's two files.
fn file(rendered: &Rendered, name: &str) -> Value {
    serde_json::from_str(body(rendered, "ConfigMap bko-apps-edge/bko-edge")["data"][name].as_str().unwrap()).unwrap()
}

/// What these rules grant, as `VERB RESOURCE.GROUP`.
pub(crate) fn grants(rules: &Value) -> BTreeSet<String> {
    let mut all = BTreeSet::new();
    for rule in list(rules) {
        for (resource, verb) in
            list(&rule["resources"]).flat_map(|one| list(&rule["verbs"]).map(move |verb| (one, verb)))
        {
            all.insert(format!("{verb} {resource}.{}", rule["apiGroups"][0]).replace('"', ""));
        }
    }
    all
}

#[test]
fn other_modes_have_neither_edge_nor_console_but_keep_the_keys() {
    let rendered = apps(&["apps.routing.mode=none"]);
    for object in &rendered.objects {
        let id = object.id.to_string();
        assert!(!id.contains(edge::NAMESPACE) && !id.contains("console"), "{id}");
    }
    for name in [edge::AUTHORITY_SECRET, edge::ACCOUNT_SECRET] {
        // Whatever is rendered here is the installer's field, which it would take back from the controller.
        let fields = body(&rendered, &format!("Secret bko-apps/{name}")).as_object().unwrap().keys();
        assert_eq!(Vec::from_iter(fields), ["apiVersion", "kind", "metadata"]);
    }
}

#[test]
fn traefik_reads_only_its_namespace_and_calls_nobody() {
    let rendered = apps(&[]);
    let settings = file(&rendered, "static.yaml");
    assert_eq!(settings["global"], json!({"checkNewVersion": false, "sendAnonymousUsage": false}));
    let provider = &settings["providers"]["kubernetesIngress"];
    assert_eq!([&provider["namespaces"], &provider["ingressClass"]], [&json!([edge::NAMESPACE]), &json!(edge::CLASS)]);
    assert_eq!(settings["entryPoints"]["admin"]["address"], format!(":{}", edge::ADMIN_PORT));
    assert!(settings["api"] == json!({"dashboard": false}) && settings.get("accessLog").is_none());
    let is_traefik = |subject: &Value| subject["name"] == edge::NAME;
    let bindings = rendered.objects.iter().filter(|object| list(&object.body["subjects"]).any(is_traefik));
    assert_eq!(Vec::from_iter(bindings.map(|object| object.id.to_string())), ["RoleBinding bko-apps-edge/bko-edge"]);
    let rights = grants(&body(&rendered, "Role bko-apps-edge/bko-edge")["rules"]);
    assert!(rights.len() == 8 && rights.iter().all(|right| right.starts_with("list ") || right.starts_with("watch ")));
}

#[test]
#[ignore = "make test-full PART=variants"]
fn in_variants_with_the_log_store_the_edge_logs_only_failed_and_slow_requests_unless_all_are_asked_for() {
    let access_log = |more: &[&str]| {
        let rendered = apps(&[&["apps.drains.enabled=true", "apps.logs.enabled=true"], more].concat());
        file(&rendered, "static.yaml")["accessLog"].take()
    };
    let failures = access_log(&[]);
    assert_eq!(failures["filters"], json!({"statusCodes": ["500-599"], "minDuration": "2s"}));
    assert!(failures["fields"]["defaultMode"] == "drop" && failures["fields"]["names"].get("ClientHost").is_none());
    let dropped = json!({"defaultMode": "drop"});
    assert_eq!(failures["fields"]["queryParameters"], dropped);
    // Traefik before 3.7.2 does not start with this option.
    assert!(access_log(&["edge.logQueries=true"])["fields"].get("queryParameters").is_none());

    let fields = json!({"headers": failures["fields"]["headers"], "queryParameters": dropped});
    assert_eq!(access_log(&["edge.accessLog=true"]), json!({"format": "json", "fields": fields}));
    let unstored = file(&apps(&["edge.accessLog=true"]), "static.yaml")["accessLog"].take();
    assert_eq!(unstored, json!({"format": "json", "fields": {"queryParameters": dropped}}));
}

#[test]
fn the_controller_has_the_rights_that_routes_and_certificates_ask_for() {
    let rendered = apps(&["edge.certificates.wildcardSecret=star"]);
    let needed = json!(project::rules(&[project::EDGE, bko_apps_certificates::RIGHTS].concat()));
    assert_eq!(grants(&body(&rendered, "Role bko-apps-edge/bko-apps-edge")["rules"]), grants(&needed));
    let own = list(&body(&rendered, "Role bko-apps/bko-apps-edge")["rules"]);
    let own = Vec::from_iter(own.map(|rule| [&rule["resourceNames"], &rule["verbs"]]));
    let keys = [edge::AUTHORITY_SECRET, edge::ACCOUNT_SECRET];
    assert_eq!(json!(own), json!([[keys, ["get", "list", "watch", "update"]], [["star"], ["get"]]]));
}

#[test]
fn the_file_provides_what_routes_name_and_exposes_nothing_else() {
    let dynamic = file(&apps(&[DOMAIN]), "dynamic.yaml");
    let http = &dynamic["http"];
    for (section, names) in [
        ("middlewares", &[provided::WAKING, provided::MAINTENANCE, provided::RETRY][..]),
        ("serversTransports", &[provided::KEPT, provided::FRESH]),
    ] {
        names.iter().for_each(|name| assert!(http[section][name.trim_end_matches("@file")].is_object(), "{name}"));
    }
    let checks = list(&http["middlewares"]["waking"]["chain"]["middlewares"]);
    let checks = checks.map(|name| http["middlewares"][name.as_str().unwrap()]["forwardAuth"]["address"].as_str());
    let last = Vec::from_iter(checks.map(|address| address.unwrap().ends_with("/edge/wake?last=true")));
    assert_eq!(last, [false, false, false, false, false, true]);
    assert_eq!(http["routers"]["api"]["entryPoints"], json!(["admin"]));
    let console = "HostRegexp(`^shpyrd[.]apps[.]example[.]org[.]?$`) || Host(`none.invalid`)";
    assert_eq!(http["routers"]["console"]["rule"], console);
    let servers = |router: &str| {
        &http["services"][http["routers"][router]["service"].as_str().unwrap()]["loadBalancer"]["servers"]
    };
    assert_eq!(*servers("console"), json!([{"url": "http://console.bko-console.svc:8082"}]));
    assert_eq!(*servers("challenge"), json!([{"url": "http://console.bko-console.svc"}]));
    assert_eq!(dynamic["tls"]["options"]["default"]["minVersion"], "VersionTLS12");
}

#[test]
fn sites_find_their_middlewares_and_services_and_no_public_app_needs_a_plugin() {
    use provided::{COMPRESS, HSTS, HSTS_SUBDOMAINS, REQUEST_HEADERS, TO_APEX, TO_WWW};
    let rendered = apps(&[DOMAIN]);
    let (settings, dynamic) = (file(&rendered, "static.yaml"), file(&rendered, "dynamic.yaml"));
    for name in [REQUEST_HEADERS, COMPRESS, HSTS, HSTS_SUBDOMAINS, TO_WWW, TO_APEX] {
        assert!(dynamic["http"]["middlewares"][name.trim_end_matches("@file")].is_object(), "{name}");
    }
    for name in [provided::CONSOLE_SERVICE, provided::NO_SERVICE] {
        assert_eq!(body(&rendered, &format!("Service bko-apps-edge/{name}"))["spec"]["ports"][0]["port"], 80);
    }
    // Neither is a plugin fetched, nor does Traefik end when one fails.
    assert_eq!(Vec::from_iter(settings["experimental"].as_object().unwrap().keys()), ["localPlugins"]);
    // Traefik loads all plugins or none, and only at its start. So a pod waits for their sources.
    for source in list(&pod(&rendered, TRAEFIK)["volumes"]).take(2).map(|volume| &volume["configMap"]) {
        let plugin = body(&rendered, &format!("ConfigMap bko-apps-edge/{}", source["name"].as_str().unwrap()));
        assert!(source["optional"].is_null() && plugin["data"]["plugin.go"].is_string());
    }
}

#[test]
fn a_path_matches_whole_segments_and_each_number_of_them_can_be_stripped() {
    let rendered = apps(&[DOMAIN]);
    assert_eq!(file(&rendered, "static.yaml")["providers"]["kubernetesIngress"]["strictPrefixMatching"], true);
    let dynamic = file(&rendered, "dynamic.yaml");
    let middleware = |name: &str| &dynamic["http"]["middlewares"][name.trim_end_matches("@file")];
    assert_eq!(middleware(provided::MALFORMED)["ipAllowList"]["rejectStatusCode"], 400);
    for count in 1..=bko_apps_core::paths::MOST_SEGMENTS {
        let regex = &middleware(&provided::strip_prefix(count))["stripPrefixRegex"]["regex"];
        assert_eq!(*regex, json!([format!("^(/[^/]+){{{count}}}")]));
    }
}

#[test]
fn an_ending_pod_stays_ready_for_as_long_as_it_takes_connections() {
    assert_eq!(file(&apps(&[]), "static.yaml")["ping"]["terminatingStatusCode"], 204);
}

#[test]
fn only_the_check_of_a_sign_in_sees_credentials_and_it_replaces_them() {
    let dynamic = file(&apps(&["console.database.enabled=false"]), "dynamic.yaml");
    let middleware = |name: &str| &dynamic["http"]["middlewares"][name.trim_end_matches("@file")];
    let check = |name: &str| &middleware(name)["forwardAuth"];
    let has = |name, field: &str, header: &str| list(&check(name)[field]).any(|one| one == header);
    for (chain, name, mode) in
        [(provided::AUTHENTICATED, "authenticate", "authenticated"), (provided::IDENTIFIED, "identify", "identified")]
    {
        assert_eq!(middleware(chain)["chain"]["middlewares"], json!(["recall", name, "note"]));
        assert_eq!(middleware("note")["plugin"]["passes"]["replaced"], check(name)["authResponseHeaders"]);
        assert_eq!(check(name)["address"], format!("http://console.bko-console.svc/edge/auth?mode={mode}"));
        assert!(check(name)["trustForwardHeader"] == false && has(name, "authResponseHeaders", "X-Shpyrd-Roles"));
        for header in ["Authorization", "Cookie", "X-Shpyrd-Token"] {
            assert!(has(name, "authRequestHeaders", header) && has(name, "authResponseHeaders", header), "{header}");
            assert!(!has("wake", "authRequestHeaders", header), "{header}");
        }
    }
}

#[test]
fn identity_headers_are_removed_in_every_spelling() {
    let rendered = apps(&[]);
    assert_eq!(
        file(&rendered, "static.yaml")["entryPoints"]["websecure"]["http"]["middlewares"],
        json!(["strip@file"])
    );
    let dynamic = file(&rendered, "dynamic.yaml");
    let headers = dynamic["http"]["middlewares"]["strip"]["headers"]["customRequestHeaders"].as_object().unwrap();
    for name in ["User", "Email", "Name", "Teams", "Roles"] {
        let spellings = headers
            .iter()
            .filter(|(key, _)| key.replace(['_', '.'], "-").eq_ignore_ascii_case(&format!("X-Shpyrd-{name}")));
        assert_eq!(Vec::from_iter(spellings.map(|(_, value)| value)), [""; 9], "{name}");
    }
    assert!(headers.contains_key("X.forwarded.for") && !headers.contains_key("X-Forwarded-For"));
    // gunicorn would take the request's path from them.
    assert_eq!([&headers["Script_name"], &headers["Path_info"]], [""; 2]);
    // Traefik would copy any other name for each request, to give it this form.
    for word in headers.keys().flat_map(|name| name.split('-')) {
        assert_eq!(word, word[..1].to_uppercase() + &word[1..].to_lowercase());
    }
}

#[test]
fn the_edge_fixes_scheme_and_port_and_drops_the_host_that_a_proxy_passes_on() {
    let names = ["X-Forwarded-Proto", "X-Forwarded-Port", "X-Forwarded-Prefix", "X-Forwarded-Host", "X-Real-Ip"];
    for (set, want) in [
        ("edge.httpsPort=8443", json!(["https", "8443", "", null, null])),
        ("edge.trustedProxies=192.0.2.0/24", json!(["https", "443", "", "", ""])),
    ] {
        let dynamic = file(&apps(&[set]), "dynamic.yaml");
        let headers = &dynamic["http"]["middlewares"]["strip"]["headers"]["customRequestHeaders"];
        assert_eq!(json!(names.map(|name| &headers[name])), want, "{set}");
        assert!(
            names.iter().all(|name| headers[name.to_lowercase().replace('-', "_").replacen('x', "X", 1)] == ""),
            "{set}"
        );
    }
}

#[test]
fn connect_is_refused_on_every_entry_point() {
    let rendered = apps(&[]);
    let (settings, dynamic) = (file(&rendered, "static.yaml"), file(&rendered, "dynamic.yaml"));
    let router = &dynamic["http"]["routers"]["connect"];
    let guarded = BTreeSet::from_iter(list(&router["entryPoints"]).filter_map(Value::as_str));
    assert_eq!(guarded, settings["entryPoints"].as_object().unwrap().keys().map(String::as_str).collect());
    assert_eq!([&router["rule"], &router["service"]], ["Method(`CONNECT`) || Host(`none.invalid`)", "noop@internal"]);
}

#[test]
fn only_named_proxies_are_believed() {
    let proxies = "edge.trustedProxies=192.0.2.0/24";
    let trusted = json!({"trustedIPs": ["192.0.2.0/24"]});
    for (set, want) in [
        (&[][..], json!([null, null])),
        (&[proxies], json!([trusted, null])),
        (&[proxies, "edge.proxyProtocol=true"], json!([trusted, trusted])),
    ] {
        let settings = file(&apps(set), "static.yaml");
        for port in ["web", "websecure"].map(|name| &settings["entryPoints"][name]) {
            assert_eq!(json!([port["forwardedHeaders"], port["proxyProtocol"]]), want, "{set:?}");
        }
    }
}

#[test]
#[ignore = "make test-full PART=variants"]
fn in_variants_go_collects_seldom_and_below_the_limit_of_the_pod() {
    let collector = |set: &[&str]| {
        let rendered = apps(set);
        let env = &pod(&rendered, TRAEFIK)["containers"][0]["env"];
        json!(["GOGC", "GOMEMLIMIT"].map(|name| list(env).find(|one| one["name"] == name).map(|one| &one["value"])))
    };
    assert_eq!(collector(&[]), json!(["300", "805306368"]));
    for (limit, bytes) in crate::sample([("1.5Gi", "1207959552"), ("1G", "750000000"), ("2000000000", "1500000000")]) {
        let set = format!("edge.resources.limits.memory={limit}");
        assert_eq!(collector(&[set.as_str()]), json!(["300", bytes]), "{limit}");
    }
    let unlimited = ["edge.resources.requests.memory=0", "edge.resources.limits.memory=0"];
    assert_eq!(collector(&unlimited), json!([null, null]));
}

#[test]
fn a_change_of_either_file_replaces_the_pods_and_no_other_does() {
    let template = |set: &[&str]| body(&apps(set), TRAEFIK)["spec"]["template"].clone();
    let usual = template(&[]);
    for set in ["edge.uploadSeconds=60", "edge.httpsPort=8443"] {
        assert_ne!(template(&[set]), usual, "{set}");
    }
    assert_eq!(template(&["edge.replicas=3", "edge.domains.verify=false", "image=other/image:2"]), usual);
}

#[test]
fn installer_and_controller_agree_on_issuer_and_wildcard() {
    use CertificateSource as Source;
    let secret = Source::Secret { secret: "star".into(), version: String::new() };
    for (set, issuer, is_wildcard, source) in crate::sample([
        (&[][..], Issuer::Platform, true, Source::Platform),
        (&[EMAIL], Issuer::Acme, false, Source::Acme),
        (&[EMAIL, "edge.certificates.issuer=platform"], Issuer::Platform, true, Source::Platform),
        (&[ISSUER], Issuer::CertManager, false, Source::CertManager),
        (&[ISSUER, EMAIL, "edge.certificates.certManager.wildcard=true"], Issuer::Acme, true, Source::CertManager),
        (&[EMAIL, SOLVER], Issuer::Acme, true, Source::CertManager),
        (&["edge.certificates.acme.acceptTerms=true", SOLVER], Issuer::Acme, true, Source::CertManager),
        (&[EMAIL, "edge.certificates.wildcardSecret=star"], Issuer::Acme, true, secret),
    ]) {
        let rendered = apps(&[&[DOMAIN], set].concat());
        let settings = configuration(&rendered).unwrap().edge;
        assert_eq!((settings.issuer, settings.wildcard), (issuer, is_wildcard), "{set:?}");
        let (label, name) = if is_wildcard { ("*", edge::WILDCARD) } else { (edge::CONSOLE_LABEL, "console-tls") };
        let marker = body(&rendered, "Ingress bko-apps-edge/loaded");
        let asked = marker["metadata"]["annotations"][annotation::CERTIFICATES].as_str().unwrap();
        let want = CertificateRequest { host: format!("{label}.apps.example.org"), name: name.into(), source };
        assert_eq!(serde_json::from_str::<Vec<CertificateRequest>>(asked).unwrap(), [want], "{set:?}");
        assert_eq!(marker["spec"]["tls"], json!([{"secretName": name}]));
    }
}

#[test]
#[ignore = "make test-full PART=variants"]
fn in_variants_a_solver_gets_an_issuer_for_each_directory() {
    let made = |directory: &str| {
        let rendered = apps(&[DOMAIN, EMAIL, SOLVER, &format!("edge.certificates.acme.directory={directory}")]);
        let name = configuration(&rendered).unwrap().edge.cert_manager.name;
        let acme = &body(&rendered, &format!("ClusterIssuer {name}"))["spec"]["acme"];
        let dns01 = json!({"cloudflare": {"apiTokenSecretRef": {"name": "dns", "key": "token"}}});
        assert_eq!(acme["solvers"][0], json!({"selector": {"dnsNames": ["*.apps.example.org"]}, "dns01": dns01}));
        assert_eq!(acme["server"], directory);
        name
    };
    assert_ne!(made("https://staging.example.org/dir"), made("https://ca.example.org/dir"));
    for (set, fix) in crate::sample([
        (&[DOMAIN, EMAIL, SOLVER, ISSUER][..], "leave out edge.certificates.certManager.name"),
        (&[DOMAIN, SOLVER], "set edge.certificates.acme.email"),
        (&[SOLVER], "set apps.routing.domain"),
        (&[DOMAIN, EMAIL, SOLVER, "edge.certificates.wildcardSecret=a"], "wildcardSecret or edge.certificates.dns01"),
    ]) {
        let said = embedded("apps", set).unwrap_err().to_string();
        assert!(said.contains(fix), "{set:?}: {said}");
    }
}

#[test]
fn there_is_a_load_balancer_only_with_a_domain_and_init_says_the_way_in() {
    for (profile, set, kind, says) in [
        ("apps", &[][..], "NodePort", "port-forward service/bko-edge 443:https`, as root"),
        ("apps", &["edge.httpsPort=8443"], "NodePort", "https://NAME.apps.localhost:8443"),
        ("apps", &[DOMAIN], "LoadBalancer", "*.apps.example.org must point to the load balancer"),
        (
            "apps",
            &[DOMAIN, "edge.service.type=NodePort"],
            "NodePort",
            "port 443 of *.apps.example.org must be forwarded to a",
        ),
        ("local", &[], "NodePort", "30443"),
    ] {
        let rendered = embedded(profile, set).unwrap();
        assert_eq!(body(&rendered, SERVICE)["spec"]["type"], kind, "{set:?}");
        let said = format!("{:?}", next_steps(&rendered).lines);
        assert!(said.contains(says) && said.contains("cluster ca"), "{said}");
    }
    let said = |set: &[&str]| format!("{:?}", next_steps(&apps(set)).lines);
    assert!(!said(&[DOMAIN, EMAIL]).contains("cluster ca"));
    assert!(said(&["apps.routing.mode=none"]).contains("--set apps.routing.mode=edge"));
}

#[test]
fn policies_admit_the_controller_to_the_admin_port_and_the_edge_to_the_console() {
    let rendered = apps(&[]);
    let labels = |id: &str| &body(&rendered, id)["spec"]["template"]["metadata"]["labels"];
    for (policy, guarded, port, namespace, caller) in [
        ("bko-apps-edge/bko-edge", TRAEFIK, edge::ADMIN_PORT, "bko-apps", "Deployment bko-apps/bko-apps"),
        ("bko-console/console", CONSOLE, 8080, edge::NAMESPACE, TRAEFIK),
        ("bko-console/console", CONSOLE, 8082, edge::NAMESPACE, TRAEFIK),
    ] {
        let spec = &body(&rendered, &format!("NetworkPolicy {policy}"))["spec"];
        assert_eq!(spec["podSelector"]["matchLabels"], *labels(guarded));
        let rules = list(&spec["ingress"]).filter(|rule| list(&rule["ports"]).any(|one| one["port"] == port));
        let peer = json!({
            "namespaceSelector": {"matchLabels": {"kubernetes.io/metadata.name": namespace}},
            "podSelector": {"matchLabels": labels(caller)},
        });
        let scrapers = json!({"buildkit-operator.socialgouv.github.io/metrics": "true"});
        let scrapers = (port == edge::ADMIN_PORT).then(|| json!({"namespaceSelector": {"matchLabels": scrapers}}));
        let peers = Vec::from_iter([peer].into_iter().chain(scrapers));
        assert_eq!(json!(Vec::from_iter(rules.map(|rule| &rule["from"]))), json!([peers]), "{policy}");
    }
}

#[test]
#[ignore = "make test-full PART=variants"]
fn in_variants_trusted_daemons_reach_the_public_ports_unless_the_load_balancer_is_restricted() {
    let further = |set: &[&str]| {
        let rendered = apps(set);
        let rules = list(&body(&rendered, "NetworkPolicy buildkit-builds/bko-apps-daemons")["spec"]["egress"]);
        json!(Vec::from_iter(rules.skip(1)))
    };
    let rendered = apps(&[]);
    let peer = json!({
        "namespaceSelector": {"matchLabels": {"kubernetes.io/metadata.name": edge::NAMESPACE}},
        "podSelector": body(&rendered, TRAEFIK)["spec"]["selector"],
    });
    let ports = edge::PUBLIC_PORTS.map(|port| json!({"port": port, "protocol": "TCP"}));
    assert_eq!(further(&[]), json!([{"to": [peer], "ports": ports}]));
    assert_eq!(further(&[DOMAIN, "edge.service.sourceRanges=192.0.2.0/24"]), json!([]));
    assert_eq!(further(&["apps.routing.mode=none"]), json!([]));

    let entry_points = &file(&rendered, "static.yaml")["entryPoints"];
    let addresses = ["web", "websecure"].map(|name| entry_points[name]["address"].clone());
    assert_eq!(addresses, edge::PUBLIC_PORTS.map(|port| json!(format!(":{port}"))));
}

#[test]
fn both_follow_the_values_that_all_components_share() {
    let set =
        ["namespaces.create=false", "images.registry=mirror.example", "imagePullSecrets=pull", "spread.zones=require"];
    let rendered = apps(&set);
    assert!(rendered.objects.iter().all(|object| object.id.kind != "Namespace"));
    assert!(pod(&rendered, TRAEFIK)["containers"][0]["image"].as_str().unwrap().starts_with("mirror.example/"));
    for id in [TRAEFIK, CONSOLE] {
        assert_eq!(pod(&rendered, id)["imagePullSecrets"], json!([{"name": "pull"}]));
        assert_eq!(pod(&rendered, id)["topologySpreadConstraints"][1]["whenUnsatisfiable"], "DoNotSchedule");
        let budget = id.replace("Deployment", "PodDisruptionBudget");
        assert!(find(&rendered, &budget).is_some() && find(&embedded("local", &[]).unwrap(), &budget).is_none());
    }
}

#[test]
fn whatever_requests_depend_on_is_spread_and_holds_up_no_drain_while_it_is_broken() {
    let rendered = apps(&["apps.replicas=2", "gateway.domains=builds.example.org"]);
    let farm = ["buildd", "gateway"].map(|name| format!("Deployment buildkit-operator/buildkit-operator-{name}"));
    for id in [TRAEFIK, CONSOLE, "Deployment bko-apps/bko-apps", &farm[0], &farm[1]] {
        let (own, spread) =
            (&body(&rendered, id)["spec"]["selector"], &pod(&rendered, id)["topologySpreadConstraints"][0]);
        assert!(spread["topologyKey"] == "kubernetes.io/hostname" && spread["labelSelector"] == *own, "{id}");
        let budget = &body(&rendered, &id.replace("Deployment", "PodDisruptionBudget"))["spec"];
        assert!(budget["selector"] == *own && budget["unhealthyPodEvictionPolicy"] == "AlwaysAllow", "{id}");
    }
    // A single controller has no budget, and outlasts the instances that are evicted with it.
    let single = apps(&[]);
    assert!(find(&single, "PodDisruptionBudget bko-apps/bko-apps").is_none());
    assert!(pod(&single, "Deployment bko-apps/bko-apps")["containers"][0]["lifecycle"]["preStop"].is_object());
}

#[test]
fn what_contradicts_itself_is_refused_with_its_fix() {
    for (set, fix) in crate::sample([
        ("edge.proxyProtocol=true", "set edge.trustedProxies"),
        ("edge.service.sourceRanges=192.0.2.0/24", "set edge.service.type=LoadBalancer"),
        ("edge.service.type=ClusterIP,edge.service.nodePorts.http=30080", "set edge.service.type=NodePort"),
        ("edge.service.nodePorts.http=30080,edge.service.nodePorts.https=30080", "give each its own"),
        ("edge.httpsPort=80", "choose another"),
        ("edge.certificates.issuer=acme", "set edge.certificates.acme.email"),
        (EMAIL, "set apps.routing.domain"),
        ("edge.certificates.issuer=cert-manager", "set edge.certificates.certManager.name"),
        ("edge.certificates.certManager.wildcard=true", "set edge.certificates.certManager.name"),
        (
            &format!("{ISSUER},edge.certificates.certManager.wildcard=true,edge.certificates.wildcardSecret=a"),
            "one wildcard",
        ),
        (&format!("apps.routing.domain={}org", "abcdefghi.".repeat(22)), "at most 222 characters"),
        ("edge.certificates.acme.email=a@example.org b@example.org", "one address such as"),
        ("edge.certificates.acme.directory=http://ca.example.org/dir", "a URL such as https://"),
        ("edge.certificates.certManager.kind=clusterissuer", "a kind such as"),
        ("edge.domains.resolvers=dns.example.org", "an address such as 192.0.2.53"),
    ]) {
        let said = embedded("apps", &[set]).unwrap_err().to_string();
        assert!(said.contains(fix), "{set}: {said}");
    }
}
