//! What lies where in an archive: `manifest.json`, `keys.json`, perhaps `profile.yaml`, and for each family
//! `FAMILY/objects.json` and `FAMILY/data/NAME`.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::{Context as _, Result, ensure};
use bko_backup::{Archive, ArchiveWriter, Digest, Identity, Place};
use bko_core::plan::Record;
use bko_engine::cluster::stored_profile::StoredProfile;
use futures::future::LocalBoxFuture;
use jiff::Timestamp;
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
    /// The ID of the installation that wrote it. Earlier releases did not record it.
    #[serde(default)]
    pub(crate) installation: Option<String>,
    /// Whether it is a save of changes, which lies in a folder below the archives.
    #[serde(default)]
    pub(crate) is_save: bool,
    /// The part of `missed` that could not be read.
    #[serde(default)]
    pub(crate) failed: Vec<String>,
    /// The projects that could not be saved.
    #[serde(default)]
    pub(crate) left_out: Vec<String>,
    /// The entries, or folders of entries, that a save leaves to the last full archive.
    #[serde(default)]
    pub(crate) borrowed: Vec<String>,
    /// The project of each phrase in `not_held` and `beside` that is about one. Release 0.3.0 did not record it.
    #[serde(default)]
    pub(crate) phrase_projects: Option<BTreeMap<String, String>>,
}

impl Manifest {
    /// Whether a phrase is about one of these projects or about none, or no project is chosen.
    pub(crate) fn concerns(&self, phrase: &str, projects: &[String]) -> bool {
        let project = match &self.phrase_projects {
            Some(recorded) => recorded.get(phrase).map(String::as_str),
            // Archives up to release 0.3.0 have the project only in these words.
            None => phrase.split_once(" of the project ").and_then(|(_, rest)| rest.split([' ', ',', ':']).next()),
        };
        projects.is_empty() || project.is_none_or(|name| projects.iter().any(|chosen| chosen == name))
    }

    pub(crate) fn add_failures(&mut self, failures: &[String]) {
        for list in [&mut self.not_held, &mut self.missed, &mut self.failed] {
            list.extend_from_slice(failures);
        }
    }

    /// Records what a restore has to find elsewhere for a family.
    pub(crate) fn add_gaps(&mut self, family: &str, saved: &Contribution<'_>) {
        self.add_failures(&saved.failed);
        self.phrase_projects.get_or_insert_default().extend(saved.phrase_projects.clone());
        self.left_out.extend_from_slice(&saved.left_out);
        self.borrowed.extend(saved.borrowed.iter().map(|name| data_path(family, name)));
    }

    fn borrows(&self, path: &str) -> bool {
        self.borrowed.iter().any(|name| name == path || (name.ends_with('/') && path.starts_with(name)))
    }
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
    /// The ID of the installation that wrote it, or empty if that is unknown.
    pub(crate) installation: String,
    /// The backup location that it lies in, unless it is a single file.
    pub(crate) root: Option<Place>,
    pub(crate) manifest: Manifest,
    pub(crate) keys: Vec<Value>,
    /// The earlier archives and saves that have what this one lacks.
    pub(crate) earlier: Vec<(Lent, Opened)>,
}

/// What a restore takes from an earlier archive.
pub(crate) enum Lent {
    /// The streams of [`Manifest::borrowed`].
    Streams,
    /// Everything of these projects.
    Projects(Vec<String>),
}

impl Opened {
    /// It lies in `shelf`, and these identities have opened it.
    pub(crate) async fn new(archive: Archive, shelf: &Place, identities: Vec<Identity>) -> Result<Self> {
        let (manifest, keys): (Manifest, _) = (archive.json(MANIFEST)?, archive.json(KEYS)?);
        let shelf = if manifest.is_save { &shelf.parent() } else { shelf };
        let blobs = Found::new(shelf, manifest.blobs.as_deref(), identities).await?;
        let folder = shelf.to_string();
        let in_path = folder.trim_end_matches('/').rsplit_once("archives/").filter(|(_, id)| !id.contains('/'));
        let installation = manifest.installation.clone().or(in_path.map(|(_, id)| id.to_owned())).unwrap_or_default();
        Ok(Self {
            id: archive.index().created.to_string(),
            installation,
            root: in_path.map(|_| shelf.parent().parent()),
            archive,
            blobs,
            manifest,
            keys,
            earlier: Vec::new(),
        })
    }

    /// The archive's copy of the profile, if that was a file.
    pub(crate) fn stored_profile(&self) -> Result<Option<StoredProfile>> {
        let Some(record) = self.manifest.record.as_ref().filter(|_| self.archive.has(PROFILE)) else { return Ok(None) };
        let text = String::from_utf8_lossy(&self.archive.bytes(PROFILE)?).into_owned();
        Ok(Some(StoredProfile { name: record.run.settings.profile.clone(), text }))
    }

    pub(crate) fn created(&self) -> Timestamp {
        self.archive.index().created
    }

    /// Whether the same installation wrote both. A folder of copied files can hold archives of several.
    pub(crate) fn is_sibling_of(&self, other: &Self) -> bool {
        self.installation == other.installation
    }

    fn holder_of(&self, blob: &Digest) -> Option<&Self> {
        let mut all = [self].into_iter().chain(self.earlier.iter().map(|(_, opened)| opened));
        all.find(|opened| opened.blobs.has(&opened.archive, blob))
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
            ensure!(self.archive.has(&path), "the archive is missing {path:?}, which its manifest lists");
        }
        let mut part = Part {
            opened: self,
            family: family.to_owned(),
            objects,
            data,
            lenders: BTreeMap::new(),
            projects: projects.to_vec(),
            location: None,
        };
        for (lent, earlier) in self.earlier.iter().filter(|(_, it)| it.manifest.families.contains_key(family)) {
            part.complete(lent, earlier.part(family, projects, whole)?);
        }
        Ok(part)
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
    /// The earlier archives that hold some of the streams, by the stream's name.
    lenders: BTreeMap<String, &'a Opened>,
    projects: Vec<String>,
    pub(crate) location: Option<Place>,
}

impl Part<'_> {
    fn complete(&mut self, lent: &Lent, earlier: Self) {
        let is_lent = |project: &Option<String>| match (lent, project) {
            (Lent::Projects(projects), Some(project)) => projects.contains(project),
            _ => false,
        };
        self.objects.extend(earlier.objects.into_iter().filter(|saved| is_lent(&saved.project)));
        for held in earlier.data {
            let path = data_path(&self.family, &held.name);
            let is_borrowed = matches!(lent, Lent::Streams) && self.opened.manifest.borrows(&path);
            if (is_borrowed || is_lent(&held.project)) && !self.opened.archive.has(&path) {
                self.lenders.insert(held.name.clone(), earlier.opened);
                self.data.push(held);
            }
        }
    }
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
        let holder = self.lenders.get(name).unwrap_or(&self.opened);
        Box::pin(async move { Ok(Box::pin(holder.archive.reader(&data_path(&self.family, name))?) as Reader) })
    }

    fn projects(&self) -> &[String] {
        &self.projects
    }

    fn saved_at(&self, project: &str) -> Option<Timestamp> {
        let names_it = |projects: &[String]| projects.iter().any(|name| name == project);
        if !names_it(&self.opened.manifest.left_out) {
            return Some(self.opened.created());
        }
        let lender = self.opened.earlier.iter().find(|(lent, _)| matches!(lent, Lent::Projects(all) if names_it(all)));
        lender.map(|(_, earlier)| earlier.created())
    }

    fn location(&self) -> Option<&Place> {
        self.location.as_ref()
    }

    fn has_blob(&self, blob: &Digest) -> bool {
        self.opened.holder_of(blob).is_some()
    }

    fn blob<'a>(&'a self, blob: &'a Digest) -> LocalBoxFuture<'a, Result<Reader>> {
        let holder = self.opened.holder_of(blob).unwrap_or(self.opened);
        Box::pin(holder.blobs.read(&holder.archive, blob))
    }
}
