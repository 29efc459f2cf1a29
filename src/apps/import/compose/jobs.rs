//! Whether a service keeps running or is meant to end. Its keys decide before its name does. Pure.

use bko_apps_core::validate::RELEASE;

use super::interpolation::Dotenv;
use super::merged::{Merged, OVERRIDE};
use super::probe;
use super::service::Service;

/// Services with one of these words in their names are run by hand.
const TASKS: [&str; 9] = ["seed", "setup", "init", "test", "tests", "shell", "console", "cli", "lint"];
/// A migration with one of these words in its name or command must not run before each release.
const BY_HAND: [&str; 7] = ["down", "downgrade", "rollback", "revert", "undo", "reset", "fresh"];
/// A service with one of these words in its name or command keeps running.
const WORKERS: [&str; 13] = [
    "beat",
    "worker",
    "workers",
    "work",
    "consumer",
    "consume",
    "daemon",
    "scheduler",
    "listener",
    "watcher",
    "watch",
    "serve",
    "sidekiq",
];
/// A single command with one of these words ends by itself.
const JOBS: [&str; 6] = ["import", "migrate", "seed", "collectstatic", "loaddata", "provision"];
/// Commands that keep a container running.
const ENDLESS: [[&str; 2]; 3] = [["sleep", "infinity"], ["sleep", "inf"], ["tail", "f"]];

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Role {
    /// It keeps running.
    Lasting,
    /// It runs once before the others, as a migration does.
    Release,
    /// It ends, and a person decides when it runs.
    Task,
}

fn setting(key: &Merged<'_>, dotenv: &Dotenv) -> Option<String> {
    let value = key.nodes().last()?.peek();
    Some(dotenv.expand(&value.as_str().map_or_else(|| value.to_string(), str::to_owned)).template.to_lowercase())
}

fn replicas(service: &Service<'_>, dotenv: &Dotenv) -> Option<String> {
    setting(&service.keys.get("deploy").get("replicas"), dotenv).or_else(|| setting(&service.keys.get("scale"), dotenv))
}

/// Whether the file gives it no instance.
pub(super) fn is_off(service: &Service<'_>, dotenv: &Dotenv) -> bool {
    replicas(service, dotenv).is_some_and(|count| count.parse() == Ok(0_u32))
}

fn words(text: &str) -> impl Iterator<Item = &str> {
    text.split(|letter: char| !letter.is_ascii_alphanumeric())
}

pub(super) fn is_named_migration(service: &Service<'_>) -> bool {
    let is_one = |word: &str| ["migrat", "dbmigrat", "automigrat", "runmigrat"].iter().any(|it| word.starts_with(it));
    words(&service.name.to_lowercase()).any(is_one) || service.name == RELEASE
}

fn is_awaited(service: &Service<'_>, all: &[Service<'_>]) -> bool {
    all.iter().any(|other| {
        // Each pair of services comes here, and only a look at the values is cheap enough for that.
        let may_wait = other.keys.nodes().any(|keys| {
            let needed = &keys.peek()["depends_on"];
            !needed.get(OVERRIDE).unwrap_or(needed)[&service.name].is_null()
        });
        let condition = || other.keys.get("depends_on").get(&service.name).get("condition");
        may_wait && condition().nodes().last().is_some_and(|one| one.peek() == "service_completed_successfully")
    })
}

/// Whether its health check fetches a page from it. A check that it shares may only come from a common anchor.
fn has_own_http_check(service: &Service<'_>, all: &[Service<'_>], dotenv: &Dotenv) -> bool {
    let test_of = |one: &Service<'_>| setting(&one.keys.get("healthcheck").get("test"), dotenv);
    let test = test_of(service);
    let is_shared = all.iter().any(|other| other.name != service.name && test_of(other) == test);
    !is_shared && test.is_some_and(|test| probe::port(&test, &service.hosts).is_some())
}

fn never_ends(command: &str) -> bool {
    let parts = Vec::from_iter(words(command).filter(|word| !word.is_empty()));
    parts.windows(2).any(|pair| ENDLESS.contains(&[pair[0], pair[1]]))
}

/// Its `entrypoint` and `command` as one text.
fn command_line(service: &Service<'_>, dotenv: &Dotenv) -> String {
    ["entrypoint", "command"].map(|key| setting(&service.keys.get(key), dotenv).unwrap_or_default()).join(" ")
}

/// Whether its name or its command shows that it migrates a database.
pub(super) fn migrates(service: &Service<'_>, dotenv: &Dotenv) -> bool {
    let command = command_line(service, dotenv);
    is_named_migration(service) || ["migrat", "alembic", "db:prepare"].iter().any(|word| command.contains(word))
}

/// Whether Compose leaves it stopped after a success, and restarts it after a failure.
fn restarts_on_failure(service: &Service<'_>, dotenv: &Dotenv) -> bool {
    let policy = setting(&service.keys.get("deploy").get("restart_policy").get("condition"), dotenv);
    policy.or_else(|| setting(&service.keys.get("restart"), dotenv)).is_some_and(|it| it.starts_with("on-failure"))
}

/// Whether its ports, its name, its command or its clients show that it keeps running.
fn is_clearly_lasting(service: &Service<'_>, all: &[Service<'_>], dotenv: &Dotenv) -> bool {
    let (keys, name, command) = (&service.keys, service.name.to_lowercase(), command_line(service, dotenv));
    let listens = service.route.is_some() || keys.get("ports").exists() || keys.get("expose").exists();
    let is_worker = words(&name).chain(command.split([' ', '"'])).any(|word| WORKERS.contains(&word));
    let is_addressed =
        || all.iter().any(|other| other.name != service.name && other.environment.addresses(&service.hosts));
    listens || is_worker || never_ends(&command) || is_addressed()
}

/// Whether the last step of its command builds scripts or styles, and ends then.
pub(super) fn builds_assets(service: &Service<'_>, dotenv: &Dotenv) -> bool {
    let mut command = command_line(service, dotenv);
    if command.trim().is_empty() {
        command = service.build.iter().flat_map(|build| &build.stage).map(|stage| stage.command.as_str()).collect();
    }
    let last = command.rsplit(['&', ';', '\n']).find(|step| !step.trim().is_empty()).unwrap_or_default();
    let parts = Vec::from_iter(words(last).filter(|word| !word.is_empty()));
    let tools = ["run", "yarn", "pnpm", "vite", "ng", "next", "nuxt", "astro"];
    parts.windows(2).any(|pair| tools.contains(&pair[0]) && pair[1] == "build")
        && !last.contains("build/")
        && !parts.iter().any(|word| ["watch", "w", "serve", "start", "preview"].contains(word))
}

/// Whether a service of a stack is meant to end. A lasting one that is taken for a job would hold the release back.
pub(super) fn runs_once(service: &Service<'_>, all: &[Service<'_>], dotenv: &Dotenv) -> bool {
    if is_awaited(service, all) {
        return true;
    }
    if is_clearly_lasting(service, all, dotenv) {
        return false;
    }
    if builds_assets(service, dotenv) {
        return true;
    }
    let (keys, command) = (&service.keys, command_line(service, dotenv));
    let is_unwatched = setting(&keys.get("exclude_from_hc"), dotenv).is_some_and(|flag| flag == "true");
    let is_checked = keys.get("healthcheck").get("test").exists();
    let is_job = !is_checked && !command.contains([';', '&']) && words(&command).any(|word| JOBS.contains(&word));
    match setting(&keys.get("restart"), dotenv).as_deref() {
        Some("always" | "unless-stopped") => false,
        Some("no" | "false") => is_unwatched || !is_checked,
        _ if restarts_on_failure(service, dotenv) && (is_unwatched || is_job) => true,
        _ if is_unwatched => !command.trim().is_empty() || role(service, all, dotenv) != Role::Lasting,
        _ => !is_checked && !command.trim().is_empty() && role(service, all, dotenv) != Role::Lasting,
    }
}

/// Whether it may be a job that would restart after each success here: it has a command and `restart: on-failure`, and
/// nothing shows whether it ends. The policy tells nothing if the file gives it to a lasting service too.
pub(super) fn may_loop(service: &Service<'_>, all: &[Service<'_>], dotenv: &Dotenv) -> bool {
    let is_lasting =
        |one: &Service<'_>| one.keys.get("healthcheck").get("test").exists() || is_clearly_lasting(one, all, dotenv);
    restarts_on_failure(service, dotenv)
        && !command_line(service, dotenv).trim().is_empty()
        && !runs_once(service, all, dotenv)
        && !all.iter().any(|one| restarts_on_failure(one, dotenv) && is_lasting(one))
}

pub(super) fn role(service: &Service<'_>, all: &[Service<'_>], dotenv: &Dotenv) -> Role {
    let (keys, name, count) = (&service.keys, service.name.to_lowercase(), replicas(service, dotenv));
    // A variable that nothing sets may switch it off.
    let once = if count.as_deref().is_none_or(|count| count == "1") { Role::Release } else { Role::Task };
    if is_awaited(service, all) {
        return once;
    }
    let command = command_line(service, dotenv);
    // In a command only whole words count, so that the folders of a path do not.
    let has = |known: &[&str]| words(&name).chain(command.split([' ', '"', ':'])).any(|word| known.contains(&word));
    let policy = setting(&keys.get("deploy").get("restart_policy").get("condition"), dotenv);
    let is_lasting = match policy.or_else(|| setting(&keys.get("restart"), dotenv)).as_deref() {
        Some("always" | "unless-stopped" | "any") => true,
        Some("no" | "none" | "false") => false,
        _ => is_named_migration(service) && (has(&WORKERS) || has_own_http_check(service, all, dotenv)),
    };
    let listens = service.route.is_some() || keys.get("ports").exists() || keys.get("expose").exists();
    let has_several = count.is_some_and(|count| count.parse::<u32>().is_ok_and(|count| count > 1));
    if is_lasting || listens || has_several {
        Role::Lasting
    } else if is_named_migration(service) {
        if has(&BY_HAND) || has(&WORKERS) || never_ends(&command) { Role::Task } else { once }
    } else if words(&name).any(|word| WORKERS.contains(&word)) {
        Role::Lasting
    } else if words(&name).any(|word| TASKS.contains(&word) || word == "makemigrations") {
        Role::Task
    } else {
        Role::Lasting
    }
}
