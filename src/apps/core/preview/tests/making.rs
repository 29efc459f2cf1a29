//! What a preview gets of its parent, and what not.

use k8s_openapi::api::core::v1::Secret;
use serde_json::{Value, json};

use super::{at, commit, config, shop};
use crate::api::App;
use crate::preview::{Limits, Preview, Variables};
use crate::root;

pub(super) fn preview(parent: &App, from_fork: bool) -> Preview {
    let limits = Limits::of(&parent.spec, &config()).unwrap();
    Preview { number: 7, name: "shop-pr-7".into(), from_fork, commit: None, limits }
}

#[test]
fn its_app_has_the_settings_of_the_parent_but_no_host_no_secret_and_one_instance() {
    let parent = shop(json!({
        "id": "parent", "access": "public", "domains": ["shop.example"], "allow": ["other"], "maintenance": true,
        "imagePullSecret": "login", "env": [{"name": "A", "value": "b"}], "edge": {"redirect": "www", "compress": true},
        "source": {"git": {"url": "https://git.example/a/shop.git", "credentialsSecret": "token"}, "subPath": "web"},
        "build": {"env": [{"name": "B", "value": "c"}]},
        "processes": {"web": {"replicas": 9, "volumes": [{"name": "data", "path": "/data"}]}},
    }));
    let namespace = bko_base::json::from_value(&json!({"name": "app-shop-pr-7", "uid": "own"})).unwrap();
    let fork = preview(&parent, true).app(&parent, &namespace);
    assert!(fork.spec.env.is_empty() && fork.spec.build.env.is_empty(), "{:?}", fork.spec);
    assert!(!fork.metadata.annotations.unwrap_or_default().contains_key(crate::fork::CACHE_OF));
    let preview = preview(&parent, false);
    let mut app = preview.app(&parent, &namespace);
    preview.deploy(&mut app, &preview.terms(commit('a'), String::new()), "0".repeat(64), at(0));
    let want = json!({
        "id": "own", "access": "authenticated", "env": [{"name": "A", "value": "b"}], "edge": {"compress": true},
        "source": {"blob": {"sha256": "0".repeat(64), "ref": commit('a')}, "subPath": "web"},
        "build": {"env": [{"name": "B", "value": "c"}]},
        "processes": {"web": {"replicas": 1, "volumes": [{"name": "data", "path": "/data"}]}},
        "volumes": {"data": {"size": "1Gi"}},
    });
    assert_eq!(json!(app.spec), want);
    assert!(app.metadata.annotations.unwrap().contains_key(crate::fork::CACHE_OF));
    let internal = shop(json!({"exposure": "internal"}));
    assert!(self::preview(&internal, true).terms(commit('a'), String::new()).is_internal);
}

#[test]
fn only_an_own_branch_gets_the_account_that_reaches_the_internet_whatever_its_name() {
    let parent = shop(json!({"id": "parent"}));
    for name in ["shop-pr-7", "sho-1a2b3c-pr-7"] {
        let has_account = |from_fork| {
            let preview = Preview { name: name.into(), ..preview(&parent, from_fork) };
            let objects = preview.objects(&parent, &Default::default(), &[], &config());
            objects.iter().any(|object| object["metadata"]["name"].as_str().unwrap().starts_with("fork.build-"))
        };
        assert_eq!([false, true].map(has_account), [true, false], "{name}");
    }
}

#[test]
fn its_project_has_the_quota_of_the_parent_and_empty_add_ons_and_a_fork_gets_no_root() {
    let bindings = json!([{"kind": "Postgres", "name": "db"}, {"kind": "Postgres", "name": "outside", "prefix": "O"}]);
    let parent = shop(json!({"bindings": bindings}));
    let home = json!({"labels": {root::ENFORCE: "baseline"}, "annotations": {"shpyrd.io/quota": r#"{"pods":"3"}"#}});
    let addon = |name: &str, spec: Value| json!({"kind": "Postgres", "metadata": {"name": name}, "spec": spec, "status": {"version": "15"}});
    let addons = [
        addon("db", json!({"storage": "500Gi", "recovery": {"from": "old"}})),
        addon("outside", json!({"urlFrom": {"name": "production"}})),
    ];
    for (from_fork, level) in [(false, "baseline"), (true, "restricted")] {
        let home = bko_base::json::from_value(&home).unwrap();
        let objects = preview(&parent, from_fork).objects(&parent, &home, &addons, &config());
        let specs = |kind: &str| Vec::from_iter(objects.iter().filter(|it| it["kind"] == kind).map(|it| &it["spec"]));
        assert_eq!(objects[0]["metadata"]["labels"][root::ENFORCE], level);
        let own = json!({"version": "15", "size": "shared-m", "storage": "1Gi"});
        assert_eq!(json!(specs("Postgres")), json!([own, {"size": "shared-m", "storage": "1Gi"}]));
        assert_eq!(specs("ResourceQuota")[1]["hard"], json!({"pods": "3"}));
        assert!(!from_fork || specs("ServiceAccount").is_empty());
    }
}

fn secret(name: &str, pairs: &[(&str, &str)]) -> Secret {
    let data = pairs.iter().map(|(key, value)| ((*key).to_owned(), k8s_openapi::ByteString(value.as_bytes().into())));
    let mut secret = Secret { data: Some(data.collect()), ..Secret::default() };
    secret.metadata.name = Some(name.into());
    secret
}

#[test]
fn it_gets_the_config_vars_of_previews_and_keeps_its_own_and_a_fork_gets_only_plain_ones() {
    let parent = shop(json!({"review": {"env": [{"name": "PLAIN", "value": "p"}]}}));
    let give = |pairs: &[(&str, &str)], from_fork: bool, live: Option<&Secret>| {
        let secrets = [secret("shop-env", &[("PRODUCTION", "x")]), secret("shop-previews-env", pairs)];
        Variables::of(&parent, &secrets, "shop-pr-7", from_fork, b"key").given_to(live)
    };
    let first = [("A", "1"), ("B", "1"), ("C", "1")];
    assert_eq!(give(&first, true, None).unwrap().data, secret("", &[("PLAIN", "p")]).data);
    let mut live = give(&first, false, None).unwrap();
    assert!(give(&first, false, Some(&live)).is_none());
    live.data.as_mut().unwrap().extend(secret("", &[("B", "own"), ("D", "own")]).data.unwrap());
    let next = give(&[("A", "2"), ("B", "2")], false, Some(&live)).unwrap();
    assert_eq!(next.data, secret("", &[("A", "2"), ("B", "own"), ("D", "own"), ("PLAIN", "p")]).data);
}

#[test]
fn a_stack_keeps_its_processes_but_gets_no_public_port_no_domain_and_no_open_site() {
    let kept = json!({"image": "hub.example/db:1", "env": {"A": "b"}, "files": [{"path": "/c", "content": "x"}]});
    let (mut process, mut want) = (kept.clone(), kept);
    process["sites"] = json!({"admin": {"port": 81, "access": "public", "domains": ["admin.example"]}});
    (process["publicPorts"], want["sites"]) = (json!([{"port": 5000}]), json!({"admin": {"port": 81}}));
    let parent = shop(json!({"processes": {"db": process}}));
    let of = |from_fork| json!(preview(&parent, from_fork).app(&parent, &Default::default()).spec.processes["db"]);
    assert_eq!(of(false), want);
    assert_eq!(of(true), json!({"image": "hub.example/db:1", "sites": want["sites"]}));
}
