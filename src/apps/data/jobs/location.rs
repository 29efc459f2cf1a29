//! The backup location, as a container sees it that was [granted](bko_apps_data_core::location::grant) it.

use std::fs::File;
use std::path::Path;
use std::time::Duration;

use anyhow::Context as _;
use bko_apps_core::config;
use bko_apps_data_core::location::{MOUNT, OWN_RECIPIENT, WRITER_MOUNT};
use bko_backup::owner::Writer;
use bko_backup::{Addressing, Place, Recipient, S3Flags, S3Settings};
use bko_base::error::hinted;

/// The root of the location. Nothing is asked of it yet.
pub fn open(place: &config::Place) -> anyhow::Result<Place> {
    if let Some(root) = root(place) {
        return Ok(Place::mounted(root, &place.url));
    }
    Ok(Place::s3(&place.url, settings(place)?)?.with_patience(Duration::from_secs(place.patience_seconds.into())))
}

/// The operator's public keys, or the one that the installation has made itself.
pub(crate) fn recipients(place: &config::Place) -> anyhow::Result<Vec<Recipient>> {
    if !place.own_key {
        return Recipient::parse_list(&place.recipients.join("\n"));
    }
    let missing = "the Secret bko-backup/bko-backup-recipient with the backups' public key is missing";
    let key = std::env::var(OWN_RECIPIENT).map_err(|_| hinted(missing, "run `bko-install cluster init`"))?;
    Ok(vec![key.parse()?])
}

/// `None` before the installation's first heartbeat or archive.
fn writer() -> anyhow::Result<Option<Writer>> {
    let file = Path::new(WRITER_MOUNT).join("writer.json");
    match std::fs::read(&file) {
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => Ok(None),
        read => bko_base::json::from_slice(&read?).with_context(|| format!("cannot parse {file:?}")),
    }
}

/// Fails if this installation is a restore drill, or a restore has replaced it. Steps ask before they write or prune.
pub(crate) async fn require_ownership(root: &Place) -> anyhow::Result<()> {
    let Some(writer) = writer()? else { return Ok(()) };
    writer.require_ownership(root).await
}

/// Where this process has the location, if that is a folder.
fn root(place: &config::Place) -> Option<&str> {
    place.url.starts_with('/').then_some(if place.claim.is_empty() { place.url.as_str() } else { MOUNT })
}

fn settings(place: &config::Place) -> anyhow::Result<S3Settings> {
    let flags = S3Flags {
        s3_endpoint: Some(place.endpoint.clone()),
        s3_region: Some(place.region.clone()),
        s3_ca_bundle: Some(place.ca_bundle.clone()),
        s3_addressing: Addressing::named(&place.addressing),
    };
    flags.settings()
}

/// A part of the location for stock rclone.
pub struct Remote {
    /// Its argument.
    pub path: String,
    /// Its variables, with the bucket's key among them.
    pub env: Vec<(String, String)>,
}

impl Remote {
    pub(crate) fn folder(path: &Path) -> Self {
        Self { path: path.display().to_string(), env: vec![no_config()] }
    }
}

fn no_config() -> (String, String) {
    ("RCLONE_CONFIG".into(), "/dev/null".into())
}

/// The part `folder` of the location, which must answer. A private authority is written into `scratch`.
pub async fn rclone(place: &config::Place, folder: &str, scratch: &Path) -> anyhow::Result<Remote> {
    let (part, mut env) = (open(place)?.below(folder)?, vec![no_config()]);
    if let Some(root) = root(place)
        && writer()?.is_some_and(|writer| writer.drill)
    {
        // A drill does not even make an empty folder.
        return Ok(Remote::folder(&Path::new(root).join(folder.trim_end_matches('/'))));
    }
    if let Some(path) = part.make().await? {
        return Ok(Remote::folder(path));
    }
    // Our own client refuses what is no S3 server's address, and says what cures a refusal.
    part.has("config").await?;
    env.extend(options(&settings(place)?, &place.provider).into_iter().chain(place.proxy.clone()));
    if !place.ca_bundle.is_empty() {
        let file = scratch.join("location.crt");
        std::fs::write(&file, &place.ca_bundle).context("cannot write to the Job's disk")?;
        // Go still reads the image's folder of public authorities.
        env.push(("SSL_CERT_FILE".into(), file.display().to_string()));
    }
    Ok(Remote { path: part.to_string().replacen("s3://", "location:", 1), env })
}

/// rclone adapts its requests to the provider. Google refuses their signatures otherwise.
///
/// `Other` has its most cautious settings. Most other names also move the bucket into the host name, so they are used
/// only on request.
fn provider<'a>(chosen: &'a str, endpoint: &str, addressing: Addressing) -> &'a str {
    let url = reqwest::Url::parse(endpoint).ok();
    let host = url.as_ref().and_then(|url| url.host_str()).unwrap_or_default().trim_end_matches('.');
    let is_amazon = host.starts_with("s3.") && host.ends_with(".amazonaws.com") && addressing != Addressing::Path;
    match chosen {
        "" | "auto" if endpoint.is_empty() || is_amazon => "AWS",
        "" | "auto" if host.ends_with(".googleapis.com") => "GCS",
        "" | "auto" if host.ends_with(".r2.cloudflarestorage.com") => "Cloudflare",
        "" | "auto" => "Other",
        chosen => chosen,
    }
}

fn options(settings: &S3Settings, chosen_provider: &str) -> Vec<(String, String)> {
    let (endpoint, key) = (settings.endpoint.as_deref().unwrap_or_default(), &settings.credentials);
    let options = [
        ("TYPE", "s3"),
        ("PROVIDER", provider(chosen_provider, endpoint, settings.addressing)),
        ("ENDPOINT", endpoint),
        ("REGION", settings.region.as_deref().unwrap_or_default()),
        ("FORCE_PATH_STYLE", if settings.addressing == Addressing::Virtual { "false" } else { "true" }),
        // The key need not be allowed to make buckets.
        ("NO_CHECK_BUCKET", "true"),
        ("ACCESS_KEY_ID", key.key()),
        ("SECRET_ACCESS_KEY", key.secret()),
        ("SESSION_TOKEN", key.token().unwrap_or_default()),
    ];
    options.map(|(name, value)| (format!("RCLONE_CONFIG_LOCATION_{name}"), value.trim().to_owned())).into()
}

/// Waits until all that rclone has written into a folder is on its disk. A record must not be there before.
pub fn flush(place: &config::Place) -> anyhow::Result<()> {
    let Some(root) = root(place) else { return Ok(()) };
    let flushed = File::open(root).and_then(sync_file_system);
    flushed.with_context(|| format!("cannot write to {}", place.url))
}

/// Waits until the file system of a folder has all on its disk. Only Linux can, and only there do the steps run.
pub(crate) fn sync_file_system(folder: File) -> std::io::Result<()> {
    cfg_select! {
        target_os = "linux" => Ok(rustix::fs::syncfs(folder)?),
        _ => folder.sync_all().and(Err(std::io::ErrorKind::Unsupported.into())),
    }
}

#[cfg(test)]
mod tests {
    use bko_runtime::s3::Credentials;

    use super::*;

    #[test]
    fn rclone_gets_the_provider_of_the_endpoint_unless_one_is_chosen() {
        for (chosen, endpoint, wanted) in [
            ("auto", "", "AWS"),
            ("auto", "https://s3.eu-west-1.amazonaws.com", "AWS"),
            ("", "https://storage.googleapis.com", "GCS"),
            ("auto", "https://Storage.europe-west3.rep.GoogleAPIs.com:443/", "GCS"),
            ("auto", "https://0123.eu.r2.cloudflarestorage.com", "Cloudflare"),
            ("auto", "https://storage.googleapis.com.example.org", "Other"),
            ("auto", "http://minio.elb.amazonaws.com:9000", "Other"),
            ("GCS", "https://proxy.example.org", "GCS"),
            ("Other", "https://storage.googleapis.com", "Other"),
        ] {
            let settings = S3Settings {
                endpoint: Some(endpoint.into()),
                region: None,
                ca_bundle: Vec::new(),
                addressing: Addressing::Auto,
                credentials: Credentials::new("id", "secret"),
            };
            let wanted = ("RCLONE_CONFIG_LOCATION_PROVIDER".to_owned(), wanted.to_owned());
            assert!(options(&settings, chosen).contains(&wanted), "{endpoint}");
        }
    }
}
