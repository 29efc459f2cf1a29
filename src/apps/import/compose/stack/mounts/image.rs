//! Code that a service only mounts, or a folder too large for `files` → a Dockerfile that copies it. Pure.

use bko_base::dockerignore::Rules;

use super::super::super::build::{self, Build};
use super::super::super::interpolation::Dotenv;
use super::super::super::local_images;
use super::super::super::service::{Origin, Service};
use super::super::super::volumes::DEPENDENCIES;
use super::super::databases;
use super::super::member::Mount;
use super::code::{is_added, is_for_data, is_project};
use super::source::{LARGEST_FILE, MOST_FILES, is_in, last_part};
use super::{normalized, served, split, uploads};
use crate::import::secret::is_secret;
use crate::import::{Folder, Node};

/// The words in the names of images that run the code which they are given.
const RUNTIMES: &str = "node nodejs bun deno php frankenphp laravel composer python pypy uv ruby golang rust elixir \
                        maven gradle openjdk temurin";
/// The flags of `COPY` for the files that no image gets.
const NEVER_COPIED: &str = "--exclude=**/.git";
const KEYS: [&str; 5] = [".key", ".pem", ".p12", ".pfx", ".jks"];

/// A mounted folder of the repository.
struct Bind {
    /// From the current folder.
    path: String,
    target: String,
    is_read_only: bool,
}

/// Whether a Dockerfile reads it as one word, with no pattern or variable.
fn is_plain(word: &str) -> bool {
    !word.is_empty()
        && !word.starts_with('-')
        && word.chars().all(|letter| letter.is_alphanumeric() || "/._-@+:".contains(letter))
}

fn setting(service: &Service<'_>, key: &str, dotenv: &Dotenv) -> Option<String> {
    let value = service.keys.get(key).nodes().last()?.peek();
    let text = dotenv.expand(&value.as_str().map_or_else(|| value.to_string(), str::to_owned));
    text.plain().filter(|word| is_plain(word) && !text.has_secret)
}

fn bind(from: &Node<'_>, folder: &Folder<'_>, dotenv: &Dotenv) -> Option<Bind> {
    let (value, expand) = (from.peek(), |text: &str| dotenv.expand(text).template.replace("${PWD}", "."));
    let line = match value.as_str() {
        Some(line) => expand(line),
        None => expand(&format!("{}:{}", value["source"].as_str()?, value["target"].as_str()?)),
    };
    let (source, target, mode) = split(&line);
    let is_bind = source.starts_with('.') || source.contains('/') || value["type"] == "bind";
    let (path, target) = (build::locate(folder, source)?, normalized(target));
    let is_read_only = value["read_only"] == true || mode.split(',').any(|option| option == "ro");
    let is_valid = is_plain(&path) && !path.starts_with("..") && is_plain(&target) && target.starts_with('/');
    (is_bind && is_valid && target != "/").then_some(Bind { path, target, is_read_only })
}

pub(super) fn is_runtime(service: &Service<'_>) -> bool {
    service.program().0.split('-').any(|word| RUNTIMES.split_whitespace().any(|known| known == word))
}

pub(super) fn is_web_server(service: &Service<'_>) -> bool {
    service.is_proxy() || service.program().0 == "httpd"
}

/// Whether a `.gitignore` names the folder, so that no deploy has it.
fn is_ignored_by_git(path: &str, folder: &Folder<'_>) -> bool {
    let starts = [0].into_iter().chain(path.match_indices('/').map(|(at, _)| at + 1));
    starts.map(|start| path.split_at(start)).any(|(parent, rest)| {
        let text = folder.mounted_text(&format!("{parent}.gitignore")).unwrap_or_default();
        text.lines().map(|line| line.trim().trim_start_matches("**/").trim_end_matches("/*")).any(|line| {
            let name = line.trim_matches('/');
            !["", "."].contains(&name)
                && (is_in(rest, name) || (!line.starts_with('/') && rest.split('/').any(|part| part == name)))
        })
    })
}

/// Whether the image has one of the main folders of the mounted code in its place, and lacks another.
fn has_only_part(build: &Build, Bind { path, target, .. }: &Bind, folder: &Folder<'_>) -> bool {
    let main = ["src", "app", "lib"];
    let is_lacking =
        |inner: String| !build.has_folder(&inner) && folder.list.is_some_and(|list| !list(&inner).is_empty());
    main.iter().any(|name| build.has_at(&below(path, name), &format!("{target}/{name}")))
        && main.iter().any(|name| is_lacking(below(path, name)))
}

/// Whether the service can get this folder only from an image of its own. `names` are the files in it.
fn needs_image(
    service: &Service<'_>,
    bind: &Bind,
    names: &[String],
    all: &[Service<'_>],
    folder: &Folder<'_>,
    dotenv: &Dotenv,
) -> bool {
    let Bind { path, target, is_read_only } = bind;
    let build = service.build.as_ref();
    let is_data = !is_read_only && (is_for_data(path) || is_for_data(target));
    let is_copied = build.is_some_and(|build| {
        build.has_at(path, target) || (build.has_folder(path) && !has_only_part(build, bind, folder))
    });
    let is_undeployed = served::is_in_git(path) || is_ignored_by_git(path, folder);
    if is_copied || is_data || DEPENDENCIES.contains(&last_part(target)) || is_undeployed {
        return false;
    }
    let is_large = || {
        let is_text = |name: &String| {
            folder.mounted_text(&below(path, name)).is_some_and(|text: String| text.len() <= LARGEST_FILE)
        };
        names.len() > MOST_FILES || !names.iter().all(is_text)
    };
    let is_project = is_project(path, folder) || folder.is_file(&below(path, "index.php"));
    if !is_web_server(service) && (build.is_some() || is_runtime(service)) {
        let has_code = names.iter().any(|name| uploads::CODE.split(' ').any(|end| name.ends_with(end)));
        let is_context = build.is_some_and(|build| build.is_within(path));
        if is_project || is_context || (has_code && is_large()) {
            return true;
        }
    }
    // A process copies a folder that the image of another service has.
    let is_shared = |other: &Service<'_>| {
        let has_it =
            |build: &Build| build.has_folder(path) && (build.place_of(path).is_some() || other.image.contains("fpm"));
        other.name != service.name && !other.is_proxy() && other.build.as_ref().is_some_and(has_it)
    };
    let may_share = service.is_proxy() || (build.is_none() && (*is_read_only || last_part(path).contains("migrat")));
    let is_read = *is_read_only || is_web_server(service) || last_part(path).contains("migrat");
    // The copy of a document root leaves its keys out, and any other folder is mounted for them.
    let has_keys = !is_project
        && !served::is_document_root(service, path, target, folder, dotenv)
        && names.iter().any(|name| KEYS.iter().any(|end| name.ends_with(end)));
    // A mount would hide the image's own settings for a proxy, and a copy does not.
    let is_settings = service.is_proxy() && is_in(target, "/etc");
    let is_log = is_in(target, "/var/log");
    is_read && !(has_keys || is_settings || is_log || (may_share && all.iter().any(is_shared))) && is_large()
}

fn below(folder: &str, name: &str) -> String {
    if folder == "." { name.to_owned() } else { format!("{folder}/{name}") }
}

/// The innermost folder that has both.
fn common_folder(one: &str, other: &str) -> String {
    let shared = one.split('/').zip(other.split('/')).take_while(|(one, other)| one == other);
    let parts = Vec::from_iter(shared.map(|(part, _)| part));
    if parts.is_empty() { ".".into() } else { parts.join("/") }
}

/// Whether the `.dockerignore` of a context keeps most files of a folder from the build.
fn is_ignored_by_docker(context: &str, way: &str, names: &[String], folder: &Folder<'_>) -> bool {
    let text = folder.mounted_text(&below(context, ".dockerignore"));
    let Some(rules) = text.and_then(|text| Rules::parse(&text)) else { return false };
    let is_own = |name: &&String| !name.split('/').any(|part| part.starts_with('.') || DEPENDENCIES.contains(&part));
    let own = Vec::from_iter(names.iter().filter(is_own));
    own.iter().filter(|name| rules.ignore(&below(way, name))).count() * 2 > own.len()
}

/// The flags of `COPY` that leave out the private files of a served folder, which has the files `names`.
fn exclusions(service: &Service<'_>, names: &[String], folder: &Folder<'_>, dotenv: &Dotenv) -> String {
    let mut patterns = served::private_patterns(service, folder, dotenv);
    // `COPY` tells upper from lower case, so a file such as `DUMP.SQL` needs a pattern of its own.
    let (rules, private) = (Rules::parse(&patterns.join("\n")), served::private_files(&patterns, names));
    let missed = private.iter().filter(|name| rules.as_ref().is_some_and(|rules| !rules.ignore(name)));
    let is_literal = |letter: char| letter.is_alphanumeric() || "/._-".contains(letter);
    patterns.extend(missed.map(|name| name.replace(|letter: char| !is_literal(letter), "?")));
    format!("--exclude={}", patterns.join(" --exclude="))
}

/// The steps that copy a folder, which is at `way` in the context. The process can write to it if the mount let it.
fn steps(
    service: &Service<'_>,
    bind: &Bind,
    names: &[String],
    way: &str,
    folder: &Folder<'_>,
    dotenv: &Dotenv,
) -> String {
    let (target, (program, tag)) = (&bind.target, service.program());
    let is_site = served::has_index(&bind.path, folder) && !folder.is_file(&below(&bind.path, "package.json"));
    let is_served =
        is_web_server(service) || is_site || served::is_document_root(service, &bind.path, target, folder, dotenv);
    let excluded = if is_served { exclusions(service, names, folder, dotenv) } else { NEVER_COPIED.to_owned() };
    let copy = |flag: &str| format!("COPY {flag}{excluded} {way} {target}\n");
    let of_image = service.build.as_ref().and_then(|build| build.stage.as_ref()?.user.clone());
    let user = setting(service, "user", dotenv).or(of_image);
    let user = user.filter(|user| !matches!(user.split(':').next(), Some("root" | "0")));
    let is_official = !service.image.trim_start_matches("docker.io/").trim_start_matches("library/").contains('/');
    match user {
        _ if bind.is_read_only || is_web_server(service) || !(service.is_built() || is_runtime(service)) => copy(""),
        // COPY does not change the owner of a folder that is already there.
        Some(user) if is_plain(&user) && !user.starts_with(':') && !user.ends_with(':') => {
            copy(&format!("--chown={user} ")) + &format!("USER root\nRUN chown {user} {target}\nUSER {user}\n")
        }
        // Its workers run as this user.
        None if is_official && program == "php" && (tag.contains("fpm") || tag.contains("apache")) => {
            copy("--chown=www-data:www-data ")
        }
        // A build gives this user to an image without one.
        None if is_official => copy("--chown=1000:1000 "),
        // The image's user is unknown until it is pulled.
        _ => copy("--chmod=777 "),
    }
}

/// The service's build with its mounted folders. None if it needs none of them, or if they cannot be copied.
fn with_folders(service: &Service<'_>, all: &[Service<'_>], folder: &Folder<'_>, dotenv: &Dotenv) -> Option<Build> {
    let is_server = databases::is_database(service) || service.addon.is_some() || service.proxied.is_replaced;
    let can_extend = match &service.build {
        Some(build) => build.stage.is_some() && !build.context.starts_with(".."),
        None => is_plain(&service.image) && !local_images::is_missing(service),
    };
    let list = folder.list.filter(|_| can_extend && !is_server)?;
    let binds = service.keys.get("volumes").items().into_iter().filter_map(|from| bind(&from, folder, dotenv));
    let mut binds = Vec::from_iter(binds.map(|bind| (list(&bind.path), bind)));
    binds.retain(|(names, bind)| !names.is_empty() && needs_image(service, bind, names, all, folder, dotenv));
    // An inner mount covers an outer one.
    binds.sort_by_key(|(_, bind)| bind.target.len());
    let first = &binds.first()?.1.path;
    let start = service.build.clone().unwrap_or_else(|| Build::of_image(&service.image, first));
    let context = binds.iter().fold(start.context.clone(), |context, (_, bind)| common_folder(&context, &bind.path));
    let mut added = String::new();
    for (names, bind) in &binds {
        let way = Some(build::inside(&context, &bind.path)?).filter(|way| !way.is_empty()).unwrap_or(".");
        if is_ignored_by_docker(&context, way, names, folder) {
            return None;
        }
        added += &steps(service, bind, names, way, folder, dotenv);
    }
    if let Some(working_dir) = setting(service, "working_dir", dotenv) {
        added.extend(["WORKDIR ", working_dir.as_str(), "\n"]);
    }
    let mut build = start.extended(context, &added, folder)?;
    build.mounted = binds.into_iter().map(|(_, bind)| (bind.path, bind.target)).collect();
    Some(build)
}

/// Gives each service that needs it a build that copies its mounted folders.
pub(in crate::import::compose) fn copy_into_images(all: &mut [Service<'_>], folder: &Folder<'_>, dotenv: &Dotenv) {
    if folder.is_standalone {
        return;
    }
    // Code comes first, since a proxy can get its files from the image that has them.
    let mut order = Vec::from_iter(0..all.len());
    order.sort_by_key(|index| is_web_server(&all[*index]) || !(all[*index].is_built() || is_runtime(&all[*index])));
    for index in order {
        let Some(build) = with_folders(&all[index], all, folder, dotenv) else { continue };
        let service = &mut all[index];
        let mut parts = vec![build.context.clone(), build.text.clone()];
        if let Some(Origin::Build(old)) = service.origin.take() {
            parts.extend(old);
        }
        (service.origin, service.build) = (Some(Origin::Build(parts)), Some(build));
    }
}

/// Whether the steps for this mount leave out its `.env`.
pub(in crate::import::compose::stack) fn hides_env(service: &Service<'_>, target: &str) -> bool {
    let mut lines = service.build.iter().flat_map(|build| build.text.lines());
    lines.any(|line| line.contains(" --exclude=**/.env* ") && line.ends_with(&format!(" {target}")))
}

/// Remarks on the env file at `path` if it has a secret and the generated `COPY` of this mount takes it along.
pub(in crate::import::compose::stack) fn name_copied_env(
    service: &Service<'_>,
    mount: &Mount<'_>,
    path: &str,
    folder: &Folder<'_>,
) {
    let text = folder.mounted_text(path).unwrap_or_default();
    let mut pairs = text.lines().filter(|line| !line.trim().starts_with('#')).filter_map(|line| line.split_once('='));
    let has_secret = pairs.any(|(name, value)| is_secret(name.trim(), value.trim().trim_matches(['"', '\''])));
    if has_secret && service.build.as_ref().is_some_and(|build| is_added(build, &mount.target)) {
        mount.from.remark(&format!(
            "{path} seems to contain a secret, and is copied into the image; add it to .gitignore and import again \
             to get config vars instead"
        ));
    }
}
