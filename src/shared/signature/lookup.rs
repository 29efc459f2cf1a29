//! Finds the signatures of a digest, one at a time, and has them judged. IO: reads the registry.

use bko_registry::{Client, Descriptor, Digest, EMPTY_JSON, Error, Repository};

use crate::format::{self, SIMPLE_SIGNING, Signature};
use crate::{Form, Refusal, Signed, Trust};

/// Whoever can push can attach anything. These bound what that costs a verifier, for each form.
const MOST_SIGNATURES: usize = 100;
const MOST_BYTES: u64 = 1 << 20;
/// How many reasons a message tells.
const MOST_REASONS: usize = 3;

/// Why a digest does not count as signed.
#[derive(Debug, thiserror::Error)]
pub enum VerifyError {
    /// The registry did not tell. The digest may well be signed.
    #[error("cannot look up signatures")]
    Lookup(#[source] Error),
    /// Every lookup was answered, and found nothing.
    #[error("no signature was found")]
    Unsigned,
    /// There are signatures, and none is believed.
    #[error("{}", reasons(.0))]
    Refused(Vec<Refusal>),
}

fn reasons(refusals: &[Refusal]) -> String {
    let mut reasons: Vec<_> = refusals.iter().take(MOST_REASONS).map(ToString::to_string).collect();
    if refusals.len() > MOST_REASONS {
        reasons.push(format!("and {} more", refusals.len() - MOST_REASONS));
    }
    reasons.join("; ")
}

/// Returns the first signature of `digest` that `trust` believes.
///
/// # Errors
/// [`VerifyError`]. A failed lookup outranks all refusals, since it may hide the one good signature.
pub async fn verify(
    client: &Client,
    repository: &Repository,
    digest: &Digest,
    trust: &Trust,
) -> Result<Signed, VerifyError> {
    let (origin, forms) = (client.origin(), [Form::Bundle, Form::Tag]);
    match Box::pin(Search::new(client, repository, digest, &forms).believed(trust)).await {
        // A mirror's list may be older than the signature.
        Err(_) if !client.mirrors(repository).is_empty() => {
            Box::pin(Search::new(&origin, repository, digest, &forms).believed(trust)).await
        }
        verdict => verdict,
    }
}

/// Lists who claims to have signed `digest`. Nothing is verified.
///
/// # Errors
/// A lookup failed.
pub async fn claims(client: &Client, repository: &Repository, digest: &Digest) -> Result<Vec<Signed>, Error> {
    let mut search = Search::new(client, repository, digest, &[Form::Bundle, Form::Tag]);
    let mut claims = Vec::new();
    while let Some((form, signature)) = Box::pin(search.next()).await {
        if signature.vouches() {
            claims.push(Signed { signer: signature.claimed, form });
        }
    }
    search.failed.map_or(Ok(claims), Err)
}

/// A place that may hold signatures.
enum Place {
    Referrers,
    Referrer(Digest),
    Tag,
    Layer(Form, Box<Descriptor>),
}

pub(crate) struct Search<'a> {
    client: &'a Client,
    repository: &'a Repository,
    digest: &'a Digest,
    /// The last is visited first.
    places: Vec<Place>,
    refusals: Vec<Refusal>,
    failed: Option<Error>,
}

impl<'a> Search<'a> {
    pub(crate) fn new(client: &'a Client, repository: &'a Repository, digest: &'a Digest, forms: &[Form]) -> Self {
        let places = forms.iter().rev().map(|form| if *form == Form::Tag { Place::Tag } else { Place::Referrers });
        Self { client, repository, digest, places: places.collect(), refusals: Vec::new(), failed: None }
    }

    pub(crate) async fn believed(mut self, trust: &Trust) -> Result<Signed, VerifyError> {
        while let Some((form, signature)) = self.next().await {
            match trust.judge(&signature, self.digest) {
                Ok(signer) => return Ok(Signed { signer, form }),
                // An SBOM that arrives before the signature must not turn "unsigned" into a verdict.
                Err(_) if !signature.vouches() => {}
                Err(refusal) => self.refuse(refusal),
            }
        }
        Err(match self.failed {
            Some(error) => VerifyError::Lookup(error),
            None if self.refusals.is_empty() => VerifyError::Unsigned,
            None => VerifyError::Refused(self.refusals),
        })
    }

    async fn next(&mut self) -> Option<(Form, Signature)> {
        while let Some(place) = self.places.pop() {
            match self.visit(place).await {
                Ok(Some(found)) => return Some(found),
                Ok(None) => {}
                // An index of referrers outlives the manifests that garbage collection takes.
                Err(error) if error.is_not_found() => {}
                Err(error) => {
                    // One failure may concern one signature. After the second the registry is left in peace.
                    if self.failed.is_some() {
                        return None;
                    }
                    self.failed = Some(error);
                }
            }
        }
        None
    }

    async fn visit(&mut self, place: Place) -> Result<Option<(Form, Signature)>, Error> {
        match place {
            Place::Referrers => {
                let listed = self.client.referrers(self.repository, self.digest).await?;
                // An SBOM may be of any size and number. That must not turn "unsigned" into a verdict.
                let wanted = listed.into_iter().filter(|of| may_be_bundle(of) && format::may_vouch(&of.annotations));
                self.add(wanted.map(|of| Place::Referrer(of.digest)).collect());
            }
            Place::Referrer(digest) => {
                let manifest = self.client.manifest(&self.repository.at(&digest)).await?.manifest;
                // Not every list repeats the annotations.
                let may_vouch = format::may_vouch(&manifest.annotations);
                let bundle = manifest.layers.into_iter().find(|layer| may_vouch && is_bundle(&layer.media_type));
                self.places.extend(bundle.map(|layer| Place::Layer(Form::Bundle, Box::new(layer))));
            }
            Place::Tag => {
                let mut layers =
                    self.client.manifest(&format::tag(self.repository, self.digest)).await?.manifest.layers;
                layers.retain(|layer| layer.media_type == SIMPLE_SIGNING);
                self.add(layers.into_iter().map(|layer| Place::Layer(Form::Tag, Box::new(layer))).collect());
            }
            Place::Layer(_, layer) if layer.size > MOST_BYTES => {
                self.refuse(Refusal::unreadable("it is larger than 1 MiB"));
            }
            Place::Layer(form, layer) => {
                let read = match self.client.blob(self.repository, &layer, MOST_BYTES).await {
                    Err(error) if error.is_not_found() => {
                        Err(Refusal::unreadable("its blob is missing from the registry"))
                    }
                    bytes => Signature::read(form, &layer, &bytes?),
                };
                match read {
                    Ok(signature) => return Ok(Some((form, signature))),
                    Err(refusal) => self.refuse(refusal),
                }
            }
        }
        Ok(None)
    }

    fn add(&mut self, places: Vec<Place>) {
        if places.len() > MOST_SIGNATURES {
            self.refuse(Refusal::TooMany(MOST_SIGNATURES));
        }
        self.places.extend(places.into_iter().take(MOST_SIGNATURES).rev());
    }

    fn refuse(&mut self, refusal: Refusal) {
        if !self.refusals.contains(&refusal) {
            self.refusals.push(refusal);
        }
    }
}

fn is_bundle(media_type: &str) -> bool {
    media_type.starts_with("application/vnd.dev.sigstore.bundle")
}

/// Some registries and clients list a referrer by the type of its config, or by none.
fn may_be_bundle(referrer: &Descriptor) -> bool {
    referrer.artifact_type.as_deref().is_none_or(|listed| is_bundle(listed) || listed == EMPTY_JSON)
}
