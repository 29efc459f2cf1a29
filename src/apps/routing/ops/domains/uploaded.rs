//! The certificates that users bring, as Secrets of the project. Keys go in and never come out. Shell.

use bko_apps_certificates::Pair;
use bko_apps_core::api::{App, label};
use bko_apps_core::edge;
use bko_base::error::{Code, Failure};
use bko_base::{dns, printable};
use k8s_openapi::ByteString;
use k8s_openapi::api::core::v1::Secret;
use k8s_openapi::jiff::Timestamp;
use kube::ResourceExt as _;
use kube::api::DeleteParams;

use crate::ops::context::{Context, Outcome, ask, timestamp, unless, usage};

const CHAIN: &str = "tls.crt";
const KEY: &str = "tls.key";

/// Gives each host a Secret of its own, if the pair serves all of them. Returns when the certificate ends.
pub(super) async fn store(ctx: &Context, hosts: &[String], chain: &[u8], key: &[u8]) -> Outcome<Timestamp> {
    let pair = check(hosts, chain, key)?;
    for host in hosts {
        put(ctx, &edge::certificate_name(&ctx.name, host), &pair.certificate, &pair.key).await?;
    }
    Ok(pair.not_after)
}

/// The same check of a Secret that the project has.
pub(super) async fn check_secret(ctx: &Context, hosts: &[String], name: &str) -> Outcome<Timestamp> {
    let (space, shown) = (&ctx.namespace, printable::line(name, 80));
    let secret = if dns::is_name(name) { ctx.get::<Secret>(name).await? } else { None };
    let mut data = secret.and_then(|secret| secret.data).unwrap_or_default();
    let (chain, key) = data.remove(CHAIN).zip(data.remove(KEY)).ok_or_else(|| {
        let failure = usage(format!("namespace {space} has no Secret \"{shown}\" with {CHAIN} and {KEY}"));
        failure.hint(format!("create it with `kubectl -n {space} create secret tls`, or pass --certificate and --key"))
    })?;
    Ok(check(hosts, &chain.0, &key.0)?.not_after)
}

fn check(hosts: &[String], chain: &[u8], key: &[u8]) -> Outcome<Pair> {
    let mut last = Err(usage("no host was specified"));
    for host in hosts {
        let pair = bko_apps_certificates::check(chain, key, host, timestamp());
        last = Ok(pair.map_err(|failure| Failure::new(Code::Usage, *failure.problem))?);
    }
    last
}

async fn put(ctx: &Context, name: &str, chain: &str, key: &str) -> Outcome {
    let edited = || async {
        let mut secret = ctx.get::<Secret>(name).await?.unwrap_or_default();
        secret.type_.get_or_insert_with(|| "kubernetes.io/tls".into());
        secret.data = Some([(CHAIN, chain), (KEY, key)].map(|(key, pem)| (key.into(), ByteString(pem.into()))).into());
        secret.labels_mut().insert(label::APP.into(), ctx.name.clone());
        Ok(secret)
    };
    ctx.update(&format!("write Secret {name}"), name, edited).await.map(drop)
}

/// Deletes the Secrets of [`store`] that the App no longer names. A developer may delete none, and so empties them.
pub(super) async fn discard_unused(ctx: &Context, before: &App, now: &App) {
    let is_named = |app: &App, name: &String| app.spec.tls.iter().any(|one| one.secret_name.as_ref() == Some(name));
    let (secrets, params) = (ctx.api::<Secret>(), DeleteParams::default());
    for one in &before.spec.tls {
        let name = edge::certificate_name(&ctx.name, &one.host);
        if is_named(before, &name)
            && !is_named(now, &name)
            && ask("delete a Secret", unless(404, secrets.delete(&name, &params))).await.is_err()
            && put(ctx, &name, "", "").await.is_err()
        {
            ctx.warn(format!("Secret {name} still contains the key of {}; delete the Secret", one.host));
        }
    }
}
