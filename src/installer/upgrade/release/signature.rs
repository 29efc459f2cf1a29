//! The list's detached signatures. In: public keys, and the bytes of both files. Out: whether one key has signed. Pure.

use std::fmt::Display;

use bko_signature::{Trust, TrustError};

use super::{Error, ErrorKind, SIGNATURE_FILE};

/// Each signature costs one hash of the list for each key.
const MAX_SIGNATURES: usize = 32;

/// Reads public keys. Each is PEM, or only the base64 between PEM's first and last line.
pub(super) fn trust(name: &str, keys: &[String]) -> Result<Trust, TrustError> {
    let mut trust = Trust::default();
    for (index, key) in keys.iter().enumerate() {
        let pem = if key.contains("-----") {
            key.clone()
        } else {
            format!("-----BEGIN PUBLIC KEY-----\n{}\n-----END PUBLIC KEY-----\n", key.trim())
        };
        trust.add_key(&format!("{name}[{index}]"), &pem)?;
    }
    Ok(trust)
}

/// Reads the value `upgrades.keys`, which must have a key.
pub(super) fn pinned(keys: &[String]) -> Result<Trust, Error> {
    let hint = "pin the publisher's public key, as one line of base64: `cluster init --set 'upgrades.keys=[KEY]'`";
    match trust("upgrades.keys", keys) {
        Ok(trust) if !trust.is_empty() => Ok(trust),
        Ok(_) => Err(ErrorKind::Local.error("this installation has pinned no key for releases", hint)),
        Err(error) => Err(ErrorKind::Local.error(format!("a pinned key is not valid: {error}"), hint)),
    }
}

/// `signatures` has one signature in each line. One of a trusted key is enough.
pub(super) fn verify(trust: &Trust, list: &[u8], signatures: &[u8], location: &impl Display) -> Result<(), Error> {
    let signatures = bko_base::text::decode_lossy(signatures);
    if signatures.split_whitespace().take(MAX_SIGNATURES).any(|signature| trust.verifies_blob(list, signature)) {
        return Ok(());
    }
    let message = if signatures.trim().is_empty() {
        format!("{location} has no signature: {SIGNATURE_FILE} is missing or empty")
    } else {
        format!("{location} has a wrong signature: no pinned key has signed it")
    };
    Err(ErrorKind::WrongSignature.error(
        message,
        "try again, in case a release was just being published; change upgrades.keys only to a key that the publisher \
         has confirmed",
    ))
}
