//! Nothing is accepted that changes nothing: values of profiles, and fields of a BuildProject.
//! What has no effect is on a list here, with its reason, and something tells people so.

#![allow(clippy::unwrap_used, clippy::panic, reason = "a test fails by panicking")]

mod product;

use std::collections::{BTreeMap, BTreeSet};

use bko_base::value::{Type, ValueSpec};
use bko_farm_core::api::BuildProject;
use bko_install::PLATFORM;
use kube::CustomResourceExt as _;
use serde_json::{Value, json};

use self::product::{granted, outcome, rendered};

/// What must be set for a value to count, beside the profile `default`.
fn context(name: &str) -> Vec<(&'static str, Value)> {
    let domain = ("gateway.domains", json!(["b.example.org"]));
    let more: Vec<(&str, Value)> = match name {
        "gateway.domains" => return Vec::new(),
        "gateway.service.nodePort" => vec![("gateway.service.type", json!("NodePort"))],
        "cloud" => vec![("cloud", json!("ovh")), ("gateway.service.address", json!("192.0.2.1"))],
        "certs.layout" => vec![("certs.mode", json!("provided"))],
        "certs.issuerRef.name" | "certs.certManagerNamespace" => vec![("certs.mode", json!("cert-manager"))],
        "certs.issuerRef.kind" | "certs.issuerRef.group" => {
            vec![("certs.mode", json!("cert-manager")), ("certs.issuerRef.name", json!("issuer"))]
        }
        "server.service.loadBalancerSourceRanges" => vec![
            ("server.service.type", json!("LoadBalancer")),
            ("server.service.loadBalancerSourceRanges", json!(["198.51.100.0/24"])),
        ],
        "oidc.repoAllowlist" | "oidc.disable" | "oidc.trustEvents" | "oidc.caBundle" => {
            vec![("oidc.providers", provider())]
        }
        "storage.class.create" => vec![("storage.class.provisioner", json!("csi.example.com"))],
        "storage.class.name" | "storage.class.parameters" | "storage.class.provisioner" => {
            vec![("storage.class.create", json!(true)), ("storage.class.provisioner", json!("csi.example.com"))]
        }
        "network.serviceCidrs" | "proxy.noProxy" => vec![("proxy.https", json!("http://proxy.example.com:3128"))],
        "snapshots.everySeconds" => vec![("snapshots.class", json!("csi"))],
        "warmPool.requests.cpu" | "warmPool.requests.memory" => vec![("warmPool.replicas", json!(1))],
        _ if name.starts_with("mirror.") && name != "mirror.enabled" => vec![("mirror.enabled", json!(true))],
        _ if name.starts_with("insight.") && name != "insight.enabled" => vec![("insight.enabled", json!(true))],
        _ if name.starts_with("s3.") => vec![("s3.bucket", json!("cold")), ("s3.credsSecret", json!("s3"))],
        "forks.sandbox.image" => vec![("forks.sandbox.runtimeClass", json!("kata-clh"))],
        _ if name.starts_with("delivery.") && name != "delivery.enabled" => {
            vec![("delivery.enabled", json!(true)), ("delivery.lineage.url", json!("https://lineage.example.com"))]
        }
        "backup.log"
        | "backup.volumes"
        | "backup.patienceSeconds"
        | "backup.addressing"
        | "backup.provider"
        | "backup.resticImage"
        | "backup.rcloneImage" => return [context("backup.url"), apps(name)].concat(),
        _ if name.starts_with("backup.") => vec![
            ("backup.url", json!("s3://backups/one")),
            ("backup.secret", json!("s3")),
            ("backup.recipients", json!(["age16k4nyayu6mtu5rffjpg52g3ncyx29hxrhg37a2d64u9f4hrmhcsqk9a7gm"])),
        ],
        _ if name.starts_with("apps.buckets.") && name != "apps.buckets.enabled" => {
            [apps(name), vec![("apps.buckets.enabled", json!(true))]].concat()
        }
        "apps.templates.revision" | "apps.templates.forge" => {
            [apps(name), vec![("apps.templates.repository", json!("https://git.example.com/acme/templates"))]].concat()
        }
        "apps.logs.enabled" => [apps(name), vec![("apps.drains.enabled", json!(true))]].concat(),
        _ if name.starts_with("apps.logs.") => {
            [context("apps.logs.enabled"), vec![("apps.logs.enabled", json!(true))]].concat()
        }
        "prometheus.enabled" | "prometheus.url" => apps(name),
        "prometheus.secret" | "prometheus.caBundle" => {
            [apps(name), vec![("prometheus.url", json!("https://prometheus.example.com"))]].concat()
        }
        _ if name.starts_with("prometheus.") => [apps(name), vec![("prometheus.enabled", json!(true))]].concat(),
        "monitors.prometheusOperator" => Vec::new(),
        _ if name.starts_with("monitors.") => {
            let on = ["monitors.prometheusOperator", "delivery.enabled", "console.enabled"].map(|it| (it, json!(true)));
            [context("backup.url"), on.into()].concat()
        }
        "apps.privateImages.detect" => [apps(name), vec![("imagePullSecrets", json!(["login"]))]].concat(),
        "images.mirrorAddons" => [apps(name), vec![("images.registry", json!("mirror.example.com"))]].concat(),
        "drill" => apps(name),
        "console.enabled" => Vec::new(),
        "console.database.enabled" => vec![("console.enabled", json!(true))],
        _ if name.starts_with("console.oidc.") => {
            let provider =
                vec![("console.oidc.issuer", json!("https://id.example.org")), ("console.oidc.clientId", json!("bko"))];
            [apps(name), provider].concat()
        }
        _ if ["apps.", "console.", "notify."].iter().any(|group| name.starts_with(group)) => apps(name),
        "edge.certificates.dns01" => {
            let account = ("edge.certificates.acme.acceptTerms", json!(true));
            [apps(name), vec![("apps.routing.domain", json!("apps.example.org")), account]].concat()
        }
        "edge.logQueries" => [apps(name), vec![("edge.accessLog", json!(true))]].concat(),
        "edge.hostPorts" => [apps(name), vec![("edge.replicas", json!(1))]].concat(),
        "edge.publicAddress" => [context("edge.hostPorts"), vec![("edge.hostPorts", json!(true))]].concat(),
        _ if name.starts_with("edge.") => [apps(name), edge()].concat(),
        _ => Vec::new(),
    };
    std::iter::once(domain).chain(more).collect()
}

/// Apps render only with what they need of the farm.
fn apps(name: &str) -> Vec<(&'static str, Value)> {
    let rule = json!({"namespace": "app-*", "serviceAccount": "build-*", "repo": "apps/{namespace}/{serviceAccount}"});
    let external = if name == "apps.registry.externalSecret" { "registry.example.com" } else { "" };
    vec![
        ("apps.enabled", json!(name != "apps.enabled")),
        ("apps.registry.external", json!(external)),
        ("apps.drains.enabled", json!(name.starts_with("apps.drains.") && name != "apps.drains.enabled")),
        ("identity.dataPath", json!("project")),
        ("oidc.providers", json!([{"type": "kubernetes", "audience": "bko-route", "rules": [rule]}])),
        ("registries.ownAuthority", json!(["registry.bko-apps.svc:5000"])),
    ]
}

/// With these, no other value of the edge is refused.
fn edge() -> Vec<(&'static str, Value)> {
    vec![
        ("apps.routing.domain", json!("apps.example.org")),
        ("edge.trustedProxies", json!(["198.51.100.0/24"])),
        ("edge.certificates.certManager.name", json!("issuer")),
    ]
}

fn provider() -> Value {
    json!([{"type": "github", "audience": "https://farm.example.org"}])
}

/// Another value, that is accepted.
pub(crate) fn other(name: &str, spec: &ValueSpec) -> Value {
    match (name, spec.kind, spec.format.as_deref()) {
        ("oidc.providers", ..) => provider(),
        ("delivery.cells", ..) => json!([{"name": "c0", "namespace": "dk-c0"}]),
        ("delivery.signatures.identities", ..) => json!([{"issuer": "https://a.example.com", "subject": "b"}]),
        ("projects.defaults", ..) => json!([{"tier": "hot"}]),
        ("networkPolicy.extraEgress", ..) => json!([{"to": [{"ipBlock": {"cidr": "192.0.2.0/24"}}]}]),
        ("networkPolicy.dnsPeers", ..) => json!([{"ipBlock": {"cidr": "192.0.2.53/32"}}]),
        ("daemon.scheduling", ..) => json!({"nodeSelector": {"a": "b"}}),
        ("registries.mirrors", ..) => json!({"docker.io": ["mirror.example.com"]}),
        ("registries.ownAuthority", ..) => json!(["registry.example.com:5000"]),
        ("oidc.repoAllowlist", ..) => json!(["github.com/acme/*"]),
        ("apps.privateImages.list", ..) => json!(["registry.example.com/other:9"]),
        ("cloud", ..) => json!("gke"),
        ("expiry.unusedFor", ..) => json!("30d"),
        ("expiry.maxTotal", ..) => json!("2Ti"),
        ("expiry.grace", ..) => json!("2h"),
        ("autoGrow.factor", ..) => json!("2"),
        ("proxy.noProxy", ..) => json!(["intern.example.com"]),
        ("gateway.service.nodePort", ..) => json!(30_001),
        ("apps.routing.ports", ..) => json!([443]),
        ("edge.service.type", ..) => json!("NodePort"),
        ("monitors.disabledAlerts", ..) => json!(["DaemonFailed"]),
        ("backup.url", ..) => json!("s3://backups/other"),
        ("prometheus.alertmanagers", ..) => json!(["https://alerts.example.com"]),
        ("upgrades.window", ..) => json!("Sun 01:00-03:00"),
        ("upgrades.releases", ..) => json!("https://releases.example.com"),
        ("backup.schedule", ..) => json!("0 4 * * *"),
        ("backup.recipients", ..) => json!(["age1sk9szvz0p7tt95e7fsm3pv6p28tn4d78a4n2l898dtmj22fzsawq4wgjre"]),
        (_, _, Some("resolver")) => json!(["192.0.2.53"]),
        (_, _, Some("email")) => json!("ops@example.org"),
        (_, _, Some("dns01")) => json!({"route53": {}}),
        (_, _, Some("kind")) => json!("Issuer"),
        (_, _, Some("address")) => json!("10.43.0.50"),
        (_, _, Some("reserved-address")) => json!("192.0.2.1"),
        (_, _, Some("node-folder")) => json!("/etc/other"),
        (_, _, Some("node-socket")) => json!("/run/other/cri.sock"),
        (_, _, Some("sizes")) => json!({"standard": {"cpu": "2", "memory": "1Gi"}}),
        (_, _, Some("authorities")) => json!(super::rendering::authority()),
        (_, _, Some("proxy")) => json!("http://other.example.com:3128"),
        (_, _, Some("url" | "lineage-url" | "https-url" | "origin")) => json!("https://other.example.com"),
        (_, _, Some("registry")) => json!("mirror.example.com"),
        (_, _, Some("repository")) => json!("registry.example.com/bko-install"),
        (_, _, Some("tolerations")) => json!([{"key": "a", "operator": "Exists"}]),
        (_, Type::Bool, _) => json!(spec.default != json!(true)),
        (_, Type::Int, _) => {
            let now = spec.default.as_i64().unwrap();
            json!(if spec.max == Some(now) { now - 1 } else { now + 1 })
        }
        (_, Type::Enum, _) => json!(spec.choices.iter().find(|choice| json!(choice) != spec.default).unwrap()),
        (_, Type::Duration, _) => json!("77s"),
        (_, Type::Quantity, _) => json!("0.333"),
        (_, Type::Size, _) => json!("333Mi"),
        (_, Type::Image, _) => json!("registry.example.com/other:9"),
        (_, Type::Host, _) => json!("other.example.org"),
        (_, Type::String, _) => json!("another"),
        (_, Type::Map, _) if spec.items == Some(Type::Image) => json!({"17": "registry.example.com/other:9"}),
        (_, Type::Map, _) => json!({"example.org/a": "b"}),
        (_, Type::List, Some("cidr" | "network")) => json!(["192.0.2.0/24"]),
        (_, Type::List, _) if spec.items == Some(Type::Enum) => json!([spec.choices.last()]),
        (_, Type::List, _) if spec.items == Some(Type::Host) => json!(["other.example.org"]),
        (_, Type::List, _) => json!(["another"]),
    }
}

/// Values that change no object, and why they are there all the same.
const WITHOUT_OBJECTS: [(&str, &str); 9] = [
    ("upgrades.automatic", "`cluster upgrade` reads it from the record"),
    ("upgrades.window", "`cluster upgrade` reads it from the record"),
    ("upgrades.minAge", "`cluster upgrade` reads it from the record"),
    ("upgrades.releases", "`cluster upgrade` reads it from the record"),
    ("upgrades.keys", "`cluster upgrade` reads it from the record"),
    ("drillComponents", "it chooses among own components"),
    ("apps.builderRunImage", "`images list` prints it"),
    ("images.repository", "the command line names the image by it"),
    ("console.ownerLink", "it decides what `init` prints"),
];

/// Each costs a rendering of the whole platform.
#[test]
#[ignore = "make test-full PART=variants"]
fn in_variants_every_value_of_the_profiles_changes_something() {
    let bundle = PLATFORM.bundle().unwrap();
    let (mut idle, mut contexts) = (Vec::new(), BTreeMap::new());
    for (name, declared) in &bundle.values {
        let mut values: BTreeMap<String, Value> =
            context(name).into_iter().map(|(name, value)| (name.to_owned(), value)).collect();
        let render = || rendered(&values).unwrap_or_else(|why| panic!("{name}, before: {why}"));
        let before = contexts.entry(json!(values).to_string()).or_insert_with(render);
        values.insert(name.clone(), other(name, &declared.spec));
        let after = rendered(&values).unwrap_or_else(|why| panic!("{name}: {why}"));
        let excused = WITHOUT_OBJECTS.iter().any(|(excused, _)| excused == name);
        if (*before == after) != excused {
            idle.push(name.as_str());
        }
    }
    assert!(bundle.values.len() > 80, "{}", bundle.values.len());
    assert!(idle.is_empty(), "changed, and no object is another (or the other way round): {idle:?}");
}

const PROJECT: &str = r#"
apiVersion: buildkit-operator.socialgouv.github.io/v1alpha1
kind: BuildProject
metadata: {name: p41bd34a2227aca39, namespace: buildkit-builds, uid: a, creationTimestamp: "2026-01-01T00:00:00Z"}
spec: {key: p41bd34a2227aca39, repo: github.com/acme/shop, arch: amd64}
status: {replicas: 1, lastBuildTime: "2026-01-01T00:00:00Z"}
"#;

/// Fields that no daemon is made by, and who reads them.
const READ_ELSEWHERE: [(&str, &str); 3] = [
    ("repo", "whose project it is: identities, and what people are shown"),
    ("name", "what people are shown"),
    ("target", "what people are shown"),
];

#[test]
fn every_field_of_a_project_does_something_or_a_condition_says_that_it_does_not() {
    let crd = serde_json::to_value(BuildProject::crd()).unwrap();
    let schema = &crd["spec"]["versions"][0]["schema"]["openAPIV3Schema"]["properties"]["spec"]["properties"];
    let fields: BTreeSet<&str> = schema.as_object().unwrap().keys().map(String::as_str).collect();
    let changes = json!({
        "key": "p41bd34a2227aca38", "repo": "github.com/acme/other", "name": "web", "target": "release", "arch": "arm64",
        "storageClass": "fast", "cacheVolumeGi": 61, "tier": "hot", "idleTimeoutSec": 60, "snapshotEverySec": 60,
        "restoreFromSnapshot": "snap", "fanout": 2, "s3CachePolicy": "always", "securityProfile": "userns",
        "resources": {"requests": {"cpu": "3"}}, "deleteSnapshotsWithProject": true,
    });
    let changed: BTreeSet<&str> = changes.as_object().unwrap().keys().map(String::as_str).collect();
    assert_eq!(changed, fields, "each field of the schema has another value here");
    let project: Value = serde_yaml::from_str(PROJECT).unwrap();
    let before = outcome(&serde_json::from_value(project.clone()).unwrap());
    for (field, value) in changes.as_object().unwrap() {
        let mut other = project.clone();
        other["spec"][field] = value.clone();
        let same = outcome(&serde_json::from_value(other).unwrap()) == before;
        let elsewhere = READ_ELSEWHERE.iter().any(|(name, _)| name == field);
        assert_eq!(same, elsewhere, "{field}: changed to {value}");
    }
}

/// With snapshots and a cold cache, which need the most.
#[test]
fn the_server_has_these_rights_and_no_others() {
    let needed = [
        ("buildprojects", "get list watch create patch delete"),
        ("buildprojects/status", "update"),
        ("statefulsets", "get list watch create update patch delete"),
        ("services", "get list watch create patch"),
        ("persistentvolumeclaims", "list watch delete patch create"),
        ("volumesnapshots", "list watch create patch delete"),
        ("poddisruptionbudgets", "list watch create delete"),
        ("pods", "list watch"),
        ("endpointslices", "list watch"),
        ("configmaps", "list watch get create update"),
        ("secrets", "get list watch create patch"),
        ("events", "list watch create patch"),
        ("leases", "get list watch create update"),
    ];
    let pairs =
        needed.iter().flat_map(|&(resource, verbs)| verbs.split(' ').map(move |verb| (resource.into(), verb.into())));
    assert_eq!(granted(), pairs.collect(), "granted, and what is needed");
}
