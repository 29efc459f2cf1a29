//! The server's configuration: its defaults, its flags, and its way from a profile to a pod.

use bko_core::manifest::Rendered;
use bko_farm::gateway::rules::Rules;
use bko_farm::server::ServerArgs;
use bko_farm_core::build::pod::CONFIG_ANNOTATION;
use bko_farm_core::config::{DataPath, FILE, FarmConfig, GATEWAY_CONFIG_MAP, SERVER_CONFIG_MAP, declaration};
use bko_farm_core::install::daemon;
use bko_farm_core::names::{BUILDS_NAMESPACE, DAEMON_PORT};
use bko_farm_core::settings::Settings;
use bko_runtime::http::Bounds;
use clap::{CommandFactory as _, Parser};
use serde_json::{Value, json};

use crate::rendering::embedded;

#[derive(Parser)]
struct Flags {
    #[command(flatten)]
    server: ServerArgs,
}

fn flags(args: &[&str]) -> ServerArgs {
    Flags::try_parse_from(["server"].iter().chain(args)).unwrap().server
}

fn settings(file: &str, args: &[&str]) -> Settings {
    flags(args).farm.settings(&file.parse().unwrap()).unwrap()
}

/// The names of the values in a file.
fn names(group: &Value, prefix: &str) -> Vec<String> {
    let below = |(key, value): (&String, &Value)| {
        let name = format!("{prefix}{key}");
        if declaration(&name).is_some() { vec![name] } else { names(value, &format!("{name}.")) }
    };
    group.as_object().unwrap().iter().flat_map(below).collect()
}

fn fields() -> Vec<String> {
    let mut all = names(&json!(FarmConfig::defaults()), "");
    all.sort();
    all
}

/// The flags that override a value.
fn flags_of(name: &str) -> Vec<String> {
    let (command, mark) = (Flags::command(), format!("[value: {name}]"));
    let own = command.get_arguments().filter(|flag| flag.get_help().is_some_and(|h| h.to_string().contains(&mark)));
    own.map(|flag| format!("--{}", flag.get_long().unwrap())).collect()
}

fn object<'a>(rendered: &'a Rendered, kind: &str, name: &str) -> &'a Value {
    &rendered.objects.iter().find(|object| object.id.kind == kind && object.id.name == name).unwrap().body
}

#[test]
fn the_reference_lists_every_field() {
    const HEAD: &str = "| Value | Type | Default | Flag | Description |\n|---|---|---|---|---|\n";
    let row = |name: &String| {
        let (spec, flags) = (declaration(name).unwrap(), flags_of(name));
        let flags: Vec<_> = flags.iter().map(|flag| format!("`{flag}`")).collect();
        format!(
            "| `{name}` | {} | `{}` | {} | {} |\n",
            spec.type_name(),
            spec.default,
            flags.join(", "),
            spec.description
        )
    };
    let path = "docs/reference/config.md";
    let have = std::fs::read_to_string(path).unwrap();
    let want = [have.split(HEAD).next().unwrap(), HEAD, &fields().iter().map(row).collect::<String>()].concat();
    crate::reference::is_current(path, &want, "config");
}

#[test]
fn the_installer_writes_every_field() {
    // These are written only when set.
    let set = [
        "registries.ownAuthority=a.test",
        "daemon.memorySettleSeconds=1",
        "daemon.volumeWaitSeconds=1",
        "daemon.limits.memory=1Gi",
        "daemon.priorityClassName=low",
        "cache.keepFreePct=18",
        "s3.sharedKey=true",
        "certs.mode=provided",
        "expiry.unusedFor=30d",
        "projects.securityProfile=userns",
        "insight.enabled=true",
    ];
    let rendered = embedded("dev", &set).unwrap();
    let file = |map| serde_json::from_str(object(&rendered, "ConfigMap", map)["data"][FILE].as_str().unwrap()).unwrap();
    let mut written = [SERVER_CONFIG_MAP, GATEWAY_CONFIG_MAP].map(|map| names(&file(map), "")).concat();
    written.sort();
    written.dedup();
    assert_eq!(written, fields());
}

/// Everything that the roles make of a file and flags.
fn outcome(file: &Value, args: &[&str]) -> String {
    let args = flags(&[&["--auth-token=t"], args].concat());
    let mut config: FarmConfig = file.to_string().parse().unwrap();
    args.gateway.apply(&mut config.gateway);
    let rules = args.gateway.overrides().unwrap().or(Rules::try_from(&config).unwrap());
    let gateway = config.gateway.clone();
    let start = (
        gateway.wakes_per_source,
        gateway.stream_idle,
        gateway.drain_seconds,
        gateway.loops,
        gateway.congestion_control,
    );
    format!(
        "{:?}",
        (args.route.settings(args.farm.settings(&config).unwrap()), args.route.config(&config), rules, start)
    )
}

#[test]
fn every_field_changes_a_role_and_its_flag_does_the_same() {
    let mut base = json!({"gateway": {"domains": ["a.test"]}, "forks": {"sandbox": {"runtimeClass": "kata"}}});
    base["s3"]["bucket"] = json!("cold");
    let text = |value: &Value| value.as_str().map_or_else(|| value.to_string(), str::to_owned);
    let mut unseen = Vec::new();
    for name in fields() {
        base["mirror"]["enabled"] = json!(name != "mirror.enabled");
        let other = super::effects::other(&name, declaration(&name).unwrap());
        let value = if name == "api.rateLimit" { json!(0) } else { other };
        let given = if name == "certs.layout" { "true".to_owned() } else { text(value.get(0).unwrap_or(&value)) };
        let args: Vec<_> = flags_of(&name).iter().map(|flag| format!("{flag}={given}")).collect();
        let mut file = base.clone();
        *name.split('.').fold(&mut file, |group, key| &mut group[key]) = value;
        let changed = outcome(&file, &[]);
        assert_eq!(changed, outcome(&base, &args.iter().map(String::as_str).collect::<Vec<_>>()), "{name}");
        if changed == outcome(&base, &[]) {
            unseen.push(name);
        }
    }
    // Limiter and issuers do not print the first and the last. `credentials` reads the second.
    assert_eq!(unseen, ["api.rateBurst", "auth.tokenSecret", "oidc.trustEvents"]);
}

#[test]
fn a_flag_wins_over_the_file_and_the_file_over_the_default() {
    let file = "{cache: {sizeGi: 7, storageClass: fast}, image: 'own:1'}";
    assert_eq!(settings("{}", &[]).cache_volume_gi, 60);
    assert_eq!(settings(file, &[]).cache_volume_gi, 7);
    let found = settings(file, &["--cache-volume-gi=60", "--default-storage-class=", "--companion=false"]);
    assert_eq!((found.cache_volume_gi, found.storage_class, found.companion), (60, None, None));
    let gateway = flags(&["--domain=a.test", "--max-conns=4"]).gateway.overrides().unwrap();
    assert_eq!(gateway.rules("gateway: {maxConns: 5}").unwrap().limits.connections, 4);
    assert_eq!(gateway.rules("limits: {connections: 5}").unwrap().limits.connections, 5, "the earlier format wins");
}

#[test]
fn flags_alone_mean_what_they_mean_to_the_reference() {
    let port = |more| settings("{}", &["--gateway-host=a.test", "--port=4321", more]).gateway.unwrap().1;
    assert_eq!(["--companion", "--gateway-port=0", "--gateway-port=443"].map(port), [4321, 4321, 443]);
    assert_eq!(settings("{}", &["--max-build-seconds=0"]).max_build.as_secs(), 7200);
    assert_eq!(settings("{}", &["--daemon-http-proxy=http://p.test"]).proxy.len(), 1);
    let FarmConfig { namespaces, daemon, api, .. } = FarmConfig::defaults();
    assert_eq!((namespaces.builds.as_str(), daemon.port, api.max_conns), (BUILDS_NAMESPACE, DAEMON_PORT, Bounds::API));
}

#[test]
fn a_wrong_file_is_refused_with_the_name_of_its_field() {
    for (file, want) in [
        ("daemon: {requests: {gpu: 1}}", "unknown field `daemon.requests.gpu`, expected one of cpu, memory"),
        ("gateway: {replicas: 1}", "unknown field `gateway.replicas`"),
        ("daemon: {scheduling: {pin: true}}", "daemon.scheduling: pin: unknown field"),
        ("daemon: {requests: {cpu: much}}", "daemon.requests.cpu: expected a quantity"),
        ("cache: {sizeGi: 0}", "cache.sizeGi: expected an integer from 1 to 65536, found 0"),
        ("expiry: {maxTotal: 500Mi}", "expiry.maxTotal: expected a size of at least 1Gi"),
        ("cache: 1", "cache: expected a mapping"),
    ] {
        let error = file.parse::<FarmConfig>().unwrap_err().to_string();
        assert!(error.starts_with(want), "{file}: {error}");
    }
}

#[test]
fn resources_that_no_api_server_takes_are_refused() {
    for (set, told) in [
        ("mirror.resources.requests.memory=1Gi", r#"request "1Gi" is above the limit "512Mi""#),
        ("mirror.resources.requests.cpu=1001m", "above the limit"),
        ("mirror.resources.requests.cpu=1000m", "Ok"),
        ("mirror.storage=0Gi", "size 0"),
    ] {
        let rendered = embedded("default", &["mirror.enabled=true", set]).unwrap();
        let said =
            (bko_farm::FARM.family.validate)(&rendered).map_or_else(|faults| faults.to_string(), |()| "Ok".into());
        assert!(said.contains(told), "{set}: {said}");
    }
}

#[test]
fn snapshots_that_cannot_be_taken_are_refused() {
    let with = |more: &[&str]| embedded("default", &[&["snapshots.everySeconds=60"][..], more].concat());
    let said = |more: &[&str]| with(more).err().map(|error| error.to_string()).unwrap_or_default();
    assert!(said(&[]).contains("set snapshots.class"));
    assert!(said(&["snapshots.class=csi", "cache.kind=emptyDir"]).contains("set cache.kind=pvc"));
    assert!(with(&["snapshots.class=csi"]).is_ok());
}

#[test]
fn a_secret_with_two_uses_and_a_size_that_is_a_slip_are_refused() {
    for (set, told) in [
        ("identity.seedSecret=buildkit-operator-token", "identity.seedSecret is set to a Secret"),
        ("identity.seedSecret=buildkit-operator-internal", "identity.seedSecret is set to a Secret"),
        ("identity.seedSecret=buildkit-operator-ca", "identity.seedSecret is set to a Secret"),
        ("auth.tokenSecret=buildkit-operator-internal", "auth.internalTokenSecret is set to a Secret"),
        ("daemon.maxIdleMemory=500m", "expected a size"),
        ("server.resources.limits.memory=512m", "expected a size"),
        ("mirror.storage=20m", "expected a size"),
        ("mirror.storage=20", "expected a size"),
        ("warmPool.requests.memory=2", "expected a size"),
        ("daemon.memorySettleSeconds=0", "from 1 to 3600"),
        ("daemon.volumeWaitSeconds=0", "from 1 to 3600"),
        ("expiry.unusedFor=6m", "m means minutes"),
        ("expiry.grace=0s", "set it to 5m or more"),
        ("expiry.maxTotal=500", "expected a size"),
        ("cache.sizeGi=65537", "from 1 to 65536"),
        ("autoGrow.maxGi=65537", "from 1 to 65536"),
    ] {
        let said = embedded("default", &["mirror.enabled=true", set]).err().map(|error| error.to_string());
        assert!(said.as_ref().is_some_and(|said| said.contains(told)), "{set}: {said:?}");
    }
}

#[test]
fn the_timers_of_the_election_reach_the_servers_of_all_families() {
    let families = [
        "delivery.enabled=true",
        "apps.enabled=true",
        "identity.dataPath=project",
        "registries.ownAuthority=registry.bko-apps.svc:5000",
        r#"oidc.providers=[{"type": "kubernetes", "audience": "bko-route", "rules": [{"namespace": "app-*",
           "serviceAccount": "build-*", "repo": "apps/{namespace}/{serviceAccount}"}]}]"#,
    ];
    let timers = |set: &[&str]| -> Vec<String> {
        let rendered = embedded("default", &[&families[..], set].concat()).unwrap();
        let args =
            rendered.objects.iter().map(|object| &object.body["spec"]["template"]["spec"]["containers"][0]["args"]);
        let args = args.filter_map(Value::as_array).flatten().filter_map(Value::as_str);
        args.filter_map(|arg| arg.strip_prefix("--leader-elect-")).map(str::to_owned).collect()
    };
    assert_eq!(timers(&[]), [""; 0]);
    let each = ["lease-duration=60s", "renew-deadline=10s", "retry-period=4s"];
    assert_eq!(timers(&["leaderElection.leaseDurationSeconds=60"]), each.repeat(3));
    for set in ["leaderElection.renewDeadlineSeconds=15", "leaderElection.renewDeadlineSeconds=4"] {
        let said = embedded("default", &[set]).err().map(|error| error.to_string());
        assert!(
            said.as_ref().is_some_and(|said| said.contains("leaderElection: retryPeriodSeconds must")),
            "{set}: {said:?}"
        );
    }
}

#[test]
fn the_default_timers_of_daemons_are_half_a_minute() {
    let Settings { memory_settle, volume_wait, .. } = Settings::default();
    assert_eq!([memory_settle.as_secs(), volume_wait.as_secs()], [30, 30]);
}

#[test]
fn the_seed_has_a_secret_of_its_own() {
    for other in ["api.tlsSecret=mine", "oidc.adminTokenSecret=mine"] {
        let said = embedded("default", &["identity.seedSecret=mine", other]).err().map(|error| error.to_string());
        assert!(said.as_ref().is_some_and(|said| said.contains("seedSecret is set to a Secret")), "{other}: {said:?}");
    }
}

#[test]
fn a_cold_cache_that_expires_between_exports_is_refused() {
    let said = |interval: &str| {
        let set = ["s3.bucket=cold", "s3.credsSecret=s3", "s3.lifecycle.expireDays=1", interval];
        embedded("default", &set).err().map(|error| error.to_string())
    };
    assert_eq!(said("s3.cacheExportInterval=23h"), None);
    assert!(said("s3.cacheExportInterval=24h").unwrap().contains("expire between two exports"));
}

#[test]
fn projects_are_kept_apart_unless_the_user_says_otherwise() {
    let of = |set: &[&str]| daemon::settings(&embedded("default", set).unwrap()).unwrap();
    let plain = of(&[]);
    assert!(plain.identity.data_path == DataPath::Project && plain.signs_daemons() && !plain.snapshots.seed_forks);
    let managed = of(&["certs.mode=cert-manager"]);
    assert_eq!(
        (managed.identity.data_path, managed.identity.seed_secret.as_str()),
        (DataPath::Project, "buildkit-operator-seed")
    );
    assert!(!managed.signs_daemons() && !of(&["certs.mode=provided"]).signs_daemons());
    for set in ["auth.open=true", "identity.dataPath=shared"] {
        assert_eq!(of(&[set]).identity.data_path, DataPath::Shared, "{set}");
    }
}

#[test]
fn a_forge_without_an_allowlist_starts_no_server() {
    let github = "--oidc-providers=[{type: github}]";
    let refused = flags(&[github]).route.config(FarmConfig::defaults());
    assert!(matches!(refused, Err(bko_farm::route::ConfigError::NoAllowlist)), "{refused:?}");
    flags(&[github, "--oidc-repo-allowlist=*"]).route.config(FarmConfig::defaults()).unwrap();
}

#[test]
fn an_open_api_issues_no_client_certificates() {
    let config = "identity: {dataPath: project}".parse().unwrap();
    let refused = flags(&["--auth-open"]).route.config(&config);
    assert!(matches!(refused, Err(bko_farm::route::ConfigError::OpenIssuer)), "{refused:?}");
}

#[test]
fn a_value_of_the_profile_reaches_the_daemon() {
    let settings = daemon::settings(&embedded("default", &["daemon.requests.cpu=333m"]).unwrap()).unwrap();
    let pod = &daemon::trials(&settings)[0].pod;
    assert_eq!(pod["spec"]["containers"][0]["resources"]["requests"]["cpu"], "333m");
}

#[test]
fn a_daemon_believes_the_farms_authority_of_the_farms_registries() {
    let set = ["registries.ownAuthority=registry.apps.svc:5000,10.96.0.50:5001"];
    let settings = daemon::settings(&embedded("default", &set).unwrap()).unwrap();
    let pod = &daemon::trials(&settings)[0].pod;
    let toml: toml::Table = pod["metadata"]["annotations"][CONFIG_ANNOTATION].as_str().unwrap().parse().unwrap();
    let trusted = json!({"ca": ["/certs/ca.pem"]});
    assert_eq!(json!(toml["registry"]), json!({"registry.apps.svc:5000": trusted, "10.96.0.50:5001": trusted}));
}

#[test]
fn a_change_restarts_the_pods_that_read_it_only_once() {
    let before = embedded("dev", &[]).unwrap();
    for (set, want) in [
        ("daemon.requests.cpu=333m", [true, false]),
        ("namespaces.builds=other", [true, true]),
        ("gateway.wakesPerSource=1", [false, true]),
        ("gateway.streamIdle=1h", [false, true]),
        ("gateway.loops=1", [false, true]),
        ("gateway.congestionControl=reno", [false, true]),
        ("gateway.maxConns=1", [false, false]),
        ("gateway.domains=buildkit.localhost,b.test", [false, false]),
    ] {
        let after = embedded("dev", &[set]).unwrap();
        let pod = |rendered, name| &object(rendered, "Deployment", name)["spec"]["template"];
        let names = ["buildkit-operator-buildd", "buildkit-operator-gateway"];
        assert_eq!(names.map(|name| pod(&before, name) != pod(&after, name)), want, "{set}");
    }
}

/// They read no ConfigMap. What they find must not differ from it, since a flag wins.
#[test]
fn the_server_has_the_arguments_that_clients_of_the_first_release_read() {
    let sets = ["namespaces.builds=mine", "gateway.domains=a.test,b.test", "gateway.externalPort=443"];
    for (sets, want) in [
        (&sets[..], &["--namespace=mine", "--gateway-host=a.test", "--gateway-port=443"][..]),
        (&[], &["--namespace=buildkit-builds"]),
    ] {
        let rendered = embedded("default", sets).unwrap();
        let server = &object(&rendered, "Deployment", SERVER_CONFIG_MAP)["spec"]["template"]["spec"]["containers"][0];
        let mut args: Vec<_> = server["args"].as_array().unwrap().iter().filter_map(Value::as_str).collect();
        args.retain(|arg| arg.starts_with("--namespace") || arg.starts_with("--gateway-"));
        assert_eq!(args, want);
        let file = object(&rendered, "ConfigMap", SERVER_CONFIG_MAP)["data"][FILE].as_str().unwrap();
        assert_eq!(format!("{:?}", settings(file, want)), format!("{:?}", settings(file, &[])));
    }
}
