//! Merge requests in the tokens of GitLab. Pure; no IO.
//!
//! A token names no merge request, only its source: `project_*` is the project that the code comes
//! from, and `ref_path` the branch there. `job_project_*` is the project that runs the job.

use std::num::NonZeroU32;

use bko_identity_core::claims::Claims;
use serde_json::Value;
use sha2::{Digest as _, Sha256};

/// The numbers of a project's own branches: the first, and how many.
const OWN: (u32, u32) = (1_000_000_000, 1_000_000_000);
/// Those of other projects' branches. Anybody can choose such a name, so they never meet the others.
const FOREIGN: (u32, u32) = (2_000_000_000, 2_000_000_000);

/// Whether the job builds the code of another project than the one that runs it.
pub(super) fn is_from_fork(claims: &Claims) -> bool {
    ["project_id", "project_path"]
        .into_iter()
        .any(|claim| text(claims, &format!("job_{claim}")).is_some_and(|job| text(claims, claim) != Some(job)))
}

/// Whether the job may build a fork's code although its token does not say so, as before GitLab 18.4. There, a fork's
/// branch with the name of a protected one can pass for protected, so no merge request is trusted.
pub(super) fn may_be_from_fork(claims: &Claims, is_protected: bool) -> bool {
    let marks_forks = ["job_project_id", "job_project_path"].into_iter().any(|claim| text(claims, claim).is_some());
    !marks_forks && (!is_protected || claims.text("pipeline_source") == Some("merge_request_event"))
}

/// The claim that says of the project which runs the job what `claim` says of the source.
pub(super) fn of_target(claims: &Claims, claim: &str) -> String {
    let of_source = ["project_id", "project_path", "namespace_id", "namespace_path"].contains(&claim);
    if of_source && is_from_fork(claims) { format!("job_{claim}") } else { claim.to_owned() }
}

/// A number for the source project and branch, which keeps their fork apart from those of others.
pub(super) fn source(claims: &Claims) -> Option<NonZeroU32> {
    let branch = claims.text("ref_path").or_else(|| claims.text("ref"));
    let (branch, (first, count)) = match is_from_fork(claims) {
        true => (branch.unwrap_or_default(), FOREIGN),
        false => (branch?, OWN),
    };
    let project = text(claims, "project_id").or_else(|| text(claims, "project_path")).unwrap_or_default();
    let hash = Sha256::digest(format!("{project}\0{branch}"));
    NonZeroU32::new(first + u32::from_be_bytes(*hash.first_chunk()?) % count)
}

/// An id may be a text or a number.
fn text(claims: &Claims, name: &str) -> Option<String> {
    match claims.get(name)? {
        Value::Null => None,
        Value::String(text) => Some(text.clone()),
        other => Some(other.to_string()),
    }
}
