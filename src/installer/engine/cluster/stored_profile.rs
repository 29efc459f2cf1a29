//! The cluster's copy of a profile that is a file, for machines that lack its files. It has no data of Secrets.
//!
//! In: the text to store. Out: ConfigMaps, and the text read back from them. IO: [`load`] reads the API server.
//!
//! The text is compressed and cut into parts that are named by their content. One more ConfigMap lists the parts, and
//! is applied after them. All are ordinary objects of the installation, so a rollback and an export include them.

use std::io::{self, Read as _, Write as _};
use std::sync::Arc;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bko_base::object::{Object, ObjectId, Runlevel};
use bko_base::yaml;
use bko_core::manifest::{Rendered, STORED_PROFILE, common_labels};
use bko_core::plan::STORED_PROFILE_MAP;
use flate2::Compression;
use flate2::read::GzDecoder;
use flate2::write::GzEncoder;
use serde_json::{Value, json};
use sha2::{Digest as _, Sha256};

use super::record::RecordError;
use super::{Cluster, Event, RequestError};

/// Version of the layout of these ConfigMaps.
const FORMAT: &str = "1";

/// Compressed bytes of one part. As base64 it still fits into the annotation of a client-side `kubectl apply`.
const PART_BYTES: usize = 160 << 10;

/// More parts than the largest profile needs.
const MAX_PARTS: usize = 64;

/// A profile as the cluster or an archive keeps it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StoredProfile {
    /// The `--profile` that it was read from.
    pub name: String,
    /// The file's text, or the packed profile if it names other files.
    pub text: String,
}

/// Adds the ConfigMaps that hold `text` to the end of the first level.
pub(crate) fn add_to(rendered: &mut Rendered, text: &str) -> io::Result<()> {
    let maps = config_maps(&rendered.operator_namespace, &rendered.profile, text)?;
    let later = rendered.objects.split_off(rendered.objects.partition_point(|it| it.runlevel == Runlevel::Rc0));
    rendered.objects.extend(maps.into_iter().chain(later));
    Ok(())
}

fn config_maps(namespace: &str, profile: &str, text: &str) -> io::Result<Vec<Object>> {
    let mut encoder = GzEncoder::new(Vec::new(), Compression::default());
    encoder.write_all(text.as_bytes())?;
    let compressed = encoder.finish()?;
    let part =
        |bytes: &[u8]| config_map(namespace, &part_name(bytes), "binaryData", json!({"part": STANDARD.encode(bytes)}));
    let mut maps: Vec<Object> = compressed.chunks(PART_BYTES).map(part).collect();
    let names: Vec<&str> = maps.iter().map(|map| map.id.name.as_str()).collect();
    let index = json!({"format": FORMAT, "profile": profile, "parts": names.join(" ")});
    maps.push(config_map(namespace, STORED_PROFILE_MAP, "data", index));
    Ok(maps)
}

fn config_map(namespace: &str, name: &str, field: &str, content: Value) -> Object {
    let metadata = json!({"name": name, "namespace": namespace, "labels": common_labels(STORED_PROFILE)});
    let mut body = json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata});
    body[field] = content;
    Object {
        id: ObjectId::core("ConfigMap", Some(namespace), name),
        component: STORED_PROFILE.to_owned(),
        runlevel: Runlevel::Rc0,
        body: Arc::new(body),
        source: "the profile".to_owned(),
    }
}

fn part_name(bytes: &[u8]) -> String {
    format!("{STORED_PROFILE_MAP}-{}", hex::encode(&Sha256::digest(bytes)[..8]))
}

/// The copy in this namespace, if there is one. A damaged copy is only a warning, because a run that has the files
/// writes it again.
///
/// # Errors
/// When the API server does not answer.
pub async fn load(cluster: &Cluster, namespace: &str) -> Result<Option<StoredProfile>, RecordError> {
    let Some(index) = get(cluster, namespace, STORED_PROFILE_MAP).await? else { return Ok(None) };
    let names: Vec<&str> = index["data"]["parts"].as_str().unwrap_or_default().split_whitespace().collect();
    let mut parts = Vec::new();
    for name in names.into_iter().take(MAX_PARTS) {
        parts.extend(get(cluster, namespace, name).await?);
    }
    let stored = join(&index, &parts);
    if stored.is_none() {
        let message = format!(
            "the copy of the profile in ConfigMap {namespace}/{STORED_PROFILE_MAP} is damaged or from a newer version, \
             so the profile's files are needed"
        );
        cluster.report(Event::Warning { message });
    }
    Ok(stored)
}

async fn get(cluster: &Cluster, namespace: &str, name: &str) -> Result<Option<Value>, RecordError> {
    match cluster.get(&ObjectId::core("ConfigMap", Some(namespace), name)).await {
        // The checks report this together with all other missing permissions.
        Err(RequestError::Forbidden { .. }) => Ok(None),
        answer => answer.map_err(|source| RecordError::Request { what: "read", source }),
    }
}

/// The checksum of gzip finds a part that is missing or changed.
fn join(index: &Value, parts: &[Value]) -> Option<StoredProfile> {
    let name = index["data"]["profile"].as_str().filter(|_| index["data"]["format"] == FORMAT)?;
    let mut compressed = Vec::new();
    for part in parts {
        compressed.extend(STANDARD.decode(part["binaryData"]["part"].as_str()?).ok()?);
    }
    let mut text = String::new();
    let length =
        GzDecoder::new(compressed.as_slice()).take(yaml::MAX_BYTES as u64 + 1).read_to_string(&mut text).ok()?;
    (1..=yaml::MAX_BYTES).contains(&length).then(|| StoredProfile { name: name.to_owned(), text })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_large_profile_comes_back_only_from_all_its_parts() {
        let text: String = (0..12_000_u32).map(|n| hex::encode(Sha256::digest(n.to_le_bytes()))).collect();
        let maps = config_maps("home", "p.yaml", &text).unwrap();
        let mut parts: Vec<Value> = maps.iter().map(|map| Value::clone(&map.body)).collect();
        let mut index = parts.pop().unwrap();
        assert!(parts.len() > 2 && parts.iter().all(|part| part.to_string().len() < 256 << 10));
        assert!(join(&index, &parts) == Some(StoredProfile { name: "p.yaml".into(), text }));
        assert!(join(&index, &parts[..parts.len() - 1]).is_none() && join(&index, &[]).is_none());
        index["data"]["format"] = "2".into();
        assert!(join(&index, &parts).is_none());
    }
}
