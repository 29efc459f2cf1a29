//! The tokens of Git servers and the logins of registries.

use axum::http::Method;
use bko_api::{Call, Endpoint};
use bko_apps_core::credentials::CredentialKind;

use super::connection::asker;
use crate::api::console::open;
use crate::api::routes::{change, read};
use crate::ops::{Outcome, usage};
use crate::repositories::ops::credentials::{self, Typed};
use crate::repositories::wire::credentials::{NewCredential, StoredCredential, StoredCredentials};

pub(crate) fn endpoints() -> Vec<Endpoint> {
    const ALL: &str = "/api/projects/{project}/credentials";
    const ONE: &str = "/api/projects/{project}/credentials/{kind}/{host}";
    let lists = "Lists the Git servers and registries for which the project has a credential.";
    let sets = "Verifies a Git server's token or a registry's login, and stores it for that host.";
    let removes = "Removes the credential of the kind `git` or `registry` for a host.";
    vec![
        read(ALL, "listCredentials", lists).gives(answers!(list)),
        change(Method::POST, ALL, "setCredential", "Store a credential", sets).takes(answers!(set, body)),
        change(Method::DELETE, ONE, "removeCredential", "Remove a credential", removes).gives(answers!(remove)),
    ]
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
