//! A certificate with its key, and whether Traefik can serve it for a host. Pure.
//!
//! Traefik drops a pair that it cannot read, even in place of a good one. So it gets only what was read here, and
//! written anew in one form.

pub(crate) mod names;

use std::sync::Arc;

use bko_base::pem::{self, CERTIFICATE, Pem};
use jiff::Timestamp;
use rustls::pki_types::PrivateKeyDer;
use rustls::sign::SigningKey;
use sha2::{Digest as _, Sha256};
use x509_parser::certificate::X509Certificate;
use x509_parser::time::ASN1Time;

use crate::failure::{Failure, Reason};

/// The most bytes that a file with certificates or a key may have.
pub(crate) const LONGEST_FILE: usize = 64 << 10;
const LONGEST_CHAIN: usize = 10;
const KEY_HINT: &str = "provide the private key that the certificate was requested with";

/// A certificate, and the key that fits it.
#[derive(Clone)]
pub struct Pair {
    /// The chain in PEM, the host's certificate first.
    pub certificate: String,
    /// The key in PEM.
    pub key: String,
    /// When the certificate begins.
    pub not_before: Timestamp,
    /// When it ends.
    pub not_after: Timestamp,
    /// The same chain in DER. It is not empty.
    pub(crate) chain: Vec<Vec<u8>>,
    pub(crate) signer: Arc<dyn SigningKey>,
    /// The names for which clients accept it.
    hosts: Vec<String>,
    /// The names for which Traefik may serve it.
    pub(crate) names: Vec<String>,
    is_for_servers: bool,
}

/// Reads a certificate and its key from PEM, and checks that they can serve `host` at `now`. The chain may be in any
/// order, and `key` may be empty if the key is in the certificate's file.
///
/// # Errors
/// When they cannot.
pub fn check(certificate: &[u8], key: &[u8], host: &str, now: Timestamp) -> Result<Pair, Failure> {
    let pair = Pair::read(certificate, key)?;
    pair.serves(host)?;
    pair.is_valid(now)?;
    Ok(pair)
}

impl Pair {
    pub(crate) fn read(certificate: &[u8], key: &[u8]) -> Result<Self, Failure> {
        let too_long = |reason, what| {
            Failure::new(
                reason,
                format!("the {what} is larger than {} KiB", LONGEST_FILE >> 10),
                "remove everything else from the file",
            )
        };
        if certificate.len() > LONGEST_FILE {
            return Err(too_long(Reason::InvalidCertificate, "certificate"));
        } else if key.len() > LONGEST_FILE {
            return Err(too_long(Reason::InvalidKey, "key"));
        }
        let damaged_key =
            || Failure::new(Reason::InvalidKey, "the key is damaged or truncated", "copy the whole file again");
        let (first, second) = (pem::parse(certificate).ok_or_else(damaged)?, pem::parse(key).ok_or_else(damaged_key)?);
        let ders = certificates(first.iter().chain(&second))?;
        let parsed = ders.iter().map(|der| parse(der)).collect::<Result<Vec<_>, _>>()?;
        let (key, signer) = private_key(second.iter().chain(&first))?;
        let order = order(&parsed, signer.public_key().as_deref().unwrap_or_default())?;
        let leaf = &parsed[order[0]];
        let usage = leaf.extended_key_usage().map_err(|_| damaged())?.map(|usage| usage.value);
        let hosts = names::alternative(leaf).filter(|_| names::has_readable_subject(leaf)).ok_or_else(damaged)?;
        Ok(Self {
            certificate: order.iter().map(|&at| pem::encode(CERTIFICATE, ders[at])).collect(),
            key,
            not_before: time(leaf.validity().not_before),
            not_after: time(leaf.validity().not_after),
            chain: order.iter().map(|&at| ders[at].to_vec()).collect(),
            signer,
            names: names::matched(leaf, &hosts),
            hosts,
            is_for_servers: usage.is_none_or(|usage| usage.server_auth || usage.any),
        })
    }

    /// Whether clients accept it for this host, or for all of `*.DOMAIN`.
    pub(crate) fn serves(&self, host: &str) -> Result<(), Failure> {
        if !names::covering(&host.to_ascii_lowercase()).iter().any(|name| self.hosts.contains(name)) {
            let what = match self.hosts.as_slice() {
                [] => format!("the certificate does not cover {host:?}: it has no DNS name, and its CN is ignored"),
                hosts => format!("the certificate does not cover {host:?}, only {hosts:?}"),
            };
            return Err(Failure::new(Reason::WrongHost, what, "use one with the host as a subject alternative name"));
        }
        let (what, hint) =
            ("the certificate is not a server certificate", "use one with the extended key usage serverAuth");
        if self.is_for_servers { Ok(()) } else { Err(Failure::new(Reason::InvalidCertificate, what, hint)) }
    }

    pub(crate) fn is_valid(&self, now: Timestamp) -> Result<(), Failure> {
        if now < self.not_before {
            let what = format!("the certificate is not valid before {}", self.not_before);
            let failure = Failure::new(Reason::NotYetValid, what, "wait until then, or use another");
            Err(Failure { retry_at: Some(self.not_before), ..failure })
        } else if now >= self.not_after {
            Err(Failure::new(Reason::Expired, format!("the certificate expired at {}", self.not_after), "renew it"))
        } else {
            Ok(())
        }
    }

    /// The SHA-256 of the first certificate.
    pub(crate) fn fingerprint(&self) -> String {
        hex::encode(Sha256::digest(&self.chain[0]))
    }
}

fn damaged() -> Failure {
    Failure::new(Reason::InvalidCertificate, "a certificate is damaged or truncated", "copy the whole file again")
}

fn time(time: ASN1Time) -> Timestamp {
    // The year 9999 stands for no end, and its last day is beyond what a timestamp holds.
    let latest = Timestamp::MAX.as_second();
    Timestamp::from_second(time.timestamp().min(latest)).unwrap_or(Timestamp::MIN)
}

/// Each certificate once.
fn certificates<'a>(blocks: impl Iterator<Item = &'a Pem>) -> Result<Vec<&'a [u8]>, Failure> {
    let mut found = Vec::new();
    for der in blocks.filter(|block| block.tag() == CERTIFICATE).map(Pem::contents) {
        if !found.contains(&der) {
            found.push(der);
        }
    }
    let invalid = |what: &str, hint| Err(Failure::new(Reason::InvalidCertificate, what, hint));
    match found.len() {
        0 => invalid(
            "no certificate found: expected PEM with \"BEGIN CERTIFICATE\"",
            "convert DER with `openssl x509`, .p7b with `openssl pkcs7 -print_certs`, .pfx with `openssl pkcs12 -nodes`",
        ),
        1..=LONGEST_CHAIN => Ok(found),
        count => invalid(
            &format!("there are {count} certificates, and a chain may have at most {LONGEST_CHAIN}"),
            "keep only the host's certificate and its intermediates",
        ),
    }
}

pub(crate) fn parse(der: &[u8]) -> Result<X509Certificate<'_>, Failure> {
    match x509_parser::parse_x509_certificate(der) {
        Ok(([], certificate)) => Ok(certificate),
        _ => Err(damaged()),
    }
}

/// The first key, in PEM and loaded.
fn private_key<'a>(mut blocks: impl Iterator<Item = &'a Pem>) -> Result<(String, Arc<dyn SigningKey>), Failure> {
    let invalid = |what: &str, hint: &str| Failure::new(Reason::InvalidKey, what, hint);
    let missing = || invalid("no private key found: expected PEM with \"PRIVATE KEY\"", KEY_HINT);
    let block = blocks.find(|block| block.tag().ends_with("PRIVATE KEY")).ok_or_else(missing)?;
    if block.tag().starts_with("ENCRYPTED") || block.headers().get("Proc-Type") == Some("4,ENCRYPTED") {
        return Err(invalid("the key is encrypted", "decrypt it with `openssl pkey -in FILE -out NEW`"));
    }
    let unusable = || {
        invalid("the key is damaged or of an unsupported kind", "use RSA of 2048 to 4096 bits, P-256, P-384 or Ed25519")
    };
    let der = PrivateKeyDer::try_from(block.contents()).map_err(|_| unusable())?;
    let signer = rustls::crypto::ring::sign::any_supported_type(&der).map_err(|_| unusable())?;
    let label = match der {
        PrivateKeyDer::Pkcs1(_) => "RSA PRIVATE KEY",
        PrivateKeyDer::Sec1(_) => "EC PRIVATE KEY",
        _ => "PRIVATE KEY",
    };
    Ok((pem::encode(label, der.secret_der()), signer))
}

/// The positions of the key's newest certificate, of each one's issuer, and then of the other authorities.
fn order(all: &[X509Certificate<'_>], public_key: &[u8]) -> Result<Vec<usize>, Failure> {
    let (own, mut others): (Vec<_>, Vec<_>) = (0..all.len()).partition(|&at| all[at].public_key().raw == public_key);
    let Some(mut last) = own.into_iter().max_by_key(|&at| all[at].validity().not_after.timestamp()) else {
        return Err(Failure::new(Reason::KeyMismatch, "the private key does not match the certificate", KEY_HINT));
    };
    if all[last].raw_serial().first().is_some_and(|byte| *byte >= 0x80) {
        let what = "the certificate's serial number is negative, which Traefik rejects";
        return Err(Failure::new(Reason::InvalidCertificate, what, "have it issued again"));
    }
    let mut order = vec![last];
    while let Some(found) = others.iter().position(|&at| all[at].subject().as_raw() == all[last].issuer().as_raw()) {
        last = others.remove(found);
        order.push(last);
    }
    order.extend(others);
    Ok(order)
}

#[cfg(test)]
pub(crate) mod tests;
