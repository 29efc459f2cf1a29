//! The buildpacks that a builder has. IO: a build that copies their descriptors out of its image.

use std::collections::BTreeSet;

use bko_apps_core::api::BuildFailure;
use bko_apps_core::buildpacks;
use bko_apps_core::job::Report;
use bko_base::printable;
use serde::{Deserialize, Serialize};

use crate::farm::{Farm, option};
use crate::push;
use crate::tree::Tree;

/// Descriptors that are read.
const MOST: usize = 1000;

/// An `order.toml`. The first group counts whose buildpacks all detect the source, unless they are optional.
#[derive(Clone, Debug, Default, Deserialize, Serialize)]
pub(super) struct Order {
    pub(super) order: Vec<Group>,
}

#[derive(Clone, Debug, Deserialize, Serialize)]
pub(super) struct Group {
    pub(super) group: Vec<Buildpack>,
}

#[derive(Clone, Debug, Deserialize, Serialize)]
pub(super) struct Buildpack {
    pub(super) id: String,
    pub(super) version: String,
    #[serde(default)]
    pub(super) optional: bool,
}

#[derive(Deserialize)]
struct Descriptor {
    buildpack: Buildpack,
}

#[derive(Debug, Default)]
pub(super) struct Catalog {
    pub(super) buildpacks: Vec<Buildpack>,
    /// The builder's own.
    pub(super) order: Order,
}

impl Catalog {
    pub(super) async fn of(farm: &mut Farm<'_>, builder: &str, report: &mut Report) -> Result<Self, BuildFailure> {
        farm.write("catalog/catalog.sh", include_str!("catalog.sh"))?;
        let steps = "USER 0:0\nRUN --mount=target=/script sh /script/catalog.sh";
        let text = format!("FROM {builder} AS builder\n{steps}\nFROM scratch\nCOPY --from=builder /catalog/ /\n");
        let (file, out) = (farm.write("catalog/Dockerfile", &text)?, farm.path("descriptors"));
        let words = [option("--output=type=local,dest", &out), option("--file", file), farm.path("catalog").into()];
        let ended = farm.build(&words).await?;
        push::count(report, &ended.progress);
        ended.result().map_err(super::explain)?;

        // What cannot be read here, the lifecycle cannot run.
        let (tree, mut catalog) = (Tree::open(&out, "")?, Self::default());
        catalog.order = tree.text("order.toml")?.and_then(|text| toml::from_str(&text).ok()).unwrap_or_default();
        for number in 1..=MOST {
            let Some(text) = tree.text(&format!("{number}.toml"))? else { break };
            catalog.buildpacks.extend(toml::from_str::<Descriptor>(&text).ok().map(|found| found.buildpack));
        }
        Ok(catalog)
    }

    /// The buildpack that a reference names, by default in its highest version. An ID may lack its maker.
    pub(super) fn find(&self, reference: &str) -> Result<Buildpack, String> {
        let lacking =
            |has: String| format!("the builder does not include \"{}\"; {has}", printable::line(reference, 100));
        let name = buildpacks::id(reference).unwrap_or_default();
        let (id, version) = name.split_once('@').unwrap_or((&name, "latest"));
        let is_short = !id.contains('/') && self.buildpacks.iter().all(|one| one.id != id);
        let is_named = |one: &&Buildpack| one.id == id || (is_short && one.id.rsplit('/').next() == Some(id));
        let named = Vec::from_iter(self.buildpacks.iter().filter(is_named));
        if named.is_empty() {
            return Err(lacking(format!("it includes {}", self.ids())));
        }
        let is_one = named.iter().all(|one| one.id == named[0].id);
        let fitting = named.iter().copied().filter(|one| is_one && (version == "latest" || one.version == version));
        fitting.max_by_key(|one| rank(&one.version)).cloned().ok_or_else(|| {
            lacking(format!("it includes {}", Vec::from_iter(named.iter().map(|one| one.pinned())).join(", ")))
        })
    }

    /// Those of its own order come first, since a long list is cut and the others are mostly their parts.
    fn ids(&self) -> String {
        let leading = BTreeSet::from_iter(self.order.order.iter().flat_map(|one| &one.group).map(|one| &one.id));
        let all = BTreeSet::from_iter(self.buildpacks.iter().map(|one| (!leading.contains(&one.id), one.id.as_str())));
        if all.is_empty() { "none".into() } else { Vec::from_iter(all.into_iter().map(|(_, id)| id)).join(", ") }
    }
}

impl Buildpack {
    pub(super) fn pinned(&self) -> String {
        format!("{}@{}", self.id, self.version)
    }
}

fn rank(version: &str) -> Vec<u64> {
    version.split('.').map(|part| part.parse().unwrap_or(0)).collect()
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;

    pub(in crate::buildpacks) fn catalog(pinned: &[&str]) -> Catalog {
        let one = |(id, version): (&str, &str)| Buildpack { id: id.into(), version: version.into(), optional: false };
        let buildpacks = pinned.iter().filter_map(|name| name.split_once('@')).map(one).collect();
        Catalog { buildpacks, ..Catalog::default() }
    }

    #[test]
    fn a_reference_finds_one_buildpack_or_hears_what_there_is() {
        let catalog = catalog(&["a/go@1.10.0", "a/go@1.9.0", "a/php@1.0.0", "b/php@2.0.0"]);
        for (reference, want) in [
            ("a/go", "a/go@1.10.0"),
            ("go@1.9.0", "a/go@1.9.0"),
            ("a/go@2", "the builder does not include \"a/go@2\"; it includes a/go@1.10.0, a/go@1.9.0"),
            ("php", "the builder does not include \"php\"; it includes a/php@1.0.0, b/php@2.0.0"),
            ("b/go", "the builder does not include \"b/go\"; it includes a/go, a/php, b/php"),
            (
                "https://example.org/go",
                "the builder does not include \"https://example.org/go\"; it includes a/go, a/php, b/php",
            ),
        ] {
            assert_eq!(catalog.find(reference).map_or_else(|fault| fault, |found| found.pinned()), want);
        }
    }
}
