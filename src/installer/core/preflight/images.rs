//! The images that an installation pulls: those of its own pods, and of the
//! pods that its controllers make. Pure.

use std::collections::BTreeMap;

use serde::Serialize;
use serde_json::Value;

use super::pods::DryRunPod;
use crate::bundle::Bundle;
use crate::manifest::{Rendered, is_own};
use crate::profile::Values;

/// An image, and whose it is.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Image {
    /// Its reference.
    pub image: String,
    /// `Deployment shop/server`.
    pub of: Vec<String>,
}

/// The images of the rendered objects and of these pods, each once, sorted by reference.
pub fn images(rendered: &Rendered, of_families: Vec<DryRunPod>) -> Vec<Image> {
    Users::of_pods(rendered, of_families).into_list()
}

/// The result of [`images`], and every image that the installed controllers can use with these values.
pub fn all(bundle: &Bundle, values: &Values, rendered: &Rendered, of_families: Vec<DryRunPod>) -> Vec<Image> {
    let mut users = Users::of_pods(rendered, of_families);
    for (_, controller_images) in bundle.images.iter().filter(|(family, _)| rendered.families.contains(*family)) {
        for (image, user) in controller_images(values) {
            users.add(&image, user);
        }
    }
    users.into_list()
}

/// What uses each image, by the image's reference.
#[derive(Default)]
struct Users(BTreeMap<String, Vec<String>>);

impl Users {
    fn of_pods(rendered: &Rendered, pods: Vec<DryRunPod>) -> Self {
        let mut users = Self::default();
        for object in rendered.objects.iter().filter(|object| !is_own(object)) {
            users.add_containers(&object.body, &object.id.to_string());
        }
        for (image, user) in &rendered.own_images.used {
            users.add(image, user);
        }
        for pod in pods {
            users.add_containers(&pod.pod, &pod.what);
        }
        users
    }

    /// Looks at every depth, because a custom resource may have a pod's template anywhere.
    fn add_containers(&mut self, value: &Value, user: &str) {
        for list in ["initContainers", "containers"] {
            let containers = value[list].as_array().into_iter().flatten();
            for image in containers.filter_map(|container| container["image"].as_str()) {
                self.add(image, user);
            }
        }
        let fields = value.as_object().into_iter().flat_map(serde_json::Map::values);
        for inner in fields.chain(value.as_array().into_iter().flatten()) {
            self.add_containers(inner, user);
        }
    }

    /// An empty reference is an optional image that is switched off.
    fn add(&mut self, image: &str, user: &str) {
        if image.is_empty() {
            return;
        }
        let users = self.0.entry(image.to_owned()).or_default();
        if !users.iter().any(|known| known == user) {
            users.push(user.to_owned());
        }
    }

    fn into_list(self) -> Vec<Image> {
        self.0.into_iter().map(|(image, of)| Image { image, of }).collect()
    }
}
