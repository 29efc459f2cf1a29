//! The volume by which the pods of a user's Deployment read a semantic model.

use bko_base::json::to_value;
use k8s_openapi::api::apps::v1::Deployment;
use k8s_openapi::api::core::v1::{ConfigMapVolumeSource, KeyToPath, Volume, VolumeMount};
use serde_json::Value;

use crate::model_files::key;

/// On a follower: the folder in which its containers want the model.
pub const PATH: &str = "datakit.infoblox.dev/semantic-path";
/// The one volume of a follower that is the controller's.
const VOLUME: &str = "datakit-semantic-model";
/// Only this folder of the volume is mounted. At the top the kubelet keeps two more ways to each file, `..data` and its
/// target, and Cube would read all three.
const FOLDER: &str = "model";

/// What a follower is to have.
#[derive(Clone, Debug)]
pub struct Mount {
    /// The name of the ConfigMap.
    pub revision: String,
    /// The folder in the containers. Without one, the model is taken out of them.
    pub path: Option<String>,
    /// The files, by their path below `semantic/`.
    pub files: Vec<String>,
}

/// The folder that a follower asks for, or what is wrong with it.
pub fn wanted(cube: &Deployment) -> Result<Option<String>, String> {
    let Some(given) = cube.metadata.annotations.as_ref().and_then(|notes| notes.get(PATH)) else { return Ok(None) };
    let path = given.trim_end_matches('/');
    let is_name = |part: &str| !["", ".", ".."].contains(&part) && part.trim() == part && !part.contains(':');
    if !path.strip_prefix('/').is_some_and(|below| below.split('/').all(is_name)) {
        return Err(format!("{PATH} is {given:?}: expected the absolute path of a folder, such as /cube/conf/model"));
    }
    let pods = cube.spec.iter().flat_map(|spec| &spec.template.spec);
    for container in pods.flat_map(|pod| &pod.containers) {
        let mut others = container.volume_mounts.iter().flatten().filter(|mount| mount.name != VOLUME);
        // One below it would hide a part of the model, or need a folder that cannot be made.
        if let Some(other) = others.find(|mount| std::path::Path::new(&mount.mount_path).starts_with(path)) {
            return Err(format!(
                "container {:?} mounts the volume {:?} at {:?}, where the model would be: remove that mount, or change \
                 {PATH}",
                container.name, other.name, other.mount_path
            ));
        }
    }
    Ok(Some(path.to_owned()))
}

impl Mount {
    /// Whether a follower has it.
    pub(crate) fn is_in(&self, cube: &Deployment) -> bool {
        let Some(pod) = cube.spec.as_ref().and_then(|spec| spec.template.spec.as_ref()) else { return true };
        let volume = pod.volumes.iter().flatten().find(|volume| volume.name == VOLUME);
        let Some(path) = &self.path else { return volume.is_none() };
        volume.and_then(|volume| volume.config_map.as_ref()).is_some_and(|source| source.name == self.revision)
            && pod.containers.iter().all(|container| {
                let own = container.volume_mounts.iter().flatten().filter(|mount| mount.name == VOLUME);
                own.map(|mount| &mount.mount_path).eq([path])
            })
    }

    /// Changes the spec of a pod. It is JSON, so that the fields of a newer Kubernetes stay.
    pub(crate) fn put_into(&self, pod: &mut Value) {
        let item = |file: &String| KeyToPath { key: key(file), path: format!("{FOLDER}/{file}"), ..Default::default() };
        let items = Some(self.files.iter().map(item).collect());
        let source = ConfigMapVolumeSource { name: self.revision.clone(), items, ..Default::default() };
        let volume = Volume { name: VOLUME.into(), config_map: Some(source), ..Default::default() };
        replace(&mut pod["volumes"], self.path.as_ref().map(|_| to_value(&volume)));
        let mount = |path: &String| {
            to_value(&VolumeMount {
                name: VOLUME.into(),
                mount_path: path.clone(),
                sub_path: Some(FOLDER.into()),
                read_only: Some(true),
                ..Default::default()
            })
        };
        for container in pod["containers"].as_array_mut().into_iter().flatten() {
            replace(&mut container["volumeMounts"], self.path.as_ref().map(mount));
        }
    }
}

/// Replaces the controller's entry in a list of volumes or mounts.
fn replace(list: &mut Value, own: Option<Value>) {
    let others = list.as_array().into_iter().flatten().filter(|entry| entry["name"] != VOLUME);
    *list = Value::Array(others.cloned().chain(own).collect());
}
