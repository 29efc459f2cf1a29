//! `cluster owner-link`: the one-time link on which the first owner signs up. Shell.
//!
//! The console is asked through a port forward, so neither DNS nor a certificate has to work yet.

use std::time::Duration;

use bko_api::console::{CREATE_OWNER_LINK, GET_WORKSPACE};
use bko_base::error::refused;
use bko_engine::cli::{Global, Output, OutputArgs, connect, report};
use serde_json::json;

use super::admin_token;
use super::dashboard::{public_url, url};
use super::forward::Forward;
use crate::Outcome;
use crate::client::Client;
use crate::error::{failed, is_temporary};

/// For a console that has just started to reach its database, and to migrate it.
const ATTEMPTS: u32 = 15;
const PAUSE: Duration = Duration::from_secs(1);

#[derive(clap::Args)]
pub struct LinkArgs {
    #[command(flatten)]
    pub(super) output: OutputArgs,
}

pub(super) async fn run(args: &OutputArgs, global: &Global) -> Outcome {
    let (url, seconds) = owner_link(connect::connect(global).await?).await?;
    if args.output == Output::Json {
        return report::print_json(&json!({"url": url, "expiresInSeconds": seconds}));
    }
    let minutes = seconds / 60;
    report::message(
        global,
        &format!("Open this link to sign up as the first owner. It works once, for {minutes} minutes:"),
    );
    report::print(&url)
}

/// A new link, and the seconds for which it holds.
///
/// # Errors
/// When there is an owner, or the console has no public address or cannot be asked.
pub async fn owner_link(cluster: kube::Client) -> Outcome<(String, i64)> {
    let public = public_url(&cluster).await?.ok_or_else(|| {
        let hint = "set console.url, or run `bko-install people add EMAIL --role owner` with the admin token";
        refused("the console has no public address").hint(hint)
    })?;
    let (forward, console) = reach(cluster).await?;
    let link = forward.during(console.call(CREATE_OWNER_LINK, &[]).send()).await?;
    Ok((url(&public.parse().map_err(failed)?, &link.path)?, link.expires_in_seconds))
}

/// Whether the console of a cluster has an owner.
///
/// # Errors
/// When it cannot be asked. A disabled admin token is a refusal.
pub async fn has_owner(cluster: kube::Client) -> Outcome<bool> {
    let (forward, console) = reach(cluster).await?;
    let mut attempts = 1;
    loop {
        match forward.during(console.call(GET_WORKSPACE, &[]).send()).await {
            Err(failure) if attempts < ATTEMPTS && is_temporary(&failure) => tokio::time::sleep(PAUSE).await,
            answer => return Ok(!answer?.owners.is_empty()),
        }
        attempts += 1;
    }
}

/// A client with the admin token, which works while the port forward runs.
pub(super) async fn reach(cluster: kube::Client) -> Outcome<(Forward, Client)> {
    let token = admin_token::token(&admin_token::read(&cluster).await?).ok_or_else(|| {
        refused("the admin token is disabled").hint("create a new one with `bko-install cluster token --enable`")
    })?;
    let forward = Forward::open(cluster, Some(0)).await?;
    let console = Client::new(forward.url()?.parse().map_err(failed)?, &[])?.with_token(&token)?;
    Ok((forward, console))
}
