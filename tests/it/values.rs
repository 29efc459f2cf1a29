//! Values of the real bundle, as people give them: `--set`, files, and what is remembered.

use std::collections::BTreeMap;
use std::process::Command;

use bko_core::profile::{self, Request, Values};
use bko_install::PLATFORM;
use serde_json::{Value, json};

fn request(set: &[&str]) -> Request {
    Request { set: set.iter().map(|text| (*text).to_owned()).collect(), ..Request::named("default", "i:1") }
}

fn of_file(text: &str) -> Request {
    Request { files: vec![("v.yaml".into(), text.into())], ..request(&[]) }
}

fn resolve(request: &Request) -> Result<Values, String> {
    profile::resolve(PLATFORM.bundle().unwrap(), request).map(|(_, values)| values).map_err(|faults| faults.to_string())
}

fn overrides(request: &Request) -> Value {
    json!(resolve(request).unwrap().overrides())
}

fn warnings(request: &Request) -> Vec<String> {
    resolve(request).unwrap().warnings().iter().map(ToString::to_string).collect()
}

/// The program `cluster` compares more of Helm's spellings with Helm itself.
#[test]
fn set_takes_the_spellings_of_helm_and_keeps_its_own() {
    let annotation = |text: &str| json!({"server.podAnnotations": {"a": text}});
    for (set, want) in [
        (
            "server.podAnnotations.a=ci,server.replicas=3",
            json!({"server.podAnnotations": {"a": "ci"}, "server.replicas": 3}),
        ),
        (r"server.podAnnotations.a=x\,server.replicas=3", annotation("x,server.replicas=3")),
        (
            r"server.podAnnotations.a\.b/c=1,server.podAnnotations.a.b/c=2",
            json!({"server.podAnnotations": {"a.b/c": "2"}}),
        ),
        ("cache.storageClass=fast,cache.storageClass=null", json!({})),
        ("server.replicas=3,server=NULL", json!({})),
        ("server.podAnnotations.a=x,server.podAnnotations.b=y,server.podAnnotations.b=null", annotation("x")),
        ("gateway.domains={}", json!({"gateway.domains": []})),
        ("daemon.requests.cpu=0.5,autoGrow.factor=2", json!({"daemon.requests.cpu": "0.5", "autoGrow.factor": "2"})),
        // Helm refuses these, or reads them in another way.
        ("server.podAnnotations.a=team=ci,env=prod", annotation("team=ci,env=prod")),
        (r"server.podAnnotations.a=\d+\,", annotation(r"\d+,")),
        (r#"server.podAnnotations.a={"b":"c,image=d"}"#, annotation(r#"{"b":"c,image=d"}"#)),
        (
            "gateway.domains=a.test, b.test,server.replicas=3",
            json!({"gateway.domains": ["a.test", "b.test"], "server.replicas": 3}),
        ),
        (
            "server.tolerations=[{key: a,operator: Exists}],server.replicas=3",
            json!({"server.tolerations": [{"key": "a", "operator": "Exists"}], "server.replicas": 3}),
        ),
    ] {
        assert_eq!(overrides(&request(&[set])), want, "{set}");
        assert_eq!(warnings(&request(&[set])), [""; 0], "{set}");
    }
}

#[test]
fn set_says_what_it_cannot_read_or_reads_unlike_helm() {
    for (set, want) in [
        ("server.nodeSelector.disk=ssd,server.replcas=3", "found \"ssd,server.replcas=3\""),
        ("gateway.domains[1]=a.test", "found null as item 0"),
        ("gateway.domains[99999999999]=a.test", "expected an index from [0] to [9999]"),
        ("gateway.domains[0=a.test", "expected an index"),
        ("proxy.noProxy={a,b", "expected a list that ends with }"),
        ("server.replicas[0]=1", "unknown value"),
        ("gatway=1", "unknown value \"gatway\"; did you mean \"gateway\"?"),
        ("server.replcas=null", "did you mean \"server.replicas\""),
    ] {
        let said = resolve(&request(&[set])).unwrap_err();
        assert!(said.contains(want), "{set}: {said}");
    }
    for (set, want) in [
        ("server.podAnnotations.a=ci,server.replcas=3", "unknown value \"server.replcas\""),
        ("server.podAnnotations.a=ci,clusterDomian=a.test", "unknown value \"clusterDomian\""),
        ("oidc.repoAllowlist=github.com/a/b,identity.datapath=project", "did you mean \"identity.dataPath\""),
        ("server.podAnnotations.a=internal,", "the comma at the end stays"),
        (r"server.podAnnotations.a=b\.c", "the backslash before a dot stays"),
    ] {
        let said = warnings(&request(&[set]));
        assert!(said.len() == 1 && said[0].contains(want), "{set}: {said:?}");
    }
}

#[test]
fn a_file_may_have_plain_numbers_merge_keys_and_empty_groups() {
    let text = "x-sized: &sized {replicas: 3}\ndaemon: {requests: {cpu: 0.5}}\nautoGrow: {factor: 1.25}\n\
        gateway:\n  <<: *sized\nserver:\n  <<: *sized\n  replicas: 4\n  nodeSelector:\n    # disk: ssd\n\
        cache:\n  # sizeGi: 20\napps:\n  quota: {pods: 10}\n  sizes: {standard: {cpu: 0.5, memory: 1Gi}}\n";
    let want = json!({
        "daemon.requests.cpu": "0.5", "autoGrow.factor": "1.25", "gateway.replicas": 3, "server.replicas": 4,
        "apps.quota": {"pods": "10"}, "apps.sizes": {"standard": {"cpu": "0.5", "memory": "1Gi"}},
    });
    assert_eq!(overrides(&of_file(text)), want);
    let bare = of_file("server.nodeSelector: {a: b, infra: }");
    assert_eq!(overrides(&bare), json!({"server.nodeSelector": {"a": "b"}}));
    assert!(warnings(&bare)[0].contains("\"infra\" is null and is ignored"));
    assert!(
        resolve(&of_file("server:\n\treplicas: 3\n"))
            .unwrap_err()
            .contains("v.yaml:2: this line is indented with a tab")
    );
}

#[test]
fn a_blank_key_lifts_no_restriction_and_drops_nothing_in_silence() {
    for (name, empty) in [
        ("oidc.repoAllowlist", "[]"),
        ("networkPolicy.apiNamespaces", "[]"),
        ("gateway.service.loadBalancerSourceRanges", "[]"),
        ("server.service.loadBalancerSourceRanges", "[]"),
        ("forks.sandbox.runtimeClass", "\"\""),
    ] {
        let said = resolve(&of_file(&format!("{name}:\n  # - a\n"))).unwrap_err();
        assert_eq!(
            said,
            format!("v.yaml:1: value \"{name}\" is blank: give it a value, or {empty} for no restriction")
        );
        assert!(resolve(&of_file(&format!("{name}: {empty}\n"))).is_ok(), "{name}");
    }
    let mut both = of_file("server.replicas: 3");
    both.files.push(("w.yaml".into(), "server.replicas:\ngateway.replicas:\n".into()));
    let default = resolve(&request(&[])).unwrap().get("gateway.replicas").unwrap().clone();
    let kept = format!(
        "w.yaml:2: value \"gateway.replicas\" is blank or null, so it keeps its default {default}; give it a value instead"
    );
    assert_eq!(
        warnings(&both),
        ["w.yaml:1: value \"server.replicas\" is blank or null, so its earlier contents are dropped", kept.as_str()]
    );
}

#[test]
fn null_in_a_values_file_removes_a_limit_as_with_helm() {
    let memory = of_file("server:\n  resources: {limits: {memory: null}}\n");
    assert_eq!((overrides(&memory), warnings(&memory).len()), (json!({"server.resources.limits.memory": ""}), 0));
    let both = json!({"server.resources.limits.cpu": "", "server.resources.limits.memory": ""});
    assert_eq!(overrides(&of_file("server: {resources: {limits: null}}")), both);
    let all = of_file("server: {resources: null}");
    assert_eq!(overrides(&all), both);
    assert!(warnings(&all)[0].contains("\"server.resources.requests.cpu\" is blank or null, so it keeps its default"));
    assert_eq!(overrides(&of_file("server:\n  # replicas: 3\n")), json!({}));

    // An argument and a profile return to the default, and say so.
    let text = "extends: default\nvalues: {server.resources.limits.memory: null}".to_owned();
    let in_profile = Request { profile: profile::ProfileSource::File { path: "p.yaml".into(), text }, ..request(&[]) };
    for request in [request(&["server.resources.limits.memory=null"]), in_profile] {
        assert_ne!(resolve(&request).unwrap().get("server.resources.limits.memory").unwrap(), "");
        assert!(warnings(&request)[0].ends_with("set it to \"\" instead"), "{:?}", warnings(&request));
    }
}

#[test]
fn every_label_and_annotation_is_checked_with_its_line() {
    let mut checked = 0;
    for name in PLATFORM.bundle().unwrap().values.keys() {
        let bad = match name.rsplit('.').next().unwrap() {
            "nodeSelector" => "{disk: fast ssd}",
            "annotations" | "podAnnotations" => "{cost centre: a}",
            "tolerations" => "[{key: ci, operator: exists}]",
            "scheduling" => "{nodeSelector: {disk: fast ssd}}",
            _ => continue,
        };
        let said = resolve(&of_file(&format!("# first\n{name}: {bad}\n"))).unwrap_err();
        assert!(said.starts_with(&format!("v.yaml:2: value \"{name}\": ")), "{said}");
        checked += 1;
    }
    assert!(checked >= 13, "{checked}");
}

#[test]
fn what_is_remembered_is_told_and_can_be_forgotten() {
    let recorded: BTreeMap<String, Value> = serde_json::from_value(json!({
        "server.replicas": 3, "server.podAnnotations": {"a.b/c": "1", "d": "2"}, "cache.sizeGi": 20,
    }))
    .unwrap();
    let with = |unset: &[&str], request: Request| {
        let unset = unset.iter().map(|name| (*name).to_owned()).collect();
        resolve(&Request { recorded: recorded.clone(), unset, ..request })
    };
    let given = with(&[], request(&["cache.sizeGi=20", "server.podAnnotations.d=3"])).unwrap();
    assert_eq!(json!(given.remembered()), json!({"server.replicas": 3, "server.podAnnotations": {"a.b/c": "1"}}));
    for (values, left) in [
        (with(&["server"], request(&[])), json!({"cache.sizeGi": 20})),
        (
            with(&["server.replicas", "cache.sizeGi", "server.podAnnotations.a.b/c", "s3.bucket"], request(&[])),
            json!({"server.podAnnotations": {"d": "2"}}),
        ),
        (with(&[], request(&["server=null"])), json!({"cache.sizeGi": 20})),
        (with(&[], of_file("server: {replicas: null, podAnnotations: ~}")), json!({"cache.sizeGi": 20})),
    ] {
        let values = values.unwrap();
        assert_eq!((json!(values.overrides()), json!(values.remembered())), (left.clone(), left));
    }
    // What is forgotten returns to the profile's value, not to the default.
    let dev = || Request::named("dev", "i:1");
    let (plain, forgotten) = (resolve(&dev()).unwrap(), with(&["server", "cache"], dev()).unwrap());
    assert_eq!(forgotten.tree(), plain.tree());
    assert!(with(&["server.replcas"], dev()).unwrap_err().starts_with("--unset server.replcas: unknown value"));
    let larger =
        resolve(&Request { set: vec!["apps.sizes.tiny.cpu=200m".into()], ..dev() }).unwrap().overrides().clone();
    assert_eq!(overrides(&Request { recorded: larger, unset: vec!["apps.sizes.tiny".into()], ..dev() }), json!({}));
    let stale = BTreeMap::from([("server.replicas".to_owned(), json!("x"))]);
    assert_eq!(overrides(&Request { recorded: stale, unset: vec!["server.replicas".into()], ..dev() }), json!({}));
}

#[test]
fn a_forgotten_key_that_the_default_has_stays_with_a_warning() {
    const MAP: &str = "apps.addons.images.valkey";
    let recorded = BTreeMap::from([(MAP.to_owned(), json!({"8": "mine:8", "9": "mine:9", "10": "mine:10"}))]);
    let unset = |key: &str| Request { recorded: recorded.clone(), unset: vec![format!("{MAP}.{key}")], ..request(&[]) };
    assert_eq!(overrides(&unset("10")), json!({MAP: {"8": "mine:8", "9": "mine:9"}}));
    assert_eq!(warnings(&unset("10")), [""; 0]);

    assert_eq!(overrides(&unset("9"))[MAP]["9"], resolve(&request(&[])).unwrap().get(MAP).unwrap()["9"]);
    let (said, removal) = (warnings(&unset("9")).concat(), format!("{MAP}.9=null"));
    assert!(said.contains("the key is kept") && said.contains(&format!("--set {removal} removes it")), "{said}");
    let removed = overrides(&Request { recorded: recorded.clone(), ..request(&[&removal]) });
    assert_eq!(removed, json!({MAP: {"8": "mine:8", "10": "mine:10"}}));
}

#[test]
fn a_retired_value_is_accepted_with_a_warning() {
    for request in [
        of_file("storage:\n  snapshotClass: {create: true, driver: ebs.csi.aws.com}\n"),
        of_file("storage.snapshotClass.name: a\n"),
        request(&["storage.snapshotClass.create=true"]),
        request(&["storage.snapshotClass.parameters.type=a"]),
    ] {
        let said = warnings(&request);
        assert!(said.len() == 1 && said[0].contains("was removed") && said[0].contains("snapshots.class"), "{said:?}");
        assert_eq!(overrides(&request), json!({}));
    }
    assert!(resolve(&request(&["storage.snapshotClasses=1"])).is_err());
}

#[test]
fn the_command_reads_files_as_windows_saves_them_and_prints_warnings() {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("file.yaml");
    let run = |saved: &[u8], args: &[&str]| {
        std::fs::write(&file, saved).unwrap();
        let output = Command::new(crate::executable()).args(args).arg(&file).env_clear().output().unwrap();
        (String::from_utf8(output.stdout).unwrap(), String::from_utf8(output.stderr).unwrap())
    };
    let forms = |text: &str| {
        let marked = format!("\u{feff}{text}");
        [marked.encode_utf16().flat_map(u16::to_le_bytes).collect::<Vec<u8>>(), marked.into_bytes()]
    };
    let show = ["profile", "show", "--image=i:1", "--values"];
    for saved in forms("server:\r\n  replicas: 7\r\nstorage.snapshotClass.create: true\r\n") {
        let (out, err) = run(&saved, &show);
        assert!(out.contains("\nserver.replicas: 7 "), "{err}");
        assert!(err.starts_with("warning: ") && err.contains("file.yaml:3: value"), "{err}");
    }
    assert!(run(b"a: 1\n# caf\xe9\n", &show).1.contains("line 2: the file is not UTF-8 or UTF-16"));
    // The server gets past its file, to the kubeconfig that is not there.
    let missing = folder.path().join("no-kubeconfig");
    let server = ["--kubeconfig", missing.to_str().unwrap(), "server", "--roles=route", "--oidc-config"];
    for saved in forms("providers: [{type: gitlab, issuer: 'https://127.0.0.1:9'}]\nrepoAllowlist: [127.0.0.1/a/*]\n") {
        let (_, err) = run(&saved, &server);
        assert!(err.contains("no-kubeconfig"), "{err}");
    }
}
