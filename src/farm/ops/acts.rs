//! What an administrator does to a project in a cluster, with a kubeconfig or in the console. IO: the API server.
//!
//! Each act writes only the project's status. The controller does the rest through its gate, so no build is cut. The
//! console may not write a specification, which could make a daemon privileged.
#![expect(clippy::disallowed_methods, reason = "shell: a request carries its time")]

mod handle;
mod plan;

use bko_base::error::{Failure, Problem, Reason};
use bko_farm_core::api::BuildProject;
use bko_farm_core::discard::{self, Progress};
use bko_farm_core::settings::Settings;
use bko_farm_dashboard::{Act, Acted, DiscardProgress, DiscardState};
use jiff::Timestamp;
use kube::api::{Api, Patch, PatchParams};
use serde_json::{Value, json};

use super::objects::{self, older_farm, unknown_project};
use handle::Handle;
pub(crate) use plan::offered;

/// How often a write is tried while builds and the controller change the project too.
const ATTEMPTS: usize = 10;

/// Writes the request. It does not wait for the controller.
pub(crate) async fn act(api: &Api<BuildProject>, key: &str, act: Act, settings: &Settings) -> Result<Acted, Failure> {
    for _ in 0..ATTEMPTS {
        let before = objects::get(api, key).await?.ok_or_else(|| unknown_project(key))?;
        let plan = plan::plan(&before, act, settings, Timestamp::now()).map_err(bko_api_client::failure)?;
        let Some(written) = patch_status(api, key, &plan.patch).await? else { continue };
        if plan.discard.is_some() && discard::pending(&written).is_none() {
            return Err(older_farm());
        }
        let status = written.status_or_default();
        if act == Act::Stop && status.stopped_after != status.last_build_time {
            // An older CRD has dropped the field. Its controller stops a daemon that has no last build.
            let version = json!({"resourceVersion": written.metadata.resource_version});
            let patch = json!({"metadata": version, "status": {"lastBuildTime": null}});
            if patch_status(api, key, &patch).await?.is_none() {
                continue;
            }
        }
        let handle = plan.discard.map(|discard| Handle::new(&before, &discard).to_string());
        return Ok(Acted { message: plan.message.to_owned(), handle });
    }
    Err(Problem::new(Reason::Unavailable, "the project keeps being changed at the same time").hint("try again").into())
}

/// The project as it was written, or `None` if it had changed since it was read.
async fn patch_status(api: &Api<BuildProject>, key: &str, patch: &Value) -> Result<Option<BuildProject>, Failure> {
    match objects::in_time(api.patch_status(key, &PatchParams::default(), &Patch::Merge(patch))).await? {
        Ok(written) => Ok(Some(written)),
        Err(kube::Error::Api(status)) if status.code == 409 => Ok(None),
        Err(error) => Err(objects::failure(&error, format!("cannot change the project {key:?}"))),
    }
}

/// What has become of the discard for which [`act`] returned this handle.
pub(crate) async fn progress(api: &Api<BuildProject>, key: &str, handle: &str) -> Result<DiscardProgress, Failure> {
    let handle = Handle::parse(handle).ok_or_else(|| {
        Problem::new(Reason::NotFound, "there is no such request").hint("use the `handle` that the act has returned")
    })?;
    let (state, waiting_for) = match handle.progress(objects::get(api, key).await?.as_ref()) {
        Progress::Waiting(what) => (DiscardState::Waiting, Some(what)),
        Progress::Finished => (DiscardState::Finished, None),
        Progress::Dropped => (DiscardState::Dropped, None),
    };
    Ok(DiscardProgress { state, waiting_for })
}
