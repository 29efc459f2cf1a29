//! Which of the platform's images need a login, and whether the registry of apps can relay them to projects.
//!
//! In: values, and a rendered installation. Out: images, and findings. IO: the checks ask the cluster.

use bko_apps_core::config::{Config, NAMESPACE, STORE_PROXY};
use bko_core::derive::NODES;
use bko_core::manifest::Rendered;
use bko_core::preflight::{Check, Finding};
use bko_core::profile::{IMAGE, PULL_SECRET, Values};
use bko_engine::cluster::{ApiAnswer, Cluster};
use bko_engine::image::DEFAULT_REPOSITORY;
use bko_workload::{lists, node_fields};
use k8s_openapi::api::core::v1::Node;
use serde_json::Value;

use super::images::{ADDON_IMAGES, BUILD_IMAGES};
use super::is_on;
use super::relayed::RelayedImage;

const RELAY: Check = Check::new(401, "private-images");
const LIST: &str = "apps.privateImages.list";
const DETECT: &str = "apps.privateImages.detect";
const RELAY_FIX: &str = "the registry of apps needs a login in imagePullSecrets, and registries.caBundle or \
                         registries.http for a registry without a public certificate; if the nodes pull this image \
                         without a pull Secret, use --set apps.privateImages.detect=false";

/// The values with the images that projects use beside those of builds and add-ons. Each is an image, or a map of images.
const IMAGE_VALUES: [&str; 4] = [IMAGE, "daemon.image", "backup.resticImage", "backup.rcloneImage"];

/// Registries on which a private image says nothing about the images of other owners.
const SHARED_HOSTS: [&str; 4] = ["docker.io", "ghcr.io", "quay.io", "gcr.io"];

/// Adds the detected images to those that the user has listed.
pub(super) fn brings(values: &Values) -> Vec<(&'static str, Value)> {
    let all = images(values);
    Vec::from_iter((all != texts(values, LIST)).then(|| (LIST, Value::from(all))))
}

/// The listed images, followed by the detected ones.
pub(super) fn images(values: &Values) -> Vec<&str> {
    let prefixes = private_prefixes(values);
    let mut all = texts(values, LIST);
    let of_addons = ADDON_IMAGES.into_iter().map(|(value, _)| value).chain(["apps.addons.images.scratch"]);
    let of_builds = BUILD_IMAGES.map(|(value, _)| value);
    for image in IMAGE_VALUES.into_iter().chain(of_builds).chain(of_addons).flat_map(|name| texts(values, name)) {
        if prefixes.iter().any(|prefix| image.starts_with(prefix.as_str())) && !all.contains(&image) {
            all.push(image);
        }
    }
    all
}

/// Whether projects are sure to get our own image: it needs no login, or it is relayed.
pub(super) fn projects_can_pull(values: &Values) -> bool {
    let relays = is_on(values, DETECT) && texts(values, "apps.registry.external").is_empty();
    relays || texts(values, "imagePullSecrets").is_empty()
}

/// Where the pull Secrets are taken to be needed: at the registry of our own image, and at the mirror.
fn private_prefixes(values: &Values) -> Vec<String> {
    let secrets = texts(values, "imagePullSecrets");
    if secrets.is_empty() || !is_on(values, DETECT) {
        return Vec::new();
    }
    let own = texts(values, IMAGE).into_iter();
    let mut prefixes: Vec<String> = match values.repository() {
        // Our image gets its name in that repository later, by `Values::pin_image`.
        Some(repository) => own.map(str::to_owned).chain(owner(repository)).collect(),
        None => own.filter(|image| !image.starts_with(DEFAULT_REPOSITORY)).filter_map(owner).collect(),
    };
    // The installer's own Secret has no login for a mirror on another host.
    if secrets.iter().any(|name| *name != PULL_SECRET) {
        let mirror = texts(values, "images.registry");
        prefixes.extend(mirror.iter().map(|mirror| format!("{}/", mirror.trim_end_matches('/'))));
    }
    prefixes
}

/// `HOST/`, or `HOST/OWNER/` on a shared registry.
fn owner(image: &str) -> Option<String> {
    let (host, path) = image.split_once('/')?;
    if SHARED_HOSTS.contains(&host) {
        return path.split_once('/').map(|(owner, _)| format!("{host}/{owner}/"));
    }
    Some(format!("{host}/"))
}

/// The texts of a scalar, a list or a map, without the empty ones.
pub(super) fn texts<'a>(values: &'a Values, name: &str) -> Vec<&'a str> {
    let all: Vec<&Value> = match values.get(name) {
        Some(Value::Array(items)) => items.iter().collect(),
        Some(Value::Object(entries)) => entries.values().collect(),
        other => other.into_iter().collect(),
    };
    all.into_iter().filter_map(Value::as_str).filter(|text| !text.is_empty()).collect()
}

/// Asks the relay for the manifest of each image.
pub(super) async fn health(cluster: &Cluster, config: &Config) -> Vec<Finding> {
    if config.private_images.is_empty() || !config.external_registry.is_empty() {
        return Vec::new();
    }
    let mut missing = Vec::new();
    for image in &config.private_images {
        let Ok(relayed) = RelayedImage::parse(image) else { continue };
        match cluster.ask_proxy(&format!("{STORE_PROXY}{}", relayed.manifest_path())).await {
            Ok(_) => {}
            Err(why) if why.code == Some(403) => {
                let fix = "check again with permission to get services/proxy in the namespace bko-apps";
                return vec![RELAY.warn("not checked: you may not query the registry of apps", fix)];
            }
            // A mirror need not have the images of features that nobody uses.
            Err(why) if why.code == Some(404) => missing.push(image.clone()),
            Err(why) => {
                return vec![RELAY.fail(format!("the pods of projects cannot pull {image}: {why}"), RELAY_FIX)];
            }
        }
    }
    if missing.is_empty() {
        return vec![RELAY.ok("the registry of apps relays the private images to projects")];
    }
    let message = format!("not found in the registry: {}", super::excerpt(&missing));
    vec![RELAY.warn(message, "copy the images that your apps use to that registry")]
}

/// Why the relay cannot get any of its images, with the remedy. A relay that cannot be asked proves nothing, and some
/// registries refuse a single image merely because they lack it.
pub(super) async fn relay_failure(cluster: &Cluster, config: &Config) -> Option<String> {
    if !config.external_registry.is_empty() {
        return None;
    }
    let mut failure = None;
    for image in &config.private_images {
        let path = RelayedImage::parse(image).ok()?.manifest_path();
        let why = cluster.ask_proxy(&format!("{STORE_PROXY}{path}")).await.err()?;
        if why.code != Some(502) {
            return None;
        }
        failure.get_or_insert_with(|| format!("the pods of projects cannot pull {image}: {why}; {RELAY_FIX}"));
    }
    failure
}

/// Warns of pods that may need a login and have none.
pub(super) async fn missing_logins(cluster: &Cluster, rendered: &Rendered, config: &Config) -> Vec<Finding> {
    let mut findings = Vec::new();
    for name in config.backup.pull_secrets.iter().filter(|name| name.as_str() != PULL_SECRET) {
        let answer = cluster.ask(&format!("/api/v1/namespaces/bko-backup/secrets/{name}")).await;
        if matches!(answer, Ok(ApiAnswer::No { code: 404, .. })) {
            let message = format!("backup pods are missing the pull Secret {name}");
            findings.push(RELAY.warn(message, "create it in the namespace bko-backup too"));
        }
    }
    let controller = super::body(rendered, NAMESPACE, "Deployment", "bko-apps");
    let has_login = controller.is_some_and(|it| it.pointer("/spec/template/spec/imagePullSecrets/0").is_some());
    if has_login
        && config.private_images.is_empty()
        && !config.image.starts_with(DEFAULT_REPOSITORY)
        && let Ok(ApiAnswer::Yes(nodes)) = cluster.ask(NODES).await
        && lists::decode_all::<Node>(lists::items(&nodes)).is_ok_and(|nodes| nodes.iter().any(verifies_logins))
    {
        let message = format!("builds have no login for {}, and Kubernetes 1.35 and later verify it", config.image);
        let fix = format!("unless the nodes pull it without a Secret: bko-install cluster init --set {DETECT}=true");
        findings.push(RELAY.warn(message, fix));
    }
    findings
}

/// Whether the node's kubelet by default wants a login even for an image that it has.
fn verifies_logins(node: &Node) -> bool {
    node_fields::kubelet_minor_version(node).is_some_and(|minor| minor >= 35)
}
