//! What passes the edge, and what does not.

use anyhow::{Context as _, Result, ensure};
use bko_apps_core::edge::CONSOLE_LABEL;
use bko_testkit::{https, in_time, load_balancer};
use reqwest::{RequestBuilder, Response, Url};
use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader};

use super::project::{Project, ask};
use super::{forwarding, traefik};
use bko_testkit::apps::internet::{DOMAIN, balancer};
use bko_testkit::apps::world::{World, all, mentions};

/// It has one instance and no setting.
pub(crate) const PLAIN: &str = "plain";

pub(super) async fn story(world: &World) -> Result<()> {
    let (http, grpc) =
        tokio::join!(over_http(Project { world, name: PLAIN }), over_h2c(Project { world, name: "rpc" }));
    all([http, grpc])
}

async fn over_http(app: Project<'_>) -> Result<()> {
    app.start(json!({}), json!({})).await?;
    all([
        app.stage("HTTP is redirected", http_is_redirected(app)).await,
        app.stage("WebSocket", a_websocket_passes(app)).await,
        app.stage("server-sent events", events_pass_one_by_one(app)).await,
        app.stage("HTTP/2, and the client's address", the_app_sees_its_client(app)).await,
        app.stage("identity headers", no_identity_header_passes(app)).await,
        app.stage("forwarded headers", the_edge_names_the_host(app)).await,
        app.stage("CONNECT", forwarding::connect_is_refused(app)).await,
        app.stage("the console's host", the_console_shows_only_its_page(app)).await,
        app.stage("maintenance", maintenance_shows_a_page(app)).await,
    ])
}

async fn over_h2c(app: Project<'_>) -> Result<()> {
    app.start(json!({"protocol": "h2c"}), json!({})).await?;
    app.stage("gRPC", grpc_passes_with_its_trailers(app)).await
}

async fn http_is_redirected(app: Project<'_>) -> Result<()> {
    let client = app.world.internet.visitor()?.build()?;
    let answer = client.post(format!("http://{}/a/b?c=d", app.host())).body("form").send().await?;
    // After any other, a client would send a GET.
    ensure!(answer.status() == 308, "{answer:?}");
    let location = answer.headers().get("location").context("it names no place")?.to_str()?;
    ensure!(Url::parse(location)?.as_str() == app.url("/a/b?c=d"), "it leads to {location}");
    Ok(())
}

async fn a_websocket_passes(app: Project<'_>) -> Result<()> {
    let stream = https::connect(&app.world.internet.pebble.root, balancer(443), &app.host(), "http/1.1").await?;
    let (mut stream, mut head) = (BufReader::new(stream), String::new());
    let request = format!(
        "GET /socket HTTP/1.1\r\nHost: {}\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\
         Sec-WebSocket-Version: 13\r\nSec-WebSocket-Key: AAAAAAAAAAAAAAAAAAAAAA==\r\n\r\n",
        app.host()
    );
    stream.write_all(request.as_bytes()).await?;
    while !head.ends_with("\r\n\r\n") {
        ensure!(in_time("the answer", stream.read_line(&mut head)).await?? > 0, "it has ended after {head:?}");
    }
    ensure!(head.starts_with("HTTP/1.1 101"), "{head}");
    for word in [b"one", b"two"] {
        // A text of three bytes, with a mask of zeros.
        stream.write_all(&[&[0x81, 0x83, 0, 0, 0, 0][..], word].concat()).await?;
        let mut frame = [0; 5];
        in_time("the message comes back", stream.read_exact(&mut frame)).await??;
        ensure!(frame[..2] == [0x81, 3] && frame[2..] == *word, "{frame:?}");
    }
    Ok(())
}

async fn next_event(stream: &mut Response) -> Result<String> {
    let mut event = Vec::new();
    while !event.ends_with(b"\n\n") {
        event.extend(in_time("an event", stream.chunk()).await??.context("the stream has ended")?);
    }
    Ok(String::from_utf8(event)?)
}

/// An event exists only once the one before it has arrived, so a buffer on the way would stop the stream.
async fn events_pass_one_by_one(app: Project<'_>) -> Result<()> {
    let client = app.world.internet.visitor()?.build()?;
    let mut stream = in_time("the stream begins", client.get(app.url("/events")).send()).await??;
    mentions(&next_event(&mut stream).await?, &["data: begun"])?;
    for word in ["second", "third"] {
        client.get(app.url(&format!("/tell?word={word}"))).send().await?.error_for_status()?;
        mentions(&next_event(&mut stream).await?, &[word])?;
    }
    Ok(())
}

/// The client has a network of its own, since kube-proxy hides the address of one on the node. So it is also the one
/// client that the network policies judge.
async fn the_app_sees_its_client(app: Project<'_>) -> Result<()> {
    let script = format!(
        "ip netns add visitor; ip link add visitor type veth peer name eth0 netns visitor
        ip address add 192.168.65.1/24 dev visitor; ip link set visitor up
        ip -n visitor address add 192.168.65.2/24 dev eth0; ip -n visitor link set eth0 up
        ip -n visitor route add {balancer} via 192.168.65.1
        ip netns exec visitor curl --fail --silent --show-error --http2 --resolve {host}:443:{balancer} \
            --header 'X-Forwarded-For: 192.0.2.1' --header 'X-Real-Ip: 192.0.2.1' --write-out '%{{http_version}}' \
            https://{host}",
        balancer = load_balancer::ADDRESS,
        host = app.host(),
    );
    let printed = app.world.sh("", &script).await?;
    let (seen, version) = printed.split_once('\n').with_context(|| printed.clone())?;
    ensure!(version == "2", "the edge speaks HTTP/{version}");
    let seen: Value = serde_json::from_str(seen)?;
    for (header, want) in
        [("X-Forwarded-For", "192.168.65.2"), ("X-Real-Ip", "192.168.65.2"), ("X-Forwarded-Proto", "https")]
    {
        ensure!(seen["headers"][header] == json!([want]), "want {header}: {want} in {seen}");
    }
    ensure!(seen["host"] == app.host(), "{seen}");
    Ok(())
}

/// Adds each spelling of each header that names a visitor, with the value `claimed`.
pub(crate) fn claim_every_identity(mut request: RequestBuilder) -> RequestBuilder {
    for name in ["User", "Email", "Name", "Teams", "Roles"] {
        for first in ['-', '_', '.'] {
            for second in ['-', '_', '.'] {
                request = request.header(format!("X{first}Shpyrd{second}{name}"), "claimed");
            }
        }
    }
    request
}

async fn no_identity_header_passes(app: Project<'_>) -> Result<()> {
    let request = app.world.internet.visitor()?.build()?.get(app.url("/")).header("X-Other", "passes");
    let headers = ask(claim_every_identity(request)).await?["headers"].to_string();
    ensure!(headers.contains("passes") && !headers.contains("claimed"), "{headers}");
    Ok(())
}

async fn the_edge_names_the_host(app: Project<'_>) -> Result<()> {
    let headers = forwarding::no_forged_header_passes(app).await?;
    ensure!(headers["X-Forwarded-Host"] == json!([app.host()]), "{headers}");
    Ok(())
}

async fn the_console_shows_only_its_page(app: Project<'_>) -> Result<()> {
    let client = app.world.internet.visitor()?.build()?;
    for (path, want) in [("/", 303), ("/edge/wake", 404), ("/edge/maintenance", 404)] {
        let request = client.get(format!("https://{CONSOLE_LABEL}.{DOMAIN}{path}"));
        let status = request.header("X-Forwarded-Host", app.host()).send().await?.status();
        ensure!(status == want, "{path}: {status}, want {want}");
    }
    Ok(())
}

async fn maintenance_shows_a_page(app: Project<'_>) -> Result<()> {
    let (internet, instances) = (&app.world.internet, app.instances().await?);
    app.app("maintenance on").await?;
    let shown = async {
        traefik::answers(app.world, &internet.pebble.root, &app.host(), 503).await?;
        let page = internet.visitor()?.build()?.get(app.url("/any/path")).header("Accept", "text/html").send().await?;
        mentions(&page.text().await?, &["<html", "Down for maintenance"])
    };
    let shown = shown.await;
    // Other stories need the app.
    app.app("maintenance off").await?;
    shown?;
    app.serves(&app.host()).await?;
    ensure!(app.instances().await? == instances, "maintenance has replaced the instance");
    Ok(())
}

async fn grpc_passes_with_its_trailers(app: Project<'_>) -> Result<()> {
    let folder = std::path::absolute("tests/tools/echo")?;
    let script = format!(
        r#"grpcurl -v -connect-timeout 100 -cacert "$CURL_CA_BUNDLE" -authority {} -import-path {folder:?} \
            -proto echo.proto -d '{{"text": "there and back"}}' {} echo.Echo/Say"#,
        app.host(),
        balancer(443),
    );
    let printed = app.world.sh("", &script).await?;
    mentions(&printed, &[r#""text": "there and back""#, "trailers received:\necho-pod: rpc-web-"])?;
    let seen = ask(app.world.internet.visitor()?.build()?.get(app.url("/"))).await?;
    ensure!(seen["protocol"] == "HTTP/2.0", "{seen}");
    Ok(())
}
