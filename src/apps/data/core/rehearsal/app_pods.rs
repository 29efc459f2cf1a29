//! Turns a release's real pod into a Job of a rehearsal, in which the app's code can reach nothing real.
//!
//! In: the pod of a release command, an instance or a check. Out: a Job whose pod has empty volumes, variables and
//! files that point to the scratch servers, and an init container that verifies its isolation. IO: none.

use bko_apps_core::api::RehearsalStep;
use bko_apps_core::render::rehearsal::{attach_copies, detach, expand_settings};
use bko_workload::parts::{strings, variable};
use k8s_openapi::api::core::v1::{Container, EnvFromSource, EnvVar, PodSpec, SecretEnvSource};

use super::planner::{Planner, RehearsedRelease, StepResult, fail, is_database};
use super::server_pods::small_container;
use super::servers::{self, Server};
use super::{isolation, update};
use crate::jobs::pod::order_variable;
use crate::rehearsal_agent::{Gate, HOLD, Hold, ORDER, PROVE, Prove, Stage};

/// Creates the Secret that replaces the variables of a release's add-ons with those of the scratch servers.
pub(super) fn ensure_variables(planner: &mut Planner<'_>, which: RehearsedRelease<'_>) -> StepResult {
    planner.ensure_secret(which.name(), servers::variables(planner, which.release)?);
    Ok(())
}

/// Gives the pod of the Job called `part` variables and files of its own that lead to the scratch servers.
fn ensure_own_settings(
    planner: &mut Planner<'_>,
    part: &str,
    which: RehearsedRelease<'_>,
    pod: &mut PodSpec,
) -> StepResult {
    let (release, part) = (&which.release.spec, format!("own-{part}"));
    let replaced = servers::variables(planner, which.release)?;
    let real = planner.observed.project.secret(&release.env_secret).and_then(|secret| secret.data.as_ref());
    let stored = |name: &str| match replaced.get(name) {
        Some(value) => Some(value.clone()),
        None => Some(String::from_utf8_lossy(&real?.get(name)?.0).into_owned()),
    };
    let contents = expand_settings(pod, release, &planner.name(&part), &stored).map_err(|name| {
        let why = "it needs a config var that is not set, or is larger than 1 MiB";
        fail("InvalidSpec", &format!("{name} of the {} release cannot be expanded: {why}", which.name()), None)
    })?;
    if !contents.is_empty() {
        planner.ensure_secret(&part, contents);
    }
    Ok(())
}

/// Creates the Job called `part`, which runs `pod` during `step`. The pod needs the Secret of [`ensure_variables`].
/// With a `gate`, the app's code waits until the databases' servers have reached that stage.
pub(super) fn start(
    planner: &mut Planner<'_>,
    part: &str,
    step: RehearsalStep,
    which: RehearsedRelease<'_>,
    mut pod: PodSpec,
    gate: Option<Stage>,
) -> StepResult {
    let servers = servers::all(planner)?;
    if !detach(&mut pod, which.release, planner.config) {
        return Err(isolation::failure(
            "the platform's image, which verifies the isolation, is not available for the CPU architecture of the \
             app's image",
        ));
    }
    ensure_own_settings(planner, part, which, &mut pod)?;
    pod.active_deadline_seconds = None;
    pod.containers.iter_mut().for_each(|container| container.lifecycle = None);
    let Some(app) = pod.containers.first_mut() else {
        return Err(fail("InvalidSpec", &format!("the image of the {} release has no digest", which.name()), None));
    };
    // The last Secret wins, so the container never sees the credentials of the real add-ons.
    let secret_ref = Some(SecretEnvSource { name: planner.name(which.name()), optional: None });
    // A stock image must not find variables that it lacks in production.
    if app.env_from.is_some() || !planner.is_update() {
        app.env_from.get_or_insert_default().push(EnvFromSource { secret_ref, ..EnvFromSource::default() });
    }
    app.env.get_or_insert_default().push(variable("SHPYRD_REHEARSAL", planner.rehearsal.spec.number));
    let resources = app.resources.clone();

    // The databases watch the locks of the new release command, and a sidecar reports its exit to them.
    let databases = Vec::from_iter(servers.iter().filter(|server| is_database(server.kind)).map(Server::control));
    let watchers = if step == RehearsalStep::Migrate { databases.clone() } else { Vec::new() };
    let init_containers = pod.init_containers.get_or_insert_default();
    if !watchers.is_empty() {
        let order = Hold { servers: watchers.clone(), awaits_restore: gate.is_some() };
        let sidecar = agent_container(planner, HOLD, order_variable(ORDER, &order));
        init_containers.push(Container { restart_policy: Some("Always".into()), ..sidecar });
    }

    let open = servers.iter().map(Server::control).collect();
    let mut order = Prove {
        open,
        closed: isolation::closed(planner, &servers),
        begin: watchers,
        gate: gate.map(|until| Gate { servers: databases, until }),
        ..Prove::default()
    };
    if planner.is_update() {
        update::connect(planner, &servers, &mut pod, &mut order)?;
    }
    let mut isolation_check = agent_container(planner, PROVE, order_variable(ORDER, &order));
    // An init container with the app's resources adds nothing to the pod's share of the quota.
    isolation_check.resources = resources.or(isolation_check.resources);
    pod.init_containers.get_or_insert_default().push(isolation_check);
    if planner.is_update() {
        // The containers that prepare the volumes run in the app's image, and so come after the isolation check.
        attach_copies(&mut pod, &which.release.spec, planner.config, &|name| update::copy_name(planner, name));
    }

    let longest_wait = match gate {
        Some(Stage::Surveyed) => planner.step_timeout(RehearsalStep::Restore),
        Some(Stage::Compared) => planner.step_timeout(RehearsalStep::Migrate),
        // A process may start before the release command, and runs to the end.
        None if planner.is_update() => planner.step_timeout(RehearsalStep::Migrate),
        None => 0,
    };
    planner.ensure_job(part, pod, longest_wait + planner.step_timeout(step), None);
    Ok(())
}

/// A container that runs one step of `bko-install app-agent`.
pub(super) fn agent_container(planner: &Planner<'_>, step: &str, order: EnvVar) -> Container {
    // No process type can start with a digit, so the name cannot collide with the app's container.
    let container = small_container(&format!("0-{step}"), &planner.config.image, 64);
    Container { args: Some(strings(&["app-agent", "rehearse", step])), env: Some(vec![order]), ..container }
}
