//! Pins our image in the node's containerd. It is in no registry, so the kubelet must not collect it. IO: runs `ctr`.

use crate::image::DEFAULT_REPOSITORY;
use crate::k3s::programs;

const LABEL: &str = "io.cri-containerd.pinned";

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
