//! Calls to a running farm over its control socket.

use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

use axum::BoxError;
use bko_runtime::http_client::exchange;
use http::{Method, Request, StatusCode, header};
use serde::de::DeserializeOwned;
use tokio::net::UnixStream;
use tokio::time::timeout;

/// Why a farm did not do what it was asked.
#[derive(Debug, thiserror::Error)]
pub enum AskError {
    /// None runs there.
    #[error("no farm is running on \"{}\"", .0.display())]
    NotRunning(PathBuf),
    /// It runs, but cannot be asked.
    #[error("cannot reach the farm on \"{}\"", .0.display())]
    Socket(PathBuf, #[source] io::Error),
    /// The connection failed in between.
    #[error("the farm did not respond")]
    Broken(#[source] BoxError),
    /// It does not answer.
    #[error("the farm did not respond within {0:?}")]
    Silent(Duration),
    /// It refused.
    #[error("{1}")]
    Refused(StatusCode, String),
}

/// Most bytes of an answer.
const LIMIT: usize = 64 << 20;

/// Asks once.
///
/// # Errors
/// See [`AskError`].
pub async fn ask<T: DeserializeOwned>(
    socket: &Path,
    method: Method,
    path: &str,
    within: Duration,
) -> Result<T, AskError> {
    let folder = || socket.parent().unwrap_or(socket).to_owned();
    let stream = UnixStream::connect(socket).await.map_err(|error| match error.kind() {
        io::ErrorKind::NotFound | io::ErrorKind::ConnectionRefused => AskError::NotRunning(folder()),
        _ => AskError::Socket(folder(), error),
    })?;
    let answered = async {
        let request = Request::builder().method(method).uri(path).header(header::HOST, "farm").body(())?;
        let mut answer = exchange(stream, request).await?;
        Ok((answer.response.status(), answer.body(LIMIT).await?))
    };
    let (status, body) =
        timeout(within, answered).await.map_err(|_| AskError::Silent(within))?.map_err(AskError::Broken)?;
    if !status.is_success() {
        let said = String::from_utf8_lossy(&body);
        return Err(AskError::Refused(status, said.trim().to_owned()));
    }
    let body = if body.is_empty() { b"null".as_slice() } else { &body };
    bko_base::json::from_slice(body).map_err(|error| AskError::Broken(error.into()))
}
