//! Which Compose files of a repository describe its production, if the user names none. Pure.

use bko_apps_core::settings_file::source::join;
use bko_base::printable;
use serde_json::Value;

use super::super::interpolation::Dotenv;
use super::super::merged::{OVERRIDE, RESET};
use super::paths::{inside, parent};
use super::{at, defined, items, others};
use crate::import::Folder;
use crate::import::source::Source;

/// Where Compose files lie, the likeliest first.
pub(super) const FOLDERS: [&str; 14] = [
    "",
    "docker",
    "deploy",
    ".docker",
    "deployment",
    "deployments",
    "compose",
    "infra",
    "ops",
    "devops",
    ".deploy",
    "deploy/docker",
    "deploy/compose",
    "infra/docker",
];
/// In the order in which Compose prefers them.
const USUAL: [&str; 4] = ["compose.yaml", "compose.yml", "docker-compose.yml", "docker-compose.yaml"];
/// Compose lays the first of these over its file.
pub(super) const OVERRIDES: [&str; 4] =
    ["compose.override.yml", "compose.override.yaml", "docker-compose.override.yml", "docker-compose.override.yaml"];
/// The words in the name of a file for production, of one that others build on, and of one for anything else.
const PRODUCTION: [&str; 5] = ["production", "prod", "prd", "deploy", "live"];
/// The words that count as one for production if the repository has neither such a file nor a usual one.
const DEPLOYED: [&str; 4] = ["app", "vps", "coolify", "dokploy"];
const SHARED: [&str; 2] = ["base", "common"];
pub(super) const OTHER: [&str; 8] = ["override", "dev", "development", "local", "staging", "stage", "test", "ci"];
/// What follows the name of a file that its reader is meant to copy.
pub(super) const EXAMPLE_ENDS: [&str; 4] = [".example", ".sample", ".dist", ".template"];
/// Where a repository says how it is started.
pub(super) const GUIDES: [&str; 8] = [
    "Makefile",
    "justfile",
    "deploy.sh",
    "scripts/deploy.sh",
    "README.md",
    "DEPLOY.md",
    "DEPLOYMENT.md",
    "package.json",
];
/// Words of a command, a build target or a Dockerfile's name that only development has.
const DEVELOPMENT: [&str; 9] =
    ["dev", "develop", "development", "debug", "debugpy", "nodemon", "reload", "runserver", "watch"];

/// The files of a project in the order of their merge. There are none if the repository has no Compose file.
pub(in crate::import) fn choose(folder: &Folder<'_>) -> Result<Vec<Source>, String> {
    if let Some(listed) = of_variable(folder)? {
        return Ok(listed);
    }
    let mut chosen = by_name(folder)?;
    if chosen.is_empty() || folder.is_standalone {
        return Ok(chosen);
    }
    // An overlay may publish what is meant to stay private, so it counts only if the repository runs it.
    let routed = others::with_routes(folder, &Vec::from_iter(&chosen)).into_iter().find_map(|other| {
        let (guide, command) = documented(folder, &other.file)?;
        let is_same = command.files.iter().eq(chosen.iter().map(|source| &source.file).chain([&other.file]));
        let why = format!("{} has the routes, and is merged in as by the command in {guide}", other.file);
        is_same.then_some((other, why))
    });
    if let Some((other, why)) = routed {
        let before = chosen.first().and_then(|first| first.why_chosen.clone());
        chosen.push(other);
        return Ok(explained(chosen, format!("{why}; {}", before.as_deref().unwrap_or("--from chooses other files"))));
    }
    Ok(chosen)
}

fn by_name(folder: &Folder<'_>) -> Result<Vec<Source>, String> {
    if let Some(file) =
        candidates(folder, &PRODUCTION).chain(production_examples(folder)).find(|_| !folder.is_standalone)
    {
        return first_for_production(folder, &file, candidates(folder, &PRODUCTION).collect());
    }
    let example = || {
        let mut names = USUAL.into_iter().flat_map(examples_of);
        names.find(|path| !folder.is_standalone && folder.is_file(path))
    };
    let Some(file) = FOLDERS.iter().find_map(|place| usual_in(folder, place)).or_else(example) else {
        // Such as `compose.traefik.prod.yml`. Beside a usual file it may be optional, so it counts only here.
        let has = |path: &str, words: &[&str]| path.split(['/', '.', '-', '_']).any(|word| words.contains(&word));
        let mut all = others::all(folder);
        all.retain(|path| !folder.is_standalone && !has(path, &OTHER));
        let words = if all.iter().any(|path| has(path, &PRODUCTION)) { PRODUCTION.as_slice() } else { &DEPLOYED };
        all.retain(|path| has(path, words));
        let size = |path: &&String| folder.mounted_text(path).map(|text| text.len());
        let Some(file) = all.iter().max_by_key(size).cloned() else { return Ok(Vec::new()) };
        return first_for_production(folder, &file, all);
    };
    let base = read(folder, &file)?;
    let Some(overriding) = first_of(folder, &parent(&file), &OVERRIDES) else { return Ok(vec![base]) };
    let overriding = read(folder, &overriding)?;
    Ok(match development_sign(&base.value, &overriding.value) {
        Some(sign) => {
            let why = format!("{} is left out, because it serves development: {sign}", overriding.file);
            explained(vec![base], format!("{why}; to merge it, pass both files with --from"))
        }
        None => {
            let why = format!("{} is merged in, as Compose does", overriding.file);
            explained(vec![base, overriding], format!("{why}; to leave it out, pass the other file with --from"))
        }
    })
}

/// All Compose files of the repository that have a known name.
pub(super) fn with_known_name(folder: &Folder<'_>) -> Vec<String> {
    let usual = FOLDERS.iter().flat_map(|place| USUAL.map(|name| inside(place, name)));
    let words = [PRODUCTION.as_slice(), &SHARED, &OTHER].concat();
    usual
        .filter(|path| folder.is_file(path))
        .chain(candidates(folder, &words))
        .chain(production_examples(folder))
        .collect()
}

pub(super) fn usual_in(folder: &Folder<'_>, place: &str) -> Option<String> {
    first_of(folder, place, &USUAL)
}

/// Such as `compose.yml.example` and `compose.example.yml`.
fn examples_of(name: &str) -> Vec<String> {
    let (stem, end) = name.rsplit_once('.').unwrap_or((name, ""));
    EXAMPLE_ENDS.iter().flat_map(|example| [format!("{name}{example}"), format!("{stem}{example}.{end}")]).collect()
}

/// Such as `compose.prod.yml.example` and `docker-compose.yml.production-example`.
fn production_examples(folder: &Folder<'_>) -> Vec<String> {
    let mut names = Vec::new();
    for (usual, word) in USUAL.into_iter().flat_map(|usual| [(usual, "production"), (usual, "prod")]) {
        names.extend(examples_of(&usual.replacen('.', &format!(".{word}."), 1)));
        names.extend(["", "-example", ".example", "-sample"].map(|end| format!("{usual}.{word}{end}")));
    }
    names.retain(|path| folder.is_file(path));
    names
}

fn read(folder: &Folder<'_>, path: &str) -> Result<Source, String> {
    let text = folder.text(path);
    folder.check()?;
    Source::parse_compose(path, &text.ok_or_else(|| format!("file {} does not exist", printable::line(path, 200)))?)
}

fn explained(mut sources: Vec<Source>, why: String) -> Vec<Source> {
    if let Some(first) = sources.first_mut() {
        first.why_chosen = Some(why);
    }
    sources
}

fn first_of(folder: &Folder<'_>, place: &str, names: &[&str]) -> Option<String> {
    names.iter().map(|name| inside(place, name)).find(|path| folder.is_file(path))
}

/// The Compose files that have one of these words in their name, or as their folder.
fn candidates(folder: &Folder<'_>, words: &[&str]) -> impl Iterator<Item = String> {
    let names = |word: &str| {
        let stems = ["compose", "docker-compose"].into_iter().flat_map(|stem| {
            [format!("{stem}.{word}"), format!("{stem}-{word}"), format!("{stem}_{word}"), format!("{word}/{stem}")]
        });
        let stems = stems.chain([format!("{word}.docker-compose"), format!("{word}.compose"), word.to_owned()]);
        Vec::from_iter(stems.flat_map(|stem| ["yaml", "yml"].map(|end| format!("{stem}.{end}"))))
    };
    let names = Vec::from_iter(words.iter().copied().flat_map(names));
    let paths = FOLDERS.into_iter().flat_map(move |place| Vec::from_iter(names.iter().map(|name| inside(place, name))));
    // A `production.yml` may as well be a playbook, or the settings of an app.
    let is_compose = move |path: &str| {
        let source = folder.mounted_text(path).and_then(|text| Source::parse_compose(path, &text).ok());
        let is_service = |keys: &Value| ["image", "build", "extends", "ports"].iter().any(|key| !keys[key].is_null());
        source.is_some_and(|source| defined(&source.value, "services").any(|(_, keys)| is_service(keys)))
    };
    paths.filter(move |path| {
        folder.is_file(path)
            && (path.rsplit('/').next().is_some_and(|name| name.contains("compose")) || is_compose(path))
    })
}

/// The files that `COMPOSE_FILE` in `.env` lists.
fn of_variable(folder: &Folder<'_>) -> Result<Option<Vec<Source>>, String> {
    // The `.env` of a project without Compose may have any form.
    if !folder.has_text(".env", "COMPOSE_FILE") {
        return Ok(None);
    }
    let dotenv = Dotenv::default().with_files(folder, &[".env".into()]);
    folder.check()?;
    let value = |name: &str| dotenv.get(name).map(|text| text.template.as_str()).filter(|text| !text.is_empty());
    let Some(listed) = value("COMPOSE_FILE") else { return Ok(None) };
    let separator = value("COMPOSE_PATH_SEPARATOR").unwrap_or(if listed.contains(';') { ";" } else { ":" });
    let source = |file: &str| {
        let outside = || format!("{} is outside the current folder", printable::line(file, 200));
        read(folder, &join("", file).ok_or_else(outside)?)
    };
    let files = Vec::from_iter(listed.split(separator).filter(|file| !file.is_empty()));
    if files.len() > super::MOST_FILES {
        return Err(format!("COMPOSE_FILE in .env: expected at most {} files", super::MOST_FILES));
    }
    let sources: Result<Vec<Source>, String> = files.into_iter().map(source).collect();
    let mut sources = sources.map_err(|why| format!("COMPOSE_FILE in .env: {why}; choose the files with --from"))?;
    if let Some(first) = sources.first_mut() {
        let beside = Some(inside(&parent(&first.file), ".env")).filter(|path| path != ".env" && folder.is_file(path));
        first.env_files = beside.into_iter().chain([".env".to_owned()]).collect();
    }
    Ok(Some(explained(sources, "COMPOSE_FILE in .env chooses the files; --from chooses others".into())))
}

/// Reads one of `all` files for production, and names those that remain.
fn first_for_production(folder: &Folder<'_>, file: &str, mut all: Vec<String>) -> Result<Vec<Source>, String> {
    let sources = for_production(folder, file)?;
    all.retain(|path| sources.iter().all(|source| source.file != *path));
    let (Some(other), Some(why)) = (all.first(), sources.first().and_then(|first| first.why_chosen.clone())) else {
        return Ok(sources);
    };
    Ok(explained(sources, format!("{other} is for production too and is not read, so check which one you run; {why}")))
}

fn for_production(folder: &Folder<'_>, file: &str) -> Result<Vec<Source>, String> {
    let other = "--from chooses other files";
    let production = read(folder, file)?;
    if let Some((guide, command)) = documented(folder, file) {
        let mut sources = command.files.iter().map(|file| read(folder, file)).collect::<Result<Vec<_>, _>>()?;
        if let Some(first) = sources.first_mut() {
            first.env_files = command.env_files;
        }
        return Ok(explained(
            sources,
            format!("{file} is for production, and is read as by the command in {guide}; {other}"),
        ));
    }
    let own = parent(file);
    let shared = candidates(folder, &SHARED).find(|path| parent(path) == own);
    let usual = || {
        [own.clone(), parent(&own), String::new()]
            .into_iter()
            .find_map(|place| first_of(folder, &place, &USUAL).filter(|path| path != file))
    };
    if let Some(base) = shared.or_else(usual) {
        // A file for development that is broken does not matter to one that stands alone.
        let base = read(folder, &base);
        if !is_complete(&production.value) || base.as_ref().is_ok_and(|base| relies_on(&production.value, &base.value))
        {
            let base = base?;
            let why = format!("{file} is for production, and overrides {}; {other}", base.file);
            return Ok(explained(vec![base, production], why));
        }
    }
    Ok(explained(vec![production], format!("{file} is for production, and stands alone; {other}")))
}

/// The options of a `docker compose` command.
#[derive(Default)]
struct Command {
    files: Vec<String>,
    env_files: Vec<String>,
}

impl Command {
    fn of(line: &str) -> Option<Self> {
        let mut words = line.split(|letter: char| letter.is_whitespace() || "=\"'`".contains(letter));
        let mut command = Self::default();
        words.find(|word| word.to_ascii_lowercase().trim_end_matches([')', '}']).ends_with("compose"))?;
        let mut words = words.filter(|word| !word.is_empty());
        while let Some(option) = words.next().filter(|word| word.starts_with('-')) {
            match option {
                "-f" | "--file" => command.files.push(join("", words.next()?)?),
                "--env-file" => command.env_files.push(join("", words.next()?).filter(|path| !path.contains('$'))?),
                "-p" | "--project-name" | "--profile" => drop(words.next()),
                _ => return None,
            }
        }
        Some(command)
    }
}

/// The shortest command that the file's comments or a guide run it with, and where that stands. A longer one adds
/// something optional, such as monitoring.
fn documented<'d>(folder: &Folder<'_>, file: &'d str) -> Option<(&'d str, Command)> {
    let mut found = Vec::<(&str, bool, Command)>::new();
    for guide in [file].into_iter().chain(GUIDES) {
        let text = folder.mounted_text(guide).unwrap_or_default().replace("\\\n", " ");
        let lines = text.lines().filter(|line| line.contains(file));
        let commands = lines.filter_map(|line| Some((guide, line.contains(" up"), Command::of(line)?)));
        found.extend(commands.filter(|(.., command)| command.files.iter().any(|one| one == file)));
    }
    // `logs` and `exec` also work with only some of the files.
    let starts = found.iter().any(|(_, is_up, _)| *is_up);
    found.retain(|(_, is_up, command)| {
        let is_whole = if starts { *is_up } else { command.files.len() > 1 || !command.env_files.is_empty() };
        is_whole && command.files.len() <= super::MOST_FILES && command.files.iter().all(|one| folder.is_file(one))
    });
    let (guide, _, command) =
        found.into_iter().min_by_key(|(.., command)| (command.files.len(), command.env_files.is_empty()))?;
    let stands_alone = || read(folder, file).is_ok_and(|source| is_complete(&source.value));
    (command.files.len() > 1 || stands_alone()).then_some((guide, command))
}

/// The names in a list, or the keys of a mapping.
fn names(value: &Value) -> Vec<&str> {
    match value {
        Value::Object(entries) => entries.keys().map(String::as_str).collect(),
        list => items(list).iter().filter_map(Value::as_str).collect(),
    }
}

fn has_any(keys: &Value, wanted: &[&str]) -> bool {
    wanted.iter().any(|key| !keys[key].is_null())
}

/// Whether Compose could run the file without another one.
pub(super) fn is_complete(top: &Value) -> bool {
    let services = at(top, "services");
    has_any(top, &["include"])
        || defined(top, "services").all(|(_, keys)| {
            let needed = names(at(keys, "depends_on"));
            has_any(keys, &["image", "build", "extends"]) && needed.iter().all(|name| services.get(name).is_some())
        })
}

fn has_tag(value: &Value) -> bool {
    let mut entries = value.as_object().into_iter().flatten();
    entries.any(|(key, inner)| [RESET, OVERRIDE].contains(&key.as_str()) || has_tag(inner))
}

/// Whether a file that could run alone only says how it differs from `base`.
fn relies_on(top: &Value, base: &Value) -> bool {
    let some_have = |top: &Value, keys: &[&str]| defined(top, "services").any(|(_, own)| has_any(own, keys));
    let lacks = |keys: &[&str]| some_have(base, keys) && !some_have(top, keys);
    let mounts = defined(top, "services").flat_map(|(_, keys)| items(at(keys, "volumes")));
    let mut sources = mounts.filter_map(|mount| Some(mount.as_str()?.split_once(':')?.0));
    let is_of_base = |name: &str| at(top, "volumes").get(name).is_none() && at(base, "volumes").get(name).is_some();
    let stands_on_others = has_any(top, &["include"]) || some_have(top, &["extends"]);
    !stands_on_others
        && (has_tag(top)
            || sources.any(is_of_base)
            || lacks(&["ports", "expose", "labels", "networks"])
            || lacks(&["environment", "env_file"]))
}

/// What shows that an override file only serves development. None if it has no such sign, or if the other file needs
/// it: for a build, or because it closes a port or guards a route.
fn development_sign(base: &Value, overriding: &Value) -> Option<String> {
    let mut sign = None;
    for (name, keys) in defined(overriding, "services") {
        let below = at(at(base, "services"), name);
        let has_only_build = !below.is_null() && has_any(keys, &["build"]) && !has_any(below, &["build", "extends"]);
        let guards = keys["labels"].to_string().contains(".middlewares\":")
            || keys["labels"].to_string().contains(".middlewares=");
        if has_only_build || has_tag(&keys["ports"]) || (guards && !below.is_null()) {
            return None;
        }
        let is_built = has_any(keys, &["build"]) || has_any(below, &["build"]);
        let found = || development_key(keys, below, is_built);
        sign = sign.or_else(|| Some(format!("{} {}", printable::line(name, 80), found()?)));
    }
    sign.filter(|_| is_complete(base))
}

fn development_key(keys: &Value, below: &Value, is_built: bool) -> Option<&'static str> {
    let has_word = |value: &Value| {
        let text = value.to_string().to_ascii_lowercase().replace("/dev/", "");
        text.split(|letter: char| !letter.is_ascii_alphanumeric()).any(|word| DEVELOPMENT.contains(&word))
    };
    let build = Some(at(keys, "build")).filter(|build| !build.is_null()).unwrap_or(at(below, "build"));
    let context = join("", build.as_str().or(build["context"].as_str()).unwrap_or("."));
    let is_source = |mount: &Value| {
        let source = mount.as_str().and_then(|line| line.split(':').next()).or(mount["source"].as_str());
        let path = source.filter(|source| source.starts_with('.')).and_then(|source| join("", source));
        path.is_some_and(|path| Some(&path) == context.as_ref() || path.rsplit('/').next() == Some("src"))
    };
    let variables = at(keys, "environment").to_string().to_ascii_lowercase().replace("\":\"", "=").replace("\":", "=");
    let is_debugged = ["debug=true", "debug=1", "env=dev", "environment=dev"].iter().any(|it| variables.contains(it));
    let own_build = at(keys, "build");
    [
        (has_any(keys, &["develop"]), "has `develop`"),
        (is_built && items(at(keys, "volumes")).iter().any(is_source), "mounts its source code"),
        (has_word(&keys["command"]), "runs a development server"),
        (has_word(&own_build["target"]) || has_word(&own_build["dockerfile"]), "is built for development"),
        (is_debugged, "has variables for debugging"),
    ]
    .into_iter()
    .find_map(|(is_it, sign)| is_it.then_some(sign))
}
