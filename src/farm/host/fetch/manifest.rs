//! Validates an image's manifest before any layer is fetched. It is untrusted at that point, and it
//! names files and sizes. Pure.

use bko_core::printable;
use oci_client::manifest::{OciDescriptor, OciImageManifest};

/// A layer that may be fetched.
#[derive(Clone, Debug)]
pub(super) struct Layer<'a> {
    pub(super) descriptor: &'a OciDescriptor,
    pub(super) size: u64,
    /// Its name in the folder of downloads.
    pub(super) file: String,
}

/// Images of BuildKit have about ten layers and 100 MB.
const LAYERS_MAX: usize = 128;
const TOTAL_MAX: u64 = 2 << 30;

/// The layers, lowest first; or what is wrong with the image whose digest this is.
pub(super) fn layers<'a>(digest: &str, manifest: &'a OciImageManifest) -> Result<Vec<Layer<'a>>, String> {
    hash(digest)?;
    if manifest.layers.len() > LAYERS_MAX {
        return Err(format!("it has {} layers, want {LAYERS_MAX} at most", manifest.layers.len()));
    }
    let mut total: u64 = 0;
    let mut layers = Vec::new();
    for descriptor in &manifest.layers {
        let file = format!("sha256-{}", hash(&descriptor.digest)?);
        let size = u64::try_from(descriptor.size).unwrap_or(0);
        if size == 0 {
            return Err(format!("a layer has the size {}", descriptor.size));
        }
        total = total.saturating_add(size);
        layers.push(Layer { descriptor, size, file });
    }
    if total > TOTAL_MAX {
        return Err(format!("its layers have {total} bytes, want {TOTAL_MAX} at most"));
    }
    Ok(layers)
}

/// The hash of a digest in the one form that we write to file names and to `images`.
fn hash(digest: &str) -> Result<&str, String> {
    let hash = digest.strip_prefix("sha256:").filter(|hash| hash.len() == 64);
    let hash = hash.filter(|hash| hash.bytes().all(|byte| matches!(byte, b'0'..=b'9' | b'a'..=b'f')));
    hash.ok_or_else(|| format!("{:?} is no digest: want sha256: and 64 digits", printable::line(digest, 100)))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn judged(layers_: &[(&str, i64)]) -> Result<Vec<String>, String> {
        let layers_ = layers_.iter().map(|(digest, size)| OciDescriptor {
            digest: (*digest).to_owned(),
            size: *size,
            ..OciDescriptor::default()
        });
        let manifest = OciImageManifest { layers: layers_.collect(), ..OciImageManifest::default() };
        let good = format!("sha256:{}", "0".repeat(64));
        Ok(layers(&good, &manifest)?.into_iter().map(|layer| layer.file).collect())
    }

    #[test]
    fn only_digests_of_the_one_form_name_files() {
        let good = format!("sha256:{}", "0a".repeat(32));
        assert_eq!(judged(&[(&good, 1)]), Ok(vec![format!("sha256-{}", "0a".repeat(32))]));
        let upper = format!("sha256:{}", "0A".repeat(32));
        let (long, other) = (format!("{good}0"), format!("sha512:{}", "0a".repeat(64)));
        let path = format!("sha256:{}/", "0".repeat(63));
        for digest in ["/srv/victim", "../../token", "", "sha256:", &upper, &long, &other, &path, "sha256:\n"] {
            let error = judged(&[(digest, 1)]).unwrap_err();
            assert!(error.contains("is no digest"), "{error}");
            let empty = OciImageManifest::default();
            assert!(layers(digest, &empty).is_err(), "{digest:?}");
        }
    }

    #[test]
    fn sizes_are_some_and_not_too_many() {
        let good = format!("sha256:{}", "0".repeat(64));
        for size in [0, -1, i64::MAX, i64::try_from(TOTAL_MAX).unwrap() + 1] {
            assert!(judged(&[(&good, size)]).is_err(), "{size}");
        }
        assert!(judged(&[(&good, 1 << 30), (&good, 1 << 30), (&good, 1)]).is_err());
        assert!(judged(&vec![(good.as_str(), 1); LAYERS_MAX + 1]).is_err());
        assert!(judged(&vec![(good.as_str(), 1); LAYERS_MAX]).is_ok());
    }
}
