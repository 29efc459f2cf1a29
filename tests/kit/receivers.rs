//! Receivers of logs at [`ADDRESS`]: the stock rsyslog, and a server of HTTPS. Both show the API server's certificate.

use std::convert::Infallible;
use std::process::Command;
use std::sync::{Arc, Mutex};

use anyhow::{Result, ensure};
use http::{HeaderMap, Request, Response};
use http_body_util::BodyExt as _;
use hyper::body::Incoming;
use hyper_util::rt::TokioIo;
use serde_json::Value;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;

use crate::process::Process;
use crate::{ADDRESS, ROOT, eventually, played_logs};

/// Who has signed their certificate, in PEM.
pub fn authority() -> Result<String> {
    Ok(std::fs::read_to_string(format!("{ROOT}/pki/ca.crt"))?)
}

/// There is one in a sandbox. It ends with the value.
pub struct Rsyslog {
    _process: Process,
}

impl Rsyslog {
    const TCP: u16 = 514;
    const TLS: u16 = 6514;

    pub async fn start() -> Result<Self> {
        let (folder, tcp, tls) = (format!("{ROOT}/rsyslog"), Self::TCP, Self::TLS);
        let fields = [("project", "app-name"), ("instance", "procid"), ("id", "msgid"), ("input", "inputname")];
        let property = |(key, name)| format!("property(outname=\"{key}\" name=\"{name}\" format=\"jsonf\")\n");
        let properties = String::from_iter(fields.into_iter().chain([("msg", "msg")]).map(property));
        let config = format!(
            r#"global(workDirectory="{folder}" maxMessageSize="256k" net.enableDNS="off"
                parser.escapeControlCharactersOnReceive="off" defaultNetstreamDriverCAFile="{ROOT}/pki/ca.crt"
                defaultNetstreamDriverCertFile="{ROOT}/pki/apiserver.crt"
                defaultNetstreamDriverKeyFile="{ROOT}/pki/apiserver.key")
            module(load="imtcp")
            template(name="line" type="list" option.jsonf="on") {{ {properties} }}
            ruleset(name="drains") {{ action(type="omfile" file="{folder}/lines" template="line") }}
            input(type="imtcp" name="tcp" address="{ADDRESS}" port="{tcp}" ruleset="drains")
            input(type="imtcp" name="tls" address="{ADDRESS}" port="{tls}" ruleset="drains"
                streamDriver.name="gtls" streamDriver.mode="1" streamDriver.authMode="anon")
            action(type="omfile" file="{folder}/own")
            "#
        );
        std::fs::create_dir_all(&folder)?;
        std::fs::write(format!("{folder}/conf"), config)?;
        std::fs::write(format!("{folder}/lines"), "")?;
        let mut command = Command::new("/usr/sbin/rsyslogd");
        command.args(["-n", "-f", &format!("{folder}/conf"), "-i", &format!("{folder}/pid")]);
        let process = Process::spawn("rsyslog", command)?;
        process.wait_until(crate::DEADLINE, async || TcpStream::connect((ADDRESS, tcp)).await.is_ok()).await?;
        Ok(Self { _process: process })
    }

    /// Of the input `tcp` or `tls`.
    pub fn url(&self, input: &str) -> String {
        let (scheme, port) = if input == "tls" { ("syslog+tls", Self::TLS) } else { ("syslog", Self::TCP) };
        format!("{scheme}://{ADDRESS}:{port}")
    }

    /// The messages of a project at an input, with `instance`, `id` and `msg`.
    pub fn records(&self, project: &str, input: &str) -> Result<Vec<Value>> {
        let text = std::fs::read_to_string(format!("{ROOT}/rsyslog/lines"))?;
        let all: Vec<Value> = text.lines().map(serde_json::from_str).collect::<Result<_, _>>()?;
        Ok(all.into_iter().filter(|record| record["project"] == project && record["input"] == input).collect())
    }
}

#[derive(Clone, Copy, PartialEq)]
pub enum Mode {
    /// It takes all but a body with the word `poison`, which gets 400.
    Take,
    /// It never answers, and keeps nothing. A change of the mode ends those requests with 503.
    Hang,
    /// It answers this, with a `Location` of its own and the request's headers as the body.
    Answer(u16),
}

#[derive(Default)]
pub struct Seen {
    /// The bodies that it has taken, and how many lines they have.
    pub bodies: Vec<String>,
    pub lines: usize,
    /// The path and the headers of each request.
    pub requests: Vec<(String, HeaderMap)>,
}

/// It serves until the process ends.
#[derive(Clone)]
pub struct Https {
    pub url: String,
    pub seen: Arc<Mutex<Seen>>,
    mode: watch::Sender<Mode>,
}

impl Https {
    pub async fn start(mode: Mode) -> Result<Self> {
        let (listener, acceptor) = (TcpListener::bind((ADDRESS, 0)).await?, played_logs::acceptor()?);
        let url = format!("https://{}", listener.local_addr()?);
        let receiver = Self { url, seen: Arc::default(), mode: watch::Sender::new(mode) };
        let shared = receiver.clone();
        tokio::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                let (acceptor, shared) = (acceptor.clone(), shared.clone());
                tokio::spawn(async move {
                    stream.set_nodelay(true)?;
                    let service = hyper::service::service_fn(|request| shared.clone().answer(request));
                    let stream = TokioIo::new(acceptor.accept(stream).await?);
                    anyhow::Ok(hyper::server::conn::http1::Builder::new().serve_connection(stream, service).await?)
                });
            }
        });
        Ok(receiver)
    }

    pub fn set(&self, mode: Mode) {
        self.mode.send_replace(mode);
    }

    /// The objects of JSON that it has taken.
    pub fn records(&self) -> Result<Vec<Value>> {
        let seen = self.seen.lock().unwrap();
        Ok(seen.bodies.iter().flat_map(|body| body.lines()).map(serde_json::from_str).collect::<Result<_, _>>()?)
    }

    /// Waits until it has had more than so many requests.
    pub async fn is_asked(&self, more_than: usize) -> Result<()> {
        eventually("the receiver is asked", async || {
            ensure!(self.seen.lock().unwrap().requests.len() > more_than, "it is not");
            Ok(())
        })
        .await
    }

    async fn answer(self, request: Request<Incoming>) -> Result<Response<String>, Infallible> {
        let (head, body) = request.into_parts();
        let body = body.collect().await.ok().and_then(|body| String::from_utf8(body.to_bytes().into()).ok());
        let mut modes = self.mode.subscribe();
        let (mode, echo) = (*modes.borrow(), format!("{:?}", head.headers));
        self.seen.lock().unwrap().requests.push((head.uri.to_string(), head.headers));
        let status = match (mode, body.filter(|body| !body.contains("poison"))) {
            (Mode::Hang, _) => {
                let _ = modes.changed().await;
                503
            }
            (Mode::Answer(status), _) => status,
            (Mode::Take, None) => 400,
            (Mode::Take, Some(body)) => {
                let mut seen = self.seen.lock().unwrap();
                seen.lines += body.lines().count();
                seen.bodies.push(body);
                200
            }
        };
        Ok(Response::builder().status(status).header("location", "/moved").body(echo).unwrap())
    }
}
