//! Packages in folders, OCI layouts and registries.
//!
//! In: a source folder, a layout or a reference. Out: packages. IO: files, registries.

pub mod layout;
pub mod source;

use bko_delivery_core::package::{self, Blob, Config, Envelope, Package};
use bko_registry::{Bytes, Client, Descriptor, Reference, Repository};

/// Why a package cannot be fetched.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The registry did not deliver it.
    #[error(transparent)]
    Registry(#[from] bko_registry::Error),
    /// What it delivered is not a valid package.
    #[error(transparent)]
    Package(#[from] package::Error),
}

/// Fetches a package's metadata: its config and its manifests. A tag is read only once.
///
/// # Errors
/// See [`enum@Error`].
pub async fn fetch(client: &Client, reference: &Reference) -> Result<Package, Error> {
    let repository = &reference.repository;
    let envelope = Envelope::parse(&client.manifest(reference).await?.bytes)?;
    let config = Config::parse(&download(client, repository, &envelope.config).await?)?;
    let manifests = download(client, repository, &envelope.manifests).await?;
    let searched = match envelope.searched(&config)? {
        Some(content) => Some(download(client, repository, content).await?),
        None => None,
    };
    // A hostile package must not hold up the threads that serve the others.
    let read =
        tokio::task::spawn_blocking(move || Package::read(&envelope.digest, config, &manifests, searched.as_deref()));
    Ok(read
        .await
        .map_err(|error| package::Error::Malformed { part: "manifest layer", reason: error.to_string() })??)
}

/// The envelope has limited the blob's size.
async fn download(client: &Client, repository: &Repository, blob: &Blob) -> Result<Bytes, Error> {
    Ok(client.blob(repository, &descriptor(blob)?, blob.size).await?)
}

fn descriptor(blob: &Blob) -> Result<Descriptor, package::Error> {
    let malformed = |error| package::Error::Malformed { part: "OCI manifest", reason: format!("{error}") };
    Ok(Descriptor::new(&blob.media_type, blob.digest.parse().map_err(malformed)?, blob.size))
}
