//! What an imported stack will run and publish, for a person to check before a deploy. It is read from the settings
//! that were written and from the account of the Compose project, so it promises nothing that they lack. Pure.

use std::collections::BTreeMap;
use std::fmt::{self, Display, Formatter};

use bko_apps_core::validate::WEB;
use indexmap::IndexSet;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::account::{Entry, Outcome};
use super::choice::Database;

/// How many lost keys the line "Kept:" names.
const LOSSES_SHOWN: usize = 3;

/// What a stack runs, publishes and needs.
#[derive(Clone, Debug, PartialEq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[schemars(rename = "StackSummary")]
pub(crate) struct Summary {
    /// The image of each process that has its own.
    pub(crate) images: BTreeMap<String, String>,
    /// Its public hosts.
    pub(crate) hosts: Vec<PublicHost>,
    /// Its public TCP and UDP ports. Each needs an administrator's grant.
    pub(crate) ports: Vec<OpenPort>,
    /// The kind of each add-on, by its name.
    pub(crate) addons: BTreeMap<String, String>,
    /// The services that can run as a process or as an add-on.
    pub(crate) databases: Vec<Database>,
    /// Whether it needs the consent to root.
    pub(crate) root: RootNeed,
    /// The config vars that must be set before a release.
    pub(crate) required: Vec<String>,
    /// The config vars that processes read, and that have no value unless they are set.
    pub(crate) optional: Vec<String>,
    /// The keys that `account` calls lost, each with the reason.
    pub(crate) unsupported: Vec<String>,
    /// Whether `account` calls nothing lost.
    pub(crate) whole: bool,
    /// What has become of each service, key, port, label, variable and mounted file.
    pub(crate) account: Vec<Entry>,
}

/// A public host of a stack.
#[derive(Clone, Debug, PartialEq, Deserialize, Serialize, JsonSchema)]
pub(crate) struct PublicHost {
    /// The process that it leads to.
    pub(crate) process: String,
    /// The name of the site. The app's own host has none.
    pub(crate) site: Option<String>,
    /// Who may open it.
    pub(crate) access: String,
}

/// A public port of a stack.
#[derive(Clone, Debug, PartialEq, Deserialize, Serialize, JsonSchema)]
pub(crate) struct OpenPort {
    /// The process that it leads to.
    pub(crate) process: String,
    /// Such as `1883` or `53/udp`.
    pub(crate) port: String,
}

/// Whether a stack runs as root.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub(crate) enum RootNeed {
    /// Every process names another user.
    No,
    /// That depends on an image, which is not pulled yet.
    Possible,
    /// A process does.
    Yes,
}

impl RootNeed {
    fn of(process: &Value) -> Self {
        match (process["user"].as_str(), process["image"].as_str()) {
            (Some(user), _) if matches!(user.split(':').next(), Some("root" | "0")) => Self::Yes,
            (None, Some(image)) if image.split('/').any(|part| part == "linuxserver") => Self::Yes,
            (None, Some(_)) => Self::Possible,
            _ => Self::No,
        }
    }
}

fn lost(account: &[Entry]) -> impl Iterator<Item = &Entry> {
    account.iter().filter(|entry| entry.outcome == Outcome::Lost)
}

/// The text of the line "Kept:". The account covers only the Compose project, and not what the app's code needs.
fn kept(account: &[Entry]) -> String {
    let keys: IndexSet<&str> = lost(account).map(|entry| entry.key.as_str()).collect();
    let shown = Vec::from_iter(keys.iter().copied().take(LOSSES_SHOWN)).join(", ");
    match keys.len() {
        0 => "no known loss in the Compose project; your code is not checked".to_owned(),
        count if count <= LOSSES_SHOWN => format!("all but {shown}"),
        count => format!("all but {shown} and {} more", count - LOSSES_SHOWN),
    }
}

impl Summary {
    pub(super) fn of(settings: &Value, required: &[String], account: Vec<Entry>) -> Self {
        let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
        let bindings = settings["bindings"].as_array().into_iter().flatten();
        let sentence = |entry: &Entry| format!("{}: {}", entry.key, entry.reason.as_deref().unwrap_or_default());
        let unsupported: IndexSet<String> = lost(&account).map(sentence).collect();
        let mut summary = Self {
            images: BTreeMap::new(),
            hosts: Vec::new(),
            ports: Vec::new(),
            addons: bindings.map(|binding| (text(&binding["name"]), text(&binding["kind"]))).collect(),
            databases: Vec::new(),
            root: RootNeed::No,
            required: required.to_vec(),
            optional: Vec::new(),
            whole: unsupported.is_empty(),
            unsupported: unsupported.into_iter().collect(),
            account,
        };
        for (name, process) in settings["processes"].as_object().into_iter().flatten() {
            summary.images.extend(process["image"].as_str().map(|image| (name.clone(), image.to_owned())));
            summary.root = summary.root.max(RootNeed::of(process));
            let host = |site: Option<String>| PublicHost { process: name.clone(), site, access: "public".into() };
            if name == WEB && settings["exposure"] != "internal" {
                summary.hosts.insert(0, host(None));
            }
            let sites = process["sites"].as_object().into_iter().flatten();
            summary.hosts.extend(sites.map(|(site, _)| host(Some(site.clone()))));
            for open in process["publicPorts"].as_array().into_iter().flatten() {
                let suffix = if open["transport"] == "udp" { "/udp" } else { "" };
                summary.ports.push(OpenPort { process: name.clone(), port: format!("{}{suffix}", open["port"]) });
            }
        }
        summary
    }
}

impl Display for Summary {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        let hosts = self.hosts.iter().map(|PublicHost { process, site, access }| match site {
            Some(site) => format!("the site {site} leads to {process} ({access})"),
            None => format!("the app's own host leads to {process} ({access})"),
        });
        let root = match self.root {
            RootNeed::No => "not needed",
            RootNeed::Possible => "needed if an image has no other user, as most have not",
            RootNeed::Yes => "needed",
        };
        let rows: [(&str, Vec<String>); 8] = [
            ("Images:", self.images.iter().map(|(process, image)| format!("{image} as {process}")).collect()),
            ("Add-ons:", self.addons.iter().map(|(name, kind)| format!("{kind} {name}")).collect()),
            ("Public hosts:", hosts.collect()),
            (
                "Public ports:",
                self.ports.iter().map(|open| format!("{} leads to {}", open.port, open.process)).collect(),
            ),
            ("Root:", vec![root.to_owned()]),
            ("Must be set:", self.required.clone()),
            ("May be set:", self.optional.clone()),
            ("Kept:", vec![kept(&self.account)]),
        ];
        for (heading, lines) in rows {
            let lines = if lines.is_empty() { "none".to_owned() } else { lines.join(&format!("\n{:15}", "")) };
            writeln!(f, "{heading:15}{lines}")?;
        }
        Ok(())
    }
}
