//! The edge's route to the buckets that serve browsers. Pure.
//!
//! The installer's Ingress [`HOST_ROUTE`] has the public host's certificate, and refuses every request. The controller's
//! Ingress [`OPEN_ROUTE`] overrides it for the paths of the buckets that have `browsers`.

use std::collections::BTreeSet;

use bko_apps_core::api::ObjectBucket;
use bko_apps_core::edge;
use serde_json::{Value, json};

/// The name of the installer's Ingress, and of the Service that leads to Garage.
pub const HOST_ROUTE: &str = "buckets";
/// The name of the controller's Ingress.
pub const OPEN_ROUTE: &str = "buckets-open";
/// One more than that of [`HOST_ROUTE`].
const PRIORITY: &str = "1000001";
const S3_PORT: u16 = 3900;

/// The Ingress [`OPEN_ROUTE`], or `None` if no bucket serves browsers. `owner` is the UID of [`HOST_ROUTE`].
pub fn ingress(host: &str, owner: &str, buckets: &[ObjectBucket]) -> Option<Value> {
    let open = buckets.iter().filter(|bucket| bucket.spec.browsers).map(|bucket| &bucket.metadata);
    // A project can edit its objects, so the name in Garage is not taken from the status.
    let names = BTreeSet::from_iter(open.filter_map(|it| Some(super::name(it.namespace.as_ref()?, it.name.as_ref()?))));
    if names.is_empty() {
        return None;
    }
    let backend = json!({"service": {"name": HOST_ROUTE, "port": {"number": S3_PORT}}});
    // Traefik compares a prefix letter by letter, so without the slash it would match longer names too.
    let paths = names.iter().flat_map(|name| [(format!("/{name}"), "Exact"), (format!("/{name}/"), "Prefix")]);
    let paths = Vec::from_iter(paths.map(|(path, kind)| json!({"path": path, "pathType": kind, "backend": backend})));
    let api_version = "networking.k8s.io/v1";
    Some(json!({
        "apiVersion": api_version,
        "kind": "Ingress",
        "metadata": {
            "name": OPEN_ROUTE,
            "namespace": edge::NAMESPACE,
            "ownerReferences": [{"apiVersion": api_version, "kind": "Ingress", "name": HOST_ROUTE, "uid": owner}],
            "annotations": {
                "kubernetes.io/ingress.class": edge::CLASS,
                "traefik.ingress.kubernetes.io/router.middlewares": "untrusted@file",
                "traefik.ingress.kubernetes.io/router.priority": PRIORITY,
            },
        },
        "spec": {"rules": [{"host": host, "http": {"paths": paths}}]},
    }))
}

/// Whether the live Ingress has all that [`ingress`] has put into the desired one.
pub fn is_current(live: &Value, desired: &Value) -> bool {
    let mut annotations = desired["metadata"]["annotations"].as_object().into_iter().flatten();
    live["spec"]["rules"] == desired["spec"]["rules"]
        && live["metadata"]["ownerReferences"] == desired["metadata"]["ownerReferences"]
        && annotations.all(|(name, value)| live["metadata"]["annotations"][name] == *value)
}

#[cfg(test)]
mod tests {
    use bko_apps_core::api::ObjectBucketSpec;

    use super::*;

    #[test]
    fn only_buckets_that_ask_for_browsers_have_a_route() {
        let buckets = [("private", false), ("files", true)].map(|(name, browsers)| {
            let mut bucket = ObjectBucket::new(name, ObjectBucketSpec { browsers, ..ObjectBucketSpec::default() });
            bucket.metadata.namespace = Some("app-shop".into());
            bucket
        });
        assert_eq!(ingress("s3.example", "uid", &buckets[..1]), None);

        let route = ingress("s3.example", "uid", &buckets).unwrap();
        let paths = route["spec"]["rules"][0]["http"]["paths"].as_array().unwrap();
        let paths = Value::from_iter(paths.iter().map(|path| json!([path["pathType"], path["path"]])));
        let name = "/app-shop-files-ab382e5ea41fe34fbb51";
        assert_eq!(paths, json!([["Exact", name], ["Prefix", format!("{name}/")]]));
        assert!(is_current(&route, &route));
        assert!(!is_current(&route, &ingress("other.example", "uid", &buckets).unwrap()));
    }
}
