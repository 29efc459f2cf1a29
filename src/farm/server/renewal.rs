//! Renews certificates that expire while the server runs. Only the leader does this.
//!
//! The same declarations and decisions as the installer's. Only Secrets that
//! are there, and no authority: the server's role allows no more.
#![expect(clippy::disallowed_methods, reason = "shell: reads the file that a flag names; a look has a deadline")]

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use bko_core::manifest::Declarations;
use bko_engine::cluster::{Cluster, Event, Limits};
use bko_engine::install::secrets::{How, ensure};
use kube::Client;
use tokio::time::{Instant, sleep};
use tokio_util::sync::CancellationToken;

/// How often certificates are checked. Renewal windows are days long.
const EVERY: Duration = Duration::from_secs(3600);

/// The retry delay after a failure.
const AGAIN: Duration = Duration::from_secs(60);

/// The timeout of one check.
const RENEWAL_TIMEOUT: Duration = Duration::from_secs(60);

/// Checks now, and then every hour. It never returns; drop it when the lead is lost.
pub(super) async fn run(client: &Client, file: &Path) {
    loop {
        sleep(if look(client, file).await { EVERY } else { AGAIN }).await;
    }
}

/// Whether all is as it should be.
async fn look(client: &Client, file: &Path) -> bool {
    // Read anew each time: the ConfigMap is mounted, and follows the installation.
    let declared = match read(file) {
        Ok(declared) => declared,
        Err(why) => {
            tracing::error!(file = %file.display(), error = %why, "certificates are not renewed");
            return false;
        }
    };
    // One namespace at a time: a client namespace that was deleted must not stop the daemons' renewal.
    let namespaces: BTreeSet<String> = declared.certificates.iter().map(|spec| spec.namespace.clone()).collect();
    let mut well = true;
    for namespace in namespaces {
        let mut part = declared.clone();
        part.certificates.retain(|spec| spec.is_authority() || spec.namespace == namespace);
        well &= renew(client, part).await;
    }
    well
}

async fn renew(client: &Client, declared: Declarations) -> bool {
    let report = Arc::new(|event: Event| match event {
        Event::Warning { message } => tracing::warn!(message, "certificate"),
        event => tracing::debug!(%event, "certificate"),
    });
    let limits = Limits { concurrency: 4, deadline: Instant::now() + RENEWAL_TIMEOUT };
    let cluster = Cluster::new(client.clone(), limits, CancellationToken::new(), report);
    let how = How { leaves_only: true, ..How::default() };
    match ensure(&cluster, &declared, &how).await {
        Ok(ensured) => {
            for renewed in ensured.iter().filter(|ensured| ensured.written) {
                tracing::info!(secret = renewed.secret, decision = renewed.decision, "certificate renewed");
            }
            true
        }
        Err(error) => {
            tracing::error!(error = %error, "certificates are not renewed");
            false
        }
    }
}

fn read(file: &Path) -> Result<Declarations, String> {
    let text = bko_runtime::file::read(file).and_then(bko_base::text::of_file).map_err(|error| error.to_string())?;
    serde_json::from_str(&text).map_err(|error| error.to_string())
}
