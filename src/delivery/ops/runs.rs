//! Asks for a run of a batch package, and waits for it. IO: the API server.

#![expect(clippy::disallowed_methods, reason = "a request is named by its time")]

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::Context as _;
use bko_delivery_core::api::{Run, annotation};
use bko_delivery_core::overview::request::{self, Progress};
use jiff::Timestamp;
use kube::Client;
use kube::api::{ObjectMeta, Patch, PatchParams};

use super::cluster::{POLL_INTERVAL, deployment, deployments, plain};
use super::{Failure, Notice, Notify, failed, not_ready, refused};

/// Its own field manager, so that whoever applies the spec leaves the annotation alone.
const MANAGER: &str = "bko-run";

/// Sets the run annotation, and returns its value.
pub async fn start(client: &Client, namespace: &str, name: &str) -> Result<String, Failure> {
    if let Some(why) = request::obstacle(&deployment(client, namespace, name).await?) {
        return Err(cannot_run(name, &why));
    }
    let request = Timestamp::now().to_string();
    let annotations = Some([(annotation::RUN.to_owned(), request.clone())].into());
    let patch = Patch::Merge(BTreeMap::from([("metadata", ObjectMeta { annotations, ..ObjectMeta::default() })]));
    let patched = deployments(client, namespace).patch(name, &PatchParams::apply(MANAGER), &patch).await;
    patched.map_err(plain).context("cannot request the run")?;
    Ok(request)
}

fn cannot_run(name: &str, why: &str) -> Failure {
    refused(format!("{name:?} cannot be run: {why}"))
}

/// The run, once it has ended. Outlasts an API server that is away: a caller that tried again would start a second run.
pub async fn wait(
    client: &Client,
    namespace: &str,
    name: &str,
    request: &str,
    timeout: Duration,
    notify: Notify<'_>,
) -> Result<Run, Failure> {
    let (api, mut said) = (deployments(client, namespace), "waiting for the API server".to_owned());
    let ended = async {
        loop {
            let news = match api.get_opt(name).await {
                Ok(Some(object)) => match request::progress(&object, request) {
                    Progress::Ended(run) => return Ok(run.clone()),
                    Progress::Refused(why) => return Err(cannot_run(name, &why)),
                    Progress::Waiting(what) => what,
                },
                Ok(None) => return Err(failed(format!("{name:?} was deleted"))),
                Err(error) => format!("waiting for the API server: {}", plain(error)),
            };
            if news != said {
                notify(Notice::Progress(news.clone()));
                said = news;
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    };
    let outcome = tokio::time::timeout(timeout, ended).await;
    outcome.unwrap_or_else(|_| {
        let error = format!("the run has not finished within {}: {said}", humantime::format_duration(timeout));
        Err(not_ready(error).hint("the request is still active; follow it with `bko-install pkg status --watch`"))
    })
}
