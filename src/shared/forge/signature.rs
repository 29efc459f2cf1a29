//! Whether a webhook comes from somebody who knows its secret. Pure.

use reqwest::header::HeaderMap;
use ring::hmac;
use subtle::ConstantTimeEq;

/// The headers with an HMAC-SHA256 of the body, and what stands before its digits.
const SIGNATURES: [(&str, &str); 3] =
    [("x-hub-signature-256", "sha256="), ("x-gitea-signature", ""), ("x-forgejo-signature", "")];

/// GitHub, Gitea and Forgejo sign the body. GitLab sends the secret itself. An empty secret never matches.
pub fn is_signed(secret: &str, headers: &HeaderMap, body: &[u8]) -> bool {
    let key = hmac::Key::new(hmac::HMAC_SHA256, secret.as_bytes());
    let signature = SIGNATURES
        .iter()
        .find_map(|(name, prefix)| hex::decode(headers.get(*name)?.to_str().ok()?.strip_prefix(prefix)?).ok());
    let is_right = match (signature, headers.get("x-gitlab-token")) {
        (Some(signature), _) => hmac::verify(&key, body, &signature).is_ok(),
        (None, Some(token)) => token.as_bytes().ct_eq(secret.as_bytes()).into(),
        (None, None) => false,
    };
    is_right && !secret.is_empty()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Test case 2 of RFC 4231.
    const SECRET: &str = "Jefe";
    const BODY: &[u8] = b"what do ya want for nothing?";
    const DIGITS: &str = "5bdcc146bf60754e6a042426089575c75a003f089d2739839dec58b964ec3843";

    fn header(name: &str, value: &str) -> HeaderMap {
        [(name.parse().unwrap(), value.parse().unwrap())].into_iter().collect::<HeaderMap>()
    }

    #[test]
    fn a_signature_holds_for_its_secret_and_body_alone() {
        for (name, prefix) in SIGNATURES {
            let signed = header(name, &format!("{prefix}{DIGITS}"));
            assert!(is_signed(SECRET, &signed, BODY), "{name}");
            assert!(!is_signed("jefe", &signed, BODY) && !is_signed(SECRET, &signed, &BODY[1..]), "{name}");
            for digits in ["", &DIGITS[..32], "no digits"] {
                assert!(!is_signed(SECRET, &header(name, &format!("{prefix}{digits}")), BODY), "{name}: {digits}");
            }
        }
        assert!(!is_signed(SECRET, &HeaderMap::new(), BODY));
    }

    #[test]
    fn the_token_of_gitlab_is_the_whole_secret() {
        let sent = |secret, token| is_signed(secret, &header("x-gitlab-token", token), BODY);
        assert!(sent(SECRET, SECRET) && !sent(SECRET, "Jef") && !sent(SECRET, "") && !sent("", ""));
    }
}
