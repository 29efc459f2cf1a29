//! The tokens of Git servers and the logins of registries.

use bko_api::need::{DEVELOPER, VIEWER};
use bko_api::{Call, Endpoint, Operation};
use bko_apps_core::credentials::{CredentialKind, Login};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::connection::asker;
use crate::api::console::open;
use crate::ops::{Outcome, usage};
use crate::repositories::ops::credentials::{self, Typed};

/// A credential to try and to store.
#[derive(Deserialize, Serialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct NewCredential {
    /// What it opens.
    pub kind: CredentialKind,
    /// Where it is tried: the URL of a private repository, or a registry, or an image with its registry. It then serves
    /// the whole host.
    pub address: String,
    /// Whose token it is. A registry needs it. Default for Git: `x-access-token`.
    pub username: Option<String>,
    /// The token or the password, of up to 8,000 bytes.
    pub token: String,
}

/// A credential, without its user name and its token.
#[derive(Debug, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub(crate) struct StoredCredential {
    /// `KIND/HOST`.
    pub id: String,
    /// What it opens.
    pub kind: CredentialKind,
    /// `HOST[:PORT]`.
    pub host: String,
    /// When it was stored.
    pub set_at: Option<Time>,
    /// By whom, if that is known.
    pub set_by: Option<String>,
}

/// The credentials of a project.
#[derive(Debug, Deserialize, Serialize, JsonSchema)]
pub(crate) struct StoredCredentials {
    /// By kind and host.
    pub credentials: Vec<StoredCredential>,
}

impl From<Login> for StoredCredential {
    fn from(login: Login) -> Self {
        let (kind, host) = (login.kind, login.host().to_owned());
        Self { id: format!("{}/{host}", kind.name()), kind, host, set_at: login.set_at, set_by: login.set_by }
    }
}

pub(crate) const LIST_CREDENTIALS: Operation<(), (), StoredCredentials> =
    Operation::get("/api/projects/{project}/credentials", "listCredentials", VIEWER)
        .summary("Lists the Git servers and registries for which the project has a credential.");
pub(crate) const SET_CREDENTIAL: Operation<(), NewCredential, StoredCredential> =
    Operation::post("/api/projects/{project}/credentials", "setCredential", DEVELOPER)
        .summary("Verifies a Git server's token or a registry's login, and stores it for that host.")
        .audited_as("Store a credential");
pub(crate) const REMOVE_CREDENTIAL: Operation<(), (), StoredCredential> =
    Operation::delete("/api/projects/{project}/credentials/{kind}/{host}", "removeCredential", DEVELOPER)
        .summary("Removes the credential of the kind `git` or `registry` for a host.")
        .audited_as("Remove a credential");

pub(crate) fn endpoints() -> Vec<Endpoint> {
    vec![LIST_CREDENTIALS.serve(list), SET_CREDENTIAL.serve(set), REMOVE_CREDENTIAL.serve(remove)]
}

async fn list(call: Call) -> Outcome<StoredCredentials> {
    let all = credentials::list(&open(&call, drop).await?).await?;
    Ok(StoredCredentials { credentials: all.into_iter().map(Into::into).collect() })
}

async fn set(call: Call, body: NewCredential) -> Outcome<StoredCredential> {
    let typed =
        Typed { kind: body.kind, address: &body.address, username: body.username.as_deref(), token: &body.token };
    Ok(credentials::set(&open(&call, drop).await?, typed, asker(&call)).await?.into())
}

async fn remove(call: Call) -> Outcome<StoredCredential> {
    let mut kinds = [CredentialKind::Git, CredentialKind::Registry].into_iter();
    let kind = kinds.find(|kind| kind.name() == call.parameter("kind"));
    let kind = kind.ok_or_else(|| usage("kind: expected git or registry"))?;
    Ok(credentials::remove(&open(&call, drop).await?, kind, call.parameter("host")).await?.into())
}
