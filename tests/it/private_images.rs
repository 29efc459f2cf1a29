//! Which images of the platform the pods of projects pull through the registry of apps.

use std::collections::BTreeMap;

use bko_apps_install::{FAMILY, configuration};
use bko_core::derive::NODES;
use bko_core::manifest;
use bko_core::preflight::requirements::{Listed, Observed};
use bko_core::profile::{self, Request};
use serde_json::{Value, json};

use crate::apps::{apps, body, find, list, pod};

/// The relay's name for `r.example/team`.
const RELAYED: &str = "registry.bko-apps.svc:5001/14d162a9";
const RELAY_CONFIG: &str = "ConfigMap bko-apps/registry-relay";

#[test]
fn a_pushed_image_with_a_login_is_relayed_and_the_wait_stays_on() {
    let set = vec!["images.repository=r.example/team/bko".to_owned(), "images.makePullSecret=true".to_owned()];
    let request = Request { set, ..Request::named("apps", "docker.io/library/bko-install:1") };
    let bundle = crate::rendering::lean_bundle();
    let (profile, mut values) = profile::resolve(bundle, &request).unwrap();
    values.pin_image("r.example/team/bko:2");
    let rendered = manifest::render(bundle, &profile, &values).unwrap();

    let config = configuration(&rendered).unwrap();
    assert_eq!(config.image, format!("{RELAYED}/bko:2"));
    assert_eq!(config.addons.wait_seconds, 20);
    assert!(config.addons.postgres["17"].starts_with("docker.io/"), "a public image keeps its name");
    let relay = body(&rendered, RELAY_CONFIG)["data"]["relay.json"].as_str().unwrap();
    let relay: Value = serde_json::from_str(relay).unwrap();
    assert_eq!(relay["images"], json!(["r.example/team/bko:2"]));
    assert_eq!(relay["logins"], json!(["/etc/bko-apps/relay/logins/bko-install-pull"]));
    let agent = &pod(&rendered, "DaemonSet bko-apps-nodes/bko-apps-nodes")["containers"][0];
    assert!(list(&agent["args"]).any(|argument| argument == "--relay"));
}

#[test]
fn a_mirror_with_a_login_is_relayed_unless_the_registry_is_external() {
    let mirror =
        ["images.registry=r.example", "imagePullSecrets=login", "apps.addons.images.redis.8=r.example/team/kv:8"];
    let config = configuration(&apps(&mirror)).unwrap();
    assert_eq!(config.addons.redis["8"], format!("{RELAYED}/kv:8"));
    let (node, nginx) = (&config.static_images.node, &config.static_images.nginx);
    for (image, port) in [(&config.buildctl_image, 5001), (&config.builder, 5002), (node, 5002), (nginx, 5002)] {
        assert!(image.starts_with(&format!("registry.bko-apps.svc:{port}/")), "{image}");
    }

    let external = apps(&[&mirror[..], &["apps.registry.external=r.example/apps"]].concat());
    let config = configuration(&external).unwrap();
    assert_eq!(config.addons.redis["8"], "r.example/team/kv:8");
    assert!(config.private_images.contains(&config.buildctl_image));
    assert_eq!(config.addons.wait_seconds, 0, "the shared login may not pull our image");
    assert!(find(&external, RELAY_CONFIG).is_none());
}

#[test]
fn the_daemon_of_a_preview_reaches_no_relayed_image_but_those_of_builds() {
    let (mirror, login) = ("images.registry=r.example", "imagePullSecrets=login");
    for (set, want) in [
        (&["apps.privateImages.list=r.example/team/postgres:17"][..], false),
        (&[mirror, login], true),
        (&[mirror, login, "apps.builder="], true),
        (&[mirror, login, "apps.registry.external=r.example/apps"], false),
    ] {
        let rendered = apps(set);
        let reaches = |policy: &str, port: u16| {
            let spec = &body(&rendered, &format!("NetworkPolicy buildkit-builds/{policy}"))["spec"];
            list(&spec["egress"][0]["ports"]).any(|open| open["port"] == port)
        };
        assert_eq!([5001, 5002].map(|port| reaches("bko-apps-previews", port)), [false, want], "{set:?}");
        assert_eq!([5001, 5002].map(|port| reaches("bko-apps-daemons", port)), [true, want], "{set:?}");
    }
}

#[test]
fn an_upgrade_neither_renames_images_nor_adds_ours_to_the_pods_of_apps() {
    let bundle = crate::rendering::lean_bundle();
    let server = json!({
        "metadata": {"annotations": {"k3s.io/node-args": r#"["server"]"#}},
        "status": {"nodeInfo": {"kubeletVersion": "v1.36.3+k3s1"}},
    });
    let observed = Observed { lists: [(NODES.to_owned(), Listed::Items(vec![server]))].into(), ..Observed::default() };
    let policy_wait = FAMILY.derivations.iter().find(|it| it.value == "apps.policyWaitSeconds").unwrap();
    for is_upgrade in [true, false] {
        let defaults = profile::kept_defaults(bundle, &BTreeMap::new(), |_| is_upgrade);
        let postgres = "apps.addons.images.postgres.17=r.example/team/postgres:17";
        let set = ["images.registry=r.example", "imagePullSecrets=login", "apps.addons.waitSeconds=20", postgres];
        let set = set.map(str::to_owned).to_vec();
        let request = Request { set, defaults, ..Request::named("apps", "r.example/team/bko:2") };
        let (profile, values) = profile::resolve(bundle, &request).unwrap();
        let config = configuration(&manifest::render(bundle, &profile, &values).unwrap()).unwrap();
        for image in [&config.image, &config.addons.postgres["17"]] {
            assert_eq!(image.starts_with("r.example/"), is_upgrade, "{image}");
        }
        assert_eq!(config.addons.wait_seconds, if is_upgrade { 0 } else { 20 });
        assert_eq!((policy_wait.read)(&values, &observed).is_none(), is_upgrade);
    }
}
