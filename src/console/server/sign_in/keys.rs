//! What the console's key seals and signs. All replicas have that key, so each finishes what another has begun.

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD as BASE64;
use bko_api::{Outcome, Problem, Reason};
use ring::aead::{Aad, CHACHA20_POLY1305, LessSafeKey, NONCE_LEN, Nonce, UnboundKey};
use ring::hmac;
use ring::rand::SystemRandom;
use ring::signature::{Ed25519KeyPair, KeyPair as _};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use sha2::{Digest as _, Sha256};

/// A value that a browser carries, and can neither read nor change.
pub(crate) trait Sealed: Serialize + DeserializeOwned {
    /// Keeps it from being taken for a value of another type.
    const PURPOSE: &str;
    /// How long it can be opened.
    const SECONDS: i64;
}

pub(crate) struct Keys {
    sealing: LessSafeKey,
    signing: Ed25519KeyPair,
    /// The signing key's thumbprint (RFC 7638).
    id: String,
}

impl Keys {
    pub(crate) fn derive(key: &[u8]) -> anyhow::Result<Self> {
        let derive = |purpose: &str| hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, key), purpose.as_bytes());
        let sealing = UnboundKey::new(&CHACHA20_POLY1305, derive("seal").as_ref());
        let (Ok(sealing), Ok(signing)) = (sealing, Ed25519KeyPair::from_seed_unchecked(derive("sign").as_ref())) else {
            anyhow::bail!("no keys can be derived from the console's key");
        };
        let id = digest(&format!(r#"{{"crv":"Ed25519","kty":"OKP","x":"{}"}}"#, BASE64.encode(signing.public_key())));
        Ok(Self { sealing: LessSafeKey::new(sealing), signing, id })
    }

    /// As text that fits into a cookie and a URL. Times are seconds since 1970.
    pub(crate) fn seal<T: Sealed>(&self, value: &T, now: i64) -> Outcome<String> {
        let nonce = random::<NONCE_LEN>()?;
        let mut bytes = serde_json::to_vec(&(now + T::SECONDS, value)).map_err(failed)?;
        let (unique, purpose) = (Nonce::assume_unique_for_key(nonce), Aad::from(T::PURPOSE));
        self.sealing.seal_in_place_append_tag(unique, purpose, &mut bytes).map_err(failed)?;
        Ok(BASE64.encode([&nonce[..], &bytes].concat()))
    }

    /// Nothing if the text is too old, or was not sealed by us as this type.
    pub(crate) fn open<T: Sealed>(&self, text: &str, now: i64) -> Option<T> {
        let mut bytes = BASE64.decode(text).ok()?;
        let (nonce, sealed) = bytes.split_first_chunk_mut::<NONCE_LEN>()?;
        let plain = self.sealing.open_in_place(Nonce::assume_unique_for_key(*nonce), Aad::from(T::PURPOSE), sealed);
        let (expires, value): (i64, T) = bko_base::json::from_slice(plain.ok()?).ok()?;
        (now < expires).then_some(value)
    }

    /// A JWT with these claims, which are JSON.
    pub(super) fn sign(&self, claims: &str) -> String {
        let header = json!({"alg": "EdDSA", "typ": "JWT", "kid": self.id}).to_string();
        let signed = format!("{}.{}", BASE64.encode(header), BASE64.encode(claims));
        format!("{signed}.{}", BASE64.encode(self.signing.sign(signed.as_bytes())))
    }

    /// The JWK set that verifies them.
    pub(super) fn public(&self) -> Value {
        let x = BASE64.encode(self.signing.public_key());
        json!({"keys": [{"kty": "OKP", "crv": "Ed25519", "alg": "EdDSA", "use": "sig", "kid": self.id, "x": x}]})
    }
}

pub(super) fn random<const N: usize>() -> Outcome<[u8; N]> {
    Ok(ring::rand::generate(&SystemRandom::new()).map_err(failed)?.expose())
}

/// 43 characters that nobody can guess.
pub(crate) fn secret() -> Outcome<String> {
    Ok(BASE64.encode(random::<32>()?))
}

/// SHA-256 in base64url, as PKCE wants it.
pub(super) fn digest(text: &str) -> String {
    BASE64.encode(Sha256::digest(text))
}

fn failed(error: impl std::fmt::Display) -> Problem {
    Problem::new(Reason::Failed, format!("cannot generate a secret: {error}"))
}

#[cfg(test)]
mod tests {
    use bko_identity_core::keys::KeySet;
    use bko_identity_core::token::Token;
    use bko_identity_core::{TokenRefusal, verify};

    use super::*;

    impl Sealed for String {
        const PURPOSE: &str = "one";
        const SECONDS: i64 = 60;
    }

    impl Sealed for Box<str> {
        const PURPOSE: &str = "another";
        const SECONDS: i64 = 60;
    }

    fn keys(byte: u8) -> Keys {
        Keys::derive(&[byte; 32]).unwrap()
    }

    #[test]
    fn a_sealed_value_opens_only_whole_in_time_as_its_type_and_with_its_key() {
        let sealed = keys(1).seal(&"hello".to_owned(), 100).unwrap();
        assert_eq!(keys(1).open::<String>(&sealed, 159).as_deref(), Some("hello"));
        assert_eq!(keys(1).open::<String>(&sealed, 160), None);
        assert_eq!(keys(1).open::<Box<str>>(&sealed, 100), None);
        assert_eq!(keys(2).open::<String>(&sealed, 100), None);
        assert!((0..sealed.len()).all(|end| keys(1).open::<String>(&sealed[..end], 100).is_none()));
    }

    #[test]
    fn the_published_key_of_any_replica_verifies_a_token() {
        let jwt = keys(1).sign(r#"{"iss": "https://console.test", "aud": "shop", "exp": 300, "sub": "ana"}"#);
        let (token, issuer) = (Token::parse(&jwt).unwrap(), "https://console.test".parse().unwrap());
        let subject = |keys: Keys| {
            let set = KeySet::parse(keys.public().to_string().as_bytes()).unwrap();
            verify(&token, &issuer, "shop", &set, 0).map(|claims| claims.text("sub"))
        };
        assert_eq!(subject(keys(1)), Ok(Some("ana")));
        assert_eq!(subject(keys(2)), Err(TokenRefusal::UnknownKey));
    }

    #[test]
    fn the_challenge_is_that_of_rfc_7636() {
        let challenge = digest("dBjftJeZ4CVP-mB92K27uhbUJU1p1r_wW1gFWFOEjXk");
        assert_eq!(challenge, "E9Melhoa2OwvFrEMTJguCHaoeK1t8URWbuGJSstw-cM");
    }
}
