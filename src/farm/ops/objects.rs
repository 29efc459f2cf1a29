//! Reads one BuildProject, and words the failures that the verbs for a project share. IO: the API server.

use std::time::Duration;

use bko_base::error::{Failure, Problem, Reason, failed, not_ready};
use bko_engine::cluster::client::plain;
use bko_farm_core::api::BuildProject;
use kube::Api;

/// How long one request to the API server may take.
pub(super) const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);

pub(super) async fn get(api: &Api<BuildProject>, key: &str) -> Result<Option<BuildProject>, Failure> {
    let found = in_time(api.get_opt(key)).await?;
    found.map_err(|error| failure(&error, format!("cannot read the project {key:?}")))
}

pub(super) async fn in_time<T>(request: impl Future<Output = T>) -> Result<T, Failure> {
    let answer = tokio::time::timeout(REQUEST_TIMEOUT, request).await;
    answer.map_err(|_| not_ready("the API server is not responding"))
}

/// A failed request, after `what` could not be done.
pub(super) fn failure(error: &kube::Error, what: String) -> Failure {
    let failure = Failure::from(plain(error).context(what));
    match error {
        kube::Error::Api(status) if status.code == 403 => failure
            .hint("use credentials that have this right, or sign in with `bko-install login URL` and pass --cluster"),
        _ => failure,
    }
}

pub(super) fn unknown_project(key: &str) -> Failure {
    let problem = Problem::new(Reason::NotFound, format!("project {key:?} does not exist"));
    problem.hint("`bko-install ps --all` lists the projects").into()
}

/// The failure for a cluster whose CRD or controller drops a request.
pub(super) fn older_farm() -> Failure {
    failed("the farm in this cluster has an older version that does not support this command, so nothing was deleted")
        .hint("upgrade the farm with `bko-install cluster init`, and try again")
}
