//! From an archive into a state folder. Until that has ended, a mark keeps `up` from starting on half a state.

use std::fs::{self, DirBuilder};
use std::io::ErrorKind;
use std::os::unix::fs::DirBuilderExt as _;
use std::path::Path;
use std::sync::Arc;

use anyhow::{Context as _, Result, bail, ensure};
use bko_backup_cluster::{Conflict, Contents, Stage, Step};
use bko_base::error::hinted;
use bko_farm_core::key::ProjectKey;
use bko_farm_history::store as history;
use jiff::Timestamp;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

use super::{FILES, HISTORY, PROJECTS};
use crate::certificates::replace;
use crate::layout::Layout;
use crate::lock::Lock;
use crate::record::StoredProject;
use crate::store::{Change, Store};
use crate::{files, folder};

/// What a restore takes the place of. Caches stay.
const STATE: [&str; 7] =
    ["certs", "token", "state.redb", "journal", "history", "sessions.json", crate::generations::FILE];

/// What a folder holds.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Found {
    Nothing,
    /// What a restore has written that was cut off.
    Unfinished,
    State,
}

fn look(layout: &Layout) -> Result<Found> {
    // The mark is empty while an earlier state is being moved aside.
    if fs::metadata(layout.restoring()).is_ok_and(|mark| mark.len() > 0) {
        return Ok(Found::Unfinished);
    }
    for name in STATE {
        match fs::symlink_metadata(layout.root().join(name)) {
            Ok(_) => return Ok(Found::State),
            Err(error) if error.kind() == ErrorKind::NotFound => {}
            Err(error) => bail!("cannot read the state folder {:?}: {error}", layout.root()),
        }
    }
    Ok(Found::Nothing)
}

pub(super) fn steps<'a>(folder: &'a Path, contents: &'a dyn Contents, conflict: Conflict) -> Result<Vec<Step<'a>>> {
    let layout = super::layout(folder)?;
    let (root, found) = (layout.root(), look(&layout)?);
    for name in contents.data().iter().map(|held| held.name.as_str()) {
        let is_known = FILES.contains(&name) || [PROJECTS, HISTORY].contains(&name);
        ensure!(
            is_known,
            hinted(
                format!("the archive contains {name:?}, which this release does not support"),
                "restore with the release that created the archive"
            )
        );
    }
    for name in [FILES[0], FILES[1], PROJECTS] {
        ensure!(
            holds(contents, name),
            hinted(format!("the archive has no {name}"), "use an archive that was created with --state-dir")
        );
    }
    let history = if holds(contents, HISTORY) { ", and the build history" } else { "" };
    let write = format!("write the authority, credentials and projects{history} into {root:?}");
    let line = match (found, conflict) {
        (Found::State, Conflict::Fail) => bail!(hinted(
            format!("{root:?} already contains the state of a farm"),
            "choose an empty folder, or pass --conflict replace, which moves that state aside"
        )),
        (Found::State, Conflict::Skip) => {
            let line = format!("leave {root:?} unchanged, because it already contains the state of a farm");
            return Ok(vec![Step { line, stage: Stage::Stored, run: Box::pin(async { Ok(()) }) }]);
        }
        (Found::State, Conflict::Replace) => format!("move the current state to a folder replaced-TIME, and {write}"),
        _ => write,
    };
    Ok(vec![Step { line, stage: Stage::Stored, run: Box::pin(run(layout, contents, found)) }])
}

fn holds(contents: &dyn Contents, name: &str) -> bool {
    contents.data().iter().any(|held| held.name == name)
}

async fn run(layout: Layout, contents: &dyn Contents, planned: Found) -> Result<()> {
    let (root, projects) = (layout.root(), projects(contents).await?);
    folder::take(root, rustix::process::geteuid().as_raw())?;
    let _lock = Lock::take(&layout.lock()).context("stop `up` before a restore")?;
    ensure!(
        look(&layout)? == planned,
        hinted(format!("{root:?} has changed since the restore was planned"), "run the restore again")
    );
    if planned == Found::State {
        replace(&layout.restoring(), b"")?;
        set_aside(&layout)?;
    }
    replace(&layout.restoring(), format!("{}\n", contents.id()).as_bytes())?;
    for path in STATE.map(|name| root.join(name)) {
        files::or_absent(if path.is_dir() { fs::remove_dir_all(&path) } else { fs::remove_file(&path) })?;
    }
    for name in FILES.into_iter().chain([HISTORY]).filter(|name| holds(contents, name)) {
        write(contents, name, root).await.with_context(|| format!("cannot write {:?}", root.join(name)))?;
    }
    if holds(contents, HISTORY) {
        history::check(&root.join(HISTORY))?;
    }
    let mut store = Store::open(&layout)?.0;
    store.write(&projects)?;
    store.fold()?;
    fs::remove_file(layout.restoring())?;
    Ok(fs::File::open(root)?.sync_all()?)
}

async fn projects(contents: &dyn Contents) -> Result<Vec<Change>> {
    let mut text = Vec::new();
    contents.read(PROJECTS).await?.read_to_end(&mut text).await?;
    let records: Vec<StoredProject> =
        bko_base::json::from_slice(&text).context("cannot read the archive's projects")?;
    let change = |record: StoredProject| {
        // Keys become paths.
        let key: ProjectKey = record.project.spec.key.parse()?;
        Ok((key.to_string(), Some(Arc::new(StoredProject { process: None, ..record }))))
    };
    records.into_iter().map(change).collect()
}

fn set_aside(layout: &Layout) -> Result<()> {
    let aside = layout.root().join(Timestamp::now().strftime("replaced-%Y%m%dT%H%M%S%.3fZ").to_string());
    DirBuilder::new().mode(0o700).create(&aside)?;
    // The daemons' certificates are of the authority that goes.
    for name in STATE.into_iter().chain(["daemons"]) {
        files::or_absent(fs::rename(layout.root().join(name), aside.join(name)))?;
    }
    Ok(fs::File::open(aside)?.sync_all()?)
}

async fn write(contents: &dyn Contents, name: &str, root: &Path) -> Result<()> {
    let path = root.join(name);
    files::make_private_folder(path.parent().unwrap_or(root))?;
    let mut file = tokio::fs::File::from_std(files::open(&path, fs::OpenOptions::new().write(true))?);
    tokio::io::copy(&mut contents.read(name).await?, &mut file).await?;
    file.flush().await?;
    for written in path.ancestors().take_while(|above| above.starts_with(root)) {
        fs::File::open(written)?.sync_all()?;
    }
    Ok(())
}
