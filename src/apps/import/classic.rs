//! Notes on the files of an app that the default builder refuses or ignores.

use bko_apps_core::api::BuildSettings;
use bko_apps_core::buildpacks::classic::differences;
use bko_apps_core::static_site::{self, Files};
use serde_json::Value;

use super::folder::{Load, load_text};
use super::note::{Kind, Note, Origin};

/// `settings` is the text of the app's `shpyrd.yaml`. There are no notes unless it leads to the default builder.
pub(crate) fn notes(settings: &str, load: Load<'_>) -> Vec<Note> {
    let settings = bko_base::document::parse_value(settings).unwrap_or_default();
    let (build, folder) = (&settings["build"], settings["subPath"].as_str());
    let path = |name: &str| folder.map_or_else(|| name.to_owned(), |folder| format!("{folder}/{name}"));
    let read = |name: &str| load_text(load, &path(name)).map(Result::unwrap_or_default);
    let uses_buildpacks = match build["strategy"].as_str() {
        Some(strategy) => strategy == "buildpacks",
        None => build["dockerfile"].is_null() && read("Dockerfile").is_none() && !is_static_site(build, &read),
    };
    if !uses_buildpacks || build["builder"].as_str().is_some_and(|builder| !builder.contains("heroku/builder")) {
        return Vec::new();
    }
    let found = differences(read);
    let note = |(name, advice): (&str, &str)| Origin { file: path(name), path: Vec::new() }.note(Kind::Remark, advice);
    found.into_iter().map(note).collect()
}

fn is_static_site(build: &Value, load: &dyn Fn(&str) -> Option<String>) -> bool {
    let is_detected = || static_site::is_detected(&BuildSettings::default(), &Files { app: "", names: &[], load });
    !build["static"].is_null() || (build["builder"].is_null() && build["buildpacks"].is_null() && is_detected())
}
