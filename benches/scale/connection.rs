//! One kept-alive connection to the routing API. This program is not optimised and shares the cores
//! with what it measures; with a full HTTP client it took more processor time than the server.

use std::net::SocketAddr;

use anyhow::{Context, ensure};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

pub(crate) struct Connection(TcpStream);

impl Connection {
    pub(crate) async fn open(address: SocketAddr) -> anyhow::Result<Self> {
        Ok(Self(TcpStream::connect(address).await?))
    }

    /// Routes a build, and returns the body that completes it.
    pub(crate) async fn route(&mut self, repo: &str) -> anyhow::Result<String> {
        let answer = self.post("/route", &format!(r#"{{"repo":"{repo}","arch":"amd64"}}"#), "200", "}").await?;
        let body = &answer[answer.rfind('{').context("no body")?..];
        let field = |name| body.split('"').skip_while(|part| *part != name).nth(2).context(name);
        Ok(format!(r#"{{"key":"{}","buildId":"{}"}}"#, field("key")?, field("buildId")?))
    }

    pub(crate) async fn complete(&mut self, build: &str) -> anyhow::Result<()> {
        self.post("/complete", build, "204", "\r\n\r").await.map(drop)
    }

    /// The answer must have this status, and it is whole when `end` and a newline have come.
    async fn post(&mut self, path: &str, body: &str, status: &str, end: &str) -> anyhow::Result<String> {
        let request = format!("POST {path} HTTP/1.1\r\nhost: api\r\ncontent-length: {}\r\n\r\n{body}", body.len());
        self.0.write_all(request.as_bytes()).await?;
        let (mut answer, mut buffer) = (String::new(), [0; 2048]);
        while !answer.strip_suffix('\n').unwrap_or(&answer).ends_with(end) {
            let read = self.0.read(&mut buffer).await?;
            answer.push_str(str::from_utf8(&buffer[..read])?);
            ensure!(read > 0 && answer.get(9..12) == Some(status), "{path}: {answer}");
        }
        Ok(answer)
    }
}
