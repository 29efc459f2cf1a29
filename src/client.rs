//! The client of a farm: route → build → complete around stock `docker buildx`
//! or `buildctl`.
//!
//! In: what to build and how to reach the routing API. Out: the builder's own output and exit code.
//! IO: the network, temporary files and the builder's process. It reads no environment (the command
//! line does) and runs wherever the builders do: system-specific code is in `platform`.

mod api;
pub mod builder;
mod certificates;
mod clock;
mod dial;
mod environment;
mod execute;
mod fault;
mod gateway;
pub(crate) mod http;
mod leftovers;
mod narrate;
mod output;
mod patience;
pub mod platform;
mod results;
mod session;
pub mod shell;
mod tls;
mod token;

pub use api::{Api, ApiError, BaseUrl, Cache, ParseBaseUrl, RouteRequest, Routed};
pub use certificates::{Certificates, CertificatesError, Given, Paths, Private, authority, pem};
pub use dial::{DialError, Endpoint};
pub use environment::{Surroundings, is_secret, secrets};
pub use execute::{ExecuteError, quietly};
pub use fault::BuildError;
pub use gateway::Gateway;
pub use http::{Http, HttpError, Pinned};
pub use narrate::Narrator;
pub use output::Progress;
pub use session::{Build, run};
pub use tls::{TlsError, api_trust, check, check_pair};
pub use token::{Mint, Shown, Token, TokenError, TokenSource};
