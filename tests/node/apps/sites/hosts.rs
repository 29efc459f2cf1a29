//! A site at an apex, at www and behind a CDN.

use std::io::Read as _;

use anyhow::{Context as _, Result, ensure};
use bko_testkit::ADDRESS;
use flate2::read::GzDecoder;
use jiff::Timestamp;
use reqwest::Response;
use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader, copy_bidirectional};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;

use super::{at_each_pod, deploy};
use crate::apps::edge::{Project, ask};
use bko_testkit::apps::internet::balancer;
use bko_testkit::apps::world::{ECHO, all, text};

const APEX: &str = "example.test";
const WWW: &str = "www.example.test";
const FRONTED: &str = "cdn.example.test";
const CHALLENGE: &str = "/.well-known/acme-challenge/abcdefghijklmnopqrstuvwxyz012345";
/// The first byte of a TLS connection.
const HANDSHAKE: u8 = 0x16;

pub(super) async fn story(app: Project<'_>) -> Result<()> {
    let _cdn = cdn(app).await?;
    app.stage("www is proved by a CNAME to the apex", async {
        let dns = &app.world.internet.dns;
        dns.add_text(&format!("_shpyrd.{APEX}"), app.name).await?;
        dns.set_alias(WWW, APEX).await?;
        deploy(app, ECHO, json!({"domains": [APEX, WWW]})).await?;
        app.serves(&app.host()).await?;
        app.serves(APEX).await?;
        app.serves(WWW).await
    })
    .await?;
    let before = app.stage("all is off by default", all_is_off(app)).await;
    let edge = json!({"redirect": "www", "compress": true, "hsts": true, "cdn": true});
    let file = json!({"domains": [APEX, WWW, FRONTED], "compatibility": "heroku", "edge": edge});
    app.stage("deploy", deploy(app, ECHO, file)).await?;
    all([
        before,
        app.stage("the redirect", redirects(app, APEX, WWW, "max-age=31536000")).await,
        app.stage("compression and HSTS", compresses(app)).await,
        app.stage("request headers", has_request_headers(app)).await,
        app.stage("a certificate behind a CDN", app.serves(FRONTED)).await,
        app.stage("the other direction", async {
            let edge = r#"{"spec": {"edge": {"redirect": "apex", "hstsSubdomains": true}}}"#;
            app.world.sh("", &format!("kubectl -n app-{0} patch app {0} --type=merge -p '{edge}'", app.name)).await?;
            redirects(app, WWW, APEX, "max-age=31536000; includeSubDomains").await
        })
        .await,
    ])
}

/// Stands before [`FRONTED`]: it redirects HTTP to HTTPS, and passes that on to the edge.
async fn cdn(app: Project<'_>) -> Result<JoinSet<()>> {
    let (internet, mut listeners) = (&app.world.internet, JoinSet::new());
    internet.dns.add_text(&format!("_shpyrd.{FRONTED}"), app.name).await?;
    for dns in [&internet.dns, &internet.pebbles_dns] {
        dns.set_address(FRONTED, ADDRESS).await?;
    }
    for port in [80, 443] {
        let listener = TcpListener::bind((ADDRESS, port)).await?;
        listeners.spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                tokio::spawn(front(stream));
            }
        });
    }
    Ok(listeners)
}

/// It takes TLS on either port, since Pebble dials only one.
async fn front(stream: TcpStream) -> Result<()> {
    let mut stream = BufReader::new(stream);
    if stream.fill_buf().await?.first() == Some(&HANDSHAKE) {
        copy_bidirectional(&mut stream, &mut TcpStream::connect(balancer(443)).await?).await?;
        return Ok(());
    }
    let mut head = String::new();
    while stream.read_line(&mut head).await? > "\r\n".len() {}
    let path = head.split(' ').nth(1).context("that is no request")?;
    let answer = format!("HTTP/1.1 301 Moved\r\nLocation: https://{FRONTED}{path}\r\nConnection: close\r\n\r\n");
    Ok(stream.write_all(answer.as_bytes()).await?)
}

fn header<'a>(answer: &'a Response, name: &str) -> &'a str {
    answer.headers().get(name).and_then(|value| value.to_str().ok()).unwrap_or_default()
}

/// A path whose answer is long enough to be compressed.
fn long(app: Project<'_>) -> String {
    app.url(&format!("/{}", "long".repeat(500)))
}

async fn all_is_off(app: Project<'_>) -> Result<()> {
    let client = app.world.internet.visitor()?.build()?;
    let answer = client.get(long(app)).header("accept-encoding", "gzip").send().await?;
    for name in ["content-encoding", "strict-transport-security", "set-cookie"] {
        ensure!(header(&answer, name).is_empty(), "{answer:?}");
    }
    let seen = ask(client.get(app.url(CHALLENGE))).await?;
    ensure!(seen["headers"]["X-Request-Id"].is_null() && seen["headers"]["X-Request-Start"].is_null(), "{seen}");
    Ok(())
}

async fn redirects(app: Project<'_>, from: &str, to: &str, hsts: &str) -> Result<()> {
    at_each_pod(app.world, &format!("{from} is redirected"), async |client| {
        let [old, new] = [from, to].map(|host| format!("https://{host}/a%2Fb?c=d&e"));
        for (request, status) in [(client.get(&old), 301), (client.post(&old), 308)] {
            let answer = request.send().await?;
            ensure!(answer.status() == status && header(&answer, "location") == new, "{answer:?}");
            ensure!(header(&answer, "strict-transport-security") == hsts, "{answer:?}");
        }
        ask(client.get(new)).await?;
        ask(client.get(app.url("/"))).await?;
        let challenge = client.get(format!("https://{from}{CHALLENGE}")).send().await?.text().await?;
        ensure!(challenge.starts_with("abcdefghijklmnopqrstuvwxyz012345."), "{challenge}");
        Ok(())
    })
    .await
}

async fn compresses(app: Project<'_>) -> Result<()> {
    at_each_pod(app.world, "text is compressed", async |client| {
        let answer = client.get(long(app)).header("accept-encoding", "gzip").send().await?;
        ensure!(header(&answer, "content-encoding") == "gzip", "{answer:?}");
        ensure!(header(&answer, "strict-transport-security") == "max-age=31536000", "{answer:?}");
        let mut body = String::new();
        GzDecoder::new(&*answer.bytes().await?).read_to_string(&mut body)?;
        ensure!(serde_json::from_str::<Value>(&body)?["project"] == app.name, "{body}");
        let mut events = client.get(app.url("/events")).header("accept-encoding", "gzip").send().await?;
        let first = events.chunk().await?.context("the stream has ended")?;
        ensure!(first.starts_with(b"data: begun"), "{first:?}");
        Ok(())
    })
    .await
}

async fn has_request_headers(app: Project<'_>) -> Result<()> {
    at_each_pod(app.world, "requests have both headers", async |client| {
        let (mut ids, own) = (Vec::new(), "an-id-of-the-client-itself");
        for id in ["short", "short", own] {
            let sent = Timestamp::now().as_millisecond();
            let seen = ask(client.get(app.url("/")).header("x-request-id", id).header("x-request-start", "1")).await?;
            let start: i64 = text(&seen["headers"]["X-Request-Start"][0]).parse()?;
            ensure!((sent..=Timestamp::now().as_millisecond()).contains(&start), "{seen}");
            ids.push(text(&seen["headers"]["X-Request-Id"][0]).to_owned());
        }
        ensure!(ids[0].len() == 36 && ids[0] != ids[1] && ids[2] == own, "{ids:?}");
        Ok(())
    })
    .await
}
