//! What a visitor cannot make the edge pass on: forwarded headers of their own choice, and `CONNECT`.

use std::net::SocketAddr;

use anyhow::{Context as _, Result, ensure};
use bko_apps_core::edge::{ADMIN_PORT, CONSOLE_LABEL};
use bko_testkit::{https, in_time};
use hyper_util::rt::{TokioExecutor, TokioIo};
use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt as _, AsyncRead, AsyncWrite, AsyncWriteExt as _, BufReader};
use tokio::net::TcpStream;

use super::project::{Project, ask};
use super::traefik;
use bko_testkit::apps::internet::{DOMAIN, balancer};

const FORGED: [&str; 17] = [
    "Forwarded",
    "X-Forwarded-Host",
    "X-Forwarded-Method",
    "X-Forwarded-Path",
    "X-Forwarded-Port",
    "X-Forwarded-Prefix",
    "X-Forwarded-Proto",
    "X-Forwarded-Protocol",
    "X-Forwarded-Scheme",
    "X-Forwarded-Server",
    "X-Forwarded-Ssl",
    "X-Forwarded-Tls-Client-Cert",
    "X-Forwarded-Uri",
    "X-Original-Host",
    "X-Original-Url",
    "X-Real-Ip",
    "X-Rewrite-Url",
];

/// Sends each header in three spellings, plainly and as the start of a WebSocket. Returns the headers that the app sees.
pub(crate) async fn no_forged_header_passes(app: Project<'_>) -> Result<Value> {
    let client = app.world.internet.visitor()?.build()?;
    let spellings = FORGED.iter().flat_map(|name| ["-", "_", "."].map(|dash| name.replace('-', dash)));
    let forging = || spellings.clone().fold(client.get(app.url("/")), |request, name| request.header(name, "forged"));
    let upgrade = client.get(app.url("/")).header("Connection", "Upgrade").header("Upgrade", "websocket");
    let other_port = client.get(app.url("/")).header("Host", format!("{}:1234", app.host()));
    let mut headers = Value::Null;
    for request in [upgrade, other_port, forging()] {
        headers = ask(request).await?["headers"].take();
        ensure!(!headers.to_string().contains("forged"), "{headers}");
        let fixed = json!([headers["X-Forwarded-Proto"], headers["X-Forwarded-Port"]]);
        ensure!(fixed == json!([["https"], ["443"]]), "{headers}");
    }
    Ok(headers)
}

pub(crate) async fn connect_is_refused(app: Project<'_>) -> Result<()> {
    let (root, console) = (&app.world.internet.pebble.root, format!("{CONSOLE_LABEL}.{DOMAIN}"));
    let pod = traefik::addresses(app.world).await?[0].ip();
    for host in [app.host(), console, format!("nobody.{DOMAIN}")] {
        let secure = async |protocol| https::connect(root, balancer(443), &app.host(), protocol).await;
        let statuses = [
            connect_by_http1(secure("http/1.1").await?, &host).await?,
            connect_by_http2(secure("h2").await?, &host).await?,
            connect_by_http1(TcpStream::connect(balancer(80)).await?, &host).await?,
            connect_by_http1(TcpStream::connect(SocketAddr::new(pod, ADMIN_PORT)).await?, &host).await?,
        ];
        ensure!(statuses == [501; 4], "CONNECT {host} by HTTPS, HTTP/2, HTTP and the admin port: {statuses:?}");
    }
    Ok(())
}

async fn connect_by_http1(mut stream: impl AsyncRead + AsyncWrite + Unpin, host: &str) -> Result<u16> {
    stream.write_all(format!("CONNECT {host}:443 HTTP/1.1\r\nHost: {host}:443\r\n\r\n").as_bytes()).await?;
    let mut line = String::new();
    in_time("the answer", BufReader::new(stream).read_line(&mut line)).await??;
    Ok(line.split(' ').nth(1).with_context(|| format!("{line:?} has no status"))?.parse()?)
}

async fn connect_by_http2(stream: impl AsyncRead + AsyncWrite + Unpin + Send + 'static, host: &str) -> Result<u16> {
    let (mut sender, connection) =
        hyper::client::conn::http2::handshake(TokioExecutor::new(), TokioIo::new(stream)).await?;
    tokio::spawn(connection);
    let request = http::Request::connect(format!("{host}:443")).body(String::new())?;
    Ok(in_time("the answer", sender.send_request(request)).await??.status().as_u16())
}
