//! What people do at the forge, and with the app that is connected to it.

use bko_apps_core::api::annotation;
use bko_apps_core::connection::Progress;
use bko_apps_core::credentials::{self, CredentialKind, Login};
use bko_apps_core::preview::{self, Approval};
use bko_apps_core::project;
use bko_simulation::{Cluster as _, Kind, announce, leap, pick, say, wall};
use k8s_openapi::ByteString;
use k8s_openapi::api::core::v1::Secret;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use serde_json::{Value, json};

use super::{CHECK, Pull, TOKEN};
use crate::apps::registry::Flavour;
use crate::apps::user::{Request, USER};
use crate::apps::world::{State, World};

const URL: &str = "https://forge.example/acme/shop.git";
/// How old a preview may become. Each rest takes one.
const DAYS: i64 = 30;
/// What each secret of the parent begins with.
pub(crate) const CANARY: &str = "canary";
/// The one config var that the parent has for its previews.
pub(crate) const PREVIEWS_VALUE: &str = "canary of the previews";

/// Where the branch of a pull request is.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Origin {
    Own,
    Fork,
}

impl State {
    /// Its first seven digits are its own, and its last is its flavour.
    fn commit(&mut self, flavour: Flavour) -> String {
        format!("{:07x}{:033}", self.fresh(), flavour as u8)
    }

    /// Something has happened to a pull request.
    fn update(&mut self, number: u32, change: impl FnOnce(&mut Pull)) {
        let pull = self.forge.pull(number);
        change(pull);
        pull.updated = wall(0);
        say(USER, format_args!("#{number} has {:.7}, and is open: {}", pull.head, pull.is_open));
        self.forge.webhooks.send();
    }
}

impl World {
    /// `app connect --wait-for-checks --previews` of the first project, which has secrets.
    pub(crate) fn connect(&self, max: u32) {
        let name = self.state().projects[0].name;
        let metadata = |object: &str| json!({"name": object, "namespace": project::namespace(name)});
        let (kind, server, mut secret) = (CredentialKind::Git, credentials::origin(URL), Secret::default());
        let login = Login { kind, server, username: "git".into(), token: TOKEN.into(), set_at: None, set_by: None };
        credentials::write(&mut secret, &[login]);
        self.put(USER, Kind::Secret, json!({"metadata": metadata(credentials::SECRET), "data": secret.data}));
        let data = json!({"A": ByteString(PREVIEWS_VALUE.into())});
        self.put(USER, Kind::Secret, json!({"metadata": metadata(&preview::config_secret(name)), "data": data}));
        self.ask(0, &Request::Config("A", format!("{CANARY} of the parent")));
        self.push_main();
        self.end_checks(Progress::Success);
        self.patch_parent(&json!({
            "metadata": {"annotations": {annotation::DEPLOYED_AT: "connect"}},
            "spec": {
                "connection": {"forge": "gitea", "url": URL, "branch": "main", "waitForChecks": true},
                "source": {"git": {"url": URL, "revision": "main"}},
                "review": {"enabled": true, "max": max, "ttl": format!("{}h", DAYS * 24), "sleepAfter": "10s"},
            },
        }));
    }

    fn patch_parent(&self, patch: &Value) {
        let name = self.state().projects[0].name;
        let id = (Kind::App, format!("{}/{name}", project::namespace(name)));
        self.change(USER, "PATCH", &id, |model| model.merge(id.0, &id.1, patch)).unwrap();
    }

    /// `app previews on` or `off`.
    pub(crate) fn allow_previews(&self, enabled: bool) {
        self.patch_parent(&json!({"spec": {"review": {"enabled": enabled}}}));
    }

    /// `app previews approve`, of the commit that the list shows. That may no longer be the head.
    pub(crate) fn approve(&self, number: u32) {
        let Some(commit) = self.state().listed(number).map(|request| request.head) else { return };
        say(USER, format_args!("approves {commit:.7} of #{number}"));
        let mut app = self.state().projects[0].app().clone();
        self.state().forge.approved.insert(commit.clone());
        preview::approve(&mut app, number, Approval { commit, by: None, at: Some(Time(wall(0))) });
        self.patch_parent(&json!({"metadata": {"annotations": app.metadata.annotations}}));
    }

    /// The check of the new commit is pending.
    pub(crate) fn push_main(&self) {
        let mut state = self.state();
        let commit = state.commit(Flavour::Plain);
        state.forge.main.push(commit.clone());
        state.forge.webhooks.send();
        state.forge.report(&commit, CHECK, Progress::Pending);
    }

    /// Ends the check of the main branch, unless it has passed.
    pub(crate) fn end_checks(&self, outcome: Progress) {
        let forge = &mut self.state().forge;
        let head = forge.main.last().unwrap().clone();
        if !forge.has_passed(&head) {
            forge.report(&head, CHECK, outcome);
        }
    }

    /// Opens a pull request, and returns its number.
    pub(crate) fn open(&self, origin: Origin) -> u32 {
        let number = self.state().forge.pulls.len() as u32 + 1;
        let name = preview::name(self.state().projects[0].name, number);
        let at = self.state().add_project(name.leak());
        let (commits, head, comments) = Default::default();
        let pull = Pull { at, origin, is_open: true, is_stale: false, commits, head, comments, updated: wall(0) };
        self.state().forge.pulls.push(pull);
        self.push(number, Flavour::Plain);
        number
    }

    pub(crate) fn push(&self, number: u32, flavour: Flavour) {
        let commit = self.state().commit(flavour);
        self.state().update(number, |pull| {
            pull.commits.push(commit.clone());
            (pull.head, pull.is_stale) = (commit, false);
        });
    }

    /// Makes any of its earlier commits the head.
    pub(crate) fn force_push(&self, number: u32) {
        self.state().update(number, |pull| pull.head = pick(&pull.commits));
    }

    /// Closes a pull request, or opens it again.
    pub(crate) fn set_open(&self, number: u32, is_open: bool) {
        self.state().update(number, |pull| pull.is_open = is_open);
    }

    pub(crate) fn merge(&self, number: u32) {
        self.set_open(number, false);
        self.push_main();
    }

    /// Nobody pushes for longer than a preview may live.
    pub(crate) fn neglect(&self) {
        announce(USER, "previews grow old");
        leap((DAYS + 1) * 86_400_000);
        self.state().forge.pulls.iter_mut().for_each(|pull| pull.is_stale = true);
    }
}
