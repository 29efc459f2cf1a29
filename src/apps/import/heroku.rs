//! `app.json` and `heroku.yml`. The Procfile beside them needs no translation, since each build reads it.

mod addons;
mod app_json;
mod buildpacks;
mod dokku;
mod manifest;
#[cfg(test)]
mod tests;

use std::collections::BTreeSet;

use bko_apps_core::validate::{RELEASE, WEB};
use bko_apps_core::{mounts, procfile};

use super::placeholder::is_placeholder;
use super::secret::is_secret;
use super::{Folder, Node, Plan};

/// The process types that have a command.
type Types = BTreeSet<String>;

pub(super) fn read(app: Option<&Node<'_>>, manifest: Option<&Node<'_>>, folder: &Folder<'_>, plan: &mut Plan) {
    let text = folder.text(&folder.beside("Procfile")).unwrap_or_default();
    if let (Err(problem), Some(top)) = (procfile::parse(text.as_bytes()), app.or(manifest)) {
        top.remark(&format!("{problem}; correct it before you deploy"));
    }
    // Line by line, so that a faulty line does not cost the other process types their settings.
    let valid_lines = text.split(['\n', '\r']).filter_map(|line| procfile::parse(line.as_bytes()).ok());
    let mut types = Types::from_iter(valid_lines.flat_map(|line| line.processes.into_keys()));
    plan.assume(&["compatibility"], "heroku");
    let is_of_buildpacks = app.and_then(|app| app.peek()["stack"].as_str()).is_some_and(|stack| stack != "container");
    let lacks_web = match manifest {
        Some(manifest) if is_of_buildpacks => {
            let advice = "Heroku reads this file only with the stack container; to use it, pass --from heroku.yml";
            manifest.entries().iter().for_each(|entry| entry.leave(advice));
            false
        }
        Some(manifest) => manifest::read(manifest, &mut types, folder, plan),
        None => false,
    };
    if !lacks_web && !has_service(&types) {
        // It has the image's own command.
        types.insert(WEB.into());
    }
    if let Some(app) = app {
        app_json::read(app, manifest.is_some() && !is_of_buildpacks, &mut types, folder, plan);
    }
}

fn has_service(types: &Types) -> bool {
    types.iter().any(|name| name != RELEASE)
}

fn set_variable(entry: &Node<'_>, value: &str, plan: &mut Plan) {
    if is_placeholder(value) && !is_secret(entry.key(), value) {
        entry.remark("its value is a placeholder, so you must set it");
        return plan.required(entry, entry.key(), None);
    }
    if value.contains(".herokuapp.com") {
        entry
            .remark("this refers to a host at Heroku; change it to the new one, also in the config vars that you copy");
    }
    // It is not rewritten, because it may be the path of a URL, or of an image that a Dockerfile describes.
    if mounts::names_path(value, "/app") && !value.contains("://app") {
        entry.remark(
            "buildpacks put the app in /workspace here; if they build it and this refers to its files, change /app",
        );
    }
    plan.variable(entry, entry.key(), value);
}
