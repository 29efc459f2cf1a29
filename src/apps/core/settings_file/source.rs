//! An App that takes its settings from the `shpyrd.yaml` in its source. Pure.
//!
//! The deploy leaves a [`Following`] on the App. Each build's Job then reads the file, and reports it as a
//! [`SourceFile`]. The controller applies that to the App before it releases the image.

use std::path::{Component, Path};

use kube_core::ResourceExt as _;
use serde::{Deserialize, Serialize};
use serde_json::json;

use super::{File, has_only_process_images};
use crate::api::annotation::{DEPLOYED_AT, SETTINGS_FROM_SOURCE};
use crate::api::{App, AppSpec, BuildSettings, ProcessBuilds, Source};

/// Of the settings as JSON, in bytes. They travel in the log of the Job.
pub const LARGEST: usize = 48 << 10;

/// Who has asked for the file, and how far that has got.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Following {
    /// The `shpyrd.io/deployed-at` of the deploy that has asked. A later deploy by a client that knows nothing of this
    /// annotation thereby ends it.
    pub deploy: String,
    /// Where the file is looked for, from the top of the source.
    pub folder: String,
    /// Whether the deployer may set who can open the app. Later commits may use that only to close it.
    pub may_set_access: bool,
    /// The add-ons that the deployer has agreed to switch to. That holds for no later commit.
    pub switch_to: Vec<String>,
    /// Whether the deploy has brought settings of its own, so that only a later commit's file counts.
    pub from_next_commit: bool,
    /// The last build whose file is in the App.
    pub applied: Option<u32>,
    /// Whether somebody has asked for another build since the deploy. That build may be of a later commit.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_rebuilt: bool,
}

impl Following {
    /// None for an App that keeps its own settings.
    pub fn of(app: &App) -> Option<Self> {
        let own: Self = serde_json::from_str(app.annotations().get(SETTINGS_FROM_SOURCE)?).ok()?;
        (app.spec.source.is_some() && app.annotations().get(DEPLOYED_AT) == Some(&own.deploy)).then_some(own)
    }

    /// Whether a build's file may open the app. Only the build of an admin's own deploy may: later commits are written
    /// by whoever can push, and the admin may have left by then.
    pub const fn may_open(&self, is_automatic: bool) -> bool {
        self.may_set_access && !is_automatic && !self.is_rebuilt && self.applied.is_none()
    }

    /// Puts it on an App.
    pub fn write(&self, app: &mut App) {
        app.annotations_mut().insert(SETTINGS_FROM_SOURCE.into(), json!(self).to_string());
    }
}

/// The folder of the app in a source, from its top.
pub fn app_folder(source: &Source) -> String {
    let [sub_path, app_path] = [&source.sub_path, &source.app_path].map(|path| path.as_deref().unwrap_or_default());
    join(sub_path, app_path).unwrap_or_default()
}

/// Both as one path without `.` and `..`. None if that is absolute, or leads above the top.
pub fn join(folder: &str, way: &str) -> Option<String> {
    let mut parts = Vec::new();
    for part in Path::new(folder).components().chain(Path::new(way).components()) {
        match part {
            Component::Normal(name) => parts.push(name.to_str()?),
            Component::ParentDir => drop(parts.pop()?),
            Component::CurDir => {}
            Component::RootDir | Component::Prefix(_) => return None,
        }
    }
    Some(parts.join("/"))
}

/// What a file in a source asks of its App.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase", default)]
pub struct SourceFile {
    /// Its path from the top of the source.
    pub place: String,
    /// The folder that it lies in.
    pub folder: String,
    /// The App's `source.subPath`.
    pub sub_path: Option<String>,
    /// Its `source.appPath`.
    pub app_path: Option<String>,
    /// The fields that the file covers.
    #[serde(with = "super::protections")]
    pub settings: AppSpec,
}

impl SourceFile {
    /// With the paths that `app deploy` in the file's `folder` would build.
    ///
    /// # Errors
    /// A path leads out of the source, the settings are too large, or [`File::read_sources`] has not been called.
    pub fn new(folder: &str, File { place, sub_path, context, settings, unread, .. }: File) -> Result<Self, String> {
        if !unread.is_empty() {
            return Err(format!("the files that {place} names as a source have not been read"));
        }
        if json!(settings).to_string().len() > LARGEST {
            let most = LARGEST >> 10;
            let has_files = settings.processes.values().any(|process| !process.files.is_empty());
            let remedy = if has_files {
                "mounted files count too, so run `bko-install app deploy` in a checkout"
            } else {
                "keep long values in config vars"
            };
            return Err(format!("{place} has more than {most} KiB of settings; {remedy}"));
        }
        let outside = |key: &str, way: &str| format!("{place}: {key}: \"{way}\" points outside the source");
        let (top, own) = match (sub_path, context) {
            (Some(way), _) if folder.is_empty() => (way, ""),
            (Some(way), _) => (join(folder, &way).ok_or_else(|| outside("subPath", &way))?, ""),
            (None, Some(way)) => {
                let top = join(folder, &way).ok_or_else(|| outside("build.context", &way))?;
                let own = Path::new(folder).strip_prefix(&top).ok().and_then(Path::to_str);
                (
                    top,
                    own.ok_or_else(|| format!("{place}: build.context: \"{way}\" does not contain the app's folder"))?,
                )
            }
            (None, None) => (folder.into(), ""),
        };
        let [sub_path, app_path] = [top, own.into()].map(|path| Some(path).filter(|path| !path.is_empty()));
        Ok(Self { place, folder: folder.into(), sub_path, app_path, settings })
    }

    /// Whether a build of this source with these settings makes the images that the file asks for. A file in which
    /// every process type names its own image asks for none.
    pub fn is_built_by(&self, source: &Source, settings: &BuildSettings, processes: &ProcessBuilds) -> bool {
        let own = &self.settings.build;
        // A Build has an architecture also where its App names none.
        let arch = if own.arch.is_empty() { &settings.arch } else { &own.arch };
        !has_only_process_images(&self.settings)
            && (&self.sub_path, &self.app_path) == (&source.sub_path, &source.app_path)
            && *processes == ProcessBuilds::of(&self.settings)
            && *settings == BuildSettings { arch: arch.clone(), ..own.clone() }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::settings_file::parse;

    fn read(folder: &str, text: &str) -> Result<SourceFile, String> {
        SourceFile::new(folder, parse("f", text).unwrap())
    }

    #[test]
    fn paths_are_seen_from_the_folder_of_the_file() {
        for (folder, text, want) in [
            ("", "name: a", [None, None]),
            ("", "subPath: web", [Some("web"), None]),
            ("apps/web", "name: a", [Some("apps/web"), None]),
            ("apps/web", "subPath: ./site/", [Some("apps/web/site"), None]),
            ("apps/web", "build: {context: ../..}", [None, Some("apps/web")]),
            ("apps/web", "build: {context: ..}", [Some("apps"), Some("web")]),
            ("apps/web", "build: {context: .}", [Some("apps/web"), None]),
        ] {
            let file = read(folder, text).unwrap();
            assert_eq!([file.sub_path.as_deref(), file.app_path.as_deref()], want, "{folder}: {text}");
        }
        for (text, want) in [
            ("build: {context: ../..}", "points outside"),
            ("build: {context: /}", "points outside"),
            ("build: {context: src}", "does not contain"),
            ("subPath: ../../other", "points outside"),
            (&format!("env: {{A: {}}}", "a".repeat(LARGEST)), "more than 48 KiB"),
        ] {
            assert!(read("web", text).unwrap_err().contains(want), "{want}");
        }
    }

    #[test]
    fn only_paths_and_build_settings_need_another_build() {
        let settings = BuildSettings { arch: vec!["amd64".into()], ..BuildSettings::default() };
        let is_built =
            |text| read("", text).unwrap().is_built_by(&Source::default(), &settings, &ProcessBuilds::default());
        let texts =
            ["env: {A: b}", "build: {arch: [amd64]}", "build: {arch: [arm64]}", "build: {target: a}", "subPath: a"];
        assert_eq!(texts.map(is_built), [true, true, false, false, false]);
        assert!(!is_built("processes: {web: {}, api: {build: api}}"));
    }
}
