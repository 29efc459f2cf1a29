//! Reads the objects and logs from which the next step of a rehearsal is planned.
//!
//! In: a Rehearsal. Out: an [`Observed`] with only what the current step needs. IO: reads from the API server.

use bko_apps_core::api::{App, MariaDb, Postgres, Redis, Rehearsal, RehearsalStep, Release, Volume, label};
use bko_apps_core::config::NAMESPACE;
use bko_apps_data_core::rehearsal::{Log, Observed};
use bko_runtime::requests::{Error, path};
use k8s_openapi::api::batch::v1::Job;
use k8s_openapi::api::core::v1::{Pod, Secret, Service};
use k8s_openapi::api::networking::v1::NetworkPolicy;

use super::slots::Slots;
use crate::context::Context;
use crate::{backups, copies};

/// How many lines are read from the end of a log. The kubelet splits long lines, so the one line with a scratch
/// server's findings may count as fifty.
const LOG_LINES: u32 = 100;
const LOG_BYTES: u32 = 2 << 20;

/// Reads what a rehearsal's current step needs. For a queued rehearsal without a slot, nothing more is read.
pub(super) async fn observe(context: &Context, slots: &Slots, own: &Rehearsal) -> Result<Observed, Error> {
    let (requests, namespace) = (&context.requests, own.metadata.namespace.as_deref());
    let (mut observed, step) = (Observed::default(), own.status.as_ref().and_then(|status| status.step));
    if step.is_none() {
        observed.has_turn = slots.admit(context, own).await?;
        if !observed.has_turn {
            return Ok(observed);
        }
    }
    let selector = format!("{}={}", label::REHEARSAL, own.spec.number);
    // Before the pods, so that a Job that has ended is not seen with a pod that has not.
    observed.jobs = requests.of::<Job>(namespace).list(&selector).await?;
    observed.pods = requests.of::<Pod>(namespace).list(&selector).await?;
    if step <= Some(RehearsalStep::Backup) {
        let others = format!("{0},{0}!={1}", label::REHEARSAL, own.spec.number);
        observed.has_earlier_pods = !requests.of::<Pod>(namespace).list_metadata(&others).await?.is_empty();
    }
    observed.project.secrets = requests.of::<Secret>(namespace).list("").await?;
    observed.loads.key.clone_from(&context.settings.key);
    if matches!(step, Some(RehearsalStep::Restore | RehearsalStep::Clear))
        && !context.settings.config.backup.url.is_empty()
    {
        match backups::observe(context, &own.metadata, &mut observed.loads).await {
            // What is in the project can still be deleted.
            Err(error) if error.code() == Some(403) => observed.loads.refusal = Some(error.to_string()),
            other => other?,
        }
    }
    if own.spec.update {
        observed.volumes = requests.of::<Volume>(namespace).list("").await?;
    }
    if step == Some(RehearsalStep::Clear) {
        return Ok(observed);
    }
    observed.releases = requests.of::<Release>(namespace).list("").await?;
    observed.policies = requests.of::<NetworkPolicy>(namespace).list("").await?;
    let warnings = path("v1", namespace.unwrap_or_default(), "events?fieldSelector=type%3DWarning");
    observed.warnings = requests.get(&warnings).await?.items()?;
    if step <= Some(RehearsalStep::Restore) {
        observed.stores = requests.of::<Redis>(namespace).list("").await?;
        observed.databases = requests.of::<Postgres>(namespace).list("").await?;
        if own.spec.update {
            observed.mariadbs = requests.of::<MariaDb>(namespace).list("").await?;
        }
        for database in &observed.databases {
            let source = copies::source(context, database).await?;
            observed.sources.extend(database.metadata.name.clone().zip(source));
        }
    }
    if Observed::needs_services(step) || own.spec.update {
        observed.project.app = requests.of::<App>(namespace).get(&own.spec.app).await?;
    }
    if Observed::needs_services(step) {
        for (namespace, labels) in [(namespace, ""), (Some(NAMESPACE), ""), (Some("kube-system"), "k8s-app=kube-dns")] {
            let found: Vec<Service> = requests.of::<Service>(namespace).list(labels).await?;
            observed.services.extend(found);
        }
    }
    Ok(observed)
}

/// Reads the end of a container's log. Returns an empty string if the log cannot be read.
pub(super) async fn log(context: &Context, namespace: &str, Log { pod, container }: &Log) -> String {
    let rest = format!("pods/{pod}/log?container={container}&tailLines={LOG_LINES}&limitBytes={LOG_BYTES}");
    let answer = context.requests.get(&path("v1", namespace, &rest)).await.unwrap_or_default();
    String::from_utf8_lossy(&answer.body).into_owned()
}
