//! The image in a registry. It has the digest that the archive has, so its reference is known before the push.

use bko_base::VERSION;
use bko_base::error::Problem;
use bko_registry::{Client, Descriptor, Digest, Repository};

use super::archive::{self, Blob, Image};
use super::{Executable, ImageError, Platform, Written, open_all};

/// Why the image is not in the registry.
#[derive(Debug, thiserror::Error)]
pub enum PushError {
    /// There is no image.
    #[error(transparent)]
    Image(#[from] ImageError),
    /// The registry does not take it.
    #[error("cannot push the image to \"{repository}\"")]
    Registry {
        /// Where it should go.
        repository: Repository,
        /// The cause.
        source: Box<bko_registry::Error>,
    },
    /// The images of a bundle did not reach the registry or the node.
    #[error(transparent)]
    Bundle(Box<Problem>),
}

impl PushError {
    /// How to fix the error, if there is a known way.
    pub fn hint(&self) -> Option<String> {
        let (host, source) = match self {
            Self::Image(error) => return error.hint(),
            Self::Bundle(problem) => return problem.hint.clone(),
            Self::Registry { repository, source } => (repository.host(), &**source),
        };
        Some(match (source, source.status()) {
            (bko_registry::Error::Tls { .. }, _) => {
                format!("--registry-ca FILE trusts a private authority, and --plain-http {host} turns TLS off")
            }
            (_, Some(401)) => format!("log in with `docker login {host}`, as an account that may push there"),
            (_, Some(404)) => {
                "create the repository first: some registries do not create repositories on push".to_owned()
            }
            (_, Some(429)) => "try again later".to_owned(),
            _ => return source.hint(),
        })
    }
}

/// `REPOSITORY:TAG@DIGEST` of the image of `platforms`, as [`push`] will name it.
///
/// # Errors
/// An executable cannot be read, or cannot run in an image.
pub fn reference_in(platforms: &[Platform], repository: &str) -> Result<String, ImageError> {
    let image = Image::new(&open_all(platforms)?, repository);
    Ok(format!("{repository}:{}@{}", tag_of(&image), image.digest()))
}

/// Each image has a tag of its own, so that a registry which collects untagged ones keeps those of earlier revisions.
fn tag_of(image: &Image) -> String {
    format!("{VERSION}-{}", &image.digest().trim_start_matches("sha256:")[..12])
}

/// Pushes the image of `platforms`, with an index if there are several. A tag that has this image is left alone.
///
/// # Errors
/// An executable that cannot be read or cannot run in the image, or the registry.
pub async fn push(
    platforms: &[Platform],
    client: &Client,
    repository: &Repository,
    tag: Option<&str>,
) -> Result<Written, PushError> {
    let mut executables = open_all(platforms)?;
    let image = Image::new(&executables, "");
    let tag = tag.map_or_else(|| tag_of(&image), str::to_owned);
    let to = Destination { client: client.writer(), repository };
    if !to.holds(&tag, &image).await.map_err(|error| to.failed(error))? {
        to.put_layers(&image, &mut executables).await?;
        to.put_manifests(&image, &tag).await.map_err(|error| to.failed(error))?;
    }
    Ok(Written {
        reference: format!("{repository}:{tag}@{}", image.digest()),
        digest: image.digest().to_owned(),
        architectures: executables.iter().map(|executable| executable.arch).collect(),
        size: image.blobs.values().map(|blob| size(blob, &executables)).sum(),
    })
}

fn size(blob: &Blob, executables: &[Executable]) -> u64 {
    match blob {
        Blob::Bytes(bytes) => bytes.len() as u64,
        Blob::Executable(place) => executables[*place].layer.size(),
    }
}

struct Destination<'a> {
    client: Client,
    repository: &'a Repository,
}

impl Destination<'_> {
    fn failed(&self, error: bko_registry::Error) -> PushError {
        PushError::Registry { repository: self.repository.clone(), source: Box::new(error) }
    }

    async fn holds(&self, tag: &str, image: &Image) -> Result<bool, bko_registry::Error> {
        let found = self.client.find(&self.repository.tagged(tag)?).await?;
        Ok(found.is_some_and(|digest| digest.as_str() == image.digest()))
    }

    /// Uploads layers and configurations.
    async fn put_layers(&self, image: &Image, executables: &mut [Executable]) -> Result<(), PushError> {
        let is_manifest = |digest: &Digest| image.manifests.iter().any(|(_, manifest)| manifest == digest);
        for (digest, blob) in image.blobs.iter().filter(|(digest, _)| !is_manifest(digest)) {
            let descriptor = Descriptor::new("application/octet-stream", digest.clone(), size(blob, executables));
            let mut file;
            let content = match blob {
                Blob::Bytes(bytes) => bko_registry::Blob::Bytes(bytes.clone().into()),
                Blob::Executable(place) => {
                    file = tempfile::NamedTempFile::new().map_err(ImageError::Write)?;
                    archive::write_layer(&mut executables[*place], &mut file)?;
                    bko_registry::Blob::File(file.path().to_owned())
                }
            };
            self.client.put_blob(self.repository, &descriptor, content).await.map_err(|error| self.failed(error))?;
        }
        Ok(())
    }

    /// Writes the manifests, and the last of them under the tag.
    async fn put_manifests(&self, image: &Image, tag: &str) -> Result<(), bko_registry::Error> {
        for (media_type, digest) in &image.manifests {
            let Some(Blob::Bytes(bytes)) = image.blobs.get(digest) else { continue };
            let tag = (image.digest() == digest.as_str()).then_some(tag);
            self.client.put_manifest(self.repository, tag, media_type, bytes.clone().into()).await?;
        }
        Ok(())
    }
}
