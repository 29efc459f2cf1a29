//! Packages that are made to do harm.

use std::io::Write as _;
use std::path::Path;

use bko_delivery_core::package::{ARTIFACT_TYPE, Config, Envelope, Package, layer};
use bko_registry::Digest;
use serde_json::{Value, json};
use tar::EntryType::{self, Block, Char, Directory, Fifo, GNULongName, Link, Regular, Symlink};

use super::pkg;

const ROOT: &[u8] = b"{apiVersion: v, kind: Transform, metadata: {name: a}, spec: {runtime: dbt, later: field}}";

/// One entry of an archive, without the checks of the tar crate.
fn entry(kind: EntryType, path: &str, content: &[u8]) -> Vec<u8> {
    let mut header = tar::Header::new_gnu();
    header.as_old_mut().name[..path.len()].copy_from_slice(path.as_bytes());
    header.set_entry_type(kind);
    header.set_size(content.len() as u64);
    header.set_mode(0o6777);
    header.set_cksum();
    [header.as_bytes(), content, &vec![0; content.len().next_multiple_of(512) - content.len()]].concat()
}

fn file(path: &str) -> Vec<u8> {
    entry(Regular, path, b"x")
}

fn gzip(bytes: &[u8]) -> Vec<u8> {
    let mut gzip = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
    gzip.write_all(bytes).unwrap();
    gzip.finish().unwrap()
}

/// Reads a manifest layer of `dk.yaml` and further entries.
fn read(entries: &[u8]) -> Result<Package, String> {
    let layer = gzip(&[&entry(Regular, "dk.yaml", ROOT), entries].concat());
    Package::read("", Config::default(), &layer, None).map_err(|error| error.to_string())
}

#[test]
fn each_bad_entry_is_refused_for_its_own_reason() {
    let many = |count| (0..count).map(|number| file(&format!("schemas/{number}"))).collect::<Vec<_>>().concat();
    assert_eq!(read(&many(1999)).unwrap().files.len(), 2000);
    for (entries, reason) in [
        (many(2000), "2000 files"),
        (entry(Directory, "a", b"").repeat(2001), "2000 files"),
        (file("a/../../b"), "has \"..\""),
        (entry(Directory, "../a/", b""), "has \"..\""),
        ([entry(GNULongName, "a", b"../b"), file("a")].concat(), "has \"..\""),
        (file("/etc/a"), "absolute"),
        (file("a/.GIT/config"), "has \".git\""),
        (file("a\x1b[2J"), "control character"),
        (entry(Symlink, "a", b""), "is a link"),
        (entry(Link, "a", b""), "is a link"),
        (entry(Char, "a", b""), "neither a file"),
        (entry(Block, "a", b""), "neither a file"),
        (entry(Fifo, "a", b""), "neither a file"),
        (file("./dk.yaml"), "duplicate"),
        (file("dk.yaml/a"), "both a file and a folder"),
        ([file("a/b"), file("a.b"), file("a")].concat(), "both a file and a folder"),
        (entry(Regular, "bomb", &vec![0; 16 << 20]), "16 MiB"),
        (entry(GNULongName, "a", &vec![b'a'; 1 << 20]), "too long"),
        (vec![0; 2 << 20], "too long"),
        ([vec![0; 1024], file("hidden")].concat(), "data follows"),
        (file("a")[..512].to_vec(), "is truncated"),
    ] {
        let error = read(&entries).map(drop).expect_err(reason);
        assert!(error.contains(reason), "{reason}: {error}");
    }
}

#[test]
fn aliases_are_limited_over_all_files() {
    let head = "apiVersion: v\nkind: DataSet\nmetadata: {name: a}\nspec: {store: a}\n";
    let text = format!("{head}a: &a {}\nb: [{}]\n", "x".repeat(10_000), "*a,".repeat(600));
    let files = |count| {
        (0..count).flat_map(|at| entry(Regular, &format!("dataset/{at}.yaml"), text.as_bytes())).collect::<Vec<_>>()
    };
    assert_eq!(read(&files(2)).unwrap().datasets.len(), 2);
    assert!(read(&files(3)).unwrap_err().contains("16 MiB when parsed"));
}

/// Writes a layout with `dk.yaml` and a content layer, and returns its OCI manifest.
fn layout(folder: &Path, config: &Value, content: &[u8]) -> Value {
    std::fs::create_dir_all(folder.join("blobs/sha256")).unwrap();
    let blob = |media_type: &str, bytes: &[u8]| {
        std::fs::write(folder.join("blobs/sha256").join(Digest::of(bytes).hex()), bytes).unwrap();
        json!({"mediaType": media_type, "digest": Digest::of(bytes), "size": bytes.len()})
    };
    let manifests = blob(layer::MANIFESTS.media_type, &gzip(&entry(Regular, "dk.yaml", ROOT)));
    let layers = [manifests, blob(layer::CONTENT.media_type, &gzip(content))];
    let config = blob("application/vnd.infoblox.dk.config.v1+json", config.to_string().as_bytes());
    let manifest = json!({"artifactType": ARTIFACT_TYPE, "config": config, "layers": layers});
    let index = json!({"manifests": [blob(bko_registry::IMAGE_MANIFEST, manifest.to_string().as_bytes())]});
    std::fs::write(folder.join("index.json"), index.to_string()).unwrap();
    std::fs::write(folder.join("oci-layout"), "{}").unwrap();
    manifest
}

#[test]
fn a_refused_pull_leaves_nothing_and_an_accepted_one_no_privilege() {
    let folder = tempfile::tempdir().unwrap();
    let listed = json!({"files": [{"path": "dk.yaml", "sha256": Digest::of(ROOT).hex(), "size": ROOT.len()}]});
    for (config, content, reason) in [
        (json!({}), [file("a"), file("../../../escaped")].concat(), "has \"..\""),
        (json!({}), file("dk.yaml"), "duplicate"),
        (listed, file("semantic/unseen"), "do not match"),
        (json!({"image": {"ref": "a", "digest": "latest"}}), file("a"), "sha256 digest"),
    ] {
        layout(&folder.path().join("layout"), &config, &content);
        pkg(folder.path(), "pull layout out").fails(1, &[reason]);
        assert_eq!(folder.path().read_dir().unwrap().count(), 1);
    }
    layout(&folder.path().join("layout"), &json!({}), &file("a"));
    assert_eq!(super::shell(folder.path(), "umask 0; bko-install pkg pull layout out >&2; stat -c %a out/a"), "755\n");
    pkg(folder.path(), "pull layout out").fails(2, &["not an empty folder"]);
    let blob = folder.path().join("layout/blobs/sha256").join(Digest::of(&gzip(&file("a"))).hex());
    std::fs::write(blob, gzip(&file("b"))).unwrap();
    pkg(folder.path(), "pull layout other").fails(1, &["does not match its digest"]);
}

#[test]
fn a_manifest_is_refused_before_any_blob_is_fetched() {
    let good = layout(tempfile::tempdir().unwrap().path(), &json!({}), b"");
    for (pointer, value, reason) in [
        ("/artifactType", json!("text/x-other"), "the artifact type is \"text/x-other\""),
        ("/config/size", json!((1 << 20) + 1), "config is too large"),
        ("/layers/0/size", json!((4 << 20) + 1), "manifest layer is too large"),
        ("/layers/1/digest", json!("sha256:../../../etc/passwd"), "sha256 digests"),
        ("/layers", json!([]), "one or two layers"),
    ] {
        let mut manifest = good.clone();
        *manifest.pointer_mut(pointer).unwrap() = value;
        let error = Envelope::parse(manifest.to_string().as_bytes()).unwrap_err().to_string();
        assert!(error.contains(reason), "{error}");
    }
}
