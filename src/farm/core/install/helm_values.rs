//! Maps the values of a Helm release of the reference to ours. Pure.
//!
//! In: the values that the user gave to Helm, the chart's defaults where ours differ, and the
//! objects of the release. Out: ours that mean the same, and the names of those that have no
//! equivalent, so that nothing is lost in silence.

use bko_core::family::Accepts;
use bko_core::plan::{Chart, MappedValues};
use bko_core::profile::Values;
use serde_json::{Map, Value, json};

/// What is told of an open API that is taken over.
const OPEN: &str = "the routing API stays open, as before: anybody who can reach it may use it, for any repository; close it with \
     --set auth.open=false, after which callers need the token";

/// The same for identity providers without an allowlist.
const EVERY_REPOSITORY: &str = "every repository of the identity providers may still build, including those of strangers; list \
     yours with --set 'oidc.repoAllowlist=[github.com/acme/*]'";

/// A warning, if the farm that is taken over stays open to anybody.
pub(super) fn warning(values: &Values) -> Option<&'static str> {
    let allowed = values.get("oidc.repoAllowlist").and_then(Value::as_array);
    if values.get("auth.open") == Some(&Value::Bool(true)) {
        Some(OPEN)
    } else {
        allowed.is_some_and(|patterns| patterns.contains(&json!("*"))).then_some(EVERY_REPOSITORY)
    }
}

/// Names of the Services of a component, other than ours.
fn services(chart: &Chart, component: &str, ours: &str) -> Vec<Value> {
    let of = |object: &&Value| {
        object["kind"] == "Service"
            && object["metadata"]["labels"]["app.kubernetes.io/component"] == component
            && object["metadata"]["name"] != ours
    };
    chart.objects.iter().filter(of).map(|object| object["metadata"]["name"].clone()).collect()
}

/// The image of the daemons that nobody had chosen: the chart's.
fn daemon_image(chart: &Chart) -> Option<Value> {
    let said = chart.defaults.pointer("/buildkit/image").filter(|image| image.is_string()).cloned();
    let containers = chart.objects.iter().filter(|object| object["kind"] == "Deployment");
    let containers = containers
        .filter_map(|object| object.pointer("/spec/template/spec/containers").and_then(Value::as_array))
        .flatten();
    let mut args = containers.filter_map(|container| container["args"].as_array()).flatten();
    said.or_else(|| args.find_map(|arg| Some(arg.as_str()?.strip_prefix("--buildkit-image=")?.into())))
}

/// A Helm value's name, our value's name, and the conversion.
type Rule = (&'static str, &'static str, fn(&Value) -> Option<Value>);

/// Equivalent values. A name also covers the values nested below it.
const RULES: [Rule; 73] = [
    ("adaptiveIdle.maxSeconds", "adaptiveIdle.maxSeconds", same),
    ("api.rateBurst", "api.rateBurst", same),
    ("api.rateLimit", "api.rateLimit", same),
    ("api.requireBuildId", "api.requireBuildId", same),
    ("auth.tokenSecret", "auth.tokenSecret", filled),
    ("autoGrow.factor", "autoGrow.factor", text),
    ("autoGrow.maxGi", "autoGrow.maxGi", same),
    ("autoGrow.thresholdPct", "autoGrow.thresholdPct", same),
    ("buildkit.image", "daemon.image", filled),
    ("buildkit.port", "daemon.port", same),
    ("certs.clientSecretName", "certs.clientSecretName", filled),
    ("certs.daemonSecretName", "certs.daemonSecretName", filled),
    ("certs.extraClientNamespaces", "certs.extraClientNamespaces", same),
    ("createNamespaces", "namespaces.create", same),
    ("daemonScheduling", "daemon.scheduling", same),
    ("defaultStorageClass", "cache.storageClass", same),
    ("gateway.drainSeconds", "gateway.drainSeconds", same),
    ("gateway.externalPort", "gateway.externalPort", number),
    ("gateway.maxConns", "gateway.maxConns", same),
    ("gateway.nodeSelector", "gateway.nodeSelector", same),
    ("gateway.replicas", "gateway.replicas", same),
    ("gateway.resources.limits.cpu", "gateway.resources.limits.cpu", text),
    ("gateway.resources.limits.memory", "gateway.resources.limits.memory", text),
    ("gateway.resources.requests.cpu", "gateway.resources.requests.cpu", text),
    ("gateway.resources.requests.memory", "gateway.resources.requests.memory", text),
    ("gateway.service.annotations", "gateway.service.annotations", same),
    ("gateway.service.loadBalancerSourceRanges", "gateway.service.loadBalancerSourceRanges", same),
    ("gateway.service.type", "gateway.service.type", same),
    ("gateway.tolerations", "gateway.tolerations", same),
    ("imagePullSecrets", "imagePullSecrets", names),
    ("maxBuildSeconds", "maxBuildSeconds", same),
    ("maxColdStarts", "maxColdStarts", same),
    ("mirror.enabled", "mirror.enabled", same),
    ("mirror.image", "mirror.image", filled),
    ("mirror.resources.limits.cpu", "mirror.resources.limits.cpu", text),
    ("mirror.resources.limits.memory", "mirror.resources.limits.memory", text),
    ("mirror.resources.requests.cpu", "mirror.resources.requests.cpu", text),
    ("mirror.resources.requests.memory", "mirror.resources.requests.memory", text),
    ("mirror.storage", "mirror.storage", text),
    ("mirror.storageClass", "mirror.storageClass", filled),
    ("mirror.upstream", "mirror.upstream", filled),
    ("namespaces.builds", "namespaces.builds", filled),
    ("namespaces.operator", "namespaces.operator", filled),
    ("networkPolicy.enabled", "networkPolicy.enabled", same),
    ("networkPolicy.extraEgress", "networkPolicy.extraEgress", same),
    ("networkPolicy.forkEgressStrict", "networkPolicy.forkEgressStrict", same),
    ("nodeSelector", "server.nodeSelector", same),
    ("oidc.adminTokenSecret", "oidc.adminTokenSecret", same),
    ("oidc.disable", "oidc.disable", same),
    ("oidc.providers", "oidc.providers", same),
    ("oidc.repoAllowlist", "oidc.repoAllowlist", same),
    ("projectDefaults", "projects.defaults", rules),
    ("replicaCount", "server.replicas", same),
    ("resources.limits.cpu", "server.resources.limits.cpu", text),
    ("resources.limits.memory", "server.resources.limits.memory", text),
    ("resources.requests.cpu", "server.resources.requests.cpu", text),
    ("resources.requests.memory", "server.resources.requests.memory", text),
    ("s3.bucket", "s3.bucket", filled),
    ("s3.cacheExportInterval", "s3.cacheExportInterval", text),
    ("s3.credsSecret", "s3.credsSecret", filled),
    ("s3.endpoint", "s3.endpoint", filled),
    ("s3.lifecycle.abortMultipartDays", "s3.lifecycle.abortMultipartDays", number),
    ("s3.lifecycle.enabled", "s3.lifecycle.enabled", same),
    ("s3.lifecycle.expireDays", "s3.lifecycle.expireDays", number),
    ("s3.region", "s3.region", filled),
    ("sandbox.buildkitImage", "forks.sandbox.image", same),
    ("sandbox.runtimeClass", "forks.sandbox.runtimeClass", same),
    ("service.type", "server.service.type", same),
    ("service.annotations", "server.service.annotations", same),
    ("service.loadBalancerSourceRanges", "server.service.loadBalancerSourceRanges", same),
    ("snapshotClassName", "snapshots.class", same),
    ("snapshots.keep", "snapshots.keep", same),
    ("tolerations", "server.tolerations", same),
];

/// Of a release. `is_valid` says whether we take a value; one that we do not
/// counts as left.
pub(super) fn map(chart: &Chart, is_valid: Accepts<'_>) -> MappedValues {
    let mut config = chart.config.as_object().cloned().unwrap_or_default();
    let mut carried = MappedValues::default();
    domains(&mut carried, &mut config, is_valid);
    mirror(&mut carried, &mut config, is_valid);
    authentication(&mut carried, &mut config);
    certificates(&mut carried, &mut config);
    places(&mut carried, chart, is_valid);
    for (theirs, ours, convert) in RULES {
        let path: Vec<&str> = theirs.split('.').collect();
        let Some(value) = find(&config, &path) else { continue };
        match convert(value).filter(|value| value.is_null() || is_valid(ours, value)) {
            // Empty, which is what ours is without being told.
            Some(Value::Null) => {}
            Some(value) => drop(carried.mapped.insert(ours.to_owned(), value)),
            None => carried.unmapped.push(theirs.to_owned()),
        }
        remove(&mut config, &path);
    }
    if find(chart.config.as_object().unwrap_or(&Map::new()), &["buildkit", "image"]).is_none()
        && let Some(image) = daemon_image(chart).filter(|image| is_valid("daemon.image", image))
    {
        carried.mapped.insert("daemon.image".to_owned(), image);
    }
    shared_bucket_key(&mut carried);
    keep_clients(&mut carried);
    leaves(&config, "", &mut carried.unmapped);
    carried.unmapped.sort();
    carried
}

/// Writes down what buildkit-operator does without a setting, and its clients rely on.
fn keep_clients(carried: &mut MappedValues) {
    // They know only the shared certificate.
    carried.mapped.insert("identity.dataPath".to_owned(), "shared".into());
    let has_items = |name: &str| carried.mapped.get(name).and_then(Value::as_array).is_some_and(|all| !all.is_empty());
    if has_items("oidc.providers") && !has_items("oidc.repoAllowlist") {
        carried.mapped.insert("oidc.repoAllowlist".to_owned(), json!(["*"]));
    }
}

/// Who may call: without a token and without identities, anybody could.
fn authentication(carried: &mut MappedValues, config: &mut Map<String, Value>) {
    let says = |value: Option<&Value>| match value {
        Some(Value::String(text)) => !text.is_empty(),
        Some(Value::Array(list)) => !list.is_empty(),
        _ => false,
    };
    let token = says(find(config, &["auth", "tokenSecret"]));
    let disabled = find(config, &["oidc", "disable"]) == Some(&Value::Bool(true));
    let identities = says(find(config, &["oidc", "providers"])) && !disabled;
    if token || identities {
        return;
    }
    carried.mapped.insert("auth.open".to_owned(), true.into());
    if disabled {
        // Nobody looked at them, and an open API beside them would contradict itcarried.
        for name in ["providers", "repoAllowlist", "disable"] {
            if says(find(config, &["oidc", name])) {
                carried.unmapped.push(format!("oidc.{name}"));
            }
            remove(config, &["oidc", name]);
        }
    }
}

/// The chart's clients expect the daemons to hold the bucket's key.
fn shared_bucket_key(carried: &mut MappedValues) {
    if carried.mapped.contains_key("s3.bucket") {
        carried.mapped.insert("s3.sharedKey".to_owned(), true.into());
    }
}

/// What cert-manager makes goes on as it is: its objects stay, and so do the
/// names of the keys.
fn certificates(carried: &mut MappedValues, config: &mut Map<String, Value>) {
    if find(config, &["certManager", "enabled"]) == Some(&Value::Bool(true)) {
        carried.mapped.insert("certs.mode".to_owned(), "provided".into());
        carried.mapped.insert("certs.layout".to_owned(), "tls".into());
    }
    remove(config, &["certManager"]);
}

/// Names by which clients reach a release of another name.
fn places(carried: &mut MappedValues, chart: &Chart, is_valid: Accepts<'_>) {
    for (component, service, value) in [
        ("buildd", "buildkit-operator-buildd", "server.service.aliases"),
        ("gateway", "buildkit-operator-gateway", "gateway.service.aliases"),
    ] {
        let names = Value::Array(services(chart, component, service));
        if names != Value::Array(Vec::new()) && is_valid(value, &names) {
            carried.mapped.insert(value.to_owned(), names);
        }
    }
}

/// The host that daemons ask instead of Docker Hub, by plain HTTP.
fn mirror(carried: &mut MappedValues, config: &mut Map<String, Value>, is_valid: Accepts<'_>) {
    let host = find(config, &["mirror", "host"]).and_then(Value::as_str).filter(|host| !host.is_empty());
    let Some(host) = host else { return };
    let (mirrors, http) = (json!({"docker.io": [host]}), json!([host]));
    if is_valid("registries.mirrors", &mirrors) && is_valid("registries.http", &http) {
        carried.mapped.insert("registries.mirrors".to_owned(), mirrors);
        carried.mapped.insert("registries.http".to_owned(), http);
        remove(config, &["mirror", "host"]);
    }
}

/// One domain there, and more beside it.
fn domains(carried: &mut MappedValues, config: &mut Map<String, Value>, is_valid: Accepts<'_>) {
    let host = find(config, &["gateway", "host"]).and_then(Value::as_str).filter(|host| !host.is_empty());
    let extra = find(config, &["gateway", "extraDomains"]).and_then(Value::as_array).into_iter().flatten();
    let Some(host) = host else { return };
    let all: Value = std::iter::once(Value::from(host)).chain(extra.cloned()).collect();
    if is_valid("gateway.domains", &all) {
        carried.mapped.insert("gateway.domains".to_owned(), all);
        remove(config, &["gateway", "host"]);
        remove(config, &["gateway", "extraDomains"]);
    }
}

fn find<'a>(map: &'a Map<String, Value>, path: &[&str]) -> Option<&'a Value> {
    match path {
        [] => None,
        [last] => map.get(*last),
        [first, rest @ ..] => find(map.get(*first)?.as_object()?, rest),
    }
}

fn remove(map: &mut Map<String, Value>, path: &[&str]) {
    match path {
        [] => {}
        [last] => drop(map.remove(*last)),
        [first, rest @ ..] => {
            if let Some(Value::Object(inner)) = map.get_mut(*first) {
                remove(inner, rest);
            }
        }
    }
}

/// Collects the names of all non-empty values.
fn leaves(map: &Map<String, Value>, prefix: &str, names: &mut Vec<String>) {
    for (key, value) in map {
        let name = if prefix.is_empty() { key.clone() } else { format!("{prefix}.{key}") };
        match value {
            Value::Object(inner) => leaves(inner, &name, names),
            Value::Null => {}
            _ => names.push(name),
        }
    }
}

#[expect(clippy::unnecessary_wraps, reason = "one of several conversions")]
fn same(value: &Value) -> Option<Value> {
    Some(value.clone())
}

/// A text that counts as unset when it is empty.
fn filled(value: &Value) -> Option<Value> {
    let text = value.as_str()?;
    Some(if text.is_empty() { Value::Null } else { text.into() })
}

/// A number, also where it is written as a text.
fn number(value: &Value) -> Option<Value> {
    match value {
        Value::String(text) if text.is_empty() => Some(Value::Null),
        Value::String(text) => text.parse::<i64>().ok().map(Value::from),
        Value::Number(_) => Some(value.clone()),
        _ => None,
    }
}

/// A quantity, also where it is written as a number.
fn text(value: &Value) -> Option<Value> {
    match value {
        Value::String(_) => Some(value.clone()),
        Value::Number(number) => Some(number.to_string().into()),
        _ => None,
    }
}

/// Rules for new projects, as a list or as the file has them.
fn rules(value: &Value) -> Option<Value> {
    Some(value.get("rules").unwrap_or(value).clone())
}

/// Names of Secrets, which are objects with a name there.
fn names(value: &Value) -> Option<Value> {
    value
        .as_array()?
        .iter()
        .map(|item| item.get("name").or(Some(item)).filter(|name| name.is_string()).cloned())
        .collect()
}

#[cfg(test)]
mod tests {

    use bko_core::plan::{HelmRelease, ReleaseValues};

    use super::*;

    #[test]
    fn every_value_of_ours_exists() {
        let request = bko_core::profile::Request::named("default", "i:1");
        let (_, values) = bko_core::profile::resolve(crate::bundle::bundle().unwrap(), &request).unwrap();
        for (theirs, ours, _) in RULES {
            assert!(values.get(ours).is_some(), "{theirs} becomes {ours}");
        }
        for ours in [
            "gateway.domains",
            "gateway.service.aliases",
            "server.service.aliases",
            "registries.mirrors",
            "registries.http",
            "auth.open",
            "certs.mode",
            "certs.layout",
        ] {
            assert!(values.get(ours).is_some(), "{ours}");
        }
    }

    #[test]
    fn what_means_the_same_is_taken_and_the_rest_is_named_without_its_content() {
        let config = json!({
            "gateway": {"host": "builds.example.org", "extraDomains": ["b.example.org"], "externalPort": "443",
                "image": {"tag": "dev"}, "resources": {"limits": {"cpu": 1}}},
            "replicaCount": 3,
            "defaultStorageClass": "fast",
            "imagePullSecrets": [{"name": "pull"}, "other"],
            "mirror": {"enabled": true, "host": "mirror:5000"},
            "auth": {"tokenSecret": ""},
            "s3": {"bucket": "b", "accessKey": "hush"},
            "oidc": {"providers": 5},
            "daemonScheduling": {"nodeSelector": {"pool": "builds"}, "tolerations": []},
        });
        let carried = map(&chart(config), &|name, value| name != "oidc.providers" || value.is_array());
        assert_eq!(
            serde_json::to_value(&carried).unwrap(),
            json!({
                "taken": {
                    "auth.open": true,
                    "cache.storageClass": "fast",
                    "daemon.scheduling": {"nodeSelector": {"pool": "builds"}, "tolerations": []},
                    "gateway.domains": ["builds.example.org", "b.example.org"],
                    "gateway.externalPort": 443,
                    "gateway.resources.limits.cpu": "1",
                    "identity.dataPath": "shared",
                    "imagePullSecrets": ["pull", "other"],
                    "mirror.enabled": true,
                    "registries.http": ["mirror:5000"],
                    "registries.mirrors": {"docker.io": ["mirror:5000"]},
                    "s3.bucket": "b",
                    "s3.sharedKey": true,
                    "server.replicas": 3,
                },
                "left": ["gateway.image.tag", "oidc.providers", "s3.accessKey"],
            })
        );
        let plain = json!({"auth.open": true, "identity.dataPath": "shared"});
        assert_eq!(mapped(json!(null)), plain, "a chart as it is has an open API");
    }

    #[test]
    fn providers_without_an_allowlist_keep_admitting_everybody_by_an_explicit_value() {
        for (list, written) in [(json!([]), json!(["*"])), (json!(["a.org/b/*"]), json!(["a.org/b/*"]))] {
            let oidc = json!({"oidc": {"providers": [{"type": "github"}], "repoAllowlist": list}});
            assert_eq!(mapped(oidc)["oidc.repoAllowlist"], written);
        }
    }

    fn chart(config: Value) -> Chart {
        Chart { config, ..Chart::default() }
    }

    fn mapped(config: Value) -> Value {
        serde_json::to_value(map(&chart(config), &|_, _| true).mapped).unwrap()
    }

    #[test]
    fn an_api_that_was_open_stays_open_and_no_other_becomes_so() {
        for (config, open) in [
            (json!({}), true),
            (json!({"auth": {"tokenSecret": ""}}), true),
            (json!({"auth": {"tokenSecret": "token"}}), false),
            (json!({"oidc": {"providers": [{"type": "github"}]}}), false),
            (json!({"oidc": {"providers": []}, "auth": null}), true),
            (json!({"oidc": {"providers": [{"type": "github"}], "disable": true}}), true),
            (
                json!({"oidc": {"providers": [{"type": "github"}], "disable": true}, "auth": {"tokenSecret": "t"}}),
                false,
            ),
            // An admin token alone does not close the API to others.
            (json!({"oidc": {"adminTokenSecret": "admin"}}), true),
        ] {
            assert_eq!(mapped(config.clone()).get("auth.open").is_some(), open, "{config}");
        }
        let disabled = json!({"oidc": {"providers": [{"type": "github"}], "disable": true}});
        let carried = map(&chart(disabled), &|_, _| true);
        assert_eq!(carried.unmapped, ["oidc.providers"]);
        let release = HelmRelease { name: "farm".into(), namespace: "ops".into() };
        let told = ReleaseValues { release, values: carried, open: Some(OPEN) };
        assert!(told.to_string().contains("warning    the routing API stays open"), "{told}");
        assert_eq!(told.warnings().len(), 2);
    }

    #[test]
    fn certificates_of_cert_manager_keep_the_names_of_their_keys() {
        let config = json!({"auth": {"tokenSecret": "t"}, "certManager": {"enabled": true, "ca": {"create": true}}});
        let carried = map(&chart(config), &|_, _| true);
        assert_eq!(
            (&carried.mapped["certs.mode"], &carried.mapped["certs.layout"]),
            (&"provided".into(), &"tls".into())
        );
        assert_eq!(carried.unmapped, [""; 0]);
        assert_eq!(mapped(json!({"certManager": {"enabled": false}})).get("certs.layout"), None);
    }

    #[test]
    fn names_of_another_release_and_the_image_of_its_chart_are_kept() {
        let service = |name: &str, component: &str| json!({"kind": "Service", "metadata": {"name": name, "labels": {"app.kubernetes.io/component": component}}});
        let args = json!([{"args": ["--leader-elect=true", "--buildkit-image=moby/buildkit:v0.31.1-rootless"]}]);
        let server = json!({"kind": "Deployment", "spec": {"template": {"spec": {"containers": args}}}});
        let mut chart = Chart {
            objects: vec![
                service("farm-buildkit-operator-buildd", "buildd"),
                service("farm-buildkit-operator-gateway", "gateway"),
                service("farm-buildkit-operator-mirror", "mirror"),
                server,
            ],
            ..Chart::default()
        };
        let mapped = map(&chart, &|_, _| true).mapped;
        assert_eq!(mapped["server.service.aliases"], json!(["farm-buildkit-operator-buildd"]));
        assert_eq!(mapped["gateway.service.aliases"], json!(["farm-buildkit-operator-gateway"]));
        assert_eq!(mapped["daemon.image"], "moby/buildkit:v0.31.1-rootless");
        chart.defaults = json!({"buildkit": {"image": "moby/buildkit:v0.31.0"}});
        assert_eq!(map(&chart, &|_, _| true).mapped["daemon.image"], "moby/buildkit:v0.31.0");
        chart.config = json!({"buildkit": {"image": "registry.example.com/buildkit:v1"}});
        assert_eq!(map(&chart, &|_, _| true).mapped["daemon.image"], "registry.example.com/buildkit:v1");
        chart.objects = vec![service("buildkit-operator-buildd", "buildd")];
        assert_eq!(map(&chart, &|_, _| true).mapped.get("server.service.aliases"), None);
    }

    #[test]
    fn rules_for_new_projects_are_taken_as_the_reference_has_them() {
        let rules = json!([{"repo": "github.com/acme/*", "tier": "hot"}]);
        assert_eq!(mapped(json!({"projectDefaults": rules}))["projects.defaults"], rules);
        assert_eq!(mapped(json!({"projectDefaults": {"rules": rules}}))["projects.defaults"], rules);
    }
}
