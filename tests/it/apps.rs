//! What an installation of apps consists of, and what is checked before and after it.

use std::collections::{BTreeMap, BTreeSet};

use bko_apps_core::config::{Config, REGISTRY, Routing, RoutingMode};
use bko_apps_core::edge::{Acme, Edge};
use bko_apps_core::project;
use bko_apps_install::pull::{self, Outcome};
use bko_apps_install::{FAMILY, address, configuration};
use bko_core::manifest::{self, Rendered};
use bko_core::preflight::CheckStatus;
use bko_core::preflight::requirements::{Listed, Observed};
use bko_core::profile::{self, Request};
use bko_farm_core::defaults::ProjectDefaults;
use bko_farm_core::key::Project;
use bko_install::PLATFORM;
use serde_json::{Value, json};

use crate::rendering::embedded;

const EXTERNAL: [&str; 2] = ["apps.registry.external=r.example/team", "apps.registry.externalSecret=login"];
const LETS_ENCRYPT: &str = "https://acme-v02.api.letsencrypt.org/directory";
const CERT_MANAGER: [&str; 2] = ["certs.mode=cert-manager", "identity.seedSecret=seed"];

pub(crate) fn apps(set: &[&str]) -> Rendered {
    embedded("apps", set).unwrap()
}

pub(crate) fn find<'a>(rendered: &'a Rendered, id: &str) -> Option<&'a Value> {
    rendered.objects.iter().find(|object| object.id.to_string() == id).map(|object| &*object.body)
}

pub(crate) fn body<'a>(rendered: &'a Rendered, id: &str) -> &'a Value {
    find(rendered, id).unwrap_or_else(|| panic!("no {id}"))
}

pub(crate) fn pod<'a>(rendered: &'a Rendered, id: &str) -> &'a Value {
    &body(rendered, id)["spec"]["template"]["spec"]
}

pub(crate) fn list(value: &Value) -> impl Iterator<Item = &Value> {
    value.as_array().into_iter().flatten()
}

#[test]
fn no_build_of_a_drill_leaves_the_cluster() {
    let networks = |drill: &str| {
        let extra = "networkPolicy.extraEgress=[{to: [{ipBlock: {cidr: 192.0.2.0/24}}]}]";
        let rendered = apps(&[drill, extra, "network.serverAddresses=[203.0.113.7/32]"]);
        let of_builds = rendered.objects.iter().filter(|it| it.id.namespace.as_deref() == Some("buildkit-builds"));
        let egress = json!(Vec::from_iter(of_builds.map(|it| &it.body["spec"]["egress"]))).to_string();
        ["0.0.0.0/0", "::/0", "192.0.2.0/24", "203.0.113.7/32"].map(|network| egress.contains(network))
    };
    assert_eq!(["drill=false", "drill=true"].map(networks), [[true; 4], [false; 4]]);
}

#[test]
fn other_profiles_have_nothing_of_it() {
    for profile in PLATFORM
        .bundle()
        .unwrap()
        .profiles
        .keys()
        .filter(|name| !["apps", "local", "server", "small-server"].contains(&name.as_str()))
    {
        let rendered = embedded(profile, &[]).unwrap();
        let bodies: Vec<_> = rendered.objects.iter().map(|object| &object.body).collect();
        let all = json!([bodies, rendered.certificates, rendered.generated, rendered.expected]).to_string();
        assert!(!all.contains("bko-apps") && !all.contains("shpyrd") && !FAMILY.is_on(&rendered), "{profile}");
    }
}

#[test]
fn the_controller_has_the_rights_that_it_asks_for_and_nobody_reads_all_secrets_or_pods() {
    let rendered = apps(&[]);
    assert_eq!(body(&rendered, "ClusterRole bko-apps")["rules"], json!(project::rules(project::CLUSTER)));
    let own: Vec<_> =
        list(&body(&rendered, "Role bko-apps/bko-apps")["rules"]).map(|rule| &rule["resources"]).collect();
    assert_eq!(own, [&json!(["leases"])]);
    // The one right to pods is limited to projects by an admission policy, which the program `cluster` tries.
    const LIMITED: &str = "bko-apps-affinity";
    let limited = |kind: &str| body(&rendered, &format!("{kind} {LIMITED}"));
    assert_eq!(
        limited("ClusterRole")["rules"],
        json!([{"apiGroups": [""], "resources": ["pods"], "verbs": ["patch"]}])
    );
    assert_eq!(limited("ValidatingAdmissionPolicy")["spec"]["failurePolicy"], "Fail");
    let binding = json!({"policyName": LIMITED, "validationActions": ["Deny"]});
    assert_eq!(limited("ValidatingAdmissionPolicyBinding")["spec"], binding);
    for role in rendered.objects.iter().filter(|object| object.id.kind == "ClusterRole" && object.id.name != LIMITED) {
        for resource in list(&role.body["rules"]).flat_map(|rule| list(&rule["resources"])) {
            let kind = resource.as_str().unwrap().split('/').next().unwrap();
            assert!(!["secrets", "pods", "*"].contains(&kind), "{}: {resource}", role.id);
        }
    }
}

#[test]
fn only_the_daemons_of_apps_reserve_less() {
    let rendered = apps(&[]);
    let map = body(&rendered, "ConfigMap buildkit-operator/buildkit-operator-project-defaults");
    let rules = ProjectDefaults::read(map["data"]["rules.yaml"].as_str().unwrap()).unwrap();
    let requests = |repo| json!(rules.seed(&Project::new(repo, "", "", "amd64", false).unwrap()).resources.requests);
    assert_eq!(requests("apps/app-shop/build-1"), json!({"cpu": "50m", "memory": "128Mi"}));
    assert_eq!(requests("github.com/acme/shop"), Value::Null);
}

#[test]
fn the_farm_may_renew_both_certificates_and_neither_opens_a_daemon() {
    let rendered = apps(&["apps.registry.clusterIP=fd00::32"]);
    let declared = rendered.declarations().certificates;
    let ours: Vec<_> = declared.iter().filter(|spec| spec.component.starts_with("apps")).collect();
    assert_eq!(ours.len(), 2);
    for spec in &ours {
        let role = body(&rendered, &format!("Role {}/bko-apps-renewal", spec.namespace));
        assert_eq!(role["rules"][0]["resourceNames"], json!([spec.secret]));
        assert_eq!(json!(spec.role)["usages"], json!(["serverAuth"]));
    }
    let registry = ours.iter().find(|spec| spec.name == "apps-registry").unwrap();
    assert!(registry.dns_names.iter().any(|name| REGISTRY.strip_suffix(":5000") == Some(name)));
    assert_eq!(json!(registry.ip_addresses), json!(["fd00::32"]));
    let args = &pod(&rendered, "Deployment bko-apps/registry")["containers"][0]["args"];
    assert!(list(args).any(|arg| arg == "--realm=https://[fd00::32]:5001/token"), "{args}");
}

#[test]
fn only_the_registry_mounts_a_private_key_whoever_makes_the_certificates() {
    for (set, authority, all) in [
        (&[][..], "ca.pem", ["ca.pem", "cert.pem", "key.pem"]),
        (&CERT_MANAGER, "ca.crt", ["ca.crt", "tls.crt", "tls.key"]),
    ] {
        let rendered = apps(set);
        let keys = |id| {
            let items = list(&pod(&rendered, id)["volumes"]).flat_map(|volume| list(&volume["secret"]["items"]));
            items.map(|item| item["key"].as_str().unwrap()).collect::<Vec<_>>()
        };
        assert_eq!(keys("Deployment bko-apps/bko-apps"), [authority, all[1]]);
        assert_eq!(keys("DaemonSet bko-apps-nodes/bko-apps-nodes"), [authority]);
        assert_eq!(keys("Deployment bko-apps/registry"), all);
        assert_eq!(find(&rendered, "Certificate bko-apps/bko-apps-registry-certs").is_some(), !set.is_empty());
        assert_eq!(find(&rendered, "Role bko-apps/bko-apps-renewal").is_some(), set.is_empty());
    }
}

#[test]
fn the_executable_understands_every_command_line() {
    let disks = ["apps.nodes.storagePath=/data", "apps.nodes.runtimeSocket=/run/crio/crio.sock"];
    for set in [&disks[..], &EXTERNAL, &["apps.nodes.crioPath=", "apps.nodes.hostsEntry=true"]] {
        let rendered = apps(set);
        let pods = rendered
            .objects
            .iter()
            .filter(|object| object.component.starts_with("apps") || object.component == "console");
        let pods = pods.map(|object| &object.body["spec"]["template"]["spec"]);
        let containers: Vec<_> =
            pods.flat_map(|pod| list(&pod["initContainers"]).chain(list(&pod["containers"]))).collect();
        assert!(containers.len() >= 2);
        for container in containers {
            // Arguments are read from the left, so one that is wrong is refused before help is given.
            let args = list(&container["args"]).map(|arg| arg.as_str().unwrap());
            let mut command = std::process::Command::new(crate::executable());
            let output = command.args(args).arg("--help").env_clear().output().unwrap();
            assert!(output.status.success(), "{}: {}", container["args"], String::from_utf8_lossy(&output.stderr));
        }
    }
}

#[test]
fn an_external_registry_needs_nothing_of_the_nodes() {
    let rendered = apps(&EXTERNAL);
    assert!(rendered.objects.iter().all(|object| object.id.kind != "DaemonSet"));
    let labels = &body(&rendered, "Namespace bko-apps-nodes")["metadata"]["labels"];
    assert_eq!(labels["pod-security.kubernetes.io/enforce"], "restricted");
    assert!(body(&rendered, "Service bko-apps/registry")["spec"]["clusterIP"].is_null());
    assert!((FAMILY.check)(&rendered, &Observed::default()).is_empty());
    assert!(!pod(&rendered, "Deployment bko-apps/registry").to_string().contains("library/registry"));
}

#[test]
fn network_policies_follow_those_of_the_farm() {
    for on in [true, false] {
        let rendered = apps(&[&format!("networkPolicy.enabled={on}")]);
        assert_eq!(configuration(&rendered).unwrap().network_policy, on);
        assert_eq!(rendered.objects.iter().any(|object| object.id.kind == "NetworkPolicy"), on);
    }
    let rendered = apps(&[]);
    let spec = |name: &str| &body(&rendered, &format!("NetworkPolicy buildkit-builds/{name}"))["spec"];
    assert_eq!(spec("bko-apps-daemons")["podSelector"], spec("buildkit-operator-daemon-egress")["podSelector"]);
    let registry = &body(&rendered, "Deployment bko-apps/registry")["spec"]["template"]["metadata"]["labels"];
    assert_eq!(spec("bko-apps-daemons")["egress"][0]["to"][0]["podSelector"]["matchLabels"], *registry);
    let (previews, daemons) = (spec("bko-apps-previews"), spec("bko-apps-daemons"));
    assert_eq!(
        previews["podSelector"]["matchLabels"],
        json!({"buildkit-operator.socialgouv.github.io/preview": "true"})
    );
    let to_images = json!([{"to": daemons["egress"][0]["to"], "ports": [{"port": 5000, "protocol": "TCP"}]}]);
    assert_eq!((&previews["ingress"], &previews["egress"]), (&daemons["ingress"], &to_images));
}

#[test]
fn previews_of_own_branches_reach_the_internet_and_other_forks_do_not() {
    let rendered = apps(&[]);
    let spec = |kind: &str| {
        &body(&rendered, &format!("NetworkPolicy buildkit-builds/buildkit-operator-{kind}-egress"))["spec"]
    };
    assert_eq!(
        spec("branch")["podSelector"]["matchLabels"]["buildkit-operator.socialgouv.github.io/own-branch"],
        "true"
    );
    assert_eq!(spec("branch")["egress"], spec("daemon")["egress"]);
    assert_eq!(["branch", "fork"].map(|kind| spec(kind).to_string().contains("0.0.0.0/0")), [true, false]);
    let closed = apps(&["apps.previews.buildInternet=false"]);
    assert!(closed.objects.iter().all(|object| object.id.name != "buildkit-operator-branch-egress"));
}

#[test]
fn the_farm_lets_previews_build_in_forks_of_their_parents() {
    let rendered = apps(&[]);
    let file = rendered.objects.iter().find_map(|object| object.body["data"]["oidc.yaml"].as_str()).unwrap();
    let file: Value = serde_json::from_str(file.split_once('\n').unwrap().1).unwrap();
    let repo = "apps/{namespace}/{serviceAccount}";
    let rule = json!({"namespace": "app-*", "serviceAccount": "build-*", "repo": repo, "forks": true});
    assert_eq!(file["providers"], json!([{"type": "kubernetes", "audience": "bko-route", "rules": [rule]}]));
}

#[test]
fn the_commands_of_6ca6f3f_find_no_field_that_they_would_refuse() {
    let rendered = apps(&[]);
    let text = body(&rendered, "ConfigMap bko-apps/bko-apps")["data"]["config.json"].as_str().unwrap();
    let config: Value = serde_json::from_str(text).unwrap();
    let keys = |map: &Value| BTreeSet::from_iter(map.as_object().unwrap().keys().cloned());
    let words = |text: &str| BTreeSet::from_iter(text.split(' ').map(str::to_owned));
    let top = "image buildctlImage farmUrl farmDaemons farmNamespaces externalRegistry httpRegistries caBundle builder \
               maxBuilds gitPollSeconds keep sizes defaultSize globals quota networkPolicy routing";
    assert_eq!(keys(&config), words(top));
    assert_eq!(keys(&config["routing"]), words("mode domain ingressClass gateway namespaces"));
    assert_eq!(config["routing"]["mode"], "none");
    assert_eq!(config["sizes"]["shared-m"], json!({"cpu": "500m", "memory": "256Mi"}));
}

#[test]
fn the_controller_reads_the_defaults_and_the_documented_values() {
    let config = configuration(&apps(&[])).unwrap();
    assert!(config.buildctl_image.contains("moby/buildkit") && !config.image.is_empty());
    let wanted = Config {
        image: config.image.clone(),
        buildctl_image: config.buildctl_image.clone(),
        farm_url: "https://buildkit-operator-buildd.buildkit-operator.svc:8443".into(),
        standby_class: "bko-standby".into(),
        priority_classes: true,
        all_architectures: true,
        farm_daemons: "buildkit-builds.svc:1234".into(),
        farm_namespaces: vec!["buildkit-operator".into(), "buildkit-builds".into()],
        routing: Routing { mode: RoutingMode::Edge, domain: "apps.localhost".into(), ..Routing::default() },
        addons: bko_apps_core::config::Addons {
            wait_seconds: 20,
            wait_architectures: config.addons.wait_architectures.clone(),
            ..Default::default()
        },
        edge: Edge { acme: Acme { directory: LETS_ENCRYPT.into(), ..Acme::default() }, ..Edge::default() },
        ..Config::default()
    };
    assert_eq!(config, wanted);
    let (page, bundle) = (std::fs::read_to_string("docs/apps/install.md").unwrap(), PLATFORM.bundle().unwrap());
    let examples = page.split("```yaml\n").skip(1).map(|rest| rest.split("```").next().unwrap().to_owned());
    let files = examples.enumerate().map(|(at, text)| (format!("{at}.yaml"), text)).collect();
    let (profile, values) = profile::resolve(bundle, &Request { files, ..Request::named("dev,apps", "i:1") }).unwrap();
    let documented = manifest::render(bundle, &profile, &values).unwrap();
    PLATFORM
        .families()
        .iter()
        .filter(|one| one.is_on(&documented))
        .for_each(|one| (one.validate)(&documented).unwrap());
    assert_eq!(configuration(&documented).unwrap().routing.mode, RoutingMode::Ingress);
}

#[test]
fn what_is_missing_or_wrong_is_refused_with_its_fix() {
    for (value, fix) in crate::sample([
        ("farm.enabled=false", "set farm.enabled=true"),
        ("identity.dataPath=shared", "set identity.dataPath=project"),
        ("oidc.disable=true", "set oidc.disable=false"),
        ("proxy.https=http://proxy.example:3128", "add to proxy.noProxy: \"10.96.0.50\""),
        ("api.tlsSecret=own", "leave api.tlsSecret empty"),
        ("apps.registry.externalSecret=login", "needs apps.registry.external"),
        ("apps.registry.clusterIP=10.96.0.0/24", "an address such as 10.96.0.50"),
        ("apps.nodes.crioPath=/", "a folder such as"),
        ("apps.sizes={big: {cpu: '4'}}", "memory"),
        ("apps.defaultSize=huge", "apps.defaultSize: the size \"huge\" does not exist"),
        ("apps.quota={pods: many}", "apps.quota.pods: expected a quantity"),
        ("apps.routing.mode=ingress", "apps.routing.domain: is required"),
    ]) {
        let said = embedded("apps", &[value]).and_then(|rendered| (FAMILY.validate)(&rendered)).unwrap_err();
        assert!(said.to_string().contains(fix), "{value}: {said}");
    }
}

#[test]
fn a_closed_default_needs_the_sign_in() {
    let checked = |other| {
        let rendered = embedded("apps", &["apps.defaultAccess=authenticated", other]);
        rendered.and_then(|rendered| (FAMILY.validate)(&rendered)).map_err(|faults| faults.to_string())
    };
    assert!(checked("apps.routing.mode=edge").is_ok());
    for (other, fix) in [
        ("apps.routing.mode=none", "apps.defaultAccess: sign-in requires the platform's edge"),
        ("console.database.enabled=false", "apps.defaultAccess: sign-in requires a database"),
        ("console.enabled=false", "console.enabled"),
    ] {
        let said = checked(other).unwrap_err();
        assert!(said.contains(fix), "{other}: {said}");
    }
}

#[test]
fn the_address_is_inside_the_service_range_and_free_or_a_free_one_is_named() {
    use CheckStatus::{Fail, Ok, Warn};
    let ranges = |cidrs: &[&str]| Listed::Items(vec![json!({"spec": {"cidrs": cidrs}})]);
    let held = |namespace: &str, name: &str, address: &str| {
        let metadata = json!({"namespace": namespace, "name": name});
        Listed::Items(vec![json!({"metadata": metadata, "spec": {"clusterIPs": [address]}})])
    };
    let (usual, headless) = (|| ranges(&["10.96.0.0/12"]), || held("shop", "db", "None"));
    for (ranges, services, verdict, says) in [
        (usual(), headless(), Ok, "and free"),
        (ranges(&["fd00::/108", "10.96.0.0/24"]), headless(), Ok, "and free"),
        (Listed::Unserved, held("bko-apps", "registry", "10.96.0.50"), Ok, "belongs to the registry"),
        (usual(), held("shop", "registry", "10.96.0.50"), Fail, "--set apps.registry.clusterIP=10.96.0.51"),
        (ranges(&["10.43.0.0/16"]), headless(), Fail, "--set apps.registry.clusterIP=10.43.0.50"),
        (ranges(&["10.43.0.0/16"]), held("bko-apps", "registry", "10.43.7.7"), Fail, "clusterIP=10.43.7.7"),
        (ranges(&["10.96.0.0/27"]), headless(), Fail, "clusterIP=10.96.0.11"),
        (ranges(&["fd00::/108"]), headless(), Fail, "clusterIP=fd00::32"),
        (Listed::Unserved, headless(), Warn, "has no ServiceCIDR"),
        (Listed::Forbidden, headless(), Warn, "list servicecidrs"),
        (usual(), Listed::Forbidden, Warn, "list services"),
    ] {
        let lists = [(address::RANGES.to_owned(), ranges), (address::SERVICES.to_owned(), services)].into();
        let finding = address::judge([10, 96, 0, 50].into(), &Observed { lists, ..Observed::default() });
        assert!(finding.verdict == verdict && finding.to_string().contains(says), "{says}: {finding}");
    }
}

#[test]
fn only_a_refusal_by_the_registry_shows_that_a_node_reaches_it() {
    let waiting = |reason: &str, message: &str| {
        let state = json!({"waiting": {"reason": reason, "message": message}});
        pull::outcome(&json!({"status": {"containerStatuses": [{"state": state}]}}))
    };
    assert_eq!(waiting("ContainerCreating", ""), None);
    assert_eq!(waiting("ImagePullBackOff", "Back-off pulling image"), None);
    let mut nodes = BTreeMap::new();
    for (message, outcome) in [
        ("failed to fetch anonymous token: unexpected status: 401 Unauthorized", Outcome::Reached),
        ("pull access denied: server message: insufficient_scope: authorization failed", Outcome::Reached),
        ("requested access to the resource is denied", Outcome::Reached),
        ("dial tcp: lookup registry.bko-apps.svc on 192.0.2.53:53: no such host", Outcome::Untold),
        ("tls: failed to verify certificate: x509: certificate signed by unknown authority", Outcome::Untold),
        ("failed to authorize: dial tcp 10.96.0.50:5001: connect: connection refused", Outcome::Failed),
        ("open /etc/containerd/certs.d: permission denied", Outcome::Failed),
        ("unexpected status from HEAD request: 403 Forbidden", Outcome::Failed),
    ] {
        let found = waiting("ErrImagePull", message).unwrap();
        assert_eq!(found.0, outcome, "{message}");
        nodes.insert(format!("n{}", nodes.len()), found);
    }
    let findings = pull::findings(&nodes);
    assert_eq!(findings.iter().map(|one| one.check.name()).collect::<BTreeSet<_>>(), ["registry-pull"].into());
    let verdicts: Vec<_> = findings.iter().map(|one| one.verdict).collect();
    assert_eq!(verdicts, [CheckStatus::Ok, CheckStatus::Fail, CheckStatus::Fail]);
    let untold = findings[1].to_string();
    assert!(untold.contains("nodes n3, n4") && untold.contains("config_path"), "{untold}");
    assert!(untold.contains("CRI-O needs apps.nodes.hostsEntry=true"), "{untold}");
}

#[test]
#[ignore = "needs promtool; run make test"]
fn prometheus_is_off_or_ours_or_the_users_and_ours_accepts_its_configuration() {
    const POD: &str = "StatefulSet bko-apps/prometheus";
    const THEIRS: &str = "prometheus.url=https://prometheus.example.com";
    assert!(find(&apps(&[]), POD).is_none());
    let theirs = apps(&[THEIRS, "prometheus.secret=login"]);
    assert_eq!(list(&pod(&theirs, POD)["containers"]).count(), 1);
    assert!(find(&theirs, "PersistentVolumeClaim bko-apps/prometheus").is_none());
    let both = embedded("apps", &[THEIRS, "prometheus.enabled=true"]).unwrap_err().to_string();
    assert!(both.contains("prometheus.enabled=false"), "{both}");

    let ours = apps(&["prometheus.enabled=true", "prometheus.alertmanagers=https://alerts.example.com:9093/below"]);
    let text = body(&ours, "ConfigMap bko-apps/prometheus")["data"]["prometheus.yml"].as_str().unwrap();
    let targets = json!([{"targets": ["alerts.example.com:9093"]}]);
    let manager = json!({"scheme": "https", "path_prefix": "/below", "static_configs": targets});
    assert_eq!(serde_json::from_str::<Value>(text).unwrap()["alerting"]["alertmanagers"], json!([manager]));
    let mut file = tempfile::NamedTempFile::new().unwrap();
    std::io::Write::write_all(&mut file, text.as_bytes()).unwrap();
    let mut promtool = std::process::Command::new("promtool");
    let checked = promtool.args(["check", "config", "--syntax-only"]).arg(file.path()).output().unwrap();
    assert!(checked.status.success(), "{checked:?}");
}
