//! What an owner still has to set up, judged from the installation's state. Pure.

use std::sync::Arc;

use bko_api::Caller;
use bko_apps_core::api::App;
use bko_apps_core::config::{Config, RoutingMode, SSLIP_SUFFIX, is_own_domain};
use bko_apps_notify::Ledger;
use bko_backup_cluster::{Coverage, Status};
use kube::ResourceExt as _;
use schemars::JsonSchema;
use serde::Serialize;

use crate::data::ops::safety::is_ephemeral;

/// A public catalogue in a format that the importer reads. It is only suggested, and never contacted by default.
const SUGGESTED_CATALOGUE: &str = "https://github.com/Dokploy/templates";
const SETTINGS_UNREADABLE: &str = "The installation's settings cannot be read.";

/// The state that the steps are judged from. A part that cannot be read is none.
#[derive(Clone, Copy)]
pub(crate) struct Facts<'a> {
    pub(crate) caller: &'a Caller,
    pub(crate) config: Option<&'a Config>,
    pub(crate) backups: Option<&'a Status>,
    pub(crate) notifications: Option<&'a Ledger>,
    pub(crate) apps: Option<&'a [Arc<App>]>,
}

/// The steps that complete an installation.
#[derive(Debug, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub(crate) struct SetupGuide {
    /// In the suggested order. A person without a password has no step `two-factor`.
    steps: Vec<Step>,
    /// A warning, while it is known that no verified backup would survive the loss of the server.
    server_loss: Option<String>,
}

/// One thing to set up.
#[derive(Debug, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[schemars(rename = "SetupStep")]
struct Step {
    /// `domain`, `backup`, `notifications`, `two-factor`, `templates` or `app`.
    name: &'static str,
    /// What to do, in a few words.
    title: &'static str,
    #[serde(flatten)]
    verdict: Verdict,
}

/// How a step stands, and how to complete it.
#[derive(Debug, Serialize, JsonSchema)]
#[schemars(rename = "SetupVerdict")]
struct Verdict {
    state: State,
    /// Why an open step matters, or why the state is unknown.
    detail: Option<String>,
    /// The command that completes an open step. The user replaces the words in capitals.
    command: Option<String>,
    /// The dashboard's page for an open step, as a path below `/ui`.
    page: Option<String>,
}

/// Whether a step is complete. It is `unknown` if its state cannot be read.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
#[schemars(rename = "SetupState")]
enum State {
    Done,
    Open,
    Unknown,
}

impl Verdict {
    const DONE: Self = Self { state: State::Done, detail: None, command: None, page: None };

    fn open(why: impl Into<String>) -> Self {
        Self { state: State::Open, detail: Some(why.into()), ..Self::DONE }
    }

    fn unknown(why: &str) -> Self {
        Self { state: State::Unknown, detail: Some(why.into()), ..Self::DONE }
    }

    fn with_command(self, arguments: &str) -> Self {
        Self { command: Some(format!("bko-install {arguments}")), ..self }
    }

    fn with_page(self, path: impl Into<String>) -> Self {
        Self { page: Some(path.into()), ..self }
    }
}

impl SetupGuide {
    pub(crate) fn of(facts: Facts<'_>) -> Self {
        let all = [
            ("domain", "Use your own domain", Some(domain(facts.config))),
            ("backup", "Back up to an outside location", Some(backup(facts.config, facts.backups))),
            ("notifications", "Add a notification channel", Some(notifications(facts.notifications))),
            ("two-factor", "Turn on two-factor authentication", two_factor(facts.caller)),
            ("templates", "Add a catalogue of templates", Some(templates(facts.config))),
            ("app", "Deploy your first app", Some(first_app(facts.apps))),
        ];
        let steps = all.into_iter().filter_map(|(name, title, verdict)| Some(Step { name, title, verdict: verdict? }));
        Self { steps: steps.collect(), server_loss: server_loss(facts.config, facts.backups) }
    }
}

fn domain(config: Option<&Config>) -> Verdict {
    let Some(Config { routing, dedicated_cluster, .. }) = config else { return Verdict::unknown(SETTINGS_UNREADABLE) };
    if is_own_domain(&routing.domain) {
        return Verdict::DONE;
    }
    let why = "A domain gives your apps lasting addresses, for which you can get certificates that browsers trust. \
         Point the DNS record `*.DOMAIN` at the platform first.";
    // Only the edge on a server's own ports gets such a name by default.
    let is_one_server = *dedicated_cluster && routing.domain.ends_with(SSLIP_SUFFIX);
    Verdict::open(why).with_command(match routing.mode {
        _ if is_one_server => "cluster setup --domain DOMAIN",
        RoutingMode::None => "cluster init --set apps.routing.mode=edge --set apps.routing.domain=DOMAIN",
        _ => "cluster init --set apps.routing.domain=DOMAIN",
    })
}

/// Only the status knows on which disk a folder is.
fn coverage(config: &Config, backups: Option<&Status>) -> Coverage {
    let url = &config.backup.url;
    backups.filter(|backups| backups.url == *url).map_or_else(|| Coverage::of(url), Status::coverage)
}

/// Whether the location is an outside one, and holds an archive that was read back.
fn is_verified_outside(backups: &Status) -> bool {
    backups.coverage() == Coverage::Outside && backups.outcome.last_success.is_some()
}

fn backup(config: Option<&Config>, backups: Option<&Status>) -> Verdict {
    let Some(config) = config else { return Verdict::unknown(SETTINGS_UNREADABLE) };
    if coverage(config, backups) != Coverage::Outside {
        let why = "Only a backup in another place brings your apps and their data back if the server is lost.";
        return Verdict::open(why).with_page("/backups/location");
    }
    match backups {
        None => Verdict::unknown("The status of the backups cannot be read."),
        Some(backups) if is_verified_outside(backups) => Verdict::DONE,
        Some(_) => Verdict::open("The location is set, but it counts only once a backup there has been verified.")
            .with_command("cluster backup")
            .with_page("/backups"),
    }
}

fn server_loss(config: Option<&Config>, backups: Option<&Status>) -> Option<String> {
    // A restore drill is meant to back nothing up.
    let config = config.filter(|config| !config.drill)?;
    let unverified = "the loss of this server is not covered, because no outside backup has been verified yet";
    let is_unverified = backups.is_some_and(|backups| !is_verified_outside(backups));
    coverage(config, backups).warning().or_else(|| is_unverified.then(|| unverified.to_owned()))
}

/// The console may not read the receivers' Secret. The ledger names them, and says whether a message has arrived.
fn notifications(ledger: Option<&Ledger>) -> Verdict {
    let Some(Ledger { receivers, .. }) = ledger else {
        return Verdict::unknown("The state of notifications cannot be read.");
    };
    if receivers.values().any(|receiver| receiver.delivered_at.is_some()) {
        return Verdict::DONE;
    }
    if !receivers.is_empty() {
        let why = "No message has reached a receiver yet, so you may not hear of failures. This command shows why.";
        return Verdict::open(why).with_command("cluster notify list");
    }
    let why = "Without one, nobody hears of a failed deploy, a failed backup or a full disk. \
         In place of `--slack`, you can use `--webhook` or `--mail`.";
    Verdict::open(why).with_command("cluster notify add team --slack")
}

/// None for a person without a password, whose identity provider asks for the second factor.
fn two_factor(caller: &Caller) -> Option<Verdict> {
    let is_token = caller.id.is_none() || caller.token.is_some();
    if is_token {
        return Some(Verdict::unknown("A token cannot see this. Sign in with your own account."));
    }
    let why = "Without it, your password alone gives control of every app and its data.";
    Some(if caller.has_two_factor? { Verdict::DONE } else { Verdict::open(why).with_page("/account/two-factor") })
}

fn templates(config: Option<&Config>) -> Verdict {
    let Some(config) = config else { return Verdict::unknown(SETTINGS_UNREADABLE) };
    if config.catalogue.is_some() {
        return Verdict::DONE;
    }
    let why = "A catalogue lets you deploy ready-made apps such as Ghost. \
         This command names Dokploy's, which is other people's code and is downloaded from GitHub.";
    Verdict::open(why).with_command(&format!("cluster init --set apps.templates.repository={SUGGESTED_CATALOGUE}"))
}

fn first_app(apps: Option<&[Arc<App>]>) -> Verdict {
    let Some(apps) = apps else { return Verdict::unknown("The apps cannot be listed.") };
    let lasting = || apps.iter().filter(|app| !is_ephemeral(app));
    if lasting().any(|app| app.status.as_ref().is_some_and(|status| status.live_release.is_some())) {
        return Verdict::DONE;
    }
    match lasting().map(|app| app.name_any()).min() {
        Some(name) => Verdict::open(format!("`{name}` has no live release yet.")).with_page(format!("/apps/{name}")),
        None => Verdict::open("A live app shows that the platform works from the deploy to the address.")
            .with_page("/apps/-/new"),
    }
}

#[cfg(test)]
mod tests;
