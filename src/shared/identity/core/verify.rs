//! Checks a token's signature and standard claims. Pure; no IO.

use jsonwebtoken::{Validation, decode};
use serde_json::{Map, Value};

use crate::claims::Claims;
use crate::keys::KeySet;
use crate::refusal::TokenRefusal;
use crate::token::Token;
use crate::url::Issuer;

/// How far an issuer's clock may be from ours, in seconds.
pub const LEEWAY: i64 = 60;

/// The claims of a token that this issuer signed for this audience. `now` is in seconds since 1970.
///
/// # Errors
/// The first check that failed: key, signature, issuer, audience, time.
pub fn verify<'a>(
    token: &'a Token<'_>,
    issuer: &Issuer,
    audience: &str,
    keys: &KeySet,
    now: i64,
) -> Result<&'a Claims, TokenRefusal> {
    let key = keys.find(token.algorithm(), token.key_id())?;
    let mut checks = Validation::new(key.algorithm);
    // Time is checked below, against the `now` that was given.
    (checks.validate_exp, checks.validate_nbf) = (false, false);
    checks.set_required_spec_claims(&["iss", "aud"]);
    checks.set_issuer(&issuer.spellings());
    checks.set_audience(&[audience]);
    decode::<Map<String, Value>>(token.text(), &key.key, &checks).map_err(|error| refusal(&error))?;
    in_time(token.claims(), now)?;
    Ok(token.claims())
}

fn refusal(error: &jsonwebtoken::errors::Error) -> TokenRefusal {
    use jsonwebtoken::errors::ErrorKind;
    match error.kind() {
        ErrorKind::InvalidAudience => TokenRefusal::Audience,
        ErrorKind::MissingRequiredClaim(claim) if claim == "aud" => TokenRefusal::Audience,
        ErrorKind::InvalidIssuer | ErrorKind::MissingRequiredClaim(_) => TokenRefusal::UnknownIssuer,
        ErrorKind::InvalidSignature => TokenRefusal::Signature,
        ErrorKind::InvalidAlgorithm | ErrorKind::InvalidAlgorithmName => TokenRefusal::UnknownKey,
        _ => TokenRefusal::Malformed("its parts are not those of a JWT"),
    }
}

/// `exp` must be there; `nbf` and `iat` count if they are.
fn in_time(claims: &Claims, now: i64) -> Result<(), TokenRefusal> {
    let expires = claims.seconds("exp")?.ok_or_else(|| TokenRefusal::Claim("exp is missing".to_owned()))?;
    if now >= expires.saturating_add(LEEWAY) {
        return Err(TokenRefusal::Expired);
    }
    for claim in ["nbf", "iat"] {
        if claims.seconds(claim)?.is_some_and(|from| from > now.saturating_add(LEEWAY)) {
            return Err(TokenRefusal::TooEarly);
        }
    }
    Ok(())
}
