//! When the cache is pruned beyond BuildKit's own garbage collection. Pure.

use std::time::Duration;

use bko_farm_core::crowding::PRUNE_AHEAD_PERCENT;
use bko_runtime::backoff::Backoff;

/// What the cache's volume holds, as the file system says.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Volume {
    /// Size in bytes.
    pub bytes_total: u64,
    /// Bytes in use.
    pub bytes_used: u64,
    /// Bytes that an ordinary user can still write.
    pub bytes_available: u64,
    /// Inodes in all; 0 where the file system makes them as needed.
    pub inodes_total: u64,
    /// Inodes in use.
    pub inodes_used: u64,
}

impl Volume {
    /// Share of the inodes in use.
    pub fn inode_ratio(&self) -> f64 {
        ratio(self.inodes_used, self.inodes_total)
    }

    /// Share of the writable bytes in use: what is reserved for root cannot be
    /// written by a rootless daemon, so it counts as gone.
    pub(crate) fn byte_ratio(&self) -> f64 {
        ratio(self.bytes_used, self.bytes_used.saturating_add(self.bytes_available))
    }

    /// Free bytes that only root can write. BuildKit counts them as free.
    pub fn reserved(&self) -> u64 {
        self.bytes_total.saturating_sub(self.bytes_used).saturating_sub(self.bytes_available)
    }
}

#[expect(clippy::cast_precision_loss, reason = "a share, to be compared with a threshold")]
fn ratio(part: u64, whole: u64) -> f64 {
    if whole == 0 { 0.0 } else { part as f64 / whole as f64 }
}

/// The usage at which the cache is pruned.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Thresholds {
    /// Share of the inodes.
    pub inodes: f64,
    /// Share of the bytes.
    pub bytes: f64,
}

impl Thresholds {
    /// Those of a disk of which builds leave so many percent free.
    #[must_use]
    pub(crate) fn on_shared_disk(self, keep_free_percent: u8) -> Self {
        let most = 1.0 - f64::from(keep_free_percent.saturating_add(PRUNE_AHEAD_PERCENT)) / 100.0;
        Self { inodes: self.inodes.min(most), bytes: self.bytes.min(most) }
    }
}

/// Above this share writes begin to fail, so builds lose more by waiting than
/// by losing cache that they do not use.
pub const FULL: f64 = 0.99;

/// How far below the threshold a prune for space goes, so that the next is not
/// due at once.
const MARGIN: f64 = 0.08;

/// The share of a shared disk that a prune leaves to the most recently used records.
const WORKING_SET: f64 = 0.05;

/// How far above the threshold those records go too. This is half of the way to where steps are ended.
const WORKING_SET_MARGIN: f64 = 0.04;

/// The bytes of cache that a prune on a shared disk keeps. Others may have filled that disk, and a small cache would
/// otherwise be emptied after each build.
pub(crate) fn working_set(volume: &Volume, thresholds: Thresholds) -> u64 {
    let is_urgent = volume.byte_ratio() > thresholds.bytes + WORKING_SET_MARGIN;
    if is_urgent { 0 } else { share(volume.bytes_total, WORKING_SET) }
}

/// Why the cache is pruned.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Reason {
    /// The volume is running out of inodes.
    Inodes,
    /// The volume is running out of space.
    Bytes,
}

impl Reason {
    /// In one word.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Inodes => "inodes",
            Self::Bytes => "bytes",
        }
    }
}

/// What to do about the volume.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Decision {
    /// There is room.
    Enough,
    /// There is little room, but a build runs, or may run.
    Held(Reason),
    /// Drop all that is not in use.
    All(Reason),
    /// Drop the least recently used until so many bytes are free.
    UntilFree(u64),
}

/// Decides. `running` is the number of active builds, `None` when unknown.
pub fn decide(volume: &Volume, thresholds: Thresholds, running: Option<usize>) -> Decision {
    let (inodes, bytes) = (volume.inode_ratio(), volume.byte_ratio());
    let reason = match (inodes > thresholds.inodes, bytes > thresholds.bytes) {
        (true, _) => Reason::Inodes,
        (false, true) => Reason::Bytes,
        (false, false) => return Decision::Enough,
    };
    let full = inodes >= FULL || bytes >= FULL;
    match (running, reason) {
        // An unresponsive daemon would not answer a prune either.
        (None, _) => Decision::Held(reason),
        (Some(1..), _) if !full => Decision::Held(reason),
        // The cache does not know how many inodes an entry has.
        (Some(_), Reason::Inodes) => Decision::All(reason),
        (Some(_), Reason::Bytes) => {
            let free = (1.0 - thresholds.bytes + MARGIN).min(1.0);
            Decision::UntilFree(share(volume.bytes_total, free) + volume.reserved())
        }
    }
}

#[expect(
    clippy::cast_precision_loss,
    clippy::cast_possible_truncation,
    clippy::cast_sign_loss,
    reason = "a share of bytes, between nothing and all of them"
)]
fn share(bytes: u64, share: f64) -> u64 {
    (bytes as f64 * share).round() as u64
}

/// The pauses between prunes while the volume stays short of room. They begin short: BuildKit
/// releases what a build has used some time after its end, and a prune before that frees little.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Pace {
    backoff: Backoff,
    waited: Duration,
}

impl Pace {
    const FIRST: Duration = Duration::from_secs(1);
    /// By then BuildKit has released what it ever will.
    const PATIENCE: Duration = Duration::from_secs(60);

    /// The pace when the volume has just become short of room.
    pub(crate) fn new(longest: Duration) -> Self {
        Self { backoff: Backoff::new(Self::FIRST, longest), waited: Duration::ZERO }
    }

    /// The pause after one more prune: twice the last, up to the longest.
    pub(crate) fn pause(&mut self) -> Duration {
        let pause = self.backoff.next_pause();
        // No prune comes sooner than the next sample, however short the pause.
        self.waited = self.waited.saturating_add(pause.max(Self::FIRST));
        pause
    }

    /// Whether prunes have not helped for so long that a person must act.
    pub(crate) fn persists(&self) -> bool {
        self.waited >= Self::PATIENCE
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const THRESHOLDS: Thresholds = Thresholds { inodes: 0.95, bytes: 0.93 };

    fn volume(bytes: u64, inodes: u64) -> Volume {
        Volume {
            bytes_total: 1000,
            bytes_used: bytes,
            bytes_available: 1000 - bytes,
            inodes_total: 1000,
            inodes_used: inodes,
        }
    }

    #[test]
    fn the_cache_is_pruned_when_full_and_idle_or_when_writes_would_fail() {
        use Decision::{All, Enough, Held, UntilFree};
        use Reason::{Bytes, Inodes};
        for (bytes, inodes, running, want) in [
            (0, 0, Some(0), Enough),
            (930, 950, Some(0), Enough),
            (931, 0, Some(0), UntilFree(150)),
            (0, 951, Some(0), All(Inodes)),
            (931, 951, Some(0), All(Inodes)),
            (931, 0, Some(1), Held(Bytes)),
            (0, 951, Some(1), Held(Inodes)),
            (989, 989, Some(2), Held(Inodes)),
            (990, 0, Some(2), UntilFree(150)),
            (0, 990, Some(2), All(Inodes)),
            (1000, 1000, None, Held(Inodes)),
        ] {
            assert_eq!(decide(&volume(bytes, inodes), THRESHOLDS, running), want, "{bytes} {inodes} {running:?}");
        }
    }

    #[test]
    fn a_prune_that_did_not_help_is_tried_again_soon_and_is_an_error_only_later() {
        let mut pace = Pace::new(Duration::from_secs(60));
        let (persists, pauses): (Vec<_>, Vec<_>) = (0..8).map(|_| (pace.persists(), pace.pause().as_secs())).unzip();
        assert_eq!(pauses, [1, 2, 4, 8, 16, 32, 60, 60]);
        assert_eq!(persists, [false, false, false, false, false, false, true, true]);
    }

    #[test]
    fn what_is_reserved_for_root_counts_as_gone() {
        let reserved = Volume { bytes_total: 1000, bytes_used: 900, bytes_available: 50, ..Volume::default() };
        assert!(reserved.byte_ratio() > 0.94);
        assert_eq!(decide(&reserved, THRESHOLDS, Some(0)), Decision::UntilFree(200));
    }

    #[test]
    fn a_prune_for_space_goes_below_its_threshold() {
        let low = Thresholds { bytes: 0.5, ..THRESHOLDS };
        assert_eq!(decide(&volume(600, 0), low, Some(0)), Decision::UntilFree(580));
        let lowest = Thresholds { bytes: 0.05, ..THRESHOLDS };
        assert_eq!(decide(&volume(600, 0), lowest, Some(0)), Decision::UntilFree(1000));
    }

    #[test]
    fn a_file_system_without_a_number_of_inodes_is_never_short_of_them() {
        assert_eq!(decide(&Volume { inodes_used: 5, ..volume(0, 0) }, THRESHOLDS, Some(0)), Decision::Enough);
        let none = Volume { inodes_total: 0, inodes_used: 0, ..volume(10, 0) };
        assert_eq!(decide(&none, THRESHOLDS, Some(0)), Decision::Enough);
    }

    #[test]
    fn recently_used_records_stay_on_a_shared_disk_until_steps_are_in_danger() {
        let kept = |bytes| working_set(&volume(bytes, 0), THRESHOLDS.on_shared_disk(18));
        assert_eq!([751, 789, 791, 830].map(kept), [50, 50, 0, 0]);
    }

    #[test]
    fn a_shared_disk_is_pruned_well_before_a_kubelet_evicts() {
        let on = |bytes, inodes| decide(&volume(bytes, inodes), THRESHOLDS.on_shared_disk(18), Some(0));
        assert_eq!(on(750, 750), Decision::Enough);
        assert_eq!((on(751, 0), on(0, 751)), (Decision::UntilFree(330), Decision::All(Reason::Inodes)));
    }
}
