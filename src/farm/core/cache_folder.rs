//! Makes a cache's volume fit for its daemon before that starts, in an init container or in the daemon's own.
//!
//! In: where the cache is, and who will own its files. Out: the container's command, and what it found. No IO.
//!
//! With `fsGroup` the kubelet sets the setgid bit on a volume. New folders inherit it, down into the layers of images.
//! So the folders of BuildKit's workers are made without it. The volume's root keeps it, or the kubelet would rewrite
//! the group and mode of every cached file. A cache whose workers have the bit, or that was filled with another mapping
//! of ids, is discarded: nobody knows what its files should have been. The evidence is on the volume, so it travels
//! with snapshots.
//!
//! It is a script in the daemon's image, because only `rootlesskit` may remove the files of subordinate ids.

use std::path::Path;

use crate::cached::CachedPod;
use crate::key::ProjectKey;

/// Name of the init container.
pub const CONTAINER: &str = "prepare-cache";

/// Annotation of a pod without that container. It names the one that prepares the cache, and leaves no report.
pub(crate) const PREPARED_BY: &str = "buildkit-operator.socialgouv.github.io/prepared-by";

/// Where the kubelet reads a container's last words.
const TERMINATION_LOG: &str = "/dev/termination-log";

/// How a daemon stores the owners and the overlay attributes of files. No way can read the cache of another.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Owners {
    /// Shifted to an ordinary user and its subordinate ids.
    Rootless,
    /// As they are, with the attributes of a user namespace.
    Userns,
    /// As they are.
    Root,
}

/// What is prepared.
#[derive(Clone, Copy, Debug)]
pub struct Preparation<'a> {
    /// Where the volume is mounted.
    pub volume: &'a str,
    /// BuildKit's `root`, if the user has set it. It counts only on the volume.
    pub root: Option<&'a str>,
    /// Those of the daemon that follows.
    pub owners: Owners,
    /// The snapshotters that it may use. Each has a worker's folder.
    pub snapshotters: &'a [&'a str],
}

impl Preparation<'_> {
    /// The command of the init container.
    pub fn command(&self) -> Vec<String> {
        self.command_after("")
    }

    /// That of a fork or a clone that begins from a snapshot. It first removes the builds of the project.
    pub fn command_of_copy(&self, key: &ProjectKey) -> Vec<String> {
        self.command_after(&format!("copy={key}\n{}", include_str!("cache_folder/forget.sh")))
    }

    /// That of a rootless daemon's container, in place of the image's entrypoint. The daemon's arguments follow it.
    pub fn command_of_daemon(&self) -> Vec<String> {
        let (start, prepare) = (include_str!("cache_folder/start.sh"), include_str!("cache_folder/prepare.sh"));
        let snapshotters = self.snapshotters.join(" ");
        let words = ["sh", "-c", start, "buildkitd", prepare, self.volume, self.root_on_volume(), &snapshotters];
        words.map(str::to_owned).to_vec()
    }

    fn root_on_volume(&self) -> &str {
        let is_on_volume = |root: &&str| Path::new(root).starts_with(self.volume) && !root.contains("..");
        self.root.filter(is_on_volume).unwrap_or(self.volume)
    }

    fn command_after(&self, prologue: &str) -> Vec<String> {
        let (owners, as_daemon) = match self.owners {
            Owners::Rootless => ("rootless", "rootlesskit"),
            Owners::Userns => ("userns", "env"),
            Owners::Root => ("root", "env"),
        };
        let root = self.root_on_volume();
        let script = [prologue, include_str!("cache_folder/prepare.sh")].concat();
        let words = ["sh", "-c", &script, CONTAINER, self.volume, root, owners, TERMINATION_LOG, as_daemon];
        words.iter().chain(self.snapshotters).map(|word| (*word).to_owned()).collect()
    }
}

/// Whether the pod's volume has the setgid bit. A daemon that was not prepared has put it into its layers.
pub(crate) fn has_setgid_volume(pod: &CachedPod) -> bool {
    has_reported(pod, "setgid-volume")
}

/// Whether the pod began without any variable of the AWS SDK.
pub(crate) fn lacks_bucket_key(pod: &CachedPod) -> bool {
    has_reported(pod, "no-bucket-key")
}

fn has_reported(pod: &CachedPod, fact: &str) -> bool {
    let own = pod.status.init_container_statuses.iter().find(|container| container.name == CONTAINER);
    let report = own.and_then(|own| own.state.terminated.as_ref()?.message.as_deref());
    report.is_some_and(|report| report.lines().any(|line| line == fact))
}
