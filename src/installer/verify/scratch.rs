//! What one run makes, and its removal. Shell.
//!
//! A run has a random id. Its namespace `bko-verify-ID` is made first and goes last, and the names of all else follow
//! from the id. So whatever a kill leaves is found again, and nothing else is.
#![expect(clippy::disallowed_methods, reason = "the id is random")]

use std::collections::BTreeSet;
use std::convert::Infallible;
use std::path::Path;
use std::time::Duration;

use bko_apps::projects::ops::lifecycle;
use bko_apps_core::project;
use bko_apps_core::scratch::{self as scratch_app, ID_BYTES};
use bko_apps_data_core::names::{BACKUP_NAMESPACE, DUMP_OF};
use bko_base::error::{failed, refused};
use bko_base::json;
use bko_runtime::watches::Metadata;
use bko_workload::fields::MetadataExt as _;
use bko_workload::parts::string_map;
use k8s_openapi::api::core::v1::{Namespace, NamespaceStatus, ObjectReference};
use kube::api::ObjectMeta;
use serde::Deserialize;
use tokio::time::{sleep, timeout};

use super::api::{self, Reply};
use super::obstacles::Watched;
use super::trial::{Trial, persist};
use super::{Outcome, farm};

pub(super) const CLEAN: &str = "`bko-install cluster verify --clean` removes the rest, and so does the next run";

const NAMESPACES: &str = "/api/v1/namespaces";
/// Its value is the id.
const LABEL: &str = "bko-install/verify";
/// A number that grows while the run lives. So no clock is compared with another.
const BEAT: &str = "bko-install/verify-beat";
/// Set before anything can be stored in the place for backups.
const DUMPS: &str = "bko-install/verify-dumps";
const PULSE: Duration = Duration::from_secs(3);
const SILENCE: Duration = Duration::from_secs(20);
const PLACE_TIMEOUT: Duration = Duration::from_secs(30);

pub(super) struct Scratch {
    id: String,
}

/// The fields of a PersistentVolume that show whether it outlives its claim.
#[derive(Deserialize)]
struct Volume {
    metadata: ObjectMeta,
    spec: VolumeSpec,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct VolumeSpec {
    claim_ref: ObjectReference,
    persistent_volume_reclaim_policy: String,
}

/// A namespace, Job or claim that is being deleted. The conditions of all three have the same fields.
#[derive(Deserialize)]
struct Terminating {
    kind: String,
    metadata: ObjectMeta,
    #[serde(default)]
    status: NamespaceStatus,
}

fn path(namespace: &str) -> String {
    format!("{NAMESPACES}/{namespace}")
}

impl Scratch {
    pub(super) fn new() -> Outcome<Self> {
        let mut random = [0; ID_BYTES];
        getrandom::fill(&mut random).map_err(failed)?;
        Ok(Self { id: hex::encode(random) })
    }

    /// The run that has made this namespace, if one has.
    fn of(namespace: &Metadata) -> Option<Self> {
        let id = namespace.metadata.label(LABEL)?;
        let scratch = Self { id: id.into() };
        (scratch_app::is_name(&scratch.app()) && scratch.namespace() == namespace.metadata.name()).then_some(scratch)
    }

    pub(super) fn namespace(&self) -> String {
        format!("bko-verify-{}", self.id)
    }

    pub(super) fn app(&self) -> String {
        scratch_app::name(&self.id)
    }

    /// The namespace of the app.
    pub(super) fn project(&self) -> String {
        project::namespace(&self.app())
    }

    /// The repository of the build through the gateway.
    pub(super) fn repo(&self) -> String {
        format!("bko-verify/{}", self.id)
    }

    /// How the repository of the app's builds begins.
    pub(super) fn app_repo(&self) -> String {
        format!("apps/{}/", self.project())
    }

    /// Selects the Jobs that back up and restore its data.
    fn dump_labels(&self) -> String {
        format!("{DUMP_OF}%3D{}", self.project())
    }

    pub(super) fn dump_jobs(&self) -> Watched {
        Watched::Labelled(BACKUP_NAMESPACE.into(), self.dump_labels())
    }

    pub(super) async fn make(&self, trial: &Trial<'_>) -> Outcome<String> {
        if api::get(&trial.client, &path(&self.project())).await?.exists() {
            return Err(refused(format!("namespace {} already exists", self.project())).hint("try again"));
        }
        let labels = string_map(&[(LABEL, self.id.as_str()), ("pod-security.kubernetes.io/enforce", "restricted")]);
        let metadata = ObjectMeta { name: Some(self.namespace()), labels: Some(labels), ..ObjectMeta::default() };
        let namespace = Namespace { metadata, ..Namespace::default() };
        api::create(&trial.client, NAMESPACES, &json::to_value(&namespace)).await?;
        Ok(format!("created namespace {}", self.namespace()))
    }

    async fn annotate(&self, trial: &Trial<'_>, key: &str, value: &str) -> Outcome {
        let metadata = ObjectMeta { annotations: Some(string_map(&[(key, value)])), ..ObjectMeta::default() };
        api::patch_metadata(&trial.client, &path(&self.namespace()), metadata).await
    }

    pub(super) async fn note_dumps(&self, trial: &Trial<'_>) -> Outcome {
        self.annotate(trial, DUMPS, "true").await
    }

    /// Shows other runs that this one lives.
    pub(super) async fn beat(&self, trial: &Trial<'_>) -> Infallible {
        let mut count = 0_u64;
        loop {
            count += 1;
            drop(timeout(PULSE, self.annotate(trial, BEAT, &count.to_string())).await);
            sleep(PULSE).await;
        }
    }

    /// Removes all, as the step `step`. It may be cut off anywhere, and repeated.
    pub(super) async fn remove(&self, trial: &Trial<'_>, step: &'static str) {
        let removed = async {
            self.removal(trial, step).await.map_err(|failure| failure.hint(CLEAN))?;
            Ok(format!("removed {} and everything that belonged to it", self.namespace()))
        };
        trial.step(step, &[], removed).await;
    }

    async fn removal(&self, trial: &Trial<'_>, step: &'static str) -> Outcome {
        let (client, builds) = (&trial.client, trial.installation.text("namespaces.builds"));
        let Some(own) = api::get(client, &path(&self.namespace())).await?.object::<Metadata>()? else { return Ok(()) };
        let daemons = async || -> Outcome<Vec<String>> {
            if !trial.has("farm") {
                return Ok(Vec::new());
            }
            let (own, of_app) = (self.repo(), self.app_repo());
            Ok([farm::keys(client, builds, &own).await?, farm::keys(client, builds, &of_app).await?].concat())
        };
        let mut keys = BTreeSet::from_iter(daemons().await?);
        if let Some(project) = api::get(client, &path(&self.project())).await?.object::<Metadata>()? {
            if project.metadata.deletion_timestamp.is_none() {
                lifecycle::destroy(&trial.context(&self.app())?, None, true).await?;
            }
            until_gone(trial, &path(&self.project())).await?;
        }
        // The app's last build may have brought its daemon back.
        keys.extend(daemons().await?);
        for key in &keys {
            farm::remove(trial, builds, key).await?;
        }
        if own.metadata.annotation(DUMPS).is_some() {
            self.remove_dumps(trial, step).await?;
        }
        self.warn_of_kept_volumes(trial, step, &keys).await;
        api::delete(client, &path(&self.namespace())).await?;
        until_gone(trial, &path(&self.namespace())).await
    }

    /// A place that only the cluster reaches must not fail every later run, so what stays there is a warning.
    async fn remove_dumps(&self, trial: &Trial<'_>, step: &'static str) -> Outcome {
        let jobs = format!("/apis/batch/v1/namespaces/{BACKUP_NAMESPACE}/jobs");
        let selected = format!("{jobs}?labelSelector={}", self.dump_labels());
        for job in api::get(&trial.client, &selected).await?.items::<Metadata>()? {
            let job = format!("{jobs}/{}", job.metadata.name());
            api::delete(&trial.client, &format!("{job}?propagationPolicy=Foreground")).await?;
            until_gone(trial, &job).await?;
        }
        let folders = ["databases", "logs", "volumes"].map(|kind| format!("{kind}/{}/", self.project()));
        let emptied = async {
            let Some(root) = trial.installation.place().await? else { return Ok(()) };
            let mut places = folders.iter().map(|folder| root.below(folder)).collect::<anyhow::Result<Vec<_>>>()?;
            while let Some(place) = places.pop() {
                for below in place.places().await? {
                    places.push(place.below(&below)?);
                }
                for object in place.list().await? {
                    place.delete(&object.name).await?;
                }
            }
            remove_folders(trial.installation.text("backup.url"), &folders)?;
            anyhow::Ok(())
        };
        let why = match timeout(PLACE_TIMEOUT, emptied).await {
            Ok(Ok(())) => return Ok(()),
            Ok(Err(error)) => format!("{error:#}"),
            Err(_) => "the backup location cannot be reached from this machine".into(),
        };
        let hint = format!("delete {} in the backup location, if they exist", folders.join(", "));
        trial.warn(step, failed(format!("a test backup may be left over: {why}")).hint(hint));
        Ok(())
    }

    async fn warn_of_kept_volumes(&self, trial: &Trial<'_>, step: &'static str, keys: &BTreeSet<String>) {
        let is_kept = |volume: &&Volume| {
            let claim = &volume.spec.claim_ref;
            let is_cache = keys.iter().any(|key| claim.name == Some(farm::claim(key)));
            let is_own = is_cache || claim.namespace == Some(self.project());
            is_own && volume.spec.persistent_volume_reclaim_policy == "Retain"
        };
        let volumes = api::get(&trial.client, "/api/v1/persistentvolumes").await;
        let volumes: Vec<Volume> = volumes.and_then(Reply::items).unwrap_or_default();
        let kept = Vec::from_iter(volumes.iter().filter(is_kept).map(|volume| volume.metadata.name())).join(", ");
        if !kept.is_empty() {
            let failure = failed(format!("the volumes {kept} are kept because of their reclaim policy"));
            trial.warn(step, failure.hint("delete these PersistentVolumes, and their disks"));
        }
    }
}

/// Unlike a bucket, a mounted backup location keeps a folder after its last file is deleted.
fn remove_folders(location: &str, folders: &[String]) -> std::io::Result<()> {
    let paths = folders.iter().map(|folder| Path::new(location).join(folder));
    paths.filter(|path| path.is_absolute() && path.is_dir()).try_for_each(std::fs::remove_dir_all)
}

pub(super) async fn until_gone(trial: &Trial<'_>, path: &str) -> Outcome {
    persist(trial.args.timeout / 2, async || {
        let Some(object) = api::get(&trial.client, path).await?.object::<Terminating>()? else { return Ok(()) };
        let blocking = object.status.conditions.into_iter().flatten().filter(|condition| condition.status == "True");
        let why = String::from_iter(blocking.map(|condition| format!("\n{}", condition.message.unwrap_or_default())));
        Err(failed(format!("{} {} is still not deleted{why}", object.kind, object.metadata.name())))
    })
    .await
}

/// Removes what killed runs have left, and leaves alone the runs that live.
pub(super) async fn sweep(trial: &Trial<'_>) {
    match dead(trial).await {
        Ok(dead) if dead.is_empty() && trial.args.clean => {
            trial.step("leftovers", &[], async { Ok("none found".into()) }).await;
        }
        Ok(dead) => {
            for scratch in dead {
                scratch.remove(trial, "leftovers").await;
            }
        }
        Err(failure) => {
            trial.step("leftovers", &[], async { Err(failure) }).await;
        }
    }
}

async fn dead(trial: &Trial<'_>) -> Outcome<Vec<Scratch>> {
    let path = format!("{NAMESPACES}?labelSelector={LABEL}");
    let before = api::get(&trial.client, &path).await?.items::<Metadata>()?;
    if before.is_empty() {
        return Ok(Vec::new());
    }
    bko_engine::cli::report::message(trial.global, "waiting to see whether an earlier run is still active");
    sleep(SILENCE).await;
    Ok(silent(&before, &api::get(&trial.client, &path).await?.items::<Metadata>()?))
}

/// The runs whose heartbeat is the same in two lists of their namespaces.
fn silent(before: &[Metadata], after: &[Metadata]) -> Vec<Scratch> {
    let is_unchanged = |now: &&Metadata| {
        let then = before.iter().find(|then| then.metadata.name == now.metadata.name);
        then.is_some_and(|then| then.metadata.annotation(BEAT) == now.metadata.annotation(BEAT))
    };
    after.iter().filter(is_unchanged).filter_map(Scratch::of).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn namespace(name: &str, id: &str, beat: &str) -> Metadata {
        let [labels, annotations] = [(LABEL, id), (BEAT, beat)].map(|pair| Some(string_map(&[pair])));
        Metadata { metadata: ObjectMeta { name: Some(name.into()), labels, annotations, ..ObjectMeta::default() } }
    }

    #[test]
    fn only_a_silent_run_is_removed() {
        let run = |id: &str, beat| namespace(&format!("bko-verify-{id}"), id, beat);
        let before = [run("00000000aa", "7"), run("00000000bb", "7")];
        let after = [run("00000000aa", "7"), run("00000000bb", "12"), run("00000000cc", "1")];
        assert_eq!(Vec::from_iter(silent(&before, &after).iter().map(Scratch::app)), ["verify-00000000aa"]);
    }

    #[test]
    fn a_mounted_location_loses_only_the_folders_of_the_run() {
        let location = tempfile::tempdir().unwrap();
        let volumes = location.path().join("volumes");
        for folder in ["app-verify-00000000aa/tag/volume", "app-shop"] {
            std::fs::create_dir_all(volumes.join(folder)).unwrap();
        }
        let folders = ["logs", "volumes"].map(|kind| format!("{kind}/app-verify-00000000aa/"));
        remove_folders(location.path().to_str().unwrap(), &folders).unwrap();
        assert_eq!(["app-verify-00000000aa", "app-shop"].map(|name| volumes.join(name).exists()), [false, true]);
    }

    #[test]
    fn a_label_alone_gives_no_namespace_away() {
        for (name, id) in
            [("app-shop", "00000000aa"), ("bko-verify-shop", "shop"), ("bko-verify-", ""), ("bko-verify-aa", "aa")]
        {
            assert!(Scratch::of(&namespace(name, id, "1")).is_none(), "{name}");
        }
        let made = Scratch::new().unwrap();
        assert!(Scratch::of(&namespace(&made.namespace(), &made.id, "1")).is_some());
    }
}
