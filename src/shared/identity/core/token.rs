//! Parses a token without verifying it. Pure; no IO.

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;

use crate::claims::Claims;
use crate::refusal::TokenRefusal;

/// Largest token, in bytes; those of the known providers have about two thousand.
pub(crate) const MAX_TOKEN: usize = 16 << 10;

/// A token in its parts. Nothing of it is verified.
#[derive(Debug)]
pub struct Token<'a> {
    text: &'a str,
    algorithm: String,
    key_id: Option<String>,
    claims: Claims,
}

/// Whether a credential has the shape of a JWT: two dots, which a shared token of hex digits never
/// has.
pub fn looks_like(credential: &str) -> bool {
    credential.bytes().filter(|b| *b == b'.').count() == 2
}

impl<'a> Token<'a> {
    /// Takes a token apart.
    ///
    /// # Errors
    /// [`TokenRefusal::Malformed`], also for what is well formed but asks for
    /// something that we do not do: critical extensions, another type.
    pub fn parse(text: &'a str) -> Result<Self, TokenRefusal> {
        if text.len() > MAX_TOKEN {
            return Err(TokenRefusal::Malformed("more than 16 KiB"));
        }
        let mut parts = text.split('.');
        let (Some(header), Some(claims), Some(signature), None) =
            (parts.next(), parts.next(), parts.next(), parts.next())
        else {
            return Err(TokenRefusal::Malformed("not three parts"));
        };
        let header =
            object(header).ok_or(TokenRefusal::Malformed("its header is not a JSON object with unique keys"))?;
        let claims =
            object(claims).ok_or(TokenRefusal::Malformed("its claims are not a JSON object with unique keys"))?;
        if signature.is_empty() || URL_SAFE_NO_PAD.decode(signature).is_err() {
            return Err(TokenRefusal::Malformed("its signature is not base64url"));
        }
        // `jku`, `jwk`, `x5u` and `x5c` bring keys along: they are not looked at.
        if header.get("crit").is_some() || header.get("b64").is_some() {
            return Err(TokenRefusal::Malformed("it needs extensions that are not supported"));
        }
        let kind = header.get("typ").map(|kind| kind.as_str().unwrap_or_default());
        if !kind.is_none_or(|kind| kind.eq_ignore_ascii_case("JWT")) {
            return Err(TokenRefusal::Malformed("its type is not JWT"));
        }
        let algorithm =
            header.text("alg").ok_or(TokenRefusal::Malformed("it does not specify an algorithm"))?.to_owned();
        let key_id = match header.get("kid") {
            None => None,
            Some(id) => Some(id.as_str().ok_or(TokenRefusal::Malformed("its key id is not a string"))?.to_owned()),
        };
        Ok(Self { text, algorithm, key_id, claims })
    }

    /// As it was sent.
    pub(crate) fn text(&self) -> &str {
        self.text
    }

    /// The algorithm that it says it is signed with.
    pub(crate) fn algorithm(&self) -> &str {
        &self.algorithm
    }

    /// The key that it says it is signed by.
    pub(crate) fn key_id(&self) -> Option<&str> {
        self.key_id.as_deref()
    }

    /// What it claims.
    pub(crate) fn claims(&self) -> &Claims {
        &self.claims
    }

    /// The issuer that it claims: good for choosing whose keys to try, and for
    /// nothing else.
    pub fn unverified_issuer(&self) -> Option<&str> {
        self.claims.text("iss")
    }
}

fn object(part: &str) -> Option<Claims> {
    Claims::parse(&URL_SAFE_NO_PAD.decode(part).ok()?)
}
