//! Removes unused images of the bundled registry from a node whose disk fills. IO: the container runtime, the clock.
//!
//! The node can pull these images again without the internet. All other images are left to the kubelet.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use anyhow::{Result, anyhow};
use bko_apps_core::config::REGISTRY;
use bko_apps_core::disk::REMOVE_IMAGES_PERCENT;
use bko_runtime::lock;

use super::cri::{Container, Image, Runtime};
use super::survey;

const PAUSE: Duration = Duration::from_secs(5);
const TIMEOUT: Duration = Duration::from_secs(120);
/// How long an image stays after its pull, so that the kubelet can create its container.
const AFTER_PULL: Duration = Duration::from_secs(60);
/// How long an image stays after its last container was seen, in case that container is being replaced.
const AFTER_USE: Duration = Duration::from_secs(10);
/// A shorter failure, such as a restart of the runtime, is only logged.
const REPORT_AFTER: Duration = Duration::from_secs(60);

pub(super) type SharedStatus = Arc<Mutex<Status>>;

/// The outcome of the last rounds.
#[derive(Clone, Default)]
pub(super) struct Status {
    /// The space that images take.
    pub(super) image_bytes: Option<u64>,
    /// The error of a lasting failure.
    pub(super) error: Option<String>,
    pub(super) failing_since: Option<Instant>,
}

impl Status {
    fn record(&mut self, outcome: Result<Option<u64>>, now: Instant) {
        *self = match outcome {
            Ok(image_bytes) => Self { image_bytes, ..Self::default() },
            Err(error) => {
                let since = self.failing_since.unwrap_or(now);
                let error = (now >= since + REPORT_AFTER).then(|| error.root_cause().to_string());
                Self { image_bytes: None, error, failing_since: Some(since) }
            }
        };
    }
}

/// The time from which each of our images may be removed, by its id.
#[derive(Default)]
struct Expiries(BTreeMap<String, Instant>);

impl Expiries {
    fn observe(&mut self, images: &[Image], containers: &[Container], now: Instant) {
        let used: BTreeSet<&String> = containers.iter().flat_map(|it| [&it.image_ref, &it.image_id]).collect();
        let earlier = std::mem::take(&mut self.0);
        for image in images.iter().filter(|image| is_removable(image)) {
            let expiry = if used.contains(&image.id) || names(image).any(|name| used.contains(name)) {
                now + AFTER_USE
            } else {
                earlier.get(&image.id).copied().unwrap_or(now + AFTER_PULL)
            };
            self.0.insert(image.id.clone(), expiry);
        }
    }

    /// Takes the image that expired first. If its removal fails, it then counts as new, and blocks no other image.
    fn take_expired(&mut self, now: Instant) -> Option<String> {
        let id = self.0.iter().filter(|(_, expiry)| **expiry <= now).min_by_key(|(_, expiry)| **expiry)?.0.clone();
        self.0.remove(&id);
        Some(id)
    }
}

fn names(image: &Image) -> impl Iterator<Item = &String> {
    image.repo_tags.iter().chain(&image.repo_digests)
}

/// The runtime removes all names of an image together, so each of them must be of our registry.
fn is_removable(image: &Image) -> bool {
    let is_ours = |name: &String| name.split_once('/').is_some_and(|(host, _)| host == REGISTRY);
    !image.pinned && names(image).next().is_some() && names(image).all(is_ours)
}

/// Runs until the process ends.
pub(super) async fn run(socket: PathBuf, status: SharedStatus) {
    let (mut expiries, mut is_failing) = (Expiries::default(), false);
    loop {
        // Each round has a new connection, since a restarted runtime has a new socket.
        let outcome = tokio::time::timeout(TIMEOUT, round(Runtime::new(&socket), &mut expiries)).await;
        let outcome = outcome.unwrap_or_else(|_| Err(anyhow!("the runtime took more than {} s", TIMEOUT.as_secs())));
        if !is_failing && let Err(error) = &outcome {
            tracing::warn!(error = format!("{error:#}"), "cannot remove unused images; check apps.nodes.runtimeSocket");
        }
        is_failing = outcome.is_err();
        lock(&status).record(outcome, Instant::now());
        tokio::time::sleep(PAUSE).await;
    }
}

/// Removes images until the disk has enough space, and returns the space that the remaining images take.
async fn round(runtime: Runtime, expiries: &mut Expiries) -> Result<Option<u64>> {
    loop {
        // The runtime would also remove an image that is in use, so the containers are listed before each removal.
        let images = runtime.images().await?;
        let containers = runtime.containers().await?;
        let now = Instant::now();
        expiries.observe(&images, &containers, now);
        // The root of this container lies on the file system that holds the images.
        let percent = survey::space(Path::new("/"))?.used_percent();
        let expired = if percent >= REMOVE_IMAGES_PERCENT { expiries.take_expired(now) } else { None };
        let Some(id) = expired else { return runtime.image_bytes().await };
        runtime.remove_image(&id).await?;
        tracing::info!(image = %id, percent, "removed an unused image");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn image(id: &str) -> Image {
        Image { id: id.into(), repo_digests: vec![format!("{REGISTRY}/apps/shop@{id}")], ..Image::default() }
    }

    #[test]
    fn only_unpinned_images_with_no_name_of_another_registry_are_removable() {
        let tagged = |tag: &str| Image { repo_tags: vec![tag.into()], ..image("a") };
        assert!(is_removable(&image("a")));
        for kept in [
            Image { pinned: true, ..image("a") },
            Image::default(),
            tagged("docker.io/library/postgres:17"),
            tagged("registry.bko-apps.svc:5001/relayed/bko-install:1"),
        ] {
            assert!(!is_removable(&kept), "{kept:?}");
        }
    }

    #[test]
    fn an_image_expires_soon_after_its_last_container_and_later_after_its_pull() {
        let images = ["live", "by-digest", "replaced", "pulled"].map(image);
        let containers = [
            Container { image_id: "live".into(), ..Container::default() },
            Container { image_ref: images[1].repo_digests[0].clone(), ..Container::default() },
            Container { image_ref: "replaced".into(), ..Container::default() },
        ];
        let (mut expiries, start) = (Expiries::default(), Instant::now());
        expiries.observe(&images, &containers, start);
        // The images stay listed, as they do when a removal fails.
        let taken = [9, 10, 59, 60, 200, 200, 200].map(|second| {
            let now = start + Duration::from_secs(second);
            expiries.observe(&images, &containers[..2], now);
            expiries.take_expired(now).unwrap_or_default()
        });
        assert_eq!(taken, ["", "replaced", "", "pulled", "replaced", "", ""]);
    }

    #[test]
    fn only_a_lasting_failure_is_reported() {
        let (mut status, start) = (Status::default(), Instant::now());
        let errors = [(0, false), (59, false), (60, false), (65, true), (70, false)].map(|(second, works)| {
            let outcome = if works { Ok(None) } else { Err(anyhow!("refused")) };
            status.record(outcome, start + Duration::from_secs(second));
            status.error.clone().unwrap_or_default()
        });
        assert_eq!(errors, ["", "", "refused", "", ""]);
    }
}
