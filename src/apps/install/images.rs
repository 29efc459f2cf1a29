//! The images that the controller and the commands of apps use.
//!
//! In: values. Out: images, each with what uses it. IO: none.

use bko_core::profile::{Source, Values};

use super::derived::{LOG_STORE, suits_log_store};
use super::private_images::texts;
use super::{is_on, text};

/// The values with the images of add-ons' servers, each with what uses it.
pub(super) const ADDON_IMAGES: [(&str, &str); 5] = [
    ("apps.addons.images.postgres", "PostgreSQL add-ons"),
    ("apps.addons.images.cnpg", "PostgreSQL add-ons of CloudNativePG"),
    ("apps.addons.images.mariadb", "MariaDB add-ons"),
    ("apps.addons.images.valkey", "Valkey add-ons"),
    ("apps.addons.images.redis", "Redis add-ons"),
];

/// The values with the images that generated Dockerfiles start from, each with what uses it.
pub(super) const BUILD_IMAGES: [(&str, &str); 3] = [
    ("apps.builder", "builds with buildpacks"),
    ("apps.static.nodeImage", "builds of static sites"),
    ("apps.static.nginxImage", "the base of static sites"),
];

/// Every image that apps can use with these values, apart from our own and those of the apps themselves.
pub(super) fn used(values: &Values) -> Vec<(String, &'static str)> {
    let mut sources = vec![("daemon.image", "builds of apps")];
    sources.extend(ADDON_IMAGES);
    sources.extend(BUILD_IMAGES);
    if !text(values, "apps.builder").is_empty() {
        sources.push(("apps.builderRunImage", "the base of apps that buildpacks build"));
    }
    // `cluster setup` gives every single server a location, and a bundle is created before that run.
    let has_location = !text(values, "backup.url").is_empty() || is_on(values, "edge.hostPorts");
    if is_on(values, "backup.enabled") && has_location {
        sources.extend([
            ("backup.resticImage", "backups and shells of volumes"),
            ("backup.rcloneImage", "backups of volumes, and rehearsals with a bucket"),
            ("apps.addons.images.scratch", "verification of database dumps"),
        ]);
    }
    // The first `cluster init` switches it on, and a bundle is created before that run.
    let is_undecided = values.iter().any(|(name, entry)| name == LOG_STORE && entry.source == Source::Default);
    if is_undecided && suits_log_store(values) {
        sources.push(("apps.logs.image", "the log store of a new installation"));
    }
    let mut images = Vec::new();
    for (value, user) in sources {
        images.extend(texts(values, value).into_iter().map(|image| (image.to_owned(), user)));
    }
    images
}
