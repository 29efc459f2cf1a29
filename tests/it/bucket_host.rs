//! What the installer renders for the public host of buckets. `tests/node/apps/uploads.rs` runs it.

use bko_apps_core::edge::annotation;
use bko_apps_core::validate;
use bko_apps_install::configuration;
use serde_json::{Value, json};

use crate::apps::{apps, body, find, list};
use crate::rendering::embedded;

const ON: [&str; 2] = ["apps.buckets.enabled=true", "apps.routing.domain=apps.example.org"];
const BELOW: &str = "apps.buckets.host=s3.apps.example.org";
const APART: &str = "apps.buckets.host=files.example.net";
const INGRESS: &str = "Ingress bko-apps-edge/buckets";

#[test]
fn the_edge_reaches_the_s3_api_only_with_a_host_and_never_the_admin_api() {
    for (set, want) in [(&[][..], json!([])), (&[APART], json!([[{"port": 3900, "protocol": "TCP"}]]))] {
        let rendered = apps(&[&ON, set].concat());
        let rules = list(&body(&rendered, "NetworkPolicy bko-apps/garage")["spec"]["ingress"]);
        let of_edge = rules.filter(|rule| rule["from"].to_string().contains("bko-edge"));
        assert_eq!(of_edge.map(|rule| rule["ports"].clone()).collect::<Value>(), want);
        assert_eq!(find(&rendered, INGRESS).is_some(), !set.is_empty());
        let refusal = validate::host("files.example.net", &configuration(&rendered).unwrap()).err();
        assert_eq!(refusal.map(|problem| problem.reason), (!set.is_empty()).then_some("HostTaken"));
    }
}

#[test]
fn the_host_refuses_what_the_controller_has_not_opened() {
    let rendered = apps(&[&ON[..], &[APART]].concat());
    let annotations = &body(&rendered, INGRESS)["metadata"]["annotations"];
    assert_eq!(annotations["traefik.ingress.kubernetes.io/router.middlewares"], "forbidden@file");
}

#[test]
fn the_host_gets_a_certificate_unless_the_wildcard_covers_it() {
    for (set, want) in [
        (&[BELOW][..], None),
        (&[APART], Some("platform")),
        (&["apps.buckets.host=a.b.apps.example.org"], Some("platform")),
        (&[BELOW, "edge.certificates.acme.email=ops@example.org"], Some("acme")),
    ] {
        let rendered = apps(&[&ON, set].concat());
        let ingress = body(&rendered, INGRESS);
        let asked = ingress["metadata"]["annotations"][annotation::CERTIFICATES].as_str();
        let asked: Value = serde_json::from_str(asked.unwrap_or("null")).unwrap();
        assert_eq!(asked[0]["issuer"].as_str(), want, "{set:?}");
        assert_eq!(ingress["spec"]["tls"][0]["secretName"], asked[0]["name"], "{set:?}");
    }
}

#[test]
fn a_host_that_cannot_be_served_is_refused() {
    for (set, want) in [
        (&["apps.buckets.host=shpyrd.apps.example.org"][..], "the host of the console"),
        (&[APART, "apps.routing.mode=ingress"], "needs the edge"),
    ] {
        let faults = embedded("apps", &[&ON, set].concat()).map(drop).unwrap_err().to_string();
        assert!(faults.contains(want), "{faults}");
    }
}
