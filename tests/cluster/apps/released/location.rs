//! The write-ahead log and the restic repositories in the backup location of a release.

use std::path::Path;
use std::sync::Arc;

use anyhow::{Context as _, Result, ensure};
use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use bko_apps_data_core::dump::{self, job::KEY, log};
use bko_apps_data_core::restic::{self, Kind};
use bko_testkit::s3::S3;
use bko_testkit::{ADDRESS, Cluster};
use serde_json::Value;

use super::NAMESPACE;
use bko_testkit::apps::restic_job::{Job, shell};
use bko_testkit::apps::wal_job::{RESTORE_STEPS, Server};

const FOLDER: &str = "tests/released/d646bee";
/// The first release that has recorded a stack, in the project `shop`.
const WITH_STACK: &str = "tests/released/ad4338a";

/// A copy of the recorded location, with what finds and opens the project's backups.
struct Location {
    s3: S3,
    seed: Vec<u8>,
    secret: String,
}

impl Location {
    async fn start(cluster: &Cluster) -> Result<Self> {
        Self::of_project(cluster, FOLDER, NAMESPACE, "dump-keys.json").await
    }

    /// `seed_file` has the seed of the project with this namespace.
    async fn of_project(cluster: &Cluster, folder: &str, namespace: &str, seed_file: &str) -> Result<Self> {
        let s3 = S3::start(cluster.tools(), ADDRESS).await?;
        s3.upload(cluster.tools(), &Path::new(folder).join("backups"), "one").await?;
        let decoded = |file: &str, name: &str| {
            let keys: Value = serde_json::from_slice(&std::fs::read(format!("{folder}/{file}"))?)?;
            anyhow::Ok(BASE64_STANDARD.decode(keys[name].as_str().context("no such key")?)?)
        };
        let seed = decoded(seed_file, "seed")?;
        Ok(Self { s3, secret: dump::secret(&decoded("dump-keys.json", "key")?, namespace, &seed), seed })
    }
}

pub(super) async fn the_log_of_a_release_returns_to_a_moment(cluster: Arc<Cluster>) -> Result<()> {
    let location = Location::start(&cluster).await?;
    let server = Server::start(cluster.tools(), 15, "").await?;
    let mut job = server.job(&location.s3, "app")?;
    std::fs::write(job.folder.join(KEY), &location.secret)?;
    job.order.folder = dump::folder(NAMESPACE, &location.seed, "db");
    job.order.log.as_mut().context("the job has no log")?.folder = log::folder(NAMESPACE, &location.seed, "db");
    job.order.not_after = Some(std::fs::read_to_string(format!("{FOLDER}/moment.txt"))?.trim().parse()?);

    let report = job.report(&RESTORE_STEPS).await?;
    ensure!(report.instant == job.order.not_after, "{report:?}");
    let rows = server.sql("app", "SELECT * FROM notes ORDER BY id").await?;
    ensure!(rows == "1|first\n2|second\n100|logged", "{rows}");
    Ok(())
}

pub(super) async fn the_restic_repositories_of_a_release_are_restored(cluster: Arc<Cluster>) -> Result<()> {
    let first = Location::start(&cluster).await?;
    let stack = Location::of_project(&cluster, WITH_STACK, "app-shop", "stack-keys.json").await?;
    let has_cart = r#"/usr/bin/python3 -c 'import sqlite3
assert sqlite3.connect("data/shop.db").execute("SELECT n FROM carts").fetchall() == [(41,)]'"#;
    let checks = [
        (&first, NAMESPACE, Kind::Volume, "files", "grep -x 'a stored file' data/note.txt"),
        (&first, NAMESPACE, Kind::Redis, "cache", "grep -r counter data"),
        (&stack, "app-shop", Kind::Volume, "data", has_cart),
    ];
    for (location, namespace, kind, name, check) in checks {
        let mut job = Job::new(cluster.tools(), &location.s3, Path::new("/run/restic/released"), kind, name).await?;
        job.key.clone_from(&location.secret);
        job.order.folder = restic::folder(namespace, &location.seed, kind, name);
        job.restore().await?;
        shell(&job.root, check).await?;
    }
    Ok(())
}
