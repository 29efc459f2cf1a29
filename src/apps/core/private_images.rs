//! The login with which a project's pod pulls a private image of the platform. Pure.
//!
//! The bundled registry relays such images, and no login is needed. With an external registry, the pod uses the
//! credentials that all projects share. It never gets the installation's pull Secrets, which its developers could read.

use k8s_openapi::api::core::v1::LocalObjectReference;
use serde_json::{Value, json};

use crate::config::Config;
use crate::project::PULL_SECRET;

/// The `imagePullSecrets` of a project's pod with these images, if it needs any.
pub fn pull_secrets(images: &[&str], config: &Config) -> Option<Vec<LocalObjectReference>> {
    let is_needed = config.private_images.iter().any(|private| images.contains(&private.as_str()));
    is_needed.then(|| vec![LocalObjectReference { name: PULL_SECRET.into() }])
}

/// Adds them to the spec of a pod. Any other pod stays as it is, so that no server restarts without need.
pub fn add_pull_secrets(pod: &mut Value, config: &Config) {
    let containers = [&pod["initContainers"], &pod["containers"]].into_iter().filter_map(Value::as_array).flatten();
    let images = Vec::from_iter(containers.filter_map(|container| container["image"].as_str()));
    let Some(needed) = pull_secrets(&images, config) else { return };
    let mut all = pod["imagePullSecrets"].as_array().cloned().unwrap_or_default();
    for secret in needed.iter().map(|secret| json!(secret)) {
        if !all.contains(&secret) {
            all.push(secret);
        }
    }
    pod["imagePullSecrets"] = Value::Array(all);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_pod_with_a_private_image_gets_the_login_of_its_project() {
        let config = Config { private_images: vec!["r.example/bko:1".into()], ..Config::default() };
        let public = json!({"containers": [{"image": "postgres:17"}]});
        let mut pod = public.clone();
        add_pull_secrets(&mut pod, &config);
        assert_eq!(pod, public);
        pod["initContainers"] = json!([{"image": "r.example/bko:1"}]);
        pod["imagePullSecrets"] = json!([{"name": "own"}]);
        for _ in 0..2 {
            add_pull_secrets(&mut pod, &config);
            assert_eq!(pod["imagePullSecrets"], json!([{"name": "own"}, {"name": "bko-pull"}]));
        }
    }
}
