//! A file → the body of a request through the API server, read while it is sent. IO: reads the file.

use std::fs::File;
use std::sync::Arc;

use axum::Router;
use axum::http::{Request, StatusCode};
use kube::Client;
use kube::client::Body;
use tokio_util::io::ReaderStream;

use crate::sources::CHUNK;

/// The rest of a file as a body, of which only a chunk is in memory at a time.
///
/// The Kubernetes client makes a streamed `Body` only of an answer. So a service in this process answers with the file.
///
/// # Errors
/// The file cannot be opened a second time.
pub async fn streamed(file: File) -> anyhow::Result<Body> {
    let file = Arc::new(file);
    let answer = async move || {
        let file = file.try_clone().map_err(|_| StatusCode::INTERNAL_SERVER_ERROR)?;
        let chunks = ReaderStream::with_capacity(tokio::fs::File::from(file), CHUNK);
        Ok::<_, StatusCode>(axum::body::Body::from_stream(chunks))
    };
    let answer = Client::new(Router::<()>::new().fallback(answer), "").send(Request::new(Body::empty())).await?;
    anyhow::ensure!(answer.status().is_success(), "cannot open the archive");
    Ok(answer.into_body())
}

#[cfg(test)]
mod tests {
    use std::io::Write as _;

    #[tokio::test]
    async fn a_file_is_read_only_when_its_body_is() {
        let mut file = tempfile::NamedTempFile::new().unwrap();
        file.write_all(b"before ").unwrap();
        let body = super::streamed(file.reopen().unwrap()).await.unwrap();
        file.write_all(b"after").unwrap();
        assert_eq!(body.collect_bytes().await.unwrap(), "before after");
    }
}
