//! Why a token is refused. Pure; no IO.

/// Why a token gives no identity. Neither Debug nor Display shows any of it,
/// except claims of a token that was genuine.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum TokenRefusal {
    /// Not what a token looks like.
    #[error("malformed token: {0}")]
    Malformed(&'static str),
    /// Its issuer is none that is trusted.
    #[error("the token's issuer is not configured")]
    UnknownIssuer,
    /// The issuer's keys have none that fits.
    #[error("no key of the issuer matches the token's key id and algorithm")]
    UnknownKey,
    /// Not signed by that key.
    #[error("the token's signature is invalid")]
    Signature,
    /// It is meant for another audience.
    #[error("the token was issued for another audience")]
    Audience,
    /// It has expired.
    #[error("the token has expired")]
    Expired,
    /// It is not valid yet.
    #[error("the token is not valid yet")]
    TooEarly,
    /// It is genuine, but a required claim is missing or invalid.
    #[error("the token's claim {0}")]
    Claim(String),
    /// Genuine, but the caller's own list does not admit its holder.
    #[error("{kind} {name} is not on the allowlist")]
    NotAllowed {
        /// What the list holds.
        kind: &'static str,
        /// The holder.
        name: String,
    },
}

impl TokenRefusal {
    /// The end of a [`Self::Claim`] about a service account that no rule admits.
    pub const NO_RULE: &str = "which no rule of its provider matches";

    /// The refusal that the text of a 401 displays, for choosing a hint. The routing API sends only that text.
    /// Of the details, only [`Self::NO_RULE`] is kept.
    pub fn read(text: &str) -> Option<Self> {
        let claim = Self::Claim(String::new());
        if text.contains(Self::NO_RULE) {
            return Some(Self::Claim(Self::NO_RULE.into()));
        }
        let plain =
            [Self::UnknownIssuer, Self::UnknownKey, Self::Signature, Self::Audience, Self::Expired, Self::TooEarly];
        [Self::Malformed(""), claim].into_iter().chain(plain).find(|refusal| text.contains(&refusal.to_string()))
    }

    /// As metrics and the audit log call it.
    pub fn as_str(&self) -> &'static str {
        match self {
            Self::Malformed(_) => "malformed",
            Self::UnknownIssuer => "unknown_issuer",
            Self::UnknownKey => "unknown_key",
            Self::Signature => "bad_signature",
            Self::Audience => "wrong_audience",
            Self::Expired => "expired",
            Self::TooEarly => "not_yet_valid",
            Self::Claim(_) => "bad_claim",
            Self::NotAllowed { .. } => "not_allowed",
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_displayed_refusal_is_read_back() {
        use TokenRefusal::{Audience, Claim, Expired, Malformed, Signature, TooEarly, UnknownIssuer, UnknownKey};
        let no_rule = Claim(TokenRefusal::NO_RULE.into());
        for refusal in [Malformed(""), no_rule, UnknownIssuer, UnknownKey, Signature, Audience, Expired, TooEarly] {
            assert_eq!(TokenRefusal::read(&format!("Unauthorized: {refusal}")), Some(refusal));
        }
        assert_eq!(TokenRefusal::read("Unauthorized"), None);
    }
}
