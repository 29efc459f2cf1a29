//! What can go wrong with a registry, whether it may pass, and how to mend it. Pure.

use std::io;
use std::time::Duration;

use bko_base::printable;
use bko_runtime::http_client::{causes, of_tls};
use reqwest::StatusCode;

use crate::{Digest, ParseError};

/// What a caller can expect of asking again.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Class {
    /// Network, server, throttling or credentials: it may pass at any time.
    Passing,
    /// The registry answered 404.
    NotFound,
    /// The name or the content is wrong.
    Permanent,
}

/// A failed operation. It holds no credential and no URL, since URLs may be signed.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// A name is not valid.
    #[error(transparent)]
    Name(#[from] ParseError),
    /// Settings or credentials cannot be used.
    #[error("{0}")]
    Configure(String),
    /// No answer came, or only a part.
    #[error("cannot reach the registry \"{host}\": {why}")]
    Unreachable {
        /// Who was asked.
        host: String,
        /// The root cause.
        why: String,
    },
    /// The TLS handshake failed.
    #[error("cannot trust the registry \"{host}\": {}", explain(why))]
    Tls {
        /// Who was asked.
        host: String,
        /// The cause.
        why: Box<rustls::Error>,
    },
    /// The registry refused.
    #[error("cannot {action}: the registry answered {status}{detail}")]
    Status {
        /// What was tried.
        action: String,
        /// The answer.
        status: StatusCode,
        /// The registry's own code, message and detail, in parentheses, or nothing.
        detail: String,
        /// How long it asked to be left alone.
        retry_after: Option<Duration>,
    },
    /// The answer breaks the protocol, as a proxy's error page does.
    #[error("cannot {action}: {why}")]
    Protocol {
        /// What was tried.
        action: String,
        /// What is wrong.
        why: String,
    },
    /// The content is too large or malformed.
    #[error("\"{what}\" is refused: {why}")]
    Invalid {
        /// The content.
        what: String,
        /// What is wrong.
        why: String,
    },
    /// The content is not what its digest says.
    #[error("the download has digest {found} instead of {wanted}")]
    Mismatch {
        /// What was asked for.
        wanted: Digest,
        /// What came.
        found: Digest,
    },
    /// A download made no progress several times in a row.
    #[error("the download of {digest} was interrupted {attempts} times: {last}")]
    Cut {
        /// The blob.
        digest: Digest,
        /// Attempts in a row.
        attempts: u32,
        /// The last failure.
        last: Box<Error>,
    },
    /// The tag names other content.
    #[error("\"{reference}\" already exists with digest {existing}, but the new content has digest {wanted}")]
    Taken {
        /// Repository and tag.
        reference: String,
        /// What has the tag.
        existing: Digest,
        /// What was to get it.
        wanted: Digest,
    },
    /// The local file of a blob failed.
    #[error("cannot read or write the file of {digest}")]
    File {
        /// The blob.
        digest: Digest,
        /// The cause.
        source: io::Error,
    },
}

impl Error {
    /// What to expect of asking again.
    pub fn class(&self) -> Class {
        match self {
            _ if self.is_not_found() => Class::NotFound,
            Self::Name(_) | Self::Invalid { .. } | Self::Mismatch { .. } | Self::Taken { .. } => Class::Permanent,
            _ => Class::Passing,
        }
    }

    /// Whether the registry is away or busy, so that waiting alone may help.
    pub fn is_temporary(&self) -> bool {
        match self {
            Self::Cut { last, .. } => last.is_temporary(),
            _ => matches!(self, Self::Unreachable { .. }) || matches!(self.status(), Some(408 | 429 | 502..=504)),
        }
    }

    /// The HTTP status, if the registry refused.
    pub fn status(&self) -> Option<u16> {
        if let Self::Status { status, .. } = self { Some(status.as_u16()) } else { None }
    }

    /// Whether the registry answered 404.
    pub fn is_not_found(&self) -> bool {
        self.status() == Some(404)
    }

    /// How long the registry asked to be left alone.
    pub fn retry_after(&self) -> Option<Duration> {
        if let Self::Status { retry_after, .. } = self { *retry_after } else { None }
    }

    /// How to mend it on a command line.
    pub fn hint(&self) -> Option<String> {
        let hint = match (self, self.status()) {
            (Self::Unreachable { .. } | Self::Cut { .. }, _) => {
                "check the registry's address, HTTPS_PROXY and NO_PROXY"
            }
            (Self::Tls { .. }, _) => {
                "--registry-ca FILE trusts a private authority; --plain-http HOST turns TLS off; \
                 the server in the cluster needs the same in its values registries.caBundle or registries.http"
            }
            (Self::Status { detail, .. }, Some(400 | 415)) if detail.contains("vnd.infoblox.dk") => {
                "the registry accepts only media types that it knows: build or push the package with --standard-types"
            }
            (Self::Status { detail, .. }, Some(400 | 415)) if detail.contains("vnd.dev.sigstore.bundle") => {
                "the registry accepts only media types that it knows: sign with --form sig"
            }
            (Self::Taken { .. }, _) => "a version is never overwritten: choose a new version",
            (_, Some(401)) => "run `docker login`, or set DK_REGISTRY, DK_REGISTRY_USER and DK_REGISTRY_TOKEN",
            (_, Some(403)) => "the account does not have permission to do this in that repository",
            (_, Some(404)) => "check the name and the version; some registries hide what an account may not read",
            (_, Some(429)) => "try again later, or limit the requests with --registry-rate",
            _ => return None,
        };
        Some(hint.to_owned())
    }

    /// Whether the registry has no such list. Some answer 400 or 406 to a path that they do not know.
    pub(crate) fn is_unknown_list(&self) -> bool {
        matches!(self.status(), Some(400 | 404 | 406))
    }

    /// Whether the same request may succeed in a moment.
    pub(crate) fn is_brief(&self) -> bool {
        match self {
            Self::Unreachable { .. } => true,
            // Distribution loses sight of a blob while another client uploads the same one.
            Self::Status { status: StatusCode::BAD_REQUEST, detail, .. } => {
                detail.contains("BLOB_UNKNOWN") || detail.contains("DIGEST_INVALID")
            }
            _ => matches!(self.status(), Some(408 | 429 | 500 | 502..)),
        }
    }

    pub(crate) fn invalid(what: &dyn ToString, why: &dyn ToString) -> Self {
        Self::Invalid { what: what.to_string(), why: printable::line(&why.to_string(), 300) }
    }

    pub(crate) fn unreachable(host: &str, why: &str) -> Self {
        Self::Unreachable { host: host.to_owned(), why: printable::line(why, 300) }
    }

    pub(crate) fn network(host: &str, error: reqwest::Error) -> Self {
        let error = error.without_url();
        match of_tls(&error) {
            Some(why) => Self::Tls { host: host.to_owned(), why: Box::new(why.clone()) },
            None => Self::unreachable(host, &causes(&error).last().unwrap_or(&error).to_string()),
        }
    }
}

fn explain(error: &rustls::Error) -> String {
    match error {
        rustls::Error::InvalidMessage(_) => "the server does not speak TLS".to_owned(),
        rustls::Error::InvalidCertificate(rustls::CertificateError::UnknownIssuer) => {
            "its certificate is signed by an unknown authority".to_owned()
        }
        other => printable::line(&other.to_string(), 300),
    }
}

/// Turns a 404, and nothing else, into `None`.
pub(crate) fn optional<T>(result: Result<T, Error>) -> Result<Option<T>, Error> {
    match result {
        Err(error) if error.is_not_found() => Ok(None),
        other => other.map(Some),
    }
}
