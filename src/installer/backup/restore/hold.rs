//! Keeps controllers away from what is half restored: from everything by holding their Leases, or from single projects
//! by annotating their objects. The hold outlives a restore that was killed, which is its purpose.

use std::time::Duration;

use anyhow::{Context as _, Result};
use bko_base::json;
use bko_base::names::RESTORING;
use bko_base::object::ObjectId;
use bko_workload::parts;
use http::Method;
use k8s_openapi::api::coordination::v1::{Lease, LeaseSpec};
use kube::Client;
use serde_json::json;

use super::journal::Journal;
use crate::api;

const HOLDER: &str = "bko-install cluster restore";

/// Ten years. Others honour the duration that a Lease states.
const SECONDS: i32 = 315_360_000;

fn path(lease: &ObjectId) -> String {
    let namespace = lease.namespace.as_deref().unwrap_or_default();
    format!("/apis/coordination.k8s.io/v1/namespaces/{namespace}/leases/{}", lease.name)
}

/// The spec of a live Lease, which is empty if the Lease does not exist.
async fn read(client: &Client, lease: &ObjectId) -> Result<LeaseSpec> {
    let Some(answer) = api::find(client, &path(lease)).await? else { return Ok(LeaseSpec::default()) };
    Ok(answer.decode::<Lease>()?.spec.unwrap_or_default())
}

/// Sets or removes the annotation on those of the objects that exist. The others get it when they are created.
async fn annotate(client: &Client, paths: &[String], mark: Option<&str>) -> Result<()> {
    let patch = json!({"metadata": {"annotations": {RESTORING: mark}}});
    for path in paths {
        let asked = format!("{path}?fieldManager={}", api::MANAGER);
        let answer = api::send(client, Method::PATCH, &asked, Some(("application/merge-patch+json", &patch))).await;
        api::absent(answer).with_context(|| format!("cannot write {path}"))?;
    }
    Ok(())
}

/// Annotates the objects, takes the Leases, and waits until their previous holders must have stepped down.
pub(super) async fn begin(client: &Client, Journal { leases, held, mark, .. }: &Journal) -> Result<()> {
    annotate(client, held, Some(mark)).await?;
    let mut wait_seconds: i32 = 0;
    for lease in leases {
        let live = read(client, lease).await?;
        if live.holder_identity.is_some_and(|holder| !holder.is_empty() && holder != HOLDER) {
            wait_seconds = wait_seconds.max(live.lease_duration_seconds.unwrap_or_default());
        }
        let metadata = parts::metadata(lease.namespace.as_deref().unwrap_or_default(), &lease.name, &[]);
        let spec = LeaseSpec {
            holder_identity: Some(HOLDER.into()),
            lease_duration_seconds: Some(SECONDS),
            ..LeaseSpec::default()
        };
        api::apply(client, &path(lease), api::MANAGER, &json::to_value(&Lease { metadata, spec: Some(spec) })).await?;
    }
    tokio::time::sleep(Duration::from_secs(wait_seconds.unsigned_abs().into())).await;
    Ok(())
}

/// Removes the annotations, and deletes the Leases that a restore still holds, so that the controllers can take them.
pub(super) async fn release(client: &Client, Journal { leases, held, .. }: &Journal) -> Result<()> {
    annotate(client, held, None).await?;
    for lease in leases {
        if read(client, lease).await?.holder_identity.as_deref() == Some(HOLDER) {
            api::delete(client, &path(lease)).await?;
        }
    }
    Ok(())
}
