//! The backup location of the restored installation, and the key that opens it. IO: the API server and the location.
//!
//! Whoever has lost a server often replaces the bucket's key, so the archive's key is tried before it is stored.

use std::time::Duration;

use anyhow::{Result, anyhow};
use bko_backup::{Place, owner};
use bko_base::error::{Failure, failed, one_line};
use bko_base::object::Live;
use futures::future::join_all;
use jiff::Timestamp;
use serde_json::Value;

use super::installer;
use crate::installation::Installation;
use crate::layout::Opened;
use crate::ownership::NAMESPACE;
use crate::{api, key};

const LIST_TIMEOUT: Duration = Duration::from_secs(60);

/// Where a key is from.
#[derive(Clone, Copy, PartialEq)]
enum Origin {
    Cluster,
    Archive,
    Environment,
}

/// One way to reach the location.
pub(super) struct Access {
    pub(super) root: Place,
    /// A folder needs none.
    key: Option<(Origin, Value)>,
}

impl Access {
    /// Gives the installation this key. Returns what to tell a person who has not asked for that.
    pub(super) async fn store_key(&self, installation: &Installation) -> Result<Option<String>> {
        let Some((origin, secret)) = self.key.as_ref().filter(|(origin, _)| *origin != Origin::Cluster) else {
            return Ok(None);
        };
        installer::put_key(installation, secret).await?;
        Ok((*origin == Origin::Environment).then(|| {
            format!(
                "stored the key in AWS_ACCESS_KEY_ID as the installation's key to {}; \
                 `bko-install cluster backup-key` stores another",
                self.root
            )
        }))
    }
}

/// What was found out about the location, by reading only.
#[derive(Default)]
pub(super) struct Location {
    /// The accesses that can list the location, the preferred one first.
    accesses: Vec<Access>,
    /// Why none can, although the installation has a location.
    pub(super) problem: Option<String>,
}

impl Location {
    /// `archived` are the Secrets of the archive.
    pub(super) async fn find(installation: &Installation, archived: &[Value]) -> Result<Self> {
        if !installation.rendered.families.contains("backup") {
            return Ok(Self::default());
        }
        let candidates = if installation.text("backup.url").starts_with('/') {
            Vec::from_iter(installation.place().await?.map(|root| Ok(Access { root, key: None })))
        } else {
            let access = |key: (Origin, Value)| Ok(Access { root: installation.bucket(&key.1)?, key: Some(key) });
            keys(installation, archived).await?.into_iter().map(access).collect()
        };
        let (mut accesses, mut problem) = (Vec::new(), "no access key is set for it".to_owned());
        for tried in join_all(candidates.into_iter().map(try_listing)).await {
            match tried {
                Ok(access) => accesses.push(access),
                Err(error) => problem = one_line(&error),
            }
        }
        let problem = accesses.is_empty().then(|| format!("cannot read the installation's backup location: {problem}"));
        Ok(Self { accesses, problem })
    }

    /// The location of the archive, if that is not the installation's. A dry run checks a copy without the original.
    pub(super) fn of_copy(installation: &Installation, opened: &Opened) -> Option<Self> {
        let own = installation.text("backup.url").trim_end_matches('/');
        let root =
            opened.root.clone().filter(|root| !own.is_empty() && root.to_string().trim_end_matches('/') != own)?;
        Some(Self { accesses: vec![Access { root, key: None }], problem: None })
    }

    pub(super) fn readable(&self) -> Option<&Access> {
        self.accesses.first()
    }

    /// The first access that can write, and the time by the location's clock.
    pub(super) async fn writable(&self) -> Result<(&Access, Timestamp), Failure> {
        let mut problem = String::new();
        for access in &self.accesses {
            match owner::clock(&access.root).await {
                Ok(now) => return Ok((access, now)),
                Err(error) => problem = one_line(&error),
            }
        }
        Err(failed(format!("the restored installation could not write its backups: {problem}"))
            .hint("make the location writable, or export a key with write access; a test with --drill only reads"))
    }
}

async fn try_listing(access: Result<Access>) -> Result<Access> {
    let access = access?;
    let listed = tokio::time::timeout(LIST_TIMEOUT, access.root.places()).await;
    listed.map_err(|_| anyhow!("{} did not respond within {} s", access.root, LIST_TIMEOUT.as_secs()))??;
    Ok(access)
}

/// Whether this is the Secret with the bucket's key.
pub(super) fn is_key(installation: &Installation, secret: &Value) -> bool {
    installation.text("backup.url").starts_with("s3://")
        && (Live(secret).namespace(), Live(secret).name())
            == (Some(NAMESPACE), Some(installation.text("backup.secret")))
}

/// The exported key comes last, since it may be a person's own. A drill prefers it, since it may be one that only reads.
async fn keys(installation: &Installation, archived: &[Value]) -> Result<Vec<(Origin, Value)>> {
    let name = installation.text("backup.secret");
    let live = api::get(&installation.client, &format!("/api/v1/namespaces/{NAMESPACE}/secrets/{name}")).await?;
    let mut all = [
        (Origin::Cluster, live),
        (Origin::Archive, archived.iter().find(|secret| is_key(installation, secret)).cloned()),
        (Origin::Environment, key::exported().map(|exported| key::secret(name, &exported))),
    ];
    if installation.is_drill() {
        all.swap(1, 2);
    }
    Ok(all.into_iter().filter_map(|(origin, secret)| Some((origin, secret?))).collect())
}
