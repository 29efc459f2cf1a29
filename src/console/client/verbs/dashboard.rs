//! `cluster dashboard`: a one-time link of the admin token, at the public address or through a port forward. Shell.

use std::io::IsTerminal as _;
use std::time::Duration;

use bko_api::console::{CREATE_ADMIN_LINK, GET_CONFIG};
use bko_engine::cli::exit::{Code, Failure};
use bko_engine::cli::{Global, Output, OutputArgs, connect, report};
use bko_runtime::os::Stops;
use clap::Args;
use k8s_openapi::api::core::v1::ConfigMap;
use kube::Api;
use serde_json::{Value, json};

use super::admin_token::{self, NAMESPACE, ask};
use super::forward::Forward;
use super::login::browse;
use crate::Outcome;
use crate::address::Address;
use crate::client::Client;
use crate::error::failed;
use crate::saved::named_authorities;

/// For the public address to say who it is.
const PATIENCE: Duration = Duration::from_secs(5);

#[derive(Args)]
pub struct DashboardArgs {
    /// Only print the link
    #[arg(long)]
    no_open: bool,
    /// Forward this port of 127.0.0.1 until Ctrl-C, even if the public address works. 0 picks a free port
    #[arg(long, value_name = "PORT")]
    port: Option<u16>,
    #[command(flatten)]
    pub(super) output: OutputArgs,
}

pub(super) async fn run(args: &DashboardArgs, global: &Global) -> Outcome {
    let cluster = connect::connect(global).await?;
    let secret = admin_token::read(&cluster).await?;
    let token = admin_token::token(&secret).ok_or_else(|| {
        let hint =
            "sign in with your own account, or create a new admin token with `bko-install cluster token --enable`";
        Failure { code: Code::Refused, ..failed("the admin token is disabled").hint(hint) }
    })?;
    if let Some(url) = public_url(&cluster).await?.filter(|_| args.port.is_none()) {
        match reach(&url, &secret.metadata.uid.unwrap_or_default()).await {
            Ok(console) => return open(args, global, console.with_token(&token)?, false).await,
            Err(failure) => {
                let why = failure.error.map(|error| error.to_string()).unwrap_or_default();
                report::message(global, &format!("The public address is not used: {why}."));
            }
        }
    }
    let (forward, mut stops) = (Forward::open(cluster, args.port).await?, Stops::listen()?);
    let console = Client::new(forward.url()?.parse().map_err(failed)?, &[])?.with_token(&token)?;
    let stay = async {
        open(args, global, console, true).await?;
        report::message(global, "The port is forwarded to the console until you press Ctrl-C.");
        std::future::pending().await
    };
    tokio::select! {
        ended = stay => ended,
        () = forward.serve(global) => Ok(()),
        _ = stops.next() => Ok(()),
    }
}

pub(super) async fn public_url(cluster: &kube::Client) -> Outcome<Option<String>> {
    let maps = Api::<ConfigMap>::namespaced(cluster.clone(), NAMESPACE);
    let map = ask(&format!("read ConfigMap {NAMESPACE}/console"), maps.get_opt("console")).await?;
    let map = map.ok_or_else(|| admin_token::no_console("the console is not installed".into()))?;
    let text = map.data.unwrap_or_default().remove("settings.json").unwrap_or_default();
    let settings: Value = serde_json::from_str(&text).unwrap_or_default();
    Ok(settings["url"].as_str().filter(|url| !url.is_empty()).map(str::to_owned))
}

/// The token is sent only after this, since the address may lead to the console of another cluster.
pub(super) async fn reach(url: &str, instance: &str) -> Outcome<Client> {
    let address: Address = url.parse().map_err(failed)?;
    let console = Client::new(address, named_authorities()?.unwrap_or_default().as_bytes())?;
    let config = console.call(GET_CONFIG, &[]).timeout(PATIENCE).send().await?;
    if config.instance != instance {
        return Err(failed(format!("{} is not the console of this cluster", console.address())));
    }
    Ok(console)
}

async fn open(args: &DashboardArgs, global: &Global, console: Client, is_forwarded: bool) -> Outcome {
    let link = console.call(CREATE_ADMIN_LINK, &[]).send().await?;
    let (url, seconds) = (url(console.address(), &link.path)?, link.expires_in_seconds);
    if args.output.output == Output::Json {
        return report::print_json(&json!({"url": url, "expiresInSeconds": seconds, "forwarded": is_forwarded}));
    }
    report::message(
        global,
        &format!("This link signs you in with the admin token. It works once, for {seconds} seconds:"),
    );
    report::print(&url)?;
    if !args.no_open && std::io::stdout().is_terminal() {
        browse(&url);
    }
    Ok(())
}

/// The path comes from a server, and a program of this machine gets it.
pub(super) fn url(console: &Address, path: &str) -> Outcome<String> {
    if !path.starts_with('/') || !path.bytes().all(|byte| byte.is_ascii_graphic()) {
        return Err(failed(format!("{console} did not return a valid link")));
    }
    Ok(format!("{console}{path}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_link_stays_at_the_console_that_was_asked() {
        let of = |path| url(&"http://127.0.0.1:8082".parse().unwrap(), path).ok();
        assert_eq!(of("/auth/link#a").as_deref(), Some("http://127.0.0.1:8082/auth/link#a"));
        assert_eq!(["@other.test", "/\x1b[2J", ""].map(of), [None, None, None]);
    }
}
