//! Where HTTP clients are made. IO: TCP, TLS or a Unix socket, and the proxy variables.
//!
//! | | |
//! |---|---|
//! | [`builder`] | a client that keeps connections and streams bodies; the usual choice |
//! | [`Http`] | one connection per request, with errors that name the stage that failed |
//! | [`exchange`] | one request over a stream that the caller has opened |
//! | [`tls`] | whom each of them trusts |

mod connection;
mod error;
mod localhost;
mod single;
pub mod tls;

use reqwest::redirect::Policy;

pub use connection::{Answer, USER_AGENT, dial, exchange};
pub use error::{HttpError, causes, of_tls};
pub use localhost::{is_below_localhost, localhost_address};
pub use single::{Http, Pinned, Response, proxied};

/// Whether a client uses a proxy.
#[derive(Clone, Copy, Debug)]
pub enum Proxy {
    /// As `HTTPS_PROXY`, `HTTP_PROXY` and `NO_PROXY` say.
    FromEnvironment,
    /// Whatever the environment says.
    Never,
}

/// Begins a client. It follows no redirect, which could take a credential along, unless the caller sets a policy.
pub fn builder(tls: rustls::ClientConfig, proxy: Proxy) -> reqwest::ClientBuilder {
    let builder = reqwest::Client::builder().tls_backend_preconfigured(tls).redirect(Policy::none());
    match proxy {
        Proxy::FromEnvironment => builder,
        Proxy::Never => builder.no_proxy(),
    }
}

/// Reads until the body ends or exceeds `limit`. So a result that is longer than `limit` may be incomplete.
pub async fn read_bounded(response: &mut reqwest::Response, limit: usize) -> reqwest::Result<Vec<u8>> {
    let mut body = Vec::new();
    while body.len() <= limit
        && let Some(chunk) = response.chunk().await?
    {
        body.extend_from_slice(&chunk);
    }
    Ok(body)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn reading_stops_just_past_the_limit() {
        for (limit, read) in [(3, "abcd"), (4, "abcdef"), (6, "abcdef")] {
            let chunks = futures::stream::iter(["ab", "cd", "ef"].map(Ok::<_, std::io::Error>));
            let mut response = http::Response::new(reqwest::Body::wrap_stream(chunks)).into();
            assert_eq!(read_bounded(&mut response, limit).await.unwrap(), read.as_bytes(), "{limit}");
        }
    }
}
