//! `app open`: the app in a browser, by its route or through a port of this machine. Shell.

use std::io::IsTerminal as _;

use bko_apps_core::project;
use bko_apps_core::validate::WEB;
use clap::Args;
use serde_json::json;

use crate::api::Backend;
use crate::cli::session::Cli;
use crate::data::cli::tunnel;
use crate::ops::{Outcome, failed};
use crate::processes::api::sockets::CONNECT_TO_APP;
use crate::routing::ops::domains;

/// It is taken if it is free, so that the address stays the same.
const PORT: u16 = 8080;

#[derive(Args)]
pub(crate) struct OpenArgs {
    /// Forward this port of 127.0.0.1 to the app until Ctrl-C, even if the app has a route or there is no terminal. 0
    /// picks a free port
    #[arg(long, value_name = "PORT")]
    port: Option<u16>,
}

pub(crate) async fn run(cli: &Cli, args: OpenArgs) -> Outcome {
    let app = &cli.open().await?;
    let status = app.info().await?.status;
    if !status.processes.contains_key(WEB) {
        return Err(failed("the app has no running `web` process").hint("see `bko-install app info`"));
    }
    match status.url.filter(|url| is_routed(url) && args.port.is_none()) {
        Some(url) => {
            if let Some(trouble) = status.domains.first().and_then(domains::trouble) {
                cli.say(&format!("warning: {trouble}"));
            }
            show(cli, &url)
        }
        None if args.port.is_some() || is_person(cli) => forward(cli, app, args.port).await,
        // A script would wait for ever.
        None => {
            let service = project::workload(app.name(), WEB);
            let line = format!("kubectl -n {} port-forward service/{service} 8080:80", app.namespace());
            cli.say(
                "The app has no route from outside the cluster. Forward a local port to it with `--port 8080`, or \
                 with this command:",
            );
            cli.show(&json!({"url": null, "portForward": line}), &line)
        }
    }
}

/// The URL comes from the cluster, and a program of this machine gets it.
pub(crate) fn is_routed(url: &str) -> bool {
    let rest = url.strip_prefix("https://").or(url.strip_prefix("http://"));
    let host = rest.and_then(|rest| rest.split([':', '/']).next());
    host.is_some_and(|host| !host.ends_with(".svc") && !host.ends_with(".svc.cluster.local"))
}

fn is_person(cli: &Cli) -> bool {
    std::io::stdout().is_terminal() && !cli.json
}

fn show(cli: &Cli, url: &str) -> Outcome {
    cli.show(&json!({"url": url}), url)?;
    if is_person(cli) {
        // Without a browser, the printed URL is the answer.
        bko_api_client::browse(url);
    }
    Ok(())
}

async fn forward(cli: &Cli, app: &Backend, port: Option<u16>) -> Outcome {
    let call = || app.call(CONNECT_TO_APP, &[]);
    let listener = tunnel::listen(cli, call(), port, PORT).await?;
    cli.say("The app is available at this local address until you press Ctrl-C:");
    show(cli, &format!("http://{}", listener.local_addr()?))?;
    tunnel::serve(cli, &listener, call).await
}
