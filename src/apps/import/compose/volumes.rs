//! What the mounts of a service are for. Pure.

use super::super::Node;
use super::interpolation::Dotenv;
use super::service::Service;

/// A volume on such a folder keeps what the image has there. Ours starts empty, and would hide it.
pub(super) const DEPENDENCIES: [&str; 9] =
    ["node_modules", "bundle", "gems", "vendor", "venv", ".venv", ".next", "_build", "deps"];
/// A mounted folder with one of these as a word of its name, on either side, holds what the app writes.
pub(super) const DATA: [&str; 5] = ["data", "upload", "uploads", "storage", "media"];

/// What a service mounts, as far as that is written in the usual way. Nothing is named.
pub(super) fn sources(service: &Service<'_>, dotenv: &Dotenv) -> Vec<String> {
    let source = |mount: &Node<'_>| {
        let written = mount.peek().as_str().or(mount.peek()["source"].as_str())?;
        dotenv.expand(written).plain()?.split(':').next().map(str::to_owned)
    };
    service.keys.get("volumes").items().iter().filter_map(source).collect()
}
