//! The manual's recipes for Loki and the hosted receivers, against servers that answer as their documentation says.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use anyhow::{Context as _, Result, ensure};
use bko_testkit::{ADDRESS, Cluster, ROOT};
use http::request::Parts;
use http::{Request, Response};
use hyper::body::Incoming;
use hyper::server::conn::http1::Builder;
use hyper_util::rt::TokioIo;
use jiff::Timestamp;
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use serde_json::{Value, json};
use tokio::net::TcpListener;
use tokio_rustls::TlsAcceptor;

use super::world::{Project, TOKEN, gets};

#[derive(Default)]
struct Store {
    /// With `msg`, `gap`, `service`, and `time` unless the service would take that of the arrival.
    records: Vec<Value>,
    is_blocked: bool,
}

/// Answers a request, whose body has one value of JSON a line.
type Service = fn(&Parts, Vec<Value>, &mut Store) -> (u16, String);

fn header<'a>(head: &'a Parts, name: &str) -> &'a str {
    head.headers.get(name).and_then(|value| value.to_str().ok()).unwrap_or_default()
}

fn query(head: &Parts) -> BTreeMap<&str, &str> {
    head.uri.query().unwrap_or_default().split('&').filter_map(|pair| pair.split_once('=')).collect()
}

fn loki(head: &Parts, body: Vec<Value>, store: &mut Store) -> (u16, String) {
    if head.uri.path() != "/loki/api/v1/push" || header(head, "content-type") != "application/json" {
        return (404, String::new());
    }
    if header(head, "x-scope-orgid").is_empty() {
        return (401, "no org id".into());
    }
    if store.is_blocked {
        return (260, "ingestion blocked".into());
    }
    for stream in body[0]["streams"].as_array().unwrap() {
        let names = ["service_name", "service", "app", "application", "name", "container", "component", "job"];
        let service = names.iter().find_map(|name| stream["stream"][name].as_str()).unwrap_or("unknown_service");
        for entry in stream["values"].as_array().unwrap() {
            let time = Timestamp::from_nanosecond(entry[0].as_str().unwrap().parse().unwrap()).unwrap();
            store.records.push(json!({"msg": entry[1], "time": time.to_string(), "service": service}));
        }
    }
    (204, String::new())
}

fn better_stack(head: &Parts, body: Vec<Value>, store: &mut Store) -> (u16, String) {
    if header(head, "authorization") != format!("Bearer {TOKEN}") {
        return (403, "Unauthorized".into());
    }
    if head.uri.path() != "/" || header(head, "content-type") != "application/x-ndjson" {
        return (406, String::new());
    }
    store.records.extend(body.iter().map(|event| json!({"msg": event["message"], "time": event["dt"]})));
    (202, String::new())
}

/// It fails the events that say `poison`.
fn axiom(head: &Parts, body: Vec<Value>, store: &mut Store) -> (u16, String) {
    if header(head, "authorization") != format!("Bearer {TOKEN}") {
        return (403, String::new());
    }
    if head.uri.path() != "/v1/ingest/logs" || header(head, "content-type") != "application/x-ndjson" {
        return (404, String::new());
    }
    let time = query(head).get("timestamp-field").copied().unwrap_or("_time");
    let (failed, taken): (Vec<&Value>, Vec<&Value>) = body.iter().partition(|event| event["msg"] == "poison");
    store.records.extend(taken.iter().map(|it| json!({"msg": it["msg"], "time": it[time], "gap": it["gap"]})));
    let failures = Value::from_iter(failed.iter().map(|it| json!({"timestamp": it[time], "error": TOKEN.repeat(9)})));
    (200, format!(r#"{{"ingested":{},"failed":{},"failures":{failures}}}"#, taken.len(), failed.len()))
}

fn splunk(head: &Parts, body: Vec<Value>, store: &mut Store) -> (u16, String) {
    let says = |status: u16, code: u8, text: &str| (status, json!({"text": text, "code": code}).to_string());
    if header(head, "authorization") != format!("Splunk {TOKEN}") {
        return says(401, 3, "Invalid authorization");
    }
    if head.uri.path() != "/services/collector/raw" {
        return says(400, 12, "Event field is required");
    }
    if query(head).get("channel").is_none_or(|channel| channel.len() != 36) {
        return says(400, 10, "Data channel is missing");
    }
    let is_json = query(head).get("sourcetype") == Some(&"_json");
    let events = body.iter().filter(|_| is_json);
    store.records.extend(events.map(|event| json!({"msg": event["msg"], "time": event["timestamp"]})));
    says(200, 0, "Success")
}

/// It serves until the process ends.
#[derive(Clone)]
struct Hosted {
    service: Service,
    store: Arc<Mutex<Store>>,
}

impl Hosted {
    /// Starts it, and adds the drain of that name. Only Loki has no TLS.
    async fn drain(project: &Project, name: &str, service: Service) -> Result<Self> {
        let (listener, tls) = (TcpListener::bind((ADDRESS, 0)).await?, (name != "loki").then(acceptor).transpose()?);
        project.add_as_in_the_manual(name, &listener.local_addr()?.to_string()).await?;
        let hosted = Self { service, store: Arc::default() };
        let shared = hosted.clone();
        tokio::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                let (tls, shared) = (tls.clone(), shared.clone());
                tokio::spawn(async move {
                    let answers = hyper::service::service_fn(move |request| shared.clone().answer(request));
                    if let Some(tls) = tls {
                        let stream = TokioIo::new(tls.accept(stream).await?);
                        Builder::new().serve_connection(stream, answers).await?;
                    } else {
                        Builder::new().serve_connection(TokioIo::new(stream), answers).await?;
                    }
                    anyhow::Ok(())
                });
            }
        });
        Ok(hosted)
    }

    async fn answer(self, request: Request<Incoming>) -> Result<Response<String>> {
        let (head, body) = request.into_parts();
        let body = String::from_utf8(axum::body::to_bytes(axum::body::Body::new(body), usize::MAX).await?.into())?;
        let values = body.lines().map(serde_json::from_str).collect::<Result<_, _>>()?;
        let (status, text) = (self.service)(&head, values, &mut self.store.lock().unwrap());
        Ok(Response::builder().status(status).body(text)?)
    }

    async fn gets(&self, wanted: &[&str]) -> Result<Vec<Value>> {
        gets(|| Ok(self.store.lock().unwrap().records.clone()), wanted).await
    }
}

fn acceptor() -> Result<TlsAcceptor> {
    let certificate = CertificateDer::from_pem_file(format!("{ROOT}/pki/apiserver.crt"))?;
    let key = PrivateKeyDer::from_pem_file(format!("{ROOT}/pki/apiserver.key"))?;
    let builder = rustls::ServerConfig::builder_with_provider(rustls::crypto::ring::default_provider().into());
    let builder = builder.with_safe_default_protocol_versions()?.with_no_client_auth();
    Ok(Arc::new(builder.with_single_cert(vec![certificate], key)?).into())
}

pub(super) async fn each_recipe_brings_a_line_with_its_own_time(cluster: Arc<Cluster>) -> Result<()> {
    let (project, mut all) = (Project::create(&cluster, "drain-recipes").await?, Vec::new());
    let services: [(&str, Service); 4] =
        [("loki", loki), ("betterstack", better_stack), ("axiom", axiom), ("splunk", splunk)];
    for (name, service) in services {
        all.push((name, Hosted::drain(&project, name, service).await?));
    }
    let pod = project.pod("web-a", "web").await?;
    let before = Timestamp::now();
    pod.print(["a", "b"]);
    let printed = before..=Timestamp::now();
    for (name, hosted) in all {
        let record = hosted.gets(&["a", "b"]).await.context(name)?.remove(0);
        let time = record["time"].as_str().with_context(|| format!("{name} takes the time of the arrival"))?;
        ensure!(printed.contains(&time.parse::<Timestamp>()?), "{name}: {record}");
        ensure!(name != "loki" || record["service"] == project.name, "{record}");
    }
    Ok(())
}

pub(super) async fn lines_wait_while_loki_blocks_them(cluster: Arc<Cluster>) -> Result<()> {
    let project = Project::create(&cluster, "drain-blocked").await?;
    let hosted = Hosted::drain(&project, "loki", loki).await?;
    hosted.store.lock().unwrap().is_blocked = true;
    project.pod("web-a", "web").await?.print(["a"]);
    let status = project.status("loki", |status| status.sent > 0 || status.errors > 1).await?;
    ensure!(status.sent == 0, "a line that Loki has dropped counts as sent");
    project.fails("loki", "Blocked").await?;
    hosted.store.lock().unwrap().is_blocked = false;
    hosted.gets(&["a"]).await.map(drop)
}

pub(super) async fn what_axiom_fails_is_a_gap_and_the_rest_is_stored_once(cluster: Arc<Cluster>) -> Result<()> {
    let project = Project::create(&cluster, "drain-failed").await?;
    let (hosted, pod) = (Hosted::drain(&project, "axiom", axiom).await?, project.pod("web-a", "web").await?);
    // Their list is longer than what the forwarder reads of an answer.
    pod.print([&["a"][..], &["poison"; 400], &["b"]].concat());
    let status = project.status("axiom", |status| status.sent > 0).await?;
    ensure!((status.sent, status.gaps) == (2, 1), "{status:?}");
    let gap = status.last_gap.context("no gap")?;
    ensure!(gap.contains("400 of 402") && !gap.contains(TOKEN), "{gap}");
    pod.print(["poison"]);
    hosted.gets(&["a", "b", "GAP", "GAP"]).await.map(drop)
}
