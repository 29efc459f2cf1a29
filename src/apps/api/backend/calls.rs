//! The operations as functions with types, for the verbs and for programs that use this library. Shell.

mod changes;

use bko_api::Reason;
use bko_api_client::reason;
use bko_apps_core::api::{self, Access, Build, DatabaseBackup, DomainStatus, Exposure, Release, Volume, VolumeSpec};
use bko_apps_core::bindings::AddonKind;
use bko_apps_core::data_kind::DataKind;
use bko_apps_metrics::wire::{AppMetrics, Capacity, MetricsQuery};
use serde::de::IgnoredAny;

use super::{Backend, Connection};
use crate::api::wire::{
    AccessMode, AddedDomains, AppExposure, ConfigVars, DeletedVolume, Destruction, ExposureChange, Maintenance,
    NewDomains, NewProject, NewVolume, Project, ReleaseDetail, RemovedDomains, RootConsent, RootEffect, VolumeSize,
};
use crate::data::ops::addons::Resource;
use crate::data::ops::addons::backups::Restore;
use crate::data::ops::addons::spec::Wanted;
use crate::data::ops::data::{BackupSettings, Data};
use crate::data::ops::volumes;
use crate::data::wire::{BackupRequest, NewResource, ResourceDeletion};
use crate::logs::ops::drains::{self, Drain, Drains, NewDrain};
use crate::ops::{Outcome, usage};
use crate::processes::ops::instances::Instances;
use crate::projects::ops::inspect::{Info, Types};
use crate::projects::ops::kept::{KeptProject, Remains};
use crate::projects::ops::lifecycle::Created;
use crate::projects::ops::root::Effect;
use crate::routing::ops::domains::{self, Certificate};

impl Connection {
    /// The projects that the caller may view.
    pub async fn projects(&self) -> Outcome<Vec<Project>> {
        self.call("listProjects")?.send().await
    }

    /// The kept projects that the caller may view or delete.
    pub(crate) async fn kept_projects(&self) -> Outcome<Vec<KeptProject>> {
        self.call("listKeptProjects")?.send().await
    }

    /// What the nodes have, and what is used of it.
    pub async fn capacity(&self) -> Outcome<Capacity> {
        self.call("getCapacity")?.send().await
    }
}

impl Backend {
    /// Makes the app, or mends it. With `wait`, until the controller has seen it.
    pub async fn create(&self, wait: bool) -> Outcome<Created> {
        self.create_inheriting(wait, false).await
    }

    /// The same. With `inherit`, the console also hands over what somebody else's app has left. A kubeconfig always does.
    pub(crate) async fn create_inheriting(&self, wait: bool, inherit: bool) -> Outcome<Created> {
        let body = NewProject { name: self.name().into(), inherit };
        self.reported(self.change("createProject", &[], wait)?.json(&body)).await
    }

    /// Deletes the app, and with `delete_data` its namespace. `consent` is asked first.
    pub async fn destroy(&self, delete_data: bool, consent: impl FnOnce() -> Outcome) -> Outcome {
        // Who destroyed the app has no role in the project any more, and may still delete its data.
        let is_kept = delete_data && self.kept().await.is_ok();
        // Nobody is asked about what is not there. A namespace that is being deleted still is.
        let is_absent = async || self.remains().await.is_err_and(|failure| reason(&failure) == Some(Reason::NotFound));
        if !is_kept && (!delete_data || is_absent().await) {
            self.info().await?;
        }
        consent()?;
        let call = match is_kept {
            true => self.call("deleteKeptProject", &[])?,
            false => self.call("destroyProject", &[])?.query(&Destruction { delete_data }),
        };
        self.reported::<serde_json::Map<_, _>>(call).await.map(drop)
    }

    /// The project with its `remains`. It fails unless its app is destroyed and its data is kept.
    pub async fn kept(&self) -> Outcome<KeptProject> {
        self.call("getKeptProject", &[])?.send().await
    }

    /// What would outlive the app, or what has.
    pub async fn remains(&self) -> Outcome<Remains> {
        self.call("getRemains", &[])?.send().await
    }

    /// Lets its images run as root, or not.
    pub(crate) async fn allow_root(&self, allowed: bool) -> Outcome<Option<Effect>> {
        Ok(self.call("allowRoot", &[])?.json(&RootConsent { allowed }).send::<RootEffect>().await?.effect)
    }

    /// What it runs.
    pub async fn info(&self) -> Outcome<Info> {
        self.call("getProject", &[])?.send().await
    }

    /// Its instances.
    pub async fn instances(&self) -> Outcome<Instances> {
        self.call("listInstances", &[])?.send().await
    }

    /// Its builds, the newest first.
    pub async fn builds(&self) -> Outcome<Vec<Build>> {
        self.call("listBuilds", &[])?.send().await
    }

    /// One of them.
    pub async fn build(&self, number: u32) -> Outcome<Build> {
        self.call("getBuild", &[&number.to_string()])?.send().await
    }

    /// Its releases, the newest first.
    pub async fn releases(&self) -> Outcome<Vec<Release>> {
        self.call("listReleases", &[])?.send().await
    }

    /// One of them, and the process types that came and went with it.
    pub async fn release(&self, number: u32) -> Outcome<(Release, Types)> {
        let ReleaseDetail { release, types } = self.call("getRelease", &[&number.to_string()])?.send().await?;
        Ok((release, types))
    }

    /// The version of its config vars, and their names.
    pub async fn config_vars(&self) -> Outcome<(String, Vec<String>)> {
        self.call("listConfigVars", &[])?.send().await.map(|ConfigVars { version, names }| (version, names))
    }

    /// Its requests, errors, latency, CPU and memory.
    pub async fn metrics(&self, query: MetricsQuery) -> Outcome<AppMetrics> {
        self.call("getAppMetrics", &[])?.query(&query).send().await
    }

    /// Its log drains.
    pub async fn drains(&self) -> Outcome<Drains> {
        self.call("listDrains", &[])?.send().await
    }

    /// Adds one. With `wait`, until the forwarder has seen it.
    pub(crate) async fn add_drain(&self, new: NewDrain, wait: bool) -> Outcome<Drain> {
        self.change("addDrain", &[], wait)?.json(&new).send().await
    }

    /// Removes one.
    pub(crate) async fn remove_drain(&self, name: &str) -> Outcome<Drain> {
        // A path is logged, and a URL that was typed for the name may hold a password.
        drains::check_name(name).map_err(usage)?;
        self.call("removeDrain", &[name])?.send().await
    }

    /// Its hosts.
    pub async fn domains(&self) -> Outcome<Vec<DomainStatus>> {
        self.call("listDomains", &[])?.send().await
    }

    /// Adds hosts. `needs_edge` is for a caller that goes on with [`Self::until_secure`].
    pub(crate) async fn add_domains(
        &self,
        hosts: &[String],
        certificate: Option<Certificate>,
        wait: bool,
        needs_edge: bool,
    ) -> Outcome<Vec<DomainStatus>> {
        let mut body = NewDomains { hosts: hosts.into(), needs_edge, ..NewDomains::default() };
        let text = |pem: &[u8]| Some(String::from_utf8_lossy(pem).into_owned());
        match certificate {
            None => {}
            Some(Certificate::Issuer(issuer)) => body.issuer = Some(issuer),
            Some(Certificate::Secret(name)) => body.secret = Some(name),
            Some(Certificate::Uploaded { chain, key }) => (body.certificate, body.key) = (text(&chain), text(&key)),
        }
        let call = self.change("addDomains", &[], wait)?.json(&body);
        Ok(self.reported::<AddedDomains>(call).await?.domains)
    }

    /// Removes hosts.
    pub(crate) async fn remove_domains(&self, hosts: &[String], wait: bool) -> Outcome<Vec<String>> {
        // A path is logged, and a URL that was typed for a host may hold a password. But a host that kubectl has put
        // into the App can be removed as it stands there.
        let mut named = Vec::new();
        for text in hosts {
            let is_listed = async || self.domains().await.is_ok_and(|all| all.iter().any(|one| one.host == *text));
            named.push(match domains::host(text) {
                Ok(host) if host == *text => host,
                _ if is_listed().await => text.clone(),
                other => other?,
            });
        }
        let call = self.change("removeDomains", &[&named.join(",")], wait)?;
        Ok(self.reported::<RemovedDomains>(call).await?.removed)
    }

    /// Turns the maintenance page on or off.
    pub async fn maintenance(&self, is_on: bool, wait: bool) -> Outcome {
        let call = self.change("setMaintenance", &[], wait)?;
        call.json(&Maintenance { enabled: is_on }).send::<IgnoredAny>().await.map(drop)
    }

    /// Who may open it.
    pub async fn access(&self) -> Outcome<Access> {
        Ok(self.call("getAccess", &[])?.send::<AccessMode>().await?.access)
    }

    /// Changes that.
    pub(crate) async fn set_access(&self, access: Access, wait: bool) -> Outcome {
        self.change("setAccess", &[], wait)?.json(&AccessMode { access }).send::<IgnoredAny>().await.map(drop)
    }

    pub(crate) async fn exposure(&self) -> Outcome<Exposure> {
        Ok(self.call("getExposure", &[])?.send::<AppExposure>().await?.exposure)
    }

    pub(crate) async fn set_exposure(&self, exposure: Exposure, wait: bool) -> Outcome<AppExposure> {
        self.reported(self.change("setExposure", &[], wait)?.json(&ExposureChange { exposure })).await
    }

    /// Its volumes.
    pub async fn volumes(&self) -> Outcome<Vec<Volume>> {
        self.call("listVolumes", &[])?.send().await
    }

    /// Makes one. A snapshot, a recovery and a policy of deletion, which this endpoint does not take, need a kubeconfig.
    pub(crate) async fn create_volume(&self, name: &str, spec: VolumeSpec, wait: bool) -> Outcome<Volume> {
        if let Self::Cluster(ctx) = self
            && (spec.from_snapshot.is_some() || spec.recovery.is_some() || spec.deletion_policy != Default::default())
        {
            return volumes::create(ctx, name, spec, wait).await;
        }
        let shared = spec.access_mode == api::AccessMode::ReadWriteMany;
        let backups = spec.backups.map(|it| BackupSettings {
            enabled: it.enabled,
            schedule: it.schedule,
            retention: it.retention,
        });
        let body = NewVolume { name: name.into(), size: spec.size, storage_class: spec.storage_class, shared, backups };
        self.reported(self.change("createVolume", &[], wait)?.json(&body)).await
    }

    /// Lets one grow.
    pub(crate) async fn resize_volume(&self, name: &str, size: &str, wait: bool) -> Outcome<Volume> {
        self.change("resizeVolume", &[name], wait)?.json(&VolumeSize { size: size.into() }).send().await
    }

    /// Deletes one that nothing mounts. Returns whether its claim is kept.
    pub(crate) async fn delete_volume(&self, name: &str) -> Outcome<bool> {
        Ok(self.call("deleteVolume", &[name])?.send::<DeletedVolume>().await?.claim_kept)
    }

    /// Its add-ons.
    pub async fn addons(&self) -> Outcome<Vec<Resource>> {
        self.call("listResources", &[])?.send().await
    }

    /// One of them.
    pub async fn addon(&self, kind: AddonKind, name: &str) -> Outcome<Resource> {
        self.call("getResource", &[&kind.to_string(), name])?.send().await
    }

    /// Makes one, and does not wait for it.
    pub async fn create_addon(&self, kind: AddonKind, name: &str, wanted: Wanted) -> Outcome<Resource> {
        let body = NewResource { kind, name: name.into(), spec: wanted.spec, url: wanted.url };
        self.reported(self.call("createResource", &[])?.json(&body)).await
    }

    /// Changes its settings.
    pub(crate) async fn update_addon(&self, kind: AddonKind, name: &str, wanted: Wanted) -> Outcome<Resource> {
        self.call("updateResource", &[&kind.to_string(), name])?.json(&wanted).send().await
    }

    /// Deletes one that is not attached.
    pub(crate) async fn delete_addon(&self, kind: AddonKind, name: &str, delete_data: bool) -> Outcome {
        let call = self.call("deleteResource", &[&kind.to_string(), name])?;
        call.query(&ResourceDeletion { delete_data }).send::<IgnoredAny>().await.map(drop)
    }

    /// The newest backups of a database.
    pub async fn backups(&self, name: &str) -> Outcome<Vec<DatabaseBackup>> {
        self.backups_of(AddonKind::Postgres, name).await
    }

    pub(crate) async fn backups_of(&self, kind: AddonKind, name: &str) -> Outcome<Vec<DatabaseBackup>> {
        self.call("listDatabaseBackups", &[kind.name(), name])?.send().await
    }

    /// Asks for a backup, and returns the request.
    pub async fn back_up(&self, name: &str) -> Outcome<String> {
        self.back_up_of(AddonKind::Postgres, name).await
    }

    pub(crate) async fn back_up_of(&self, kind: AddonKind, name: &str) -> Outcome<String> {
        Ok(self.call("backUpDatabase", &[kind.name(), name])?.send::<BackupRequest>().await?.request)
    }

    /// How a volume, a bucket or a key-value store is backed up.
    pub(crate) async fn data(&self, kind: DataKind, name: &str) -> Outcome<Data> {
        self.call("getData", &[kind.name(), name])?.send().await
    }

    /// Makes a new database of a backup.
    pub async fn restore(&self, from: &str, restore: Restore) -> Outcome<Resource> {
        self.restore_of(AddonKind::Postgres, from, restore).await
    }

    pub(crate) async fn restore_of(&self, kind: AddonKind, from: &str, restore: Restore) -> Outcome<Resource> {
        self.call("restoreDatabase", &[kind.name(), from])?.json(&restore).send().await
    }
}
