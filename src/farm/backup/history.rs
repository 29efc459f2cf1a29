//! The history of builds in a backup. IO: a port of insight's pod, forwarded by the API server.

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, Result, bail};
use bko_backup_cluster::{Conflict, Contribution, Data, Installation, Reader, Restore, Stage, Step, api};
use bko_base::error::{hinted, one_line};
use bko_farm_history::transfer::{Connect, Insight, Tunnel};
use bko_runtime::port_forward;
use k8s_openapi::api::core::v1::{Pod, Secret};
use kube::{Api, Client};
use serde_json::Value;
use tokio::time::sleep;

pub(super) const FILE: &str = "history.db";

const POD: &str = "buildkit-operator-insight-0";
const SECRET: &str = "buildkit-operator-insight-token";
const PORT: u16 = 8083;
/// How often a restore looks for a pod that answers, two seconds apart.
const LOOKS: u32 = 150;

fn is_on(installation: &Installation) -> bool {
    installation.values.get("insight.enabled") == Some(&Value::Bool(true))
}

/// A client of the installation's build history, or `None` while the history's pod is not ready.
async fn reach(installation: &Installation) -> Result<Option<Insight>> {
    reach_in(&installation.client, installation.text("namespaces.operator")).await
}

/// A client of the build history in the operator's `namespace`, or `None` while the history's pod is not ready.
pub(crate) async fn reach_in(client: &Client, namespace: &str) -> Result<Option<Insight>> {
    let pod = api::get(client, &format!("/api/v1/namespaces/{namespace}/pods/{POD}")).await?.unwrap_or_default();
    let mut conditions = pod["status"]["conditions"].as_array().into_iter().flatten();
    if !conditions.any(|condition| condition["type"] == "Ready" && condition["status"] == "True") {
        return Ok(None);
    }
    let secret = Api::<Secret>::namespaced(client.clone(), namespace).get(SECRET).await;
    let token = secret.with_context(|| format!("cannot read Secret {namespace}/{SECRET}"))?.data;
    let token = token.and_then(|mut data| String::from_utf8(data.remove("token")?.0).ok());
    let token = token.with_context(|| format!("Secret {namespace}/{SECRET} has no token"))?;
    let pods = Api::<Pod>::namespaced(client.clone(), namespace);
    let connect: Connect = Arc::new(move || Box::pin(forward(pods.clone())));
    Ok(Some(Insight { connect, token }))
}

async fn forward(pods: Api<Pod>) -> Result<Box<dyn Tunnel>> {
    let failed = || format!("cannot forward a port to pod {POD}, which stores the build history");
    Ok(Box::new(port_forward::Tunnel::open(&pods, POD, PORT).await.with_context(failed)?.into_stream()))
}

/// Builds do not need insight, so one that is down does not cost the keys their backup. The backup says so.
pub(super) async fn save(installation: &Installation, contribution: &mut Contribution<'_>) -> Result<()> {
    if !is_on(installation) {
        return Ok(());
    }
    let why = match reach(installation).await? {
        None => "is not ready",
        Some(insight) if insight.builds().await?.is_none() => "runs an earlier release",
        Some(insight) => {
            let open = Box::pin(async { Ok(Box::pin(insight.fetch().await?) as Reader) });
            contribution.data.push(Data { name: FILE.to_owned(), project: None, open });
            return Ok(());
        }
    };
    contribution.missed.push(format!("the build history, because pod {POD} {why}"));
    Ok(())
}

/// It runs before any build can begin, so a history with builds is either ours or one that must be kept.
pub(super) fn step<'a>(restore: &'a Restore<'a>) -> Step<'a> {
    let (is_on, replaces) = (is_on(restore.installation), restore.conflict == Conflict::Replace);
    let line = match (is_on, replaces) {
        (false, _) => "skip the build history, because insight.enabled is false",
        (true, true) => "replace the build history",
        (true, false) => "load the build history, unless insight already has builds",
    };
    let run = async move {
        if is_on {
            let (insight, builds) = wait(restore.installation).await?;
            if replaces || builds == 0 {
                insight.replace(restore.contents.read(FILE).await?).await?;
            }
        }
        Ok(())
    };
    Step { line: line.to_owned(), stage: Stage::Stored, run: Box::pin(run) }
}

/// The pod is ready a moment before its store is open.
async fn wait(installation: &Installation) -> Result<(Insight, u64)> {
    let mut why = format!("pod {POD} is not ready");
    for _ in 0..LOOKS {
        if let Some(insight) = reach(installation).await? {
            match insight.builds().await {
                Ok(Some(builds)) => return Ok((insight, builds)),
                Ok(None) => why = format!("pod {POD} runs an earlier release"),
                Err(error) => why = one_line(&error),
            }
        }
        sleep(Duration::from_secs(2)).await;
    }
    bail!(hinted(why, "fix that and run the restore again, or skip the history with --set insight.enabled=false"))
}
