//! `app connect` and `app disconnect`. Shell.

use bko_apps_core::api::{Connection, ForgeKind};
use clap::Args;

use crate::api::Backend;
use crate::cli::session::{Cli, age, list};
use crate::deploy::cli::follow::ChangeArgs;
use crate::ops::{Outcome, failed, instant, usage};
use crate::projects::cli::inspect::{fields, newest_commit};
use crate::repositories::api::connection::{CONNECT, Connected, DISCONNECT, GET_CONNECTION};
use crate::repositories::ops::connection::{ConnectionView, NewConnection};

#[derive(Args)]
pub(crate) struct ConnectArgs {
    /// The repository's URL. Its token is read from a prompt or from standard input [default: show the connection]
    url: Option<String>,
    /// The kind of a self-hosted Git server: github, gitlab, gitea or forgejo
    #[arg(long, value_name = "KIND", requires = "url")]
    forge: Option<ForgeKind>,
    /// The branch to deploy at each push [default: the repository's default branch]
    #[arg(long, value_name = "NAME", requires = "url")]
    branch: Option<String>,
    /// The app's folder in a monorepo
    #[arg(long, value_name = "DIR", requires = "url")]
    path: Option<String>,
    /// Build only pushes that change a matching path; `!` excludes paths [default: the folder that is built]
    #[arg(long, value_name = "PATTERN", requires = "url")]
    watch: Vec<String>,
    /// Build a pushed commit only once all its checks have passed
    #[arg(long, requires = "url")]
    wait_for_checks: bool,
    /// Wait only for the checks named with this flag
    #[arg(long, value_name = "NAME", requires = "url")]
    check: Vec<String>,
    /// Give each pull request a preview
    #[arg(long, requires = "url")]
    previews: bool,
    /// Do not deploy the branch, either now or at a push
    #[arg(long, requires = "url")]
    no_deploy: bool,
    /// Use the token that the project already has for that host
    #[arg(long, requires = "url")]
    stored_token: bool,
    /// Deploy the connected branch, and resume automatic deploys after a manual deploy or a rollback paused them
    #[arg(long, conflicts_with = "url")]
    resume: bool,
    #[command(flatten)]
    change: ChangeArgs,
}

pub(crate) async fn connect(cli: &Cli, args: ConnectArgs) -> Outcome {
    let app = cli.open().await?;
    let mut asked = match args.url {
        Some(url) => NewConnection {
            url,
            forge: args.forge,
            token: if args.stored_token { None } else { Some(cli.invocation().secret("token").await?) },
            branch: args.branch,
            path: args.path,
            watch: args.watch,
            wait_for_checks: args.wait_for_checks,
            checks: args.check,
            previews: args.previews.then_some(true),
            deploy: Some(!args.no_deploy),
            note: None,
        },
        None => {
            let view = app.call(GET_CONNECTION, &[]).send().await?;
            if !args.resume {
                return cli.print(&view, &describe(app.name(), &view));
            }
            again(app.name(), view)?
        }
    };
    asked.note = args.change.note();
    if args.no_deploy {
        let Connected { view, .. } = write(&app, &asked).await?;
        return cli.print(&view, &describe(app.name(), &view));
    }
    let submit = async {
        let Connected { view, submitted } = write(&app, &asked).await?;
        if let Some(Connection { url, branch: Some(branch), .. }) = &view.connection {
            cli.say(&format!("Connected {url}. Each push to {branch} deploys {}.", app.name()));
        }
        submitted.ok_or_else(|| failed("the repository is connected, but its branch was not deployed"))
    };
    args.change.carry_out(cli, &app, Box::pin(submit), instant(), None).await
}

async fn write(app: &Backend, asked: &NewConnection) -> Outcome<Connected> {
    app.reported(app.call(CONNECT, &[]).json(asked)).await
}

/// The same connection, with the stored token.
fn again(app: &str, view: ConnectionView) -> Outcome<NewConnection> {
    let none = || usage(format!("{app} is not connected to a repository")).hint("run `bko-install app connect URL`");
    let Connection { forge, url, branch, path, watch, wait_for_checks, checks } = view.connection.ok_or_else(none)?;
    let forge = Some(forge);
    Ok(NewConnection { url, forge, branch, path, watch, wait_for_checks, checks, ..NewConnection::default() })
}

pub(crate) async fn disconnect(cli: &Cli) -> Outcome {
    let app = cli.open().await?;
    let view = app.reported(app.call(DISCONNECT, &[])).await?;
    let token = "The token is kept until you run `bko-install app credentials remove`.";
    cli.print(&view, &format!("Disconnected {}, which keeps running. {token}", app.name()))
}

fn describe(app: &str, view: &ConnectionView) -> String {
    let Some(Connection { forge, url, branch, path, watch, wait_for_checks, checks }) = &view.connection else {
        return format!("{app} is not connected to a repository. Connect one with `bko-install app connect URL`.");
    };
    let webhook = match (&view.webhook, &view.notified_at) {
        (None, _) => "none, so the branch is polled".into(),
        (Some(url), None) => format!("{url}, not called yet"),
        (Some(url), Some(time)) => format!("{url}, called {} ago", age(Some(time))),
    };
    fields([
        ("Repository", Some(format!("{url} ({})", forge.as_str()))),
        ("Branch", branch.clone()),
        ("Folder", path.clone()),
        ("Watches", list(watch)),
        ("Checks", list(checks).or_else(|| wait_for_checks.then(|| "all".into()))),
        ("Previews", Some(if view.previews { "on" } else { "off" }.into())),
        ("Webhook", Some(webhook)),
        ("Commit", view.status.as_ref().and_then(newest_commit)),
        ("Trouble", view.status.as_ref().and_then(|status| status.trouble.clone())),
    ])
}
