//! The certificates of a farm in a cluster. What writes takes a [`Cluster`], which has the run's deadline and reporter.

pub mod list;
pub mod rotate;

use anyhow::Context as _;
use bko_base::error::{self, failed};
use bko_core::certificate::{CertificateSpec, LiveCertificate, LiveSecret, Role, SecretData, Usage};
use bko_core::manifest::{self, Declarations};
use bko_core::profile::{self, Request};
use bko_engine::cli::bundle::usage;
use bko_engine::cli::exit::Failure;
use bko_engine::cli::session;
use bko_engine::cluster::client::plain;
use bko_engine::cluster::{Cluster, exported};
use bko_engine::install::InstallError;
use bko_engine::install::secrets::{Ensured, How, ensure};
use bko_farm_core::bundle::bundle;
use k8s_openapi::api::core::v1::ConfigMap;
use kube::Api;

use super::secrets;

/// The client certificate with its key and its authority. [`files`] names them.
pub async fn export(client: &kube::Client, namespace: &str, operator_namespace: &str) -> Result<SecretData, Failure> {
    let specs = declared(namespace, operator_namespace, false)?;
    let is_client = |role: &Role| matches!(role, Role::Leaf { usages, .. } if usages.contains(&Usage::ClientAuth));
    let spec = specs.iter().find(|spec| is_client(&spec.role)).context("no client certificate is declared")?;
    let hint = "`bko-install cluster init` issues the certificate; choose another namespace with --namespace";
    let secret = LiveSecret::from(secrets::require(client, &spec.namespace, &spec.secret, hint).await?);
    LiveCertificate::read_leaf(&secret.data)
        .with_context(|| format!("Secret \"{}\" does not contain a client certificate", spec.secret_path()))?;
    Ok(secret.data)
}

/// File names and contents. Accepts both layouts of a Secret's keys.
pub fn files(data: &SecretData) -> Vec<(&'static str, &[u8])> {
    [("ca.pem", "ca.crt"), ("cert.pem", "tls.crt"), ("key.pem", "tls.key")]
        .into_iter()
        .filter_map(|(ours, theirs)| Some((ours, data.get(ours).or_else(|| data.get(theirs))?)))
        .collect()
}

/// Issues or renews what is due, and the certificates that `renew` names.
pub async fn issue(cluster: &Cluster, declared: &Declarations, renew: &[String]) -> Result<Vec<Ensured>, Failure> {
    known(declared, renew)?;
    let how = How { renew: renew.iter().cloned().collect(), leaves_only: false };
    ensure(cluster, declared, &how).await.map_err(session::failure)
}

/// Marks issued Secrets as those of an exported installation.
pub(crate) async fn mark_exported(cluster: &Cluster, declared: &Declarations) -> Result<(), Failure> {
    exported::mark_secrets(cluster, declared).await.map_err(|error| session::failure(InstallError::Apply(error)))
}

/// An authority is not renewed on request: `certs rotate` replaces it.
fn known(declared: &Declarations, renew: &[String]) -> Result<(), Failure> {
    let leaves: Vec<&str> =
        declared.certificates.iter().filter(|spec| !spec.is_authority()).map(|spec| spec.name.as_str()).collect();
    match renew.iter().find(|name| !leaves.contains(&name.as_str())) {
        None => Ok(()),
        Some(name) => Err(error::usage(format!("--renew: \"{name}\" is not one of {}", leaves.join(", ")))
            .hint("to replace the CA, run `bko-install certs rotate`")),
    }
}

/// No certificate names an image.
const UNUSED_IMAGE: &str = "bko-install:none";

/// The declared certificates, without the names that they must cover: those
/// come from the values of the installation, which are not known here.
pub(crate) fn declared(
    namespace: &str,
    operator_namespace: &str,
    has_insight: bool,
) -> Result<Vec<CertificateSpec>, Failure> {
    let set = [("operator", operator_namespace), ("builds", namespace)];
    let set = set.map(|(name, namespace)| format!("namespaces.{name}={namespace}"));
    let set = set.into_iter().chain([format!("insight.enabled={has_insight}")]).collect();
    let bundle = bundle().map_err(usage)?;
    let (profile, values) =
        profile::resolve(bundle, &Request { set, ..Request::named("default", UNUSED_IMAGE) }).map_err(usage)?;
    let mut specs = manifest::certificates(bundle, &profile, &values).map_err(usage)?;
    specs.sort_by_key(|spec| !spec.is_authority());
    for spec in &mut specs {
        spec.dns_names.clear();
        spec.ip_addresses.clear();
    }
    Ok(specs)
}

/// Reads the declarations of the installation in the cluster.
pub async fn declarations(client: &kube::Client, namespace: &str) -> Result<Declarations, Failure> {
    let (name, key) = (Declarations::CONFIG_MAP, Declarations::KEY);
    let maps: Api<ConfigMap> = Api::namespaced(client.clone(), namespace);
    let map = maps.get_opt(name).await.map_err(|error| plain(&error))?;
    let text = map.and_then(|map| map.data?.remove(key)).ok_or_else(|| {
        failed(format!("there is no ConfigMap \"{namespace}/{name}\" with key \"{key}\"")).hint(
            "`bko-install cluster init` creates the ConfigMap, unless certificates are managed externally; \
                 choose another namespace with --operator-namespace",
        )
    })?;
    parse(&text, &format!("ConfigMap \"{namespace}/{name}\""))
}

/// Parses declarations. `place` says where they come from.
pub fn parse(text: &str, place: &str) -> Result<Declarations, Failure> {
    let parsed = serde_json::from_str(text);
    Ok(parsed.with_context(|| format!("{place} does not contain Secret declarations that this version can read"))?)
}
