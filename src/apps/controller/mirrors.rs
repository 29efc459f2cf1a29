//! Where an image is looked for before its own registry is asked, according to `registries.mirrors`. Pure.

use bko_apps_core::config::{Config, REGISTRY};
use bko_registry::{Reference, Repository};

/// An image as a mirror names it.
pub(crate) struct Mirrored {
    pub(crate) reference: Reference,
    /// Whether a node can pull from there without a setting of its own. If not, pods keep the image's own name.
    pub(crate) serves_nodes: bool,
}

/// The image at each mirror of its registry, in order. The platform's own images are read where it has put them.
pub(crate) fn of(config: &Config, image: &Reference) -> Vec<Mirrored> {
    let is_its =
        |registry: &str| Repository::under(registry, "any/any").is_ok_and(|it| it.host() == image.repository.host());
    if is_its(REGISTRY) || is_its(&config.external_registry) {
        return Vec::new();
    }
    let mirrors = config.mirrors.iter().filter(|(registry, _)| is_its(registry)).flat_map(|(_, mirrors)| mirrors);
    let repositories = mirrors.filter_map(|mirror| Repository::under(mirror, image.repository.path()).ok());
    let mirrored = |repository: Repository| Mirrored {
        serves_nodes: serves_nodes(config, repository.host()),
        reference: Reference { repository, ..image.clone() },
    };
    repositories.map(mirrored).collect()
}

/// A node's runtime refuses plain HTTP, and resolves no name of a Service but the bundled registry's.
fn serves_nodes(config: &Config, host: &str) -> bool {
    let name = host.split(':').next().unwrap_or_default();
    let is_service = !name.contains('.') || name.split('.').any(|label| label == "svc");
    host == REGISTRY || !(is_service || config.http_registries.iter().any(|plain| plain == host))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_mirrors_of_the_images_registry_are_listed_with_whether_nodes_can_use_them() {
        let bundled = format!("{REGISTRY}/farm/bundle/docker.io");
        let hub = ["mirror.example/hub", "plain.example", "cache.builds.svc:5000", &bundled].map(str::to_owned);
        let mirrors = [("docker.io".into(), hub.into()), ("own.example".into(), vec!["mirror.example".into()])].into();
        let (external_registry, http_registries) = ("own.example/apps".into(), vec!["plain.example".into()]);
        let config = Config { mirrors, external_registry, http_registries, ..Config::default() };
        let found = |image: &str| {
            Vec::from_iter(
                of(&config, &image.parse().unwrap()).iter().map(|it| (it.reference.to_string(), it.serves_nodes)),
            )
        };
        let want = [
            ("mirror.example/hub", true),
            ("plain.example", false),
            ("cache.builds.svc:5000", false),
            (&bundled, true),
        ];
        assert_eq!(found("nginx:1"), want.map(|(mirror, serves)| (format!("{mirror}/library/nginx:1"), serves)));
        assert!(found("quay.io/a/b:1").is_empty() && found("own.example/apps/shop:1").is_empty());
    }
}
