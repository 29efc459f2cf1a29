//! The copy of another app's database with which that of a preview begins. Its Job scrubs the dump in a scratch server
//! and dumps it again. The step that reaches the preview has no key for the first dump.

use std::collections::BTreeMap;

use bko_apps_core::api::Postgres;
use bko_apps_core::config::Config;
use bko_apps_core::preview::data;
use k8s_openapi::api::core::v1::Secret;

use super::jobs;
use super::pod::{self, Task};
use crate::dump::job::{Order, SCRUB, SOURCE_KEY, Scrub};
use crate::dump::{self, SEED, SEED_SECRET};

/// A database of another app that a preview may have.
#[derive(Clone)]
pub struct Source {
    database: Postgres,
    /// Where its dumps lie, and what opens them.
    folder: String,
    key: String,
    sql: String,
    /// Those of the preview's database.
    extensions: Vec<String>,
}

impl Source {
    /// For the database `copy`, whose consent has this `sql`. `found` is the database that it claims, `secrets` are
    /// those of that one's project, and `key` is the installation's.
    pub fn new(
        copy: &Postgres,
        sql: String,
        (found, secrets): (Option<Postgres>, &[Secret]),
        key: &[u8],
    ) -> Result<Self, String> {
        let (app, name) = data::claimed(copy).unwrap_or_default();
        let database = found.ok_or_else(|| format!("{app} has no database {name} any more"))?;
        let is_proved = database.status.as_ref().is_some_and(|status| status.last_good_backup.is_some());
        let seed = secrets.iter().find(|secret| secret.metadata.name.as_deref() == Some(SEED_SECRET));
        let seed = seed.and_then(|secret| secret.data.as_ref()?.get(SEED)).filter(|_| is_proved).ok_or_else(|| {
            format!(
                "the database {name} of {app} has no proved backup: run `bko-install app pg backup {name} -a {app}`"
            )
        })?;
        let namespace = bko_apps_core::project::namespace(app);
        let (folder, key) = (dump::folder(&namespace, &seed.0, name), dump::secret(key, &namespace, &seed.0));
        Ok(Self { database, folder, key, sql, extensions: copy.spec.extensions.clone() })
    }

    /// What its Job is told.
    pub(super) fn scrub(&self) -> Scrub {
        Scrub::new(self.extensions.clone(), &self.sql)
    }
}

impl<'a> Task<'a> {
    /// This restore, but of the source's newest proved dump, scrubbed.
    pub(crate) fn scrubbing(self, source: &Source, config: &'a Config) -> Result<Self, String> {
        let major = data::dumped_by(&source.database, config);
        let scratch_image = major.and_then(|major| jobs::scratch_image(config, &major.to_string()));
        let scratch_image = scratch_image.ok_or("the installation has no image of the source's PostgreSQL")?;
        let room = self.room.max(jobs::room(&source.database));
        let order = Order {
            place: self.order.place,
            reader: self.order.reader,
            folder: source.folder.clone(),
            disk_bytes: u64::try_from(room << 30).ok(),
            scrub: Some(source.scrub()),
            ..Order::default()
        };
        let scrub_files = BTreeMap::from([(SOURCE_KEY, source.key.clone()), (SCRUB, source.sql.clone())]);
        Ok(Self { steps: pod::COPY, order, scratch_image, room, scrub_files, ..self })
    }
}
