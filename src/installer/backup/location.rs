//! A backup location that an installation may move to: its values, and its test. IO: that location.

mod access;
pub(crate) mod command;
pub(crate) mod form;
mod verified;

use std::time::Duration;

use anyhow::{Result, ensure};
use bko_backup::{Addressing, Credentials, Place, S3Flags, S3Settings, owner};
use bko_base::clock::Clock;
use bko_base::error::{Code, Failure, failed, hinted, refused, usage};
use bko_base::printable;
use kube::Client;

use crate::family::is_place;
use crate::{key, ownership};

const TEST_TIMEOUT: Duration = Duration::from_secs(90);
/// The region of a bucket for which none is given.
const DEFAULT_REGION: &str = "us-east-1";

/// A bucket's prefix or a mounted folder, with all that is needed to reach it.
pub struct Candidate {
    url: String,
    /// A folder has none.
    s3: Option<S3Settings>,
    root: Place,
}

impl Candidate {
    /// The location that a command line names, with the bucket's key from the environment. Nothing is sent yet.
    ///
    /// # Errors
    /// When the URL or a flag is not valid, or a bucket has no key.
    pub fn from_flags(url: &str, flags: &S3Flags) -> Result<Self, Failure> {
        let url = checked_url(url)?;
        if url.starts_with('/') {
            return Ok(Self { root: Place::mounted(&url, &url), url, s3: None });
        }
        Self::bucket(url, flags, key::required()?)
    }

    /// A bucket with this key. The URL has been checked.
    pub(crate) fn bucket(url: String, flags: &S3Flags, credentials: Credentials) -> Result<Self, Failure> {
        let invalid = |error: anyhow::Error| Failure::new(Code::Usage, error);
        let settings = flags.settings_with(credentials).map_err(invalid)?;
        Ok(Self { root: Place::s3(&url, settings.clone()).map_err(invalid)?, url, s3: Some(settings) })
    }

    /// Lists the location, and writes, reads and deletes a small file there.
    ///
    /// `installation` is the ID of the one that will use it, such as [`writer_id`] gives. `None` stands for a new one.
    ///
    /// # Errors
    /// When a step fails, or the location holds the backups of another installation.
    pub async fn test(&self, installation: Option<&str>) -> Result<(), Failure> {
        let late = |_| {
            failed(format!("the test of {} did not finish within {} s", self.url, TEST_TIMEOUT.as_secs()))
                .hint("check the endpoint, and that the network lets this machine reach it")
        };
        let steps = async {
            if let Some(other) = other_installation(&self.root, installation).await? {
                let other = printable::line(&other, 64);
                return Err(refused(format!("{} holds the backups of another installation, {other}", self.url))
                    .hint("choose another prefix; to continue that installation, run `bko-install cluster restore`"));
            }
            self.test_access().await
        };
        tokio::time::timeout(TEST_TIMEOUT, steps).await.map_err(late)?
    }

    async fn test_access(&self) -> Result<(), Failure> {
        // No reader of backups looks at the files of this folder.
        let folder = self.root.below("installations")?;
        let name = format!("test-{}", Clock::default().now().as_nanosecond());
        if self.s3.is_none() {
            access::require_for_jobs(&self.url, &name).await?;
        }
        folder.put(&name, name.as_bytes()).await?;
        let read = read_back(&folder, &name).await;
        let deleted = folder.delete(&name).await;
        read.and(deleted)?;
        if folder.has(&name).await? {
            return Err(failed(format!("{} is still listed after it was deleted", folder.locate(&name)))
                .hint("allow the key to delete objects, or old backups would never expire"));
        }
        Ok(())
    }

    /// The values `backup.*` that name the location, for `--set-string`. `secret` is the Secret with a bucket's key.
    pub fn values(&self, secret: &str) -> Vec<String> {
        let mut values = vec![("url", self.url.clone())];
        if let Some(s3) = &self.s3 {
            let addressing = match s3.addressing {
                Addressing::Auto => "auto",
                Addressing::Path => "path",
                Addressing::Virtual => "virtual",
            };
            values.extend([
                ("endpoint", self.endpoint().to_owned()),
                ("region", given(s3.region.as_deref()).unwrap_or(DEFAULT_REGION).to_owned()),
                ("addressing", addressing.to_owned()),
                ("caBundle", String::from_utf8_lossy(&s3.ca_bundle).into_owned()),
                ("secret", secret.to_owned()),
            ]);
        }
        values.into_iter().map(|(name, value)| format!("backup.{name}={value}")).collect()
    }

    /// Stores a bucket's key as this Secret of `bko-backup`. A folder has no key.
    ///
    /// # Errors
    /// When the API server refuses, or does not answer.
    pub async fn store_key(&self, client: &Client, secret: &str) -> Result<()> {
        match self.credentials() {
            Some(credentials) => key::store(client, secret, credentials).await,
            None => Ok(()),
        }
    }

    fn credentials(&self) -> Option<&Credentials> {
        self.s3.as_ref().map(|s3| &s3.credentials)
    }

    /// Empty for Amazon, and for a folder.
    fn endpoint(&self) -> &str {
        given(self.s3.as_ref().and_then(|s3| s3.endpoint.as_deref())).unwrap_or_default().trim_end_matches('/')
    }

    /// Whether these values of `backup.url` and `backup.endpoint` name this location.
    fn is_at(&self, url: &str, endpoint: &str) -> bool {
        self.url == url.trim_end_matches('/')
            && (self.s3.is_none() || self.endpoint() == endpoint.trim_end_matches('/'))
    }
}

/// The ID under which this cluster writes backups. `None` if it has written none, or the caller may not read that.
pub async fn writer_id(client: &Client) -> Option<String> {
    Some(ownership::published(client).await.ok()??.installation)
}

fn given(text: Option<&str>) -> Option<&str> {
    text.map(str::trim).filter(|text| !text.is_empty())
}

pub(crate) fn checked_url(url: &str) -> Result<String, Failure> {
    let url = url.trim().trim_end_matches('/');
    if !is_place(url) {
        // The text is not quoted, since a URL of another form may contain a password.
        return Err(usage("the backup location is neither a bucket nor a folder")
            .hint("write s3://BUCKET/PREFIX, or a folder's absolute path, with only letters, digits and -._/"));
    }
    Ok(url.to_owned())
}

async fn read_back(folder: &Place, name: &str) -> Result<()> {
    let bytes = folder.read(name).await?.bytes(name.len()).await?;
    ensure!(
        bytes == name.as_bytes() && folder.has(name).await?,
        hinted(
            format!("{folder} does not return or list what was just written to it"),
            "check that the endpoint is the S3 API of the server, with no cache in front of it"
        )
    );
    Ok(())
}

/// An installation that has written to the location, and is neither `own` nor one that `own` was restored from.
async fn other_installation(root: &Place, own: Option<&str>) -> Result<Option<String>> {
    for id in [owner::installations(root).await?, root.below("archives")?.places().await?].concat() {
        let current = owner::current(root, &id).await?;
        if Some(current.as_str()) != own {
            return Ok(Some(current));
        }
    }
    Ok(None)
}

#[cfg(test)]
mod tests {
    use std::fs::{Permissions, set_permissions};
    use std::os::unix::fs::PermissionsExt as _;

    use bko_backup::MARKER;
    use bko_backup::owner::Writer;

    use super::*;

    async fn problem(candidate: &Candidate, own: Option<&str>) -> String {
        candidate.test(own).await.err().map(|failure| failure.into_problem().line()).unwrap_or_default()
    }

    #[tokio::test]
    async fn a_location_passes_only_for_the_installation_that_owns_its_backups() {
        let folder = tempfile::Builder::new().prefix("location").tempdir().unwrap();
        set_permissions(folder.path(), Permissions::from_mode(0o777)).unwrap();
        let candidate = Candidate::from_flags(folder.path().to_str().unwrap(), &S3Flags::default()).unwrap();
        assert!(problem(&candidate, None).await.contains("is not mounted"));
        Place::folder(folder.path()).put(MARKER, b"").await.unwrap();
        assert_eq!(problem(&candidate, None).await, "");
        assert!(candidate.root.below("installations").unwrap().list().await.unwrap().is_empty());

        let lost = Writer { installation: "lost".into(), drill: false };
        lost.send_heartbeat(&candidate.root, Duration::from_secs(60)).await.unwrap();
        assert_eq!(problem(&candidate, Some("lost")).await, "");
        for own in [None, Some("restored")] {
            assert!(problem(&candidate, own).await.contains("another installation, lost"), "{own:?}");
        }
        owner::replace(&candidate.root, "lost", "restored").await.unwrap();
        assert_eq!(problem(&candidate, Some("restored")).await, "");
    }

    #[test]
    fn a_url_of_another_form_is_refused_without_being_quoted() {
        assert_eq!(checked_url(" s3://acme/prod/\r\n").unwrap(), "s3://acme/prod");
        for url in ["", "/", "acme/prod", "s3://me:hush@acme/prod", "s3://acme/a,backup.keep=1"] {
            assert!(!checked_url(url).unwrap_err().into_problem().line().contains("hush"), "{url}");
        }
    }
}
