//! Sources that pass through a console, which has no disk. Shell.

use std::io;
use std::pin::pin;
use std::sync::{Arc, Mutex};

use axum::Router;
use axum::body::Body;
use bko_apps_core::project;
use bko_runtime::lock;
use bytes::Bytes;
use futures::channel::mpsc;
use futures::{SinkExt as _, StreamExt as _};
use http::header::CONTENT_LENGTH;
use http::{Method, Request, StatusCode};
use tokio::io::AsyncRead;
use tokio_util::io::ReaderStream;

use super::{LARGEST_SOURCE, Sources, accepted, request, send};
use crate::ops::context::{Outcome, Reason, ask, because, usage};

/// Bytes of one read.
const CHUNK: usize = 64 << 10;

impl Sources {
    /// The bytes of a source, if it is there.
    pub(crate) async fn size(&self, sha256: &str) -> Outcome<Option<u64>> {
        const WHAT: &str = "look for the source";
        let request = request(Method::HEAD, &self.path(sha256)?, &self.token)?.body(kube::client::Body::empty())?;
        let answer = ask(WHAT, self.client.send(request)).await?;
        if answer.status() == StatusCode::NOT_FOUND {
            return Ok(None);
        }
        accepted(WHAT, (answer.status(), String::new()))?;
        Ok(answer.headers().get(CONTENT_LENGTH).and_then(|length| length.to_str().ok()?.parse().ok()))
    }

    /// Uploads a source as it is read, and returns the hash that the store has found.
    pub(crate) async fn add(&self, source: impl AsyncRead + Unpin) -> Outcome<String> {
        let path = project::source_path(&self.id, "");
        let answer = upload(&self.client, path.trim_end_matches('/'), &self.token, source, LARGEST_SOURCE).await?;
        accepted("upload the source", answer)
    }
}

/// Sends at most `most` bytes as they are read, and returns the answer.
pub(super) async fn upload(
    client: &kube::Client,
    path: &str,
    token: &str,
    source: impl AsyncRead + Unpin,
    most: u64,
) -> Outcome<(StatusCode, String)> {
    let (sender, chunks) = mpsc::channel(1);
    let body = relayed(Body::from_stream(chunks)).await?;
    let mut upload = pin!(send(client, Method::PUT, path, token, Some((None, body))));
    tokio::select! {
        // A source that fails cuts the upload, and knows better why.
        biased;
        passed = pass(source, most, sender) => {
            passed?;
            upload.await
        }
        answer = &mut upload => answer,
    }
}

/// Passes on at most `most` bytes. What is not whole ends with an error, so the store keeps nothing of it.
async fn pass(source: impl AsyncRead + Unpin, most: u64, mut sender: mpsc::Sender<io::Result<Bytes>>) -> Outcome {
    let (mut chunks, mut size) = (ReaderStream::with_capacity(source, CHUNK), 0);
    let failure = loop {
        let chunk = match chunks.next().await {
            Some(Ok(chunk)) => chunk,
            Some(Err(error)) => break usage(format!("the upload was interrupted: {error}")),
            None => return Ok(()),
        };
        size += chunk.len() as u64;
        if size > most {
            break because(Reason::TooLarge, format!("the source is larger than {} MiB", most >> 20));
        }
        // The store's answer says why it takes no more.
        if sender.send(Ok(chunk)).await.is_err() {
            return Ok(());
        }
    };
    let _ = sender.send(Err(io::ErrorKind::UnexpectedEof.into())).await;
    Err(failure)
}

/// The same bytes for the API server, read as they are sent.
///
/// The Kubernetes client makes a streamed `Body` only of an answer. So a service in this process answers with them.
pub(crate) async fn relayed(body: Body) -> Outcome<kube::client::Body> {
    let body = Arc::new(Mutex::new(body));
    let answer = move || std::future::ready(std::mem::take::<Body>(&mut lock(&body)));
    let client = kube::Client::new(Router::<()>::new().fallback(answer), "");
    Ok(client.send(Request::new(kube::client::Body::empty())).await?.into_body())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn an_upload_is_passed_on_as_it_comes_and_so_is_its_cut() {
        for (last, want) in [(Ok("after"), Some("before after")), (Err(io::Error::other("cut")), None)] {
            let (sender, chunks) = mpsc::unbounded();
            sender.unbounded_send(Ok("before ")).unwrap();
            let body = relayed(Body::from_stream(chunks)).await.unwrap();
            sender.unbounded_send(last).unwrap();
            drop(sender);
            assert_eq!(body.collect_bytes().await.ok().as_deref(), want.map(str::as_bytes));
        }
    }

    #[tokio::test]
    async fn a_source_beyond_the_limit_does_not_end_as_a_whole_one() {
        for (most, want) in [(4, None), (3, Some(Reason::TooLarge))] {
            let (sender, chunks) = mpsc::channel(1);
            let (passed, chunks) = tokio::join!(pass(&b"four"[..], most, sender), chunks.collect::<Vec<_>>());
            assert_eq!(passed.err().map(|failure| failure.into_problem().reason), want);
            assert_eq!(chunks.last().unwrap().is_err(), want.is_some());
        }
    }
}
