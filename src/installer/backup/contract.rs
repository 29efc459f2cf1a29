//! The contract with families: what each puts into an archive, and what it does to bring that back.
//!
//! Objects are saved and restored for all families alike. Data is a family's own matter: it streams it in, and its
//! steps read it again. Nothing is done while a family plans; the futures of [`Data`] and [`Step`] run later, in order.

use std::collections::BTreeMap;
use std::path::Path;
use std::pin::Pin;

use anyhow::Result;
use bko_backup::{Digest, Place};
use bko_base::object::ObjectId;
use futures::future::LocalBoxFuture;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use tokio::io::AsyncRead;

use crate::installation::Installation;

/// Bytes on their way. If their source breaks off, a read must fail: an end of file means that they are complete.
pub type Reader = Pin<Box<dyn AsyncRead + Send>>;

/// Opens one of some [`Blobs`], as often as it is asked to.
pub type Opener = Box<dyn Fn(&Digest) -> LocalBoxFuture<'static, Result<Reader>>>;

/// What a family will save.
pub type Saving<'a> = LocalBoxFuture<'a, Result<Contribution<'a>>>;

/// What a family will do in a restore.
pub type Steps<'a> = LocalBoxFuture<'a, Result<Vec<Step<'a>>>>;

/// A family's part in backups. Begin with [`Contributor::new`].
#[derive(Clone, Copy, Debug)]
pub struct Contributor {
    /// The family's name. It is asked only where that family is installed.
    pub family: &'static str,
    /// What it saves beyond the Secrets that its components declare or its values name, which are saved anyway.
    pub save: for<'a> fn(&'a Installation) -> Saving<'a>,
    /// What it saves after a change, if that is less: a save must not copy large streams again.
    pub save_changes: Option<for<'a> fn(&'a Installation) -> Saving<'a>>,
    /// Its objects, in a stable order and reduced to the fields whose change is worth a save. It is asked every minute.
    pub observe: for<'a> fn(&'a Installation) -> LocalBoxFuture<'a, Result<Vec<Saved>>>,
    /// Its data that a controller backs up, and that has no verified backup in the installation's location yet.
    pub unverified: for<'a> fn(&'a Installation) -> LocalBoxFuture<'a, Result<Vec<Unverified>>>,
    /// Asks its controller to repeat now each backup of that data which has failed.
    pub retry: for<'a> fn(&'a Installation) -> LocalBoxFuture<'a, Result<()>>,
    /// Deletes the oldest backups of its data from a location that is short of space, at most one of each series and
    /// never its newest verified one. Returns how many.
    pub trim: for<'a> fn(&'a Place) -> LocalBoxFuture<'a, Result<usize>>,
    /// The API path of the object without which a project counts as lost.
    pub project_path: fn(&str) -> Option<String>,
    /// The Leases of its controllers, which a restore holds until the steps of [`Stage::Stored`] are done.
    pub leases: fn(&Installation) -> Vec<ObjectId>,
    /// The API path of a saved object that a controller acts on. A restore of single projects into a running
    /// installation holds no Lease. It annotates these objects with [`bko_base::names::RESTORING`] instead, and the
    /// controllers must skip them meanwhile.
    pub held_path: fn(&Value) -> Option<String>,
    /// Components above `rc1` that its steps of [`Stage::Stored`] need, such as a database. Those that are off are
    /// left out.
    pub stores: &'static [&'static str],
    /// Values that name something of production which the family writes to, such as a bucket. A drill empties them.
    pub emptied_in_drill: &'static [&'static str],
    /// Changes one of its saved objects before that is restored.
    pub adapt: fn(&mut Value),
    /// Its steps. It is asked before the first write, when nothing may be installed yet.
    pub restore: for<'a> fn(&'a Restore<'a>) -> Steps<'a>,
    /// What its part of the archive makes valid again although it may have been revoked since, and how to repeat that.
    pub warnings: for<'a> fn(&'a Restore<'a>) -> LocalBoxFuture<'a, Vec<String>>,
    /// What it waits for after all steps, if it runs something for people.
    pub closing: for<'a> fn(&'a Restore<'a>) -> Option<Closing<'a>>,
    /// How it serves `--state-dir`.
    pub state_dir: Option<StateDir>,
}

impl Contributor {
    /// A family that has nothing but what its components declare.
    pub const fn new(family: &'static str) -> Self {
        Self {
            family,
            save: |_| Box::pin(async { Ok(Contribution::default()) }),
            save_changes: None,
            observe: |_| Box::pin(async { Ok(Vec::new()) }),
            unverified: |_| Box::pin(async { Ok(Vec::new()) }),
            retry: |_| Box::pin(async { Ok(()) }),
            trim: |_| Box::pin(async { Ok(0) }),
            project_path: |_| None,
            leases: |_| Vec::new(),
            held_path: |_| None,
            stores: &[],
            emptied_in_drill: &[],
            adapt: |_| {},
            restore: |_| Box::pin(async { Ok(Vec::new()) }),
            warnings: |_| Box::pin(async { Vec::new() }),
            closing: |_| None,
            state_dir: None,
        }
    }
}

/// A piece of data for which a move to another location waits.
#[derive(Clone, Debug, Default)]
pub struct Unverified {
    /// Such as `Postgres shop/db`.
    pub name: String,
    /// Why it has no verified backup.
    pub reason: String,
    /// Whether its backup is under way or still to come. A failed one counts only while it is repeated.
    pub is_pending: bool,
}

/// Backups of a family that runs on one host, without a cluster. They hold data and no objects.
#[derive(Clone, Copy, Debug)]
pub struct StateDir {
    /// What is saved of the folder.
    pub save: for<'a> fn(&'a Path) -> Saving<'a>,
    /// How it gets into the folder again. The steps run in their order, whatever their stage.
    pub restore: for<'a> fn(&'a Path, &'a dyn Contents, Conflict) -> Steps<'a>,
}

/// A family's plan of a backup. The backup fails unless all its objects and streams are written.
#[derive(Default)]
pub struct Contribution<'a> {
    /// Objects, Secrets and namespaces, in the order in which they are made again. Owners may come at any place.
    pub objects: Vec<Saved>,
    /// Streams.
    pub data: Vec<Data<'a>>,
    /// The bytes of those that are known to be large, by which an upload chooses the size of its parts.
    pub bytes: u64,
    /// What is stored once for all archives. That which cannot be read is named as missed.
    pub blobs: Vec<Blobs>,
    /// What the archive does not hold, each as a phrase such as `the images of apps, which are built again`.
    pub not_held: Vec<String>,
    /// In the same form, what it should hold and could not get. `cluster check` warns of it.
    pub missed: Vec<String>,
    /// What it holds of an earlier time than its own, each as a phrase with that time.
    pub dated: Vec<String>,
    /// What a restore takes from the installation's place, and no archive holds.
    pub beside: Vec<String>,
    /// Like `missed`, for what could not be read. The archive is written, but it expires nothing and the backup fails.
    pub failed: Vec<String>,
    /// The projects that it holds. Their names are stored unencrypted.
    pub projects: Vec<String>,
    /// The projects of which it holds nothing, as `failed` explains. A restore takes them from an earlier archive.
    pub left_out: Vec<String>,
    /// The streams that a restore of a save takes from the last full archive. A name that ends with `/` is a folder.
    pub borrowed: Vec<String>,
    /// The project of each phrase that is about one. A restore of other projects does not print it.
    pub phrase_projects: BTreeMap<String, String>,
}

impl Contribution<'_> {
    /// Adds the part of one project. All its phrases are about that project.
    pub fn append(&mut self, project: &str, part: Self) {
        let Self {
            objects,
            data,
            bytes,
            blobs,
            not_held,
            missed,
            dated,
            beside,
            failed,
            projects,
            left_out,
            borrowed,
            phrase_projects: _,
        } = part;
        let phrases = [&not_held, &missed, &beside, &failed].into_iter().flatten();
        self.phrase_projects.extend(phrases.map(|phrase| (phrase.clone(), project.to_owned())));
        self.objects.extend(objects);
        self.data.extend(data);
        self.bytes += bytes;
        self.blobs.extend(blobs);
        self.not_held.extend(not_held);
        self.missed.extend(missed);
        self.dated.extend(dated);
        self.beside.extend(beside);
        self.failed.extend(failed);
        self.projects.extend(projects);
        self.left_out.extend(left_out);
        self.borrowed.extend(borrowed);
    }
}

/// An object of a cluster. It has no `Debug`, because it may be a Secret.
#[derive(Clone, Serialize, Deserialize)]
pub struct Saved {
    /// The project by which `--project` chooses it. Without one, it belongs to the installation.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub project: Option<String>,
    /// As the API server gave it, with `apiVersion`, `kind`, its UID, owners and status.
    pub object: Value,
}

/// A stream to save.
pub struct Data<'a> {
    /// A relative path that is unique within the family, such as `sources/shop/1a2b.tar.gz`.
    pub name: String,
    /// The project by which `--project` chooses it.
    pub project: Option<String>,
    /// Opens it, once its turn has come.
    pub open: LocalBoxFuture<'a, Result<Reader>>,
}

/// Something whose parts never change and are known by their digests, such as an image.
pub struct Blobs {
    /// A phrase such as `the image of v3 of the project shop`.
    pub what: String,
    /// The project that it belongs to.
    pub project: String,
    /// Its parts.
    pub digests: Vec<Digest>,
    /// Where they come from.
    pub open: Opener,
}

/// A stream that an archive holds.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Held {
    /// [`Data::name`].
    pub name: String,
    /// [`Data::project`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub project: Option<String>,
}

/// A family's part of an archive that was verified, narrowed to the projects that are asked for.
pub trait Contents {
    /// The time at which the archive was begun. It tells it from all others, so that a step can note what it has done.
    fn id(&self) -> &str;
    /// Its objects.
    fn objects(&self) -> &[Saved];
    /// Its streams.
    fn data(&self) -> &[Held];
    /// Reads a stream.
    fn read<'a>(&'a self, name: &'a str) -> LocalBoxFuture<'a, Result<Reader>>;
    /// The projects that are asked for; empty for all.
    fn projects(&self) -> &[String];
    /// The time up to which it knows a project, or that there was none of that name. `None` if it could not be saved.
    fn saved_at(&self, project: &str) -> Option<jiff::Timestamp>;
    /// The backup location from which data will be filled, if it can be read.
    fn location(&self) -> Option<&Place>;
    /// Whether a part of some [`Blobs`] is there. It is not if the archive was copied without what lay beside it.
    fn has_blob(&self, blob: &Digest) -> bool;
    /// Reads such a part.
    fn blob<'a>(&'a self, blob: &'a Digest) -> LocalBoxFuture<'a, Result<Reader>>;
}

/// What to do with something that is there already and differs from the archive.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Conflict {
    /// Keep what the cluster has.
    Skip,
    /// Replace it with the version in the archive.
    Replace,
    /// Change nothing, and report the differences.
    Fail,
}

/// A restore, as a family sees it.
pub struct Restore<'a> {
    /// The installation as it will be.
    pub installation: &'a Installation,
    /// What the family has saved. With `--project` on a running installation, it lacks all that has no project.
    pub contents: &'a dyn Contents,
    /// What to do with data that is there.
    pub conflict: Conflict,
    /// Whether this restore began on a cluster without an installation, so that all data there is its own doing.
    pub is_fresh: bool,
    /// Whether it waits for what the controllers bring back.
    pub waits: bool,
    /// Whether data that has no backup may begin empty.
    pub accepts_empty: bool,
}

/// When a step runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Stage {
    /// The objects are back, with owners and status, and no controller acts on them. In a fresh restore only the
    /// levels `rc0` and `rc1` are installed, and [`Contributor::stores`].
    Stored,
    /// All is installed, and the controllers act.
    Running,
}

/// One step of a restore. A run that was cut off is repeated from its start, so every step must be safe to repeat.
/// In a cluster the steps of a stage run side by side, so none may need another. A step also runs when another of its
/// stage has failed; the next stage does not begin then.
pub struct Step<'a> {
    /// Its line in the plan, such as `load the console's database`.
    pub line: String,
    /// When it runs.
    pub stage: Stage,
    /// Does it. A dry run drops this unpolled.
    pub run: LocalBoxFuture<'a, Result<()>>,
}

/// The last step of a family. What it finds down fails the command, but the restore has ended all the same.
pub struct Closing<'a> {
    /// Its line in the plan.
    pub line: String,
    /// Waits, and says how things stand.
    pub run: LocalBoxFuture<'a, Result<Vec<Verdict>>>,
}

/// One of the last lines of a restore.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Verdict {
    /// What it is about, such as `app shop`.
    pub name: String,
    /// Whether that is back.
    pub up: bool,
    /// How it stands, or what it waits for.
    pub message: String,
}

impl Verdict {
    const UNKNOWN: &str = "unknown ";

    /// About data in the backup location that the archive does not know. It fails even a restore that does not wait.
    pub fn unknown(what: &str, message: String) -> Self {
        Self { name: format!("{}{what}", Self::UNKNOWN), up: false, message }
    }

    pub(crate) fn is_unknown(&self) -> bool {
        self.name.starts_with(Self::UNKNOWN)
    }
}
