//! The state folder in a backup: what is taken of it, also while `up` runs. IO: that folder, and the control socket.
#![expect(clippy::disallowed_methods, reason = "shell: reads the state folder")]

mod restore;

use std::collections::BTreeMap;
use std::fs;
use std::io::{Cursor, ErrorKind};
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;
use std::time::Duration;

use anyhow::{Context as _, Result, bail, ensure};
use bko_backup_cluster::{Contribution, Data, Reader, StateDir};
use bko_base::error::hinted;
use bko_farm_core::backup::lasting;
use bko_farm_history::store as history;
use http::{Method, StatusCode};

use crate::client::{AskError, ask};
use crate::layout::Layout;
use crate::lock::Lock;
use crate::record::StoredProject;
use crate::store::Store;

/// How `cluster backup` and `cluster restore` serve `--state-dir`.
pub const STATE_DIR: StateDir = StateDir {
    save: |folder| Box::pin(save(folder)),
    restore: |folder, contents, conflict| Box::pin(async move { restore::steps(folder, contents, conflict) }),
};

/// Files that have the same path in the folder and in the archive. The authority must be there.
const FILES: [&str; 10] = [
    "certs/ca/ca.pem",
    "certs/ca/ca-key.pem",
    "certs/client/ca.pem",
    "certs/client/cert.pem",
    "certs/client/key.pem",
    "certs/api/ca.pem",
    "certs/api/cert.pem",
    "certs/api/key.pem",
    "token",
    crate::generations::FILE,
];
const PROJECTS: &str = "projects.json";
const HISTORY: &str = "history/history.db";

const NOT_HELD: [&str; 4] = [
    "caches and their snapshots, which later builds refill",
    "forks, clones and running builds",
    "the dashboard's sessions",
    "the flags and variables of `up`, and the tokens and files that they refer to",
];

fn layout(folder: &Path) -> Result<Layout> {
    Ok(Layout::new(std::path::absolute(folder)?)?)
}

async fn save(folder: &Path) -> Result<Contribution<'_>> {
    let layout = layout(folder)?;
    let root = layout.root();
    let owner = fs::metadata(root).with_context(|| format!("cannot read the state folder {root:?}"))?.uid();
    ensure!(
        owner == rustix::process::geteuid().as_raw(),
        hinted(format!("{root:?} belongs to user {owner}"), "run this command as that user")
    );
    let mut files = credentials(root).await?;
    files.insert(PROJECTS, serde_json::to_vec_pretty(&projects(&layout).await?)?);
    let held = |(name, bytes): (&str, Vec<u8>)| {
        let reader: Reader = Box::pin(Cursor::new(bytes));
        Data { name: name.to_owned(), project: None, open: Box::pin(async { Ok(reader) }) }
    };
    let (mut data, mut not_held): (Vec<_>, Vec<_>) =
        (files.into_iter().map(held).collect(), NOT_HELD.map(str::to_owned).into());
    if root.join(HISTORY).try_exists()? {
        data.push(Data { name: HISTORY.to_owned(), project: None, open: Box::pin(copy_history(layout)) });
    } else {
        not_held.push("a build history, because the folder has none".to_owned());
    }
    Ok(Contribution { data, not_held, ..Contribution::default() })
}

/// A renewal replaces one file after the other, so they are read until they stand still.
async fn credentials(root: &Path) -> Result<BTreeMap<&'static str, Vec<u8>>> {
    let mut before = BTreeMap::new();
    loop {
        let mut files = BTreeMap::new();
        for name in FILES {
            match fs::read(root.join(name)) {
                Ok(bytes) => drop(files.insert(name, bytes)),
                Err(error) if error.kind() != ErrorKind::NotFound => {
                    bail!("cannot read {:?}: {error}", root.join(name))
                }
                Err(_) if name.starts_with("certs/ca/") => {
                    bail!(hinted(
                        format!("{root:?} has no {name}"),
                        "set --state-dir to the state folder that `up` used"
                    ))
                }
                Err(_) => {}
            }
        }
        if files == before {
            return Ok(files);
        }
        before = files;
        tokio::time::sleep(Duration::from_millis(200)).await;
    }
}

/// A farm that runs has its store locked, and is asked.
async fn projects(layout: &Layout) -> Result<Vec<StoredProject>> {
    let records: Vec<StoredProject> = match ask(&layout.control(), Method::GET, "/records", Duration::from_secs(60))
        .await
    {
        Err(AskError::NotRunning(_)) => {
            let _lock = Lock::take(&layout.lock()).context("`up` is starting or stopping, so try again")?;
            let store = layout.store();
            ensure!(store.try_exists()?, hinted(format!("{store:?} does not exist"), "start `up` once"));
            Store::open(layout)?.1.into_values().map(|record| (*record).clone()).collect()
        }
        Err(AskError::Refused(StatusCode::NOT_FOUND, _)) => {
            bail!(hinted("the running `up` is from an earlier release", "stop `up`, or restart it with this release"))
        }
        answer => answer?,
    };
    let mut kept = Vec::new();
    for StoredProject { project, address, .. } in records {
        if let Some(project) = lasting(serde_json::to_value(project)?) {
            kept.push(StoredProject { project: bko_base::json::from_value(&project)?, address, process: None });
        }
    }
    kept.sort_by(|a, b| a.project.spec.key.cmp(&b.project.spec.key));
    Ok(kept)
}

async fn copy_history(layout: Layout) -> Result<Reader> {
    let work = move || {
        let copy = tempfile::NamedTempFile::new().context("cannot create a temporary file")?;
        history::copy(&layout.history(), copy.path())?;
        anyhow::Ok(copy.into_file())
    };
    Ok(Box::pin(tokio::fs::File::from_std(tokio::task::spawn_blocking(work).await??)))
}
