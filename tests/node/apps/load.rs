//! Requests at a steady rate, whatever became of those before it.

use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use bko_testkit::in_time;
use jiff::Timestamp;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::sync::watch;
use tokio::task::{JoinHandle, JoinSet};
use tokio_util::sync::{CancellationToken, DropGuard};

/// 50 a second.
const INTERVAL: Duration = Duration::from_millis(20);
/// A request that takes longer has failed.
const PATIENCE: Duration = Duration::from_secs(20);

/// The page at `HOST:PORT`, if the answer is a whole 200. It takes a new connection.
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

/// It ends when it is dropped.
pub(crate) struct Load<T> {
    running: DropGuard,
    ended: watch::Receiver<usize>,
    answers: JoinHandle<Vec<Result<T>>>,
}

impl<T: Send + 'static> Load<T> {
    /// `request` gets a number that no other has.
    pub(crate) fn start<F>(request: impl Fn(usize) -> F + Send + 'static) -> Self
    where
        F: Future<Output = Result<T>> + Send + 'static,
    {
        let (stop, (count, ended)) = (CancellationToken::new(), watch::channel(0));
        let running = stop.clone().drop_guard();
        let answers = tokio::spawn(async move {
            let (mut ticks, mut requests) = (tokio::time::interval(INTERVAL), JoinSet::new());
            while stop.run_until_cancelled(ticks.tick()).await.is_some() {
                // The time of day, as logs have it.
                let (answer, at, count) = (request(requests.len()), Timestamp::now(), count.clone());
                requests.spawn(async move {
                    let answer = answer.await.with_context(|| format!("sent at {at:.3}"));
                    count.send_modify(|count| *count += 1);
                    answer
                });
            }
            requests.join_all().await
        });
        Self { running, ended, answers }
    }

    /// Waits until so many more requests have ended, well or not.
    pub(crate) async fn answered(&self, more: usize) -> Result<()> {
        let (mut ended, want) = (self.ended.clone(), *self.ended.borrow() + more);
        in_time("requests end", ended.wait_for(|count| *count >= want)).await??;
        Ok(())
    }

    /// Ends it, and returns every answer. No request may have failed.
    pub(crate) async fn stop(self) -> Result<Vec<T>> {
        drop(self.running);
        let answers = self.answers.await?;
        let failed: Vec<_> = answers.iter().filter_map(|it| it.as_ref().err()).map(|it| format!("{it:#}")).collect();
        eprintln!("{} requests, of which {} failed", answers.len(), failed.len());
        ensure!(failed.is_empty(), "{:#?}", &failed[..failed.len().min(20)]);
        answers.into_iter().collect()
    }
}
