//! `/etc/passwd` and `/etc/group` of an image. IO: downloads layers into temporary files.
//!
//! A layer is read by a task of its own, so a pass that gives up waiting loses nothing. What it holds is remembered.

mod scan;

use std::collections::BTreeMap;
use std::sync::Mutex;
use std::time::Duration;

use bko_apps_core::reconcile::Unavailable;
use bko_registry::{Client, Descriptor, Repository};
use bko_runtime::lock;
use futures::FutureExt as _;
use futures::future::{BoxFuture, Shared};
use scan::{Change, Changes};
use tokio::sync::Semaphore;

use crate::images;

const LARGEST_LAYER: u64 = 2 << 30;
/// Shorter than the patience with the whole image, so that the status says what takes the time.
const WAIT: Duration = Duration::from_secs(15);
const DOWNLOAD: Duration = Duration::from_secs(600);
/// Bytes that are remembered. Each layer counts for [`ENTRY`] more.
const MEMORY: usize = 32 << 20;
const ENTRY: usize = 1 << 10;

type Reading = Shared<BoxFuture<'static, Result<Changes, Unavailable>>>;

/// By repository too: that one project can read a layer does not let another.
static KNOWN: Mutex<BTreeMap<String, Reading>> = Mutex::new(BTreeMap::new());
static DOWNLOADS: Semaphore = Semaphore::const_new(2);

/// The text of one of the two files, as the topmost layer that touches it has it. It is empty if there is none.
pub(crate) async fn file(
    client: &Client,
    repository: &Repository,
    layers: &[Descriptor],
    path: &'static str,
) -> Result<String, Unavailable> {
    let search = async {
        for layer in layers.iter().rev() {
            let name = repository.at(&layer.digest).to_string();
            let changes =
                reading(&name, client, repository, layer).await.inspect_err(|_| drop(lock(&KNOWN).remove(&name)))?;
            match changes.get(path) {
                None => {}
                Some(Change::Text(text)) => return Ok(text.clone()),
                Some(Change::Removed) => break,
                Some(Change::Unreadable) => {
                    return Err(unusable(&format!("its {path} is a link, or larger than 1 MiB")));
                }
            }
        }
        Ok(String::new())
    };
    let slow = |_| Unavailable::Away("the image's layers are still being read to find the ID of its USER".into());
    tokio::time::timeout(WAIT, search).await.map_err(slow)?
}

fn unusable(why: &str) -> Unavailable {
    Unavailable::Missing(format!("cannot look up the image's USER, because {why}: use a numeric user ID"))
}

fn reading(name: &str, client: &Client, repository: &Repository, layer: &Descriptor) -> Reading {
    let mut known = lock(&KNOWN);
    if let Some(reading) = known.get(name) {
        return reading.clone();
    }
    let size = |reading: &Reading| reading.peek().and_then(|read| read.as_ref().ok()).map_or(0, scan::size);
    if known.values().map(|reading| ENTRY + size(reading)).sum::<usize>() > MEMORY {
        known.clear();
    }
    let reading = read(client.clone(), repository.clone(), layer.clone()).boxed().shared();
    tokio::spawn(reading.clone());
    known.insert(name.to_owned(), reading.clone());
    reading
}

/// The download checks the digest, so nothing is remembered under another layer's name.
async fn read(client: Client, repository: Repository, layer: Descriptor) -> Result<Changes, Unavailable> {
    if layer.size > LARGEST_LAYER {
        return Err(unusable("a layer is larger than 2 GiB"));
    }
    let away = |why: &dyn std::fmt::Display| Unavailable::Away(format!("cannot read layer {}: {why}", layer.digest));
    let _turn = DOWNLOADS.acquire().await.map_err(|error| away(&error))?;
    // It has no name, so not even a crash leaves it behind.
    let file = tempfile::tempfile().map_err(|error| away(&error))?;
    let download = client.resume_blob(&repository, &layer, file.try_clone().map_err(|error| away(&error))?, &|_| {});
    tokio::time::timeout(DOWNLOAD, download).await.map_err(|error| away(&error))?.map_err(images::classify)?;
    let changes = tokio::task::spawn_blocking(|| scan::layer(file)).await.map_err(|error| away(&error))?;
    changes.map_err(|_| unusable(&format!("layer {} is not a tar archive of at most 8 GiB", layer.digest)))
}
