//! The images that a Build makes for the processes that have their own `build`.

use std::collections::BTreeSet;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{AppSpec, BuildSpec, BuildStatus, Image, ProcessBuild, Strategy, is_default};

/// What a Build makes for process types.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ProcessBuilds {
    /// One entry for each image.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub images: Vec<ImageBuild>,
    /// Whether the app's own image is not built, because no process type runs it.
    #[serde(default, skip_serializing_if = "is_default")]
    pub skips_app_image: bool,
}

/// One image to build.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize, JsonSchema)]
pub struct ImageBuild {
    /// The process types that run it. The first names it.
    pub processes: Vec<String>,
    /// How it is built.
    pub build: ProcessBuild,
}

/// One image that was built.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize, JsonSchema)]
#[schemars(rename = "BuiltProcessImage")]
pub struct BuiltImage {
    /// The process types that run it.
    pub processes: Vec<String>,
    /// The image, by digest.
    pub image: Image,
    /// What made it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub strategy: Option<Strategy>,
    /// A keyed hash of the files and settings that it was built from.
    pub inputs: String,
    /// Whether it is the image of an earlier build, which had the same inputs.
    #[serde(default, skip_serializing_if = "is_default")]
    pub reused: bool,
}

impl ProcessBuilds {
    /// The images that these settings ask for. Process types with equal builds share one.
    pub fn of(spec: &AppSpec) -> Self {
        let mut processes = Vec::from_iter(&spec.processes);
        // An image is named after a process that lasts, if it has one.
        processes.sort_by_key(|(name, process)| *name == "release" || process.once || process.schedule.is_some());
        let mut images: Vec<ImageBuild> = Vec::new();
        for (name, process) in processes {
            let Some(mut build) = process.build.clone() else { continue };
            build.context = build.context.as_deref().and_then(plain_folder);
            match images.iter_mut().find(|image| image.build == build) {
                Some(image) => image.processes.push(name.clone()),
                None => images.push(ImageBuild { processes: vec![name.clone()], build }),
            }
        }
        for image in &mut images {
            // The user that a build adds would take the files away from the one that a process names.
            let names_user = image.processes.iter().find_map(|name| spec.processes.get(name)?.user.as_ref());
            image.build.settings.root = image.build.settings.root.or(names_user.map(|_| true));
        }
        Self { skips_app_image: !images.is_empty() && spec.has_only_own_images(), images }
    }
}

/// A path without `.` and needless slashes. None for the app's own folder.
fn plain_folder(path: &str) -> Option<String> {
    let parts = Vec::from_iter(path.split('/').filter(|part| !matches!(*part, "" | ".")));
    (!parts.is_empty()).then(|| parts.join("/"))
}

impl ImageBuild {
    /// What logs and failures call the image.
    pub fn name(&self) -> &str {
        self.processes.first().map_or("", String::as_str)
    }

    /// The folder to build, from the app's folder.
    pub fn context(&self) -> &str {
        self.build.context.as_deref().unwrap_or_default()
    }
}

impl BuildSpec {
    /// The config vars that any of its images may mount.
    pub fn secrets(&self) -> BTreeSet<&str> {
        let of_processes = self.processes.images.iter().flat_map(|image| &image.build.settings.secrets);
        let of_app = self.settings.secrets.iter().filter(|_| !self.processes.skips_app_image);
        of_app.chain(of_processes).map(String::as_str).collect()
    }
}

impl BuildStatus {
    /// Every image of the build. Code that keeps or backs up images must cover them all. One may be listed twice.
    pub fn all_images(&self) -> impl Iterator<Item = &Image> {
        self.image.iter().chain(self.images.iter().map(|built| &built.image))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn of(processes: &str) -> (Vec<String>, bool) {
        let file = crate::settings_file::parse("f", &format!("processes: {{{processes}}}")).unwrap();
        let builds = ProcessBuilds::of(&file.settings);
        let line = |image: &ImageBuild| format!("{} in {}", image.processes.join("+"), image.context());
        (builds.images.iter().map(line).collect(), builds.skips_app_image)
    }

    #[test]
    fn equal_builds_share_an_image_however_their_context_is_written() {
        let (images, skips) = of("release: {build: ./api/}, web: {build: api}, z: {build: .}, db: {image: redis}");
        assert_eq!((images, skips), (vec!["web+release in api".to_owned(), "z in ".to_owned()], true));
        assert_eq!(of("a: {build: api}, b: {build: {context: api, target: b}}").0.len(), 2);
        assert_eq!(of("a: {build: api}, b: {build: api, user: www-data}").0, ["a+b in api"]);
    }

    #[test]
    fn the_apps_image_is_built_while_a_process_needs_it() {
        assert!(!of("web: {}, api: {build: api}").1);
        assert_eq!(of("db: {image: redis}"), (Vec::new(), false));
    }
}
