//! The tokens of Git servers and the logins of registries. No answer has a token or a user name.

use bko_apps_core::credentials::{CredentialKind, Login};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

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
