//! How full the volume of images and sources is. IO: asks the file system at each scrape.

use std::fmt;
use std::path::{Path, PathBuf};

use prometheus_client::collector::Collector;
use prometheus_client::encoding::DescriptorEncoder;
use prometheus_client::metrics::MetricType;
use prometheus_client::registry::Registry;

/// The metrics of the volume that holds `data`.
pub(crate) fn of(data: &Path) -> Registry {
    let mut registry = Registry::default();
    registry.register_collector(Box::new(Volume(data.to_owned())));
    registry
}

#[derive(Debug)]
struct Volume(PathBuf);

impl Collector for Volume {
    fn encode(&self, mut encoder: DescriptorEncoder<'_>) -> fmt::Result {
        let Ok(stat) = rustix::fs::statvfs(&self.0) else { return Ok(()) };
        for (name, help, blocks) in [
            ("bko_apps_registry_available_bytes", "Bytes that the registry can still write.", stat.f_bavail),
            ("bko_apps_registry_capacity_bytes", "Bytes of the registry's volume.", stat.f_blocks),
        ] {
            encoder.encode_descriptor(name, help, None, MetricType::Gauge)?.encode_gauge(&(blocks * stat.f_frsize))?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    #[expect(clippy::disallowed_methods, reason = "the volume must hold something")]
    fn a_volume_has_less_room_than_size_and_a_missing_one_has_no_series() {
        let shown = |folder: &Path| -> Vec<u64> {
            let mut text = String::new();
            prometheus_client::encoding::text::encode(&mut text, &of(folder)).unwrap();
            text.lines().filter_map(|line| line.strip_prefix("bko_")?.split_once(' ')?.1.parse().ok()).collect()
        };
        let folder = tempfile::tempdir().unwrap();
        std::fs::write(folder.path().join("layer"), [1; 65_536]).unwrap();
        assert!(matches!(shown(folder.path())[..], [available, capacity] if 0 < available && available < capacity));
        assert!(shown(&folder.path().join("missing")).is_empty());
    }
}
