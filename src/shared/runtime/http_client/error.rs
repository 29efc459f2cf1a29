//! Why there is no answer, and whether asking again may help. Pure; no IO.

use std::error::Error;
use std::io;

use http::StatusCode;

/// Why there is no answer.
#[derive(Debug, thiserror::Error)]
pub enum HttpError {
    /// Not a URL that can be dialled.
    #[error("\"{0}\" is not an http:// or https:// URL with a host")]
    Url(String),
    /// The name is not known.
    #[error("cannot resolve \"{host}\"")]
    Resolve {
        /// The name.
        host: String,
        /// The cause.
        source: io::Error,
    },
    /// Nobody listens.
    #[error("cannot connect to {address}")]
    Connect {
        /// `host:port`.
        address: String,
        /// The cause.
        source: io::Error,
    },
    /// The server's certificate is not trusted.
    #[error("the certificate of \"{host}\" is not trusted: {why}")]
    NotTrusted {
        /// The server.
        host: String,
        /// The reason.
        why: String,
    },
    /// TLS negotiation fails, and a retry will not help.
    #[error("the TLS handshake with \"{host}\" failed: {why}")]
    Tls {
        /// The server.
        host: String,
        /// The reason.
        why: String,
    },
    /// It answers, but not in HTTP.
    #[error("\"{host}\" does not speak HTTP: {why}")]
    Foreign {
        /// The server.
        host: String,
        /// The reason.
        why: String,
    },
    /// The environment names an unsupported kind of proxy.
    #[error("the proxy {0} of the environment cannot be used: expected http://HOST:PORT")]
    UnknownProxy(String),
    /// The proxy refuses.
    #[error("the proxy answers {0}")]
    Proxy(StatusCode),
    /// One of the other errors occurred behind a proxy.
    #[error("the connection goes through the proxy {proxy} from the environment")]
    Through {
        /// `host:port`.
        proxy: String,
        /// The error.
        source: Box<HttpError>,
    },
    /// The connection broke.
    #[error("the connection to \"{host}\" was interrupted")]
    Exchange {
        /// The server.
        host: String,
        /// The cause.
        source: Box<dyn Error + Send + Sync>,
    },
}

impl HttpError {
    /// Whether a retry may succeed.
    pub fn is_temporary(&self) -> bool {
        match self.innermost() {
            // Any other answer of a proxy is final.
            Self::Proxy(status) => matches!(status.as_u16(), 502..=504),
            Self::Connect { source, .. } => source.kind() != io::ErrorKind::PermissionDenied,
            error => matches!(error, Self::Resolve { .. } | Self::Exchange { .. }),
        }
    }

    /// The error without the proxy wrapper.
    pub fn innermost(&self) -> &Self {
        if let Self::Through { source, .. } = self { source } else { self }
    }
}

/// An error and its causes, outermost first. Includes what an `io::Error` wraps, which its `source` skips.
pub fn causes<'a>(error: &'a (dyn Error + 'static)) -> impl Iterator<Item = &'a (dyn Error + 'static)> {
    std::iter::successors(Some(error), |&error| match error.downcast_ref::<io::Error>() {
        Some(io) => io.get_ref().map(|inner| inner as &(dyn Error + 'static)),
        None => error.source(),
    })
}

/// Finds a TLS error among the causes.
pub fn of_tls<'a>(error: &'a (dyn Error + 'static)) -> Option<&'a rustls::Error> {
    causes(error).find_map(|error| error.downcast_ref())
}

/// Separates permanent errors from a broken connection.
pub(super) fn broken(host: &str, source: impl Into<Box<dyn Error + Send + Sync>>) -> HttpError {
    use rustls::AlertDescription as Alert;
    let (host, source) = (host.to_owned(), source.into());
    let why = match of_tls(&*source) {
        Some(rustls::Error::InvalidCertificate(why)) => return HttpError::NotTrusted { host, why: why.to_string() },
        // A relay's backend is away, or the relay is shutting down.
        Some(rustls::Error::AlertReceived(Alert::InternalError | Alert::CloseNotify | Alert::UserCanceled)) => None,
        Some(rustls::Error::AlertReceived(Alert::CertificateRequired | Alert::BadCertificate)) => {
            Some("the server requires a client certificate, which the platform's APIs never do".to_owned())
        }
        Some(rustls::Error::AlertReceived(Alert::UnrecognisedName)) => {
            Some("the server does not recognise that name".to_owned())
        }
        Some(rustls::Error::InvalidMessage(_)) => {
            Some("the server does not speak TLS: is this an http:// address?".to_owned())
        }
        Some(error @ (rustls::Error::AlertReceived(_) | rustls::Error::PeerIncompatible(_))) => Some(error.to_string()),
        _ => None,
    };
    let garbled = source.downcast_ref::<hyper::Error>().filter(|error| error.is_parse()).map(ToString::to_string);
    match (why, garbled) {
        (Some(why), _) => HttpError::Tls { host, why },
        (None, Some(why)) => HttpError::Foreign { host, why: format!("{why}; is it an https:// address?") },
        (None, None) => HttpError::Exchange { host, source },
    }
}
