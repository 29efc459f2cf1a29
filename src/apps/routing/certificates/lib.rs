//! The certificates of the edge: a loop that answers the requests on its Ingresses.
//!
//! In: [`CertificateRequest`](bko_apps_core::edge::CertificateRequest)s. Out: a Secret and a record for each.
//! IO: the API server, DNS, an ACME authority, and a test request to each host that is ordered there.
//!
//! Each module imports only those above it:
//!
//! | | |
//! |---|---|
//! | `failure`, `pair` | whether a certificate and a key can be served; pure |
//! | `authority` | the platform's authority, and what it signs |
//! | `index`, `record` | who asks for what, and what is told of it; pure |
//! | `store` | the objects that are read and written |
//! | `platform`, `acme`, `cert_manager`, `provided` | the four sources, each of which makes an offer |
//! | `metrics`, `pass`, `term` | one request's pass, and the loop that runs them |

mod acme;
mod authority;
mod cert_manager;
mod failure;
mod index;
mod metrics;
mod pair;
mod pass;
mod platform;
mod provided;
mod record;
mod replacement;
mod store;
mod term;

use bko_apps_core::project::Rule;
pub use failure::{Failure, Reason};
pub use metrics::Metrics;
pub use pair::{Pair, check};
pub use term::run;

const ALL: &[&str] = &["get", "list", "watch", "create", "update", "delete"];

/// The rights that the loop needs in the edge's namespace.
///
/// In the controller's namespace it needs `get` and `update` of the Secrets `bko-edge-ca` and `bko-edge-acme`, and
/// `get` of the Secret that a request of the installer names. With `list` and `watch` of the first, it does not poll
/// that. In a project it needs `list` of Secrets.
pub const RIGHTS: &[Rule] = &[
    ("networking.k8s.io", "ingresses", &["list", "watch"]),
    ("", "secrets", ALL),
    ("", "configmaps", ALL),
    ("cert-manager.io", "certificates", ALL),
    ("cert-manager.io", "certificaterequests", &["get"]),
    ("acme.cert-manager.io", "challenges", &["list", "update"]),
];
