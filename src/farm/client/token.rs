//! The client's credential: a token, or an identity that the CI system vouches for, fetched anew
//! for every call since it lives for minutes only.

use std::path::{Path, PathBuf};

use bko_base::percent;
use bko_runtime::http_client::{Http, HttpError};
use http::header::{ACCEPT, AUTHORIZATION, HeaderName, HeaderValue};
use http::{HeaderMap, Method, StatusCode, Uri};

const ADMIN: HeaderName = HeaderName::from_static("x-buildkit-operator-admin-token");

/// A credential that is never printed by accident.
#[derive(Clone, PartialEq, Eq)]
pub struct Token(String);

impl Token {
    /// White space around it, as editors and `echo` leave, is not part of it;
    /// a blank one is none.
    pub fn new(text: &str) -> Option<Self> {
        let text = text.trim();
        (!text.is_empty()).then(|| Self(text.to_owned()))
    }

    /// Whether it can be sent: a part of a file, or a word too many, cannot.
    pub fn is_well_formed(&self) -> bool {
        self.0.bytes().all(|byte| byte.is_ascii_graphic())
    }

    fn reveal(&self) -> &str {
        &self.0
    }
}

impl std::fmt::Debug for Token {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Token(…)")
    }
}

/// Where GitHub and Forgejo give out identities.
#[derive(Debug)]
pub struct Mint {
    /// `ACTIONS_ID_TOKEN_REQUEST_URL`.
    pub url: String,
    /// `ACTIONS_ID_TOKEN_REQUEST_TOKEN`.
    pub token: Token,
    /// Whom the identity is for.
    pub audience: String,
}

/// The credential to send with each call.
#[derive(Debug)]
pub enum TokenSource {
    /// Nothing.
    Nobody,
    /// The same token every time.
    Fixed(Token),
    /// A fresh identity every time.
    Minted(Mint),
    /// The identity in a file, read for every call: the kubelet replaces it before it expires.
    File(PathBuf),
}

/// Why there is no identity.
#[derive(Debug, thiserror::Error)]
pub enum TokenError {
    /// Not a URL.
    #[error("ACTIONS_ID_TOKEN_REQUEST_URL is not a valid URL")]
    Url,
    /// The file of the identity.
    #[error("cannot read an identity token from \"{}\"", .0.display())]
    Read(PathBuf, #[source] std::io::Error),
    /// Not a header's value.
    #[error("the {0} contains characters that are not valid in a token: check it for a line break")]
    Malformed(&'static str),
    /// No answer.
    #[error("cannot fetch an identity token from the CI system")]
    Fetch(#[source] HttpError),
    /// It refuses.
    #[error("the CI system returned {status} for the identity token request")]
    Refused {
        /// Its answer.
        status: StatusCode,
    },
    /// It answers something else.
    #[error("the CI system's response does not contain an identity token")]
    NoToken,
}

impl TokenError {
    /// Whether a retry may succeed.
    pub fn is_temporary(&self) -> bool {
        match self {
            Self::Fetch(error) => error.is_temporary(),
            Self::Refused { status } => status.is_server_error() || *status == StatusCode::TOO_MANY_REQUESTS,
            _ => false,
        }
    }
}

/// The kind of credential that is sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Shown {
    /// Nothing.
    Nothing,
    /// A token of the routing API.
    Token,
    /// An identity that somebody else handed over.
    Identity,
    /// An identity that was asked for a moment ago.
    FreshIdentity,
}

impl TokenSource {
    /// The kind of credential that each call sends.
    pub fn shown(&self) -> Shown {
        match self {
            Self::Nobody => Shown::Nothing,
            Self::Fixed(token) if token.reveal().split('.').count() == 3 => Shown::Identity,
            Self::Fixed(_) => Shown::Token,
            Self::File(_) => Shown::Identity,
            Self::Minted(_) => Shown::FreshIdentity,
        }
    }

    /// Whether the server takes the repository from the token.
    pub fn vouches(&self) -> bool {
        matches!(self, Self::Minted(_) | Self::File(_))
    }

    /// Headers of one call.
    pub(super) async fn headers(&self, http: &Http, admin: Option<&Token>) -> Result<HeaderMap, TokenError> {
        let mut headers = HeaderMap::new();
        if let Some(token) = admin {
            headers.insert(ADMIN, sensitive(token.reveal(), "admin token")?);
        }
        let authorization = match self {
            Self::Nobody => return Ok(headers),
            Self::Fixed(token) => bearer(token.reveal())?,
            Self::File(path) => bearer(read(path)?.trim())?,
            Self::Minted(mint) => bearer(&mint.fetch(http).await?)?,
        };
        headers.insert(AUTHORIZATION, authorization);
        Ok(headers)
    }
}

#[expect(clippy::disallowed_methods, reason = "reads the file that it is given")]
fn read(path: &Path) -> Result<String, TokenError> {
    bko_runtime::file::read(path)
        .and_then(bko_base::text::of_file)
        .map_err(|error| TokenError::Read(path.to_owned(), error))
}

impl Mint {
    async fn fetch(&self, http: &Http) -> Result<String, TokenError> {
        let join = if self.url.contains('?') { '&' } else { '?' };
        let url = format!("{}{join}audience={}", self.url, percent::encode(&self.audience));
        let url: Uri = url.parse().map_err(|_| TokenError::Url)?;
        let mut headers = HeaderMap::new();
        headers.insert(AUTHORIZATION, bearer(self.token.reveal())?);
        headers.insert(ACCEPT, HeaderValue::from_static("application/json"));
        let answer = http.send(Method::GET, &url, headers, Vec::new()).await.map_err(TokenError::Fetch)?;
        if answer.status != StatusCode::OK {
            return Err(TokenError::Refused { status: answer.status });
        }
        let value: serde_json::Value = bko_base::json::from_slice(&answer.body).map_err(|_| TokenError::NoToken)?;
        value["value"].as_str().map(str::to_owned).ok_or(TokenError::NoToken)
    }
}

fn bearer(token: &str) -> Result<HeaderValue, TokenError> {
    sensitive(&format!("Bearer {token}"), "token")
}

fn sensitive(text: &str, what: &'static str) -> Result<HeaderValue, TokenError> {
    let mut value = HeaderValue::from_str(text).map_err(|_| TokenError::Malformed(what))?;
    value.set_sensitive(true);
    Ok(value)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_token_with_a_line_break_is_refused_and_not_shown() {
        let error = bearer("hunter2\n").unwrap_err().to_string();
        assert!(error.contains("line break") && !error.contains("hunter2"), "{error}");
        assert!(bearer("hunter2").unwrap().is_sensitive());
        assert_eq!(Token::new(" \n"), None);
        assert!(!format!("{:?}", Token::new("hunter2")).contains("hunter2"));
    }
}
