//! The registry: images with a known behaviour, and a collection that keeps what Releases, Builds and Apps name.

use std::collections::{BTreeMap, BTreeSet};

use bko_apps_core::api::{Image, Release};
use bko_apps_core::project;
use bko_apps_core::reconcile::Unavailable;
use bko_simulation::{Kind, announce};
use serde_json::json;

use crate::apps::world::State;

/// What a source or an image is like. All have `web`, `worker` and `release`, unless they say otherwise.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Flavour {
    Good,
    /// It has only `web`.
    Plain,
    WorkerCrashes,
    NeverReady,
    /// The controller can read it, but no node can.
    Unpullable,
    /// Its release command fails.
    Unmigratable,
    Root,
    Unbuildable,
    /// Its build never ends.
    Hangs,
}

impl Flavour {
    pub(crate) const ALL: [Self; 9] = {
        use Flavour::*;
        [Good, Plain, WorkerCrashes, NeverReady, Unpullable, Unmigratable, Root, Unbuildable, Hangs]
    };

    /// A hash that ends in its flavour.
    pub(crate) fn hash(self, unique: u64) -> String {
        format!("{unique:063x}{}", self as u8)
    }

    pub(crate) fn of(hash: &str) -> Self {
        Self::ALL[usize::from(hash.as_bytes()[hash.len() - 1] - b'0')]
    }
}

#[derive(Default)]
pub(crate) struct Registry {
    /// References with digests.
    pub(crate) images: BTreeSet<String>,
    tags: BTreeMap<String, String>,
    pub(crate) is_away: bool,
}

impl Registry {
    pub(crate) fn has(&self, reference: &str) -> bool {
        self.images.contains(reference)
    }

    pub(crate) fn inspect(&self, reference: &str) -> Result<Image, Unavailable> {
        let reference = self.tags.get(reference).map_or(reference, String::as_str);
        if self.is_away {
            return Err(Unavailable::Away("connection refused".into()));
        }
        if !self.has(reference) {
            return Err(Unavailable::Missing("manifest unknown".into()));
        }
        let flavour = Flavour::of(reference);
        // Each image has commands of its own, so that a mix of two releases shows.
        let command = |process| format!("{process} {}", &reference[reference.len() - 6..]);
        let processes = match flavour {
            Flavour::Plain => json!({"web": command("serve")}),
            _ => json!({"web": command("serve"), "worker": command("work"), "release": command("migrate")}),
        };
        let user = if flavour == Flavour::Root { "0" } else { "1000" };
        let config = json!({"config": {"User": user, "Labels": {"io.shpyrd.processes": processes.to_string()}}});
        Ok(bko_apps_core::image::describe(reference.into(), &config, vec!["amd64".into()]))
    }
}

impl State {
    /// Pushes a new image to a name with a tag, and returns its digest.
    pub(crate) fn push(&mut self, name: &str, flavour: Flavour) -> String {
        let digest = format!("sha256:{}", flavour.hash(self.fresh()));
        let reference = format!("{}@{digest}", name.rsplit_once(':').unwrap().0);
        self.registry.tags.insert(name.into(), reference.clone());
        self.registry.images.insert(reference);
        digest
    }

    /// Collects the bundled registry, by the rules of its server: a project with an open Build loses nothing.
    pub(crate) fn collect_images(&mut self, at: usize) {
        let project = &self.projects[at];
        if project.builds().any(|build| !build.phase().has_ended()) {
            return;
        }
        let built = project.builds().filter_map(|build| build.status.as_ref()?.image.as_ref());
        let released = project.objects.all::<Release>(Kind::Release).flat_map(|release| release.spec.images());
        let pinned = project.status().image.map(|pinned| pinned.image);
        let kept: BTreeSet<_> = built.chain(released).chain(&pinned).map(|image| &image.reference).collect();
        let repository = project::repository(&self.settings.config, &project::id(project.app()));
        let before = self.registry.images.len();
        self.registry.images.retain(|name| !name.starts_with(&repository) || kept.contains(name));
        if self.registry.images.len() < before {
            announce("registry", "an image is collected");
        }
        self.check_images(at);
    }
}
