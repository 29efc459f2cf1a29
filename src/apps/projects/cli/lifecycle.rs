//! `app create`, `destroy` and `allow-root`. Shell.

use bko_api::Reason;
use bko_api_client::reason;
use clap::Args;
use serde_json::json;

use super::kept::{advice, section};
use crate::api::Backend;
use crate::cli::session::Cli;
use crate::ops::{Outcome, refused};
use crate::processes::cli::terminal::confirm;
use crate::projects::api::bodies::{Destruction, RootConsent};
use crate::projects::api::kept::{DELETE_KEPT_PROJECT, GET_REMAINS};
use crate::projects::api::projects::{ALLOW_ROOT, DESTROY_PROJECT};
use crate::projects::ops::kept::Remains;
use crate::projects::ops::lifecycle::Created;
use crate::projects::ops::root::{self, Effect};

#[derive(Args)]
pub(crate) struct DestroyArgs {
    /// Confirm by repeating the app's name, instead of at a prompt
    #[arg(long, value_name = "NAME")]
    confirm: Option<String>,
    /// Delete the namespace too, with all volumes, add-ons and config vars
    #[arg(long)]
    delete_data: bool,
}

pub(crate) async fn create(cli: &Cli, name: Option<String>, no_wait: bool, inherit: bool) -> Outcome {
    let app = &Cli { app: name.or(cli.app.clone()), ..cli.clone() }.open().await?;
    let created = app.create(!no_wait, inherit).await?;
    let mut text = creation(app, &created);
    let Created { is_new, repository, inherited, .. } = created;
    let mut json =
        json!({"app": app.name(), "namespace": app.namespace(), "created": is_new, "repository": repository});
    if let Some(inherited) = inherited {
        text += &section("Inherited from the destroyed app with this name", &inherited.stays);
        text += &section("Removed, because they belonged to the destroyed app", &inherited.ends);
        json["inherited"] = json!(inherited);
    }
    cli.show(&json, &text)
}

fn creation(app: &Backend, Created { is_new, repository, is_external, .. }: &Created) -> String {
    let name = app.name();
    let text = if *is_new { format!("Created app {name}") } else { format!("App {name} already exists") };
    let mut text = format!("{text} in namespace {}.", app.namespace());
    if *is_external {
        text += &format!(
            "\nThe app's images are pushed to {repository}. Create that repository, unless your registry creates it \
             at the first push."
        );
    }
    text
}

/// For a deploy whose file says `create: true`. What a destroyed app has left is taken over only by `app create`.
pub(crate) async fn create_if_missing(cli: &Cli, app: &Backend) -> Outcome {
    // To somebody who has no role in a project, a console does not tell whether it exists.
    let why = app.info().await.err().and_then(|failure| reason(&failure));
    if !matches!(why, Some(Reason::NotFound | Reason::Forbidden)) {
        return Ok(());
    }
    if app.kept().await.is_ok() {
        let failure = refused(format!("app {} was destroyed, and its data is kept", app.name()));
        return Err(
            failure.hint(format!("create the app again with that data: `bko-install app create {}`", app.name()))
        );
    }
    match app.create(true, false).await {
        Ok(created) => cli.say(&creation(app, &created)),
        // The deploy tells which right is lacking.
        Err(_) if why == Some(Reason::Forbidden) => {}
        Err(failure) => return Err(failure),
    }
    Ok(())
}

pub(crate) async fn destroy(cli: &Cli, args: DestroyArgs) -> Outcome {
    let app = &cli.open().await?;
    let (name, space) = (app.name(), app.namespace());
    // Who destroyed the app before sees only a kept project. Whoever may read neither may still be allowed to destroy.
    let remains = match app.kept().await.ok().and_then(|kept| kept.remains) {
        Some(remains) => remains,
        None => app.call(GET_REMAINS, &[]).send().await.unwrap_or_default(),
    };
    let Remains { stays, ends, destruction } = remains;
    let choices = destruction.unwrap_or_default();
    let consequences = if args.delete_data { choices.with_data } else { choices.plain };
    let consent = || {
        if args.confirm.is_none() {
            cli.say(consequences.to_string().trim_start());
        }
        let lost = format!("app {name}{}", if args.delete_data { " with all its data" } else { "" });
        confirm("destroying an app", &lost, name, args.confirm.as_deref())
    };
    delete_app(app, args.delete_data, consent).await?;
    let mut json =
        json!({"app": name, "namespace": space, "dataDeleted": args.delete_data, "consequences": consequences});
    let text = if args.delete_data {
        format!("Destroyed app {name}. Namespace {space} is being deleted.{consequences}")
    } else {
        json["remains"] = json!({"stays": stays, "ends": ends});
        let advice = advice(name, app.kept().await.ok().as_slice());
        format!("Destroyed app {name}. Its data is kept in namespace {space}.{consequences}\n{advice}")
    };
    cli.show(&json, &text)
}

/// Deletes the app, and with `delete_data` its namespace. `consent` is asked first.
async fn delete_app(app: &Backend, delete_data: bool, consent: impl FnOnce() -> Outcome) -> Outcome {
    // Who destroyed the app has no role in the project any more, and may still delete its data.
    let is_kept = delete_data && app.kept().await.is_ok();
    // Nobody is asked about what is not there. A namespace that is being deleted still is.
    let is_absent = async || {
        app.call(GET_REMAINS, &[]).send().await.is_err_and(|failure| reason(&failure) == Some(Reason::NotFound))
    };
    if !is_kept && (!delete_data || is_absent().await) {
        app.info().await?;
    }
    consent()?;
    let call = match is_kept {
        true => app.call(DELETE_KEPT_PROJECT, &[]),
        false => app.call(DESTROY_PROJECT, &[]).query(&Destruction { delete_data }),
    };
    app.reported(call).await.map(drop)
}

pub(crate) async fn allow_root(cli: &Cli, revoke: bool) -> Outcome {
    let app = &cli.open().await?;
    let (name, space, level) = (app.name(), app.namespace(), root::level(!revoke));
    let next = match app.call(ALLOW_ROOT, &[]).json(&RootConsent { allowed: !revoke }).send().await?.effect {
        Some(Effect::RootCannotStart) => {
            "\nInstances that run as root keep running, but new ones cannot start. Deploy an image that does \
                 not need root."
                .into()
        }
        Some(Effect::DeployResumes) => {
            format!("\nThe waiting deploy now continues; see `bko-install app info -a {name}`.")
        }
        Some(Effect::NeedsRelease) => {
            format!("\nRoot gets its capabilities with the next release: `bko-install app redeploy -a {name}`.")
        }
        None => String::new(),
    };
    let may = if revoke { "may not" } else { "may" };
    let text = format!("App {name} {may} run as root: namespace {space} enforces Pod Security \"{level}\".{next}");
    cli.show(&json!({"app": name, "namespace": space, "rootAllowed": !revoke}), &text)
}
