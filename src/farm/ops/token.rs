//! Replaces the token of the routing API in a cluster.

use anyhow::anyhow;
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use bko_base::error::{failed, refused};
use bko_base::names::INSTALLER_MANAGER;
use bko_engine::cli::exit::Failure;
use k8s_openapi::ByteString;
use k8s_openapi::api::core::v1::Secret;
use kube::Api;
use kube::api::{Patch, PatchParams};
use serde_json::{Value, json};

use super::{installed, secrets};

/// Key of the Secret that holds the token.
const TOKEN: &str = "token";
/// Key of the Secret that holds the one before.
const PREVIOUS: &str = "previous";
/// The token length that the installer uses.
const BYTES: usize = 32;

/// The hint for a token's Secret that is not there.
pub(super) const NO_SECRET: &str =
    "`bko-install cluster init` creates the Secret; choose another with --operator-namespace and --token-secret";

/// What a rotation did. It never holds a token.
#[derive(Debug)]
pub struct Rotated {
    /// `namespace/name`.
    pub secret: String,
    /// False if there was no previous token to drop.
    pub changed: bool,
}

/// Makes a new token and keeps the old one valid, or drops the old one. `secret` defaults to the installed one.
pub async fn rotate(
    client: &kube::Client,
    namespace: &str,
    secret: Option<&str>,
    drop_previous: bool,
) -> Result<Rotated, Failure> {
    let installed = installed::read(client, namespace).await?;
    let name = secret.or(installed.token_secret.as_deref()).ok_or_else(|| {
        failed("this farm has no token: anybody may call it")
            .hint("to require a token, run `bko-install cluster init --set auth.open=false`")
    })?;
    let path = format!("{namespace}/{name}");
    let live = secrets::require(client, namespace, name, NO_SECRET).await?;
    let Some(change) = change(&live, drop_previous, random()?)? else {
        return Ok(Rotated { secret: path, changed: false });
    };
    let manager = PatchParams { field_manager: Some(INSTALLER_MANAGER.to_owned()), ..PatchParams::default() };
    let api: Api<Secret> = Api::namespaced(client.clone(), namespace);
    match api.patch(name, &manager, &Patch::Merge(change)).await {
        Ok(_) => Ok(Rotated { secret: path, changed: true }),
        Err(kube::Error::Api(status)) if status.code == 409 => {
            Err(refused(format!("Secret \"{path}\" was changed at the same time, so it was not updated"))
                .hint("check whether somebody else is rotating the token, then run the command again"))
        }
        Err(error) => Err(secrets::refused("patch", namespace, name, &error)),
    }
}

/// The patch to write, if any. The API server refuses it if the Secret changed since it was read.
fn change(live: &Secret, drop_previous: bool, fresh: String) -> Result<Option<Value>, Failure> {
    let held = |key: &str| live.data.as_ref().and_then(|data| data.get(key)).filter(|value| !value.0.is_empty());
    let metadata = json!({"resourceVersion": live.metadata.resource_version, "uid": live.metadata.uid});
    if drop_previous {
        let change = json!({"metadata": metadata, "data": {PREVIOUS: null}});
        return Ok(live.data.as_ref().is_some_and(|data| data.contains_key(PREVIOUS)).then_some(change));
    }
    let current = held(TOKEN).ok_or_else(|| {
        failed(format!("the Secret has no token under the key \"{TOKEN}\""))
            .hint("`bko-install cluster init` creates one")
    })?;
    let data = json!({TOKEN: ByteString(fresh.into_bytes()), PREVIOUS: current});
    Ok(Some(json!({"metadata": metadata, "data": data})))
}

#[expect(clippy::disallowed_methods, reason = "a token that nobody can guess")]
fn random() -> Result<String, Failure> {
    let mut bytes = [0; BYTES];
    getrandom::fill(&mut bytes).map_err(|error| anyhow!("cannot get random bytes from the system: {error}"))?;
    Ok(URL_SAFE_NO_PAD.encode(bytes))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn secret(data: Value) -> Secret {
        bko_base::json::from_value(&json!({"metadata": {"resourceVersion": "7", "uid": "u"}, "data": data})).unwrap()
    }

    #[test]
    fn the_old_token_stays_beside_the_new_one() {
        let change = change(&secret(json!({"token": "b2xk", "previous": "b2xkZXI="})), false, "new".into()).unwrap();
        let want = json!({
            "metadata": {"resourceVersion": "7", "uid": "u"},
            "data": {"token": "bmV3", "previous": "b2xk"},
        });
        assert_eq!(change, Some(want));
    }

    #[test]
    fn only_the_previous_one_is_dropped() {
        let change = |data: Value| change(&secret(data), true, "new".into()).unwrap();
        assert_eq!(change(json!({"token": "b2xk", "previous": "eA=="})).unwrap()["data"], json!({"previous": null}));
        assert_eq!(change(json!({"token": "b2xk"})), None);
    }

    #[test]
    fn without_a_token_there_is_nothing_to_rotate() {
        assert!(change(&secret(json!({})), false, "new".into()).is_err());
    }

    #[test]
    fn tokens_differ() {
        let (a, b) = (random().unwrap(), random().unwrap());
        assert!(a != b && a.len() == 43);
    }
}
