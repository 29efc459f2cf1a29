//! The dashboard of one host: endpoints below `/api` and their pages, for one owner who signs in by a one-time link.
//!
//! It has no TLS, so it is for a loopback address. IO: one listener, and the file of the sessions.
//!
//! | | |
//! |---|---|
//! | `request` | what a request's headers say |
//! | `sessions`, `sign_in` | links and sessions; their pages |
//! | `dispatch` | the way of one call of the API |

mod dispatch;
mod request;
mod sessions;
mod sign_in;

use std::any::Any;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::extract::Request;
use axum::middleware::{Next, from_fn};
use axum::response::Response;
use bko_api::{Endpoint, Outcome, Problem, Reason, refusal};
use bko_runtime::http::{self, Bounds, Timeouts};
use tokio::net::TcpListener;
use tokio_util::sync::CancellationToken;

use self::dispatch::Dispatcher;
use self::sessions::Sessions;
use crate::answer;
use crate::catalogue::Section;

/// How long a link can be used.
pub const LINK_LIFETIME: Duration = sessions::LINK;
const CONNECTIONS: usize = 256;
/// From the head of a request to the head of its answer.
const LONGEST_REQUEST: Duration = Duration::from_secs(900);
/// To the listener, a connection is idle from the head of an answer on.
const LONGEST_STREAM: Duration = Duration::from_secs(24 * 3600);

/// What is served.
pub struct Config {
    /// The API. Its caller is an owner.
    pub endpoints: Vec<Endpoint>,
    /// What [`bko_api::Call::state`] gives their handlers.
    pub state: Arc<dyn Any + Send + Sync>,
    /// The pages.
    pub sections: Vec<Section>,
    /// Where it listens.
    pub address: SocketAddr,
    /// The file that lets sessions outlast the process. Its folder must be private.
    pub sessions: PathBuf,
    /// What a person types to get a link.
    pub command: String,
}

/// A dashboard. Clones share their links and sessions.
#[derive(Clone)]
pub struct Dashboard {
    address: SocketAddr,
    sessions: Arc<Sessions>,
    routes: Router,
    closing: CancellationToken,
}

impl Dashboard {
    /// One that does not listen yet. It and its streams end with `closing`.
    ///
    /// # Errors
    /// When a page cannot be read.
    pub fn new(config: Config, closing: CancellationToken) -> anyhow::Result<Self> {
        let Config { endpoints, state, sections, address, sessions, command } = config;
        let sessions = Arc::new(Sessions::open(sessions));
        let dispatcher = Dispatcher::new(endpoints, state, Arc::clone(&sessions), closing.clone());
        let routes = dispatcher
            .routes()?
            .merge(crate::site::router(Arc::new(dispatcher), sections, closing.clone())?)
            .merge(sign_in::routes(Arc::clone(&sessions), command)?)
            .fallback(async || refusal(&Problem::new(Reason::NotFound, "there is no such path")))
            .layer(from_fn(guard));
        Ok(Self { address, sessions, routes, closing })
    }

    /// Such as `http://127.0.0.1:8082`.
    pub fn url(&self) -> String {
        format!("http://{}", self.address)
    }

    /// A new link that signs one browser in. It is a secret.
    ///
    /// # Errors
    /// When the system has no randomness.
    pub fn link(&self) -> Outcome<String> {
        Ok(format!("{}/auth/link?code={}", self.url(), self.sessions.link(sessions::now())?))
    }

    /// Serves until it is closed.
    pub async fn serve(self, listener: TcpListener) {
        let timeouts = Timeouts { idle: LONGEST_STREAM, ..Timeouts::new(LONGEST_REQUEST) };
        http::run(listener, self.routes, Bounds::new("dashboard", timeouts, CONNECTIONS), None, self.closing).await;
    }
}

async fn guard(request: Request, next: Next) -> Response {
    answer::complete(match request::admit(request.method(), request.headers()) {
        Ok(()) => next.run(request).await,
        Err(problem) => refusal(&problem),
    })
}

#[cfg(test)]
mod tests;
