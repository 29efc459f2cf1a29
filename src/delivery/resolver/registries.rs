//! The resolver that asks real registries: locate, verify, fetch, and read the image's user.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, Weak};
use std::time::Duration;

use anyhow::Context as _;
use async_trait::async_trait;
use bko_base::printable;
use bko_delivery_core::config::{Config, SignatureMode, Signatures};
use bko_delivery_core::package::{Allowance, Package, repository, tag, versions};
use bko_registry::{Client, Credentials, Digest, Error, Reference, Repository, Settings};
use bko_runtime::lock;
use bko_signature::{Trust, VerifyError};
use serde_json::Value;
use tokio::sync::Semaphore;
use tokio::time::timeout;

use super::credentials::Chain;
use super::{Class, Failure, Request, Resolve, Resolved, Verification, reason};
use crate::package;

/// How long one package may take once it is its turn.
const PACKAGE_LIMIT: Duration = Duration::from_secs(120);

/// How long the image's configuration may take. Nodes may reach a registry that the server does not.
const IMAGE_LIMIT: Duration = Duration::from_secs(30);

/// Resolves packages for all cells.
pub struct Resolver {
    kube: kube::Client,
    config: Arc<Config>,
    namespace: String,
    client: Client,
    /// Of cells with a policy of their own, by namespace.
    trusts: BTreeMap<String, Trust>,
    default_trust: Trust,
    /// Packages wait here by registry, so that a burst does not time out as a whole.
    turns: InUse<Semaphore>,
    /// By repository and digest. By digest alone, a tenant's registry could claim another tenant's package.
    packages: InUse<Package>,
    /// By the namespace of the cell.
    allowances: Mutex<BTreeMap<String, Allowance>>,
}

impl Resolver {
    /// `namespace` is the server's own.
    ///
    /// # Errors
    /// A key, a trusted root, an authority or a mirror of the configuration is not valid.
    pub fn new(kube: kube::Client, config: Arc<Config>, namespace: &str) -> anyhow::Result<Self> {
        let registries = config.registries.clone();
        let settings = Settings {
            authorities: registries.ca_bundle.into_bytes(),
            plain_http: registries.http,
            mirrors: registries.mirrors,
            concurrency: registries.concurrency,
            rate: registries.rate,
            // The controller asks again, and shows the failure meanwhile.
            attempts: 2,
        };
        let client = Client::new(settings, Credentials::default()).context("registries")?;
        let mut trusts = BTreeMap::new();
        for (cell, own) in config.cells.iter().filter_map(|cell| Some((cell, cell.signatures.as_ref()?))) {
            trusts.insert(cell.namespace.clone(), trust(own).with_context(|| format!("cell \"{}\"", cell.name))?);
        }
        let (default_trust, namespace) = (trust(&config.signatures)?, namespace.to_owned());
        let (turns, packages) = (InUse(Mutex::default()), InUse(Mutex::default()));
        Ok(Self {
            kube,
            config,
            namespace,
            client,
            trusts,
            default_trust,
            turns,
            packages,
            allowances: Mutex::default(),
        })
    }

    async fn package(&self, request: &Request, wanted: &Reference) -> Result<(Resolved, Chain), Failure> {
        let chain = Chain::read(&self.kube, &self.config, &self.namespace, request).await?;
        let (names, secrets): (Vec<String>, Vec<Credentials>) = self.fitting(&chain, wanted).into_iter().unzip();
        let located = self.locate(secrets, wanted).await;
        let (client, digest) = located.map_err(|error| explained(error, &names, &chain.skipped))?;
        // A pinned digest runs even if its tag is gone or cannot be read.
        let tagged = match wanted.digest {
            Some(_) => client.resolve(&Reference { digest: None, ..wanted.clone() }).await.ok(),
            None => None,
        };
        let tag_moved = tagged.filter(|tagged| *tagged != digest).map(|tagged| tagged.to_string());
        let verification = self.verify(&client, &request.namespace, &wanted.repository, &digest).await?;
        let package = self.fetch(&client, &wanted.repository.at(&digest)).await?;
        if wanted.digest.is_none() {
            identify(request, &package)?;
        }
        self.admit(&request.namespace, &package)?;
        Ok((Resolved { package, verification, tag_moved, image_user: None }, chain))
    }

    fn admit(&self, namespace: &str, package: &Arc<Package>) -> Result<(), Failure> {
        let mut allowances = lock(&self.allowances);
        let admitted = allowances.entry(namespace.to_owned()).or_default().admit(package);
        admitted.map_err(|why| Failure::new(Class::Passing, reason::PULL_FAILED, why))
    }

    /// The secrets that have a login for the repository or a mirror of it, with their names.
    fn fitting(&self, chain: &Chain, wanted: &Reference) -> Vec<(String, Credentials)> {
        let mut places = self.client.mirrors(&wanted.repository);
        places.push(wanted.repository.clone());
        chain.secrets.iter().filter(|(_, secret)| places.iter().any(|place| secret.covers(place))).cloned().collect()
    }

    /// Tries each secret, then none. Success also shows that this tenant may read what is cached.
    async fn locate(&self, secrets: Vec<Credentials>, wanted: &Reference) -> Result<(Client, Digest), Error> {
        let mut refusal = None;
        for credentials in secrets {
            let client = self.client.with_credentials(credentials);
            match client.resolve(wanted).await {
                Ok(digest) => return Ok((client, digest)),
                Err(error) if error.is_not_found() => refusal = Some(error),
                Err(error) if is_denial(&error) => refusal = refusal.or(Some(error)),
                Err(error) => return Err(error),
            }
        }
        let client = self.client.with_credentials(Credentials::default());
        match client.resolve(wanted).await {
            Ok(digest) => Ok((client, digest)),
            Err(error) if error.is_not_found() || is_denial(&error) => Err(refusal.unwrap_or(error)),
            Err(error) => Err(error),
        }
    }

    async fn verify(
        &self,
        client: &Client,
        namespace: &str,
        repository: &Repository,
        digest: &Digest,
    ) -> Result<Verification, Failure> {
        let mode = self.config.signatures_at(namespace).mode;
        if mode == SignatureMode::Off {
            return Ok(Verification::Off);
        }
        let trust = self.trusts.get(namespace).unwrap_or(&self.default_trust);
        match bko_signature::verify(client, repository, digest, trust).await {
            Ok(signed) => Ok(Verification::Signed(signed.signer.to_string())),
            Err(error) if mode == SignatureMode::Warn => Ok(Verification::Warning(unverified(digest, error))),
            Err(error) => Err(unverified(digest, error)),
        }
    }

    async fn fetch(&self, client: &Client, pinned: &Reference) -> Result<Arc<Package>, Failure> {
        let key = pinned.to_string();
        if let Some(known) = self.packages.get(&key) {
            return Ok(known);
        }
        match package::fetch(client, pinned).await {
            Ok(package) => Ok(self.packages.share(&key, package)),
            Err(package::Error::Registry(error)) => Err(error.into()),
            Err(package::Error::Package(error)) => {
                let message = printable::line(&format!("\"{pinned}\": {error}"), 1000);
                Err(Failure::new(Class::Permanent, reason::INVALID_PACKAGE, message))
            }
        }
    }

    /// `None` if the server cannot expect to read it. `beside`: it is on the registry that has just given the package.
    async fn image_user(&self, chain: &Chain, package: &Package, beside: bool) -> Result<Option<String>, Failure> {
        let Some(image) = package.pinned_image().and_then(|image| image.parse::<Reference>().ok()) else {
            return Ok(None);
        };
        let host = image.repository.host().to_owned();
        let slow = |_| Err(Error::Unreachable { host, why: format!("no image within {IMAGE_LIMIT:?}") });
        match timeout(IMAGE_LIMIT, self.read_user(chain, &image)).await.unwrap_or_else(slow) {
            // "Unknown" holds for the whole generation, and would let an image through that runs as root.
            Err(error) if is_outage(&error, beside) => {
                let message = format!("cannot read the user of the package's image: {error}");
                Err(Failure { message, ..error.into() })
            }
            read => Ok(read.ok().flatten()),
        }
    }

    async fn read_user(&self, chain: &Chain, image: &Reference) -> Result<Option<String>, Error> {
        let secrets = self.fitting(chain, image).into_iter().map(|(_, secret)| secret).collect();
        let (client, _) = self.locate(secrets, image).await?;
        let mut manifest = client.manifest(image).await?.manifest;
        if let Some(entry) = manifest.image_for("amd64").or(manifest.image_for("arm64")).cloned() {
            manifest = client.manifest(&image.repository.at(&entry.digest)).await?.manifest;
        }
        let Some(config) = manifest.config else { return Ok(None) };
        let config = bko_base::json::from_slice::<Value>(&client.blob(&image.repository, &config, 1 << 20).await?).ok();
        Ok(config.map(|config| printable::line(config["config"]["User"].as_str().unwrap_or_default(), 100)))
    }
}

#[async_trait]
impl Resolve for Resolver {
    async fn resolve(&self, request: &Request) -> Result<Resolved, Failure> {
        let wanted = reference(request)?;
        let host = wanted.repository.host();
        let turns = self.turns.share(host, Semaphore::new(self.config.registries.concurrency));
        let turn = turns.acquire().await;
        let slow =
            |_| Error::Unreachable { host: host.to_owned(), why: format!("no package within {PACKAGE_LIMIT:?}") };
        let (mut resolved, chain) = timeout(PACKAGE_LIMIT, self.package(request, &wanted)).await.map_err(slow)??;
        // An image on another registry must not hold up the packages of this one.
        let beside = resolved.package.pinned_image().is_some_and(|image| image.split('/').next() == Some(host));
        let _turn = beside.then_some(turn);
        resolved.image_user = self.image_user(&chain, &resolved.package, beside).await?;
        Ok(resolved)
    }
}

fn reference(request: &Request) -> Result<Reference, Error> {
    let digest = request.digest.as_deref().map(str::parse).transpose()?;
    Ok(Reference { digest, ..request.repository.parse::<Repository>()?.tagged(&request.tag)? })
}

/// A signature covers a digest and no tag. Whoever may push could else put any signed package in another's place.
fn identify(request: &Request, package: &Package) -> Result<(), Failure> {
    let path = repository("", package.namespace(), package.name());
    let is_of_team = request.team.is_none() || request.team.as_deref() == package.namespace();
    let asked = request.tag.trim_start_matches('v');
    // A tag such as `stable` promises no version.
    let is_version =
        asked == tag(package.version().trim_start_matches('v')) || versions(&[asked.to_owned()]).is_empty();
    if request.repository.ends_with(&path) && is_of_team && is_version {
        return Ok(());
    }
    let message = format!(
        "\"{}:{}\" contains a different package, {:?} in version {:?}: find out who set the tag, and set \
             spec.package.digest to the digest that should run",
        request.repository,
        request.tag,
        &path[1..],
        package.version()
    );
    Err(Failure::new(Class::Permanent, reason::INVALID_PACKAGE, printable::line(&message, 1000)))
}

pub(crate) fn trust(signatures: &Signatures) -> anyhow::Result<Trust> {
    let mut trust = Trust::default();
    for (at, key) in signatures.keys.iter().enumerate() {
        trust.add_key(&format!("signatures.keys[{at}]"), key)?;
    }
    for identity in &signatures.identities {
        trust.add_identity(&identity.issuer, &identity.subject, &signatures.trusted_root)?;
    }
    Ok(trust)
}

fn is_denial(error: &Error) -> bool {
    matches!(error.status(), Some(401 | 403))
}

/// Whether asking again should help. Silence may last, unless the same registry has just answered.
fn is_outage(error: &Error, has_answered: bool) -> bool {
    match error {
        Error::Unreachable { .. } | Error::Protocol { .. } => has_answered,
        Error::Cut { .. } => true,
        _ => matches!(error.status(), Some(408 | 429 | 500 | 502..)),
    }
}

/// Adds how to mend it in a cluster.
fn explained(error: Error, tried: &[String], skipped: &[String]) -> Failure {
    let advice = match tried {
        _ if matches!(error, Error::Tls { .. }) => "see the values registries.caBundle and registries.http".to_owned(),
        _ if !is_denial(&error) => return error.into(),
        [] => "no pull secret has credentials for this registry: add one to spec.imagePullSecrets".to_owned(),
        _ => format!("tried the pull secrets {}", tried.join(", ")),
    };
    let message = [&[error.to_string(), advice], skipped].concat().join("; ");
    Failure { message, ..error.into() }
}

fn unverified(digest: &Digest, error: VerifyError) -> Failure {
    match error {
        VerifyError::Lookup(error) => {
            let message = format!("cannot look up the signatures of {digest}: {error}");
            Failure { class: Class::Passing, reason: reason::SIGNATURE_LOOKUP_FAILED, message, ..error.into() }
        }
        // Signing follows the push, so a signature may still come.
        VerifyError::Unsigned => Failure::new(
            Class::Passing,
            reason::UNSIGNED,
            format!("{digest} is not signed: run `bko-install pkg sign`"),
        ),
        VerifyError::Refused(_) => {
            let message = printable::line(&format!("{digest}: {error}"), 1000);
            Failure::new(Class::Permanent, reason::SIGNATURE_REFUSED, message)
        }
    }
}

/// Shares a value for as long as somebody holds it. So tenants cannot make it grow beyond their objects.
struct InUse<T>(Mutex<BTreeMap<String, Weak<T>>>);

impl<T> InUse<T> {
    fn get(&self, key: &str) -> Option<Arc<T>> {
        lock(&self.0).get(key)?.upgrade()
    }

    /// The value in use, or else `new`.
    fn share(&self, key: &str, new: T) -> Arc<T> {
        let mut all = lock(&self.0);
        all.get(key).and_then(Weak::upgrade).unwrap_or_else(|| {
            let new = Arc::new(new);
            all.retain(|_, value| value.strong_count() > 0);
            all.insert(key.to_owned(), Arc::downgrade(&new));
            new
        })
    }
}
