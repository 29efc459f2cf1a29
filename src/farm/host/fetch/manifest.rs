//! Validates an image's manifest before any layer is fetched. It is untrusted at that point, and it
//! names files and sizes. Pure.

use bko_registry::Manifest;

/// Images of BuildKit have about ten layers and 100 MB.
const LAYERS_MAX: usize = 128;
const TOTAL_MAX: u64 = 2 << 30;

/// This machine's architecture, as indexes name it.
pub(super) fn architecture() -> &'static str {
    match std::env::consts::ARCH {
        "x86_64" => "amd64",
        "aarch64" => "arm64",
        "powerpc64" => "ppc64le",
        other => other,
    }
}

/// What is wrong with an image, if anything. Its digests were checked when it was parsed.
pub(super) fn check(manifest: &Manifest) -> Result<(), String> {
    if !manifest.manifests.is_empty() {
        return Err(format!("it has no image for linux/{}", architecture()));
    }
    if manifest.layers.len() > LAYERS_MAX {
        return Err(format!("it has {} layers, expected {LAYERS_MAX} at most", manifest.layers.len()));
    }
    if manifest.layers.iter().any(|layer| layer.size == 0) {
        return Err("a layer has the size 0".to_owned());
    }
    let total = manifest.layers.iter().map(|layer| layer.size).fold(0, u64::saturating_add);
    if total > TOTAL_MAX {
        return Err(format!("its layers have {total} bytes, expected {TOTAL_MAX} at most"));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn judged(layers: &[(&str, i64)]) -> Result<(), String> {
        let layers: Vec<_> = layers.iter().map(|(digest, size)| json!({"digest": digest, "size": size})).collect();
        check(&bko_base::json::from_value(&json!({"layers": layers})).map_err(|error| error.to_string())?)
    }

    #[test]
    fn only_digests_of_the_one_form_name_files() {
        let good = format!("sha256:{}", "0a".repeat(32));
        assert_eq!(judged(&[(&good, 1)]), Ok(()));
        let upper = format!("sha256:{}", "0A".repeat(32));
        let (long, other) = (format!("{good}0"), format!("sha512:{}", "0a".repeat(64)));
        let path = format!("sha256:{}/", "0".repeat(63));
        for digest in ["/srv/victim", "../../token", "", "sha256:", &upper, &long, &other, &path, "sha256:\n"] {
            let error = judged(&[(digest, 1)]).unwrap_err();
            assert!(error.contains("is not a valid digest"), "{error}");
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
