//! As whom a new release runs.

use super::context::{Pass, Step, ask};
use super::environment::Environment;
use super::{Question, environment, process_users};
use crate::api::ReleaseSpec;
use crate::validate::Problem;
use crate::{mounts, root};

const HOME: &str = "HOME";

/// Completes a release whose `run_as` tells only whether it needs root. Consent is looked at for each release.
/// It refuses a release whose program, as that user, would not write to one of its volumes.
pub(super) fn decide(pass: &Pass<'_>, spec: ReleaseSpec) -> Step<Result<ReleaseSpec, Problem>> {
    super::pod_defaults::read_pods(pass)?;
    let latest = pass.base();
    let variables = Environment::wanted(pass, &environment::config_vars(pass));
    let of_app = if spec.is_imageless() { Ok(spec) } else { with_user(pass, spec)? };
    let decided = match of_app {
        Ok(spec) => process_users::decide(pass, spec)?,
        refused => refused,
    };
    Ok(decided.and_then(|spec| mounts::check(pass.name, &spec, latest, &variables.texts()).map(|()| spec)))
}

fn with_user(pass: &Pass<'_>, mut spec: ReleaseSpec) -> Step<Result<ReleaseSpec, Problem>> {
    if spec.run_as.as_ref().is_some_and(|user| user.uid == 0) {
        let Some(offer) = pass.observed.answers.root else { return ask(Question::Root) };
        let granted = root::grant(pass.name, spec.app_image(), offer);
        return Ok(granted.map(|root| ReleaseSpec { run_as: Some(root), ..spec }));
    }
    spec.run_as = root::unprivileged(spec.app_image());
    // A pod's own variable would win over the app's.
    let has_home = Environment::wanted(pass, &environment::config_vars(pass)).get(HOME).is_some();
    if let Some(user) = spec.run_as.as_mut().filter(|_| has_home) {
        (user.home, user.empty_home) = (None, false);
    }
    Ok(Ok(spec))
}
