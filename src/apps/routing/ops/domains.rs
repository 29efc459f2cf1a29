//! The hosts of an app. Shell.

mod edit;
mod state;
mod uploaded;

use std::time::Duration;

use bko_apps_core::api::{App, DnsState, DomainStatus, Issuer};
use bko_apps_core::config::{Config, RoutingMode};
use k8s_openapi::jiff::Timestamp;

pub(crate) use self::edit::host;
pub use self::state::trouble;
use self::state::{TAKEN, describe, only};
pub(crate) use self::state::{is_refused, is_secure};
use crate::deploy::ops::change::{assign, check, observed, write};
use crate::ops::context::{Context, Failure, Outcome, POLL_INTERVAL, Reason, because, instant, refused, usage};
use crate::ops::version;

/// How long `add` waits for what DNS says, and for an uploaded certificate to be taken.
const FIRST_WORD_TIMEOUT: Duration = Duration::from_secs(15);

/// Where the certificate of a host comes from. It has no `Debug`, since it may hold a key.
pub enum Certificate {
    /// One of the installation's issuers.
    Issuer(Issuer),
    /// A Secret that the project has.
    Secret(String),
    /// The user's own, which becomes such a Secret.
    Uploaded {
        /// The certificate and its intermediates in PEM.
        chain: Vec<u8>,
        /// Its key in PEM.
        key: Vec<u8>,
    },
}

/// All hosts of the app, its own first.
pub async fn list(ctx: &Context) -> Outcome<Vec<DomainStatus>> {
    Ok(describe(&ctx.app().await?, &ctx.config().await?))
}

/// Adds hosts, or changes their certificate. With `wait`, it returns once the controller has looked at them. If another
/// project has one, none is added.
pub async fn add(
    ctx: &Context,
    hosts: &[String],
    certificate: Option<Certificate>,
    wait: bool,
) -> Outcome<Vec<DomainStatus>> {
    let (before, config) = (ctx.app().await?, ctx.config().await?);
    let hosts = edit::further_hosts(hosts, &config.routing.domain)?;
    if certificate.is_some() {
        needs_edge(&config, "a certificate")?;
    }
    let edit = |app: &mut App| {
        edit::add(app, &hosts, certificate.as_ref());
        check(app, Some(&config))
    };
    // No key is stored for an App that would be refused.
    version::check(ctx, &before)?;
    edit(&mut before.clone())?;
    let not_after = match &certificate {
        Some(Certificate::Uploaded { chain, key }) => Some(uploaded::store(ctx, &hosts, chain, key).await?),
        Some(Certificate::Secret(name)) => uploaded::check_secret(ctx, &hosts, name).await.map(Some)?,
        _ => None,
    };
    let app = write(ctx, &[], &edit).await?;
    uploaded::discard_unused(ctx, &before, &app).await;
    if !wait {
        return Ok(only(&hosts, &app, &config));
    }
    let found = first_word(ctx, &app, &config, &hosts, not_after).await?;
    take_back_if_refused(&ctx.based_on(None), &before, &found).await?;
    let Some(one) = found.iter().find(|one| one.reason.is_some() && lacks(one, not_after)) else { return Ok(found) };
    Err(because(Reason::Refused, format!("the certificate is not served: {}", trouble(one).unwrap_or_default())))
}

/// Waits for the controller, and then a while for DNS and for the user's certificate, which ends at `not_after`.
async fn first_word(
    ctx: &Context,
    written: &App,
    config: &Config,
    hosts: &[String],
    not_after: Option<Timestamp>,
) -> Outcome<Vec<DomainStatus>> {
    let (mut app, start) = (observed(ctx, written).await?, instant());
    loop {
        let found = only(hosts, &app, config);
        let is_known = |one: &DomainStatus| one.dns != DnsState::Unknown && !lacks(one, not_after);
        let is_final = config.routing.mode != RoutingMode::Edge || found.iter().any(is_refused);
        if is_final || found.iter().all(is_known) || start.elapsed() > FIRST_WORD_TIMEOUT {
            return Ok(found);
        }
        tokio::time::sleep(POLL_INTERVAL).await;
        app = ctx.app().await?;
    }
}

/// Whether a host is served with another certificate than the user's.
fn lacks(host: &DomainStatus, not_after: Option<Timestamp>) -> bool {
    host.served && not_after.is_some() && host.not_after.as_ref().map(|end| end.0) != not_after
}

async fn take_back_if_refused(ctx: &Context, before: &App, added: &[DomainStatus]) -> Outcome {
    let Some(first) = added.iter().find(|one| is_refused(one)) else { return Ok(()) };
    let going = added.iter().filter(|one| is_refused(one) || !before.spec.domains.contains(&one.host));
    take_out(ctx, &Vec::from_iter(going.map(|one| one.host.clone()))).await?;
    Err(refusal(first))
}

/// Why a host that [`is_refused`] was taken out again.
pub(crate) fn refusal(added: &DomainStatus) -> Failure {
    let host = &added.host;
    let (why, hint) = match added.reason.as_deref() {
        Some(TAKEN) => {
            ("belongs to another project", format!("its owner can release it with `app domains remove {host}`"))
        }
        _ => (
            "exceeds the limit of hosts per app",
            "remove other hosts first; see `bko-install app domains list`".into(),
        ),
    };
    refused(format!("{host} {why}, so no host was added")).hint(hint)
}

/// Removes hosts, with the keys that were uploaded for them. Returns their names.
pub async fn remove(ctx: &Context, hosts: &[String], wait: bool) -> Outcome<Vec<String>> {
    let before = ctx.app().await?;
    let own = ctx.config().await.ok().map(|config| format!("{}.{}", ctx.name, config.routing.domain));
    let hosts =
        hosts.iter().map(|text| edit::existing_host(&before, own.as_deref(), text)).collect::<Outcome<Vec<_>>>()?;
    let app = take_out(ctx, &hosts).await?;
    for host in hosts.iter().filter(|host| !edit::added(&before).contains(host)) {
        ctx.warn(format!("the next deploy adds {host} again if shpyrd.yaml still lists it"));
    }
    if wait {
        observed(ctx, &app).await?;
    }
    Ok(hosts)
}

async fn take_out(ctx: &Context, hosts: &[String]) -> Outcome<App> {
    let before = ctx.app().await?;
    let app = assign(ctx, &|app| edit::remove(app, hosts)).await?;
    uploaded::discard_unused(ctx, &before, &app).await;
    Ok(app)
}

/// Refuses to wait for certificates that nothing would report.
pub(crate) async fn can_await(ctx: &Context) -> Outcome {
    needs_edge(&ctx.config().await?, "--wait")
}

/// Refuses what only the platform's own edge can do.
pub(crate) fn needs_edge(config: &Config, what: &str) -> Outcome {
    if config.routing.mode == RoutingMode::Edge {
        return Ok(());
    }
    let failure = usage(format!("{what} needs the platform's edge proxy, which this installation does not use"));
    Err(failure.hint("ask an administrator to enable it with `bko-install cluster init --set apps.routing.mode=edge`"))
}
