//! What the installer renders for the console and its database. `tests/cluster/api` and `tests/node/apps` run it.

use std::collections::BTreeSet;

use bko_apps_core::project;
use bko_core::family::Family;
use bko_core::manifest::Rendered;
use bko_core::preflight::CheckStatus;
use bko_core::preflight::requirements::{Listed, Observed};
use bko_core::preflight::secrets;
use bko_install::PLATFORM;
use serde_json::{Map, Value, json};

use crate::apps::{apps, body, find, list, pod};
use crate::edge::grants;
use crate::rendering::embedded;

const ON: &str = "console.enabled=true";
const CONSOLE: &str = "Deployment bko-console/console";
const DATABASE: &str = "StatefulSet bko-console/control-plane-db";
const POLICY: &str = "ValidatingAdmissionPolicy bko-console";
const PROVIDER: &str = "console.oidc.issuer=https://id.example.org,console.oidc.clientId=bko";

fn family() -> Family {
    PLATFORM.families().into_iter().find(|family| family.name == "console").unwrap()
}

fn settings(rendered: &Rendered) -> Value {
    let map = body(rendered, "ConfigMap bko-console/console");
    let text = map["data"]["settings.json"].as_str().unwrap();
    bko_api_server::Settings::parse(text).expect("the console reads what is rendered");
    serde_json::from_str(text).unwrap()
}

/// The rules of all the console's roles.
fn rules(rendered: &Rendered) -> Vec<Value> {
    let own = rendered.objects.iter().filter(|object| object.component == "console");
    own.flat_map(|object| list(&object.body["rules"])).cloned().collect()
}

#[test]
fn a_busy_node_neither_starves_the_console_nor_takes_its_only_pod_out_of_service() {
    for (set, cpu, missed_probes) in [
        ("console.replicas=1", "100m", 60),
        ("console.replicas=2", "100m", 3),
        ("console.resources.requests.cpu=250m", "250m", 3),
    ] {
        let rendered = embedded("apps", &[set]).unwrap();
        let container = &pod(&rendered, CONSOLE)["containers"][0];
        assert_eq!(container["resources"]["requests"]["cpu"], cpu, "{set}");
        assert_eq!(container["readinessProbe"]["failureThreshold"], missed_probes, "{set}");
        assert_eq!(container["livenessProbe"]["failureThreshold"], 6, "{set}");
    }
}

#[test]
fn the_edge_implies_the_console_and_apps_imply_its_database() {
    for (profile, set, console, database) in [
        ("default", &[][..], false, false),
        ("default", &[ON], true, false),
        ("delivery", &[ON, "console.database.enabled=true"], true, true),
        ("apps", &[], true, true),
        ("apps", &["console.database.enabled=false"], true, false),
        ("apps", &["console.database.secret=managed"], true, false),
        ("apps", &["apps.routing.mode=none"], false, false),
        ("apps", &["apps.routing.mode=none", ON], true, true),
    ] {
        let rendered = embedded(profile, set).unwrap();
        let has = |id| find(&rendered, id).is_some();
        assert_eq!(
            [has(CONSOLE), has("Namespace bko-console"), has(DATABASE)],
            [console, console, database],
            "{set:?}"
        );
        assert_eq!(has(POLICY), console && profile == "apps", "{profile} {set:?}");
        let made = rendered.generated.iter().filter(|secret| secret.namespace == "bko-console");
        let made = BTreeSet::from_iter(made.map(|secret| secret.name.as_str()));
        let wanted = [("shpyrd-admin-token", console), ("bko-console-key", console), ("control-plane-db", database)];
        assert_eq!(made, BTreeSet::from_iter(wanted.iter().filter(|(_, is)| *is).map(|(name, _)| *name)), "{set:?}");
    }
}

#[test]
fn it_has_the_parts_and_the_rights_of_the_families_that_are_installed() {
    let farm = json!({
        "namespace": "buildkit-builds",
        "config": {
            "maxBuildSeconds": 7200, "forks": {"idleSeconds": 300}, "adaptiveIdle": {"maxSeconds": 21600},
            "expiry": {"exempt": []},
        },
        "insight": {"url": "http://buildkit-operator-insight.buildkit-operator.svc:8083", "namespace": "buildkit-operator"},
    });
    for (profile, set, parts, url) in [
        ("default", &[ON][..], json!({"farm": farm}), ""),
        ("delivery", &[ON, "console.url=https://c.example"], json!({"delivery": {}}), "https://c.example"),
        (
            "apps",
            &["edge.httpsPort=8443"],
            json!({"apps": {"edge": true}, "farm": farm}),
            "https://shpyrd.apps.localhost:8443",
        ),
    ] {
        let rendered = embedded(profile, set).unwrap();
        let (mut settings, rights) = (settings(&rendered), grants(&rules(&rendered).into()));
        let installation = settings["parts"].as_object_mut().unwrap().remove("installation");
        let mut expected = json!({"namespace": "buildkit-operator"});
        if parts.get("apps").is_some() {
            expected["driftReport"] = json!(["bko-apps", "bko-notify-expiry"]);
        }
        assert_eq!(installation, Some(expected));
        assert_eq!([&settings["parts"], &settings["url"]], [&parts, &json!(url)]);
        assert_eq!(settings["behindEdge"], profile == "apps");
        for (family, right) in [
            ("farm", "list buildprojects.buildkit-operator.socialgouv.github.io"),
            ("delivery", "list packagedeployments.datakit.infoblox.dev"),
            ("apps", "watch apps.shpyrd.io"),
        ] {
            assert_eq!(rights.contains(right), parts.get(family).is_some(), "{profile}: {right}");
        }
        // Every console notes which links are used up.
        let mut others = rules(&rendered);
        others.retain(|rule| rule["resourceNames"] != json!(["console-spent"]));
        // And it says whether a daemon is wanted.
        others.retain(|rule| rule["resources"] != json!(["buildprojects/status"]));
        let reads = |right: &String| ["get ", "list ", "watch "].iter().any(|verb| right.starts_with(verb));
        assert_eq!(grants(&others.into()).iter().all(reads), profile != "apps", "{rights:?}");
    }
}

#[test]
fn of_the_backups_it_reads_only_the_installations_own_key() {
    let of = |set: &[&str]| {
        let mut rules = rules(&embedded("apps", set).unwrap());
        rules.retain(|rule| rule["resourceNames"].to_string().contains("bko-backup"));
        Vec::from_iter(grants(&rules.into()))
    };
    assert_eq!(of(&["backup.url=/mnt/nas/bko"]), ["get secrets."]);
    assert!(of(&[]).is_empty());
}

#[test]
fn its_test_of_a_bucket_knows_the_clusters_public_addresses() {
    let settings = settings(&embedded("apps", &["network.serverAddresses=[203.0.113.7/32]"]).unwrap());
    assert_eq!(settings["parts"]["installation"]["closedNetworks"], json!(["203.0.113.7/32"]));
}

#[test]
fn for_its_pages_it_reads_all_that_is_installed_but_no_secret_and_logs_only_in_cells() {
    let cells = "delivery.cells=[{name: c0, namespace: dk-c0}]";
    let farm = "gateway.domains=[b.example.org],mirror.enabled=true,warmPool.replicas=1,certs.mode=cert-manager";
    let account = "apps.routing.domain=apps.example.org,edge.certificates.acme.acceptTerms=true";
    let solver = "edge.certificates.dns01={route53: {}}";
    for (profile, set) in [
        ("apps", &["delivery.enabled=true", cells, account, solver][..]),
        ("default", &[ON, farm]),
        ("delivery", &[ON]),
    ] {
        let rendered = embedded(profile, set).unwrap();
        let roles =
            rendered.objects.iter().filter(|it| it.id.name == "bko-console-reader" && it.id.kind.ends_with("Role"));
        let roles = Vec::from_iter(roles.map(|role| (role.id.namespace.as_deref(), grants(&role.body["rules"]))));
        for (namespace, rights) in &roles {
            let is_read = |right: &String| ["get ", "list ", "watch "].iter().any(|verb| right.starts_with(verb));
            assert!(rights.iter().all(|right| is_read(right) && !right.contains("secrets")), "{rights:?}");
            assert_eq!(rights.contains("get pods/log."), *namespace == Some("dk-c0"), "{namespace:?}");
        }
        for id in rendered.objects.iter().map(|object| &object.id).filter(|id| id.kind != "Secret") {
            let plural = format!("{}s", id.kind.to_lowercase()).replace("sss", "sses").replace("ys", "ies");
            let mut here =
                roles.iter().filter(|(namespace, _)| namespace.is_none() || *namespace == id.namespace.as_deref());
            assert!(here.any(|(_, rights)| rights.contains(&format!("get {plural}.{}", id.group))), "{profile}: {id}");
        }
    }
}

#[test]
fn the_routing_api_is_told_the_consoles_address_only_where_the_history_is_kept() {
    for (profile, set, is_told) in [
        ("apps", &["edge.httpsPort=8443"][..], true),
        ("default", &[ON, "console.url=https://c.example"], true),
        ("default", &[ON], false),
        ("apps", &["insight.enabled=false"], false),
    ] {
        let rendered = embedded(profile, set).unwrap();
        let server = rendered.objects.iter().find(|it| it.component == "server" && it.id.kind == "Deployment").unwrap();
        let mut variables = list(&server.body["spec"]["template"]["spec"]["containers"][0]["env"]);
        let told = variables.find(|variable| variable["name"] == "BKO_DASHBOARD_URL").map(|it| it["value"].clone());
        assert_eq!(told, is_told.then(|| settings(&rendered)["url"].clone()), "{profile} {set:?}");
    }
}

#[test]
fn self_service_is_off_until_values_name_its_creators() {
    let of = |set: &[&str]| {
        let settings = settings(&embedded("apps", set).unwrap());
        json!([settings["creators"], settings["parts"]["apps"]["maxProjects"]])
    };
    assert_eq!(of(&[]), json!([{"teams": [], "everybody": false}, null]));
    let set = ["console.creators.teams=[devs]", "console.creators.everybody=true", "console.creators.maxProjects=3"];
    assert_eq!(of(&set), json!([{"teams": ["devs"], "everybody": true}, 3]));
}

#[test]
fn no_cluster_role_names_secrets_in_any_rendering() {
    let mut seen = BTreeSet::new();
    for profile in PLATFORM.bundle().unwrap().profiles.keys() {
        for set in [&[][..], &[ON, "delivery.enabled=true", "delivery.cells=[{name: c0, namespace: dk-c0}]"]] {
            let rendered = embedded(profile, set).unwrap();
            for object in &rendered.objects {
                let bound = &object.body["roleRef"];
                if bound["kind"] == "ClusterRole" {
                    let role = format!("ClusterRole {}", bound["name"].as_str().unwrap());
                    assert!(find(&rendered, &role).is_some(), "{}: {role} is not ours", object.id);
                }
                if object.id.kind == "ClusterRole" {
                    let mut resources = list(&object.body["rules"]).flat_map(|rule| list(&rule["resources"]));
                    assert!(resources.all(|one| one != "secrets" && one != "*"), "{profile}: {}", object.id);
                    seen.insert(object.id.name.clone());
                }
            }
        }
    }
    assert!(["bko-apps", "bko-console", "bko-delivery"].iter().all(|name| seen.contains(*name)), "{seen:?}");
}

#[test]
fn the_policy_knows_the_roles_of_a_project_and_sees_every_write() {
    let rendered = apps(&["delivery.enabled=true"]);
    let spec = &body(&rendered, POLICY)["spec"];
    let roles = list(&spec["variables"]).find(|variable| variable["name"] == "roles").unwrap();
    let table = |rules: &[project::Rule]| -> Map<String, Value> {
        rules.iter().map(|(group, resource, verbs)| (format!("{group}/{resource}"), json!(verbs))).collect()
    };
    let wanted = json!({
        project::ROLE: table(project::PROJECT),
        "bko-developer": table(project::DEVELOPER),
        project::CONSOLE_ROLE: table(project::CONSOLE),
        project::FORWARDER: table(project::FORWARDING),
    });
    assert_eq!(serde_json::from_str::<Value>(roles["expression"].as_str().unwrap()).unwrap(), wanted);

    let mut matched = spec["matchConstraints"]["resourceRules"].as_array().unwrap().clone();
    matched.iter_mut().for_each(|rule| rule["verbs"] = json!(["create", "update", "patch", "delete"]));
    let all = grants(&[rules(&rendered), project::rules(project::CONSOLE)].concat().into());
    let is_harmless =
        |right: &str| ["get", "list", "watch", "bind", "escalate"].contains(&right.split(' ').next().unwrap());
    let matched = grants(&matched.into());
    let unseen = Vec::from_iter(all.iter().filter(|right| !is_harmless(right) && !matched.contains(*right)));
    // A Role holds the first to the farm's namespace. The second is an upload of sources, and changes no object.
    assert_eq!(unseen, ["patch buildprojects/status.buildkit-operator.socialgouv.github.io", "update services/proxy."]);

    let level = |id: &str| rendered.objects.iter().find(|object| object.id.to_string() == id).unwrap().runlevel;
    assert!(level("ValidatingAdmissionPolicyBinding bko-console") < level("ClusterRoleBinding bko-console"));
    let [_, binding] = project::console_access("shop");
    assert_eq!(binding["subjects"], body(&rendered, "ClusterRoleBinding bko-console")["subjects"]);
}

#[test]
fn the_policy_tells_the_build_project_of_an_app_by_its_repository() {
    let rendered = apps(&[]);
    let rule = list(&body(&rendered, POLICY)["spec"]["variables"]).find(|variable| variable["name"] == "deletesCache");
    let (_, rest) = rule.unwrap()["expression"].as_str().unwrap().split_once("startsWith('").unwrap();
    let prefix = rest.split('\'').next().unwrap();
    assert_eq!(project::farm_repo("shop", "1").strip_prefix(prefix), Some("shop/build-1"));
}

#[test]
fn secrets_of_the_user_are_mounted_and_asked_for_before_the_first_write() {
    let rendered = apps(&[PROVIDER, "console.oidc.clientSecret=client", "console.database.secret=managed"]);
    let pod = pod(&rendered, CONSOLE);
    let secret_at = |file: &str| {
        let mut mounts = list(&pod["containers"][0]["volumeMounts"]);
        let mount = mounts.find(|mount| mount["mountPath"] == file.rsplit_once('/').unwrap().0).unwrap();
        list(&pod["volumes"]).find(|volume| volume["name"] == mount["name"]).unwrap()["secret"]["secretName"].clone()
    };
    let flag = |name| list(&pod["containers"][0]["args"]).find_map(|arg| arg.as_str()?.strip_prefix(name)).unwrap();
    assert_eq!(secret_at(settings(&rendered)["oidc"]["clientSecretFile"].as_str().unwrap()), "client");
    assert_eq!(secret_at(flag("--database-url-file=")), "managed");
    assert_eq!(secret_at(flag("--key-file=")), "bko-console-key");
    let gaps = secrets::faults(&rendered, &Default::default(), jiff::Timestamp::UNIX_EPOCH);
    for command in ["client --from-literal=secret=\"CLIENT_SECRET\"", "managed --from-literal=url=\"postgres://USER"] {
        assert!(gaps.iter().any(|gap| gap.fatal && gap.hint.contains(command)), "{command}");
    }
}

#[test]
fn the_database_admits_only_the_console_and_its_claim_is_known_as_data() {
    let rendered = apps(&[]);
    let labels = |id: &str| &body(&rendered, id)["spec"]["template"]["metadata"]["labels"];
    let policy = &body(&rendered, "NetworkPolicy bko-console/control-plane-db")["spec"];
    assert_eq!(policy["podSelector"]["matchLabels"], *labels(DATABASE));
    let from = json!([{"podSelector": {"matchLabels": labels(CONSOLE)}}]);
    assert_eq!(policy["ingress"], json!([{"from": from, "ports": [{"port": 5432, "protocol": "TCP"}]}]));
    // Kubernetes gives a claim the labels of the selector.
    let (key, value) = family().data.unwrap().selector.split_once('=').unwrap();
    assert_eq!(body(&rendered, DATABASE)["spec"]["selector"]["matchLabels"], json!({key: value}));
}

#[test]
fn a_server_that_runs_is_not_replaced_by_another_major_version() {
    let verdict = |image: &str, ready: u32| {
        let rendered = apps(&[&format!("console.database.image={image}")]);
        let mut live = body(&rendered, DATABASE).clone();
        live["spec"]["template"]["spec"]["containers"][0]["image"] = "mirror.example:5000/postgres:17.2".into();
        live["status"] = json!({"readyReplicas": ready});
        let paths = (family().requirements)(&rendered).lists.into_iter();
        let lists = paths.map(|path| (path, Listed::Items(vec![live.clone()]))).collect();
        (family().check)(&rendered, &Observed { lists, ..Observed::default() }).pop().map(|finding| finding.verdict)
    };
    assert_eq!(verdict("r.example/postgres:17.11-trixie", 1), Some(CheckStatus::Ok));
    assert_eq!(verdict("r.example/postgres:18", 1), Some(CheckStatus::Fail));
    assert_eq!(verdict("r.example/postgres:16.4", 0), None, "the way back from a wrong image");
    assert_eq!(verdict(&format!("r.example/postgres@sha256:{}", "18".repeat(32)), 1), None);
}

#[test]
fn what_contradicts_itself_is_refused_with_its_fix() {
    for (profile, set, fix) in crate::sample([
        ("apps", &["console.enabled=false"][..], "the edge needs the console"),
        ("apps", &["console.url=https://c.example/console"], "without a path"),
        ("apps", &["console.url=c.example"], "an address such as https://"),
        ("apps", &["console.oidc.issuer=http://id.example.org"], "a URL such as https://"),
        ("apps", &["console.oidc.clientId=bko"], "set console.oidc.issuer"),
        ("apps", &["console.oidc.issuer=https://id.example.org"], "set console.oidc.clientId"),
        ("default", &[ON, PROVIDER], "set console.url"),
        ("default", &[ON, PROVIDER, "console.url=https://c.example"], "set console.database.enabled=true"),
    ]) {
        let said = embedded(profile, set).unwrap_err().to_string();
        assert!(said.contains(fix), "{set:?}: {said}");
    }
}
