//! Keeps an issuer's keys fresh in the background, and verifies its tokens with them.
//!
//! In: tokens. Out: verified claims, or the reason for a refusal. IO: HTTPS to the issuer (`fetch`), or requests to
//! the own cluster's API server (`cluster`).

mod cluster;
mod fetch;
mod verifier;

pub use cluster::OwnCluster;
pub use fetch::{FetchError, Fetcher, RootsError};
pub use verifier::{IssuerRefusal, KeySource, Timing, Verifier};
