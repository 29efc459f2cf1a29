//! The controller's side of the backups of a database. The test plays the pods of the Jobs.

use std::path::PathBuf;
use std::process::Command;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use bko_apps_core::api::annotation;
use bko_apps_core::config::{self, CONFIG_KEY, CONFIG_MAP, Config, Place};
use bko_apps_data_core::dump::job::{Order, Report};
use bko_apps_data_core::dump::{FORMAT, Proof};
use bko_apps_data_core::job_failure::Failure;
use bko_testkit::executable::executable;
use bko_testkit::fake_kubelet::FakeKubelet;
use bko_testkit::{Cluster, Test, eventually, process, test};
use serde_json::{Value, json};

use bko_testkit::apps::platform::{Platform, path};
use bko_testkit::apps::project::{Project, container_status, text, token};

const NAMESPACE: &str = "bko-backup";
const SCRATCH_IMAGE: &str = "registry.example.com/postgres-with-vector:17";
const OURS: &str = "labelSelector=shpyrd.io/dump-of=app-dumped";

pub(crate) fn tests() -> Vec<Test<Cluster>> {
    vec![test!(a_database_is_backed_up_restored_and_held_for_its_final_backup).serial()]
}

async fn a_database_is_backed_up_restored_and_held_for_its_final_backup(cluster: Arc<Cluster>) -> Result<()> {
    let project = Project::create(&cluster, "dumped").await?;
    let kubelet = FakeKubelet::start(cluster.client(), NAMESPACE, Duration::ZERO);
    let platform = project.platform;
    let jobs = Project { platform, name: String::new(), namespace: NAMESPACE.into(), kubelet };
    let story = Story { project, jobs, kubeconfig: cluster.kubeconfig().to_path_buf() };
    story.project.put("Postgres", "db", json!({"spec": {"provider": "builtin"}})).await?;
    story.says("db", "Backups", "NoPlace").await?;
    story.ends(&story.ask().await?, "Failed", "cluster backup-location").await?;

    let backup = Place { url: "s3://backups/one".into(), secret: "s3".into(), ..Place::default() };
    let mut config = Config { backup, ..platform.config.clone() };
    config.addons.scratch.insert("17".into(), SCRATCH_IMAGE.into());
    Platform::write_config(&config)?;
    platform.restart(&Platform::account()).await?;
    let outcome = Box::pin(async {
        story.with_a_place().await?;
        story.a_database_that_cannot_be_filled_takes_another_backup(&config).await?;
        config.backup.log = true;
        Platform::write_config(&config)?;
        platform.restart(&Platform::account()).await?;
        story.a_log_gets_its_pod_and_its_base().await
    })
    .await;
    platform.publish_config().await?;
    Platform::write_config(&platform.config)?;
    platform.restart(&Platform::account()).await?;
    outcome
}

struct Story {
    project: Project,
    /// The namespace of backups.
    jobs: Project,
    kubeconfig: PathBuf,
}

fn proved(name: &str) -> String {
    let proof = Proof { format: FORMAT, version: 17, tables: 2, rows: 7, counts: String::new() };
    json!(Report { name: name.into(), bytes: 1234, proof, ..Report::default() }).to_string()
}

impl Story {
    async fn with_a_place(&self) -> Result<()> {
        // Without rights the backup fails, and the database serves on.
        self.ends(&self.ask().await?, "Failed", "cluster init").await?;
        self.says("db", "Ready", "Ready").await?;
        self.open_the_namespace().await?;
        self.a_failure_shows().await?;
        self.an_unproved_dump_shows().await?;
        self.a_killed_proof_costs_no_backup().await?;
        let order = self.a_success_shows().await?;
        self.a_restore_comes_before_ready(&order).await?;
        self.the_deletion_waits().await
    }

    async fn open_the_namespace(&self) -> Result<()> {
        let metadata = json!({"name": NAMESPACE, "labels": {"pod-security.kubernetes.io/enforce": "restricted"}});
        self.jobs.platform.put(&json!({"apiVersion": "v1", "kind": "Namespace", "metadata": metadata})).await?;
        let template = std::fs::read_to_string("manifests/apps/backup.yaml.j2")?;
        let plain: String = template.split_inclusive('\n').filter(|line| !line.starts_with('{')).collect();
        for document in plain.split("---\n") {
            self.jobs.platform.put(&bko_base::yaml::from_str(document)?).await?;
        }
        let check = json!({"apiVersion": "authorization.k8s.io/v1", "kind": "SubjectAccessReview", "spec": {
            "user": "system:serviceaccount:bko-apps:bko-apps",
            "resourceAttributes": {"namespace": NAMESPACE, "verb": "create", "group": "batch", "resource": "jobs"},
        }});
        let path = "/apis/authorization.k8s.io/v1/subjectaccessreviews";
        let may = async || {
            (self.jobs.platform.send("POST", path, &check).await?["status"]["allowed"] == true)
                .then_some(())
                .context("no")
        };
        eventually("the controller may make Jobs", may).await
    }

    /// Asks for a backup, and returns the request.
    async fn ask(&self) -> Result<String> {
        let request = token();
        let metadata = json!({"annotations": {annotation::BACKUP_AT: request}});
        self.project.patch("Postgres", "db", json!({"metadata": metadata})).await.map(|_| request)
    }

    /// Waits for the reason of a condition, and returns its message.
    async fn says(&self, name: &str, condition: &str, reason: &str) -> Result<String> {
        let look = async || {
            let status = self.project.get("Postgres", name).await?["status"].take();
            let mut all = status["conditions"].as_array().into_iter().flatten();
            let found = all.find(|it| it["type"] == condition && it["reason"] == reason);
            Ok(text(&found.with_context(|| format!("its status is {status}"))?["message"]).to_owned())
        };
        self.project.explained(eventually(&format!("{condition} of {name} is {reason}"), look).await)
    }

    /// Waits until the newest backup answers this request in this phase, and returns the status.
    async fn ends(&self, request: &str, phase: &str, words: &str) -> Result<Value> {
        self.project.until("Postgres", "db", "/status/backups/0/request", json!(request)).await?;
        let status =
            self.project.until("Postgres", "db", "/status/backups/0/phase", json!(phase)).await?["status"].take();
        ensure!(text(&status["backups"][0]["message"]).contains(words), "want {words:?} in {status}");
        Ok(status)
    }

    /// Waits for the one Job and its Secret.
    async fn job(&self) -> Result<(Value, Order)> {
        let look = async || {
            let [job] = &self.jobs.list("Job", OURS).await?[..] else { anyhow::bail!("there is not one") };
            let secret = self.jobs.get("Secret", text(&job["metadata"]["name"])).await?;
            ensure!(secret["metadata"]["ownerReferences"][0]["uid"] == job["metadata"]["uid"]);
            Ok(job.clone())
        };
        let job = self.project.explained(eventually("a Job has its Secret", look).await)?;
        let order = serde_json::from_str(text(&job["spec"]["template"]["spec"]["containers"][0]["env"][0]["value"]))?;
        Ok((job, order))
    }

    /// Waits until another Job has taken the place of this one.
    async fn job_after(&self, earlier: &Value) -> Result<(Value, Order)> {
        let is_replaced = async || {
            let (job, order) = self.job().await?;
            (job["metadata"]["uid"] != earlier["metadata"]["uid"]).then_some((job, order)).context("not yet")
        };
        eventually("another Job follows", is_replaced).await
    }

    /// Ends its pod, and waits until the controller has taken it away.
    async fn end(&self, job: &Value, code: i32, message: &str) -> Result<()> {
        self.jobs.end(text(&job["metadata"]["name"]), code, message).await?;
        let is_gone = async || self.jobs.list("Job", OURS).await?.is_empty().then_some(()).context("it is there");
        self.project.explained(eventually("the Job is gone", is_gone).await)
    }

    async fn metric(&self, name: &str, wanted: f64) -> Result<()> {
        let series = format!("bko_apps_database_backup_{name}{{namespace=\"app-dumped\",name=\"db\"}}");
        let look = async || (self.project.platform.metric(&series).await? == wanted).then_some(()).context("it is not");
        eventually(&format!("{series} is {wanted}"), look).await
    }

    async fn a_failure_shows(&self) -> Result<()> {
        let (request, (job, order)) = (self.ask().await?, self.job().await?);
        ensure!(order.retention_hours == Some(14 * 24) && order.folder.starts_with("databases/app-dumped/"));
        let pod = &job["spec"]["template"]["spec"];
        let (prove, upload) = (&pod["initContainers"][2], &pod["containers"][0]);
        ensure!(prove["name"] == "prove" && upload["name"] == "upload" && pod["automountServiceAccountToken"] == false);
        ensure!(!pod["initContainers"].to_string().contains("AWS_") && upload.to_string().contains("AWS_"));
        let mounts = prove["volumeMounts"].as_array().context("no mounts")?;
        let mounts: Vec<_> = mounts.iter().map(|it| (text(&it["name"]), it["readOnly"] == true)).collect();
        ensure!(mounts == [("work", true), ("scratch", false), ("key", true)], "{mounts:?}");

        self.end(&job, 1, "the bucket is full").await?;
        let status = self.ends(&request, "Failed", "upload: the bucket is full").await?;
        ensure!(status["lastGoodBackup"].is_null() && status["phase"] == "Ready", "{status}");
        self.says("db", "Backups", "BackupFailed").await?;
        self.metric("failed", 1.0).await?;
        let events = self.project.list("Event", "fieldSelector=type=Warning,reason=BackupFailed").await?;
        ensure!(events.iter().filter(|it| text(&it["message"]).contains("is full")).count() == 1, "{}", json!(events));

        // An exit code proves nothing.
        let (request, (job, _)) = (self.ask().await?, self.job().await?);
        self.end(&job, 0, "").await?;
        self.ends(&request, "Failed", "without reporting a result").await.map(drop)
    }

    async fn an_unproved_dump_shows(&self) -> Result<()> {
        self.project.patch("Postgres", "db", json!({"spec": {"backups": {"diskSpace": "100Gi"}}})).await?;
        let (request, (job, order)) = (self.ask().await?, self.job().await?);
        let pod = &job["spec"]["template"]["spec"];
        ensure!(order.disk_bytes == Some(100 << 30) && pod["volumes"][1]["emptyDir"]["sizeLimit"] == "100Gi", "{pod}");
        let [take, prove] = [1, 2].map(|step| text(&pod["initContainers"][step]["image"]));
        ensure!(take.contains("postgres:17") && prove == SCRATCH_IMAGE, "{pod}");
        let report = Report { bytes: 99, unproved: Some("it lacks vector".into()), ..Report::default() };
        self.end(&job, 0, &json!(report).to_string()).await?;
        let status = self.ends(&request, "Unproved", "it lacks vector").await?;
        ensure!(status["lastGoodBackup"].is_null() && status["backups"][0]["bytes"] == 99, "{status}");
        self.says("db", "Backups", "BackupUnproved").await?;
        self.metric("failed", 1.0).await
    }

    async fn a_killed_proof_costs_no_backup(&self) -> Result<()> {
        let (request, (first, asked)) = (self.ask().await?, self.job().await?);
        let pod = self.jobs.pod_of(text(&first["metadata"]["name"])).await?;
        let steps = [(0, 0, "Completed"), (1, 0, "Completed"), (2, 137, "OOMKilled")].map(|(step, code, reason)| {
            let state = json!({"terminated": {"exitCode": code, "reason": reason}});
            container_status(&pod["spec"]["initContainers"][step], &state, 0)
        });
        self.jobs.set_status(&pod, json!({"phase": "Failed", "initContainerStatuses": steps})).await?;
        let (second, order) = self.job_after(&first).await?;
        let steps = second["spec"]["template"]["spec"]["initContainers"].as_array().context("no steps")?;
        ensure!(steps.iter().map(|step| text(&step["name"])).eq(["install", "take"]), "{second}");
        ensure!(order.name == asked.name, "{order:?}");
        let unproved = order.lost_proof.as_deref().map(|failure| Failure::decode(failure).message);
        ensure!(unproved.as_deref() == Some("prove: exited with code 137 (OOMKilled)"), "{order:?}");
        self.end(&second, 0, &json!(Report { unproved, ..Report::default() }).to_string()).await?;
        self.ends(&request, "Unproved", "OOMKilled").await.map(drop)
    }

    async fn a_success_shows(&self) -> Result<Order> {
        self.project.patch("Postgres", "db", json!({"spec": {"backups": {"retention": "soon"}}})).await?;
        let (request, (job, order)) = (self.ask().await?, self.job().await?);
        ensure!(order.retention_hours.is_none(), "a retention that cannot be read deletes backups");
        self.end(&job, 0, &proved("")).await?;
        let status = self.ends(&request, "Proved", "2 tables with 7 rows").await?;
        ensure!(status["backups"][0]["bytes"] == 1234 && status["lastGoodBackup"] == status["backups"][0]["startedAt"]);
        let begun: jiff::Timestamp = text(&status["lastGoodBackup"]).parse()?;
        self.metric("last_success_timestamp_seconds", begun.as_second() as f64).await?;
        self.metric("failed", 0.0).await?;
        self.says("db", "Backups", "InvalidRetention").await?;
        let backups = json!({"retention": null, "schedule": "61 * * * *"});
        self.project.patch("Postgres", "db", json!({"spec": {"backups": backups}})).await?;
        ensure!(self.says("db", "Backups", "InvalidSchedule").await?.contains("the minute \"61\""));
        self.project.patch("Postgres", "db", json!({"spec": {"backups": {"schedule": "0 0 29 2 *"}}})).await?;
        ensure!(self.says("db", "Backups", "Scheduled").await?.contains("point-in-time recovery is off"));
        Ok(order)
    }

    async fn a_restore_comes_before_ready(&self, backup: &Order) -> Result<()> {
        let spec = json!({"provider": "builtin", "version": "18", "recovery": {"from": "db", "backup": backup.name}});
        self.project.put("Postgres", "copy", json!({"spec": spec})).await?;
        let (job, order) = self.job().await?;
        ensure!((&order.folder, &order.name, order.keeps_data) == (&backup.folder, &backup.name, false), "{order:?}");
        ensure!(text(&job["spec"]["template"]["spec"]["containers"][0]["image"]).contains("postgres:18"));
        self.says("copy", "Ready", "Restoring").await?;
        self.end(&job, 0, &proved("20260301-020000")).await?;
        ensure!(self.says("copy", "Restored", "Restored").await?.contains("20260301-020000 of \"db\""));
        self.says("copy", "Ready", "Ready").await.map(drop)
    }

    async fn a_database_that_cannot_be_filled_takes_another_backup(&self, config: &Config) -> Result<()> {
        let metadata = json!({"name": CONFIG_MAP, "namespace": config::NAMESPACE});
        let data = json!({CONFIG_KEY: json!(config).to_string()});
        let published = json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata, "data": data});
        self.project.platform.put(&published).await?;
        let take = async |flags: &str| {
            let mut command = Command::new(executable()?);
            let words = format!("app pg restore lost --as lost --backup 20260301-020000 --app dumped {flags}");
            command.env("KUBECONFIG", &self.kubeconfig).args(words.split(' '));
            process::output(command).await
        };
        let is_refused =
            |ended: Result<String>, why: &str| ended.is_err_and(|error| format!("{error:#}").contains(why));
        let spec = json!({"provider": "builtin", "deletionPolicy": "Delete", "recovery": {"from": "lost"}});
        self.project.put("Postgres", "lost", json!({"spec": spec})).await?;
        let (first, _) = self.job().await?;
        self.says("lost", "Ready", "Restoring").await?;
        ensure!(is_refused(take("--no-wait").await, "is being restored"));
        self.jobs.end(text(&first["metadata"]["name"]), 1, "it is damaged").await?;
        self.says("lost", "Ready", "RestoreFailed").await?;
        ensure!(is_refused(take("--version 18").await, "only choose which backup is restored"));
        take("--no-wait").await?;
        let (job, order) = self.job_after(&first).await?;
        ensure!(order.name.as_deref() == Some("20260301-020000") && order.keeps_data, "{order:?}");
        self.end(&job, 0, &proved("20260301-020000")).await?;
        self.says("lost", "Ready", "Ready").await?;
        ensure!(is_refused(take("--no-wait").await, "a restore creates a new database"));
        self.project.delete("Postgres", "lost").await?;
        self.project.has_no("Postgres").await
    }

    async fn the_deletion_waits(&self) -> Result<()> {
        // A backup that began before the deletion may lack the last writes.
        let (_, (early, _)) = (self.ask().await?, self.job().await?);
        self.project.delete("Postgres", "db").await?;
        ensure!(self.says("db", "Ready", "FinalBackup").await?.contains("\"deletionPolicy\":\"Retain\""));
        self.jobs.end(text(&early["metadata"]["name"]), 0, &proved("")).await?;
        let (last, _) = self.job_after(&early).await?;
        self.says("db", "Ready", "FinalBackup").await?;
        self.end(&last, 0, &proved("")).await?;
        self.project.patch("Postgres", "copy", json!({"spec": {"deletionPolicy": "Retain"}})).await?;
        self.project.delete("Postgres", "copy").await?;
        self.project.has_no("Postgres").await?;
        self.metric("last_success_timestamp_seconds", 0.0).await?;
        self.project.get("Secret", "bko-backups").await.map(drop)
    }

    async fn a_log_gets_its_pod_and_its_base(&self) -> Result<()> {
        let spec = json!({"provider": "builtin", "deletionPolicy": "Delete"});
        self.project.put("Postgres", "logged", json!({"spec": spec})).await?;
        let (job, order) = self.job().await?;
        ensure!(order.log.is_some_and(|log| log.folder.ends_with("/logged/")), "{job}");
        let streamer = self.jobs.list("Deployment", OURS).await?.pop().context("it has no Deployment")?;
        ensure!(streamer["metadata"]["ownerReferences"][0]["kind"] == "Role", "{streamer}");
        let secret = async || self.jobs.get("Secret", text(&streamer["metadata"]["name"])).await;
        eventually("it has its Secret", secret).await?;
        self.end(&job, 1, "the bucket is full").await?;
        ensure!(self.says("logged", "Log", "BaseFailed").await?.contains("upload-base: the bucket is full"));
        let series = "bko_apps_database_log_failed{namespace=\"app-dumped\",name=\"logged\"}";
        let is_shown = async || (self.project.platform.metric(series).await? == 1.0).then_some(()).context("it is not");
        eventually("its failure is a metric", is_shown).await?;

        // Only the watch of the Deployment tells the controller of this.
        let path = format!("{}/{}/scale", path("Deployment", NAMESPACE), text(&streamer["metadata"]["name"]));
        let metadata = json!({"name": streamer["metadata"]["name"], "namespace": NAMESPACE});
        let scale = json!({"apiVersion": "autoscaling/v1", "kind": "Scale", "metadata": metadata, "spec": {}});
        self.jobs.platform.send("PUT", &path, &scale).await?;
        self.says("logged", "Log", "Interrupted").await?;
        self.project.delete("Postgres", "logged").await?;
        self.project.has_no("Postgres").await?;
        self.jobs.has_no("Deployment").await
    }
}
