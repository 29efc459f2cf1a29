//! What is wrong with an App's spec, and its process types with every default resolved. Pure.

mod builds;
pub(crate) mod config_vars;
mod connection;
mod defaults;
mod edge;
mod entrances;
mod health_host;
pub(crate) mod order;
mod own_image;
mod own_settings;
pub(crate) mod paths;
pub(crate) mod problem;
mod processes;
mod rehearsal;
mod types;
mod updates;
mod values;
pub(crate) mod variable_name;
pub(crate) mod volumes;

use bko_base::{dns, printable};
pub use connection::connection;
pub use edge::{access, sleep};
pub use entrances::{MAX_PORTS, MAX_SITES};
pub(crate) use own_image::{OWN_START_SECONDS, with_image_defaults};
pub(crate) use own_settings::LARGEST_FILE;
pub use own_settings::{LARGEST_TOTAL, MOST_FILES, MOST_VARIABLES};
pub use problem::Problem;
pub(crate) use processes::sized;
pub use processes::{RELEASE, WEB};
pub use types::resolve;
pub(crate) use types::{Past, is_bare, is_run_by_hand};
pub use values::{LONGEST_VARIABLE, Total, value};
pub use variable_name::RESERVED;
pub use variable_name::variable;
pub use volumes::{MOST_VOLUMES, volume_name};

use crate::api::{AppSpec, Source};
use crate::config::{Config, RoutingMode};
use crate::edge::CONSOLE_LABEL;
use crate::project::{self, LONGEST_NAME, LONGEST_PROCESS};
use crate::{bindings, quantity};

/// What the farm builds for.
pub(crate) const ARCHITECTURES: [&str; 2] = ["amd64", "arm64"];

fn invalid<T>(message: impl Into<String>) -> Result<T, Problem> {
    Err(Problem::new("InvalidSpec", message))
}

/// The default of `rollout.deadline`.
pub(crate) const DEADLINE_SECONDS: i32 = 600;
/// After so long a release command is ended.
pub(crate) const RELEASE_SECONDS: u32 = 1800;

/// Checks the name of a variable of a build, whose steps run in shells.
///
/// # Errors
/// It is none, reserved, or has a dot.
pub fn build_variable(name: &str) -> Result<(), String> {
    variable(name)?;
    if name.contains('.') { Err(format!("{name} contains a dot, which shells do not pass on: use _")) } else { Ok(()) }
}

/// Checks the name of an app.
///
/// # Errors
/// What is wanted.
pub fn name(app: &str) -> Result<(), String> {
    short_label(app, LONGEST_NAME, "an app")
}

/// Checks the name of a process type.
///
/// # Errors
/// What is wanted.
pub fn process_type(name: &str) -> Result<(), String> {
    if name == "run" {
        return Err("the process type \"run\" is reserved for `app run`: choose another name".into());
    }
    short_label(name, LONGEST_PROCESS, "a process type")
}

fn short_label(text: &str, longest: usize, what: &str) -> Result<(), String> {
    if dns::is_label(text) && text.len() <= longest && text.starts_with(|c: char| c.is_ascii_lowercase()) {
        return Ok(());
    }
    let shown = printable::line(text, 64);
    Err(format!(
        "\"{shown}\" is not a valid name for {what}: use up to {longest} characters of a-z, 0-9 and -, starting \
         with a letter"
    ))
}

/// Checks all that can be checked without the image.
///
/// # Errors
/// The first problem.
pub fn spec(spec: &AppSpec, config: &Config) -> Result<(), Problem> {
    if spec.connection.is_none() && spec.review.as_ref().is_some_and(|review| review.enabled) {
        let message = "review needs a connected repository: remove it, or run `bko-install app connect URL --previews`";
        return Err(Problem::new("Unsupported", message));
    }
    bindings::check(&spec.bindings).or_else(|fault| invalid(format!("bindings: {fault}")))?;
    edge::check(spec, config)?;
    entrances::check(spec, config)?;
    paths::check(spec, config)?;
    volumes::check(spec)?;
    let wrong = |field: &str, fault| Problem::new("InvalidVariable", format!("{field}: {fault}"));
    spec.env.iter().try_for_each(|one| variable(&one.name)).map_err(|fault| wrong("env", fault))?;
    let mut env = spec.env.iter().map(|one| (one.name.as_str(), one.value.as_bytes()));
    Total::of(env.clone()).check().map_err(|fault| wrong("env", fault.to_owned()))?;
    env.try_for_each(|(name, text)| value(name, text)).map_err(|fault| wrong("env", fault))?;
    config_vars::check(&spec.config).map_err(|fault| Problem::new("InvalidVariable", fault))?;
    config_vars::check_signing_keys(spec).map_err(|fault| Problem::new("InvalidVariable", fault))?;
    spec.source.iter().try_for_each(source)?;
    spec.connection.iter().try_for_each(connection).or_else(|fault| invalid(format!("connection.{fault}")))?;
    builds::check("", &spec.build)?;
    reach(spec, config)?;
    rehearsal::check(&spec.rehearsal).or_else(|fault| invalid(format!("rehearsal.{fault}")))?;
    updates::check(&spec.updates).or_else(|fault| invalid(format!("updates.{fault}")))?;
    let deadline = quantity::seconds(spec.rollout.deadline.as_ref(), DEADLINE_SECONDS);
    if quantity::seconds(spec.rollout.watch.as_ref(), 0) >= deadline.max(1) {
        return invalid(format!("rollout.watch: expected less than rollout.deadline, which is {deadline}s"));
    }
    own_settings::check_total(&spec.processes).or_else(|fault| invalid(format!("processes: {fault}")))?;
    spec.processes.iter().try_for_each(|(name, process)| processes::check(name, process, config))?;
    builds::check_total(spec)?;
    order::check(&spec.processes)
}

fn source(source: &Source) -> Result<(), Problem> {
    let urls = [source.git.as_ref().map(|git| &git.url), source.blob.as_ref().and_then(|blob| blob.url.as_ref())];
    for url in urls.into_iter().flatten() {
        let rest = url.strip_prefix("https://").or_else(|| url.strip_prefix("http://"));
        let host = rest.and_then(|rest| rest.split('/').next()).unwrap_or_default();
        if host.is_empty() || host.contains('@') || url.contains(|c: char| c == '#' || c.is_whitespace()) {
            return invalid(
                "source: expected an https URL without user and password (not shown); put the token into a Secret",
            );
        }
    }
    if source.git.as_ref().is_some_and(|git| git.url.contains('?')) {
        return invalid("source.git.url: expected a URL without a query");
    }
    if source.sub_path.as_ref().is_some_and(|path| !is_inside(path)) {
        return invalid("source.subPath: expected a folder inside the source, without .. and without a leading /");
    }
    Ok(())
}

fn is_inside(path: &str) -> bool {
    !path.starts_with('/') && !path.split('/').any(|part| part == "..")
}

fn reach(spec: &AppSpec, config: &Config) -> Result<(), Problem> {
    if let Some(fault) = spec.allow.iter().find_map(|app| name(app).err()) {
        return invalid(format!("allow: {fault}"));
    }
    if !spec.domains.is_empty() && config.routing.mode == RoutingMode::None {
        return invalid(
            "domains: routing is disabled in this installation; set apps.routing.mode, or remove the domains",
        );
    }
    // The edge has a condition of its own for hosts, so that a bad one holds back no deploy.
    spec.domains.iter().filter(|_| config.routing.mode != RoutingMode::Edge).try_for_each(|one| host(one, config))
}

/// Checks a further host name of an app.
///
/// # Errors
/// It is no name, or is the platform's.
pub fn host(host: &str, config: &Config) -> Result<(), Problem> {
    let domain = &config.routing.domain;
    if !dns::is_name(host) || dns::is_address(host) {
        return invalid(format!("domains: \"{}\" is not a valid host name", printable::line(host, 64)));
    }
    let taken = |why: &str| Err(Problem::host_taken(host, why));
    if config.routing.mode == RoutingMode::Edge && host == project::host(CONSOLE_LABEL, config) {
        return taken("is the console's host: remove it");
    }
    if config.bucket_host() == Some(host) {
        return taken("is the host of buckets: remove it");
    }
    if host.ends_with(&format!(".{domain}")) {
        return taken(&format!("is a subdomain of {domain}, which is reserved for the apps' default hosts"));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use bko_base::json;
    use serde_json::{Value, json};

    use super::*;

    fn problem(raw: Value) -> String {
        let found = spec(&json::from_value(&raw).unwrap(), &Config::default()).unwrap_err();
        format!("{}: {found}", found.reason)
    }

    #[test]
    fn each_fault_has_its_reason_and_its_place() {
        for (raw, want) in [
            (json!({"env": [{"name": "1A"}]}), "InvalidVariable: env: \"1A\""),
            (json!({"env": [{"name": "PORT"}]}), "InvalidVariable: env: PORT is set"),
            (
                json!({"env": [{"name": "A", "value": "x".repeat(300_000)}]}),
                "InvalidVariable: env: A is larger than 128",
            ),
            (
                json!({"build": {"env": [{"name": "A", "value": "x".repeat(125_000)}]}}),
                "InvalidSpec: build.env: expected",
            ),
            (json!({"build": {"arch": ["arm64", "arm64"]}}), "InvalidSpec: build.arch: expected"),
            (json!({"build": {"arch": ["amd64", "s390x"]}}), "InvalidSpec: build.arch: expected"),
            (json!({"build": {"arch": ["arm64", "amd64"]}, "access": "authenticated"}), "Unsupported: access"),
            (json!({"rollout": {"watch": "10m"}}), "InvalidSpec: rollout.watch: expected less"),
            (json!({"access": "authenticated"}), "Unsupported: access"),
            (json!({"review": {"enabled": true}}), "Unsupported: review needs a connected repository"),
            (json!({"source": {"subPath": "a/../.."}}), "InvalidSpec: source.subPath"),
            (json!({"processes": {"web": {"size": "smal"}}}), "UnknownSize: processes.web.size: unknown size"),
            (json!({"processes": {"web": {"resources": {"limits": {"memory": 512}}}}}), "InvalidSpec: processes.web"),
            (json!({"processes": {"release": {"replicas": 2}}}), "InvalidSpec: processes.release: replicas"),
            (json!({"processes": {"job": {"healthCheck": {"path": "/"}}}}), "InvalidSpec: processes.job: health"),
        ] {
            let found = problem(raw);
            assert!(found.starts_with(want), "{found}");
        }
    }

    #[test]
    fn what_may_be_secret_is_not_repeated() {
        assert!(!problem(json!({"env": [{"name": "A=hunter2"}]})).contains("hunter2"));
        assert!(!problem(json!({"source": {"git": {"url": "https://u:hunter2@h/r"}}})).contains("hunter2"));
    }
}
