//! The files in the backup location and the registry. Their writers are models, and the product's code decides which
//! of them are deleted.

use std::collections::BTreeMap;
use std::time::SystemTime;

use bko_apps_core::api::Release;
use bko_apps_core::project;
use bko_apps_data_core::dump;
use bko_apps_data_core::dump::log::{self, Base, Chain, Piece, SEGMENT};
use bko_apps_data_jobs::retention::{self, Retention};
use bko_apps_registry::{Named, keep};
use bko_backup::{Backup, Hasher, Keep, Record};
use bko_backup_cluster::expiry;
use bko_simulation::{Kind, require, wall};
use jiff::SignedDuration;
use serde_json::{Value, json};

use crate::apps::world::State;

const LOG_RETENTION_HOURS: u32 = 14 * 24;
const ARCHIVES_KEPT: Keep = Keep { last: 3, ..Keep::NEWEST };
const SAVES_A_DAY: i64 = 5;

/// A backup that was read back. Its name is its time.
fn recorded(name: String, about: Value) -> Backup {
    let (created, digest) = (dump::begun(&name).unwrap(), Hasher::default().digest());
    let record = Record { format: 1, name: name.clone(), created, verified: created, digest, about };
    Backup { name, created, size: Some(0), state: bko_backup::State::Good(record) }
}

/// The backups that expire after the last one in `stored`, which has each name and whether it is verified. Only base
/// backups have a `window` that differs from the retention.
pub(crate) fn expired_backups(stored: &[(String, bool)], hours: u32, window: Option<SignedDuration>) -> Vec<String> {
    let about = |is_verified: bool| retention::mark(json!({"verified": is_verified}), is_verified);
    let all =
        Vec::from_iter(stored.iter().rev().map(|(name, is_verified)| recorded(name.clone(), about(*is_verified))));
    let window = stored.last().unwrap().1.then(|| window.unwrap_or(SignedDuration::from_hours(hours.into())));
    let retention = Retention { hours, window, is_verified: |about| Ok(about["verified"] == true) };
    let expired = Vec::from_iter(retention.expired(&all, wall(0)).unwrap().iter().map(|backup| backup.name.clone()));
    let mut protected = stored.iter().rev().filter(|(_, is_verified)| *is_verified).take(3);
    require(protected.all(|(name, _)| !expired.contains(name)), "one of the last three verified backups expires");
    expired
}

/// The files that no Job of the simulated cluster writes.
#[derive(Default)]
pub(crate) struct Storage {
    log: log::Stored,
    /// The newest first.
    archives: Vec<Backup>,
    saves: Vec<Backup>,
    sources: BTreeMap<String, keep::Stored>,
}

impl Storage {
    /// Stores a segment of a write-ahead log, and a base backup within it. After a gap they begin a new chain.
    pub(crate) fn store_log(&mut self, is_verified: bool, has_gap: bool) {
        let (now, last) = (wall(0), self.log.bases.last());
        let new_chain = Chain { begun: now, system: 1, timeline: 1 };
        let chain = last.filter(|_| !has_gap).map_or(new_chain, |base| base.chain);
        let from = last.map_or(0, |base| base.start + SEGMENT);
        self.log.chains.entry(chain).or_default().push(Piece { from, to: from + SEGMENT, until: now });
        self.log.bases.push(Base {
            format: log::FORMAT,
            name: dump::name(now),
            version: 17,
            chain,
            start: from,
            end: from + 1,
            at: now,
            bytes: 1,
            is_proved: is_verified,
            fails_since: None,
            key: String::new(),
            recipients: Vec::new(),
        });

        let bases = &mut self.log.bases;
        let verified = Vec::from_iter(bases.iter().filter(|it| it.is_proved).filter_map(|it| dump::begun(&it.name)));
        let window = retention::base_window(&verified, LOG_RETENTION_HOURS);
        let stored = Vec::from_iter(bases.iter().map(|base| (base.name.clone(), base.is_proved)));
        let expired = expired_backups(&stored, LOG_RETENTION_HOURS, Some(window));
        bases.retain(|base| !expired.contains(&base.name));
        let unneeded = Vec::from_iter(self.log.expired(&chain).map(|(_, piece)| *piece));
        self.log.chains.retain(|_, pieces| {
            pieces.retain(|piece| !unneeded.contains(piece));
            !pieces.is_empty()
        });
        require(self.log.bases.iter().all(|base| self.log.follow(base, |_| true).is_some()), "a base loses its log");
    }

    /// Stores the saves of a day's changes, and the cluster's archive.
    pub(crate) fn store_archive(&mut self, is_complete: bool) {
        let (now, about) = (wall(0), json!({"incomplete": !is_complete, "hasGaps": !is_complete}));
        for hours_ago in (0..SAVES_A_DAY).rev() {
            self.saves.insert(0, recorded(dump::name(now - SignedDuration::from_hours(hours_ago)), about.clone()));
        }
        let expired = Vec::from_iter(expiry::saves(&self.saves).into_iter().cloned());
        self.saves.retain(|save| !expired.contains(save));

        self.archives.insert(0, recorded(dump::name(now), about));
        if is_complete {
            let expired = expiry::archives(self.archives.clone(), &ARCHIVES_KEPT, now);
            self.archives.retain(|archive| !expired.contains(archive));
        }
    }

    /// Stores the source that the only project has deployed, and runs the registry's collector.
    pub(crate) fn collect_registry(&mut self, state: &mut State) {
        let (shop, now, mut named) = (&state.projects[0], SystemTime::from(wall(0)), Named::default());
        named.app(shop.app());
        shop.builds().for_each(|build| named.build(build));
        shop.objects.all::<Release>(Kind::Release).for_each(|release| named.release(release));
        let id = project::id(shop.app());

        let uploaded = shop.app().spec.source.as_ref().and_then(|source| source.blob.as_ref()).unwrap();
        self.sources.insert(uploaded.sha256.clone(), keep::Stored { size: 1, changed: now });
        let sources = keep::Sources { id: id.clone(), archives: self.sources.clone(), changed: now };
        for hash in keep::unkept_sources(&named, &sources, now) {
            self.sources.remove(hash);
        }

        let digests = state.registry.images.iter().map(|reference| reference.rsplit(':').next().unwrap().to_owned());
        let (path, revisions) = (project::repository_path(&id), digests.collect());
        let repository = keep::Repository { path, revisions, tags: BTreeMap::new(), changed: now };
        let images = keep::Images { repositories: vec![repository], ..keep::Images::default() };
        for digest in keep::unkept_images(&named, &images, now).into_iter().flat_map(|unkept| unkept.revisions) {
            state.registry.images.retain(|reference| !reference.ends_with(digest));
        }
        state.check_images(0);
    }

    pub(crate) fn counts(&self) -> [(&'static str, usize); 5] {
        [
            ("base backups", self.log.bases.len()),
            ("log segments", self.log.chains.values().map(Vec::len).sum()),
            ("archives", self.archives.len()),
            ("saves", self.saves.len()),
            ("registry sources", self.sources.len()),
        ]
    }
}
