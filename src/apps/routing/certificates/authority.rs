//! The platform's authority for browsers, and what it signs. IO: randomness for keys.
//!
//! A leaf has what Apple's systems demand also of private authorities: its host as an alternative name, the usage
//! `serverAuth`, SHA-2, and less than 825 days.

use std::fmt::Display;

use bko_base::pem;
use bko_core::certificate::key::Key;
use jiff::{SignedDuration, Timestamp};
use rcgen::{
    BasicConstraints, CertificateParams, DistinguishedName, DnType, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair,
    KeyUsagePurpose, PublicKeyData as _,
};
use rustls::RootCertStore;
use rustls::pki_types::{CertificateDer, UnixTime};
use rustls::server::ParsedCertificate;
use sha2::{Digest as _, Sha256};
use time::OffsetDateTime;

use crate::failure::{Failure, Reason};
use crate::pair::{self, Pair};

const AUTHORITY_LIFETIME: SignedDuration = SignedDuration::from_hours(3650 * 24);
const LEAF_LIFETIME: SignedDuration = SignedDuration::from_hours(90 * 24);
/// A client's clock may be behind.
const BACKDATED: SignedDuration = SignedDuration::from_hours(1);
/// The limit of X.509.
pub(crate) const LONGEST_COMMON_NAME: usize = 64;

/// An authority that can sign.
pub(crate) struct Authority {
    pub(crate) pair: Pair,
    issuer: Issuer<'static, Key>,
    /// What follows a leaf in its chain: all but the root, in PEM.
    intermediates: String,
}

fn invalid(what: impl Display) -> Failure {
    Failure::new(Reason::InvalidAuthority, what, "put another CA there, or remove the data to generate a new one")
}

fn params(names: Vec<String>, from: Timestamp, to: Timestamp) -> Result<CertificateParams, Failure> {
    let date = |time: Timestamp| OffsetDateTime::from_unix_timestamp(time.as_second()).map_err(invalid);
    let mut params = CertificateParams::new(names).map_err(invalid)?;
    (params.not_before, params.not_after) = (date(from - BACKDATED)?, date(to)?);
    params.distinguished_name = DistinguishedName::new();
    params.distinguished_name.push(DnType::OrganizationName, "bko-install");
    Ok(params)
}

impl Authority {
    /// The certificate and the key of a new one, in PEM.
    pub(crate) fn generate(now: Timestamp) -> Result<(String, String), Failure> {
        let key = KeyPair::generate().map_err(invalid)?;
        let mut params = params(Vec::new(), now, now + AUTHORITY_LIFETIME)?;
        // A machine may trust several installations, and Firefox confuses authorities of one name.
        let id = hex::encode(&Sha256::digest(key.der_bytes())[..4]);
        params.distinguished_name.push(DnType::CommonName, format!("bko-install apps {id}"));
        params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
        params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
        Ok((params.self_signed(&key).map_err(invalid)?.pem(), key.serialize_pem()))
    }

    pub(crate) fn read(certificate: &[u8], key: &[u8]) -> Result<Self, Failure> {
        let pair = Pair::read(certificate, key)?;
        let own = pair::parse(&pair.chain[0])?;
        if !own.is_ca() || own.key_usage().ok().flatten().is_some_and(|usage| !usage.value.key_cert_sign()) {
            return Err(invalid(
                "the certificate is not allowed to sign others: expected CA:TRUE and the usage keyCertSign",
            ));
        }
        let signer = Key::new(pair.signer.clone()).filter(|key| key.algorithm() != &rcgen::PKCS_ED25519);
        let signer = signer.ok_or_else(|| {
            invalid("browsers do not accept signatures from this key type: expected RSA, P-256 or P-384")
        })?;
        let issuer = Issuer::from_ca_cert_der(&pair.chain[0].as_slice().into(), signer).map_err(invalid)?;
        let is_intermediate = |der: &&Vec<u8>| pair::parse(der).is_ok_and(|it| it.subject() != it.issuer());
        let intermediates = pair.chain.iter().filter(is_intermediate);
        let intermediates = intermediates.map(|der| pem::encode(pem::CERTIFICATE, der)).collect();
        Ok(Self { pair, issuer, intermediates })
    }

    /// A certificate with a new key. It does not outlive the authority.
    pub(crate) fn sign(&self, host: &str, now: Timestamp) -> Result<Pair, Failure> {
        if self.pair.is_valid(now).is_err() {
            let Pair { not_before, not_after, .. } = self.pair;
            return Err(invalid(format!("the CA is valid only from {not_before} to {not_after}")));
        }
        let mut params = params(vec![host.to_owned()], now, (now + LEAF_LIFETIME).min(self.pair.not_after))?;
        if host.len() <= LONGEST_COMMON_NAME {
            params.distinguished_name.push(DnType::CommonName, host);
        }
        params.is_ca = IsCa::ExplicitNoCa;
        params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
        params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth];
        params.use_authority_key_identifier_extension = true;
        let key = KeyPair::generate().map_err(invalid)?;
        let leaf = params.signed_by(&key, &self.issuer).map_err(invalid)?;
        self.verify(leaf.der(), now)
            .map_err(|error| invalid(format!("clients would reject the CA's certificate for {host:?}: {error}")))?;
        Pair::read((leaf.pem() + self.intermediates.as_str()).as_bytes(), key.serialize_pem().as_bytes())
    }

    /// A user's authority may be limited to other names, or have a subject that `rcgen` does not write back exactly.
    fn verify(&self, leaf: &CertificateDer<'_>, now: Timestamp) -> Result<(), rustls::Error> {
        let mut roots = RootCertStore::empty();
        roots.add(self.pair.chain[0].as_slice().into())?;
        let now = UnixTime::since_unix_epoch(now.as_duration().unsigned_abs());
        let algorithms = rustls::crypto::ring::default_provider().signature_verification_algorithms.all;
        let leaf = ParsedCertificate::try_from(leaf)?;
        rustls::client::verify_server_cert_signed_by_trust_anchor(&leaf, &roots, &[], now, algorithms)
    }
}

#[cfg(test)]
mod tests {
    use rcgen::{GeneralSubtree, NameConstraints};

    use super::*;
    use crate::pair::tests::{DAY, RSA, SEC1, now, self_signed};

    fn made(change: impl FnOnce(&mut CertificateParams)) -> Result<Authority, Failure> {
        let (certificate, key) = self_signed(&[], |params| {
            params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
            change(params);
        });
        Authority::read(certificate.as_bytes(), key.as_bytes())
    }

    #[test]
    fn a_leaf_has_what_browsers_demand() {
        let (certificate, key) = Authority::generate(now()).unwrap();
        let authority = Authority::read(certificate.as_bytes(), key.as_bytes()).unwrap();
        for host in ["a.example.com", "*.apps.localhost", &format!("{0}.{0}.example", "x".repeat(60))] {
            let signed = authority.sign(host, now()).unwrap();
            assert_eq!((signed.serves(host), signed.is_valid(now() - BACKDATED)), (Ok(()), Ok(())));
            assert_eq!((signed.not_after, signed.chain.len()), (now() + DAY * 90, 1));
            let leaf = pair::parse(&signed.chain[0]).unwrap();
            assert!(leaf.extended_key_usage().unwrap().unwrap().value.server_auth && !leaf.is_ca());
            assert_eq!(leaf.subject().iter_common_name().count(), usize::from(host.len() <= 64));
        }
    }

    #[test]
    fn a_leaf_does_not_outlive_its_authority() {
        let authority = made(|_| {}).unwrap();
        let end = authority.pair.not_after;
        assert_eq!(authority.sign("a.example", end - DAY).unwrap().not_after, end);
        assert_eq!(authority.sign("a.example", end).err().unwrap().reason, Reason::InvalidAuthority);
    }

    #[test]
    fn an_authority_of_openssl_signs() {
        for file in [RSA, SEC1] {
            let authority = Authority::read(file.as_bytes(), b"").unwrap();
            assert_eq!(authority.sign("a.example", authority.pair.not_before).unwrap().serves("a.example"), Ok(()));
        }
    }

    #[test]
    fn an_authority_signs_only_what_clients_would_accept() {
        assert!(made(|params| params.is_ca = IsCa::NoCa).err().unwrap().message.contains("CA:TRUE"));
        let permitted_subtrees = vec![GeneralSubtree::DnsName("corp.example".into())];
        let only = NameConstraints { permitted_subtrees, excluded_subtrees: Vec::new() };
        let authority = made(|params| params.name_constraints = Some(only)).unwrap();
        assert!(authority.sign("a.corp.example", now()).is_ok());
        assert!(authority.sign("a.example", now()).err().unwrap().message.contains("clients would reject"));
    }
}
