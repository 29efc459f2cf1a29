//! Runs the notifier beside the controller's terms, since it must outlast a Lease that cannot be renewed.

use std::sync::Arc;

use anyhow::{Result, bail};
use bko_apps_core::connection::Repository;
use bko_apps_notify::Notifier;
use bko_runtime::server::Server;
use futures::FutureExt as _;
use jiff::Timestamp;

use crate::environment::Environment as _;
use crate::files::Files;

/// Returns at the server's shutdown.
pub(crate) async fn run(notifier: &Notifier, server: &Server, files: Arc<Files>) {
    // A restore drill has production's receivers and heartbeats, and must not use them.
    if files.settings().config.drill {
        return;
    }
    let tokens = move |repository: Repository| token_expiry(files.clone(), repository).boxed();
    server.shutdown.leaving.run_until_cancelled(notifier.run(server, &tokens)).await;
}

async fn token_expiry(files: Arc<Files>, repository: Repository) -> Result<Option<Timestamp>> {
    let Ok(forge) = files.forge(&repository).await else { bail!("cannot reach the Git host") };
    Ok(forge.token_expiry().await?)
}
