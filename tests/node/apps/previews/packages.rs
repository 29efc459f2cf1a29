//! A server of packages in the sandbox, at an address that the network policies take for the internet.

use anyhow::Result;

use bko_testkit::apps::world::World;

/// Reserved for documentation.
const ADDRESS: &str = "203.0.113.9";
pub(super) const DOWNLOADED: &str = "download: [a package]";
pub(super) const BLOCKED: &str = "download: []";

pub(super) async fn serve(world: &World) -> Result<()> {
    // Connections to the node itself are judged only with a rule of their own.
    let rule = bko_testkit::policies::RULE;
    world.sh("", &format!("ip address add {ADDRESS}/32 dev lo; iptables --wait -A INPUT -d {ADDRESS} {rule}")).await?;
    let listener = tokio::net::TcpListener::bind((ADDRESS, 8099)).await?;
    tokio::spawn(axum::serve(listener, axum::Router::new().fallback(async || "a package")).into_future());
    Ok(())
}

/// A step of a Dockerfile that records whether the download has worked.
pub(super) fn download() -> String {
    format!(r#"RUN echo "download: [$(busybox timeout 15 busybox wget -qO- http://{ADDRESS}:8099/)]" >>build.txt"#)
}
