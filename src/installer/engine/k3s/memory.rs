//! What follows from the size of a server's memory. IO: only `Memory::read`, which reads `/proc/meminfo`.

use bko_base::error::{Failure, failed};

use super::files::Files;

/// Kubernetes holds about 600 MiB that the kernel cannot reclaim, and the rest is for the operating system.
const MOST_RESERVED_MIB: u128 = 768;

/// The least that a server sold with 2 GB shows. The kernel and the firmware take a part of the advertised size.
const LEAST_MIB: u128 = 1850;

/// The least that a server sold with 4 GB shows.
const LEAST_REGULAR_MIB: u128 = 3400;

/// A server's memory, as its kernel reports it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Memory {
    pub(crate) total_mib: u128,
}

impl Memory {
    pub(crate) fn read(files: &Files) -> Result<Self, Failure> {
        let table = files.read("/proc/meminfo")?.unwrap_or_default();
        let total = table.lines().find_map(|line| line.strip_prefix("MemTotal:")?.split_whitespace().next());
        let kib = total.and_then(|number| number.parse::<u128>().ok());
        let kib = kib.ok_or_else(|| failed("\"/proc/meminfo\" has no MemTotal").hint("mount /proc"))?;
        Ok(Self { total_mib: kib / 1024 })
    }

    /// Whether the platform fits, with an app, its database and a build. That takes a server sold with 2 GiB.
    pub(crate) fn is_enough(self) -> bool {
        self.total_mib >= LEAST_MIB
    }

    /// What the kubelet keeps from pods. It is rounded, because the total differs a little from boot to boot.
    pub(crate) fn reserved_mib(self) -> u128 {
        MOST_RESERVED_MIB.min(self.total_mib / 4 / 64 * 64)
    }

    /// The profile for a new installation. Both have the same features, and differ only in sizes.
    pub(crate) fn profile(self) -> &'static str {
        if self.total_mib < LEAST_REGULAR_MIB { "small-server" } else { "server" }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_profile_and_the_reservation_follow_the_memory() {
        for (total_mib, want) in [
            (960, (false, "small-server", 192)),
            (1850, (true, "small-server", 448)),
            (1963, (true, "small-server", 448)),
            (2048, (true, "small-server", 512)),
            (3730, (true, "server", 768)),
            (65_536, (true, "server", 768)),
        ] {
            let memory = Memory { total_mib };
            assert_eq!((memory.is_enough(), memory.profile(), memory.reserved_mib()), want, "{total_mib}");
        }
    }
}
