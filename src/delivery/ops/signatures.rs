//! Signs packages, and verifies their signatures. IO: the registry.

use bko_registry::{Client, Digest, Reference};
use bko_signature::{Attached, Form, SignError, Signed, Signer, SigningKey, Trust, VerifyError};
use serde::Serialize;

use super::{Failure, Notice, Notify, refused, registry_failure};

/// A signature of a package.
#[derive(Debug, Serialize)]
pub struct Signature {
    /// `REPOSITORY@DIGEST`.
    pub reference: String,
    digest: Digest,
    /// Who has signed.
    pub signer: Signer,
    /// How it is stored.
    pub form: Form,
    /// After signing: whether the registry lacked it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub changed: Option<bool>,
}

/// Signs the package that a digest or tag names.
pub async fn sign(
    client: &Client,
    named: &Reference,
    key: &SigningKey,
    form: Form,
    notify: Notify<'_>,
) -> Result<Signature, Failure> {
    let client = client.writer();
    let digest = digest(&client, named).await?;
    let attached = match bko_signature::sign_and_confirm(&client, &named.repository, &digest, key, form).await {
        Err(SignError::Registry(error)) => return Err(registry_failure(error)),
        other => other?,
    };
    if attached == Attached::Unlisted {
        let text = "the registry has stored the signature, but does not list it yet; verify in a minute";
        notify(Notice::Warning(text.to_owned()));
    }
    if named.digest.is_none() {
        notify(Notice::Warning("a tag can move; sign the digest that `pkg push` printed".to_owned()));
    }
    let (reference, changed) = (named.repository.at(&digest).to_string(), Some(attached != Attached::Unchanged));
    Ok(Signature { reference, digest, signer: key.signer(), form, changed })
}

/// Finds a trusted signature, or refuses.
pub async fn verify(client: &Client, named: &Reference, trust: &Trust) -> Result<Signature, Failure> {
    let digest = digest(client, named).await?;
    let pinned = named.repository.at(&digest);
    match bko_signature::verify(client, &named.repository, &digest, trust).await {
        Ok(Signed { signer, form }) => {
            Ok(Signature { reference: pinned.to_string(), digest, signer, form, changed: None })
        }
        Err(VerifyError::Lookup(error)) => {
            let failure = registry_failure(error);
            let error = failure.error.map(|error| error.context(format!("cannot look up the signatures of {pinned}")));
            Err(Failure { error, ..failure })
        }
        Err(VerifyError::Unsigned) => {
            // A mistyped repository has no signatures either.
            client.resolve(&pinned).await.map_err(registry_failure)?;
            Err(refused(format!("{pinned} is not signed"))
                .hint("sign the package with `bko-install pkg sign`; `pkg copy` also copies signatures"))
        }
        Err(why) => Err(refused(format!("{pinned} has no trusted signature: {why}"))
            .hint("`bko-install pkg inspect` shows who claims to have signed it")),
    }
}

/// The digest that is named, else the one that the tag has now.
async fn digest(client: &Client, named: &Reference) -> Result<Digest, Failure> {
    match &named.digest {
        Some(digest) => Ok(digest.clone()),
        None => client.resolve(named).await.map_err(registry_failure),
    }
}
