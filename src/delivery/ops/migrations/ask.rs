//! Sets an annotation, and waits until the status answers it. IO: the API server.
#![expect(clippy::disallowed_methods, reason = "a request is told from an earlier one by its time")]

use std::time::Duration;

use anyhow::Context as _;
use bko_delivery_core::api::{MigrationSurvey, annotation};
use bko_delivery_core::migrations::survey::{self, Survey};
use bko_delivery_core::migrations::{self, Step, request};
use bko_sql_core::Verb;
use jiff::Timestamp;
use kube::api::{DynamicObject, Patch, PatchParams};
use kube::{Api, Client};
use serde_json::{Value, json};

use crate::ops::cluster::plain;
use crate::ops::{Failure, not_ready, refused, usage};

/// Its own field manager, so that whoever applies the spec leaves the annotation alone.
const MANAGER: &str = "bko-migrate";
const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// Returns the object once the ledger has the decision.
pub(super) async fn decide(
    client: &Client,
    step: &Step,
    verb: Result<Verb, String>,
    reason: &str,
    timeout: Duration,
) -> Result<Step, Failure> {
    let refused = |why| refused(format!("{}: {why}", step.name()));
    let (verb, by) =
        (verb.map_err(refused)?, user(client).await.context("cannot get your user name from the API server")?);
    let text = json!({"verb": verb, "by": by, "reason": reason, "at": Timestamp::now().to_string()}).to_string();
    request::parse(&text).map_err(|why| usage(format!("--reason: {why}")))?;
    annotate(client, step, annotation::REQUEST, &text).await?;
    let is_over = |live: &Step| request::open(live) != Some(&text);
    let live = wait(client, step, timeout, is_over).await?;
    match request::answer_to(&live, &text).map(|answer| answer.refusal.clone()) {
        Some(None) => Ok(live),
        Some(Some(why)) => {
            let (kind, name, namespace) = (migrations::resource(step.engine).plural, step.name(), step.namespace());
            Err(refused(why).hint(format!(
                "`kubectl annotate {kind} {name} -n {namespace} {}-` withdraws the request",
                annotation::REQUEST
            )))
        }
        None => {
            Err(refused("somebody else replaced your request; `migrate status` shows the current state".to_owned()))
        }
    }
}

/// Has another tool's table read.
pub(super) async fn survey(
    client: &Client,
    step: &Step,
    asked: &Survey,
    timeout: Duration,
) -> Result<MigrationSurvey, Failure> {
    let text = json!({"tool": asked.tool, "table": asked.table, "at": Timestamp::now().to_string()}).to_string();
    annotate(client, step, annotation::SURVEY, &text).await?;
    let live = wait(client, step, timeout, |live| survey::open(live) != Some(&text)).await?;
    Ok(survey::answer_to(&live, &text)
        .cloned()
        .context("somebody else made the same request at the same time; try again")?)
}

/// Has each database read. Its last object gets its status last.
pub async fn refresh(client: &Client, steps: &[Step], timeout: Duration) -> Result<(), Failure> {
    let databases = || steps.chunk_by(|a, b| (a.namespace(), a.place()) == (b.namespace(), b.place()));
    for last in databases().filter_map(<[Step]>::last) {
        annotate(client, last, annotation::REFRESH, &Timestamp::now().to_string()).await?;
    }
    for last in databases().filter_map(<[Step]>::last) {
        wait(client, last, timeout, |live| live.status.refresh.as_deref() == live.annotation(annotation::REFRESH))
            .await?;
    }
    Ok(())
}

async fn user(client: &Client) -> anyhow::Result<String> {
    let request = http::Request::post("/apis/authentication.k8s.io/v1/selfsubjectreviews");
    let request = request.header("content-type", "application/json").body(b"{}".to_vec())?;
    let review: Value = client.request(request).await.map_err(plain)?;
    Ok(review["status"]["userInfo"]["username"].as_str().context("the response contains no user name")?.to_owned())
}

fn api(client: &Client, step: &Step) -> Api<DynamicObject> {
    Api::namespaced_with(client.clone(), step.namespace(), &migrations::resource(step.engine))
}

async fn annotate(client: &Client, step: &Step, key: &str, value: &str) -> anyhow::Result<()> {
    let patch = Patch::Merge(json!({"metadata": {"uid": step.metadata.uid, "annotations": {key: value}}}));
    let patched = api(client, step).patch(step.name(), &PatchParams::apply(MANAGER), &patch).await;
    patched.map(drop).map_err(plain).with_context(|| format!("cannot annotate {}", step.name()))
}

async fn wait(
    client: &Client,
    step: &Step,
    timeout: Duration,
    is_over: impl Fn(&Step) -> bool,
) -> Result<Step, Failure> {
    let mut said = "the API server is not responding".to_owned();
    let answered = async {
        loop {
            tokio::time::sleep(POLL_INTERVAL).await;
            let Ok(object) = api(client, step).get_opt(step.name()).await else { continue };
            let live = super::step(step.engine, &object.with_context(|| format!("{} was deleted", step.name()))?)?;
            if is_over(&live) {
                return Ok(live);
            }
            live.state().1.clone_into(&mut said);
        }
    };
    let outcome = tokio::time::timeout(timeout, answered).await;
    outcome.unwrap_or_else(|_| {
        let error = format!("no response for {} within {}: {said}", step.name(), humantime::format_duration(timeout));
        Err(not_ready(error).hint("the request is still pending; follow it with `bko-install migrate status`"))
    })
}
