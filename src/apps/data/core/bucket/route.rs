//! The edge's route to the buckets that serve browsers. Pure.
//!
//! The installer's Ingress [`HOST_ROUTE`] has the public host's certificate, and refuses every request. The controller's
//! Ingress [`OPEN_ROUTE`] overrides it for the paths of the buckets that have `browsers`.

use std::collections::BTreeSet;

use bko_apps_core::api::ObjectBucket;
use bko_apps_core::edge;
use bko_workload::fields::MetadataExt as _;
use bko_workload::{owner, parts, routes};
use k8s_openapi::api::networking::v1::Ingress;

/// The name of the installer's Ingress, and of the Service that leads to Garage.
pub const HOST_ROUTE: &str = "buckets";
/// The name of the controller's Ingress.
pub const OPEN_ROUTE: &str = "buckets-open";
/// One more than that of [`HOST_ROUTE`].
const PRIORITY: &str = "1000001";
const S3_PORT: i32 = 3900;

/// The Ingress [`OPEN_ROUTE`], or `None` if no bucket serves browsers. `owner` is the UID of [`HOST_ROUTE`].
pub fn ingress(host: &str, owner: &str, buckets: &[ObjectBucket]) -> Option<Ingress> {
    let open = buckets.iter().filter(|bucket| bucket.spec.browsers).map(|bucket| &bucket.metadata);
    // A project can edit its objects, so the name in Garage is not taken from the status.
    let names = BTreeSet::from_iter(open.filter_map(|it| Some(super::name(it.namespace.as_ref()?, it.name.as_ref()?))));
    if names.is_empty() {
        return None;
    }
    // Traefik compares a prefix letter by letter, so without the slash it would match longer names too.
    let paths = names.iter().flat_map(|name| [(format!("/{name}"), "Exact"), (format!("/{name}/"), "Prefix")]);
    let paths = paths.map(|(path, path_type)| routes::http_path(path, path_type, HOST_ROUTE, S3_PORT));
    let mut metadata = parts::metadata(edge::NAMESPACE, OPEN_ROUTE, &[]);
    metadata.owner_references = Some(vec![owner::reference("networking.k8s.io/v1", "Ingress", HOST_ROUTE, owner)]);
    metadata.set_annotation("kubernetes.io/ingress.class", edge::CLASS);
    metadata.set_annotation("traefik.ingress.kubernetes.io/router.middlewares", "untrusted@file");
    metadata.set_annotation("traefik.ingress.kubernetes.io/router.priority", PRIORITY);
    Some(Ingress { metadata, spec: Some(routes::host_routes(host, paths.collect())), status: None })
}

/// Whether the live Ingress has all that [`ingress`] has put into the desired one.
pub fn is_current(live: &Ingress, desired: &Ingress) -> bool {
    let mut annotations = desired.metadata.annotations.iter().flatten();
    live.spec.as_ref().map(|spec| &spec.rules) == desired.spec.as_ref().map(|spec| &spec.rules)
        && live.metadata.owner_references == desired.metadata.owner_references
        && annotations.all(|(name, value)| live.metadata.annotation(name) == Some(value.as_str()))
}

#[cfg(test)]
mod tests {
    use bko_apps_core::api::ObjectBucketSpec;
    use serde_json::{Value, json};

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
        let spec = json!(route.spec);
        let paths = spec["rules"][0]["http"]["paths"].as_array().unwrap();
        let paths = Value::from_iter(paths.iter().map(|path| json!([path["pathType"], path["path"]])));
        let name = "/app-shop-files-ab382e5ea41fe34fbb51";
        assert_eq!(paths, json!([["Exact", name], ["Prefix", format!("{name}/")]]));
        assert!(is_current(&route, &route));
        assert!(!is_current(&route, &ingress("other.example", "uid", &buckets).unwrap()));
    }
}
