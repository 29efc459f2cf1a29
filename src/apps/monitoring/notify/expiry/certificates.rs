//! Reads how long the certificates of the cluster and the platform are valid. IO: files of the controller's pod, and a
//! request without credentials to the API server and to each kubelet.
#![expect(clippy::disallowed_methods, reason = "shell: the certificates are files of the pod")]

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bko_runtime::http_client::{self, Proxy, tls};
use jiff::Timestamp;
use reqwest::tls::TlsInfo;
use x509_parser::pem::Pem;

use super::warnings::{Certificate, Validity};
use crate::disks::Node;

const CLUSTER_CA: &str = "/var/run/secrets/kubernetes.io/serviceaccount/ca.crt";
const PLATFORM_CA: &str = "/etc/bko-apps/authority/ca.pem";
const REGISTRY: &str = "/etc/bko-apps/authority/registry.pem";
const TIMEOUT: Duration = Duration::from_secs(10);

/// The certificates that can be read now. Outside of the controller's pod there are none.
pub(super) async fn read(nodes: &[Arc<Node>]) -> BTreeMap<Certificate, Validity> {
    let Ok(platform_ca) = std::fs::read(PLATFORM_CA) else { return BTreeMap::new() };
    let [cluster_ca, registry] = [CLUSTER_CA, REGISTRY].map(|path| std::fs::read(path).unwrap_or_default());
    let mut found = vec![
        (Certificate::PlatformCa, longest(&platform_ca)),
        (Certificate::ClusterCa, longest(&cluster_ca)),
        (Certificate::Registry, validities(&registry).first().copied()),
    ];
    if let Some(client) = client(&cluster_ca) {
        let api_server = kube::Config::incluster().ok().and_then(|it| Some(it.cluster_url.authority()?.to_string()));
        found.push((Certificate::ApiServer, presented(&client, api_server).await));
        for node in nodes {
            let address = node.kubelet().map(|address| address.to_string());
            found.push((Certificate::Kubelet(node.name().into()), presented(&client, address).await));
        }
    }
    found.into_iter().filter_map(|(certificate, validity)| Some((certificate, validity?))).collect()
}

/// It refuses a kubelet's self-signed certificate, whose expiry is harmless because nothing verifies it.
fn client(cluster_ca: &[u8]) -> Option<reqwest::Client> {
    http_client::builder(tls::config(cluster_ca).ok()?, Proxy::Never).timeout(TIMEOUT).tls_info(true).build().ok()
}

/// The validity of a server's certificate. The status of the answer does not matter.
async fn presented(client: &reqwest::Client, address: Option<String>) -> Option<Validity> {
    let url = format!("https://{}/healthz", address?);
    let answer = client.get(url).send().await.ok()?;
    validity(answer.extensions().get::<TlsInfo>()?.peer_certificate()?)
}

/// During a rotation a bundle has the old CA and its successor.
fn longest(bundle: &[u8]) -> Option<Validity> {
    validities(bundle).into_iter().max_by_key(|validity| validity.until)
}

fn validities(pem: &[u8]) -> Vec<Validity> {
    Pem::iter_from_buffer(pem).map_while(Result::ok).filter_map(|block| validity(&block.contents)).collect()
}

fn validity(der: &[u8]) -> Option<Validity> {
    let (_, certificate) = x509_parser::parse_x509_certificate(der).ok()?;
    let times = [certificate.validity().not_before, certificate.validity().not_after];
    let [from, until] = times.map(|time| Timestamp::from_second(time.timestamp()).unwrap_or(Timestamp::MAX));
    Some(Validity { from, until })
}

#[cfg(test)]
mod tests {
    use std::io::{BufRead as _, BufReader, Write as _};
    use std::net::TcpListener;

    use rustls::pki_types::PrivateKeyDer;
    use rustls::{ServerConfig, ServerConnection, StreamOwned};

    use super::*;

    /// Starts a server that answers one request with 401, as a kubelet does. Returns its address and its certificate.
    fn start_server() -> (String, String) {
        let key = rcgen::KeyPair::generate().unwrap();
        let mut params = rcgen::CertificateParams::new(["127.0.0.1".to_owned()]).unwrap();
        params.not_after = rcgen::date_time_ymd(2140, 1, 1);
        let certificate = params.self_signed(&key).unwrap();
        let config = ServerConfig::builder_with_provider(rustls::crypto::ring::default_provider().into())
            .with_safe_default_protocol_versions()
            .unwrap()
            .with_no_client_auth()
            .with_single_cert(vec![certificate.der().clone()], PrivateKeyDer::try_from(key.serialize_der()).unwrap());
        let connection = ServerConnection::new(Arc::new(config.unwrap())).unwrap();
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = listener.local_addr().unwrap().to_string();
        std::thread::spawn(move || {
            let mut stream = StreamOwned::new(connection, listener.accept().unwrap().0);
            if BufReader::new(&mut stream).lines().map_while(Result::ok).any(|line| line.is_empty()) {
                stream.write_all(b"HTTP/1.1 401 Unauthorized\r\ncontent-length: 0\r\n\r\n").unwrap();
            }
        });
        (address, certificate.pem())
    }

    #[tokio::test]
    async fn only_a_trusted_certificate_is_read_even_if_the_request_is_refused() {
        let ((trusted, authority), (untrusted, _)) = (start_server(), start_server());
        let client = client(authority.as_bytes()).unwrap();
        assert_eq!(presented(&client, Some(trusted)).await.unwrap().until.to_string(), "2140-01-01T00:00:00Z");
        assert!(presented(&client, Some(untrusted)).await.is_none());
    }

    fn valid_until(year: i32) -> String {
        let mut params = rcgen::CertificateParams::default();
        params.not_after = rcgen::date_time_ymd(year, 1, 1);
        params.self_signed(&rcgen::KeyPair::generate().unwrap()).unwrap().pem()
    }

    #[test]
    fn a_bundle_lasts_as_long_as_its_longest_certificate() {
        let bundle = [2030, 2040, 2035].map(valid_until).concat();
        assert_eq!(longest(bundle.as_bytes()).unwrap().until.to_string(), "2040-01-01T00:00:00Z");
        assert!(longest(b"no certificate").is_none());
    }
}
