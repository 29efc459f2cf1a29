//! The console's part in the cluster's archive: its database. IO: that database.

use std::io;
use std::time::Duration;

use anyhow::{Result, bail};
use bko_api::Reason;
use bko_api_store::{Admitted, Loaded};
use bko_backup_cluster::{
    Conflict, Contribution, Contributor, Data, Installation, Reader, Restore, Saved, Stage, Step,
};
use bko_base::error::hinted;
use futures::{StreamExt as _, stream};
use tokio_util::io::{ReaderStream, StreamReader};

use super::{database, tunnel};

/// What the console saves and restores.
pub(crate) const BACKUP: Contributor = Contributor {
    save: |installation| Box::pin(async move { Ok(save(installation)) }),
    observe: |installation| Box::pin(observe(installation)),
    stores: &["control-plane-db"],
    restore: |restore| {
        Box::pin(async move { check_drill(restore.installation).map(|()| Vec::from_iter(step(restore))) })
    },
    warnings: |restore| Box::pin(warnings(restore)),
    ..Contributor::new("console")
};

const DUMP: &str = "database.dump";
/// A new database takes a moment to answer, and its first console holds a lock while it makes the tables.
const ATTEMPTS: usize = 30;
const PAUSE: Duration = Duration::from_secs(2);

fn secret(installation: &Installation) -> &str {
    Some(installation.text("console.database.secret")).filter(|name| !name.is_empty()).unwrap_or("control-plane-db")
}

fn save(installation: &Installation) -> Contribution<'_> {
    let dump = || Data { name: DUMP.into(), project: None, open: Box::pin(dump(installation)) };
    Contribution {
        data: Vec::from_iter(database::is_given(&installation.rendered).then(dump)),
        ..Contribution::default()
    }
}

/// A change of access is saved at once. Sessions and the audit trail are saved along with the next change.
async fn observe(installation: &Installation) -> Result<Vec<Saved>> {
    if !database::is_given(&installation.rendered) {
        return Ok(Vec::new());
    }
    let reached = tunnel::reach(&installation.client, secret(installation)).await?;
    let hash = reached.database.access_hash().await?;
    Ok(vec![Saved { project: None, object: hash.into() }])
}

async fn dump(installation: &Installation) -> Result<Reader> {
    let reached = tunnel::reach(&installation.client, secret(installation)).await?;
    let (to, from) = tokio::io::duplex(1 << 16);
    let dumping = tokio::spawn(async move {
        let dumped = reached.database.dump(to).await;
        // Its tunnel stays open until here.
        drop(reached);
        dumped
    });
    // The last read fails unless the dump is whole.
    let end = async { dumping.await?.map(|_| Default::default()).map_err(|problem| io::Error::other(problem.line())) };
    Ok(Box::pin(StreamReader::new(ReaderStream::new(from).chain(stream::once(end)))))
}

fn check_drill(installation: &Installation) -> Result<()> {
    if installation.is_drill() && !installation.text("console.database.secret").is_empty() {
        bail!(hinted(
            "the console's database is outside the cluster, so the drill would write to the real one",
            "give the drill its own database with --set console.database.secret= --set console.database.enabled=true"
        ));
    }
    Ok(())
}

/// People and grants belong to the installation, so the contents of one project lack them.
fn step<'a>(restore: &'a Restore<'a>) -> Option<Step<'a>> {
    let is_held = restore.contents.data().iter().any(|held| held.name == DUMP);
    let line = match restore.conflict {
        Conflict::Replace => "load the console's database, replacing its contents",
        _ => "load the console's database, unless it has people",
    };
    is_held.then(|| Step { line: line.into(), stage: Stage::Stored, run: Box::pin(load(restore)) })
}

#[expect(clippy::disallowed_methods, reason = "a token that has expired by now is not named")]
async fn warnings(restore: &Restore<'_>) -> Vec<String> {
    let mut warnings = Vec::new();
    if let Some(dump) = restore.contents.data().iter().find(|held| held.name == DUMP) {
        let read = async {
            let dump = restore.contents.read(&dump.name).await.ok()?;
            Admitted::read(dump, k8s_openapi::jiff::Timestamp::now()).await.ok()
        };
        // The step that loads a dump says why it cannot be read.
        warnings = read.await.map(|admitted| admitted.warnings()).unwrap_or_default();
    }
    if !warnings.is_empty() && !restore.is_fresh && restore.conflict != Conflict::Replace {
        warnings.insert(
            0,
            "the following applies only if the console's database has no people, since it is not loaded otherwise"
                .into(),
        );
    }
    if restore.is_fresh {
        let repeat = "if you ran `bko-install cluster token --rotate` or `--disable` since then, run it again";
        warnings.push(format!("the console's admin token is restored from the archive; {repeat}"));
    }
    warnings
}

async fn load(restore: &Restore<'_>) -> Result<()> {
    let installation = restore.installation;
    if !database::is_given(&installation.rendered) {
        bail!(hinted(
            "the archive contains the console's database, but this installation has no such database",
            "set console.database.enabled"
        ));
    }
    let mut left = ATTEMPTS;
    let loaded = loop {
        let reached = tunnel::reach(&installation.client, secret(installation)).await?;
        let dump = restore.contents.read(DUMP).await?;
        match reached.database.load(dump, restore.conflict == Conflict::Replace).await {
            Err(problem) if problem.reason == Reason::DatabaseUnavailable && left > 0 => left -= 1,
            loaded => break loaded?,
        }
        tokio::time::sleep(PAUSE).await;
    };
    match loaded {
        // The same database is what an earlier run has loaded, or a managed one that has outlived its cluster.
        Loaded::Kept { people, is_same: false } if restore.conflict == Conflict::Fail => bail!(hinted(
            format!("the console's database is not the one in the archive, and already has {people} people"),
            "replace it with --conflict replace, or keep it with --conflict skip"
        )),
        Loaded::Kept { .. } => {}
        Loaded::Replaced { foreign, .. } => super::verbs::warn_of(&foreign),
    }
    Ok(())
}
