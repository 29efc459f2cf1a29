//! Opens a connection, and sends one request over it. IO: DNS, TCP and the given stream.

use std::net::IpAddr;
use std::time::Duration;

use axum::BoxError;
use axum::body::Body;
use http::{Request, Response};
use http_body_util::{BodyExt as _, Limited};
use hyper::body::{Bytes, Incoming};
use hyper::client::conn::http1;
use hyper_util::rt::TokioIo;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;
use tokio::time::timeout;
use tokio_util::task::AbortOnDropHandle;

use super::error::HttpError;
use super::localhost::localhost_address;

/// How this program names itself to servers.
pub const USER_AGENT: &str = concat!("bko-install/", env!("CARGO_PKG_VERSION"));
pub(super) const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);

/// Connects to the first address that answers.
pub async fn dial(host: &str, port: u16, pinned: Option<IpAddr>) -> Result<TcpStream, HttpError> {
    let address = format!("{host}:{port}");
    let connect = async {
        let pinned = if pinned.is_some() { pinned } else { localhost_address(host).await };
        let found: Vec<_> = match pinned {
            Some(address) => vec![(address, port).into()],
            None => tokio::net::lookup_host((host, port))
                .await
                .map_err(|source| HttpError::Resolve { host: host.to_owned(), source })?
                .collect(),
        };
        let stream = TcpStream::connect(found.as_slice()).await;
        stream.map_err(|source| HttpError::Connect { address: address.clone(), source })
    };
    let stream = timeout(CONNECT_TIMEOUT, connect)
        .await
        .map_err(|late| HttpError::Connect { address: address.clone(), source: late.into() })??;
    let _ = stream.set_nodelay(true);
    Ok(stream)
}

/// An answer whose body is still to be read. Dropping it closes the connection.
#[derive(Debug)]
pub struct Answer {
    /// Status, headers and the unread body.
    pub response: Response<Incoming>,
    _connection: AbortOnDropHandle<hyper::Result<()>>,
}

impl Answer {
    /// The whole body. Fails if it is cut or longer than `limit`.
    pub async fn body(&mut self, limit: usize) -> Result<Bytes, BoxError> {
        Ok(Limited::new(self.response.body_mut(), limit).collect().await?.to_bytes())
    }
}

/// Sends a request as it is, in HTTP/1. Cancelling the call closes the connection at once.
pub async fn exchange<S>(stream: S, request: Request<impl Into<Body>>) -> hyper::Result<Answer>
where
    S: AsyncRead + AsyncWrite + Unpin + Send + 'static,
{
    let (mut sender, connection) = http1::handshake::<_, Body>(TokioIo::new(stream)).await?;
    let connection = AbortOnDropHandle::new(tokio::spawn(connection.with_upgrades()));
    match sender.send_request(request.map(Into::into)).await {
        Ok(response) => Ok(Answer { response, _connection: connection }),
        // The connection ended before it took the request. Its task has the cause, such as a TLS alert.
        Err(error) if error.is_canceled() => match timeout(CONNECT_TIMEOUT, connection).await {
            Ok(Ok(Err(cause))) => Err(cause),
            _ => Err(error),
        },
        Err(error) => Err(error),
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

    use super::*;

    #[tokio::test]
    async fn the_status_comes_before_the_body_which_has_a_limit() {
        for (limit, want) in [(4, Some("gone".into())), (3, None)] {
            let (near, mut far) = tokio::io::duplex(1024);
            let head = async {
                far.read_u8().await?;
                far.write_all(b"HTTP/1.1 410 Gone\r\ncontent-length: 4\r\n\r\n").await
            };
            let mut answer = tokio::join!(exchange(near, Request::new(())), head).0.unwrap();
            assert_eq!(answer.response.status(), 410);
            far.write_all(b"gone").await.unwrap();
            assert_eq!(answer.body(limit).await.ok(), want);
        }
    }
}
