//! What lies where in an archive: `manifest.json`, `keys.json`, perhaps `profile.yaml`, and for each family
//! `FAMILY/objects.json` and `FAMILY/data/NAME`.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::{Context as _, Result, ensure};
use bko_backup::{Archive, ArchiveWriter, Digest, Identity, Place};
use bko_core::plan::Record;
use futures::future::LocalBoxFuture;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::blobs::Found;
use crate::contract::{Contents, Contribution, Held, Reader, Saved};
use crate::failpoint::Countdown;

const MANIFEST: &str = "manifest.json";
const KEYS: &str = "keys.json";
const PROFILE: &str = "profile.yaml";

/// What an archive is of.
#[derive(Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Manifest {
    /// The installation's record, with its profile and values. An archive of a state folder has none.
    pub(crate) record: Option<Record>,
    /// The values that name its namespaces.
    pub(crate) namespaces: BTreeMap<String, String>,
    /// The families that have contributed, each with its streams.
    pub(crate) families: BTreeMap<String, Vec<Held>>,
    pub(crate) not_held: Vec<String>,
    /// The part of that which it should hold.
    #[serde(default)]
    pub(crate) missed: Vec<String>,
    /// The installation's place.
    #[serde(default)]
    pub(crate) place: String,
    /// What a restore takes from there.
    #[serde(default)]
    pub(crate) beside: Vec<String>,
    /// What stands for its recipients in the names of the blobs beside it, if it has any.
    #[serde(default)]
    pub(crate) blobs: Option<String>,
    /// It is only printed, since its ages are those of the time of writing.
    #[serde(skip)]
    pub(crate) dated: Vec<String>,
}

/// All that a backup will write.
pub(crate) struct Planned<'a> {
    pub(crate) manifest: Manifest,
    /// The profile, if that is a file.
    pub(crate) profile: Option<Vec<u8>>,
    pub(crate) keys: Vec<Value>,
    pub(crate) families: Vec<(&'static str, Contribution<'a>)>,
}

impl Planned<'_> {
    /// Writes all of it, or says what was left.
    pub(crate) async fn write(self, archive: &mut ArchiveWriter, countdown: &Countdown) -> Result<Manifest> {
        let Self { mut manifest, profile, keys, families } = self;
        for (family, Contribution { data, not_held, missed, dated, beside, .. }) in &families {
            let held = data.iter().map(|data| Held { name: data.name.clone(), project: data.project.clone() });
            manifest.families.insert((*family).to_owned(), held.collect());
            manifest.not_held.extend(not_held.iter().chain(missed).cloned());
            manifest.missed.extend(missed.iter().cloned());
            manifest.dated.extend(dated.iter().cloned());
            manifest.beside.extend(beside.iter().cloned());
        }
        archive.add_json(MANIFEST, 1, &manifest).await?;
        archive.add_json(KEYS, keys.len() as u64, &keys).await?;
        if let Some(text) = profile {
            archive.add_stream(PROFILE, 1, text.as_slice()).await?;
        }
        let mut left: usize = manifest.families.values().map(Vec::len).sum();
        for (family, Contribution { objects, data, .. }) in families {
            countdown.tick();
            archive.add_json(&objects_path(family), objects.len() as u64, &objects).await?;
            for data in data {
                left -= 1;
                let path = data_path(family, &data.name);
                let added = async { archive.add_stream(&path, 1, data.open.await?).await }.await;
                added.with_context(|| format!("cannot save {path}, and skipped the {left} streams after it"))?;
                countdown.tick();
            }
        }
        Ok(manifest)
    }
}

fn objects_path(family: &str) -> String {
    format!("{family}/objects.json")
}

fn data_path(family: &str, name: &str) -> String {
    format!("{family}/data/{name}")
}

/// An archive that was found whole.
pub(crate) struct Opened {
    archive: Archive,
    blobs: Found,
    /// The time at which it was begun, which no other has.
    pub(crate) id: String,
    pub(crate) manifest: Manifest,
    pub(crate) keys: Vec<Value>,
}

impl Opened {
    /// It lies in `shelf`, and these identities have opened it.
    pub(crate) async fn new(archive: Archive, shelf: &Place, identities: Vec<Identity>) -> Result<Self> {
        let (manifest, keys): (Manifest, _) = (archive.json(MANIFEST)?, archive.json(KEYS)?);
        let blobs = Found::new(shelf, manifest.blobs.as_deref(), identities).await?;
        Ok(Self { id: archive.index().created.to_string(), archive, blobs, manifest, keys })
    }

    /// What a family has saved of the chosen projects, or of all if none is. `whole` adds what is of no project.
    pub(crate) fn part(&self, family: &str, projects: &[String], whole: bool) -> Result<Part<'_>> {
        let is_chosen = |project: &Option<String>| match project {
            Some(project) => projects.is_empty() || projects.contains(project),
            None => whole,
        };
        let mut objects: Vec<Saved> = self.archive.json(&objects_path(family))?;
        objects.retain(|saved| is_chosen(&saved.project));
        let held = self.manifest.families.get(family).into_iter().flatten();
        let data: Vec<Held> = held.filter(|held| is_chosen(&held.project)).cloned().collect();
        for path in data.iter().map(|held| data_path(family, &held.name)) {
            ensure!(self.archive.has(&path), "the archive lacks {path:?}, which its manifest names");
        }
        Ok(Part { opened: self, family: family.to_owned(), objects, data })
    }

    /// The projects of which it holds anything.
    pub(crate) fn projects(&self) -> Result<BTreeSet<String>> {
        let mut all = BTreeSet::new();
        for family in self.manifest.families.keys() {
            let Part { objects, data, .. } = self.part(family, &[], false)?;
            all.extend(objects.into_iter().filter_map(|saved| saved.project));
            all.extend(data.into_iter().filter_map(|held| held.project));
        }
        Ok(all)
    }
}

/// One family's [`Contents`].
pub(crate) struct Part<'a> {
    opened: &'a Opened,
    family: String,
    pub(crate) objects: Vec<Saved>,
    data: Vec<Held>,
}

impl Contents for Part<'_> {
    fn id(&self) -> &str {
        &self.opened.id
    }

    fn objects(&self) -> &[Saved] {
        &self.objects
    }

    fn data(&self) -> &[Held] {
        &self.data
    }

    fn read<'a>(&'a self, name: &'a str) -> LocalBoxFuture<'a, Result<Reader>> {
        Box::pin(async move { Ok(Box::pin(self.opened.archive.reader(&data_path(&self.family, name))?) as Reader) })
    }

    fn has_blob(&self, blob: &Digest) -> bool {
        self.opened.blobs.has(&self.opened.archive, blob)
    }

    fn blob<'a>(&'a self, blob: &'a Digest) -> LocalBoxFuture<'a, Result<Reader>> {
        Box::pin(self.opened.blobs.read(&self.opened.archive, blob))
    }
}
