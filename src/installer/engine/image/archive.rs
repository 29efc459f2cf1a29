//! The archive: an OCI layout, and beside it the `manifest.json` that
//! `docker load` reads. Everything but the executables is in memory.

use std::collections::BTreeMap;
use std::io::{self, Write};

use bko_base::VERSION;
use bko_base::arch::Arch;
use bko_registry::{Descriptor, Digest, IMAGE_INDEX, IMAGE_MANIFEST, Manifest};
use serde::Serialize;
use tar::EntryType;

use super::layer::{self, CERTIFICATES, LIBRARIES};
use super::{ENTRYPOINT, Executable, ImageError, USER, copy};
use crate::sha256::Sha256;

const CONFIG: &str = "application/vnd.oci.image.config.v1+json";
const LAYER: &str = "application/vnd.oci.image.layer.v1.tar";
const LAYOUT: &[u8] = br#"{"imageLayoutVersion":"1.0.0"}"#;
const EPOCH: &str = "1970-01-01T00:00:00Z";

/// A manifest or an index with `schemaVersion` first. The order of the keys is part of the image's digest.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Versioned {
    schema_version: u8,
    #[serde(flatten)]
    manifest: Manifest,
}

#[derive(Serialize)]
struct PlatformField {
    architecture: Arch,
    os: &'static str,
}

#[derive(Serialize)]
struct Config {
    created: &'static str,
    architecture: Arch,
    os: &'static str,
    config: RunConfig,
    rootfs: RootFs,
    history: Vec<History>,
}

#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
struct RunConfig {
    user: String,
    env: Vec<String>,
    entrypoint: Vec<&'static str>,
    working_dir: &'static str,
    labels: BTreeMap<&'static str, &'static str>,
}

#[derive(Serialize)]
struct RootFs {
    r#type: &'static str,
    diff_ids: Vec<Digest>,
}

#[derive(Serialize)]
struct History {
    created: &'static str,
    created_by: &'static str,
}

/// One image of `docker load`'s own list.
#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
struct DockerImage {
    config: String,
    repo_tags: Vec<String>,
    layers: Vec<String>,
}

pub(super) enum Blob {
    Bytes(Vec<u8>),
    /// The layer of the executable at this place.
    Executable(usize),
}

/// An image whose every digest is known, ready to be written.
#[derive(Default)]
pub(super) struct Image {
    pub(super) blobs: BTreeMap<Digest, Blob>,
    /// Media type and digest of the blobs that are manifests; an index is the last.
    pub(super) manifests: Vec<(&'static str, Digest)>,
    index: Vec<u8>,
    docker: Vec<u8>,
    digest: String,
}

impl Image {
    pub(super) fn new(executables: &[Executable], reference: &str) -> Self {
        let mut image = Self::default();
        let base = image.add(LAYER, layer::base());
        let mut manifests = Vec::new();
        let mut docker = Vec::new();
        for (place, executable) in executables.iter().enumerate() {
            let own = Descriptor::new(LAYER, executable.layer_digest.clone(), executable.layer.size());
            image.blobs.insert(executable.layer_digest.clone(), Blob::Executable(place));
            let libraries = executable.libraries.clone().map(|layer| image.add(LAYER, layer));
            let layers: Vec<_> = [base.clone()].into_iter().chain(libraries).chain([own]).collect();
            let config = image.add(CONFIG, json(&config(executable, &layers)));
            docker.push(DockerImage {
                config: blob_path(&config.digest),
                // Docker's list allows one image per name: the native one, else the first.
                repo_tags: Vec::new(),
                layers: layers.iter().map(|layer| blob_path(&layer.digest)).collect(),
            });
            let mut descriptor = image.add(IMAGE_MANIFEST, manifest(config, layers));
            let platform = PlatformField { architecture: executable.arch, os: "linux" };
            descriptor.platform = Some(bko_base::json::to_value(&platform));
            manifests.push(descriptor);
        }
        let native = super::native_arch();
        let named = executables.iter().position(|e| Some(e.arch) == native).unwrap_or(0);
        docker[named].repo_tags.push(reference.to_owned());
        let mut root = match <[Descriptor; 1]>::try_from(manifests) {
            Ok([only]) => only,
            Err(several) => image.add(IMAGE_INDEX, index(several)),
        };
        let tag = reference.rsplit(':').next().unwrap_or_default();
        root.annotations.insert("io.containerd.image.name".into(), reference.to_owned());
        root.annotations.insert("org.opencontainers.image.ref.name".into(), tag.to_owned());
        image.digest = root.digest.to_string();
        image.index = index(vec![root]);
        image.docker = json(&docker);
        image
    }

    pub(super) fn digest(&self) -> &str {
        &self.digest
    }

    fn add(&mut self, media_type: &'static str, bytes: Vec<u8>) -> Descriptor {
        let descriptor = Descriptor::of(media_type, &bytes);
        if [IMAGE_MANIFEST, IMAGE_INDEX].contains(&media_type) {
            self.manifests.push((media_type, descriptor.digest.clone()));
        }
        self.blobs.insert(descriptor.digest.clone(), Blob::Bytes(bytes));
        descriptor
    }

    /// Writes the archive and returns its size.
    pub(super) fn write(&mut self, executables: &mut [Executable], out: &mut dyn Write) -> Result<u64, ImageError> {
        let mut out = Counting { out, written: 0 };
        out.folder("blobs/").and_then(|()| out.folder("blobs/sha256/")).map_err(ImageError::Write)?;
        for (digest, blob) in &self.blobs {
            let path = blob_path(digest);
            match blob {
                Blob::Bytes(bytes) => out.file(&path, bytes).map_err(ImageError::Write)?,
                Blob::Executable(place) => write_executable(&mut executables[*place], &path, &mut out)?,
            }
        }
        [("index.json", &self.index[..]), ("manifest.json", &self.docker[..]), ("oci-layout", LAYOUT)]
            .into_iter()
            .try_for_each(|(path, bytes)| out.file(path, bytes))
            .and_then(|()| out.write_all(&[0; 1024]))
            .and_then(|()| out.flush())
            .map_err(ImageError::Write)?;
        Ok(out.written)
    }
}

fn write_executable(executable: &mut Executable, path: &str, out: &mut Counting<'_>) -> Result<(), ImageError> {
    let size = executable.layer.size();
    out.head(path, EntryType::Regular, 0o644, size).map_err(ImageError::Write)?;
    write_layer(executable, out)?;
    out.pad(size).map_err(ImageError::Write)
}

/// Writes the layer of an executable, which must still have its digest.
pub(super) fn write_layer(executable: &mut Executable, out: &mut dyn Write) -> Result<(), ImageError> {
    out.write_all(executable.layer.head()).map_err(ImageError::Write)?;
    let mut hash = Sha256::new();
    let mut failed = None;
    let copied = copy(&mut executable.file, |bytes| {
        hash.update(bytes);
        out.write_all(bytes).map_err(|error| {
            let kind = error.kind();
            failed = Some(error);
            kind.into()
        })
    });
    match (copied, failed) {
        (_, Some(source)) => return Err(ImageError::Write(source)),
        (Err(source), None) => return Err(ImageError::Read { path: executable.path.clone(), source }),
        (Ok(_), None) => {}
    }
    if hash.finalize() != executable.executable_digest {
        return Err(ImageError::Changed { path: executable.path.clone() });
    }
    out.write_all(&executable.layer.tail()).map_err(ImageError::Write)
}

fn config(executable: &Executable, layers: &[Descriptor]) -> Config {
    let mut env = vec!["PATH=/".to_owned(), format!("SSL_CERT_FILE={CERTIFICATES}")];
    let mut steps = vec!["bko-install image: certificates, users", "bko-install image: executable"];
    if executable.libraries.is_some() {
        env.push(format!("LD_LIBRARY_PATH={LIBRARIES}"));
        steps.insert(1, "bko-install image: loader, libraries");
    }
    Config {
        created: EPOCH,
        architecture: executable.arch,
        os: "linux",
        config: RunConfig {
            user: format!("{USER}:{USER}"),
            env,
            entrypoint: vec![ENTRYPOINT],
            working_dir: "/",
            labels: BTreeMap::from([
                ("org.opencontainers.image.description", env!("CARGO_PKG_DESCRIPTION")),
                ("org.opencontainers.image.licenses", env!("CARGO_PKG_LICENSE")),
                ("org.opencontainers.image.source", env!("CARGO_PKG_REPOSITORY")),
                ("org.opencontainers.image.title", "bko-install"),
                ("org.opencontainers.image.version", VERSION),
            ]),
        },
        rootfs: RootFs { r#type: "layers", diff_ids: layers.iter().map(|layer| layer.digest.clone()).collect() },
        history: steps.into_iter().map(|created_by| History { created: EPOCH, created_by }).collect(),
    }
}

/// Where a blob is in the archive.
fn blob_path(digest: &Digest) -> String {
    format!("blobs/sha256/{}", digest.hex())
}

fn manifest(config: Descriptor, layers: Vec<Descriptor>) -> Vec<u8> {
    let manifest =
        Manifest { media_type: Some(IMAGE_MANIFEST.into()), config: Some(config), layers, ..Manifest::default() };
    json(&Versioned { schema_version: 2, manifest })
}

fn index(manifests: Vec<Descriptor>) -> Vec<u8> {
    let manifest = Manifest { media_type: Some(IMAGE_INDEX.into()), manifests, ..Manifest::default() };
    json(&Versioned { schema_version: 2, manifest })
}

/// JSON of our own types: text keys and plain values, which always serialise.
fn json(value: &impl Serialize) -> Vec<u8> {
    serde_json::to_vec(value).unwrap_or_else(|error| unreachable!("{error}"))
}

/// A tar writer that counts.
struct Counting<'a> {
    out: &'a mut dyn Write,
    written: u64,
}

impl Counting<'_> {
    fn head(&mut self, path: &str, kind: EntryType, mode: u32, size: u64) -> io::Result<()> {
        self.write_all(layer::header(path, kind, mode, size).as_bytes())
    }

    fn folder(&mut self, path: &str) -> io::Result<()> {
        self.head(path, EntryType::Directory, 0o755, 0)
    }

    fn file(&mut self, path: &str, bytes: &[u8]) -> io::Result<()> {
        let size = bytes.len() as u64;
        self.head(path, EntryType::Regular, 0o644, size)?;
        self.write_all(bytes)?;
        self.pad(size)
    }

    fn pad(&mut self, size: u64) -> io::Result<()> {
        self.write_all(&[0; 512][..layer::padding(size)])
    }
}

impl Write for Counting<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let written = self.out.write(bytes)?;
        self.written += written as u64;
        Ok(written)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.out.flush()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn manifests_have_their_keys_in_the_order_that_published_digests_cover() {
        let blob = Descriptor::of("t", b"");
        let entry = format!(r#"{{"mediaType":"t","digest":"{}","size":0}}"#, blob.digest);
        let want =
            format!(r#"{{"schemaVersion":2,"mediaType":"{IMAGE_MANIFEST}","config":{entry},"layers":[{entry}]}}"#);
        assert_eq!(manifest(blob.clone(), vec![blob.clone()]), want.as_bytes());
        let want = format!(r#"{{"schemaVersion":2,"mediaType":"{IMAGE_INDEX}","manifests":[{entry}]}}"#);
        assert_eq!(index(vec![blob]), want.as_bytes());
    }
}
