//! A project's webhook at its forge, and the Secret that it signs with. Shell.
//!
//! Polling finds all that a webhook tells, so a forge that does not take one, or keeps it, is only warned of.

use bko_apps_core::api::{App, ForgeKind, annotation, label};
use bko_apps_core::config::Config;
use bko_apps_core::connection::{Repository, console_url};
use bko_apps_core::credentials::SECRET as CREDENTIALS;
use bko_forge::{Kind, Trouble};
use k8s_openapi::ByteString;
use k8s_openapi::api::core::v1::Secret;
use kube::{Resource as _, ResourceExt as _};

use super::credentials::{Asker, for_forge};
use crate::ops::context::{Context, Outcome, refused, timestamp, uuid};
use crate::ops::update::annotate_app;

/// It belongs to the App.
const SECRET: &str = "bko-webhook";
/// Where a forge calls.
pub(crate) const PATH: &str = "/api/hooks/{project}";

/// What that Secret holds. Each is empty while there is none.
#[derive(Clone, Default)]
pub(crate) struct Hook {
    pub(crate) secret: String,
    /// The address that the forge has taken.
    pub(crate) url: String,
}

pub(crate) async fn stored(ctx: &Context) -> Outcome<Hook> {
    let data = ctx.get::<Secret>(SECRET).await?.and_then(|secret| secret.data).unwrap_or_default();
    let text =
        |key: &str| data.get(key).map(|bytes| String::from_utf8_lossy(&bytes.0).into_owned()).unwrap_or_default();
    Ok(Hook { secret: text("secret"), url: text("url") })
}

/// The Secret is never deleted, since a developer's kubeconfig may not do that.
async fn store(ctx: &Context, app: &App, hook: &Hook) -> Outcome {
    let edited = || async {
        let mut secret = ctx.get::<Secret>(SECRET).await?.unwrap_or_default();
        let texts = [("secret", &hook.secret), ("url", &hook.url)];
        secret.data = Some(texts.map(|(key, text)| (key.to_owned(), ByteString(text.clone().into_bytes()))).into());
        secret.labels_mut().insert(label::APP.into(), ctx.name.clone());
        secret.metadata.owner_references = Some(app.owner_ref(&()).into_iter().collect());
        Ok(secret)
    };
    ctx.update(&format!("write Secret {SECRET}"), SECRET, edited).await.map(drop)
}

/// The installation's settings, which not everybody with a kubeconfig may read.
pub(crate) async fn settings(ctx: &Context, asker: Asker) -> Outcome<Option<Config>> {
    match asker {
        Asker::Console => ctx.config().await.map(Some),
        Asker::CommandLine => Ok(ctx.config().await.ok()),
    }
}

pub(crate) async fn open(repository: &Repository, config: &Config, asker: Asker) -> Outcome<bko_forge::Repository> {
    let kind = match repository.forge {
        ForgeKind::GitHub => Kind::GitHub,
        ForgeKind::GitLab => Kind::GitLab,
        ForgeKind::Gitea | ForgeKind::Forgejo => Kind::Gitea,
    };
    let (guard, authorities) = (for_forge(config, asker)?, config.ca_bundle.as_bytes());
    let opened = bko_forge::Repository::open(kind, &repository.url, &repository.token, authorities, &guard).await;
    opened.map_err(Trouble::failure)
}

/// The repository of an App, if it is connected and its project has a token.
pub(crate) async fn forge(ctx: &Context, app: &App, asker: Asker) -> Outcome<Option<bko_forge::Repository>> {
    if app.spec.connection.is_none() {
        return Ok(None);
    }
    let credentials = ctx.get::<Secret>(CREDENTIALS).await?;
    let Some(repository) = Repository::of(app, credentials.as_slice()) else { return Ok(None) };
    let config = settings(ctx, asker).await?.unwrap_or_default();
    open(&repository, &config, asker).await.map(Some)
}

pub(crate) async fn register(ctx: &Context, app: &App, forge: &bko_forge::Repository, config: &Config) {
    let registered = async {
        if config.drill {
            return Err(refused("this installation is a restore drill"));
        }
        let console = console_url(config).ok_or_else(|| {
            refused("the console's address is not known").hint("ask an administrator to set the value console.url")
        })?;
        let (old, url) = (stored(ctx).await?, format!("{console}{}", PATH.replace("{project}", &ctx.name)));
        if !old.url.is_empty() && old.url != url {
            forge.remove_hook(&old.url).await.map_err(Trouble::failure)?;
        }
        let mut hook = Hook { url: old.url, secret: if old.secret.is_empty() { uuid()? } else { old.secret } };
        // A forge may try the webhook at once.
        store(ctx, app, &hook).await?;
        forge.register_hook(&url, &hook.secret).await.map_err(Trouble::failure)?;
        hook.url = url;
        store(ctx, app, &hook).await
    };
    let without =
        format!("no webhook is registered, so it can take up to {} s to detect a push", config.git_poll_seconds);
    warn(ctx, Box::pin(registered).await, &without);
}

/// Takes the webhook of an App from its forge. One that is left there is not heard any more.
pub(crate) async fn remove(ctx: &Context, app: &App, asker: Asker) {
    let Some(connection) = &app.spec.connection else { return };
    let removed = async {
        let Hook { url, .. } = stored(ctx).await?;
        // The webhook that a restore drill knows is that of production.
        if url.is_empty() || settings(ctx, asker).await?.is_some_and(|config| config.drill) {
            return Ok(());
        }
        store(ctx, app, &Hook::default()).await?;
        let forge =
            forge(ctx, app, asker).await?.ok_or_else(|| refused("the project has no token for the Git server"))?;
        forge.remove_hook(&url).await.map_err(Trouble::failure)
    };
    warn(ctx, Box::pin(removed).await, &format!("delete the webhook of {} yourself", connection.url));
}

fn warn(ctx: &Context, outcome: Outcome, what: &str) {
    if let Err(failure) = outcome {
        let problem = failure.into_problem();
        let hint = problem.hint.map(|hint| format!("; {hint}")).unwrap_or_default();
        ctx.warn(format!("{what}: {}{hint}", problem.error));
    }
}

/// All that a webhook does: the controller reads the forge again.
pub(crate) async fn note(ctx: &Context) -> Outcome {
    annotate_app(&ctx.api(), &ctx.name, &[(annotation::NOTIFIED_AT, Some(timestamp().to_string()))]).await
}
