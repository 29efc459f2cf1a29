//! `Release`: everything that a pod sees, under a number that is never used again.
#![expect(clippy::disallowed_fields, reason = "this module has the accessors of the image")]

use std::collections::BTreeMap;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, MicroTime, Time};
use kube_derive::CustomResource;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{
    AppSpec, Binding, BuiltImage, DefaultEnv, Image, PodDefaults, Process, ProcessImage, ResolvedProcess, Rollout,
    RunAs, annotation, is_default,
};

/// What runs. The controller makes it, and it cannot change.
#[derive(CustomResource, Clone, Debug, Default, PartialEq, Deserialize, Serialize, JsonSchema)]
#[kube(group = "shpyrd.io", version = "v1alpha1", derive = "PartialEq", derive = "Default")]
#[kube(kind = "Release", namespaced, status = "ReleaseStatus")]
#[serde(rename_all = "camelCase")]
#[kube(printcolumn = r#"{"name":"Phase","type":"string","jsonPath":".status.phase"}"#)]
#[kube(printcolumn = r#"{"name":"Reason","type":"string","jsonPath":".spec.reason"}"#)]
#[kube(printcolumn = r#"{"name":"Actor","type":"string","jsonPath":".spec.actor"}"#)]
#[kube(printcolumn = r#"{"name":"Note","type":"string","jsonPath":".spec.note"}"#)]
#[kube(printcolumn = r#"{"name":"Age","type":"date","jsonPath":".metadata.creationTimestamp"}"#)]
pub struct ReleaseSpec {
    /// Its App.
    pub app: String,
    /// Its number in that App.
    pub number: u32,
    /// The image, by digest.
    pub image: Image,
    /// The Secret for an image of another registry.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub pull_secret: Option<String>,
    /// The build that made its images.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub build: Option<u32>,
    /// The revision of its source.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub revision: Option<String>,
    /// All process types, with commands, ports and resources resolved. `replicas` is only a default.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub processes: BTreeMap<String, Process>,
    /// What is resolved for the process types that have their own image, variables, user or files.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub resolved: BTreeMap<String, ResolvedProcess>,
    /// The defaults of each process type. One that has no entry keeps the pods that an earlier version gave it.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub pod_defaults: BTreeMap<String, PodDefaults>,
    /// The Secret with its environment.
    pub env_secret: String,
    /// A keyed hash of that environment.
    pub env_hash: String,
    /// The variables that its processes get beside that environment.
    #[serde(default, skip_serializing_if = "is_default")]
    pub default_env: DefaultEnv,
    /// The add-ons whose variables that environment has.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub bindings: Vec<Binding>,
    /// What made it.
    pub reason: Reason,
    /// The release whose content it has.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub rollback_to: Option<u32>,
    /// Who asked for it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub actor: Option<String>,
    /// Why.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub note: Option<String>,
    /// What it changes: the subject of a commit, or the names of config vars.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub subject: Option<String>,
    /// As whom it runs. Default: the image's numeric user.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub run_as: Option<RunAs>,
    /// The App's limits of a rollout, with `deadline` and `watch` resolved. Without it, instances start one by one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub rollout: Option<Rollout>,
    /// Whether the image decides what the App leaves open, such as the port. A live release without it hands that on.
    #[serde(default, skip_serializing_if = "is_default")]
    pub image_defaults: bool,
    /// What the App said when it was made.
    pub basis: Basis,
}

/// Hashes of the parts of an App. A release is made when one differs from the latest release's.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Basis {
    /// The request for an image, and its answer.
    pub image: String,
    /// The process types.
    pub processes: String,
    /// The installation's variables, and `env`.
    pub env: String,
    /// The config vars alone.
    pub config: String,
    /// The bindings, and the values of their variables.
    #[serde(default, skip_serializing_if = "is_default")]
    pub bindings: String,
    /// The annotation `shpyrd.io/restarted-at`.
    #[serde(default, skip_serializing_if = "is_default")]
    pub restart: String,
    /// The annotation `shpyrd.io/rollback-to`.
    #[serde(default, skip_serializing_if = "is_default")]
    pub rollback: String,
    /// The annotation `shpyrd.io/pinned-images`.
    #[serde(default, skip_serializing_if = "is_default")]
    pub pins: String,
}

impl AppSpec {
    /// Whether it names process types, and each names or builds its own image.
    pub fn has_only_own_images(&self) -> bool {
        !self.processes.is_empty() && self.processes.values().all(Process::has_own_image)
    }

    /// Whether any process type has its own build.
    pub fn has_process_builds(&self) -> bool {
        self.processes.values().any(|process| process.build.is_some())
    }

    /// Whether the app needs neither a source nor an image, because each of its processes has its own image.
    pub fn is_imageless(&self) -> bool {
        self.has_only_own_images() && self.source.is_none() && self.image.is_none()
    }

    /// Whether its source is built only for processes that have their own build.
    pub fn builds_only_processes(&self) -> bool {
        self.source.is_some() && self.has_process_builds() && self.has_only_own_images()
    }

    /// Whether the app has no image beside those of its processes, with or without a source.
    pub fn lacks_app_image(&self) -> bool {
        self.is_imageless() || self.builds_only_processes()
    }
}

/// What made a release.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
#[schemars(rename = "ReleaseReason")]
pub enum Reason {
    /// A new image, or a restart.
    #[default]
    Deploy,
    /// Config vars, or `env`.
    Config,
    /// The settings of a process.
    Resize,
    /// A binding, or the credentials of its add-on.
    Bind,
    /// The installation's variables.
    Globals,
    /// A rollback.
    Rollback,
    /// Reserved.
    Adopt,
}

/// The state of a release.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ReleaseStatus {
    /// In one word.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub phase: Option<ReleasePhase>,
    /// `Ready`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub conditions: Vec<Condition>,
    /// The generation that this status describes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub observed_generation: Option<i64>,
    /// When it became live.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub live_at: Option<Time>,
    /// Why it failed, or was cancelled.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cause: Option<String>,
    /// The last lines of the container that failed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub log_tail: Option<String>,
    /// What to change or to type.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub hint: Option<String>,
    /// To what databases and volumes can return. They are written just before the release command or a new image
    /// starts.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub restore_points: Vec<RestorePoint>,
}

/// The state of a database or a volume just before a release command or a new image.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize, JsonSchema)]
pub struct RestorePoint {
    /// The name of the database or the volume.
    pub database: String,
    /// Its kind. Default: `Postgres`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub kind: Option<String>,
    /// The time of that state. Absent if there is no restore point.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub time: Option<MicroTime>,
    /// The backup that holds it. Without one, the database's log does.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub backup: Option<String>,
    /// Why it has none.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub missing: Option<String>,
}

/// A release in one word.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, Serialize, JsonSchema)]
pub enum ReleasePhase {
    /// It has a number, and nothing has changed yet.
    #[default]
    Pending,
    /// Its release command runs.
    Phase,
    /// Instances are being replaced.
    RollingOut,
    /// It was rolled out in full, and no later one was.
    Live,
    /// A later release is live, or has cancelled it.
    Superseded,
    /// It did not roll, or its rollout failed and nothing was taken back.
    Failed,
    /// Its rollout failed, and every process went back to the live release.
    RolledBack,
}

impl ReleasePhase {
    /// Whether the release is still on its way to becoming live.
    pub fn is_under_way(self) -> bool {
        matches!(self, Self::Pending | Self::Phase | Self::RollingOut)
    }
}

/// The ways to ask a release for an image. Each caller says which image it means.
impl ReleaseSpec {
    /// Every image that the release needs. Code that keeps, backs up or compares images must cover them all.
    pub fn images(&self) -> Vec<&Image> {
        let mut images = vec![&self.image];
        for pinned in self.resolved.values().filter_map(|resolved| resolved.pinned.as_ref()) {
            if images.iter().all(|known| known.reference != pinned.image.reference) {
                images.push(&pinned.image);
            }
        }
        images
    }

    /// The image that a process type runs.
    pub fn image_of(&self, process: &str) -> &Image {
        let pinned = self.resolved.get(process).and_then(|resolved| resolved.pinned.as_ref());
        pinned.map_or(self.app_image(), |pinned| &pinned.image)
    }

    /// The Secret that pulls that image from another registry.
    pub fn pull_secret_of(&self, process: &str) -> Option<&String> {
        let pinned = self.resolved.get(process).and_then(|resolved| resolved.pinned.as_ref());
        pinned.map_or(self.pull_secret.as_ref(), |pinned| pinned.pull_secret.as_ref())
    }

    /// As whom a process type runs.
    pub fn run_as_of(&self, process: &str) -> Option<&RunAs> {
        self.resolved.get(process).and_then(|resolved| resolved.run_as.as_ref()).or(self.run_as.as_ref())
    }

    /// Whether the app has no image of its own, because every process type names or builds one.
    pub fn has_only_process_images(&self) -> bool {
        !self.processes.is_empty() && self.processes.values().all(Process::has_own_image)
    }

    /// The process types that have their own build, with their images.
    pub fn built_images(&self) -> impl Iterator<Item = (&str, &Image)> {
        let built = self.processes.iter().filter(|(_, process)| process.build.is_some());
        built.map(|(name, _)| (name.as_str(), self.image_of(name)))
    }

    /// The images that may have been built for it, here or in the app that it was promoted from.
    pub fn own_images(&self) -> Vec<&Image> {
        let mut images = Vec::from_iter(self.built_images().map(|(_, image)| image));
        images.extend((!self.is_imageless()).then_some(&self.image));
        images.sort_by(|one, other| one.reference.cmp(&other.reference));
        images.dedup_by(|one, other| one.reference == other.reference);
        images
    }

    /// `web`, or else the first process type.
    pub fn main_process(&self) -> Option<&str> {
        let mut names = self.processes.keys().map(String::as_str);
        names.clone().find(|name| *name == "web").or_else(|| names.next())
    }

    /// Whether `image` only repeats that of the main process.
    pub fn is_imageless(&self) -> bool {
        let is_repeated = |main: &str| self.image_of(main).reference == self.image.reference;
        self.has_only_process_images() && self.main_process().is_some_and(is_repeated)
    }

    /// Lets the image and the user of the main process stand for the app's.
    pub(crate) fn repeat_main_process(&mut self) {
        let main = self.main_process().and_then(|main| self.resolved.get(main)).cloned().unwrap_or_default();
        let Some(pinned) = main.pinned else { return };
        let declared = self.image.declared.take();
        (self.image, self.pull_secret, self.run_as) = (pinned.image, pinned.pull_secret, main.run_as);
        if self.built_images().next().is_some() {
            // The source closes the app whichever image stands for it.
            self.image.declared = declared;
        } else {
            (self.build, self.revision) = (None, None);
        }
    }

    /// Takes the images of a build that has repeated its own.
    pub(crate) fn take_rebuilt(&mut self, app_image: Image, of_processes: &[BuiltImage]) {
        let is_imageless = self.is_imageless();
        for built in of_processes {
            for name in
                built.processes.iter().filter(|name| self.processes.get(*name).is_some_and(|it| it.build.is_some()))
            {
                let pinned = ProcessImage { image: built.image.clone(), pull_secret: None };
                self.resolved.entry(name.clone()).or_default().pinned = Some(pinned);
            }
        }
        self.image = Image { declared: self.image.declared.take(), ..app_image };
        if is_imageless {
            self.repeat_main_process();
        }
    }

    /// The image that was built or deployed for the app, which declares its process types and settings.
    pub fn app_image(&self) -> &Image {
        &self.image
    }

    /// Whether two releases run the same images.
    pub fn has_images_of(&self, other: &Self) -> bool {
        let mut processes = self.resolved.keys().chain(other.resolved.keys());
        self.image.reference == other.image.reference
            && processes.all(|name| self.image_of(name).reference == other.image_of(name).reference)
    }
}

impl Release {
    /// Its phase. A new release is pending.
    pub fn phase(&self) -> ReleasePhase {
        self.status.as_ref().and_then(|status| status.phase).unwrap_or_default()
    }

    /// Whether its pods wait until their node can read the pull secrets.
    pub(crate) fn awaits_pull_secrets(&self) -> bool {
        self.metadata.annotations.as_ref().is_some_and(|all| all.contains_key(annotation::AWAITS_PULL_SECRETS))
    }

    /// Makes them wait.
    pub fn await_pull_secrets(&mut self) {
        self.metadata.annotations.get_or_insert_default().insert(annotation::AWAITS_PULL_SECRETS.into(), "true".into());
    }

    /// The app's image as its deploy has written it, without a digest.
    pub fn app_image_name(&self) -> String {
        let written = self.metadata.annotations.as_ref().and_then(|all| all.get(annotation::IMAGE_NAME));
        written.unwrap_or(&self.spec.image.reference).split('@').next().unwrap_or_default().to_owned()
    }

    /// The name of the image that a process type runs.
    pub fn image_name(&self, process: &str) -> String {
        let Some(own) = self.spec.processes.get(process).filter(|it| it.has_own_image()) else {
            return self.app_image_name();
        };
        let written = own.image.as_ref().unwrap_or(&self.spec.image_of(process).reference);
        written.split('@').next().unwrap_or_default().to_owned()
    }

    /// The process types that this rollback has left on their newer image.
    pub fn kept_images(&self) -> Vec<String> {
        let names = self.metadata.annotations.as_ref().and_then(|all| all.get(annotation::KEPT_IMAGES));
        names.into_iter().flat_map(|names| names.split(',')).map(str::to_owned).collect()
    }

    /// Whether the registry has deleted its image to free disk space.
    pub fn is_trimmed(&self) -> bool {
        self.metadata.annotations.as_ref().is_some_and(|all| all.contains_key(annotation::TRIMMED))
    }
}
