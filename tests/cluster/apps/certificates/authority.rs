//! An ACME authority on loopback, for answers that Pebble does not give. It checks no signature and no challenge. The
//! first label of a host says what becomes of its order.

use std::sync::{Arc, Mutex};

use anyhow::Result;
use axum::body::Bytes;
use axum::extract::State;
use axum::response::{IntoResponse as _, Response};
use axum::{Json, Router};
use base64::prelude::{BASE64_URL_SAFE_NO_PAD, Engine as _};
use http::{StatusCode, Uri};
use rcgen::{CertificateParams, CertificateSigningRequestParams, Issuer, KeyPair};
use serde_json::{Value, json};
use sha2::{Digest as _, Sha256};
use tokio::net::TcpListener;
use tokio_util::task::AbortOnDropHandle;

use bko_testkit::apps::project::text;

/// What it has been told.
#[derive(Default)]
pub(super) struct Heard {
    url: String,
    /// Of the key of each registration.
    pub(super) thumbprints: Vec<String>,
    pub(super) contact: Value,
    /// Whether it wants every certificate renewed at once.
    pub(super) is_revoking: bool,
    /// The certificates that it was asked about, and those that orders have named as replaced.
    pub(super) asked: Vec<String>,
    pub(super) replaced: Vec<String>,
    /// The host of each order.
    orders: Vec<String>,
    /// The host and the chain of each certificate.
    issued: Vec<(String, String)>,
}

pub(super) struct Authority {
    pub(super) directory: String,
    pub(super) heard: Arc<Mutex<Heard>>,
    _server: AbortOnDropHandle<std::io::Result<()>>,
}

impl Authority {
    pub(super) async fn start() -> Result<Self> {
        let listener = TcpListener::bind("127.0.0.1:0").await?;
        let url = format!("http://{}", listener.local_addr()?);
        let (directory, heard) = (format!("{url}/directory"), Arc::new(Mutex::new(Heard { url, ..Heard::default() })));
        let server = axum::serve(listener, Router::new().fallback(answer).with_state(heard.clone()));
        Ok(Self { directory, heard, _server: AbortOnDropHandle::new(tokio::spawn(server.into_future())) })
    }

    /// How often each of these hosts was ordered.
    pub(super) fn orders<const N: usize>(&self, hosts: [&str; N]) -> [usize; N] {
        hosts.map(|host| self.heard.lock().unwrap().orders.iter().filter(|ordered| *ordered == host).count())
    }
}

async fn answer(State(heard): State<Arc<Mutex<Heard>>>, uri: Uri, body: Bytes) -> Response {
    let signed: Value = serde_json::from_slice(&body).unwrap_or_default();
    let [header, payload] = ["protected", "payload"].map(|part| {
        let decoded = BASE64_URL_SAFE_NO_PAD.decode(text(&signed[part])).unwrap();
        serde_json::from_slice::<Value>(&decoded).unwrap_or_default()
    });
    let (verb, host) = uri.path()[1..].split_once('/').unwrap_or((&uri.path()[1..], ""));
    if verb == "order" && host.starts_with("slow.") {
        std::future::pending::<()>().await;
    }
    ([("replay-nonce", "nonce")], heard.lock().unwrap().answer(verb, host, &header, &payload)).into_response()
}

impl Heard {
    fn answer(&mut self, verb: &str, host: &str, header: &Value, payload: &Value) -> Response {
        let url = self.url.clone();
        match verb {
            "directory" => {
                let [nonce, account, order, advice] =
                    ["nonce", "register", "new", "advice"].map(|verb| format!("{url}/{verb}"));
                Json(json!({"newNonce": nonce, "newAccount": account, "newOrder": order, "renewalInfo": advice}))
                    .into_response()
            }
            "advice" => {
                self.asked.push(host.into());
                let year = if self.is_revoking { 2020 } else { 4000 };
                let [start, end] = [1, 2].map(|day| format!("{year}-01-0{day}T00:00:00Z"));
                Json(json!({"suggestedWindow": {"start": start, "end": end}})).into_response()
            }
            "register" => {
                let key = &header["jwk"];
                let key = json!({"crv": key["crv"], "kty": key["kty"], "x": key["x"], "y": key["y"]});
                self.thumbprints.push(BASE64_URL_SAFE_NO_PAD.encode(Sha256::digest(key.to_string())));
                ([("location", format!("{url}/account"))], "{}").into_response()
            }
            "account" => {
                self.contact = payload["contact"].clone();
                Json(json!({"status": "valid"})).into_response()
            }
            "new" => {
                let host = text(&payload["identifiers"][0]["value"]);
                self.replaced.extend(payload["replaces"].as_str().map(str::to_owned));
                self.orders.push(host.into());
                self.issued.retain(|(other, _)| other != host);
                refusal(host).unwrap_or_else(|| self.order(host))
            }
            "finalize" => {
                let request = BASE64_URL_SAFE_NO_PAD.decode(text(&payload["csr"])).unwrap();
                let mut request = CertificateSigningRequestParams::from_der(&request.into()).unwrap();
                request.params.use_authority_key_identifier_extension = true;
                let issuer = Issuer::new(CertificateParams::default(), KeyPair::generate().unwrap());
                self.issued.push((host.into(), request.signed_by(&issuer).unwrap().pem()));
                self.order(host)
            }
            "order" => self.order(host),
            "certificate" => self.issued.iter().find(|(other, _)| other == host).unwrap().1.clone().into_response(),
            _ => StatusCode::OK.into_response(),
        }
    }

    fn order(&self, host: &str) -> Response {
        let [own, finalize, certificate] =
            ["order", "finalize", "certificate"].map(|it| format!("{}/{it}/{host}", self.url));
        let status = if self.issued.iter().any(|(other, _)| other == host) { "valid" } else { "ready" };
        let order = json!({
            "status": status, "authorizations": [], "finalize": finalize, "certificate": certificate,
            "replaces": self.replaced.last(),
        });
        ([("location", own)], Json(order)).into_response()
    }
}

fn refusal(host: &str) -> Option<Response> {
    let (status, kind, detail) = match host.split('.').next()? {
        "limited" => (StatusCode::TOO_MANY_REQUESTS, "rateLimited", "too many this week"),
        "refused" => (StatusCode::BAD_REQUEST, "rejectedIdentifier", "forbidden by policy"),
        _ => return None,
    };
    let problem = json!({"type": format!("urn:ietf:params:acme:error:{kind}"), "detail": detail});
    Some((status, [("retry-after", "7200")], Json(problem)).into_response())
}
