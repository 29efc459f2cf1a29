//! What proves that bytes are the same ones.

use std::fmt;

use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};

/// The length and the hash of some bytes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Digest {
    /// In bytes.
    pub size: u64,
    /// In hexadecimal, as `sha256sum` prints it.
    pub sha256: String,
}

impl fmt::Display for Digest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} bytes with SHA-256 {}", self.size, bko_base::printable::line(&self.sha256, 64))
    }
}

/// Makes a [`Digest`] of a stream.
#[derive(Clone, Default)]
pub struct Hasher {
    size: u64,
    hash: Sha256,
}

impl Hasher {
    /// Takes the next bytes.
    pub fn update(&mut self, bytes: &[u8]) {
        self.size += bytes.len() as u64;
        self.hash.update(bytes);
    }

    /// The digest of all bytes so far.
    pub fn digest(&self) -> Digest {
        Digest { size: self.size, sha256: hex::encode(self.hash.clone().finalize()) }
    }
}
