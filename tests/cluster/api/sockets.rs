//! Who gets a socket, how many, and when it ends. No container runs here, so bytes are left to the node's story.

use std::sync::Arc;

use anyhow::{Context as _, Result, bail, ensure};
use bko_testkit::{Cluster, Test, eventually, in_time, test};
use futures::{SinkExt as _, StreamExt as _};
use serde_json::{Value, json};
use tokio_tungstenite::WebSocketStream;
use tokio_tungstenite::tungstenite::Message;
use tokio_tungstenite::tungstenite::protocol::Role;

use bko_testkit::api::actors::{column, mentions};
use bko_testkit::api::client::{Answer, Client};
use bko_testkit::api::console::{Console, Setup};
use bko_testkit::apps::project::text;

const RUN: &str = "/api/projects/sockets/run";

pub(crate) fn tests() -> Vec<Test<Cluster>> {
    vec![test!(sockets_are_admitted_counted_audited_and_cut).guard()]
}

struct Socket(WebSocketStream<reqwest::Upgraded>);

fn handshake(client: &Client, path: &str) -> reqwest::RequestBuilder {
    let request = client.request(&format!("GET {path}")).header("Connection", "Upgrade").header("Upgrade", "websocket");
    request.header("Sec-WebSocket-Version", "13").header("Sec-WebSocket-Key", "dGhlIHNhbXBsZSBub25jZQ==")
}

impl Socket {
    async fn open(client: &Client, path: &str, first: Value) -> Result<Self> {
        let response = handshake(client, path).send().await?;
        ensure!(response.status() == 101, "{path}: {}: {}", response.status(), response.text().await?);
        // The example of RFC 6455.
        ensure!(response.headers()["sec-websocket-accept"] == "s3pPLMBiTxaQ9kYGzzhZRbK+xOo=", "{response:?}");
        let mut socket = WebSocketStream::from_raw_socket(response.upgrade().await?, Role::Client, None).await;
        socket.send(Message::text(first.to_string())).await?;
        Ok(Self(socket))
    }

    /// One whose command has got its pod.
    async fn running(client: &Client) -> Result<Self> {
        let mut socket = Self::open(client, RUN, json!({"start": {"command": ["migrate", "canary-argument"]}})).await?;
        mentions(text(&socket.until("event").await?["notice"]), &["Running in pod sockets-run-"]).map(|()| socket)
    }

    async fn until(&mut self, key: &str) -> Result<Value> {
        while let Some(message) = in_time(key, self.0.next()).await? {
            let Message::Text(message) = message? else { continue };
            let mut message: Value = serde_json::from_str(&message)?;
            if !message[key].is_null() {
                return Ok(message[key].take());
            }
            ensure!(message["problem"].is_null() && message["end"].is_null(), "want {key}: {message}");
        }
        bail!("it has ended without {key}")
    }

    async fn fails(mut self, reason: &str, words: &str) -> Result<()> {
        let problem = self.until("problem").await?;
        ensure!(problem["reason"] == reason && text(&problem["error"]).contains(words), "{problem}");
        Ok(())
    }
}

async fn sockets_are_admitted_counted_audited_and_cut(cluster: Arc<Cluster>) -> Result<()> {
    let mut setup = Setup::with_database(&cluster, "sockets").await?;
    setup.settings["limits"] = json!({"socketsPerCaller": 1});
    let console = &setup.start().await?;
    let (_project, _) = console.project(&cluster, "sockets").await?;
    let mut impatient = Setup::new(&cluster, "sockets-idle").await?;
    impatient.settings["limits"] = json!({"socketIdleSeconds": 3});
    let impatient = &impatient.start().await?;
    console.all([
        a_lost_role_ends_it(console).await.context("a lost role"),
        async { Socket::running(&impatient.admin).await?.fails("Timeout", "for 3 seconds").await }.await,
        no_pod_is_left(console).await,
        wrong_starts_are_told(&impatient.admin).await.context("wrong starts"),
    ])
}

async fn a_lost_role_ends_it(console: &Console) -> Result<()> {
    let cookie = console.cookie_of(&console.visitor("dana").await?)?;
    let (grant, dana) = (console.grant("dana", "developer", "sockets").await?, cookie.with("Origin", &console.url));
    let of_an_app = Answer::to(handshake(&cookie.with("Origin", "http://shop.example.org"), RUN)).await?;
    mentions(&of_an_app.refusal((403, "Forbidden"))?, &["the console's own pages"])?;

    let socket = Socket::running(&dana).await?;
    mentions(&Answer::to(handshake(&dana, RUN)).await?.refusal((429, "TooMany"))?, &["1 sockets"])?;
    let audit = console.admin.get("/api/audit?action=runCommand&outcome=ok").await?;
    let entry = ["actor", "object"].map(|field| column(&audit, field));
    ensure!(entry == [["dana@example.org"], ["/api/projects/sockets/run program=migrate"]], "{audit}");

    console.admin.send(&format!("DELETE {grant}"), Value::Null).await?;
    socket.fails("Forbidden", "needs at least the role developer").await
}

async fn no_pod_is_left(console: &Console) -> Result<()> {
    let look = async || {
        let path = "/api/v1/namespaces/app-sockets/pods?labelSelector=shpyrd.io/process%3Drun";
        let pods = console.installation.platform.send("GET", path, &Value::Null).await?;
        let mut all = pods["items"].as_array().context("no list")?.iter();
        ensure!(all.all(|pod| pod["metadata"]["deletionTimestamp"].is_string()), "{pods}");
        Ok(())
    };
    eventually("the pods of the commands are deleted", look).await
}

async fn wrong_starts_are_told(client: &Client) -> Result<()> {
    for (path, first, reason, words) in [
        ("run", json!("cancel"), "Invalid", "expected {\"start\""),
        ("run", json!({"start": {}}), "Invalid", "command: expected a program"),
        ("run", json!({"start": {"comand": ["ls"]}}), "Invalid", "unknown field `comand`"),
        ("run", json!({"start": {"command": ["a".repeat(140_000)]}}), "TooLarge", "131072 bytes"),
        ("shell", json!({"start": {"instance": "../../app-matrix/pods/web"}}), "Failed", "web\" is not running"),
        ("resources/ObjectBucket/files/tunnel", json!({"start": {}}), "NotFound", "has no server"),
        ("resources/Redis/cache/export", json!({"start": {}}), "NotFound", "add-ons have dumps"),
    ] {
        let socket = Socket::open(client, &format!("/api/projects/sockets/{path}"), first).await?;
        socket.fails(reason, words).await.context(path)?;
    }
    Ok(())
}
