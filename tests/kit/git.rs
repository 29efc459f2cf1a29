//! Repositories over Git's smart HTTP, for reading. The real `git` answers.

use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use axum::body::Bytes;
use axum::response::{IntoResponse as _, Response};
use http::Method;

use crate::ADDRESS;

/// Serves a repository to the sandbox and its pods, and returns its URL.
pub async fn serve(repository: PathBuf) -> anyhow::Result<String> {
    let listener = tokio::net::TcpListener::bind((ADDRESS, 0)).await?;
    let url = format!("http://{}/app.git", listener.local_addr()?);
    let answer = async move |method: Method, body: Bytes| upload_pack(&repository, &method, &body);
    tokio::spawn(axum::serve(listener, axum::Router::new().fallback(answer)).into_future());
    Ok(url)
}

/// Answers one request of a fetch.
pub fn upload_pack(repository: &Path, method: &Method, body: &[u8]) -> Response {
    let (flag, kind, head) = match *method {
        Method::GET => ("--advertise-refs", "advertisement", "001e# service=git-upload-pack\n0000"),
        _ => ("--no-strict", "result", ""),
    };
    let mut git = Command::new("git");
    git.args(["upload-pack", "--stateless-rpc", flag]).arg(repository);
    let mut child = git.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
    child.stdin.take().unwrap().write_all(body).unwrap();
    let answer = [head.as_bytes(), &child.wait_with_output().unwrap().stdout].concat();
    ([("content-type", format!("application/x-git-upload-pack-{kind}"))], answer).into_response()
}
