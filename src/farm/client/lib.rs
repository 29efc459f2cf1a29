//! The client of a farm: route → build → complete around stock `docker buildx`
//! or `buildctl`.
//!
//! In: what to build and how to reach the routing API. Out: the builder's own output and exit code.
//! IO: the network, temporary files and the builder's process. It reads no environment (the command
//! line does) and runs wherever the builders do: system-specific code is in
//! [`bko_runtime::os`].

mod api;
pub mod builder;
mod certificates;
mod clock;
mod dial;
pub mod environment;
mod error;
mod execute;
mod gateway;
mod leaks;
mod leftovers;
mod output;
mod progress;
mod results;
mod retry;
mod session;
mod tls;
mod token;
mod tunnel;

pub use api::{Api, ApiError, BaseUrl, Cache, ParseBaseUrl, RouteRequest, Routed};
pub use certificates::{Certificates, CertificatesError, Given, Paths, Private, authority, pem};
pub use dial::{DialError, Endpoint};
pub use error::BuildError;
pub use execute::{ExecuteError, plainly, printed};
pub use gateway::GatewayOverride;
pub use leaks::Lookout;
pub use output::Progress;
pub use progress::ProgressPrinter;
pub use session::{Build, Lease, run};
pub use tls::{TlsError, api_trust, check, check_pair, trust};
pub use token::{Mint, Shown, Token, TokenError, TokenSource};
pub use tunnel::{Tunnel, TunnelError};
