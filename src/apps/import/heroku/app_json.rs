//! `app.json`.

use bko_apps_core::validate::RELEASE;
use serde_json::json;

use super::{Types, addons, buildpacks, dokku, set_variable};
use crate::import::secret::is_secret;
use crate::import::{Folder, Node, Plan};

const DESCRIBING: [&str; 9] =
    ["$schema", "name", "description", "keywords", "repository", "website", "logo", "success_url", "image"];
/// The dyno types that have as much memory as the default size.
const SMALL: [&str; 6] = ["free", "eco", "hobby", "basic", "standard-1x", "1x"];
/// The memory of the others.
const LARGE: [(&str, &str); 10] = [
    ("standard-2x", "1Gi"),
    ("2x", "1Gi"),
    ("private-s", "1Gi"),
    ("shield-s", "1Gi"),
    ("performance-m", "2560Mi"),
    ("private-m", "2560Mi"),
    ("shield-m", "2560Mi"),
    ("performance-l", "14Gi"),
    ("private-l", "14Gi"),
    ("shield-l", "14Gi"),
];
/// The words that only lead to a task, each without its folder.
const RUNNERS: &str = "artisan bundle console exec knex manage.py mix npm npx php pnpm prisma python python3 rails rake run \
    sequelize sequelize-cli yarn";
/// The tasks that apply pending migrations and do nothing else.
const MIGRATIONS: [&str; 6] =
    ["migrate", "migrate deploy", "migrate:latest", "db:migrate", "ecto.migrate", "doctrine:migrations:migrate"];
const NO_QUESTIONS: [&str; 5] = ["--force", "--noinput", "--no-input", "--no-interaction", "-n"];

/// With `has_manifest`, `heroku.yml` says how the app is built.
pub(super) fn read(top: &Node<'_>, has_manifest: bool, types: &mut Types, folder: &Folder<'_>, plan: &mut Plan) {
    top.needless_all(&DESCRIBING.map(|key| (key, "it only describes the app to Heroku")));
    let environments = top.get("environments");
    environments.get("review").leave(crate::import::render::PREVIEWS);
    environments.get("test").needless("tests run in your own CI");
    if has_manifest {
        top.needless_all(&["stack", "buildpacks"].map(|key| (key, "heroku.yml defines how the app is built")));
    } else {
        build(top, folder, plan);
    }
    addons::read(&top.get("addons"), plan);
    top.get("env").entries().iter().for_each(|entry| variable(entry, plan));
    dokku::read(top, types, plan);
    scripts(&top.get("scripts"), types, plan);
    formation(&top.get("formation"), types, plan);
}

fn build(top: &Node<'_>, folder: &Folder<'_>, plan: &mut Plan) {
    let (stack, list) = (top.get("stack"), top.get("buildpacks"));
    if stack.peek() == "container" {
        plan.set(&stack, &["build", "strategy"], "dockerfile");
        return list.needless("the stack container builds a Dockerfile");
    }
    stack.needless("the builder decides the base image");
    if !buildpacks::read(&list, folder, plan) && folder.exists("Dockerfile") {
        top.remark("the Dockerfile is built; for buildpacks, set build.strategy: buildpacks");
    }
}

fn variable(entry: &Node<'_>, plan: &mut Plan) {
    let name = entry.key();
    if let Some(value) = entry.text() {
        return set_variable(entry, &value, plan);
    }
    if entry.exists() && !entry.peek().is_object() {
        return entry.leave("expected a string, or a mapping with a value; set the variable in shpyrd.yaml");
    }
    let (required, value) = (entry.get("required"), entry.get("value"));
    let (is_optional, text) = (required.flag() == Some(false), value.text().filter(|text| !text.is_empty()));
    let (generator, description) = (entry.get("generator").text(), entry.get("description"));
    if let Some(text) = description.text() {
        plan.describe(&description, name, &text);
    }
    // The entry is taken as a whole, so what else it has is named first.
    entry.entries().iter().for_each(Node::name_the_rest);
    match (generator.as_deref(), text) {
        (Some("secret"), _) => {
            plan.generated(entry, name);
            value.needless("the variable is generated");
            required.needless("the variable has a value");
        }
        (Some(_), _) => entry.leave("only a secret can be generated; set it with `bko-install app config set`"),
        (None, Some(text)) if is_optional && is_secret(name, &text) => {
            entry.leave("its value looks secret; if the app needs it, set it with `bko-install app config set`");
        }
        (None, Some(text)) => {
            set_variable(entry, &text, plan);
            required.needless("the variable has a value");
        }
        (None, None) if is_optional => {
            entry.leave("it is optional; if the app needs it, set it with `bko-install app config set`");
        }
        (None, None) => plan.required(entry, name, None),
    }
}

fn scripts(scripts: &Node<'_>, types: &mut Types, plan: &mut Plan) {
    scripts.get("pr-predestroy").needless("a preview is removed with all its data, and runs no script before that");
    let script = scripts.get("postdeploy");
    let from = if script.peek().is_object() { script.get("command") } else { script.clone() };
    match from.text().filter(|line| is_migration(line)) {
        Some(line) if types.insert(RELEASE.into()) => {
            plan.set(&from, &["processes", RELEASE, "command"], line);
            from.remark("this migration is the release command, which runs before each release");
        }
        _ => script.leave("run it once after the first deploy, with `bko-install app run -- COMMAND`"),
    }
}

/// Whether it can run before each release. Heroku runs the script once, so it may also empty the database or fill it.
fn is_migration(line: &str) -> bool {
    let is_runner = |word: &&str| RUNNERS.split(' ').any(|known| word.rsplit('/').next() == Some(known));
    let task = line.split_whitespace().skip_while(is_runner).filter(|word| !NO_QUESTIONS.contains(word));
    MIGRATIONS.contains(&Vec::from_iter(task).join(" ").as_str())
}

/// A mapping by process type, or a list in the oldest files.
fn formation(formation: &Node<'_>, types: &Types, plan: &mut Plan) {
    let is_list = formation.peek().is_array();
    for entry in if is_list { formation.items() } else { formation.entries() } {
        let written = if is_list { entry.get("process").text() } else { Some(entry.key().to_owned()) };
        let Some(written) = written else { continue };
        let name = plan.process(&entry, &written);
        if !types.contains(&name) {
            entry.leave("no Procfile gives this process type a command; add it there, or to processes");
            continue;
        }
        let (quantity, size) = (entry.get("quantity"), entry.get("size"));
        match quantity.number() {
            // In the file, it would undo each `app scale`.
            Some(1) => quantity.needless("a process type starts with one instance"),
            Some(count) => plan.set(&quantity, &["processes", &name, "replicas"], json!(count)),
            None => {}
        }
        let Some(dyno) = size.text().map(|text| text.to_ascii_lowercase()) else { continue };
        match LARGE.into_iter().find(|(known, _)| *known == dyno) {
            Some((_, memory)) => plan.set(&size, &["processes", &name, "memory"], memory),
            None if SMALL.contains(&dyno.as_str()) => size.needless("the size standard has at least as much memory"),
            None => size.leave("choose a size with `bko-install app resize`"),
        }
    }
}
