//! Pins our image and those of bundles in the node's containerd. They are in no registry that the node reaches, so the
//! kubelet must not collect them. IO: runs `ctr`.

use crate::image::DEFAULT_REPOSITORY;
use crate::k3s::programs;

const LABEL: &str = "io.cri-containerd.pinned";

/// Identifies the bundle that an image was last loaded from. It is set only after a complete import.
const BUNDLE_LABEL: &str = "bko-bundle";
/// `current` for the images of the installed bundle, and `previous` for those that only a rollback needs.
const GENERATION_LABEL: &str = "bko-bundle-generation";

/// The command `ctr images` of a node.
pub(super) struct ImageStore<'a> {
    pub(super) program: &'a str,
    /// The arguments up to and including `images`.
    pub(super) arguments: &'a [String],
}

impl ImageStore<'_> {
    async fn run(&self, more: &[&str]) -> anyhow::Result<String> {
        let mut arguments: Vec<&str> = self.arguments.iter().map(String::as_str).collect();
        arguments.extend_from_slice(more);
        programs::run(self.program, &arguments).await
    }

    /// The images of our executables that the node has.
    pub(super) async fn list(&self) -> anyhow::Result<Vec<String>> {
        let (listed, prefix) = (self.run(&["list", "--quiet"]).await?, format!("{DEFAULT_REPOSITORY}:"));
        Ok(listed.lines().filter(|name| name.starts_with(&prefix)).map(str::to_owned).collect())
    }

    /// Pins those of the images that the node has, including ones that were imported without a pin.
    pub(super) async fn pin(&self, images: &[String]) -> anyhow::Result<()> {
        for name in self.list().await? {
            if images.contains(&name) {
                self.run(&["label", name.as_str(), format!("{LABEL}=pinned").as_str()]).await?;
            }
        }
        Ok(())
    }

    /// Whether the node still has all these images from the bundle with this id.
    pub(super) async fn has_bundle(&self, id: &str, images: &[String]) -> anyhow::Result<bool> {
        let loaded = self.labelled(BUNDLE_LABEL, id).await?;
        Ok(images.iter().all(|name| loaded.contains(name)))
    }

    /// Pins the images of a bundle that has just been imported.
    pub(super) async fn pin_bundle(&self, id: &str, images: &[String]) -> anyhow::Result<()> {
        let labels = [format!("{LABEL}=pinned"), format!("{BUNDLE_LABEL}={id}"), format!("{GENERATION_LABEL}=current")];
        for name in images {
            self.label(name, &labels).await?;
        }
        Ok(())
    }

    /// Once a bundle has replaced images, keeps those for a rollback, and unpins the generation before them.
    pub(super) async fn retire_bundles(&self, in_use: &[String]) -> anyhow::Result<()> {
        let mut replaced = self.labelled(GENERATION_LABEL, "current").await?;
        replaced.retain(|name| !in_use.contains(name));
        if replaced.is_empty() {
            return Ok(());
        }
        for name in self.labelled(GENERATION_LABEL, "previous").await? {
            if !in_use.contains(&name) {
                self.label(&name, &[LABEL, BUNDLE_LABEL, GENERATION_LABEL].map(|key| format!("{key}="))).await?;
            }
        }
        for name in replaced {
            self.label(&name, &[format!("{BUNDLE_LABEL}="), format!("{GENERATION_LABEL}=previous")]).await?;
        }
        Ok(())
    }

    async fn labelled(&self, key: &str, value: &str) -> anyhow::Result<Vec<String>> {
        let listed = self.run(&["list", "--quiet", format!("labels.\"{key}\"==\"{value}\"").as_str()]).await?;
        Ok(listed.lines().map(str::to_owned).collect())
    }

    async fn label(&self, name: &str, labels: &[String]) -> anyhow::Result<()> {
        let mut arguments = vec!["label", name];
        arguments.extend(labels.iter().map(String::as_str));
        self.run(&arguments).await.map(drop)
    }

    /// Lets the kubelet collect our other images. An empty value removes a label.
    pub(super) async fn unpin_all_but(&self, images: &[String]) -> anyhow::Result<()> {
        for name in self.list().await? {
            if !images.contains(&name) {
                self.run(&["label", name.as_str(), format!("{LABEL}=").as_str()]).await?;
            }
        }
        Ok(())
    }
}
