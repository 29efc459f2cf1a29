use std::net::SocketAddr;

use async_trait::async_trait;
use bko_farm_history_core::feed::Offer;
use bko_farm_history_core::report::{Line, Report};
use bko_runtime::http_client::tls::trusting;
use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, DnType, IsCa, KeyPair, SanType};
use rustls::pki_types::PrivateKeyDer;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;

use super::*;

/// Answers with what it was asked.
struct Echo;

#[async_trait]
impl Feed for Echo {
    async fn offers(&self) -> Result<Vec<Offer>, String> {
        Err("no spool".to_owned())
    }

    async fn report(&self, _: &str) -> Result<Option<Report>, String> {
        Ok(None)
    }

    async fn log(&self, reference: &str, from: u32) -> Result<Vec<Line>, String> {
        Ok(vec![Line { number: from, step: 0, at_ms: 0, text: reference.to_owned() }])
    }

    async fn erase(&self, reference: &str) -> Result<(), String> {
        Err(format!("cannot erase {reference}"))
    }
}

type Authority = CertifiedIssuer<'static, KeyPair>;
type Leaf = (rcgen::Certificate, KeyPair);

fn authority(name: &str) -> Authority {
    let mut params = CertificateParams::default();
    params.distinguished_name.push(DnType::CommonName, name);
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    CertifiedIssuer::self_signed(params, KeyPair::generate().unwrap()).unwrap()
}

fn leaf(authority: &Authority, uri: Option<&str>) -> Leaf {
    let (mut params, key) = (CertificateParams::new(["localhost".to_owned()]).unwrap(), KeyPair::generate().unwrap());
    params.subject_alt_names.extend(uri.map(|uri| SanType::URI(uri.try_into().unwrap())));
    (params.signed_by(&key, authority).unwrap(), key)
}

/// Empty if the client is refused.
async fn ask(address: SocketAddr, farm: &Authority, client: Option<&Leaf>, path: &str) -> String {
    send(address, farm, client, &format!("GET {path}")).await
}

async fn send(address: SocketAddr, farm: &Authority, client: Option<&Leaf>, request: &str) -> String {
    let mut roots = RootCertStore::empty();
    roots.add(farm.der().clone()).unwrap();
    let config = match client {
        None => trusting(roots).with_no_client_auth(),
        Some((certificate, key)) => {
            let key = PrivateKeyDer::try_from(key.serialize_der()).unwrap();
            trusting(roots).with_client_auth_cert(vec![certificate.der().clone()], key).unwrap()
        }
    };
    let (stream, mut answer) = (TcpStream::connect(address).await.unwrap(), Vec::new());
    let connected = TlsConnector::from(Arc::new(config)).connect("localhost".try_into().unwrap(), stream).await;
    if let Ok(mut stream) = connected {
        let _ =
            stream.write_all(format!("{request} HTTP/1.1\r\nhost: a\r\nconnection: close\r\n\r\n").as_bytes()).await;
        let _ = stream.read_to_end(&mut answer).await;
    }
    String::from_utf8(answer).unwrap()
}

#[tokio::test]
async fn only_the_readers_certificate_of_a_present_authority_is_answered() {
    let (certs, farm, next) = (tempfile::tempdir().unwrap(), authority("farm"), authority("next"));
    let write = |name: &str, pem: String| std::fs::write(certs.path().join(name), pem).unwrap();
    let daemon = leaf(&farm, None);
    write("ca.pem", farm.pem());
    write("cert.pem", daemon.0.pem());
    write("key.pem", daemon.1.serialize_pem());
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let (address, closing) = (listener.local_addr().unwrap(), CancellationToken::new());
    let asking = async {
        let (reader, next_reader) = (leaf(&farm, Some(READER)), leaf(&next, Some(READER)));
        let answer = ask(address, &farm, Some(&reader), "/v1/log?reference=a%2Fb&from=7").await;
        assert!(answer.ends_with(r#"[{"number":7,"step":0,"atMs":0,"text":"a/b"}]"#), "{answer}");
        assert!(ask(address, &farm, Some(&reader), "/v1/report?reference=a").await.ends_with("null"));
        let erase = "DELETE /v1/log?reference=a";
        assert!(send(address, &farm, Some(&reader), erase).await.ends_with("cannot erase a"));
        for other in [None, Some(&daemon), Some(&leaf(&farm, Some("bko://server2"))), Some(&next_reader)] {
            assert_eq!(ask(address, &farm, other, OFFERS_PATH).await, "");
            assert_eq!(send(address, &farm, other, erase).await, "");
        }
        write("ca.pem", next.pem());
        assert!(ask(address, &farm, Some(&next_reader), OFFERS_PATH).await.starts_with("HTTP/1.1 503"));
        assert_eq!(ask(address, &farm, Some(&reader), OFFERS_PATH).await, "");
        closing.cancel();
    };
    tokio::join!(serve(listener, certs.path(), Arc::new(Echo), closing.clone()), asking).0.unwrap();
}
