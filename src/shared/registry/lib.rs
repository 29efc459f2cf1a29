//! A client for OCI registries, for every family.
//!
//! In: references, [`Settings`] and [`Credentials`]. Out: manifests and blobs that match their digests. IO: HTTP,
//! files of blobs, Docker's credential helpers.
//!
//! | | |
//! |---|---|
//! | `reference`, `manifest`, `error` | names, documents, classes of failure; pure |
//! | `credentials`, `auth` | what a user has, and how a challenge is answered |
//! | `client`, `budget`, `transport` | settings, limits per host, retries, redirects |
//! | `pull`, `push`, `referrers`, `copy` | the operations |

mod auth;
mod budget;
mod client;
mod copy;
mod credentials;
mod error;
mod manifest;
mod pull;
mod push;
mod reference;
mod referrers;
mod transport;

pub use bytes::Bytes;
pub use client::{Client, Connector, Settings, tls_config};
pub use copy::Copied;
pub use credentials::Credentials;
pub use error::{Class, Error};
pub use manifest::{Descriptor, EMPTY_JSON, Fetched, IMAGE_INDEX, IMAGE_MANIFEST, Manifest};
pub use push::{Blob, Published, Stored};
pub use reference::{Digest, ParseError, Reference, Repository};
