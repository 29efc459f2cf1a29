//! The controller asks no private address for a tenant. The installation allows 127.0.0.1, and not 127.0.0.2.

use std::net::{SocketAddr, TcpListener};
use std::sync::Arc;

use anyhow::{Context as _, Result, ensure};
use axum::http::{StatusCode, Uri};
use bko_apps_core::config::Config;
use bko_testkit::{Cluster, Test, eventually, test};
use serde_json::{Value, json};

use bko_testkit::apps::platform::Platform;
use bko_testkit::apps::project::{Project, text};

const REMEDY: &str = "apps.credentials.allowedNetworks";

pub(crate) fn tests() -> Vec<Test<Cluster>> {
    vec![
        test!(no_request_reaches_a_private_address),
        test!(only_the_operators_registries_need_no_network).variant().serial(),
    ]
}

/// A Git server with the repository `repo.git`, which refers every other request to `target`.
async fn refer_to(target: SocketAddr) -> Result<SocketAddr> {
    let answer = async move |uri: Uri| match uri.path() {
        "/repo.git/info/refs" => {
            let references = format!("001e# service=git-upload-pack\n00000032{} HEAD\n0000", "a".repeat(40));
            (StatusCode::OK, [("cache-control", "no-cache".to_owned())], references)
        }
        path if path.contains("realm") => {
            let challenge = format!("Bearer realm=\"http://{target}/token\"");
            (StatusCode::UNAUTHORIZED, [("www-authenticate", challenge)], String::new())
        }
        _ => (StatusCode::FOUND, [("location", format!("http://{target}/"))], String::new()),
    };
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await?;
    let address = listener.local_addr()?;
    tokio::spawn(axum::serve(listener, axum::Router::new().fallback(answer)).into_future());
    Ok(address)
}

fn git(url: &str) -> Value {
    json!({"image": null, "source": {"git": {"url": url}}})
}

async fn no_request_reaches_a_private_address(cluster: Arc<Cluster>) -> Result<()> {
    let listener = TcpListener::bind("127.0.0.2:0")?;
    listener.set_nonblocking(true)?;
    let private = listener.local_addr()?;
    let (allowed, port) = (refer_to(private).await?, private.port());
    let project = Project::create(&cluster, "guarded").await?;
    for image in [format!("{private}/direct:1"), format!("{allowed}/redirect:1"), format!("{allowed}/realm:1")] {
        project.deploy(json!({"image": image})).await?;
        project.fails("ImageNotFound", &[&image, REMEDY]).await?;
    }
    for host in ["127.0.0.2", "2130706434", "[::ffff:127.0.0.2]"] {
        project.deploy(git(&format!("http://{host}:{port}/repo.git"))).await?;
        project.fails("SourceUnavailable", &[REMEDY]).await?;
    }
    project.deploy(git(&format!("http://{allowed}/moved.git"))).await?;
    project.fails("SourceUnavailable", &["302"]).await?;
    ensure!(listener.accept().is_err(), "the controller has connected to the private address");
    project.delete("App", &project.name).await
}

async fn only_the_operators_registries_need_no_network(cluster: Arc<Cluster>) -> Result<()> {
    let unused = TcpListener::bind("127.0.0.2:0")?;
    let host = format!("localhost:{}", refer_to(unused.local_addr()?).await?.port());
    let project = Project::create(&cluster, "followed").await?;
    let platform = project.platform;
    let restart = async |config: &Config| {
        Platform::write_config(config)?;
        platform.restart(&Platform::account()).await
    };
    project.deploy(git(&format!("http://{host}/repo.git"))).await?;
    project.until("App", &project.name, "/status/latestBuild", json!(1)).await?;
    restart(&Config { credential_networks: Vec::new(), ..platform.config.clone() }).await?;
    let outcome = Box::pin(without_allowed_networks(&project, &host)).await;
    // Its build would keep the only turn.
    project.delete("App", &project.name).await?;
    restart(&platform.config).await?;
    outcome
}

async fn without_allowed_networks(project: &Project, host: &str) -> Result<()> {
    let warning = async || {
        let status = project.get("App", &project.name).await?["status"].take();
        let found = status["conditions"].as_array().into_iter().flatten().find(|one| one["type"] == "Source");
        found.map(|one| text(&one["message"]).to_owned()).with_context(|| status.to_string())
    };
    let message = eventually("the app says that it no longer follows its branch", &warning).await?;
    ensure!(message.contains(REMEDY), "{message}");
    project.warns_once("SourceUnavailable").await?;
    project.deploy(json!({"source": null, "image": format!("{host}/named:1")})).await?;
    project.fails("ImageNotFound", &[REMEDY]).await?;
    project.deploy(json!({"image": project.image("1").await?})).await?;
    project.live(1).await?;
    ensure!(warning().await.is_err(), "the warning has outlived the source");
    Ok(())
}
