//! The two forms of a signature, read and written. In and out: bytes. No IO.

use std::collections::BTreeMap;

use bko_registry::{Descriptor, Digest, Reference, Repository};
use serde_json::{Value, json};
use sigstore_types::{
    Bundle, DerCertificate, PayloadBytes, Sha256Hash, SignatureBytes, SignatureContent, Statement,
    VerificationMaterialContent,
};

use crate::refusal::printable;
use crate::{Form, Refusal, SignError, Signer, SigningKey, provider};

pub(crate) const BUNDLE: &str = "application/vnd.dev.sigstore.bundle.v0.3+json";
pub(crate) const SIMPLE_SIGNING: &str = "application/vnd.dev.cosign.simplesigning.v1+json";
pub(crate) const SIGN_PREDICATE: &str = "https://sigstore.dev/cosign/sign/v1";
const PROVENANCE_PREDICATE: &str = "https://slsa.dev/provenance/v1";
pub(crate) const PREDICATE_ANNOTATION: &str = "dev.sigstore.bundle.predicateType";
const IN_TOTO: &str = "application/vnd.in-toto+json";
const SIMPLE_TYPE: &str = "cosign container image signature";
const SIGNATURE_ANNOTATION: &str = "dev.cosignproject.cosign/signature";
const CERTIFICATE_ANNOTATION: &str = "dev.sigstore.cosign/certificate";
const VOUCHING: [&str; 3] = [SIGN_PREDICATE, PROVENANCE_PREDICATE, SIMPLE_TYPE];

/// Whether a referrer's annotations leave it possible that its bundle vouches.
pub(crate) fn may_vouch(annotations: &BTreeMap<String, String>) -> bool {
    annotations.get(PREDICATE_ANNOTATION).is_none_or(|announced| VOUCHING.contains(&announced.as_str()))
}

/// A signature of either form. Nothing of it is verified yet.
pub(crate) struct Signature {
    /// The bytes that were signed.
    pub(crate) message: Vec<u8>,
    pub(crate) value: SignatureBytes,
    pub(crate) claimed: Signer,
    /// The digests that the message names.
    pub(crate) digests: Vec<String>,
    /// The type of what the message says about them.
    pub(crate) statement: String,
    pub(crate) bundle: Option<Bundle>,
}

impl Signature {
    pub(crate) fn read(form: Form, layer: &Descriptor, bytes: &[u8]) -> Result<Self, Refusal> {
        provider::install();
        match form {
            Form::Bundle => Self::from_bundle(bytes),
            Form::Tag => Self::from_layer(&layer.annotations, bytes),
        }
    }

    /// Whether its author stands for the artefact, and does not merely report on it.
    pub(crate) fn vouches(&self) -> bool {
        VOUCHING.contains(&self.statement.as_str())
    }

    fn from_bundle(bytes: &[u8]) -> Result<Self, Refusal> {
        let bundle = Bundle::from_json(&String::from_utf8_lossy(bytes)).map_err(Refusal::unreadable)?;
        let envelope = match &bundle.content {
            SignatureContent::DsseEnvelope(envelope) if envelope.payload_type == IN_TOTO => envelope,
            _ => return Err(Refusal::unreadable("the bundle contains no in-toto statement")),
        };
        let statement: Statement = serde_json::from_slice(envelope.payload.as_bytes()).map_err(Refusal::unreadable)?;
        let claimed = match &bundle.verification_material.content {
            VerificationMaterialContent::PublicKey(key) => {
                Sha256Hash::from_base64(&key.hint).ok().map(|hash| Signer::Key { fingerprint: prefixed(&hash) })
            }
            _ => bundle.signing_certificate().and_then(subject),
        };
        Ok(Self {
            message: envelope.pae(),
            value: envelope.signature.sig.clone(),
            claimed: claimed.unwrap_or(Signer::Unnamed),
            digests: statement.subject.iter().filter_map(|of| of.digest.sha256.as_ref()).map(prefixed).collect(),
            statement: statement.predicate_type,
            bundle: Some(bundle),
        })
    }

    fn from_layer(annotations: &BTreeMap<String, String>, bytes: &[u8]) -> Result<Self, Refusal> {
        let value = annotations.get(SIGNATURE_ANNOTATION).ok_or_else(|| Refusal::unreadable("it has no value"))?;
        let payload: Value = serde_json::from_slice(bytes).map_err(Refusal::unreadable)?;
        let text = |path| payload.pointer(path).and_then(Value::as_str).map(str::to_owned);
        let certificate = annotations.get(CERTIFICATE_ANNOTATION).and_then(|pem| DerCertificate::from_pem(pem).ok());
        Ok(Self {
            message: bytes.to_vec(),
            value: SignatureBytes::from_base64(value).map_err(Refusal::unreadable)?,
            claimed: certificate.as_ref().and_then(subject).unwrap_or(Signer::Unnamed),
            digests: text("/critical/image/docker-manifest-digest").into_iter().collect(),
            statement: text("/critical/type").unwrap_or_default(),
            bundle: None,
        })
    }
}

fn subject(certificate: &DerCertificate) -> Option<Signer> {
    let certificate = sigstore_crypto::parse_certificate_info(certificate).ok()?;
    Some(Signer::Identity { subject: printable(&certificate.identity?), issuer: printable(&certificate.issuer?) })
}

pub(crate) fn prefixed(hash: &Sha256Hash) -> String {
    format!("sha256:{}", hash.to_hex())
}

/// Where the signatures of [`Form::Tag`] are.
pub(crate) fn tag(repository: &Repository, digest: &Digest) -> Reference {
    Reference { repository: repository.clone(), tag: Some(format!("sha256-{}.sig", digest.hex())), digest: None }
}

/// Signs a digest. Returns the layer that holds the signature, and its content.
pub(crate) fn write(
    form: Form,
    repository: &Repository,
    digest: &Digest,
    key: &SigningKey,
) -> Result<(Descriptor, Vec<u8>), SignError> {
    match form {
        Form::Bundle => bundle(digest, key).map(|bytes| (Descriptor::of(BUNDLE, &bytes), bytes)),
        Form::Tag => {
            let critical = json!({
                "identity": {"docker-reference": repository.to_string()},
                "image": {"docker-manifest-digest": digest.as_str()},
                "type": SIMPLE_TYPE,
            });
            let payload = json!({"critical": critical, "optional": null}).to_string().into_bytes();
            let annotations = [(SIGNATURE_ANNOTATION.to_owned(), key.sign(&payload)?.to_base64())].into();
            Ok((Descriptor { annotations, ..Descriptor::of(SIMPLE_SIGNING, &payload) }, payload))
        }
    }
}

fn bundle(digest: &Digest, key: &SigningKey) -> Result<Vec<u8>, SignError> {
    let statement = json!({
        "_type": Statement::TYPE_V1,
        "subject": [{"digest": {"sha256": digest.hex()}}],
        "predicateType": SIGN_PREDICATE,
        "predicate": {},
    });
    let payload = PayloadBytes::new(statement.to_string().into_bytes());
    let signature = key.sign(&sigstore_types::pae(IN_TOTO, payload.as_bytes()))?;
    let bundle = json!({
        "mediaType": BUNDLE,
        "verificationMaterial": {"publicKey": {"hint": key.public.fingerprint.to_base64()}},
        "dsseEnvelope": {"payload": payload, "payloadType": IN_TOTO, "signatures": [{"sig": signature}]},
    });
    Ok(bundle.to_string().into_bytes())
}
