//! Extensions that only a superuser can make. An init container makes them, and its termination message names those
//! that it could not.

use crate::pass::{Pass, State};

/// That container.
pub(super) const CONTAINER: &str = "extensions";
/// What it runs once the data is prepared.
pub(super) const SCRIPT: &str = include_str!("extensions.sh");

const MOST: usize = 32;
const REASON: &str = "NoExtension";
/// It counts nothing unless the server loads it as it starts. Every build of PostgreSQL's own extensions has it.
pub(super) const STATEMENTS: &str = "pg_stat_statements";

/// Whether these are names of extensions. Their few characters are safe in a shell and in SQL.
pub(super) fn check(names: &[String]) -> Result<(), String> {
    let is_plain = |byte: u8| byte.is_ascii_lowercase() || byte.is_ascii_digit() || b"_-".contains(&byte);
    let want = "extensions: expected up to 63 lowercase letters, digits, _ and - in each, as in vector";
    match names.iter().find(|name| !(1..=63).contains(&name.len()) || !name.bytes().all(is_plain)) {
        Some(name) => Err(format!("{want}, found {name:?}")),
        None if names.len() > MOST => Err(format!("extensions: expected at most {MOST}, found {}", names.len())),
        None => Ok(()),
    }
}

pub(super) fn statement(name: &str) -> String {
    format!("CREATE EXTENSION IF NOT EXISTS \"{name}\" CASCADE")
}

/// The setting that the server needs for them, if any.
pub(crate) fn preloaded(names: &[String]) -> Option<(&'static str, String)> {
    names.iter().any(|name| name == STATEMENTS).then(|| ("shared_preload_libraries", STATEMENTS.into()))
}

/// The state of a built-in server that runs without one of them.
pub(super) fn failure(pass: &Pass<'_>, version: &str) -> Option<State> {
    let statuses = pass.project.pods.iter().filter_map(|pod| pod.status.as_ref()?.init_container_statuses.as_ref());
    let container = statuses.flatten().find(|container| container.name == CONTAINER)?;
    let said = container.state.as_ref()?.terminated.as_ref()?.message.as_deref()?;
    let said = Some(Vec::from_iter(said.lines().take(3)).join("; ")).filter(|said| !said.is_empty())?;
    let image = format!(
        "ask an administrator to set the value apps.addons.images.postgres.{version} to an image that includes it"
    );
    let without = format!("remove it with `bko-install app pg update {} --remove-extension NAME`", pass.name);
    Some(State::failed(
        REASON,
        format!("the server is running, but an extension is missing: {said}; {image}, or {without}"),
    ))
}

/// The state of a Cluster of CloudNativePG that was made without one of them.
pub(super) fn too_late(database: &str, name: &str) -> State {
    let again = format!("`bko-install app pg restore {database} --as NEW --extension {name}`");
    let without = format!("`bko-install app pg update {database} --remove-extension {name}`");
    State::failed(
        REASON,
        format!("with CloudNativePG, {name} can be added only to a new database: run {without}, and then {again}"),
    )
}
