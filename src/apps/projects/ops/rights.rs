//! The console's rights in a project. It gives them to itself, since a project may be older than it. Shell.

use std::time::Duration;

use bko_apps_core::api::MariaDb;
use bko_apps_core::project;
use bko_base::object::Live;

use super::lifecycle::{apply, namespace, outlast_deletion};
use crate::ops::context::{Context, Outcome, Reason, ask, because, no_app, unless};

/// The API server learns of a new binding a moment after it has stored it. It is asked so often, with this pause.
const LOOKS: usize = 200;
const PAUSE: Duration = Duration::from_millis(50);

/// Lets the console into a project that exists. Only the first call writes.
pub(crate) async fn ensure(ctx: &Context) -> Outcome {
    if is_admitted(ctx).await? {
        return Ok(());
    }
    match namespace(ctx).await? {
        Some(found) if found.metadata.deletion_timestamp.is_none() => bind(ctx).await,
        _ => Err(no_app(&ctx.name)),
    }
}

/// Lets it into one that is about to be made or mended.
pub(crate) async fn prepare(ctx: &Context) -> Outcome {
    let objects = project::objects(&ctx.name, &ctx.config().await?);
    outlast_deletion(ctx).await?;
    if namespace(ctx).await?.is_none() {
        for object in objects.iter().filter(|object| Live(object).kind() == Some("Namespace")) {
            apply(ctx, object).await?;
        }
    }
    bind(ctx).await
}

async fn bind(ctx: &Context) -> Outcome {
    for object in project::console_access(&ctx.name) {
        apply(ctx, &object).await?;
    }
    for _ in 0..LOOKS {
        if is_admitted(ctx).await? {
            return Ok(());
        }
        tokio::time::sleep(PAUSE).await;
    }
    let failure =
        because(Reason::Unavailable, format!("the console does not have access to namespace {}", ctx.namespace));
    Err(failure.hint("restore the console's permissions with `bko-install cluster init`"))
}

/// It asks about a MariaDB, which the console may get neither in the whole cluster nor by an earlier version's Role.
async fn is_admitted(ctx: &Context) -> Outcome<bool> {
    let databases = ctx.api::<MariaDb>();
    let answer = unless(403, databases.get_metadata_opt("any"));
    Ok(ask(format!("read the contents of namespace {}", ctx.namespace), answer).await?.is_some())
}
