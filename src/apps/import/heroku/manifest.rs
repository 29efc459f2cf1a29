//! `heroku.yml`.

use bko_apps_core::validate::{RELEASE, WEB};
use bko_base::shell;
use serde_json::{Value, json};

use super::{Types, addons, buildpacks, has_service, set_variable};
use crate::import::{Folder, Node, Plan};

const OTHER_IMAGE: &str = "this has a different image, and an app has only one; deploy it as a separate app";

/// Tells whether it builds an image for workers only.
pub(super) fn read(top: &Node<'_>, types: &mut Types, folder: &Folder<'_>, plan: &mut Plan) -> bool {
    let (setup, build, run) = (top.get("setup"), top.get("build"), top.get("run"));
    addons::read(&setup.get("addons"), plan);
    for entry in setup.get("config").entries() {
        match entry.text() {
            Some(value) => set_variable(&entry, &value, plan),
            None => entry.leave("it has no value; set it with `bko-install app config set`"),
        }
    }
    for entry in build.get("config").entries() {
        if let Some(value) = entry.text() {
            plan.build_variable(&entry, entry.key(), &value);
        }
    }
    buildpacks::read(&build.get("languages"), folder, plan);
    build.get("packages").leave("install them in a Dockerfile");
    let docker = build.get("docker");
    let has_web = docker.get(WEB).exists() || run.get(WEB).exists();
    let worker = docker.entries().into_iter().next().filter(|_| !has_web && !has_service(types));
    let others = images(&docker, &run, worker.is_some() && run.entries().is_empty(), folder, plan);
    if !types.is_empty() {
        top.remark("the Procfile is used too, although Heroku ignores it when this file exists");
    }
    for entry in run.entries().into_iter().chain(Some(top.get(RELEASE)).filter(Node::exists)) {
        process(&entry, &others, types, plan);
    }
    if has_web {
        types.insert(WEB.into());
    }
    let Some(worker) = worker else { return false };
    plan.assume(&["exposure"], "internal");
    if has_service(types) {
        // The image's own command would run as web.
        plan.assume(&["processes", WEB, "replicas"], 0);
    } else {
        plan.assume(&["processes", WEB, "healthCheck", "disabled"], true);
        worker.remark("runs as web, without a route");
    }
    true
}

/// The Dockerfile and the stage of an entry of `build.docker`.
fn recipe<'a>(image: &Node<'a>) -> (Option<&'a str>, &'a Value) {
    let file = image.peek().as_str().or(image.peek()["dockerfile"].as_str());
    (file.map(|file| file.trim_start_matches("./")), &image.peek()["target"])
}

/// Carries over the image of `web`, or else the first. Returns the names of those that differ from it.
/// With `first_is_web`, the first runs as `web`.
fn images(docker: &Node<'_>, run: &Node<'_>, first_is_web: bool, folder: &Folder<'_>, plan: &mut Plan) -> Vec<String> {
    let (all, mut others) = (docker.entries(), Vec::new());
    let Some(main) = all.iter().find(|image| image.key() == WEB).or(all.first()) else { return others };
    dockerfile(main, folder, plan);
    for image in &all {
        let name = image.key();
        if recipe(image) != recipe(main) {
            image.leave(OTHER_IMAGE);
            others.push(name.to_owned());
        } else if name == WEB || (first_is_web && name == main.key()) {
            plan.assume(&["processes", WEB], json!({}));
        } else if name != RELEASE && !run.get(name).exists() {
            image.leave("only web runs the image's default command; write this type's command into processes");
        } else if name != main.key() {
            image.needless("all process types run one image");
        }
    }
    others
}

fn dockerfile(image: &Node<'_>, folder: &Folder<'_>, plan: &mut Plan) {
    let from = if image.peek().is_object() { image.get("dockerfile") } else { image.clone() };
    let Some(written) = from.text() else { return };
    let Some(path) = folder.path(&written) else {
        return from.leave("this is outside the current folder; run `app init` in a parent folder");
    };
    // Heroku builds the folder that the Dockerfile lies in.
    let (context, file) = path.rsplit_once('/').unwrap_or(("", &path));
    if !context.is_empty() {
        plan.set(&from, &["subPath"], context);
    }
    plan.set(&from, &["build", "dockerfile"], file);
    let target = image.get("target");
    if let Some(stage) = target.text() {
        plan.set(&target, &["build", "target"], stage);
    }
}

/// An entry of `run`, or `release`.
fn process(entry: &Node<'_>, other_images: &[String], types: &mut Types, plan: &mut Plan) {
    let is_mapping = entry.peek().is_object();
    let image = entry.peek()["image"].as_str().unwrap_or(entry.key());
    if other_images.iter().any(|other| other == image) {
        return entry.leave(OTHER_IMAGE);
    }
    let command = if is_mapping { entry.get("command") } else { entry.clone() };
    let line = match command.text().map(|line| vec![line]).or_else(|| command.words()).as_deref() {
        Some([line]) => line.clone(),
        Some(words @ [program, ..]) if !program.contains(' ') => {
            // A shell reads them, and replaces `$PORT`.
            let word =
                |word: &String| if word.contains(char::is_whitespace) { shell::quote(word) } else { word.clone() };
            Vec::from_iter(words.iter().map(word)).join(" ")
        }
        Some([_, ..]) => {
            return entry.leave("it lists several commands; write them into processes as one line, with &&");
        }
        _ => return entry.leave("it has no command; write one into processes"),
    };
    let name = plan.process(entry, entry.key());
    plan.set(&command, &["processes", &name, "command"], line.trim());
    entry.get("image").needless("all process types run one image");
    types.insert(name);
}
