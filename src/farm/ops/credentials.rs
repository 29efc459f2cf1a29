//! What a client of the farm needs: address, token and certificate.

use anyhow::{Context as _, anyhow};
use bko_base::error::failed;
use bko_core::certificate::{LiveCertificate, LiveSecret, SecretData};
use bko_engine::cli::exit::Failure;
use jiff::Timestamp;
use k8s_openapi::api::core::v1::Service;
use serde::Serialize;

use super::{certs, host, installed, secrets, token};
use crate::client::{self, BaseUrl, Token};
use crate::host::certificates;
use crate::host::control::Info;
use crate::probe::{GATEWAY_SERVICE, port_forward};

/// Where to read. What is `None` comes from the installation. A farm on one host uses only the first three.
#[derive(Debug)]
pub struct Request {
    /// Address of the routing API.
    pub url: Option<BaseUrl>,
    /// Domain of the gateway.
    pub gateway_host: Option<String>,
    /// Port of the gateway.
    pub gateway_port: Option<u16>,
    /// Namespace of the control plane.
    pub operator_namespace: String,
    /// Namespace of the daemons.
    pub namespace: Option<String>,
    /// Secret with the token.
    pub token_secret: Option<String>,
    /// Secret with the client certificate.
    pub client_secret: String,
}

/// What a client needs. As JSON this is an interface: docs/farm/ci.md.
#[derive(Clone, Serialize)]
#[serde(rename_all = "camelCase")]
#[expect(missing_docs, reason = "the schema names them")]
pub struct Credentials {
    /// The version of this schema.
    pub version: u32,
    pub url: String,
    /// Absent if the API needs no authentication.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub token: Option<String>,
    pub ca: String,
    pub cert: String,
    pub key: String,
    /// When the certificate expires.
    pub expires: Timestamp,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub gateway_host: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub gateway_port: Option<u16>,
}

/// The credentials, and what their user should know.
pub struct Handover {
    /// What is handed over.
    pub credentials: Credentials,
    /// The objects that could have told more, but may not be read.
    pub unread: Option<String>,
    /// The command that makes the addresses lead to the cluster, where they need one.
    pub forward: Option<String>,
}

/// The credentials of a farm in a cluster.
pub async fn of_cluster(client: &kube::Client, request: &Request) -> Result<Handover, Failure> {
    let operator = &request.operator_namespace;
    let installed = installed::read(client, operator).await?;
    let token = match request.token_secret.as_ref().or(installed.token_secret.as_ref()) {
        Some(name) => Some(read_token(client, operator, name).await?),
        None => None,
    };
    let namespace = request.namespace.as_ref().unwrap_or(&installed.namespace);
    let hint = "`bko-install cluster init` issues the certificate; choose another with --namespace and --client-secret";
    let secret = LiveSecret::from(secrets::require(client, namespace, &request.client_secret, hint).await?);
    let path = format!("Secret \"{namespace}/{}\"", request.client_secret);
    let expires = valid(&secret.data, &path, "`bko-install cluster init` renews it")?.not_after;
    let host = request.gateway_host.clone().or(installed.gateway_host);
    let port = request.gateway_port.unwrap_or(installed.gateway_port);
    let url = match (&request.url, &host) {
        (Some(url), _) => url.to_string(),
        (None, Some(host)) if installed.api_tls => format!("https://api.{host}:{port}"),
        (None, None) if installed.api_tls => format!("https://buildkit-operator-buildd.{operator}.svc:8443"),
        (None, _) => format!("http://buildkit-operator-buildd.{operator}.svc:8080"),
    };
    let forward = host.as_ref().and_then(|host| port_forward(host, operator, GATEWAY_SERVICE, port.into()));
    let mend = format!("delete {path}, and recreate it the way it was created: `bko-install cluster init`");
    let found = Found { url, token, gateway: host.map(|host| (host, port)), path, expires, mend };
    Ok(Handover { credentials: assemble(found, &secret.data)?, unread: installed.unread, forward })
}

/// The gateway's node port, if its Service is a NodePort. This is only advice, so a Service that cannot be read has none.
pub(crate) async fn node_port(client: &kube::Client, namespace: &str) -> Option<u16> {
    let services = kube::Api::<Service>::namespaced(client.clone(), namespace);
    node_port_of(services.get(GATEWAY_SERVICE).await.ok()?)
}

fn node_port_of(service: Service) -> Option<u16> {
    let spec = service.spec.filter(|spec| spec.type_.as_deref() == Some("NodePort"))?;
    u16::try_from(spec.ports?.first()?.node_port?).ok()
}

/// The credentials of a farm on this host, from its state folder.
pub(crate) fn of_host(info: &Info, request: &Request) -> Result<Handover, Failure> {
    let path = format!("\"{}\"", info.certificates.display());
    let (data, token) = (certificates::read(&info.certificates)?, host::token(info)?);
    let expires = valid(&data, &path, "a running `bko-install up` renews it")?.not_after;
    let host = request.gateway_host.clone().or_else(|| info.domain.clone());
    let port = request.gateway_port.unwrap_or(info.port);
    let url = match (&request.url, &host) {
        (Some(url), _) => url.to_string(),
        (None, Some(host)) => format!("https://api.{host}:{port}"),
        (None, None) => info.api.clone().unwrap_or_else(|| info.base()),
    };
    let mend = format!("stop `bko-install up`, delete {path}, and start it again: it recreates the files");
    let found = Found { url, token, gateway: host.map(|host| (host, port)), path, expires, mend };
    Ok(Handover { credentials: assemble(found, &data)?, unread: None, forward: None })
}

/// Everything except the certificate, and where to find the certificate.
struct Found {
    url: String,
    token: Option<String>,
    gateway: Option<(String, u16)>,
    path: String,
    expires: Timestamp,
    /// The hint to give if the certificate is invalid.
    mend: String,
}

fn assemble(found: Found, data: &SecretData) -> Result<Credentials, Failure> {
    let Found { url, token, gateway, path, expires, mend } = found;
    let mut files = certs::files(data).into_iter();
    let mut pem = || -> Result<String, Failure> {
        let (_, bytes) = files.next().ok_or_else(|| anyhow!("{path} is missing a key"))?;
        let text = String::from_utf8(bytes.to_vec()).with_context(|| format!("{path} does not contain PEM"))?;
        // Arbitrary text may surround the PEM.
        let odd = text.chars().any(|c| c.is_control() && !c.is_ascii_whitespace());
        if odd {
            Err(anyhow!("{path} contains control characters, which are not valid in PEM").into())
        } else {
            Ok(text)
        }
    };
    let (gateway_host, gateway_port) = gateway.unzip();
    let (ca, cert, key) = (pem()?, pem()?, pem()?);
    // Daemons refuse a certificate that does not match its key.
    client::check_pair(ca.as_bytes(), cert.as_bytes(), key.as_bytes())
        .map_err(|error| {
            anyhow::Error::new(error).context(format!("{path} does not contain a usable client certificate"))
        })
        .map_err(|error| Failure::from(error).hint(mend))?;
    Ok(Credentials { version: 1, url, token, ca, cert, key, expires, gateway_host, gateway_port })
}

async fn read_token(client: &kube::Client, namespace: &str, name: &str) -> Result<String, Failure> {
    let path = format!("{namespace}/{name}");
    let secret = LiveSecret::from(secrets::require(client, namespace, name, token::NO_SECRET).await?);
    let bytes = secret.data.get("token").map_or(&[][..], |token| token.trim_ascii());
    let token = std::str::from_utf8(bytes).ok().map(Token::new);
    match token {
        Some(None) => Err(anyhow!("Secret \"{path}\" has no token under the key \"token\"").into()),
        Some(Some(token)) if token.is_well_formed() => Ok(String::from_utf8_lossy(bytes).into_owned()),
        _ => Err(anyhow!("Secret \"{path}\" contains a token with white space or invalid characters").into()),
    }
}

/// The client's certificate, as long as it is valid.
#[expect(clippy::disallowed_methods, reason = "whether a certificate has ended depends on the time")]
fn valid(data: &SecretData, path: &str, hint: &str) -> Result<LiveCertificate, Failure> {
    let certificate =
        LiveCertificate::read_leaf(data).with_context(|| format!("{path} does not contain a client certificate"))?;
    if certificate.not_after > Timestamp::now() {
        return Ok(certificate);
    }
    Err(failed(format!("the certificate in {path} expired on {}", certificate.not_after)).hint(hint))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn only_a_service_of_the_type_node_port_is_reached_at_its_node_port() {
        for (kind, want) in [("NodePort", Some(30264)), ("LoadBalancer", None)] {
            let spec = json!({"type": kind, "ports": [{"port": 1234, "nodePort": 30264}]});
            let service = json!({"apiVersion": "v1", "kind": "Service", "metadata": {}, "spec": spec});
            assert_eq!(node_port_of(bko_base::json::from_value(&service).unwrap()), want, "{kind}");
        }
    }
}
