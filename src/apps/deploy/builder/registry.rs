//! What the Job itself asks of the registry. IO: logs in, reads an image that was pushed, and writes an index.

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use bko_apps_core::api::BuildFailure;
use bko_apps_core::config::REGISTRY;
use bko_registry::{Client, Credentials, Descriptor, IMAGE_INDEX, Manifest, Reference, Settings};
use serde_json::Value;
use tokio::task::JoinHandle;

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

/// A client that connects and logs in while the daemon builds, so that the pushed image can be read at once.
pub(crate) struct EarlyLogin {
    client: Arc<OnceLock<Client>>,
    task: JoinHandle<()>,
}

impl EarlyLogin {
    /// None if the image will not be read, or goes to an external registry, which the Job need not reach.
    pub(crate) fn begin(farm: &Farm<'_>) -> Option<Self> {
        if farm.order.settings.root == Some(true) || !is_bundled(&farm.image) {
            return None;
        }
        let (settings, credentials) = access(farm).ok()?;
        Some(Self::spawn(settings, credentials, farm.image.parse().ok()?))
    }

    /// A failure is left to the request that needs the answer.
    fn spawn(settings: Settings, credentials: Credentials, image: Reference) -> Self {
        let client = Arc::new(OnceLock::<Client>::new());
        let shared = Arc::clone(&client);
        let task = tokio::spawn(async move {
            let Ok(made) = Client::new(settings, credentials) else { return };
            let _ = shared.get_or_init(|| made).manifest(&image).await;
        });
        Self { client, task }
    }

    /// The client, as far as it has come. A login that hangs would hold up the next one, so it is given up.
    pub(crate) fn end(self) -> Option<Client> {
        self.task.abort();
        self.client.get().cloned()
    }
}

/// The manifest of an image that one daemon has pushed, and its configuration.
pub(crate) async fn image(farm: &mut Farm<'_>, name: &str) -> Result<(Descriptor, Value), BuildFailure> {
    let client = client(farm)?;
    patiently(farm, "read the image that was pushed", || fetch(&client, name)).await
}

/// Whether the registry confirms at once that the project has the image with this digest.
pub(crate) async fn has(farm: &mut Farm<'_>, digest: &str) -> Result<bool, BuildFailure> {
    let (client, name) = (client(farm)?, pinned(farm, digest));
    let answer = farm.unless_stopped(tokio::time::timeout(TIMEOUT, fetch(&client, &name))).await?;
    Ok(matches!(answer, Ok(Ok(_))))
}

/// Writes an index under the tag of the build, and returns its digest.
pub(crate) async fn put(farm: &mut Farm<'_>, index: &Manifest) -> Result<String, BuildFailure> {
    let (client, name) = (client(farm)?, farm.order.image.clone());
    patiently(farm, "push the index of the images", || store(&client, &name, index)).await
}

fn client(farm: &Farm<'_>) -> Result<Client, BuildFailure> {
    if let Some(client) = &farm.registry {
        return Ok(client.clone());
    }
    let (settings, credentials) = access(farm)?;
    Client::new(settings, credentials).map_err(|error| failure("JobFailed", error.to_string()))
}

fn access(farm: &Farm<'_>) -> Result<(Settings, Credentials), BuildFailure> {
    let settings = Settings { authorities: read(&farm.path("trust/ca.pem"))?.into_bytes(), ..Settings::default() };
    let credentials = Credentials::from_pull_secret(read(&farm.path("docker/config.json"))?.as_bytes());
    Ok((settings, credentials.unwrap_or_default()))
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

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader};
    use tokio::net::TcpListener;

    use super::*;

    /// Answers one request as an empty registry, and returns whether it had a login.
    async fn answer(listener: &TcpListener) -> bool {
        let (mut stream, mut head) = (BufReader::new(listener.accept().await.unwrap().0), String::new());
        while stream.read_line(&mut head).await.unwrap() > "\r\n".len() {}
        let has_login = head.to_lowercase().contains("authorization: basic ");
        let status =
            if has_login { "404 Not Found" } else { "401 Unauthorized\r\nwww-authenticate: Basic realm=\"r\"" };
        let answer = format!("HTTP/1.1 {status}\r\ncontent-length: 0\r\nconnection: close\r\n\r\n");
        stream.write_all(answer.as_bytes()).await.unwrap();
        has_login
    }

    #[tokio::test]
    async fn the_first_request_after_a_build_has_the_early_login() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let host = listener.local_addr().unwrap().to_string();
        let image: Reference = format!("{host}/apps/shop:b1").parse().unwrap();
        let credentials = Credentials::basic(&host, "push", "secret");
        let settings = Settings { plain_http: vec![host], ..Settings::default() };
        let login = EarlyLogin::spawn(settings, credentials, image.clone());
        let story = async {
            assert_eq!([answer(&listener).await, answer(&listener).await], [false, true]);
            let client = login.end().unwrap();
            let (found, has_login) = tokio::join!(client.manifest(&image), answer(&listener));
            assert!(has_login && found.is_err_and(|error| error.status() == Some(404)));
        };
        tokio::time::timeout(TIMEOUT, story).await.unwrap();
    }
}
