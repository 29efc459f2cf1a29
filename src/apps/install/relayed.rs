//! The names under which the registry of apps relays the platform's private images to projects.
//!
//! In: an image reference. Out: its repository and URL on the relay. IO: none.

use bko_registry::{Digest, Reference};

/// The address of the relay, as images name it.
pub const HOST: &str = "registry.bko-apps.svc:5001";
/// The address at which it serves only the images of builds. The daemons of forks reach no other.
pub(crate) const BUILDER_HOST: &str = "registry.bko-apps.svc:5002";
const DEFAULT_TAG: &str = "latest";

/// An image of another registry, and its repository on the relay.
pub struct RelayedImage {
    /// The image's repository on the relay.
    pub path: String,
    /// The image in its own registry.
    pub source: Reference,
}

impl RelayedImage {
    /// `FOLDER/NAME:TAG` becomes `HASH/NAME:TAG`. `manifests/apps/controller.yaml.j2` names images in the same way.
    pub fn parse(image: &str) -> anyhow::Result<Self> {
        let (folder, last) = image.rsplit_once('/').unwrap_or(("", image));
        let name = last.split([':', '@']).next().unwrap_or_default();
        let hash = Digest::of(folder.as_bytes());
        Ok(Self { path: format!("{}/{name}", &hash.hex()[..8]), source: image.parse()? })
    }

    /// The path of the URL at which the relay serves its manifest.
    pub(crate) fn manifest_path(&self) -> String {
        let version = self.source.digest.as_ref().map_or(self.tag(), Digest::as_str);
        format!("/v2/{}/manifests/{version}", self.path)
    }

    /// The image's tag, or `latest` if it has none.
    pub fn tag(&self) -> &str {
        self.source.tag.as_deref().unwrap_or(DEFAULT_TAG)
    }
}
