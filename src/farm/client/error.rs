//! Why there was no build.

use std::path::PathBuf;
use std::time::Duration;

use super::api::ApiError;
use super::builder::Unsupported;
use super::certificates::CertificatesError;
use super::dial::DialError;
use super::execute::ExecuteError;
use super::tls::TlsError;
use super::tunnel::TunnelError;

/// Why there was no build.
#[derive(Debug, thiserror::Error)]
pub enum BuildError {
    /// No daemon, and asking again does not help.
    #[error("cannot get a build daemon for {what}")]
    Refused {
        /// Which build.
        what: String,
        /// The cause.
        source: ApiError,
    },
    /// No daemon in time.
    #[error("no build daemon became available for {what} after {} s", waited.as_secs())]
    NotInTime {
        /// Which build.
        what: String,
        /// How long the client waited.
        waited: Duration,
        /// The last refusal.
        source: Option<ApiError>,
    },
    /// The answer holds no valid endpoint.
    #[error("the routing API returned the invalid endpoint \"{0}\": expected tcp://HOST:PORT")]
    Endpoint(String),
    /// The daemon takes no connection.
    #[error("cannot build on {key}")]
    Dial {
        /// The project.
        key: String,
        /// The cause.
        source: DialError,
    },
    /// The proxy does not lead to the daemon.
    #[error("cannot open a tunnel to the daemon")]
    Tunnel(#[source] TunnelError),
    /// The builder cannot do that.
    #[error(transparent)]
    Unsupported(#[from] Unsupported),
    /// The builder does not run.
    #[error("cannot run the builder")]
    Execute(#[source] ExecuteError),
    /// Neither the caller nor the route has a client certificate.
    #[error("no client certificate: the daemon of {0} requires the farm's shared client certificate")]
    NoCertificate(String),
    /// The certificate of a route cannot be written.
    #[error("cannot save the client certificate that the routing API issued")]
    KeepCertificate(#[source] CertificatesError),
    /// The certificate cannot be used.
    #[error("the client certificate cannot be used")]
    Tls(#[source] TlsError),
    /// Signal handlers cannot be installed.
    #[error("cannot install signal handlers")]
    Signals(#[source] std::io::Error),
    /// The result file of an earlier build cannot be removed.
    #[error("cannot remove \"{}\", which an earlier build wrote", path.display())]
    Old {
        /// The file.
        path: PathBuf,
        /// The cause.
        source: std::io::Error,
    },
    /// The metadata file cannot be written.
    #[error("cannot write the build's metadata to \"{}\"", path.display())]
    Metadata {
        /// The file.
        path: PathBuf,
        /// The cause.
        source: std::io::Error,
    },
    /// The digest file cannot be written.
    #[error("the image was built, but its digest cannot be written to \"{}\": {why}", path.display())]
    Digest {
        /// The file.
        path: PathBuf,
        /// The reason.
        why: String,
    },
}
