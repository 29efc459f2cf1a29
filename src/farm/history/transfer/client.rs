//! The end of a transfer that a backup, a restore and `usage` hold. IO: the streams that it is given.

use std::io;
use std::sync::Arc;

use anyhow::{Context as _, Result, anyhow, ensure};
use axum::body::Bytes;
use axum::http::{Method, Request, StatusCode, header};
use bko_backup::{Digest, Hasher};
use bko_base::error::{Problem, hinted, one_line};
use bko_base::printable;
use bko_farm_history_core::question::Question;
use bko_farm_history_core::usage::{Usage, UsageQuery};
use bko_runtime::http_client::exchange;
use futures::future::BoxFuture;
use futures::{TryStreamExt as _, stream};
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite};
use tokio::time::timeout;
use tokio_util::io::StreamReader;

use super::{COPY, LONGEST_WORK, PIECE, RESTORE};
use crate::questions;

/// A connection to the role's listener.
pub trait Tunnel: AsyncRead + AsyncWrite + Unpin + Send {}

impl<T: AsyncRead + AsyncWrite + Unpin + Send> Tunnel for T {}

/// Opens one.
pub type Connect = Arc<dyn Fn() -> BoxFuture<'static, Result<Box<dyn Tunnel>>> + Send + Sync>;

/// The role `insight`, seen from outside.
#[derive(Clone)]
pub struct Insight {
    /// How it is reached.
    pub connect: Connect,
    /// What it wants to be shown.
    pub token: String,
}

impl Insight {
    async fn send(&self, method: Method, path: &str, body: Vec<u8>) -> Result<(StatusCode, Bytes)> {
        let request = Request::builder().method(method).uri(path).header(header::HOST, "insight");
        let request = request.header(header::AUTHORIZATION, format!("Bearer {}", self.token.trim()));
        let request = request.header(header::CONTENT_TYPE, "application/json").body(body)?;
        let answered = async {
            let mut answer = exchange((self.connect)().await?, request)
                .await
                .context("insight, which stores the build history, is not responding")?;
            let body = answer
                .body(PIECE)
                .await
                .map_err(|error| anyhow!("the response from insight was interrupted: {error}"))?;
            Ok((answer.response.status(), body))
        };
        timeout(LONGEST_WORK, answered).await.context("insight, which stores the build history, is not responding")?
    }

    async fn ask(&self, method: Method, path: &str, body: Vec<u8>) -> Result<Bytes> {
        self.send(method, path, body).await.and_then(accepted)
    }

    /// How many builds it has; none if it is of a release that cannot move its history.
    pub async fn builds(&self) -> Result<Option<u64>> {
        match self.send(Method::GET, RESTORE, Vec::new()).await? {
            (StatusCode::NOT_FOUND, _) => Ok(None),
            answer => Ok(Some(bko_base::json::from_slice(&accepted(answer)?)?)),
        }
    }

    /// What each repository has used, or the store's refusal.
    pub async fn usage(&self, query: UsageQuery) -> Result<Result<Usage, Problem>> {
        let question = serde_json::to_vec(&Question::Usage(query))?;
        let answer = self.send(Method::POST, questions::PATH, question).await?;
        ensure!(
            answer.0 != StatusCode::UNPROCESSABLE_ENTITY,
            hinted("insight runs a release that cannot report usage", "upgrade it with `bko-install cluster init`")
        );
        Ok(bko_base::json::from_slice(&accepted(answer)?)?)
    }

    /// The history as it is now. The stream fails unless all of it arrives.
    pub async fn fetch(self) -> Result<impl AsyncRead + Send + 'static> {
        let wanted: Digest = bko_base::json::from_slice(&self.ask(Method::POST, COPY, Vec::new()).await?)?;
        let next = |(insight, wanted, mut hasher): (Self, Digest, Hasher)| async move {
            let path = format!("{COPY}?of={}&at={}", wanted.sha256, hasher.digest().size);
            let piece = insight.ask(Method::GET, &path, Vec::new()).await?;
            hasher.update(&piece);
            ensure!(!piece.is_empty() || hasher.digest() == wanted, "the history was corrupted in transfer");
            Ok((!piece.is_empty()).then_some((piece, (insight, wanted, hasher))))
        };
        let pieces = stream::try_unfold((self, wanted, Hasher::default()), next);
        Ok(StreamReader::new(pieces.map_err(|error: anyhow::Error| io::Error::other(one_line(&error)))))
    }

    /// Replaces its history. The old one stays unless the new one has arrived whole and is sound.
    pub async fn replace(&self, mut history: impl AsyncRead + Unpin) -> Result<()> {
        let mut hasher = Hasher::default();
        loop {
            let (mut piece, at) = (Vec::new(), hasher.digest().size);
            if (&mut history).take(PIECE as u64).read_to_end(&mut piece).await? == 0 {
                return self.ask(Method::POST, RESTORE, serde_json::to_vec(&hasher.digest())?).await.map(drop);
            }
            hasher.update(&piece);
            self.ask(Method::PUT, &format!("{RESTORE}?at={at}"), piece).await?;
        }
    }
}

fn accepted((status, body): (StatusCode, Bytes)) -> Result<Bytes> {
    ensure!(
        status != StatusCode::UNAUTHORIZED,
        hinted(
            "insight rejected the token from its Secret",
            "delete the insight pod, so that it reads the current token"
        )
    );
    ensure!(
        status.is_success(),
        "insight returned {status}: {}",
        printable::line(&String::from_utf8_lossy(&body), 400)
    );
    Ok(body)
}
