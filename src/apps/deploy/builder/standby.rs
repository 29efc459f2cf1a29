//! Waits for the order of a build that is still to come. IO: HTTP to the source store, credentials, signals.

use std::time::Duration;

use anyhow::{Context as _, anyhow, bail};
use bko_apps_core::job::LONGEST_POLL;
use bko_runtime::http_client::{self, Proxy, tls};
use bko_runtime::os::Stops;
use reqwest::StatusCode;

use crate::BuildArgs;
use crate::farm::read;
use crate::log::Log;

/// Failures in a row that end the wait. A network policy may admit a new pod only after some seconds.
const TRIES: u32 = 8;
/// From one call to the next, at least.
const PAUSE: Duration = Duration::from_secs(1);

/// The order. Without one the pod ends well and reports nothing, and the build gets an ordinary Job.
pub(crate) async fn order(args: &BuildArgs, path: &str) -> Option<String> {
    let waited = async {
        let mut stops = Stops::listen().context("cannot listen for signals")?;
        tokio::select! {
            stop = stops.next() => bail!("{}", stop.word()),
            order = poll(args, path) => order,
        }
    };
    waited.await.inspect_err(|why| Log::new().say(&format!("this pod no longer waits for a build: {why:#}"))).ok()
}

async fn poll(args: &BuildArgs, path: &str) -> anyhow::Result<String> {
    let file = |name| read(&args.credentials_dir.join(name)).map_err(|failure| anyhow!(failure.cause));
    let (token, tls) = (file("token")?, tls::config(file("ca.pem")?.as_bytes())?);
    let client =
        http_client::builder(tls, Proxy::Never).connect_timeout(5 * PAUSE).timeout(2 * LONGEST_POLL).build()?;
    let mut url = args.store_url.clone();
    url.set_path(path);
    url.set_query(Some("wait"));
    let mut failures = 0;
    loop {
        let pause = tokio::time::sleep(PAUSE);
        let call = async {
            let answer = client.get(url.clone()).header("X-Shpyrd-Token", token.trim()).send().await?;
            let answer = answer.error_for_status()?;
            if answer.status() == StatusCode::OK { answer.text().await.map(Some) } else { Ok(None) }
        };
        match call.await {
            Ok(Some(order)) => return Ok(order),
            Ok(None) => failures = 0,
            Err(error) => {
                failures += 1;
                if failures == TRIES || error.status().is_some_and(|status| status.is_client_error()) {
                    return Err(error).context("cannot ask the source store");
                }
            }
        }
        pause.await;
    }
}
