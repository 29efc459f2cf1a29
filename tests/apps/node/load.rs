//! Requests at a steady rate, each on a new connection, whatever became of those before it.

use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, ensure};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::task::{JoinHandle, JoinSet};
use tokio_util::sync::CancellationToken;

/// 50 a second.
const INTERVAL: Duration = Duration::from_millis(20);
/// A request that takes longer has failed.
const PATIENCE: Duration = Duration::from_secs(20);

/// The page at `HOST:PORT`, if the answer is a whole 200.
pub(crate) async fn page(address: &str) -> Result<String> {
    let ask = async {
        let mut stream = TcpStream::connect(address).await?;
        stream.write_all(b"GET / HTTP/1.1\r\nHost: hello\r\nConnection: close\r\n\r\n").await?;
        let mut answer = String::new();
        stream.read_to_string(&mut answer).await.map(|_| answer)
    };
    let answer = tokio::time::timeout(PATIENCE, ask).await.context("no answer")??;
    let (head, body) = answer.split_once("\r\n\r\n").with_context(|| format!("no HTTP: {answer:?}"))?;
    ensure!(head.split(' ').nth(1) == Some("200") && body.contains("release: "), "{answer:?}");
    Ok(body.to_owned())
}

pub(crate) struct Load {
    stop: CancellationToken,
    answers: JoinHandle<Vec<Result<String>>>,
}

impl Load {
    pub(crate) fn start(address: String) -> Self {
        let (stop, begun) = (CancellationToken::new(), Instant::now());
        let stopped = stop.clone();
        let answers = tokio::spawn(async move {
            let (mut ticks, mut requests) = (tokio::time::interval(INTERVAL), JoinSet::new());
            while stopped.run_until_cancelled(ticks.tick()).await.is_some() {
                let (address, at) = (address.clone(), begun.elapsed());
                requests.spawn(async move { page(&address).await.with_context(|| format!("at {at:.1?}")) });
            }
            requests.join_all().await
        });
        Self { stop, answers }
    }

    /// Ends it, and returns every page. No request may have failed.
    pub(crate) async fn stop(self) -> Result<Vec<String>> {
        self.stop.cancel();
        let answers = self.answers.await?;
        let failed: Vec<_> = answers.iter().filter_map(|it| it.as_ref().err()).map(|it| format!("{it:#}")).collect();
        eprintln!("{} requests, of which {} failed", answers.len(), failed.len());
        ensure!(failed.is_empty(), "{:#?}", &failed[..failed.len().min(20)]);
        answers.into_iter().collect()
    }
}
