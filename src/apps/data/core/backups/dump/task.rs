//! Describes one piece of work on a database's backups, such as a dump or a restore: its steps, images and credentials.
//!
//! In: a database, its project and the installation's settings. Out: a [`Task`], from which a pod is built. IO: none.

use std::collections::BTreeMap;

use bko_apps_core::backup_source::{BackupSource, Database};
use bko_apps_core::bindings::AddonKind;
use bko_apps_core::config::Config;
use bko_base::quantity::Quantity;

use crate::backups::schedule;
use crate::dump;
use crate::dump::job::{CA, LogOrder, Order, URL};
use crate::job_failure::Failure;
use crate::jobs::seed;
use crate::pass::Pass;
use crate::postgres::external;
use crate::postgres::spec::newest_version;

/// The role of a builtin server from which row-level security hides nothing.
pub(super) const READER: &str = "bko_dump";

/// What a step has access to. No step has both the database and the backup location.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Reach {
    /// The step connects to the database, and has the project's key, which encrypts and decrypts backups.
    Database,
    /// The step runs the project's SQL in a temporary server. It can decrypt the dump, but cannot change it.
    Scratch,
    /// The step transfers encrypted files to or from the backup location.
    Location,
    /// The step receives the write-ahead log from the database's server.
    Log,
    /// The step encrypts the received log with the project's key, and uploads it to the backup location.
    Shipping,
}

/// The names of a task's containers in their order, each with what it has access to.
pub(super) type Steps = &'static [(&'static str, Reach)];

/// The steps that take a dump, verify it and upload it.
pub(super) const DUMP: Steps = &[("take", Reach::Database), ("prove", Reach::Scratch), ("upload", Reach::Location)];
/// The steps that store a dump whose verification has killed an earlier pod.
pub(super) const UNVERIFIED_DUMP: Steps = &[("take", Reach::Database), ("upload", Reach::Location)];
/// The steps that take a base backup, verify it with its log, and upload it.
pub(super) const BASE: Steps = &[
    ("take-base", Reach::Database),
    ("fetch-log", Reach::Location),
    ("prove-base", Reach::Scratch),
    ("upload-base", Reach::Location),
];
/// The steps that store a base backup whose verification has killed an earlier pod.
pub(super) const UNVERIFIED_BASE: Steps = &[("take-base", Reach::Database), ("upload-base", Reach::Location)];
/// The steps that restore a dump.
pub(super) const RESTORE: Steps = &[("fetch", Reach::Location), ("restore", Reach::Database)];
/// The steps that restore a point in time from the write-ahead log.
pub(super) const REPLAY: Steps =
    &[("fetch", Reach::Location), ("replay", Reach::Scratch), ("restore", Reach::Database)];
/// The steps that restore a scrubbed copy of another app's dump.
pub(super) const COPY: Steps = &[("fetch", Reach::Location), ("scrub", Reach::Scratch), ("restore", Reach::Database)];
/// The steps that store the write-ahead log. They run side by side, and never finish.
pub(super) const STREAM: Steps = &[("receive", Reach::Log), ("ship", Reach::Shipping)];

/// Everything that a pod and its Secret are built from.
pub(super) struct Task<'a> {
    /// The name of the Job or Deployment, and of its Secret.
    pub(super) name: String,
    /// The pod's containers, such as those of [`DUMP`] or [`RESTORE`].
    pub(super) steps: Steps,
    /// The instructions that every step gets, such as the backup's name, its folder and the retention.
    pub(super) order: Order,
    /// The image of the server for the steps that connect to the database.
    pub(super) image: &'a str,
    /// The image for the temporary server.
    pub(super) scratch_image: &'a str,
    /// How much of the node's disk the dump may take. The temporary server may take as much again.
    pub(super) disk_gibibytes: u128,
    /// The contents of the task's Secret by file name, such as the database's CA certificate. The project's key is
    /// added when the Secret is built, and so is the database's usual URL if this map has no URL.
    pub(super) files: BTreeMap<String, String>,
}

impl<'a> Task<'a> {
    /// A task of the database `source` that works on the backups of the one named `from`. It completes `order` with
    /// where they lie.
    pub(super) fn new(
        pass: &Pass<'a>,
        source: &BackupSource,
        (name, steps): (String, Steps),
        from: &str,
        order: Order,
    ) -> Result<Self, Failure> {
        let (seed, database) = (seed::find(&pass.project.secrets)?, source.database());
        let engine = pass.kind.engine().ok_or_else(|| Failure::other(format!("a {} has no dumps", pass.kind)))?;
        let is_postgres = pass.kind == AddonKind::Postgres;
        let major =
            database.version.as_ref().or_else(|| newest_version(pass.config).filter(|_| database.is_external()));
        let no_image = || Failure::other(format!("the installation has no image of this version of {}", engine.name));
        let image = major.and_then(|major| (engine.images)(&pass.config.addons).get(major)).ok_or_else(no_image)?;
        let scratch_image =
            major.filter(|_| is_postgres).and_then(|major| scratch_image(pass.config, major)).unwrap_or(image);

        let (disk_gibibytes, order) = (disk_gibibytes(database), order.with_kind(pass.kind));
        let order = Order {
            disk_bytes: u64::try_from(disk_gibibytes << 30).ok(),
            place: pass.config.backup.clone(),
            folder: dump::folder_of(pass.kind, pass.namespace, seed, from),
            log: order.log.map(|log| LogOrder { folder: dump::log::folder(pass.namespace, seed, from), ..log }),
            reader: (is_postgres && database.is_builtin()).then(|| READER.into()),
            ..order
        };
        let access = external::access(pass, database.url_secret.as_deref()).map_err(Failure::other)?;
        let mut files = BTreeMap::from([(CA.to_owned(), access.ca)]);
        files.extend(access.url.map(|url| (URL.to_owned(), url)));
        Ok(Self { name, steps, order, image, scratch_image, disk_gibibytes, files })
    }
}

/// How much of a node's disk a dump of this database may take.
pub(super) fn disk_gibibytes(database: &Database) -> u128 {
    let storage = database.storage.as_deref().and_then(Quantity::parse).map_or(0, Quantity::units);
    // A mistake in this field must not stop all backups.
    let asked = schedule::disk_gibibytes(database.disk_space.as_deref()).ok().flatten();
    asked.unwrap_or((2 * (storage >> 30)).max(20))
}

/// The image for temporary servers of a major version of PostgreSQL.
pub(super) fn scratch_image<'a>(config: &'a Config, major: &str) -> Option<&'a String> {
    let addons = &config.addons;
    [&addons.scratch, &addons.postgres].into_iter().filter_map(|images| images.get(major)).find(|it| !it.is_empty())
}
