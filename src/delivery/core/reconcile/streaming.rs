//! A streaming package: one Deployment.
//!
//! What a rollback needs is kept in the Deployment's annotations, so it changes together with the template.

use bko_base::printable;
use bko_base::write::Write;
use bko_workload::deployment::{self, Rollout, Service};
use bko_workload::pod;
use k8s_openapi::api::apps::v1::{Deployment, DeploymentSpec};
use k8s_openapi::api::core::v1::{Pod, PodTemplateSpec};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;

use super::build::{Desired, VERSION, annotate, covers, is_current, json, overlaid};
use super::observed::{annotated, labelled, name};
use super::obstacle::{self, POD_NOT_STARTING};
use super::plan::Plan;
use super::verdict::{PROGRESSING, Verdict};
use super::{history, shape};
use crate::api::{Mode, Phase, Strategy, annotation, label, reason};

/// The replicas that were last asked for. While they stay, the live number belongs to whoever scales.
const REPLICAS: &str = "datakit.infoblox.dev/replicas";
/// The last pod template that was rolled out, as JSON.
const LAST_GOOD: &str = "datakit.infoblox.dev/last-good";
/// Why the current revision was rolled back.
const ROLLED_BACK: &str = "datakit.infoblox.dev/rolled-back";

/// The next step.
pub fn converge(desired: &Desired<'_>, plan: &mut Plan) -> Result<Verdict, Verdict> {
    let spec = deployment::spec(desired.pod_marks(), desired.pod()?, service(desired));
    let mut metadata = desired.revised(&json(&spec));
    annotate(&mut metadata, REPLICAS, &desired.settings.replicas.to_string());
    let written = progressing(desired, "the change has not been observed yet");
    let Some(live) = desired.observed.live.deployments.iter().find(|live| desired.is_here(&live.metadata)) else {
        plan.writes.push(Write::create(&Deployment { metadata, spec: Some(spec), status: None }));
        return Ok(written);
    };
    let mut next = changed(live, metadata, spec);
    if !is_current(&live.metadata, &next.metadata) {
        next.metadata.annotations.get_or_insert_default().remove(ROLLED_BACK);
        if let Some(good) = live.spec.as_ref().filter(|_| has_pods(live) && deployment::has_rolled_out(live)) {
            annotate(&mut next.metadata, LAST_GOOD, &json(&good.template).to_string());
        }
        plan.writes.push(Write::update(&next));
        return Ok(written);
    }
    if let Some(why) = annotated(&live.metadata, ROLLED_BACK) {
        let version = annotated(&live.metadata, VERSION).unwrap_or_default();
        return Ok(Verdict::stalled("RolledBack", format!("{why}; rolled back to version {version}")));
    }
    let verdict = judge(desired, live, plan);
    if plan.writes.is_empty() && !covers(&json(&live.spec), &json(&next.spec)) {
        plan.writes.push(Write::update(&next));
    }
    Ok(verdict)
}

fn service(desired: &Desired<'_>) -> Service {
    let selector = [(label::DEPLOYMENT, desired.name()), (label::MODE, Mode::Streaming.as_str())];
    Service {
        selector: selector.map(|(key, value)| (key.to_owned(), value.to_owned())).into(),
        replicas: desired.settings.replicas,
        recreate: desired.observed.object.spec.strategy == Some(Strategy::Recreate),
        deadline_seconds: desired.settings.timeout,
    }
}

/// The live Deployment as desired. What autoscalers and `kubectl rollout restart` have set stays.
fn changed(live: &Deployment, metadata: ObjectMeta, mut spec: DeploymentSpec) -> Deployment {
    let old = live.spec.clone().unwrap_or_default();
    if annotated(&live.metadata, REPLICAS) == annotated(&metadata, REPLICAS) {
        spec.replicas = old.replicas;
    }
    spec.template.metadata = spec
        .template
        .metadata
        .map(|marks| overlaid(&shape::unmarked(old.template.metadata.unwrap_or_default()), marks));
    Deployment { metadata: overlaid(&live.metadata, metadata), spec: Some(spec), status: None }
}

/// A rollout of no pods completes, and proves nothing.
fn has_pods(live: &Deployment) -> bool {
    live.spec.as_ref().is_some_and(|spec| spec.replicas != Some(0))
}

fn progressing(desired: &Desired<'_>, missing: &str) -> Verdict {
    Verdict::waiting(PROGRESSING, format!("waiting for Deployment {:?}: {missing}", desired.name()))
}

fn judge(desired: &Desired<'_>, live: &Deployment, plan: &mut Plan) -> Verdict {
    let name = desired.name();
    match deployment::rollout(live) {
        Rollout::Complete => {
            plan.proven = true;
            if has_pods(live) {
                history::record_revision(desired, &mut plan.status);
            }
            Verdict::ready(reason::DEPLOYMENT_RUNNING, format!("Deployment {name:?} is rolled out"))
                .during(Phase::Running)
        }
        Rollout::Progressing(missing) => {
            let reason = if unstarted(desired).is_some() { POD_NOT_STARTING } else { PROGRESSING };
            Verdict { reason, ..progressing(desired, &with_cause(desired, missing)) }
        }
        Rollout::Failed(missing) => {
            let why =
                format!("Deployment {name:?} has exceeded its progress deadline: {}", with_cause(desired, missing));
            if desired.observed.object.spec.rollback_on_failure == Some(true) {
                plan.writes.extend(rolled_back(desired, live, &why).map(|back| Write::update(&back)));
            }
            Verdict::stalled("RolloutFailed", why)
        }
    }
}

fn new_pods<'a>(desired: &Desired<'a>) -> Vec<&'a Pod> {
    let is_new = |pod: &&Pod| {
        labelled(&pod.metadata, label::MODE) == Some(Mode::Streaming.as_str())
            && annotated(&pod.metadata, annotation::DIGEST) == Some(desired.digest())
            && pod.metadata.deletion_timestamp.is_none()
    };
    desired.observed.live.pods.iter().map(|pod| &**pod).filter(is_new).collect()
}

/// Why the program of a new pod does not start.
fn unstarted(desired: &Desired<'_>) -> Option<String> {
    let pods = new_pods(desired);
    let refused =
        || pods.iter().copied().filter_map(pod::failed_start).min().map(|words| format!("StartError: {words}"));
    obstacle::of_pods(&pods, desired.observed.now).or_else(refused)
}

fn with_cause(desired: &Desired<'_>, missing: String) -> String {
    match unstarted(desired).or_else(|| Some(pod::trouble(new_pods(desired))?.describe())) {
        Some(cause) => format!("{missing}: {cause}"),
        None => missing,
    }
}

/// The Deployment with its last good template, if there is another one and its stores' Secret still exists.
fn rolled_back(desired: &Desired<'_>, live: &Deployment, why: &str) -> Option<Deployment> {
    let good: PodTemplateSpec = serde_json::from_str(annotated(&live.metadata, LAST_GOOD)?).ok()?;
    let (ours, secrets) = (format!("{}-stores-", desired.name()), &desired.observed.live.secrets);
    let is_gone = |secret: &str| secret.starts_with(&ours) && secrets.iter().all(|live| name(live) != secret);
    let spec = live.spec.clone()?;
    if good == spec.template || pod::secrets(good.spec.as_ref()?).any(is_gone) {
        return None;
    }
    let mut metadata = overlaid(&live.metadata, shape::unmarked(good.metadata.clone()?));
    annotate(&mut metadata, ROLLED_BACK, &printable::line(why, 800));
    Some(Deployment { metadata, spec: Some(DeploymentSpec { template: good, ..spec }), status: None })
}
