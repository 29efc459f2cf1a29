//! Follows running builds: one stream of the daemon's socket for each, dropped when the build ends.
//! A follower blocks nothing, and missed updates are simply lost.

use std::collections::HashMap;
use std::sync::{Arc, Mutex};

use bko_farm_core::observation::Build;
use tokio_util::task::AbortOnDropHandle;

use super::daemon::Daemon;
use super::progress::Progress;

/// Builds that are followed at once.
const FOLLOWED: usize = 32;

/// The builds that are being followed.
#[derive(Debug)]
pub(crate) struct Followers {
    daemon: Daemon,
    followed: HashMap<String, Follower>,
}

#[derive(Debug)]
struct Follower {
    progress: Arc<Mutex<Progress>>,
    _task: AbortOnDropHandle<()>,
}

impl Followers {
    /// Follows nothing yet.
    pub(crate) fn new(daemon: Daemon) -> Self {
        Self { daemon, followed: HashMap::new() }
    }

    /// Follows exactly these builds, and fills in their progress.
    pub(crate) fn complete(&mut self, active: &mut [Build]) {
        self.followed.retain(|reference, _| active.iter().any(|build| build.reference == *reference));
        for build in active {
            if !self.followed.contains_key(&build.reference) && self.followed.len() < FOLLOWED {
                self.followed.insert(build.reference.clone(), follow(self.daemon.clone(), build.reference.clone()));
            }
            let Some(follower) = self.followed.get(&build.reference) else { continue };
            let progress = bko_runtime::lock(&follower.progress);
            build.steps_total = progress.total();
            build.steps_cached = progress.cached();
            build.steps_completed = progress.completed();
            build.step = progress.step().map(str::to_owned);
        }
    }
}

fn follow(daemon: Daemon, reference: String) -> Follower {
    let progress = Arc::<Mutex<Progress>>::default();
    let told = progress.clone();
    let task = tokio::spawn(async move {
        let update = |vertex| bko_runtime::lock(&told).update(vertex);
        if let Err(error) = daemon.follow(&reference, update).await {
            tracing::debug!(build.reference = reference, %error, "a build is not followed any more");
        }
    });
    Follower { progress, _task: AbortOnDropHandle::new(task) }
}
