//! Encrypts TOTP keys with a key derived from the console's, so that neither the database nor a dump reveals them.
//!
//! A stored key is `v1:` and, in hex, a nonce and the output of ChaCha20-Poly1305 with the person's uuid as associated
//! data. Any other text is a key in Base32 that an earlier release has stored. IO: randomness.

use bko_api_core::problem::{Problem, Reason};
use bko_api_core::valid::Secret;
use ring::aead::{Aad, CHACHA20_POLY1305, LessSafeKey, NONCE_LEN, Nonce, UnboundKey};
use ring::hkdf;

use crate::{Outcome, credentials};

/// It is not Base32, so an earlier release accepts no code for an encrypted key.
pub(crate) const PREFIX: &str = "v1:";

pub(crate) struct Cipher(LessSafeKey);

impl Cipher {
    pub(crate) fn derive(console_key: &[u8]) -> Outcome<Self> {
        let extracted = hkdf::Salt::new(hkdf::HKDF_SHA256, &[]).extract(console_key);
        let key = extracted.expand(&[b"totp keys"], &CHACHA20_POLY1305).map_err(failed)?;
        Ok(Self(LessSafeKey::new(UnboundKey::from(key))))
    }

    pub(crate) fn encrypt(&self, person: &str, key: &Secret) -> Outcome<String> {
        let (nonce, mut bytes) = (credentials::random::<NONCE_LEN>()?, key.0.clone().into_bytes());
        let unique = Nonce::assume_unique_for_key(nonce);
        self.0.seal_in_place_append_tag(unique, Aad::from(person), &mut bytes).map_err(failed)?;
        Ok(format!("{PREFIX}{}{}", hex::encode(nonce), hex::encode(bytes)))
    }

    /// `None` if it was encrypted with another console key or for another person, or is damaged.
    pub(crate) fn decrypt(&self, person: &str, stored: &str) -> Option<Secret> {
        let Some(encrypted) = stored.strip_prefix(PREFIX) else { return Some(Secret(stored.to_owned())) };
        let mut bytes = hex::decode(encrypted).ok()?;
        let (nonce, rest) = bytes.split_first_chunk_mut::<NONCE_LEN>()?;
        let plain = self.0.open_in_place(Nonce::assume_unique_for_key(*nonce), Aad::from(person), rest).ok()?;
        String::from_utf8(plain.to_vec()).ok().map(Secret)
    }
}

fn failed(_: ring::error::Unspecified) -> Problem {
    Problem::new(Reason::Failed, "cannot encrypt the key of an authenticator app")
}

#[cfg(test)]
mod tests {
    use super::*;

    const KEY: &str = "GEZDGNBVGY3TQOJQGEZDGNBVGY3TQOJQ";

    fn decrypt(console_key: &str, person: &str, stored: &str) -> Option<String> {
        Cipher::derive(console_key.as_bytes()).unwrap().decrypt(person, stored).map(|key| key.0)
    }

    #[test]
    fn a_key_opens_only_whole_for_its_person_and_with_the_consoles_key() {
        let stored = Cipher::derive(b"one").unwrap().encrypt("ada", &Secret(KEY.into())).unwrap();
        assert!(!stored.contains(KEY) && !stored.contains(&hex::encode(KEY)));
        assert_eq!(decrypt("one", "ada", &stored).as_deref(), Some(KEY));
        assert_eq!([decrypt("other", "ada", &stored), decrypt("one", "eve", &stored)], [None, None]);
        assert!((PREFIX.len()..stored.len()).all(|end| decrypt("one", "ada", &stored[..end]).is_none()));
    }

    #[test]
    fn stored_keys_keep_opening() {
        // Computed with Python's cryptography package.
        let encrypted = "v1:000102030405060708090a0b63798134a86f5178b188481987268a59beff74470d31b50f04bb1610b5a6144aad8422e604af355d1f739f5dda8aca50";
        assert_eq!([encrypted, KEY].map(|stored| decrypt("one", "ada", stored).unwrap()), [KEY; 2]);
    }
}
