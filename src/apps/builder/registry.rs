//! What the Job itself asks of the registry. IO: reads an image that was pushed, and writes an index.

use std::time::Duration;

use bko_apps_core::api::BuildFailure;
use bko_apps_core::config::REGISTRY;
use bko_registry::{Client, Credentials, Descriptor, IMAGE_INDEX, Manifest, Reference, Settings};
use serde_json::Value;

use crate::farm::{Farm, Outage, read};
use crate::report::failure;

const TIMEOUT: Duration = Duration::from_secs(20);
const LARGEST_CONFIG: u64 = 4 << 20;

pub(crate) fn is_bundled(image: &str) -> bool {
    image.split('/').next() == Some(REGISTRY)
}

/// The name of a digest in the project's repository.
pub(crate) fn pinned(farm: &Farm<'_>, digest: &str) -> String {
    format!("{}@{digest}", farm.image.rsplit_once(':').map_or(&*farm.image, |(name, _)| name))
}

/// The manifest of an image that one daemon has pushed, and its configuration.
pub(crate) async fn image(farm: &mut Farm<'_>, name: &str) -> Result<(Descriptor, Value), BuildFailure> {
    let client = client(farm)?;
    patiently(farm, "read the image that was pushed", || fetch(&client, name)).await
}

/// Writes an index under the tag of the build, and returns its digest.
pub(crate) async fn put(farm: &mut Farm<'_>, index: &Manifest) -> Result<String, BuildFailure> {
    let (client, name) = (client(farm)?, farm.order.image.clone());
    patiently(farm, "push the index of the images", || store(&client, &name, index)).await
}

fn client(farm: &Farm<'_>) -> Result<Client, BuildFailure> {
    let settings = Settings { authorities: read(&farm.path("trust/ca.pem"))?.into_bytes(), ..Settings::default() };
    let credentials = Credentials::from_pull_secret(read(&farm.path("docker/config.json"))?.as_bytes());
    Client::new(settings, credentials.unwrap_or_default()).map_err(|error| failure("JobFailed", error.to_string()))
}

/// Waits for the bundled registry, which a collection restarts.
async fn patiently<T, F: Future<Output = anyhow::Result<T>>>(
    farm: &mut Farm<'_>,
    what: &str,
    request: impl Fn() -> F,
) -> Result<T, BuildFailure> {
    let mut outage = Outage::default();
    loop {
        let why = match farm.unless_stopped(tokio::time::timeout(TIMEOUT, request())).await? {
            Ok(Ok(answer)) => return Ok(answer),
            Ok(Err(error)) => error.to_string(),
            Err(_) => "the registry did not respond in time".into(),
        };
        let failed = failure("RegistryUnavailable", format!("cannot {what}: {why}"));
        if !is_bundled(&farm.image) {
            return Err(failed);
        }
        farm.wait_out(&mut outage, failed).await?;
    }
}

async fn fetch(client: &Client, name: &str) -> anyhow::Result<(Descriptor, Value)> {
    let reference: Reference = name.parse()?;
    let mut found = client.manifest(&reference).await?;
    // With attestations it is an index, in which they follow the image.
    if let Some(entry) = found.manifest.manifests.first() {
        let entry = reference.repository.at(&entry.digest);
        found = client.manifest(&entry).await?;
    }
    let config = found.manifest.config.ok_or_else(|| anyhow::anyhow!("it has no configuration"))?;
    let config = client.blob(&reference.repository, &config, LARGEST_CONFIG).await?;
    Ok((found.descriptor, bko_base::json::from_slice(&config)?))
}

async fn store(client: &Client, name: &str, index: &Manifest) -> anyhow::Result<String> {
    let Reference { repository, tag, .. } = name.parse()?;
    let kind = index.media_type.as_deref().unwrap_or(IMAGE_INDEX);
    Ok(client.put_manifest(&repository, tag.as_deref(), kind, index.to_bytes().into()).await?.to_string())
}
