//! An App that is connected to a repository at a forge: which commits concern it, and when one may be built. Pure.

mod paths;
mod webhook;

use std::fmt;

use bko_base::printable;
use k8s_openapi::api::core::v1::Secret;
use kube_core::ResourceExt as _;

pub(crate) use self::paths::has_paths;
pub use self::paths::touches;
pub use self::webhook::webhook_concerns;
use crate::api::annotation::{DEPLOYED_AT, HELD};
use crate::api::{App, Connection, ForgeKind, HeadState};
use crate::config::{Config, RoutingMode};
use crate::credentials::{self, CredentialKind};
use crate::{edge, project};

/// The condition that an App has, as false, while it is refused the branch that it follows, or the checks that it awaits.
pub const SOURCE: &str = "Source";
/// What the names of our own statuses begin with.
const OURS: &str = "bko/";

/// A connected repository, and what opens it.
#[derive(Clone, PartialEq)]
pub struct Repository {
    /// Whose API the server has.
    pub forge: ForgeKind,
    /// Its URL.
    pub url: String,
    /// The project's token for its host.
    pub token: String,
}

impl fmt::Debug for Repository {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.url)
    }
}

impl Repository {
    /// That of an App, if it is connected and its project has a token among these Secrets.
    pub fn of(app: &App, secrets: &[Secret]) -> Option<Self> {
        let Connection { forge, url, .. } = app.spec.connection.as_ref()?;
        let stored = secrets.iter().find(|secret| secret.metadata.name.as_deref() == Some(credentials::SECRET))?;
        let mut logins = credentials::read(stored).into_iter();
        let login = logins.find(|it| it.kind == CredentialKind::Git && it.server == credentials::origin(url))?;
        Some(Self { forge: *forge, url: url.clone(), token: login.token })
    }
}

/// How far a check or a deploy of a commit has come.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Progress {
    /// It has not ended.
    Pending,
    /// It has passed.
    Success,
    /// It has failed.
    Failure,
    /// It was ended early.
    Cancelled,
}

/// What somebody has reported of a commit.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Check {
    /// Its name at the forge.
    pub name: String,
    /// How far it has come.
    pub state: Progress,
}

/// A status of ours on a commit. Anybody who sees the repository can read it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Notice {
    /// The whole hash.
    pub commit: String,
    /// See [`status_name`].
    pub name: String,
    /// How far the deploy has come.
    pub state: Progress,
    /// The same in a few words.
    pub description: String,
    /// The page with more.
    pub url: Option<String>,
}

/// The name of an app's statuses.
pub fn status_name(app: &str) -> String {
    format!("{OURS}{app}")
}

/// Whether a status of this name reports a preview, and not a deploy.
pub fn is_preview_status(name: &str) -> bool {
    name.strip_prefix(OURS).is_some_and(|rest| rest.ends_with("/preview"))
}

/// Where people and forges reach the console, without a slash at the end.
pub fn console_url(config: &Config) -> Option<String> {
    if !config.console_url.is_empty() {
        return Some(config.console_url.trim_end_matches('/').to_owned());
    }
    let host = (config.routing.mode == RoutingMode::Edge).then(|| project::host(edge::CONSOLE_LABEL, config))?;
    Some(match config.edge.https_port {
        443 => format!("https://{host}"),
        port => format!("https://{host}:{port}"),
    })
}

/// The dashboard's page of a build.
pub(crate) fn build_url(config: &Config, app: &str, build: u32) -> Option<String> {
    Some(format!("{}/ui/apps/{app}/builds/{build}", console_url(config)?))
}

/// The dashboard's page of a rehearsal.
pub(crate) fn rehearsal_url(config: &Config, app: &str, rehearsal: u32) -> Option<String> {
    Some(format!("{}/ui/apps/{app}/rehearsals/{rehearsal}", console_url(config)?))
}

/// Whether the App's source is its connected branch, so that pushes deploy it.
pub fn follows(app: &App) -> bool {
    let both = app.spec.connection.as_ref().zip(app.spec.source.as_ref().and_then(|source| source.git.as_ref()));
    both.is_some_and(|(connection, git)| git.url == connection.url && git.revision == connection.branch)
        && !is_held(app)
}

/// Keeps the App at the commit that it has, until its next deploy. A change of its source would make a release.
pub fn hold(app: &mut App) {
    let deploy = app.annotations().get(DEPLOYED_AT).cloned().unwrap_or_default();
    app.annotations_mut().insert(HELD.into(), deploy);
}

/// Whether [`hold`] is in force.
pub fn is_held(app: &App) -> bool {
    let all = app.annotations();
    all.get(HELD).is_some_and(|deploy| deploy == all.get(DEPLOYED_AT).map_or("", String::as_str))
}

/// Why a commit with these checks is not built, unless it may be. Our own statuses count only if they are named.
pub fn obstacle(connection: &Connection, all: &[Check]) -> Option<(HeadState, String)> {
    let named = &connection.checks;
    let counts =
        |check: &&Check| if named.is_empty() { !check.name.starts_with(OURS) } else { named.contains(&check.name) };
    let counted = Vec::from_iter(all.iter().filter(counts));
    let quoted = |name: &str| format!("\"{}\"", printable::line(name, 100));
    if let Some(failed) = counted.iter().find(|check| matches!(check.state, Progress::Failure | Progress::Cancelled)) {
        return Some((HeadState::ChecksFailed, format!("the commit's check {} did not pass", quoted(&failed.name))));
    }
    let absent = named.iter().find(|name| counted.iter().all(|check| check.name != **name));
    let why = match (absent, counted.iter().find(|check| check.state == Progress::Pending)) {
        (Some(name), _) => format!("the commit has no check {} yet", quoted(name)),
        (None, Some(check)) => format!("waiting for the commit's check {}", quoted(&check.name)),
        // A push is told before any check has begun.
        (None, None) if counted.is_empty() => "the commit has no checks yet".into(),
        (None, None) => return None,
    };
    Some((HeadState::WaitingForChecks, why))
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn connection(mut fields: Value) -> Connection {
        fields["forge"] = json!("gitea");
        fields["url"] = json!(fields["url"].as_str().unwrap_or("https://git.example/a/b.git"));
        bko_base::json::from_value(&fields).unwrap()
    }

    #[test]
    fn a_connection_waits_until_there_are_checks_and_all_have_passed() {
        use HeadState::{ChecksFailed, WaitingForChecks};
        use Progress::{Cancelled, Failure, Pending, Success};
        let state = |named: &[&str], all: &[(&str, Progress)]| {
            let all = Vec::from_iter(all.iter().map(|(name, state)| Check { name: (*name).into(), state: *state }));
            obstacle(&connection(json!({"checks": named})), &all).map(|(state, _)| state)
        };
        assert_eq!(state(&[], &[]), Some(WaitingForChecks));
        assert_eq!(state(&[], &[("bko/staging", Success)]), Some(WaitingForChecks));
        assert_eq!(state(&[], &[("lint", Success), ("test", Pending)]), Some(WaitingForChecks));
        assert_eq!(state(&[], &[("lint", Pending), ("test", Cancelled)]), Some(ChecksFailed));
        assert_eq!(state(&[], &[("bko/other", Failure), ("test", Success)]), None);
        assert_eq!(state(&["test"], &[("lint", Success)]), Some(WaitingForChecks));
        assert_eq!(state(&["test"], &[("lint", Failure), ("test", Success)]), None);
        assert_eq!(state(&["bko/staging"], &[("bko/staging", Failure)]), Some(ChecksFailed));
    }

    #[test]
    fn an_app_named_preview_has_an_ordinary_status() {
        assert_eq!(["bko/shop/preview", "bko/preview", "bko/shop"].map(is_preview_status), [true, false, false]);
    }

    #[test]
    fn a_connection_links_to_the_console_where_there_is_one() {
        let link = |config: Value| build_url(&config.to_string().parse().unwrap(), "shop", 3);
        let edge = json!({"routing": {"mode": "edge", "domain": "a.example"}, "edge": {"httpsPort": 8443}});
        assert_eq!(link(edge).unwrap(), "https://shpyrd.a.example:8443/ui/apps/shop/builds/3");
        assert_eq!(
            link(json!({"consoleUrl": "https://c.example/"})).unwrap(),
            "https://c.example/ui/apps/shop/builds/3"
        );
        assert_eq!(link(json!({})), None);
    }
}
