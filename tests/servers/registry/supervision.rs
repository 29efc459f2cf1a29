//! Distribution lives as long as the server does, with the certificate of the day.

use std::path::Path;

use rustix::process::Signal;

use crate::registry::support::{Server, VERSIONS, certify, signal, until};

#[tokio::test]
async fn distribution_returns_after_a_crash_follows_a_renewal_and_ends_with_the_server() {
    let server = Server::start(Some(VERSIONS[1])).await;
    let serves =
        async |http: &reqwest::Client, address| http.get(format!("https://{address}/v2/")).send().await.is_ok();
    signal(server.starts()[0].1, Signal::KILL);
    until("it is back", async || server.starts().len() == 2 && serves(&server.http, server.registry()).await).await;

    let renewed = certify(server.service.folder());
    for address in [server.registry(), server.store()] {
        until("the new certificate is served", async || serves(&renewed, address).await).await;
    }

    let (_, child, parent) = server.starts().pop().unwrap();
    signal(parent, Signal::TERM);
    until("both have ended", async || [child, parent].iter().all(|id| !Path::new(&format!("/proc/{id}")).exists()))
        .await;
}
