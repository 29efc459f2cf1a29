//! The typed state of one project, from which a backup of the cluster chooses the sources, images and dumps to save.
//!
//! In: the project's live objects as JSON. Out: a [`ProjectState`]. IO: none.

use std::collections::BTreeMap;

use anyhow::Result;
use bko_apps_core::api::{App, Build, Release, ReleaseSpec};
use bko_base::object::Live;
use k8s_openapi::api::core::v1::Secret;
use serde_json::Value;

use super::data_object::DataObject;
use super::objects::{self, decode, is};

/// The decoded objects of a project.
#[derive(Default)]
pub(super) struct ProjectState {
    pub(super) name: String,
    /// Absent if the app was destroyed and its data was kept.
    pub(super) app: Option<App>,
    pub(super) releases: Vec<ReleaseSpec>,
    pub(super) builds: Vec<Build>,
    /// The databases, volumes, key-value stores and buckets.
    pub(super) data: Vec<DataObject>,
    /// The seed of the key of the project's backups. Absent until its first backup.
    pub(super) seed: Option<Vec<u8>>,
    /// The Docker configurations of the project's pull secrets, by the Secret's name.
    pub(super) logins: BTreeMap<String, Vec<u8>>,
}

impl ProjectState {
    /// Decodes the objects of the project `name`, and fails if one of them is malformed.
    pub(super) fn decode(name: &str, objects: &[Value]) -> Result<Self> {
        let mut project = Self { name: name.into(), seed: objects::seed(objects.iter()), ..Self::default() };
        for object in objects {
            if is::<App>(object) && Live(object).name() == Some(name) {
                project.app = Some(decode(object)?);
            } else if is::<Release>(object) {
                project.releases.push(decode::<Release>(object)?.spec);
            } else if is::<Build>(object) {
                project.builds.push(decode(object)?);
            } else if is::<Secret>(object) {
                project.logins.extend(login(object));
            } else {
                project.data.extend(DataObject::decode(object)?);
            }
        }
        Ok(project)
    }

    /// The release with this number.
    pub(super) fn release(&self, number: Option<u32>) -> Option<&ReleaseSpec> {
        self.releases.iter().find(|release| Some(release.number) == number)
    }

    /// The build with this number.
    pub(super) fn build(&self, number: Option<u32>) -> Option<&Build> {
        self.builds.iter().find(|build| Some(build.spec.number) == number)
    }
}

/// The name and the Docker configuration of a pull secret. A decoder's error could quote it, and is dropped.
fn login(object: &Value) -> Option<(String, Vec<u8>)> {
    let secret: Secret = decode(object).ok()?;
    Some((secret.metadata.name?, secret.data?.remove(".dockerconfigjson")?.0))
}
