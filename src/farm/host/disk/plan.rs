//! When the disk that all caches share has too little room, and which cache
//! makes some. Pure.

use jiff::Timestamp;

use bko_farm_companion::prune::Volume;

/// Thresholds of free space, in bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Marks {
    /// Below this no build starts: the rest is needed for pruning.
    pub stop: u64,
    /// Below this the disk is nearly full, and idle caches are pruned.
    pub low: u64,
    /// Replaces `low` while builds run, which may write faster than pruning frees.
    pub ahead: u64,
}

impl Marks {
    /// The thresholds for a disk of `total` bytes.
    pub(crate) fn of(total: u64) -> Self {
        Self {
            stop: (total / 100).clamp(1 << 20, 64 << 20),
            low: (total / 20).min(1 << 30),
            ahead: (total / 4).min(2 << 30),
        }
    }
}

/// The size of a disk in steps, so that one that varies slightly gives a stable value.
pub(crate) fn rounded(total: u64) -> u64 {
    let step = (total.checked_next_power_of_two().unwrap_or(1 << 63) / 64).max(1);
    total / step * step
}

/// With less free space, a daemon at zero is not started to prune its cache: starting needs space too.
const START: u64 = 64 << 20;

/// With less free, builds may fill the disk before a prune ends or a daemon at zero is up.
pub(crate) const HURRY: u64 = 1 << 30;

/// From this share on inodes run out. BuildKit does not know which cache has how many.
const INODES: f64 = 0.95;

/// The resource that is running out.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Shortage {
    /// Bytes; so many must be free, as BuildKit counts them.
    Bytes(u64),
    /// Inodes.
    Inodes,
}

/// The resource that is running out, if any. `building` is true while builds run, or one is about to.
pub(crate) fn shortage(volume: &Volume, building: bool) -> Option<Shortage> {
    let marks = Marks::of(volume.bytes_total);
    let least = if building { marks.ahead } else { marks.low };
    if volume.inode_ratio() > INODES {
        return Some(Shortage::Inodes);
    }
    // Free a little more, or the next prune would be due at once.
    let enough = least + least / 4 + volume.reserved();
    (volume.bytes_available < least).then_some(Shortage::Bytes(enough))
}

/// Whether no build can be begun.
pub fn is_full(volume: &Volume) -> bool {
    volume.bytes_available < Marks::of(volume.bytes_total).stop
}

/// Whether the user should be warned.
pub(crate) fn is_nearly_full(volume: &Volume) -> bool {
    volume.bytes_available < Marks::of(volume.bytes_total).low || volume.inode_ratio() > INODES
}

/// One cache.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Cache {
    /// Its project.
    pub key: String,
    /// When a build last asked for it.
    pub used: Option<Timestamp>,
    /// Whether builds are in flight or run there.
    pub busy: bool,
    /// Whether its daemon still reports builds that have been released.
    pub ending: bool,
    /// Whether its daemon runs.
    pub up: bool,
    /// Whether a recent prune has exhausted it.
    pub spent: bool,
    /// Whether the build that is about to begin is its own.
    pub own: bool,
}

/// How a cache makes room.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Step {
    /// Its daemon drops what was used least recently.
    Ask(String),
    /// Its daemon is started first, and then prunes.
    Wake(String),
    /// It goes whole: its daemon is at zero, and there is no room or no time to start it.
    Remove(String),
}

/// The next step, if any cache can free space. It picks the least recently used cache without
/// builds. If none is left and writes are about to fail, it prunes the unused records of a busy
/// cache, as BuildKit itself would. Busy caches and the caller's own are spared while another is
/// `ending` soon.
pub fn next(mut caches: Vec<Cache>, volume: &Volume, shortage: Shortage, ending: bool) -> Option<Step> {
    let hurry = caches.iter().any(|cache| cache.busy) && volume.bytes_available < HURRY;
    caches.retain(|cache| !cache.spent);
    // The cache of the build that is about to begin counts as the most recently used.
    caches.sort_by(|a, b| (a.own, a.used, &a.key).cmp(&(b.own, b.used, &b.key)));
    let last_resort = is_nearly_full(volume) && !ending;
    let idle = caches.iter().find(|cache| !(cache.busy || cache.own && ending));
    let cache = idle.or_else(|| caches.iter().find(|cache| last_resort && cache.up))?;
    let key = cache.key.clone();
    Some(match cache.up {
        true => Step::Ask(key),
        false if hurry || volume.bytes_available < START || shortage == Shortage::Inodes => Step::Remove(key),
        false => Step::Wake(key),
    })
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    const MB: u64 = 1_000_000;

    fn disk(total: u64, available: u64) -> Volume {
        Volume { bytes_total: total, bytes_used: total - available, bytes_available: available, ..Volume::default() }
    }

    fn cache(key: &str, used: i64) -> Cache {
        let used = Some(Timestamp::from_second(used).unwrap());
        Cache { key: key.into(), used, busy: false, ending: false, up: true, spent: false, own: false }
    }

    #[test]
    fn room_is_made_ahead_of_builds_and_later_when_none_run() {
        let small = |available| disk(1200 * MB, available);
        for (volume, building, want) in [
            (small(300 * MB), true, None),
            (small(299 * MB), true, Some(Shortage::Bytes(375 * MB))),
            (small(299 * MB), false, None),
            (small(59 * MB), false, Some(Shortage::Bytes(75 * MB))),
            (disk(2 << 40, 2 << 30), true, None),
            (disk(2 << 40, (2 << 30) - 1), true, Some(Shortage::Bytes(5 << 29))),
            (Volume { inodes_total: 100, inodes_used: 96, ..small(600 * MB) }, false, Some(Shortage::Inodes)),
        ] {
            assert_eq!(shortage(&volume, building), want, "{volume:?} {building}");
        }
        // Space reserved for root counts as free for BuildKit, but not for us.
        let reserved = Volume { bytes_available: 200 * MB, ..disk(1200 * MB, 260 * MB) };
        assert_eq!(shortage(&reserved, true), Some(Shortage::Bytes(435 * MB)));
    }

    #[test]
    fn the_least_recently_used_cache_makes_room_and_one_with_builds_last() {
        let full = disk(1200 * MB, 3 * MB);
        let some = disk(1200 * MB, 200 * MB);
        let large = disk(2 << 40, 3 << 29);
        let (old, new) = (cache("old", 1), cache("new", 2));
        let busy = |key: &str, used| Cache { busy: true, ..cache(key, used) };
        let at_zero = |key: &str, used| Cache { up: false, ..cache(key, used) };
        let ask = |key: &str| Some(Step::Ask(key.into()));
        for (what, caches, volume, want) in [
            ("the oldest", vec![new.clone(), old.clone()], some, ask("old")),
            ("not one with builds", vec![busy("old", 1), new.clone()], some, ask("new")),
            ("its own last", vec![Cache { own: true, ..old.clone() }, new.clone()], some, ask("new")),
            ("but its own", vec![Cache { own: true, ..old.clone() }, busy("b", 3)], some, ask("old")),
            ("not one that has given all", vec![Cache { spent: true, ..old.clone() }, new.clone()], some, ask("new")),
            ("nothing but builds", vec![busy("a", 1), busy("b", 2)], some, None),
            ("what builds do not use, as the last resort", vec![busy("a", 1), busy("b", 2)], full, ask("a")),
            ("and only then", vec![busy("a", 1), new], full, ask("new")),
            ("a daemon at zero is started", vec![at_zero("z", 1)], some, Some(Step::Wake("z".into()))),
            ("not without room", vec![at_zero("z", 1)], full, Some(Step::Remove("z".into()))),
            ("nor without time", vec![at_zero("z", 1), busy("b", 2)], some, Some(Step::Remove("z".into()))),
            ("with time it is", vec![at_zero("z", 1), busy("b", 2)], large, Some(Step::Wake("z".into()))),
            ("nobody", vec![], full, None),
        ] {
            assert_eq!(next(caches, &volume, Shortage::Bytes(1), false), want, "{what}");
        }
        let own = Cache { own: true, ..old };
        let ending = Cache { ending: true, ..busy("b", 3) };
        for (what, caches, want) in [
            ("its own only when no other is about to be idle", vec![own, ending.clone()], None),
            ("nor what builds do not use", vec![ending.clone()], None),
            ("but one that is idle", vec![ending, cache("c", 4)], ask("c")),
        ] {
            assert_eq!(next(caches, &full, Shortage::Bytes(1), true), want, "{what}");
        }
        let whole = next(vec![at_zero("z", 1)], &large, Shortage::Inodes, false);
        assert_eq!(whole, Some(Step::Remove("z".into())));
    }

    proptest! {
        #[test]
        fn the_marks_are_in_order(total in 100 * MB..=(1_u64 << 60)) {
            let Marks { stop, low, ahead } = Marks::of(total);
            prop_assert!(stop < low && low < ahead && ahead + ahead / 4 < total);
        }
    }
}
