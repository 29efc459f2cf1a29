//! `cluster recover`: the decisions about data that a restored archive did not know. Shell.

use std::collections::BTreeMap;
use std::path::PathBuf;

use bko_apps_core::api::{App, annotation};
use bko_apps_core::project;
use bko_backup::Identity;
use bko_backup_cluster::{Installation, InstallationArgs};
use bko_base::error::{Reason, because, failed, one_line, usage};
use bko_base::names::dns_label;
use bko_engine::cli::{Global, Output, OutputArgs, block_on, connect, report};
use clap::{Args, Subcommand};
use kube::{Api, ResourceExt as _};
use serde_json::json;

use crate::cluster_backup::import::Importer;
use crate::cluster_backup::inventory::{self, Stored};
use crate::ops::update::annotate_app;
use crate::ops::{Outcome, ask};

#[derive(Subcommand)]
pub(crate) enum Verb {
    /// Start an app that is on hold after a restore, with the data that is attached to it now
    Start(StartArgs),
    /// Import a project's backups whose key is not in any cluster backup, so that the project can restore them
    Import(ImportArgs),
}

#[derive(Args)]
pub(crate) struct StartArgs {
    /// The app
    #[arg(value_parser = dns_label)]
    app: String,
    #[command(flatten)]
    output: OutputArgs,
}

#[derive(Args)]
pub(crate) struct ImportArgs {
    /// The app, which must exist
    #[arg(value_parser = dns_label)]
    app: String,
    /// The file with the age private key, or - for standard input
    #[arg(long, short, value_name = "FILE")]
    identity: PathBuf,
    /// Which earlier project with this name to use, if the backup location has several
    #[arg(long, value_name = "TAG")]
    tag: Option<String>,
    #[command(flatten)]
    installation: InstallationArgs,
    #[command(flatten)]
    output: OutputArgs,
}

pub(super) fn run(verb: &Verb, global: &Global) -> Outcome {
    match verb {
        Verb::Start(args) => block_on(start(args, global)),
        Verb::Import(args) => block_on(Box::pin(import(args, global))),
    }
}

async fn start(args: &StartArgs, global: &Global) -> Outcome {
    let name = &args.app;
    let apps = Api::<App>::namespaced(connect::connect(global).await?, &project::namespace(name));
    let app = ask("read the App", apps.get_opt(name)).await?;
    let app = app.ok_or_else(|| {
        because(Reason::NotFound, format!("there is no app {name:?}")).hint("list the apps with `bko-install app list`")
    })?;
    let was_held = app.annotations().contains_key(annotation::UNKNOWN_DATA);
    if was_held {
        let release = app.status.and_then(|status| status.latest_release).map(|number| number.to_string());
        annotate_app(&apps, name, &[(annotation::UNKNOWN_DATA, None), (annotation::HELD_RELEASE, release)]).await?;
    }
    match args.output.output {
        Output::Json => report::print_json(&json!({"app": name, "wasHeld": was_held})),
        Output::Text if was_held => {
            report::print(&format!("{name} starts once its data is ready; see `bko-install app info --app {name}`"))
        }
        Output::Text => report::print(&format!("{name} is not on hold")),
    }
}

async fn import(args: &ImportArgs, global: &Global) -> Outcome {
    let (name, identities) = (&args.app, Identity::read(&args.identity)?);
    let client = connect::connect(global).await?;
    let installed = Installation::installed(&client, global, &args.installation).await?;
    let absent = || {
        because(Reason::NotFound, "nothing is installed in this cluster")
            .hint("run `bko-install cluster restore` first")
    };
    let (installation, _) = installed.ok_or_else(absent)?;
    let apps = Api::<App>::namespaced(client.clone(), &project::namespace(name));
    if ask("read the App", apps.get_opt(name)).await?.is_none() {
        let hint = format!("run `bko-install app create {name}` first");
        return Err(because(Reason::NotFound, format!("there is no app {name:?}")).hint(hint));
    }
    let importer = Importer::new(&installation, name, identities).await?;
    let mut failures = Vec::new();
    for from in choose(&importer, args).await? {
        let to = importer.target(&client, &from).await?;
        let command = to.restore_command();
        match (importer.copy(&from, &to).await, args.output.output) {
            (Err(error), _) => failures.push(format!("cannot import the {from}: {}", one_line(&error))),
            (_, Output::Json) => {
                report::print_json(&json!({"event": "imported", "data": from.to_string(), "command": command}))?
            }
            (_, Output::Text) => report::print(&format!("imported the {from}; restore it with `{command}`"))?,
        }
    }
    let hint = "run the same command again to continue";
    if failures.is_empty() { Ok(()) } else { Err(failed(failures.join("\n")).hint(hint)) }
}

/// The data of one earlier project. Another of the same name may have belonged to other people.
async fn choose(importer: &Importer, ImportArgs { app, tag, .. }: &ImportArgs) -> Outcome<Vec<Stored>> {
    let (mut all, mut tags) = (Vec::new(), BTreeMap::new());
    for data in inventory::list(&importer.root, std::slice::from_ref(app)).await? {
        if data.tag != importer.tag
            && let Some(activity) = data.activity(&importer.root).await?
        {
            let until = tags.entry(data.tag.clone()).or_insert(activity.until);
            *until = activity.until.max(*until);
            all.push(data);
        }
    }
    if all.is_empty() {
        return Err(failed(format!("{} has no backups of {app:?} under another key", importer.root)).hint(
            "restore the project's own backups with `bko-install app pg restore`, or with `restore` of volumes, \
                 bucket or redis",
        ));
    }
    if tag.as_ref().map_or(tags.len() > 1, |tag| !tags.contains_key(tag)) {
        let known = Vec::from_iter(tags.iter().map(|(tag, until)| format!("{tag} (last backup {until:.0})")));
        return Err(usage(format!("--tag must identify an earlier project named {app:?}"))
            .hint(format!("choose from {}", known.join(", "))));
    }
    all.retain(|data| tag.as_ref().is_none_or(|tag| *tag == data.tag));
    Ok(all)
}
