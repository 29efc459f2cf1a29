//! What an S3 server means when it says no, and what cures it. IO: none.

use std::fmt;

use bko_base::printable;
use http::StatusCode;
use jiff::SignedDuration;
use roxmltree::{Document, Node};

/// An answer that is an error.
#[derive(Debug)]
pub(super) struct Refusal {
    pub(super) status: StatusCode,
    pub(super) code: String,
    message: String,
    /// How far the server's clock is from ours.
    skew: SignedDuration,
    /// Whether an earlier attempt may have done what this one was refused.
    pub(super) repeated: bool,
}

/// The text of a child element.
pub(super) fn text<'a>(parent: Node<'a, '_>, name: &str) -> Option<&'a str> {
    parent.children().find(|child| child.has_tag_name(name))?.text()
}

/// The elements of one name at the top of a document.
pub(super) fn elements<'a, 'x>(document: &'a Document<'x>, name: &'a str) -> impl Iterator<Item = Node<'a, 'x>> {
    document.root_element().children().filter(move |child| child.has_tag_name(name))
}

impl Refusal {
    /// None if the answer is a success. S3 can send an error with the status 200.
    pub(super) fn of(status: StatusCode, body: &str, skew: SignedDuration) -> Option<Self> {
        let document = Document::parse(body.trim_start()).ok();
        let error = document.as_ref().map(Document::root_element).filter(|root| root.has_tag_name("Error"));
        let field = |name| printable::line(error.and_then(|error| text(error, name)).unwrap_or_default(), 200);
        (error.is_some() || !status.is_success()).then(|| Self {
            status,
            code: field("Code"),
            message: field("Message"),
            skew,
            repeated: false,
        })
    }

    pub(super) fn is_temporary(&self) -> bool {
        matches!(self.status.as_u16(), 200 | 408 | 429 | 500 | 502..=504)
            || matches!(self.code.as_str(), "RequestTimeout" | "ConditionalRequestConflict" | "BadDigest")
    }

    /// Stores say so with the status 501, or with 400 and this code.
    pub(super) fn is_not_implemented(&self) -> bool {
        self.status == StatusCode::NOT_IMPLEMENTED || self.code == "NotImplemented"
    }

    fn hint(&self) -> String {
        let hint = match (self.status.as_u16(), self.code.as_str()) {
            (400 | 403, _) if self.skew.abs() > SignedDuration::from_mins(10) => {
                return format!(
                    "this machine's clock is {} minutes off the server's; correct the clock",
                    self.skew.as_mins().abs()
                );
            }
            (_, "RequestTimeTooSkewed") => "this machine's clock differs from the server's; correct the clock",
            (_, "NoSuchBucket") => "create the bucket, or correct its name",
            (_, "NoSuchKey") => "list the backups to see their names",
            (_, "InvalidAccessKeyId") => "the server does not know AWS_ACCESS_KEY_ID; check it, and the endpoint",
            (_, "SignatureDoesNotMatch") => "check AWS_SECRET_ACCESS_KEY, and that no proxy changes the request",
            (_, "ExpiredToken" | "InvalidToken" | "InvalidTokenId") => "renew AWS_SESSION_TOKEN",
            (_, "InvalidObjectState") => "restore the object from its cold storage class first",
            (_, "SecondLevelDomainForbidden" | "PathStyleDomainForbidden") => "use the addressing `virtual`",
            (301 | 307, _) | (_, "AuthorizationQueryParametersError" | "AuthorizationHeaderMalformed") => {
                "specify the region that the bucket is in"
            }
            (401 | 403, _) => "allow the key to list the bucket, and to put, get and delete objects below the prefix",
            (412, _) => "another run wrote this name in the meantime; run the command again",
            (507, _) => "free up disk space on the server",
            _ if self.is_temporary() => "try again when the server has recovered",
            _ => "check that the endpoint is the S3 API of the server, and not its console",
        };
        hint.to_owned()
    }
}

impl fmt::Display for Refusal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "the S3 server responded with {}", self.status.as_u16())?;
        if !self.code.is_empty() {
            write!(f, " {}: {:?}", self.code, self.message)?;
        }
        write!(f, "; hint: {}", self.hint())
    }
}

impl std::error::Error for Refusal {}

#[cfg(test)]
mod tests {
    use super::*;

    fn refusal(status: u16, code: &str, minutes: i64) -> Refusal {
        let body = format!("\n <?xml version=\"1.0\"?><Error><Code>{code}</Code><Message>no</Message></Error>");
        Refusal::of(StatusCode::from_u16(status).unwrap(), &body, SignedDuration::from_mins(minutes)).unwrap()
    }

    #[test]
    fn a_wrong_clock_is_told_from_a_missing_right() {
        assert!(refusal(403, "AccessDenied", -61).to_string().contains("clock is 61 minutes off"));
        assert!(refusal(403, "AccessDenied", 1).to_string().contains("allow the key to list the bucket"));
    }

    #[test]
    fn an_error_with_the_status_200_is_an_error() {
        assert!(refusal(200, "InternalError", 0).is_temporary());
        assert!(Refusal::of(StatusCode::OK, "<CompleteMultipartUploadResult/>", SignedDuration::ZERO).is_none());
    }
}
