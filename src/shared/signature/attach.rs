//! Signs a digest and stores the signature beside it. IO: reads and writes the registry.

use bko_registry::{Blob, Client, Descriptor, Digest, EMPTY_JSON, Error, IMAGE_MANIFEST, Manifest, Repository, Stored};
use serde_json::json;

use crate::format::{self, BUNDLE, PREDICATE_ANNOTATION, SIGN_PREDICATE};
use crate::lookup::Search;
use crate::{Form, SigningKey, Trust, VerifyError};

const IMAGE_CONFIG: &str = "application/vnd.oci.image.config.v1+json";
/// A tag has no compare-and-swap, so another signer may overwrite it.
const ATTEMPTS: usize = 3;

/// Why a digest was not signed.
#[derive(Debug, thiserror::Error)]
pub enum SignError {
    /// The registry failed.
    #[error("cannot store the signature")]
    Registry(#[source] Error),
    /// ECDSA needs randomness.
    #[error("the system provides no random numbers")]
    Random,
    /// The signature was not there when it was read back.
    #[error("the registry accepted the signature but does not list it; verify again later, or use the other form")]
    Lost,
}

/// What signing did.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Attached {
    /// Nothing: this key has signed the digest in this form already.
    Unchanged,
    /// The signature is stored, and verifiers find it.
    Listed,
    /// The registry has taken the signature as a referrer, and does not list it yet.
    Unlisted,
}

/// Signs `digest`. Returns false, and writes nothing, if this key has signed it in this form already.
///
/// # Errors
/// [`SignError`].
pub async fn sign(
    client: &Client,
    repository: &Repository,
    digest: &Digest,
    key: &SigningKey,
    form: Form,
) -> Result<bool, SignError> {
    Ok(Box::pin(sign_and_confirm(client, repository, digest, key, form)).await? != Attached::Unchanged)
}

/// Like [`sign`], and tells whether verifiers find the signature yet.
///
/// # Errors
/// [`SignError`].
pub async fn sign_and_confirm(
    client: &Client,
    repository: &Repository,
    digest: &Digest,
    key: &SigningKey,
    form: Form,
) -> Result<Attached, SignError> {
    let (client, own) = (&client.writer(), Trust::only(&key.public));
    let subject = client.manifest(&repository.at(digest)).await.map_err(SignError::Registry)?.descriptor;
    let (layer, content) = format::write(form, repository, digest, key)?;
    let (mut written, mut is_kept) = (0, false);
    loop {
        match Box::pin(Search::new(client, repository, digest, &[form]).believed(&own)).await {
            Ok(_) => return Ok(if written > 0 { Attached::Listed } else { Attached::Unchanged }),
            Err(VerifyError::Lookup(error)) => return Err(SignError::Registry(error)),
            // Quay caches a list of referrers for a minute, and our first look has filled that cache.
            Err(_) if is_kept => return Ok(Attached::Unlisted),
            Err(_) if written == ATTEMPTS => return Err(SignError::Lost),
            Err(_) => written += 1,
        }
        client.put_blob(repository, &layer, Blob::Bytes(content.clone().into())).await.map_err(SignError::Registry)?;
        let stored = Box::pin(attach(client, repository, &subject, &layer, form)).await.map_err(SignError::Registry)?;
        is_kept = stored.is_referrer
            && client.find(&repository.at(&stored.digest)).await.map_err(SignError::Registry)?.is_some();
    }
}

async fn attach(
    client: &Client,
    repository: &Repository,
    subject: &Descriptor,
    layer: &Descriptor,
    form: Form,
) -> Result<Stored, Error> {
    let (tag, (mut manifest, config)) = match form {
        Form::Bundle => (None, referrer(subject, layer)),
        Form::Tag => {
            let reference = format::tag(repository, &subject.digest);
            let earlier = match client.manifest(&reference).await {
                Ok(fetched) => fetched.manifest.layers,
                Err(error) if error.is_not_found() => Vec::new(),
                Err(error) => return Err(error),
            };
            (reference.tag, image(earlier, layer))
        }
    };
    let descriptor = Descriptor::of(if tag.is_some() { IMAGE_CONFIG } else { EMPTY_JSON }, config.as_bytes());
    client.put_blob(repository, &descriptor, Blob::Bytes(config.into())).await?;
    manifest.config = Some(descriptor);
    manifest.media_type = Some(IMAGE_MANIFEST.to_owned());
    client.store_manifest(repository, tag.as_deref(), IMAGE_MANIFEST, manifest.to_bytes().into()).await
}

/// The manifest of a bundle, and its config.
fn referrer(subject: &Descriptor, layer: &Descriptor) -> (Manifest, String) {
    let annotations = [("dev.sigstore.bundle.content", "dsse-envelope"), (PREDICATE_ANNOTATION, SIGN_PREDICATE)];
    let manifest = Manifest {
        artifact_type: Some(BUNDLE.to_owned()),
        layers: vec![layer.clone()],
        subject: Some(Descriptor::new(&subject.media_type, subject.digest.clone(), subject.size)),
        annotations: annotations.map(|(name, value)| (name.to_owned(), value.to_owned())).into(),
        ..Manifest::default()
    };
    (manifest, "{}".to_owned())
}

/// The manifest at the tag with one more signature, and its config.
fn image(mut layers: Vec<Descriptor>, layer: &Descriptor) -> (Manifest, String) {
    layers.retain(|earlier| earlier.annotations != layer.annotations);
    layers.push(layer.clone());
    let digests: Vec<_> = layers.iter().map(|layer| layer.digest.as_str()).collect();
    let config = json!({"architecture": "", "os": "", "config": {}, "rootfs": {"type": "layers", "diff_ids": digests}});
    (Manifest { layers, ..Manifest::default() }, config.to_string())
}
