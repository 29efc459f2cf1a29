//! Whether this installation may write to its backup location. IO: the API server and the location.
//!
//! The pods that back up data cannot read the installation's record, so a ConfigMap tells them whom they write for. The
//! installer does not manage it, so no change of values lets a drill write.

use std::time::Duration;

use anyhow::Result;
use bko_backup::Place;
use bko_backup::owner::Writer;
use kube::Client;

use crate::note::WRITER;

/// The namespace of those pods, and of the bucket's key.
pub(crate) const NAMESPACE: &str = "bko-backup";

/// The writer that the cluster's pods know.
pub(crate) async fn published(client: &Client) -> Result<Option<Writer>> {
    WRITER.read(client, NAMESPACE).await
}

pub(crate) async fn publish(client: &Client, writer: &Writer) -> Result<()> {
    WRITER.write(client, NAMESPACE, writer, None).await
}

/// An earlier installation in this cluster may have left its own ConfigMap.
async fn writer(client: &Client, id: &str) -> Result<Writer> {
    if let Some(writer) = published(client).await?.filter(|writer| writer.installation == id) {
        return Ok(writer);
    }
    let writer = Writer { installation: id.to_owned(), drill: false };
    publish(client, &writer).await?;
    Ok(writer)
}

/// Fails if the installation is a restore drill, or a restore has replaced it.
pub(crate) async fn require(client: &Client, id: &str, root: &Place) -> Result<()> {
    writer(client, id).await?.require_ownership(root).await
}

/// Shows a restore that the installation still runs. It fails as [`require`] does.
pub(crate) async fn heartbeat(client: &Client, id: &str, root: &Place, interval: Duration) -> Result<()> {
    writer(client, id).await?.send_heartbeat(root, interval).await
}
