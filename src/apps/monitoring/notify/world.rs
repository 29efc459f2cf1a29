//! The caches of all that can have a fault, and the view that they give. IO: their watches.

use std::sync::{Arc, Mutex};

use bko_apps_core::api::{self, LogDrain};
use bko_apps_core::backup_source::BackupSource;
use bko_apps_core::config::NAMESPACE;
use bko_apps_core::data_kind::DataKind;
use bko_apps_core::disk::{self, Report};
use bko_apps_core::edge::{self, CertificateRecord};
use bko_apps_core::log_lines::STORE_REPORT;
use bko_core::upgrade;
use bko_runtime::lock;
use bko_runtime::watches::{Cache, Source, Watch};
use jiff::Timestamp;
use k8s_openapi::api::apps::v1::{DaemonSet, Deployment, StatefulSet};
use k8s_openapi::api::core::v1::{self, ConfigMap};
use kube::Client;
use kube::core::ObjectMeta;

use crate::disks::{self, MEASURED, Node};
use crate::expiry::Expiry;
use crate::faults::{self, App};
use crate::kubelets::Measured;
use crate::platform::{self, Drain, Workload};
use crate::settings::Settings;
use crate::sight::{Sight, Sights};
use crate::upgrades::Upgrades;
use crate::{apps, drift, tokens, usage};

/// The ConfigMap in which `cluster backup` notes its outcome.
const OUTCOME: &str = "bko-backup-outcome";

/// What one look has found.
pub(crate) struct View {
    pub(crate) sights: Sights,
    /// The prefixes of the keys that may be missing although their objects exist.
    pub(crate) unseen: Vec<&'static str>,
}

fn trim_app(metadata: &mut ObjectMeta) {
    metadata.managed_fields = None;
    if let Some(annotations) = &mut metadata.annotations {
        annotations.retain(|key, _| key == disk::STOPPED);
    }
}

/// All that can have a fault.
pub(crate) struct World {
    pub(crate) since: Timestamp,
    pub(crate) apps: Cache<App>,
    /// One for each kind of data.
    data: [Cache<BackupSource>; DataKind::ALL.len()],
    certificates: Cache<ConfigMap>,
    outcome: Cache<ConfigMap>,
    report: Cache<ConfigMap>,
    drains: Cache<Drain>,
    log_store: Cache<ConfigMap>,
    workloads: [Cache<Workload>; 3],
    upgrades: Cache<Upgrades>,
    pub(crate) nodes: Cache<Node>,
    pub(crate) expiry: Expiry,
    pub(crate) measured: Mutex<Option<Measured>>,
    pub(crate) tokens: Mutex<Option<Sights>>,
}

impl World {
    pub(crate) fn new(since: Timestamp) -> Self {
        let lean = |source| Source { trim: |it| (it.managed_fields, it.annotations) = (None, None), ..source };
        let records = Source { labels: Some(CertificateRecord::LABEL.into()), ..Source::of::<ConfigMap>() };
        Self {
            since,
            apps: Cache::new(Source { trim: trim_app, ..Source::of::<api::App>() }),
            data: DataKind::ALL.map(|kind| Cache::new(lean(Source::keeping_kind(kind.resource())))),
            certificates: Cache::new(records),
            outcome: Cache::new(Source { name: Some(OUTCOME), ..Source::of::<ConfigMap>() }),
            report: Cache::new(Source { name: Some(disk::CONFIG_MAP), ..Source::of::<ConfigMap>() }),
            drains: Cache::new(lean(Source::of::<LogDrain>())),
            log_store: Cache::new(Source { name: Some(STORE_REPORT), ..Source::of::<ConfigMap>() }),
            workloads: [Source::of::<Deployment>(), Source::of::<StatefulSet>(), Source::of::<DaemonSet>()]
                .map(|kind| Cache::new(lean(Source { labels: Some(platform::selector()), ..kind }))),
            upgrades: Cache::new(Source { name: Some(upgrade::CONFIG_MAP), ..Source::of::<ConfigMap>() }),
            nodes: Cache::new(lean(Source::of::<v1::Node>())),
            expiry: Expiry::new(),
            measured: Mutex::default(),
            tokens: Mutex::default(),
        }
    }

    pub(crate) fn watches(&self, client: &Client, settings: &Settings) -> Vec<Watch> {
        let mut all = vec![self.apps.watch(client, None), self.nodes.watch(client, None)];
        all.extend([self.report.watch(client, Some(NAMESPACE)), self.drains.watch(client, None)]);
        all.extend(self.workloads.iter().map(|cache| cache.watch(client, None)));
        all.extend([self.expiry.watch(client), self.log_store.watch(client, Some(NAMESPACE))]);
        all.extend(self.data.iter().map(|cache| cache.watch(client, None)));
        all.extend(settings.has_edge.then(|| self.certificates.watch(client, Some(edge::NAMESPACE))));
        all.extend(settings.archive_namespace.as_deref().map(|namespace| self.outcome.watch(client, Some(namespace))));
        all.extend(settings.operator_namespace.as_deref().map(|name| self.upgrades.watch(client, Some(name))));
        all
    }

    /// What `cluster upgrade` has recorded. It is known even while other watches fail, as a bad release's may.
    pub(crate) fn upgrades(&self, settings: &Settings) -> Arc<Upgrades> {
        let namespace = settings.operator_namespace.as_deref();
        namespace.and_then(|namespace| self.upgrades.get(namespace, upgrade::CONFIG_MAP)).unwrap_or_default()
    }

    pub(crate) fn view(&self, settings: &Settings, now: Timestamp) -> View {
        let (mut sights, all_apps) = (self.sights(settings, now), self.apps.all());
        let (measured, expiring) = (lock(&self.measured).clone(), lock(&self.tokens).clone());
        let report = self.report.get(NAMESPACE, disk::CONFIG_MAP).and_then(|map| Report::from_config_map(&map));
        let report = report.unwrap_or_default();
        let is_unmeasured = measured.as_ref().is_none_or(|measured| measured.error.is_some());
        let unseen = [
            is_unmeasured.then_some(MEASURED),
            is_unmeasured.then_some(crate::limits::USAGE),
            report.disks.iter().any(|disk| disk.error.is_some()).then_some(usage::CLAIM),
            expiring.is_none().then_some(tokens::TOKEN),
        ];
        let stops = Sights::from_iter(all_apps.iter().filter_map(|app| usage::stop(app)));
        sights.extend(all_apps.iter().flat_map(|app| apps::judge(app)));
        sights.extend(all_apps.iter().filter_map(|app| crate::limits::stops(app, now)));
        sights.extend(self.workloads.iter().flat_map(Cache::all).flat_map(|workload| platform::workload(&workload)));
        sights.extend(measured.unwrap_or_default().sights);
        sights.extend(expiring.unwrap_or_default());
        sights.extend(stops.clone());
        usage::add(&mut sights, &report, settings);
        platform::suppress_consequences(&mut sights);
        faults::drop_passing(&mut sights, &all_apps);
        // A preview that fills the disk concerns the server's owner too.
        sights.extend(stops);
        View { sights, unseen: unseen.into_iter().flatten().collect() }
    }

    /// For caches that are empty or stale, by which every backup would soon look overdue. Kubelets may still answer.
    pub(crate) fn view_without_statuses(&self) -> View {
        let mut sights = lock(&self.measured).clone().unwrap_or_default().sights;
        sights.retain(|_, sight| matches!(sight, Sight::Failing(_)));
        faults::drop_passing(&mut sights, &self.apps.all());
        View { sights, unseen: vec![""] }
    }

    fn sights(&self, settings: &Settings, now: Timestamp) -> Sights {
        let mut seen = Vec::from_iter(self.apps.all().iter().map(|app| faults::hold(app)));
        seen.extend(self.drains.all().iter().map(|drain| platform::drain(drain)));
        seen.push(self.log_store.get(NAMESPACE, STORE_REPORT).map(|report| platform::log_store(&report)));
        let mut data = Vec::from_iter(self.data.iter().flat_map(Cache::all).filter(|one| !one.is_of_rehearsal()));
        seen.extend(data.iter().flat_map(|one| [faults::health(one), faults::backups(one, now)]));
        data.retain(|one| one.kind == DataKind::Postgres);
        seen.extend(data.iter().map(|database| faults::log(database, now)));
        seen.extend(self.certificates.all().iter().map(|record| faults::certificate(record)));
        seen.extend(self.nodes.all().iter().map(|node| disks::pressure(node)));
        seen.extend(self.expiry.sights(&data, &self.nodes.all(), now));
        seen.push(settings.has_console.then(|| drift::judge(&self.expiry.published().drift)));
        if let Some(namespace) = &settings.archive_namespace {
            let note = self.outcome.get(namespace, OUTCOME);
            seen.push(faults::archive(note.as_deref(), settings.archive_hours, self.since, now));
            // Without a schedule nothing saves changes, and the note is stale.
            seen.push(settings.archive_hours.and_then(|_| faults::saves(note.as_deref(), now)));
        }
        seen.into_iter().flatten().collect()
    }
}
