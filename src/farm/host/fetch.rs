//! Fetches BuildKit from its stock image, without Docker.
//!
//! In: an image reference. Out: verified programs in the state folder. IO: the registry and the
//! file system.
#![expect(clippy::disallowed_methods, reason = "shell: reads and writes files")]

mod manifest;
mod pins;
pub(crate) mod rootfs;
mod unpack;

use std::fs::{self, OpenOptions};
use std::io;
use std::path::{Path, PathBuf};

use bko_farm_core::config::FarmConfig;
use bko_registry::{Client, Credentials, Descriptor, Digest, Error, Manifest, Reference, Repository, Settings};

use super::certificates::replace;
use super::files;
use bko_farm_client::environment;

/// The stock image that `--buildkit auto` falls back to. A digest belongs behind
/// the tag, `…:v0.34.2-rootless@sha256:…`: nothing else is accepted then. Without
/// one, the digest that came first is told, noted, and nothing else is accepted
/// from then on.
pub fn stock() -> &'static str {
    &FarmConfig::defaults().daemon.image
}

/// Where it comes from.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Source {
    /// The image; with a digest, nothing else is accepted.
    pub image: Reference,
    /// A registry that has the same repositories.
    pub mirror: Option<String>,
    /// Docker's configuration, for credentials.
    pub docker_config: Option<PathBuf>,
}

/// Why BuildKit could not be fetched from its image.
#[derive(Debug, thiserror::Error)]
pub enum FetchError {
    /// Not a mirror.
    #[error("--buildkit-mirror: \"{0}\" is not a valid registry; expected HOST, HOST:PORT or HOST/PREFIX")]
    Mirror(String),
    /// The registry did not give the image.
    #[error("cannot pull \"{image}\"")]
    Pull {
        /// The image, as asked for.
        image: String,
        /// The cause.
        source: Box<Error>,
    },
    /// The registry does not have the digest that this state folder has pinned.
    #[error("cannot pull \"{image}\": the registry does not have {digest}, the digest pinned at its first pull")]
    Held {
        /// The image, as asked for.
        image: String,
        /// The pinned digest.
        digest: String,
        /// The file that holds the pin.
        file: PathBuf,
        /// What the registry said.
        source: Box<Error>,
    },
    /// The download does not match its digest.
    #[error("cannot pull \"{image}\": expected the digest {digest}, but the download has {came}")]
    Differs {
        /// The image, as asked for.
        image: String,
        /// The expected digest.
        digest: String,
        /// The actual digest.
        came: String,
    },
    /// The image's manifest is invalid.
    #[error("cannot pull \"{image}\": its manifest was rejected: {why}")]
    Manifest {
        /// The image, as asked for.
        image: String,
        /// What is wrong with it.
        why: String,
    },
    /// A layer cannot be unpacked.
    #[error("cannot unpack {0}: {1}")]
    Unpack(String, String),
    /// It is no image of BuildKit.
    #[error("\"{0}\" has no {1}: expected an image like moby/buildkit")]
    NotBuildkit(String, &'static str),
    /// A file of the state folder.
    #[error("\"{}\"", .0.display())]
    File(PathBuf, #[source] io::Error),
}

impl FetchError {
    /// How to mend it.
    pub fn hint(&self) -> Option<String> {
        match self {
            Self::Pull { .. } => Some(
                "the download is kept, and the next `up` resumes it; use --buildkit-mirror to pull from a \
                     mirror, or --buildkit PATH to use an installed buildkitd"
                    .to_owned(),
            ),
            Self::Held { image, file, .. } => Some(format!(
                "to accept the current version of \"{image}\", remove its line from \"{}\"; or use \
                     --buildkit-mirror for a registry that may still have the pinned version, or --buildkit PATH \
                     for an installed buildkitd",
                file.display()
            )),
            Self::File(_, error) if error.kind() == io::ErrorKind::StorageFull => {
                Some("free up about 200 MB on the disk of the state folder".to_owned())
            }
            _ => None,
        }
    }
}

/// How often in a row a download may bring nothing.
const TRIES: u32 = 5;

/// Called with the bytes received and the total.
pub type Progress<'a> = &'a (dyn Fn(u64, u64) + Sync);

/// Makes sure that `bin` has the programs of an image; returns its digest. Existing files of the
/// same image are kept, and an image stays pinned to its first digest.
///
/// # Errors
/// See [`FetchError`].
pub async fn fetch(source: &Source, bin: &Path, progress: Progress<'_>) -> Result<String, FetchError> {
    let name = source.name();
    let noted = bin.join("image");
    let there = pins::read(&noted, &name).ok().flatten();
    if let Some(digest) = there.filter(|_| bin.join("buildkitd").is_file()) {
        return Ok(digest);
    }
    let (target, image) = (bin.to_owned(), name.clone());
    let digest = pull(source, bin, progress, move |layers, _| unpack::programs(layers, &target, &image)).await?;
    replace(&noted, format!("{name} {digest}\n").as_bytes()).map_err(|error| FetchError::File(noted, error))?;
    Ok(digest)
}

/// The digest that an image is pinned to, once it has been pulled.
pub(super) fn pinned(source: &Source, bin: &Path) -> Option<String> {
    pins::read(&bin.with_file_name("images"), &source.name()).ok().flatten()
}

/// Downloads an image beside `bin`, gives its layers and its digest to `unpack`, and pins it. Returns the digest.
pub(super) async fn pull(
    source: &Source,
    bin: &Path,
    progress: Progress<'_>,
    unpack: impl FnOnce(&[(PathBuf, String)], &str) -> Result<(), FetchError> + Send + 'static,
) -> Result<String, FetchError> {
    let name = source.name();
    let pinned = bin.with_file_name("images");
    let pins = |error| FetchError::File(pinned.clone(), error);
    let held = if source.image.digest.is_some() { None } else { pins::read(&pinned, &name).map_err(pins)? };
    let pull = |error: Error| match &held {
        Some(digest) if error.is_not_found() || matches!(error, Error::Mismatch { .. }) => {
            FetchError::Held { image: name.clone(), digest: digest.clone(), file: pinned.clone(), source: error.into() }
        }
        _ => FetchError::Pull { image: name.clone(), source: error.into() },
    };
    let wanted =
        held.as_deref().map(str::parse::<Digest>).transpose().map_err(|error| pins(io::Error::other(error)))?;
    let place = source.place(wanted)?;
    let client = source.client(&place.repository).map_err(pull)?;
    let (digest, manifest) = image(&client, &place).await.map_err(pull)?;
    manifest::check(&manifest).map_err(|why| FetchError::Manifest { image: name.clone(), why })?;
    tracing::info!(image.name = name, image.digest = digest, "pulling BuildKit");
    let downloads = bin.with_file_name("download");
    fs::create_dir_all(&downloads).map_err(|error| FetchError::File(downloads.clone(), error))?;
    let pulling = Pulling { client: &client, place: &place.repository, name: &name, downloads: &downloads, progress };
    let files = pulling.layers(&manifest.layers).await?;
    let pulled = digest.clone();
    let unpacked = tokio::task::spawn_blocking(move || unpack(&files, &pulled)).await;
    unpacked.map_err(|error| FetchError::Unpack(name.clone(), error.to_string()))??;
    pins::hold(&pinned, &name, &digest).map_err(pins)?;
    let _ = fs::remove_dir_all(&downloads);
    Ok(digest)
}

impl Source {
    /// The name that the image is pinned under.
    pub(super) fn name(&self) -> String {
        let bare = self.image.tag.is_none() && self.image.digest.is_none();
        format!("{}{}", self.image, if bare { ":latest" } else { "" })
    }

    /// The reference to pull, with the pinned digest `held` if there is one.
    fn place(&self, held: Option<Digest>) -> Result<Reference, FetchError> {
        let Reference { mut repository, tag, digest } = self.image.clone();
        if let Some(mirror) = &self.mirror {
            repository =
                Repository::under(mirror, repository.path()).map_err(|_| FetchError::Mirror(mirror.clone()))?;
        }
        let digest = held.or(digest);
        Ok(Reference { repository, tag: tag.filter(|_| digest.is_none()), digest })
    }

    /// Plain HTTP for a registry on this host only, as Docker has it.
    fn client(&self, place: &Repository) -> Result<Client, Error> {
        let plain_http = place.is_local().then(|| place.host().to_owned()).into_iter().collect();
        // Helpers need what their users have set for them, such as `AWS_PROFILE`; they do not get our credentials.
        let hidden = environment::secrets(std::env::vars_os().map(|(name, _)| name));
        let credentials = Credentials::default().or_docker(self.docker_config.clone(), hidden);
        Client::new(Settings { plain_http, attempts: TRIES, ..Settings::default() }, credentials)
    }
}

/// The manifest for this machine. The digest is that of the index: it is the same on every architecture.
async fn image(client: &Client, place: &Reference) -> Result<(String, Manifest), Error> {
    let top = client.manifest(place).await?;
    let manifest = match top.manifest.image_for(manifest::architecture()) {
        Some(entry) => client.manifest(&place.repository.at(&entry.digest)).await?.manifest,
        None => top.manifest,
    };
    Ok((top.descriptor.digest.to_string(), manifest))
}

struct Pulling<'a> {
    client: &'a Client,
    place: &'a Repository,
    name: &'a str,
    downloads: &'a Path,
    progress: Progress<'a>,
}

impl Pulling<'_> {
    /// All layers, in order, each a verified file.
    async fn layers(&self, layers: &[Descriptor]) -> Result<Vec<(PathBuf, String)>, FetchError> {
        let total = layers.iter().map(|layer| layer.size).sum();
        let (mut files, mut before) = (Vec::new(), 0);
        for layer in layers {
            let file = self.downloads.join(format!("sha256-{}", layer.digest.hex()));
            self.layer(layer, &file, &|came| (self.progress)(before + came, total)).await?;
            before += layer.size;
            files.push((file, layer.media_type.clone()));
        }
        Ok(files)
    }

    /// Downloads a layer, resuming an interrupted attempt or run.
    async fn layer(&self, layer: &Descriptor, path: &Path, came: &(dyn Fn(u64) + Sync)) -> Result<(), FetchError> {
        let (image, io) = (self.name.to_owned(), |error| FetchError::File(path.to_owned(), error));
        let file = files::open(path, OpenOptions::new().read(true).append(true)).map_err(io)?;
        self.client.resume_blob(self.place, layer, file, came).await.map_err(|error| match error {
            Error::File { source, .. } => io(source),
            Error::Mismatch { wanted, found } => {
                let _ = fs::remove_file(path);
                FetchError::Differs { image, digest: wanted.to_string(), came: found.to_string() }
            }
            other => FetchError::Pull { image, source: other.into() },
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_mirror_has_the_same_repositories() {
        let place = |image: &str, mirror: &str| {
            let source = Source { image: image.parse().unwrap(), mirror: Some(mirror.into()), docker_config: None };
            source.place(None).map(|place| place.to_string()).map_err(|error| error.to_string())
        };
        let tagged = "docker.io/moby/buildkit:v1-rootless";
        assert_eq!(place(tagged, "mirror.example.org").as_deref(), Ok("mirror.example.org/moby/buildkit:v1-rootless"));
        assert_eq!(place(tagged, "127.0.0.1:5000/hub/").as_deref(), Ok("127.0.0.1:5000/hub/moby/buildkit:v1-rootless"));
        let digest = format!("sha256:{}", "a".repeat(64));
        let pinned = format!("docker.io/moby/buildkit:v1@{digest}");
        assert_eq!(place(&pinned, "m.example.org"), Ok(format!("m.example.org/moby/buildkit@{digest}")));
        assert!(place(tagged, "https://m.example.org").unwrap_err().contains("expected HOST"));
        let mirror = Some("m.example.org".to_owned());
        let source = Source { image: tagged.parse().unwrap(), mirror, docker_config: None };
        let held = source.place(digest.parse().ok()).unwrap().to_string();
        assert_eq!(held, format!("m.example.org/moby/buildkit@{digest}"), "what is held to is asked for, not the tag");
    }
}
