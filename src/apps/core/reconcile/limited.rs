//! Which releases bring a change of a limited caller. That depends on what is not live yet, and not on who asks last,
//! so nobody's restart, config var or rebuild releases such a change with their own rights.

use kube_core::ResourceExt as _;

use super::context::Pass;
use crate::api::{Reason, Release, ReleaseSpec, annotation};
use crate::validate::Problem;
use crate::{attempt, limited, project};

/// Whether a new release is marked as that of a limited caller.
pub(super) fn is_limited(pass: &Pass<'_>, new: &ReleaseSpec) -> bool {
    if new.reason == Reason::Rollback {
        return pass.app.annotations().get(annotation::LIMITED_ROLLBACK) == Some(&new.basis.rollback);
    }
    let Some(live) = pass.release(pass.status.live_release) else {
        return limited::has_deployed(pass.app) || limited::is_marked(&pass.app.metadata);
    };
    let has_new_settings = !attempt::runs_the_same(&live.spec, new) || live.spec.basis.env != new.basis.env;
    let is_new_deploy = is_deploy(&live.spec, new);
    (is_new_deploy && limited::has_deployed(pass.app))
        || ((is_new_deploy || has_new_settings) && has_open_change(pass, live))
        || brings_config_vars(pass, &live.spec, new)
}

/// Refuses the deploy of a limited caller whose image no longer has `web`.
pub(super) fn check_release(pass: &Pass<'_>, new: &ReleaseSpec) -> Result<(), Problem> {
    let live = pass.release(pass.status.live_release).filter(|_| limited::has_deployed(pass.app));
    if !live.is_some_and(|live| is_deploy(&live.spec, new) && limited::removes_web(&live.spec, new)) {
        return Ok(());
    }
    let message = "processes.web: the role deployer may not remove the process that serves requests; keep `web`, or \
                   ask a person with the role developer to deploy this once";
    Err(Problem::new(limited::SETTINGS_FORBIDDEN, message))
}

fn is_deploy(live: &ReleaseSpec, new: &ReleaseSpec) -> bool {
    !new.has_images_of(live) || (new.reason == Reason::Deploy && new.basis.image != live.basis.image)
}

/// Whether the last change of a limited caller is not live yet. A release that goes ahead leaves that change out.
fn has_open_change(pass: &Pass<'_>, live: &Release) -> bool {
    let since = pass.annotation(annotation::LIMITED).parse::<u32>();
    since.is_ok_and(|since| live.spec.number <= since || live.annotations().contains_key(annotation::GOES_AHEAD))
}

/// A person's config var does not wait for a rehearsal, unless one of a limited caller would go live with it.
fn brings_config_vars(pass: &Pass<'_>, live: &ReleaseSpec, new: &ReleaseSpec) -> bool {
    let secret = pass.secret(&project::config_secret(pass.name));
    let is_waiting =
        |last: &&Release| limited::is_marked(&last.metadata) && last.spec.basis.config != live.basis.config;
    new.basis.config != live.basis.config
        && (secret.is_some_and(|secret| limited::is_marked(&secret.metadata))
            || pass.releases.last().is_some_and(is_waiting))
}
