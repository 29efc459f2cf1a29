//! The build arguments of a service. No config var reaches them, so they need a value at the import. Pure.

use super::super::interpolation::Text;
use super::super::service::Service;
use super::File;
use super::member::Member;
use crate::import::secret::is_for_secret;
use crate::import::{Node, Plan};

/// The bundlers write these variables into the pages, so they are no secrets.
const PUBLIC: [&str; 6] = ["VITE_", "REACT_APP_", "VUE_APP_", "NEXT_PUBLIC_", "NUXT_PUBLIC_", "PUBLIC_"];

pub(super) fn is_public(name: &str) -> bool {
    PUBLIC.iter().any(|start| name.starts_with(start))
}

/// Whether a variable becomes a build argument: the server for development read it at its start, and the build for
/// production that replaces this server has an `ARG` for it.
pub(super) fn is_inherited(service: &Service<'_>, name: &str) -> bool {
    let build = service.build.as_ref().filter(|build| build.replaces.is_some());
    is_public(name) && build.is_some_and(|build| build.arguments.contains_key(name))
}

/// Each argument with its place and its value. `owner` is the service whose `build` makes the member's image.
pub(super) fn all<'a>(
    owner: &Service<'a>,
    member: &Member<'_, 'a>,
    file: &File<'_, '_>,
) -> Vec<(String, Node<'a>, Option<Text>)> {
    let mut all = Vec::new();
    for (name, from, written) in owner.keys.get("build").get("args").pairs() {
        let value = written.map(|written| file.dotenv.expand(&written)).or_else(|| file.dotenv.get(&name).cloned());
        all.push((name, from, value));
    }
    for (name, (from, _)) in member.env.iter().filter(|(name, _)| is_inherited(owner, name)) {
        if all.iter().all(|(other, ..)| other != name) {
            let value = owner.environment.entries.get(name).map(|entry| entry.value.clone());
            all.push((name.clone(), from.clone(), value));
        }
    }
    all
}

/// Reports an argument without a value. It is lost if the Dockerfile reads it and has no default.
pub(super) fn report_unset(owner: &Service<'_>, name: &str, from: &Node<'_>, plan: &mut Plan) {
    let build = owner.build.as_ref().filter(|build| build.stage.is_some());
    match build.map(|build| build.arguments.get(name).copied()) {
        Some(None) => from.remark(&format!("{name} has no value, and the Dockerfile has no ARG for it")),
        Some(Some(true)) => from.remark(&format!(
            "{name} has no value, so the Dockerfile's default counts; to set it, add it to `build.env`"
        )),
        _ if is_for_secret(name) && !is_public(name) => plan.lose(
            from,
            &format!(
                "{name} has no value; set it as a config var, list it in `build.secrets`, and read it with RUN \
                 --mount=type=secret,id={name}"
            ),
        ),
        _ => plan.lose(
            from,
            &format!("{name} has no value and no default, and no config var reaches an ARG; add it to `build.env`"),
        ),
    }
}
