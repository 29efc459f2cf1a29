//! Private keys. In: PEM, as PKCS#8 or as cosign encrypts it. Out: signatures. No IO.

use crypto_secretbox::aead::Aead;
use crypto_secretbox::{KeyInit, XSalsa20Poly1305};
use ring::rand::SystemRandom;
use ring::signature::{ECDSA_P256_SHA256_ASN1_SIGNING, EcdsaKeyPair, KeyPair};
use serde::Deserialize;
use sigstore_types::{DerPublicKey, PayloadBytes, SignatureBytes};

use crate::trust::PublicKey;
use crate::{SignError, Signer};

/// What precedes the point in the SubjectPublicKeyInfo of every P-256 key (RFC 5480).
const P256_HEADER: &[u8] =
    b"\x30\x59\x30\x13\x06\x07\x2a\x86\x48\xce\x3d\x02\x01\x06\x08\x2a\x86\x48\xce\x3d\x03\x01\x07\x03\x42\x00";

/// Why a private key cannot be used. No variant carries any part of the key.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum KeyError {
    /// No PEM block of a known type.
    #[error("expected a PEM block \"PRIVATE KEY\" or \"ENCRYPTED SIGSTORE PRIVATE KEY\"")]
    Format,
    /// The encrypted form is not one that cosign writes.
    #[error("the encrypted key is damaged or uses unknown parameters")]
    Encryption,
    /// Decryption failed.
    #[error("the password is wrong")]
    Password,
    /// A key of another algorithm.
    #[error("the key is not an ECDSA P-256 key")]
    Algorithm,
}

/// An ECDSA P-256 key, the kind that cosign generates.
pub struct SigningKey {
    pair: EcdsaKeyPair,
    pub(crate) public: PublicKey,
}

impl SigningKey {
    /// Reads a key. The password is used only if the key is encrypted.
    ///
    /// # Errors
    /// [`KeyError`].
    pub fn from_pem(pem: &str, password: &[u8]) -> Result<Self, KeyError> {
        let (_, block) = x509_parser::pem::parse_x509_pem(pem.trim().as_bytes()).map_err(|_| KeyError::Format)?;
        match block.label.as_str() {
            "PRIVATE KEY" => Self::from_pkcs8(&block.contents),
            "ENCRYPTED SIGSTORE PRIVATE KEY" | "ENCRYPTED COSIGN PRIVATE KEY" => {
                Self::from_pkcs8(&decrypt(&block.contents, password)?)
            }
            _ => Err(KeyError::Format),
        }
    }

    pub(crate) fn from_pkcs8(der: &[u8]) -> Result<Self, KeyError> {
        let pair = EcdsaKeyPair::from_pkcs8(&ECDSA_P256_SHA256_ASN1_SIGNING, der, &SystemRandom::new())
            .map_err(|_| KeyError::Algorithm)?;
        let public = DerPublicKey::new([P256_HEADER, pair.public_key().as_ref()].concat());
        Ok(Self { pair, public: PublicKey::new(&public).ok_or(KeyError::Algorithm)? })
    }

    /// The name under which this key's signatures are reported.
    pub fn signer(&self) -> Signer {
        self.public.signer()
    }

    pub(crate) fn sign(&self, message: &[u8]) -> Result<SignatureBytes, SignError> {
        let signature = self.pair.sign(&SystemRandom::new(), message).map_err(|_| SignError::Random)?;
        Ok(SignatureBytes::from_bytes(signature.as_ref()))
    }
}

#[derive(Deserialize)]
struct Encrypted {
    kdf: Kdf,
    cipher: Cipher,
    ciphertext: PayloadBytes,
}

#[derive(Deserialize)]
struct Kdf {
    name: String,
    params: Cost,
    salt: PayloadBytes,
}

#[derive(Deserialize)]
struct Cost {
    #[serde(rename = "N")]
    n: u32,
    r: u32,
    p: u32,
}

#[derive(Deserialize)]
struct Cipher {
    name: String,
    nonce: PayloadBytes,
}

fn decrypt(json: &[u8], password: &[u8]) -> Result<Vec<u8>, KeyError> {
    let Encrypted { kdf, cipher, ciphertext } = serde_json::from_slice(json).map_err(|_| KeyError::Encryption)?;
    let Cost { n, r, p } = kdf.params;
    // Only cosign's own costs: a file could otherwise ask for any amount of memory.
    let known = (kdf.name.as_str(), cipher.name.as_str(), r, p) == ("scrypt", "nacl/secretbox", 8, 1);
    let log_n = (15..=17_u8).find(|log_n| known && n == 1 << log_n).ok_or(KeyError::Encryption)?;
    let nonce: [u8; 24] = cipher.nonce.as_bytes().try_into().map_err(|_| KeyError::Encryption)?;
    let mut key = [0; 32];
    let cost = scrypt::Params::new(log_n, r, p, key.len()).map_err(|_| KeyError::Encryption)?;
    scrypt::scrypt(password, kdf.salt.as_bytes(), &cost, &mut key).map_err(|_| KeyError::Encryption)?;
    XSalsa20Poly1305::new(&key.into()).decrypt(&nonce.into(), ciphertext.as_bytes()).map_err(|_| KeyError::Password)
}
