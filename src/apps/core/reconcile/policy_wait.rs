//! The platform's init containers, in which instances wait for their network policies and get their volumes filled.
//!
//! They run the platform's image, which changes with every upgrade, and a changed template would restart all apps. So
//! running instances keep the wait that they began with, or none, and their image until a release replaces them.

use bko_base::readiness::Why;
use k8s_openapi::api::apps::v1::Deployment;
use k8s_openapi::api::core::v1::{Container, Pod, PodSpec};

use super::context::{Pass, Step};
use super::revision;
use crate::api::Release;
use crate::render::{AGENT_CONTAINER, WAIT_CONTAINER, await_policies, awaits_policies, fill_volumes};

/// Seconds between two looks at instances that may lack the image of an earlier version.
const PULL_CHECK_INTERVAL: u64 = 10;
/// The init containers that run the platform's image.
const OWN_CONTAINERS: [&str; 2] = [WAIT_CONTAINER, AGENT_CONTAINER];

/// Adds the init containers to the wanted Deployment of a process.
pub(super) fn add(pass: &mut Pass<'_>, wanted: &mut Deployment, release: &Release, process: &str) -> Step {
    let Some(template) = wanted.spec.as_mut().map(|spec| &mut spec.template) else { return Ok(()) };
    let current = revision::of_template(template).map(str::to_owned);
    let Some(pod) = template.spec.as_mut() else { return Ok(()) };
    fill_volumes(pod, &release.spec, process, pass.config);
    if !awaits_policies(pass.config) && pod.init_containers.is_none() {
        return Ok(());
    }
    let live = pass.deployment(process).unwrap_or_default();
    let Some(running) = running_spec(pass, &live, release, process, current.as_deref())? else {
        await_policies(pod, release, pass.config);
        return Ok(());
    };
    let mut earlier: Vec<Container> = running.init_containers.unwrap_or_default();
    earlier.retain(|container| OWN_CONTAINERS.contains(&container.name.as_str()));
    if earlier.iter().any(|container| container.name == WAIT_CONTAINER) {
        await_policies(pod, release, pass.config);
    }
    for old in earlier {
        let Some(new) = pod.init_containers.iter_mut().flatten().find(|new| new.name == old.name) else { continue };
        // A node may have deleted the earlier image, or may never have had it.
        if old.image != new.image && live.status.as_ref().and_then(|status| status.unavailable_replicas) > Some(0) {
            if revision::instances(pass, process, current.as_deref())?.into_iter().any(lacks_own_image) {
                return Ok(());
            }
            pass.again(PULL_CHECK_INTERVAL);
        }
        (new.image, new.args) = (old.image, old.args);
    }
    Ok(())
}

/// What the instances of the `current` revision were made from, if there are any.
fn running_spec(
    pass: &Pass<'_>,
    live: &Deployment,
    release: &Release,
    process: &str,
    current: Option<&str>,
) -> Step<Option<PodSpec>> {
    let Some(spec) = live.spec.as_ref().filter(|spec| spec.replicas > Some(0)) else { return Ok(None) };
    if revision::of_template(&spec.template) == current {
        return Ok(spec.template.spec.clone());
    }
    if pass.status.live_release != Some(release.spec.number) {
        return Ok(None);
    }
    // A failed rollout returns to the instances that it has not replaced.
    Ok(revision::instances(pass, process, current)?.first().and_then(|pod| pod.spec.clone()))
}

fn lacks_own_image(pod: &Pod) -> bool {
    bko_workload::pod::trouble([pod]).is_some_and(|trouble| {
        trouble.container.as_deref().is_some_and(|name| OWN_CONTAINERS.contains(&name))
            && matches!(trouble.why, Why::Image(_) | Why::ImagePending(_))
    })
}
