//! Turns the restore of a preview's database into a scrubbed copy of another app's database.
//!
//! In: the original database, its project's Secrets and the SQL that scrubs it. Out: the task of the Job. IO: none.
//!
//! The Job loads the original's dump into a temporary server, runs the SQL, and dumps the result. The step that
//! connects to the preview has no key for the original dump.

use bko_apps_core::api::Postgres;
use bko_apps_core::backup_source::BackupSource;
use bko_apps_core::config::Config;
use bko_apps_core::preview::data;
use k8s_openapi::api::core::v1::Secret;

use super::task::{self, Task};
use crate::dump;
use crate::dump::job::{Order, SCRUB, SOURCE_KEY, Scrub};
use crate::job_failure::Failure;
use crate::jobs::seed;

/// Another app's database, of which a preview may have a scrubbed copy.
#[derive(Clone)]
pub struct Source {
    database: Postgres,
    /// The folder of the original's dumps in the backup location.
    folder: String,
    /// The key that decrypts the original's dumps.
    key: String,
    sql: String,
    /// The extensions of the preview's database.
    extensions: Vec<String>,
}

impl Source {
    /// The source for the database `copy`, or why it has none. `found` is the original, `secrets` are the Secrets of
    /// the original's project, `sql` scrubs the data, and `key` is the installation's key.
    pub fn new(
        copy: &Postgres,
        sql: String,
        (found, secrets): (Option<Postgres>, &[Secret]),
        key: &[u8],
    ) -> Result<Self, String> {
        let (app, name) = data::claimed(copy).unwrap_or_default();
        let database = found.ok_or_else(|| format!("{app} no longer has a database {name}"))?;
        let is_proved = database.status.as_ref().is_some_and(|status| status.last_good_backup.is_some());
        let seed = seed::find(secrets).ok().filter(|_| is_proved).ok_or_else(|| {
            format!(
                "the database {name} of {app} has no verified backup: run `bko-install app pg backup {name} -a {app}`"
            )
        })?;
        let namespace = bko_apps_core::project::namespace(app);
        let (folder, key) = (dump::folder(&namespace, seed, name), dump::secret(key, &namespace, seed));
        Ok(Self { database, folder, key, sql, extensions: copy.spec.extensions.clone() })
    }

    /// The part of a Job's order that describes the scrubbing.
    pub(super) fn scrub(&self) -> Scrub {
        Scrub::new(self.extensions.clone(), &self.sql)
    }
}

impl<'a> Task<'a> {
    /// Changes a restore so that it takes the newest verified dump of `source`, and scrubs it first.
    pub(super) fn scrubbing(mut self, source: &Source, config: &'a Config) -> Result<Self, Failure> {
        let major = data::dumped_by(&source.database, config);
        let scratch_image = major.and_then(|major| task::scratch_image(config, &major.to_string()));
        let scratch_image = scratch_image
            .ok_or_else(|| Failure::other("the installation has no image for the source's PostgreSQL version"))?;
        let disk_gibibytes =
            self.disk_gibibytes.max(task::disk_gibibytes(BackupSource::from(&source.database).database()));
        let order = Order {
            place: self.order.place,
            reader: self.order.reader,
            folder: source.folder.clone(),
            disk_bytes: u64::try_from(disk_gibibytes << 30).ok(),
            scrub: Some(source.scrub()),
            ..Order::default()
        };
        self.files.insert(SOURCE_KEY.into(), source.key.clone());
        self.files.insert(SCRUB.into(), source.sql.clone());
        Ok(Self { steps: task::COPY, order, scratch_image, disk_gibibytes, ..self })
    }
}
