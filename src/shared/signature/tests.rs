//! Each way in which a signature is believed or refused, without a registry.

use bko_registry::{Descriptor, Digest};
use ring::signature::{ECDSA_P256_SHA256_ASN1_SIGNING, EcdsaKeyPair};
use serde_json::{Value, json};
use sigstore_types::PayloadBytes;

use crate::format::{self, BUNDLE, Signature};
use crate::{Form, KeyError, Refusal, Signer, SigningKey, Trust, TrustError};

const ROOT: &str = include_str!("../../../tests/vectors/sigstore/trusted-root.json");
const PROVENANCE: &str = include_str!("../../../tests/vectors/sigstore/provenance.json");
const ATTESTATION: &str = include_str!("../../../tests/vectors/sigstore/attestation.json");
const DIGEST: &str = "sha256:a0cfc71271d6e278e57cd332ff957c3f7043fdda354c4cbb190a30d56efa01bf";
const ISSUER: &str = "https://token.actions.githubusercontent.com";
const SUBJECT: &str = "https://github.com/sigstore-conformance/extremely-dangerous-public-oidc-beacon\
    /.github/workflows/extremely-dangerous-oidc-beacon.yml@refs/heads/main";

fn key() -> SigningKey {
    let der = EcdsaKeyPair::generate_pkcs8(&ECDSA_P256_SHA256_ASN1_SIGNING, &ring::rand::SystemRandom::new());
    SigningKey::from_pkcs8(der.unwrap().as_ref()).unwrap()
}

fn signed(form: Form, key: &SigningKey) -> (Descriptor, String) {
    let (layer, bytes) = format::write(form, &"r.example/a".parse().unwrap(), &DIGEST.parse().unwrap(), key).unwrap();
    (layer, String::from_utf8(bytes).unwrap())
}

fn identity(issuer: &str, subject: &str, root: &str) -> Trust {
    let mut trust = Trust::default();
    trust.add_identity(ISSUER, "somebody@example.com", root).unwrap();
    trust.add_identity(issuer, subject, root).unwrap();
    trust
}

fn judge(trust: &Trust, bundle: &str, digest: &str) -> Result<Signer, Refusal> {
    let signature = Signature::read(Form::Bundle, &Descriptor::of(BUNDLE, b""), bundle.as_bytes())?;
    trust.judge(&signature, &digest.parse().unwrap())
}

fn edited(json: &str, path: &str, edit: impl Fn(&Value) -> Value) -> String {
    let mut document: Value = serde_json::from_str(json).unwrap();
    let value = document.pointer_mut(path).unwrap();
    *value = edit(value);
    document.to_string()
}

/// The bundle, with another digest forged into its statement.
fn forged(bundle: &str, digest: &Digest) -> String {
    edited(bundle, "/dsseEnvelope/payload", |payload| {
        let text = String::from_utf8(PayloadBytes::from_base64(payload.as_str().unwrap()).unwrap().into_bytes());
        json!(PayloadBytes::new(text.unwrap().replace(&DIGEST[7..], digest.hex()).into_bytes()))
    })
}

#[test]
fn a_bundle_holds_for_its_key_digest_and_payload_only() {
    let (signer, other) = (key(), Digest::of(b"other"));
    let (trust, (_, bundle)) = (Trust::only(&signer.public), signed(Form::Bundle, &signer));
    assert_eq!(judge(&trust, &bundle, DIGEST), Ok(signer.signer()));
    assert_eq!(judge(&trust, &bundle, other.as_str()), Err(Refusal::OtherDigest(DIGEST.into())));
    assert_eq!(judge(&trust, &forged(&bundle, &other), other.as_str()), Err(Refusal::ChangedPayload));
    for trust in [Trust::only(&key().public), Trust::default(), identity(ISSUER, SUBJECT, ROOT)] {
        assert_eq!(judge(&trust, &bundle, DIGEST), Err(Refusal::OtherSigner(signer.signer())));
    }
}

#[test]
fn a_signature_at_the_tag_holds_for_its_key_digest_and_payload_only() {
    let (signer, other) = (key(), Digest::of(b"other"));
    let (layer, payload) = signed(Form::Tag, &signer);
    let judge = |key: &SigningKey, payload: &str, digest: &str| {
        let signature = Signature::read(Form::Tag, &layer, payload.as_bytes())?;
        Trust::only(&key.public).judge(&signature, &digest.parse().unwrap())
    };
    assert_eq!(judge(&signer, &payload, DIGEST), Ok(signer.signer()));
    assert_eq!(judge(&signer, &payload, other.as_str()), Err(Refusal::OtherDigest(DIGEST.into())));
    assert_eq!(judge(&signer, &payload.replace(DIGEST, other.as_str()), other.as_str()), Err(Refusal::NoKeyVerifies));
    assert_eq!(judge(&key(), &payload, DIGEST), Err(Refusal::NoKeyVerifies));
}

#[test]
fn a_keyless_bundle_holds_for_its_identity_issuer_digest_and_payload_only() {
    let (trust, other) = (identity(ISSUER, SUBJECT, ROOT), Digest::of(b"other"));
    let signer = Signer::Identity { subject: SUBJECT.into(), issuer: ISSUER.into() };
    assert_eq!(judge(&trust, PROVENANCE, DIGEST), Ok(signer.clone()));
    assert_eq!(judge(&trust, PROVENANCE, other.as_str()), Err(Refusal::OtherDigest(DIGEST.into())));
    assert_eq!(judge(&trust, &forged(PROVENANCE, &other), other.as_str()), Err(Refusal::ChangedPayload));
    for (trust, refusal) in [
        (identity(ISSUER, SUBJECT.trim_end_matches("main"), ROOT), Refusal::OtherIdentity(SUBJECT.into())),
        (identity("https://gitlab.com", SUBJECT, ROOT), Refusal::OtherIssuer(ISSUER.into())),
        (Trust::only(&key().public), Refusal::OtherSigner(signer)),
    ] {
        assert_eq!(judge(&trust, PROVENANCE, DIGEST), Err(refusal));
    }
}

#[test]
fn a_root_must_have_been_valid_at_the_time_of_signing() {
    let expired = Err(Refusal::ExpiredRoot("2024-12-16T18:42:56Z".into()));
    for path in ["/certificateAuthorities/1/validFor", "/tlogs/0/publicKey/validFor"] {
        let root = edited(ROOT, path, |range| json!({"start": range["start"], "end": "2024-01-01T00:00:00Z"}));
        assert_eq!(judge(&identity(ISSUER, SUBJECT, &root), PROVENANCE, DIGEST), expired);
    }
}

#[test]
fn a_keyless_bundle_needs_its_true_log_entry() {
    for (path, value) in [("", json!([])), ("/0/integratedTime", json!("1734374577"))] {
        let bundle = edited(PROVENANCE, &format!("/verificationMaterial/tlogEntries{path}"), |_| value.clone());
        let verdict = judge(&identity(ISSUER, SUBJECT, ROOT), &bundle, DIGEST);
        assert!(matches!(verdict, Err(Refusal::Unconfirmed(_))), "{verdict:?}");
    }
}

#[test]
fn an_authentic_attestation_of_another_type_is_no_signature() {
    let subject = "https://github.com/prefix-dev/sigstore-example/.github/workflows/action.yaml@refs/heads/main";
    let digest = "sha256:54303491a8418fbed24344b513546182c29b43bf282ceb433af65e2299f9271f";
    let verdict = judge(&identity(ISSUER, subject, ROOT), ATTESTATION, digest);
    assert!(matches!(verdict, Err(Refusal::OtherStatement(_))), "{verdict:?}");
}

#[test]
fn a_key_file_cannot_ask_for_more_memory_than_cosign_does() {
    let json = json!({"kdf": {"name": "scrypt", "params": {"N": 1 << 30, "r": 8, "p": 1}, "salt": "AAAA"},
        "cipher": {"name": "nacl/secretbox", "nonce": "A".repeat(32)}, "ciphertext": "AAAA"});
    let (label, body) = ("ENCRYPTED SIGSTORE PRIVATE KEY", PayloadBytes::new(json.to_string().into()).to_base64());
    let pem = format!("-----BEGIN {label}-----\n{body}\n-----END {label}-----\n");
    assert_eq!(SigningKey::from_pem(&pem, b"").err(), Some(KeyError::Encryption));
    assert_eq!(Trust::default().add_key("k", &pem), Err(TrustError::KeyFormat("k".into())));
}

#[test]
fn an_identity_needs_all_its_parts() {
    assert_eq!(Trust::default().add_identity("", SUBJECT, ROOT), Err(TrustError::Incomplete));
    assert!(matches!(Trust::default().add_identity(ISSUER, SUBJECT, "no"), Err(TrustError::Root(_))));
}
