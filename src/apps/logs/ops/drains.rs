//! The log drains of an app. Shell.
//!
//! No value that is returned holds a header, or what follows the host in a URL.

use std::collections::BTreeMap;

use bko_apps_core::api::{LogDrain, LogDrainSpec, label};
use bko_apps_core::config::NAMESPACE;
use bko_apps_core::project::{self, FORWARDER};
use bko_apps_drains::target::{self, MOST_DRAINS, Target};
use bko_base::dns;
use k8s_openapi::api::core::v1::Secret;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{ObjectMeta, Time};
use kube::api::{DeleteParams, PostParams};
use kube::{Resource as _, ResourceExt as _};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::ops::context::{Context, Outcome, Reason, ask, because, ready, refused, until, usage, uuid};
use crate::ops::version;
use crate::projects::ops::lifecycle;

/// What to say while no forwarder is installed.
pub(crate) const SWITCH_ON: &str = "the log forwarder is not installed, so no logs are sent; ask an administrator to enable it with `bko-install \
     cluster init --set apps.drains.enabled=true`";
const LONGEST_NAME: usize = 40;
const MOST_PROCESSES: usize = 32;

/// A drain to add.
#[derive(Default, Deserialize, Serialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct NewDrain {
    /// `https://…`, `syslog://HOST:PORT`, `syslog+tls://HOST:PORT`, or `http://…` in an allowed network.
    /// A user and a password become a header.
    pub url: String,
    /// Default: the host, with hyphens.
    pub name: Option<String>,
    /// `json` (the default), `loki` or `betterstack` for HTTP; `syslog` (the default) or `syslog-lines` for syslog.
    pub format: Option<String>,
    /// HTTP headers, or `Structured-Data` for syslog. They are kept in a Secret, and never shown.
    #[serde(default)]
    pub headers: BTreeMap<String, String>,
    /// Process types whose logs are sent. Default: all.
    #[serde(default)]
    pub processes: Vec<String>,
}

/// A drain, without its credentials.
#[derive(Debug, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Drain {
    /// Its name.
    pub name: String,
    /// The receiver, without path and query.
    pub url: String,
    /// `json`, `loki`, `betterstack`, `syslog` or `syslog-lines`.
    pub format: String,
    /// Process types whose logs are sent; none means all.
    pub processes: Vec<String>,
    /// The Secret with its headers.
    pub headers_from: Option<String>,
    /// `Pending`, `Active` or `Failing`.
    pub phase: String,
    /// Why, in one word.
    pub reason: String,
    /// The same for people.
    pub message: String,
    /// Lines that the receiver has taken.
    pub sent: i64,
    /// Deliveries that have failed.
    pub errors: i64,
    /// Gaps that were announced.
    pub gaps: i64,
    /// What the last of them said.
    pub last_gap: Option<String>,
    /// When it was announced.
    pub last_gap_at: Option<Time>,
    /// When the receiver last took lines.
    pub last_delivery_at: Option<Time>,
    /// When it was added.
    pub created_at: Option<Time>,
    /// For `If-Match`.
    pub version: String,
}

/// The drains of an app.
#[derive(Debug, Deserialize, Serialize, JsonSchema)]
pub struct Drains {
    /// Whether the forwarder is installed, unless the caller may not read that.
    pub enabled: Option<bool>,
    /// By name.
    pub drains: Vec<Drain>,
}

/// All of them.
pub async fn list(ctx: &Context) -> Outcome<Drains> {
    ctx.app().await?;
    let (enabled, all) = (is_enabled(ctx).await, ctx.list::<LogDrain>("").await?);
    Ok(Drains { enabled, drains: all.iter().map(|drain| describe(drain, enabled)).collect() })
}

/// Adds a drain. With `wait`, it is returned once the forwarder has seen it, if one is known to be installed.
pub async fn add(ctx: &Context, new: NewDrain, wait: bool) -> Outcome<Drain> {
    let (mut drain, headers) = new.check(&uuid()?[..8]).map_err(usage)?;
    let name = drain.name_any();
    // So it ends with the App, also with one that kubectl deletes.
    drain.owner_references_mut().extend(ctx.app().await?.owner_ref(&()));
    // A project of an earlier release lacks these. If the caller may not write them, the status says who can.
    for object in project::forwarder_access(&ctx.name) {
        let _ = lifecycle::apply(ctx, &object).await;
    }
    let others = ctx.list::<LogDrain>("").await?;
    if others.iter().any(|other| other.name_any() == name) {
        return Err(
            refused(format!("drain \"{name}\" already exists")).hint("remove that drain, or choose another name")
        );
    }
    if others.len() >= MOST_DRAINS {
        return Err(refused(format!("a project can have at most {MOST_DRAINS} drains")).hint("remove a drain first"));
    }
    drain.labels_mut().insert(label::APP.into(), ctx.name.clone());
    let mut drain = ask(format!("add drain {name}"), ctx.api().create(&PostParams::default(), &drain)).await?;
    if let Err(failure) = keep_headers(ctx, &drain, headers).await {
        let _ = ask("remove the incomplete drain", ctx.api::<LogDrain>().delete(&name, &DeleteParams::default())).await;
        return Err(failure);
    }
    let enabled = is_enabled(ctx).await;
    if wait && enabled == Some(true) {
        let seen = until(|| async { Ok(ctx.get(&name).await?.filter(is_seen)) }).await;
        let silent =
            || because(Reason::Unavailable, format!("drain {name} was added, but the log forwarder is not responding"));
        drain = seen.map_err(|_| silent().hint(format!("see `kubectl -n {NAMESPACE} logs deployment/{FORWARDER}`")))?;
    }
    Ok(describe(&drain, enabled))
}

/// The Secret belongs to the drain, and so goes with it.
async fn keep_headers(ctx: &Context, drain: &LogDrain, headers: BTreeMap<String, String>) -> Outcome {
    let Some(name) = &drain.spec.headers_from else { return Ok(()) };
    let (labels, owner_references) = (drain.metadata.labels.clone(), Some(Vec::from_iter(drain.owner_ref(&()))));
    let metadata = ObjectMeta { name: Some(name.clone()), labels, owner_references, ..ObjectMeta::default() };
    let secret = Secret { metadata, string_data: Some(headers), ..Secret::default() };
    ask(format!("create Secret {name}"), ctx.api().create(&PostParams::default(), &secret)).await.map(drop)
}

/// Removes a drain, and returns it as it was. Lines that wait for it are not sent.
pub async fn remove(ctx: &Context, name: &str) -> Outcome<Drain> {
    check_name(name).map_err(usage)?;
    ctx.app().await?;
    let none = || because(Reason::NotFound, format!("drain \"{name}\" does not exist"));
    let drain = ctx.get::<LogDrain>(name).await?.ok_or_else(|| none().hint("see `bko-install app drains list`"))?;
    version::delete::<LogDrain>(ctx, &format!("remove drain {name}"), name, DeleteParams::background()).await?;
    Ok(describe(&drain, None))
}

/// What was typed for a name may be a URL with a token, so the error does not repeat it.
pub(crate) fn check_name(name: &str) -> Result<(), &'static str> {
    if dns::is_name(name) { Ok(()) } else { Err("expected the name of a drain, as `app drains list` shows it") }
}

async fn is_enabled(ctx: &Context) -> Option<bool> {
    ctx.config().await.ok().map(|config| config.drains)
}

fn is_seen(drain: &LogDrain) -> bool {
    drain.status.as_ref().is_some_and(|status| status.observed_generation >= drain.metadata.generation)
}

impl NewDrain {
    /// The object and its headers. `suffix` keeps its Secret apart from that of an earlier drain of this name.
    fn check(self, suffix: &str) -> Result<(LogDrain, BTreeMap<String, String>), String> {
        let Self { url, name, format, headers, processes } = self;
        if let Some(at) = headers.values().position(|value| value.trim().is_empty()) {
            return Err(format!("header {}: expected a value", at + 1));
        }
        let (url, basic) = target::without_user(&url)?;
        let headers = Vec::from_iter(headers.into_iter().chain(basic.map(|basic| ("Authorization".into(), basic))));
        if processes.len() > MOST_PROCESSES || !processes.iter().all(|process| dns::is_label(process)) {
            return Err(format!("processes: expected up to {MOST_PROCESSES} process types, such as web"));
        }
        let mut spec = LogDrainSpec { url, format, headers_from: None, processes };
        let target = Target::of(&spec)?;
        target.headers(headers.iter().map(|(name, value)| (name.as_str(), value.as_bytes())))?;
        let host = target.host.to_lowercase();
        let name = name.unwrap_or_else(|| {
            let plain = host.chars().map(|c| if c.is_ascii_alphanumeric() { c } else { '-' });
            String::from_iter(plain.take(LONGEST_NAME)).trim_matches('-').into()
        });
        if name.len() > LONGEST_NAME || !dns::is_label(&name) {
            return Err(format!("name: expected up to {LONGEST_NAME} lowercase letters, digits and inner hyphens"));
        }
        spec.headers_from = (!headers.is_empty()).then(|| format!("drain-{name}-{suffix}"));
        Ok((LogDrain::new(&name, spec), headers.into_iter().collect()))
    }
}

fn describe(drain: &LogDrain, enabled: Option<bool>) -> Drain {
    let (spec, status) = (&drain.spec, drain.status.clone().unwrap_or_default());
    let unseen = "the log forwarder has not picked up this drain yet; the forwarder runs only with the value \
         apps.drains.enabled=true";
    // A status outlives the forwarder that wrote it.
    let (phase, (reason, message)) = match (enabled, is_seen(drain)) {
        (Some(false), _) => (None, ("NoForwarder", SWITCH_ON)),
        (Some(true), false) => (None, ("Waiting", "waiting for the log forwarder to pick up this drain")),
        (None, false) => (None, ("Waiting", unseen)),
        (_, true) => (status.phase.as_deref(), ready(&status.conditions)),
    };
    Drain {
        name: drain.name_any(),
        url: target::shown(&spec.url),
        format: Target::of(spec).map_or("", |target| target.format.name()).into(),
        processes: spec.processes.clone(),
        headers_from: spec.headers_from.clone(),
        phase: phase.unwrap_or("Pending").into(),
        reason: reason.into(),
        message: message.into(),
        sent: status.sent,
        errors: status.errors,
        gaps: status.gaps,
        last_gap: status.last_gap,
        last_gap_at: status.last_gap_at,
        last_delivery_at: status.last_delivery_at,
        created_at: drain.creation_timestamp(),
        version: version::of(drain),
    }
}

#[cfg(test)]
mod tests {
    use bko_apps_core::api::DrainStatus;

    use super::*;

    fn checked(url: &str) -> Result<(LogDrain, BTreeMap<String, String>), String> {
        NewDrain { url: url.into(), ..NewDrain::default() }.check("1")
    }

    #[test]
    fn a_password_moves_into_the_secret_and_a_token_is_not_shown() {
        let (drain, headers) = checked("https://u:p@In.Logs.example/canary").unwrap();
        assert_eq!((&*drain.name_any(), &*drain.spec.url), ("in-logs-example", "https://in.logs.example/canary"));
        assert_eq!(headers["Authorization"], "Basic dTpw");
        assert!(!format!("{:?}", describe(&drain, None)).contains("canary"));
        let headers = [("X-Token".into(), " ".into())].into();
        let empty = NewDrain { url: "https://a.example".into(), name: None, format: None, headers, processes: vec![] };
        assert_eq!(empty.check("s").unwrap_err(), "header 1: expected a value");
        assert!(checked("syslog://u:p@a.example").unwrap_err().contains("no headers"));
    }

    #[test]
    fn no_drain_is_active_without_a_forwarder() {
        let (mut drain, _) = checked("syslog://a.example").unwrap();
        drain.status = Some(DrainStatus { phase: Some("Active".into()), ..DrainStatus::default() });
        assert_eq!([Some(true), Some(false)].map(|enabled| describe(&drain, enabled).phase), ["Active", "Pending"]);
    }

    #[test]
    fn a_new_drain_does_not_doubt_a_forwarder_that_is_installed() {
        let (drain, _) = checked("syslog://a.example").unwrap();
        let names_the_value = |enabled| describe(&drain, enabled).message.contains("apps.drains.enabled");
        assert_eq!([Some(true), Some(false), None].map(names_the_value), [false, true, true]);
    }
}
