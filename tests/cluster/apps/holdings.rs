//! The controller's side of the backups of a volume, under its own rights. The test plays the pods of the Jobs.

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use bko_apps_core::api::{annotation, label};
use bko_apps_core::config::{Config, Place};
use bko_apps_data_core::backups::restic::tag;
use bko_apps_data_core::restic::job::{NO_BACKUP, Report};
use bko_apps_data_core::restic::{Contents, Kind};
use bko_testkit::fake_kubelet::FakeKubelet;
use bko_testkit::{Cluster, Test, eventually, test};
use serde_json::{Value, json};

use bko_testkit::apps::platform::Platform;
use bko_testkit::apps::project::{Project, text, token};

const NAMESPACE: &str = "bko-backup";
const SNAPSHOTS: &str = "snapshot.storage.k8s.io";
const DRIVER: &str = "disks.example.com";

pub(crate) fn tests() -> Vec<Test<Cluster>> {
    vec![test!(a_volume_is_backed_up_and_its_app_waits_for_missing_data).serial()]
}

async fn a_volume_is_backed_up_and_its_app_waits_for_missing_data(cluster: Arc<Cluster>) -> Result<()> {
    let project = Project::create(&cluster, "saved").await?;
    let (platform, kubelet) = (project.platform, FakeKubelet::start(cluster.client(), NAMESPACE, Duration::ZERO));
    let jobs = Project { platform, name: String::new(), namespace: NAMESPACE.into(), kubelet };
    let story = Story { project, jobs };
    story.open_the_namespace().await?;
    let [restic_image, rclone_image] = ["restic", "rclone"].map(|name| format!("registry.example.com/{name}"));
    let (url, secret) = ("s3://backups/one".into(), "s3".into());
    let backup = Place { url, secret, volumes: true, restic_image, rclone_image, ..Place::default() };
    Platform::write_config(&Config { backup, ..platform.config.clone() })?;
    platform.restart(&Platform::account()).await?;
    let outcome = Box::pin(story.with_a_place()).await;
    Platform::write_config(&platform.config)?;
    platform.restart(&Platform::account()).await?;
    story.jobs.delete("RoleBinding", "bko-apps-dumps").await?;
    outcome
}

struct Story {
    project: Project,
    /// The namespace of backups.
    jobs: Project,
}

fn mounting(volume: &str) -> Value {
    json!({"web": {"volumes": [{"name": volume, "path": "/data"}]}})
}

fn report() -> String {
    let contents = Contents { count: 2, bytes: 9 };
    json!(Report { name: "20260301-020000".into(), contents, ..Report::default() }).to_string()
}

/// Selects the objects of this test's volumes. At night, those that other tests have left are backed up too.
fn own_volumes() -> String {
    let tags = ["data", "copy", "lost"].map(|name| tag(Kind::Volume, "app-saved", name));
    format!("labelSelector={}+in+({})", label::DATA, tags.join(","))
}

/// Waits for the one Job of a purpose and its Secret, and returns its name and its pod.
async fn job(side: &Project, purpose: &str) -> Result<(String, Value)> {
    let look = async || {
        let all = side.list("Job", &format!("{},shpyrd.io/purpose={purpose}", own_volumes())).await?;
        let [job] = &all[..] else { anyhow::bail!("there are {}", all.len()) };
        let name = text(&job["metadata"]["name"]);
        side.get("Secret", name).await.map(|_| name.to_owned())
    };
    let name = side.explained(eventually(&format!("a Job in {} has its Secret", side.namespace), look).await)?;
    let pod = side.pod_of(&name).await?;
    Ok((name, pod))
}

impl Story {
    async fn open_the_namespace(&self) -> Result<()> {
        let metadata = json!({"name": NAMESPACE, "labels": {"pod-security.kubernetes.io/enforce": "restricted"}});
        self.jobs.platform.put(&json!({"apiVersion": "v1", "kind": "Namespace", "metadata": metadata})).await?;
        let template = std::fs::read_to_string("manifests/apps/backup.yaml.j2")?;
        let plain: String = template.split_inclusive('\n').filter(|line| !line.starts_with('{')).collect();
        for document in plain.split("---\n") {
            self.jobs.platform.put(&bko_base::yaml::from_str(document)?).await?;
        }
        Ok(())
    }

    async fn with_a_place(&self) -> Result<()> {
        self.a_backup_is_proved().await?;
        self.a_snapshot_is_read().await?;
        self.a_release_waits_for_its_data().await?;
        self.empty_storage_is_accepted().await?;
        self.a_deletion_ends_its_jobs().await
    }

    async fn ask(&self) -> Result<()> {
        let metadata = json!({"annotations": {annotation::BACKUP_AT: token()}});
        self.project.patch("Volume", "data", json!({"metadata": metadata})).await.map(drop)
    }

    async fn nothing_is_left(&self) -> Result<()> {
        let look = async || {
            for (side, kind) in [&self.project, &self.jobs].into_iter().flat_map(|it| [(it, "Job"), (it, "Secret")]) {
                let left = side.list(kind, &own_volumes()).await?;
                ensure!(left.is_empty(), "{} has a {kind}", side.namespace);
            }
            Ok(())
        };
        self.project.explained(eventually("the Jobs and their Secrets are gone", look).await)
    }

    async fn a_backup_is_proved(&self) -> Result<()> {
        let project = &self.project;
        project.put("Volume", "data", json!({"spec": {"size": "1Gi"}})).await?;
        project.deploy(json!({"image": project.image("1").await?, "processes": mounting("data")})).await?;
        project.live(1).await?;
        project.until("Volume", "data", "/status/conditions/1/reason", json!("Scheduled")).await?;
        self.ask().await?;
        let ((trusted, server), (name, pod)) = (job(&self.jobs, "backup").await?, job(project, "backup").await?);
        let (context, order) =
            (&pod["spec"]["securityContext"], text(&pod["spec"]["containers"][0]["env"][0]["value"]));
        ensure!(context["runAsUser"] == 1000 && context["fsGroup"].is_null(), "{context}");
        ensure!(order.contains(&format!("{}:8000", text(&server["status"]["podIP"]))), "{order}");
        let peer = project.get("NetworkPolicy", &name).await?["spec"]["egress"][0]["to"][0]["podSelector"].take();
        ensure!(peer["matchLabels"] == json!({label::DATA: server["metadata"]["labels"][label::DATA]}), "{peer}");
        project.end(&name, 0, "").await?;
        self.jobs.end(&trusted, 0, &report()).await?;
        let volume = project.until("Volume", "data", "/status/backups/0/phase", json!("Proved")).await?;
        ensure!(volume["status"]["phase"] == "Bound" && volume["status"]["mountedBy"] == json!(["web"]), "{volume}");
        let failed = "bko_apps_data_backup_failed{namespace=\"app-saved\",kind=\"Volume\",name=\"data\"}";
        ensure!(project.platform.metric(failed).await? < 0.5);
        self.nothing_is_left().await
    }

    /// The cluster serves the kinds of snapshots, and nothing takes any.
    async fn offer_snapshots(&self) -> Result<()> {
        let platform = self.project.platform;
        for (kind, plural, scope) in [
            ("VolumeSnapshot", "volumesnapshots", "Namespaced"),
            ("VolumeSnapshotClass", "volumesnapshotclasses", "Cluster"),
        ] {
            let schema = json!({"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": true}});
            let versions = json!([{"name": "v1", "served": true, "storage": true, "schema": schema}]);
            let notes = json!({"api-approved.kubernetes.io": "unapproved, for a test"});
            let definition = json!({
                "apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition",
                "metadata": {"name": format!("{plural}.{SNAPSHOTS}"), "annotations": notes},
                "spec": {"group": SNAPSHOTS, "scope": scope, "names": {"kind": kind, "plural": plural}, "versions": versions},
            });
            platform.put(&definition).await?;
        }
        let class = json!({
            "apiVersion": format!("{SNAPSHOTS}/v1"), "kind": "VolumeSnapshotClass", "metadata": {"name": "fast"},
            "driver": DRIVER, "deletionPolicy": "Delete",
        });
        let path = format!("/apis/{SNAPSHOTS}/v1/volumesnapshotclasses");
        eventually("the class is there", async || platform.send("POST", &path, &class).await).await.map(drop)
    }

    async fn a_snapshot_is_read(&self) -> Result<()> {
        let project = &self.project;
        self.offer_snapshots().await?;
        let metadata = json!({"annotations": {"volume.kubernetes.io/storage-provisioner": DRIVER}});
        project.patch("PersistentVolumeClaim", "vol-data", json!({"metadata": metadata})).await?;
        // No pod starts before its disk is there.
        project.kubelet.switch_off();
        self.ask().await?;
        let path = format!("/apis/{SNAPSHOTS}/v1/namespaces/{}/volumesnapshots", project.namespace);
        let taken = async || project.platform.get(&path).await?["items"].get(0).cloned().context("there is none");
        let snapshot = project.explained(eventually("a snapshot is asked for", taken).await)?;
        ensure!(snapshot["spec"]["source"]["persistentVolumeClaimName"] == "vol-data", "{snapshot}");
        project.kubelet.switch_on();
        let (name, pod) = job(project, "backup").await?;
        let source = &pod["spec"]["volumes"][3]["ephemeral"]["volumeClaimTemplate"]["spec"]["dataSource"];
        ensure!(source["name"] == snapshot["metadata"]["name"], "{pod}");
        project.end(&name, 1, "cannot read it").await?;
        project.until("Volume", "data", "/status/backups/0/message", json!("cannot read it")).await?;
        self.nothing_is_left().await
    }

    async fn a_release_waits_for_its_data(&self) -> Result<()> {
        let project = &self.project;
        project.put("Volume", "copy", json!({"spec": {"size": "1Gi", "recovery": {"from": "data"}}})).await?;
        project.deploy(json!({"processes": mounting("copy")})).await?;
        project.reaches("WaitingForData").await?;
        let ((trusted, _), (_, pod)) = (job(&self.jobs, "restore").await?, job(project, "restore").await?);
        ensure!(pod["spec"]["securityContext"]["fsGroup"] == 1000, "{pod}");
        for recovery in [Value::Null, json!({"from": "other"})] {
            let refused = project.patch("Volume", "copy", json!({"spec": {"recovery": recovery}})).await;
            ensure!(format!("{:#}", refused.err().context("it is taken")?).contains("recovery cannot be"));
        }
        self.jobs.end(&trusted, 0, &report()).await?;
        project.live(2).await?;
        self.jobs.end(&job(&self.jobs, "backup").await?.0, 0, &report()).await?;
        project.until("Volume", "copy", "/status/backups/0/phase", json!("Proved")).await?;
        self.nothing_is_left().await
    }

    async fn empty_storage_is_accepted(&self) -> Result<()> {
        let project = &self.project;
        project.put("Volume", "lost", json!({"spec": {"size": "1Gi", "recovery": {"from": "lost"}}})).await?;
        project.deploy(json!({"processes": mounting("lost")})).await?;
        self.jobs.end(&job(&self.jobs, "restore").await?.0, 1, NO_BACKUP).await?;
        project.fails("DataMissing", &[NO_BACKUP, "app volumes accept-empty lost"]).await?;
        project.patch("Volume", "lost", json!({"spec": {"recovery": null}})).await?;
        project.live(3).await?;
        self.nothing_is_left().await
    }

    async fn a_deletion_ends_its_jobs(&self) -> Result<()> {
        self.ask().await?;
        job(&self.project, "backup").await?;
        self.project.delete("Volume", "data").await?;
        self.nothing_is_left().await
    }
}
