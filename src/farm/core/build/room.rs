//! What BuildKit's garbage collection may keep of a disk: floor, ceiling and
//! margin of one cache. Pure.

use bko_base::quantity::Quantity;

use crate::cached::CachedClaim;

/// Share of its size that a cache may fill, in percent: the ceiling.
const CEILING_PERCENT: u64 = 85;
/// Share that is always kept for this project's cache: the floor.
const FLOOR_PERCENT: u64 = 40;
/// Share that stays free for builds in progress: the margin.
const MARGIN_PERCENT: u64 = 10;
/// Largest floor, as a share of a disk that caches share: no one cache may keep the others from theirs.
const SHARED_FLOOR_PERCENT: u64 = 10;

/// Share that the spool of finished builds may fill. It fits between the ceiling and the margin.
const SPOOL_PERCENT: u64 = 2;
/// The size of the spool beside a large cache.
pub const SPOOL_BYTES: u64 = 256 << 20;

/// Sizes in bytes. A percentage in `buildkitd.toml` would refer to the disk under the volume, which
/// may be far larger than the volume's quota.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Room {
    /// Size that the others are shares of.
    pub size: u64,
    /// Below it nothing is pruned, however little is free.
    pub floor: u64,
    /// Above it the least recently used records go.
    pub ceiling: u64,
    /// With less than this free on the disk they go, too.
    pub margin: u64,
}

impl Room {
    /// The limits of a cache with a volume of its own. `asked` is the size that its project asks
    /// for, `capacity` what the volume has, where that is known: a size that was raised later
    /// changes no volume.
    pub fn on_volume(asked: u64, capacity: Option<u64>) -> Self {
        let size = capacity.map_or(asked, |capacity| asked.min(capacity));
        let share = |percent: u64| part(size, percent);
        Self { size, floor: share(FLOOR_PERCENT), ceiling: share(CEILING_PERCENT), margin: share(MARGIN_PERCENT) }
    }

    /// The limits of a cache that shares a disk of `disk` bytes with others.
    pub fn on_disk(asked: u64, disk: u64) -> Self {
        let room = Self::on_volume(asked, Some(disk));
        Self { floor: room.floor.min(part(disk, SHARED_FLOOR_PERCENT)), ..room }
    }

    /// The bytes that the spool of finished builds may have.
    pub fn spool(self) -> u64 {
        part(self.size, SPOOL_PERCENT).min(SPOOL_BYTES)
    }
}

fn part(bytes: u64, percent: u64) -> u64 {
    u64::try_from(u128::from(bytes) * u128::from(percent) / 100).unwrap_or(u64::MAX)
}

/// What the volume of a claim has, in bytes; what the claim asks for while it has none.
pub fn capacity(claim: &CachedClaim) -> Option<u64> {
    quantity(claim.status.capacity.storage.as_ref().or(claim.spec.resources.requests.storage.as_ref())?)
}

/// The bytes of a quantity such as `60Gi`; whole ones, rounded down. A missing number counts as zero. A unit below
/// a byte is refused, since `512m` is a slip for `512Mi`.
pub fn quantity(text: &str) -> Option<u64> {
    if text.contains(['m', 'u', 'n', '-']) {
        return None;
    }
    let unsigned = text.strip_prefix('+').unwrap_or(text);
    Quantity::parse(&format!("0{unsigned}"))?.units().try_into().ok()
}

/// Gibibytes in bytes; none when negative.
pub fn gib(count: i32) -> u64 {
    u64::try_from(count).unwrap_or(0) << 30
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    const MB: u64 = 1_000_000;

    #[test]
    fn a_cache_follows_what_its_disk_really_has() {
        let gi = 1 << 30;
        for (what, room, floor, ceiling, margin) in [
            ("a volume as asked for", Room::on_volume(60 * gi, Some(60 * gi)), 24 * gi, 51 * gi, 6 * gi),
            ("not made yet", Room::on_volume(60 * gi, None), 24 * gi, 51 * gi, 6 * gi),
            ("more was asked for later", Room::on_volume(200 * gi, Some(60 * gi)), 24 * gi, 51 * gi, 6 * gi),
            ("less was asked for later", Room::on_volume(20 * gi, Some(60 * gi)), 8 * gi, 17 * gi, 2 * gi),
            ("a large disk, shared", Room::on_disk(60 * gi, 2048 * gi), 24 * gi, 51 * gi, 6 * gi),
            ("a disk of 100 GiB, shared", Room::on_disk(60 * gi, 100 * gi), 10 * gi, 51 * gi, 6 * gi),
            ("a small disk, shared", Room::on_disk(60 * gi, 1500 * MB), 150 * MB, 1275 * MB, 150 * MB),
        ] {
            assert_eq!((room.floor, room.ceiling, room.margin), (floor, ceiling, margin), "{what}");
        }
    }

    #[test]
    fn a_claim_has_what_its_volume_has_and_until_then_what_it_asks_for() {
        let claim = |status: serde_json::Value| {
            let spec = serde_json::json!({"resources": {"requests": {"storage": "60Gi"}}});
            bko_base::json::from_value(&serde_json::json!({"spec": spec, "status": status})).unwrap()
        };
        assert_eq!(capacity(&claim(serde_json::json!({"phase": "Pending"}))), Some(60 << 30));
        assert_eq!(capacity(&claim(serde_json::json!({"capacity": {"storage": "64Gi"}}))), Some(64 << 30));
        assert_eq!(capacity(&CachedClaim::default()), None);
    }

    #[test]
    fn quantities_are_read_as_kubernetes_writes_them() {
        for (text, bytes) in [
            ("60Gi", Some(60 << 30)),
            ("1.5Gi", Some(3 << 29)),
            ("100M", Some(100 * MB)),
            ("64424509440", Some(64_424_509_440)),
            ("1e9", Some(1000 * MB)),
            ("2E3", Some(2000)),
            ("1Ei", Some(1 << 60)),
            ("", Some(0)),
            ("Gi6", None),
            ("-1Gi", None),
            ("99999999999Ei", None),
        ] {
            assert_eq!(quantity(text), bytes, "{text}");
        }
    }

    #[test]
    fn sizes_are_for_people() {
        assert_eq!(
            [0, 3 << 20, 1200 << 20, 60 << 30].map(bko_base::quantity::size),
            ["0 B", "3.0 MiB", "1.2 GiB", "60.0 GiB"]
        );
    }

    proptest! {
        #[test]
        fn floor_is_below_ceiling_and_ceiling_leaves_the_margin(
            asked in 1_i32..=65_536,
            capacity in 100 * MB..=(1_u64 << 60),
        ) {
            let rooms = [
                (capacity, Room::on_volume(gib(asked), Some(capacity))),
                (capacity, Room::on_volume(capacity, None)),
                (capacity, Room::on_disk(gib(asked), capacity)),
                (gib(asked), Room::on_disk(gib(asked), capacity)),
            ];
            for (bound, Room { floor, ceiling, margin, size }) in rooms {
                prop_assert!(floor < ceiling && ceiling <= size - margin && size <= bound && margin > 0);
            }
        }
    }
}
