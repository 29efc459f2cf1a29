//! What `zfs get` says of the datasets below the parent, and what is to be done with them. Pure.

use std::collections::BTreeMap;
use std::path::PathBuf;

/// The user property that marks a dataset as ours, and its values. They hold the version of this format.
pub(super) const MARK: &str = "bko:cache";
pub(super) const LIVE: &str = "v1";
pub(super) const REMOVED: &str = "v1-removed";

/// What is asked of every dataset and snapshot.
pub(super) const PROPERTIES: &str = "bko:cache,mountpoint,canmount,refquota,usedbydataset,createtxg,defer_destroy";

/// The prefix of snapshots that are kept. Their second follows, as with buildkit-operator.
pub(super) const KEPT: &str = "bko-";

/// The prefix of snapshots that are made only to be cloned.
const SEED: &str = "bko-seed-";

/// A dataset has a few blocks of its own even right after a rollback.
const LITTLE: u64 = 1 << 20;

/// Whose a dataset is.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Mark {
    #[default]
    Foreign,
    /// It is the cache of its key.
    Live,
    /// It was, and stays only for its snapshots or their clones.
    Removed,
}

/// The property `canmount`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum CanMount {
    #[default]
    On,
    NoAuto,
    Off,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Dataset {
    /// `PARENT/KEY`, or `PARENT/KEY.N` where that name was taken.
    pub(super) name: String,
    pub(super) mark: Mark,
    pub(super) mountpoint: PathBuf,
    pub(super) canmount: CanMount,
    /// Its `refquota`; 0 for none.
    pub(super) quota: u64,
    /// The bytes that none of its snapshots has.
    own_bytes: u64,
    snapshots: BTreeMap<String, Snapshot>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Snapshot {
    transaction: u64,
    /// Whether ZFS destroys it with its last clone or hold.
    deferred: bool,
}

/// What frees room without taking anything from a clone.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Step {
    /// A snapshot goes as soon as nothing depends on it.
    Defer(String),
    /// A dataset drops what was written after this snapshot.
    Rollback(String),
    /// A dataset without snapshots goes.
    Destroy(String),
}

impl Step {
    pub(super) fn arguments(&self) -> Vec<&str> {
        match self {
            Self::Defer(snapshot) => vec!["destroy", "-d", snapshot],
            Self::Rollback(snapshot) => vec!["rollback", snapshot],
            Self::Destroy(dataset) => vec!["destroy", dataset],
        }
    }
}

impl Dataset {
    pub(super) fn key(&self) -> &str {
        self.name.rsplit('/').next().and_then(|leaf| leaf.split('.').next()).unwrap_or_default()
    }

    /// The seconds of the snapshots that retention counts.
    fn kept(&self) -> impl Iterator<Item = &str> {
        let seconds = self.undeferred().filter_map(|name| name.strip_prefix(KEPT));
        seconds.filter(|second| !second.is_empty() && second.bytes().all(|byte| byte.is_ascii_digit()))
    }

    fn undeferred(&self) -> impl Iterator<Item = &str> {
        self.snapshots.iter().filter(|(_, snapshot)| !snapshot.deferred).map(|(name, _)| name.as_str())
    }

    /// An unused name for a snapshot that is only to be cloned.
    pub(super) fn seed(&self) -> String {
        let free = (1..u32::MAX).map(|n| format!("{SEED}{n}")).find(|name| !self.snapshots.contains_key(name));
        format!("{}@{}", self.name, free.unwrap_or_default())
    }

    /// What can be done now. More may follow from it.
    pub(super) fn steps(&self) -> Vec<Step> {
        let full = |snapshot: &str| format!("{}@{snapshot}", self.name);
        let unwanted = self.mark == Mark::Removed && self.kept().next().is_none();
        let going = self.undeferred().filter(|name| unwanted || name.starts_with(SEED));
        let going: Vec<_> = going.map(|name| Step::Defer(full(name))).collect();
        let newest = self.snapshots.iter().max_by_key(|(_, snapshot)| snapshot.transaction);
        match (self.mark, newest) {
            (Mark::Foreign, _) => vec![],
            (Mark::Removed, None) => vec![Step::Destroy(self.name.clone())],
            (Mark::Removed, Some((name, _))) if going.is_empty() && self.own_bytes > LITTLE => {
                vec![Step::Rollback(full(name))]
            }
            _ => going,
        }
    }
}

/// The children of the parent, by name.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Datasets(BTreeMap<String, Dataset>);

impl Datasets {
    /// Reads lines of name, property, value and source.
    pub(super) fn parse(parent: &str, listing: &str) -> Result<Self, String> {
        let mut all = BTreeMap::<String, Dataset>::new();
        for line in listing.lines() {
            let [name, property, value, source] = line.split('\t').collect::<Vec<_>>()[..] else {
                return Err(format!("zfs printed \"{line}\", expected a name, property, value and source"));
            };
            let (name, snapshot) = name.split_once('@').map_or((name, None), |(name, rest)| (name, Some(rest)));
            let leaf = name.strip_prefix(parent).and_then(|rest| rest.strip_prefix('/'));
            if leaf.is_none_or(|leaf| leaf.contains(['/', '#'])) {
                continue;
            }
            let dataset = all.entry(name.to_owned()).or_default();
            name.clone_into(&mut dataset.name);
            // What does not apply is `-`.
            let number = value.parse().unwrap_or(0);
            match (snapshot.map(|name| dataset.snapshots.entry(name.to_owned()).or_default()), property) {
                (Some(snapshot), "createtxg") => snapshot.transaction = number,
                (Some(snapshot), "defer_destroy") => snapshot.deferred = value == "on",
                (None, MARK) if matches!(source, "local" | "received") => dataset.mark = mark(name, value)?,
                (None, "mountpoint") => dataset.mountpoint = value.into(),
                (None, "canmount") if value == "noauto" => dataset.canmount = CanMount::NoAuto,
                (None, "canmount") if value == "off" => dataset.canmount = CanMount::Off,
                (None, "refquota") => dataset.quota = number,
                (None, "usedbydataset") => dataset.own_bytes = number,
                _ => {}
            }
        }
        Ok(Self(all))
    }

    pub(super) fn get(&self, name: &str) -> Option<&Dataset> {
        self.0.get(name)
    }

    pub(super) fn get_mut(&mut self, name: &str) -> Option<&mut Dataset> {
        self.0.get_mut(name)
    }

    pub(super) fn ours(&self) -> impl Iterator<Item = &Dataset> {
        self.0.values().filter(|dataset| dataset.mark != Mark::Foreign)
    }

    /// The cache of a key.
    pub(super) fn live(&self, key: &str) -> Option<&Dataset> {
        self.ours().find(|dataset| dataset.mark == Mark::Live && dataset.key() == key)
    }

    /// The second and the full name of each snapshot of a key, also of caches that it had before.
    pub(super) fn snapshots(&self, key: &str) -> BTreeMap<String, String> {
        let datasets = self.ours().filter(|dataset| dataset.key() == key);
        let kept = datasets.flat_map(|dataset| dataset.kept().map(move |second| (dataset, second)));
        kept.map(|(dataset, second)| (second.to_owned(), format!("{}@{KEPT}{second}", dataset.name))).collect()
    }

    /// This name if it is free, else the first free one with a number.
    pub(super) fn free(&self, name: String) -> String {
        let numbered = (1..u32::MAX).map(|n| format!("{name}.{n}"));
        std::iter::once(name.clone()).chain(numbered).find(|name| !self.0.contains_key(name)).unwrap_or(name)
    }
}

fn mark(dataset: &str, value: &str) -> Result<Mark, String> {
    match value {
        LIVE => Ok(Mark::Live),
        REMOVED => Ok(Mark::Removed),
        _ => Err(format!("\"{dataset}\" has {MARK}={value}, which this release does not know; run a newer one")),
    }
}

/// The quota for a cache of `size` that holds `used` under the quota `current`.
///
/// BuildKit must write even to prune, and ZFS takes no quota below what a dataset holds. So a cache that is full or
/// too large gets a tenth of its size beyond what it holds, until BuildKit has trimmed it.
pub(super) fn quota(size: u64, current: u64, used: u64) -> u64 {
    if used <= size - size / 20 {
        size
    } else if current >= used + size / 100 {
        current
    } else {
        used + size / 10
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parsed(lines: &str) -> Datasets {
        let lines: Vec<_> = lines.lines().map(|line| line.split_whitespace().collect::<Vec<_>>().join("\t")).collect();
        Datasets::parse("t/a", &lines.join("\n")).unwrap()
    }

    fn steps(lines: &str) -> Vec<String> {
        let steps: Vec<_> = parsed(lines).0.values().flat_map(Dataset::steps).collect();
        steps.iter().map(|step| step.arguments().join(" ")).collect()
    }

    #[test]
    fn only_children_with_a_mark_of_their_own_are_ours() {
        let all = parsed(
            "t/a bko:cache v1 local
             t/ab/p0 bko:cache v1 local
             t/a/p1 bko:cache v1 inherited
             t/a/p1@bko-seed-1 createtxg 5 -
             t/a/p1@bko-7 createtxg 6 -
             t/a/p1.1 bko:cache v1 received
             t/a/p1.1#mark createtxg 4 -
             t/a/p1.1/below bko:cache v1-removed local",
        );
        assert_eq!(all.ours().map(|dataset| &dataset.name).collect::<Vec<_>>(), ["t/a/p1.1"]);
        assert_eq!(all.live("p1").unwrap().name, "t/a/p1.1");
        assert_eq!((all.free("t/a/p1".into()), all.free("t/a/p2".into())), ("t/a/p1.2".into(), "t/a/p2".into()));
        assert!(all.snapshots("p1").is_empty() && all.get("t/a/p1").unwrap().steps().is_empty());
    }

    #[test]
    fn what_is_not_understood_is_refused() {
        assert!(Datasets::parse("t", "t/p1\tbko:cache\tv2\tlocal").unwrap_err().contains("run a newer one"));
        assert!(Datasets::parse("t", "NAME PROPERTY VALUE").unwrap_err().contains("NAME PROPERTY"));
    }

    #[test]
    fn retention_sees_only_our_snapshots_of_every_cache_that_a_key_had() {
        let all = parsed(
            "t/a/p1 bko:cache v1-removed local
             t/a/p1@bko-1 defer_destroy on -
             t/a/p1@bko-2 defer_destroy off -
             t/a/p1.1 bko:cache v1 local
             t/a/p1.1@bko-3 defer_destroy off -
             t/a/p1.1@bko-before-upgrade defer_destroy off -
             t/a/p1.1@daily defer_destroy off -
             t/a/p1.1@bko-seed-1 defer_destroy on -",
        );
        assert_eq!(all.snapshots("p1").into_values().collect::<Vec<_>>(), ["t/a/p1@bko-2", "t/a/p1.1@bko-3"]);
        assert_eq!(all.live("p1").unwrap().seed(), "t/a/p1.1@bko-seed-2");
    }

    #[test]
    fn a_removed_cache_stays_for_its_snapshots_and_their_clones_and_no_longer() {
        let removed =
            |rest: &str| steps(&format!("t/a/p bko:cache v1-removed local\nt/a/p usedbydataset 9000000 -{rest}"));
        assert_eq!(removed(""), ["destroy t/a/p"]);
        assert_eq!(removed("\nt/a/p@daily createtxg 9 -"), ["destroy -d t/a/p@daily"]);
        assert_eq!(removed("\nt/a/p@bko-1 createtxg 10 -\nt/a/p@daily createtxg 9 -"), ["rollback t/a/p@bko-1"]);
        assert_eq!(removed("\nt/a/p@bko-seed-1 defer_destroy on -"), ["rollback t/a/p@bko-seed-1"]);
        assert!(steps("t/a/p bko:cache v1-removed local\nt/a/p@bko-1 createtxg 9 -").is_empty());
        let live = "t/a/p bko:cache v1 local\nt/a/p@daily createtxg 9 -\nt/a/p@bko-seed-1 createtxg 10 -";
        assert_eq!(steps(live), ["destroy -d t/a/p@bko-seed-1"]);
    }

    #[test]
    fn a_quota_leaves_room_to_prune_and_comes_back_to_the_size() {
        for (current, used, wanted) in [
            (0, 0, 1000),
            (500, 490, 1000),
            (1000, 970, 1000),
            (1000, 1004, 1104),
            (1104, 1004, 1104),
            (1104, 850, 1000),
            (0, 3000, 3100),
            (6000, 3000, 6000),
        ] {
            assert_eq!(quota(1000, current, used), wanted, "{current} {used}");
        }
    }
}
