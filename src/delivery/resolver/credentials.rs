//! The pull secrets of a request, in the order in which they are tried. IO: reads Secrets and one ServiceAccount.

use bko_base::{dns, printable};
use bko_delivery_core::config::Config;
use bko_registry::Credentials;
use k8s_openapi::api::core::v1::{Secret, ServiceAccount};
use kube::Api;

use super::{Class, Failure, Request, reason};

/// The object's secrets, its account's, its cell's, the server's.
#[derive(Default)]
pub(super) struct Chain {
    /// Each with its `NAMESPACE/NAME`.
    pub(super) secrets: Vec<(String, Credentials)>,
    /// Why defaults were left out. They may be meant for another registry, so they fail nothing by themselves.
    pub(super) skipped: Vec<String>,
}

impl Chain {
    pub(super) async fn read(
        kube: &kube::Client,
        config: &Config,
        home: &str,
        request: &Request,
    ) -> Result<Self, Failure> {
        let (mut chain, namespace) = (Self::default(), request.namespace.as_str());
        for name in &request.pull_secrets {
            chain.secrets.push(secret(kube, namespace, name).await?);
        }
        let account = of_account(kube, namespace, request.service_account.as_deref().unwrap_or("default")).await?;
        let cell = config.cell_at(namespace).map(|cell| cell.pull_secrets.clone()).unwrap_or_default();
        for (namespace, names) in [(namespace, &account), (namespace, &cell), (home, &config.pull_secrets)] {
            for name in names {
                match secret(kube, namespace, name).await {
                    Ok(found) => chain.secrets.push(found),
                    Err(failure) if failure.reason == reason::PULL_SECRET_NOT_FOUND => {
                        chain.skipped.push(failure.message)
                    }
                    Err(failure) => return Err(failure),
                }
            }
        }
        Ok(chain)
    }
}

async fn of_account(kube: &kube::Client, namespace: &str, name: &str) -> Result<Vec<String>, Failure> {
    if !dns::is_name(name) {
        return Ok(Vec::new());
    }
    let account = Api::<ServiceAccount>::namespaced(kube.clone(), namespace).get_opt(name).await;
    let account = account.map_err(|error| unreadable(&format!("ServiceAccount \"{namespace}/{name}\""), &error))?;
    Ok(account.and_then(|account| account.image_pull_secrets).into_iter().flatten().map(|secret| secret.name).collect())
}

async fn secret(kube: &kube::Client, namespace: &str, name: &str) -> Result<(String, Credentials), Failure> {
    let whole = printable::line(&format!("{namespace}/{name}"), 320);
    let what = format!("pull secret \"{whole}\"");
    let unusable = |why| Failure::new(Class::Passing, reason::PULL_SECRET_NOT_FOUND, format!("{what} {why}"));
    // The name becomes a part of a path on the API server.
    if !dns::is_name(name) {
        return Err(unusable("has no valid name"));
    }
    let found = Api::<Secret>::namespaced(kube.clone(), namespace).get_opt(name).await;
    let found = found.map_err(|error| unreadable(&what, &error))?.ok_or_else(|| unusable("does not exist"))?;
    Ok((whole, decode(found).ok_or_else(|| unusable("is not a valid kubernetes.io/dockerconfigjson"))?))
}

fn decode(secret: Secret) -> Option<Credentials> {
    let data = secret.data?;
    match secret.type_?.as_str() {
        "kubernetes.io/dockerconfigjson" => Credentials::from_pull_secret(&data.get(".dockerconfigjson")?.0),
        "kubernetes.io/dockercfg" => {
            Credentials::from_pull_secret(&[&b"{\"auths\":"[..], &data.get(".dockercfg")?.0[..], &b"}"[..]].concat())
        }
        _ => None,
    }
}

fn unreadable(what: &str, error: &kube::Error) -> Failure {
    let why = if let kube::Error::Api(status) = error { status.message.clone() } else { error.to_string() };
    Failure::new(Class::Passing, reason::PULL_FAILED, format!("cannot read {what}: {}", printable::line(&why, 300)))
}
