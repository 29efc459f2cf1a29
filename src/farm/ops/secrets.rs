//! Reads the Secrets of an installation.

use bko_base::error::{Reason, because, failed};
use bko_base::names::object_name;
use bko_engine::cli::exit::{Code, Failure};
use bko_engine::cluster::client::plain;
use k8s_openapi::api::core::v1::Secret;
use kube::Api;

/// The Secret, if it is there.
pub(super) async fn get(client: &kube::Client, namespace: &str, name: &str) -> Result<Option<Secret>, Failure> {
    object_name(name).map_err(|error| Failure::new(Code::Usage, error))?;
    let secrets: Api<Secret> = Api::namespaced(client.clone(), namespace);
    secrets.get_opt(name).await.map_err(|error| refused("get", namespace, name, &error))
}

/// The Secret. `hint` says what to do when it is not there.
pub(super) async fn require(client: &kube::Client, namespace: &str, name: &str, hint: &str) -> Result<Secret, Failure> {
    let missing = || failed(format!("Secret \"{namespace}/{name}\" does not exist")).hint(hint);
    get(client, namespace, name).await?.ok_or_else(missing)
}

/// The failure for a refused `get` or `patch` of a Secret.
pub(super) fn refused(verb: &str, namespace: &str, name: &str, error: &kube::Error) -> Failure {
    let what = format!("{} Secret \"{namespace}/{name}\"", if verb == "get" { "read" } else { "write" });
    if matches!(error, kube::Error::Api(status) if status.code == 403) {
        let hint = format!("check with: kubectl --namespace {namespace} auth can-i {verb} secret/{name}");
        return because(Reason::Forbidden, format!("not allowed to {what}")).hint(hint);
    }
    plain(error).context(format!("cannot {what}")).into()
}
