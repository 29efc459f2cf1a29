//! Which tiers have passed with which inputs. A pass is a file in the cache, named by their hash.

use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result};
use jiff::Timestamp;
use sha2::{Digest as _, Sha256};

use crate::plan::{self, Tier};
use crate::tree::Tree;

/// They say where things are, and not what is tested.
const HARMLESS: [&str; 2] = ["BKO_CACHE", "BKO_COMMIT"];
/// A machine may always have them, so they are inputs of every tier.
const HASHED: [&str; 2] = ["BKO_PREBUILT", "RUSTFLAGS"];
/// Beside the others that begin with `BKO_`, these change what is tested.
const CHOOSING: [&str; 8] =
    ["KUBEBUILDER_ASSETS", "RELEASE", "LAST_RELEASE", "SEED", "SEEDS", "THEME", "MUTANT", "PART_FUZZ_SECONDS"];

/// A variable with which a run proves something else than the plan says.
pub(crate) fn unusual(mut names: impl Iterator<Item = String>) -> Option<String> {
    let is_usual = |name: &str| !name.starts_with("BKO_") || HARMLESS.contains(&name) || HASHED.contains(&name);
    names.find(|name| CHOOSING.contains(&name.as_str()) || !is_usual(name))
}

pub(crate) struct Memory {
    root: PathBuf,
    folder: PathBuf,
    /// As the run found it.
    tree: Tree,
    /// When compiling began, in seconds since the epoch.
    begun: i64,
}

impl Memory {
    pub(crate) fn open(root: &Path, cache: &Path, begun: i64) -> Result<Self> {
        Ok(Self { root: root.to_owned(), folder: cache.join("passed"), tree: read(root)?, begun })
    }

    /// When the tier has passed with today's inputs.
    pub(crate) fn passed(&self, tier: &Tier) -> Option<Timestamp> {
        self.path(&self.tree, tier).metadata().ok()?.modified().ok()?.try_into().ok()
    }

    /// Keeps a pass, unless an input has changed since compiling began. Returns what has changed then.
    pub(crate) fn remember(&self, tier: &Tier) -> Result<Option<String>> {
        let (now, path) = (read(&self.root)?, self.path(&self.tree, tier));
        if let Some(edited) = now.files_of(&tier.inputs).find(|file| file.changed > self.begun) {
            return Ok(Some(edited.path.clone()));
        }
        if self.path(&now, tier) != path {
            return Ok(Some("an input".to_owned()));
        }
        std::fs::create_dir_all(&self.folder)?;
        std::fs::write(&path, "passed\n").with_context(|| format!("writing {path:?}"))?;
        Ok(None)
    }

    /// A failure outweighs an earlier pass with the same inputs.
    pub(crate) fn forget(&self, tier: &Tier) -> Result<()> {
        let path = self.path(&self.tree, tier);
        if path.exists() { std::fs::remove_file(&path).with_context(|| format!("removing {path:?}")) } else { Ok(()) }
    }

    fn path(&self, tree: &Tree, tier: &Tier) -> PathBuf {
        let Tier { name, part, target, arguments, environment, .. } = tier;
        let variables = HASHED.map(|name| std::env::var(name).unwrap_or_default());
        let mut hash = Sha256::new_with_prefix(format!("{target} {arguments:?} {environment:?} {variables:?}"));
        for file in tree.files_of(&tier.inputs) {
            hash = hash.chain_update(&file.path).chain_update([0]).chain_update(file.hash);
        }
        self.folder.join(format!("{}.{name}.{:x}", part.unwrap_or("tier"), hash.finalize()))
    }
}

fn read(root: &Path) -> Result<Tree> {
    let claims: Vec<Vec<&str>> = plan::every_tier().into_iter().map(|tier| tier.inputs).collect();
    Tree::read(root, &claims)
}
