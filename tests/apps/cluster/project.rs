//! One project, as a client and a kubelet see it.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use bko_apps_core::api::{API_VERSION, annotation, label};
use bko_apps_core::project;
use bko_testkit::fake_kubelet::FakeKubelet;
use bko_testkit::{Cluster, eventually};
use serde_json::{Value, json};

use crate::fixture::{Platform, path};

pub(crate) struct Project {
    pub(crate) platform: &'static Platform,
    pub(crate) name: String,
    pub(crate) namespace: String,
    pub(crate) kubelet: FakeKubelet,
}

/// A text that no earlier request had.
pub(crate) fn token() -> String {
    static COUNT: AtomicUsize = AtomicUsize::new(1);
    format!("t{}", COUNT.fetch_add(1, Ordering::Relaxed))
}

pub(crate) fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

/// A web process and a worker.
pub(crate) fn two_processes() -> Value {
    json!({"web": {}, "worker": {"command": ["/work"]}})
}

impl Project {
    /// As `app create` makes it.
    pub(crate) async fn create(cluster: &Cluster, name: &str) -> Result<Self> {
        let project = Self::named(cluster, name).await?;
        project.grant(|_| true).await?;
        project.put("App", name, json!({"spec": {}})).await?;
        Ok(project)
    }

    /// With release 1 live.
    pub(crate) async fn running(cluster: &Cluster, name: &str, processes: Value) -> Result<Self> {
        let project = Self::create(cluster, name).await?;
        project.deploy(json!({"image": project.image("1").await?, "processes": processes})).await?;
        project.live(1).await?;
        Ok(project)
    }

    /// Nothing of it exists yet.
    pub(crate) async fn named(cluster: &Cluster, name: &str) -> Result<Self> {
        let (platform, namespace) = (Platform::shared(cluster).await?, project::namespace(name));
        let kubelet = FakeKubelet::start(cluster.client(), &namespace, Duration::ZERO);
        Ok(Self { platform, name: name.into(), namespace, kubelet })
    }

    /// Applies some of the objects that come before the App.
    pub(crate) async fn grant(&self, kinds: fn(&str) -> bool) -> Result<()> {
        for object in project::objects(&self.name, &self.platform.config) {
            if kinds(text(&object["kind"])) {
                self.platform.put(&object).await?;
            }
        }
        Ok(())
    }

    pub(crate) async fn image(&self, tag: &str) -> Result<String> {
        self.platform.image(&self.name, tag).await
    }

    pub(crate) async fn put(&self, kind: &str, name: &str, mut object: Value) -> Result<Value> {
        let is_ours = path(kind, "").contains(API_VERSION);
        (object["apiVersion"], object["kind"]) = (json!(if is_ours { API_VERSION } else { "v1" }), json!(kind));
        object["metadata"] = json!({"name": name, "namespace": self.namespace});
        self.platform.put(&object).await
    }

    async fn send(&self, method: &str, kind: &str, name: &str, body: &Value) -> Result<Value> {
        self.platform.send(method, &format!("{}/{name}", path(kind, &self.namespace)), body).await
    }

    pub(crate) async fn get(&self, kind: &str, name: &str) -> Result<Value> {
        self.send("GET", kind, name, &Value::Null).await
    }

    pub(crate) async fn patch(&self, kind: &str, name: &str, patch: Value) -> Result<Value> {
        self.send("PATCH", kind, name, &patch).await
    }

    pub(crate) async fn delete(&self, kind: &str, name: &str) -> Result<()> {
        self.send("DELETE", kind, name, &Value::Null).await.map(drop)
    }

    pub(crate) async fn list(&self, kind: &str, query: &str) -> Result<Vec<Value>> {
        let mut list = self.platform.get(&format!("{}?{query}", path(kind, &self.namespace))).await?;
        Ok(serde_json::from_value(list["items"].take())?)
    }

    /// Waits until a field of an object has a value, and returns the object.
    pub(crate) async fn until(&self, kind: &str, name: &str, pointer: &str, wanted: Value) -> Result<Value> {
        let look = async || {
            let object = self.get(kind, name).await?;
            ensure!(object.pointer(pointer) == Some(&wanted), "its status is {}", object["status"]);
            Ok(object)
        };
        self.explained(eventually(&format!("{kind} {name} has {pointer} = {wanted}"), look).await)
    }

    /// Waits until there is no object of a kind.
    pub(crate) async fn has_no(&self, kind: &str) -> Result<()> {
        let look = async || self.list(kind, "").await?.is_empty().then_some(()).context("there is one");
        self.explained(eventually(&format!("no {kind}"), look).await)
    }

    pub(crate) fn explained<T>(&self, outcome: Result<T>) -> Result<T> {
        outcome.with_context(|| {
            let log = self.platform.log(&format!("{}/", self.namespace)).unwrap_or_default();
            let lines: Vec<_> = log.lines().collect();
            format!("the controller's last lines:\n{}", lines[lines.len().saturating_sub(12)..].join("\n"))
        })
    }

    /// Changes the App in one write, with a new request.
    pub(crate) async fn request(&self, mut annotations: Value, spec: Value) -> Result<()> {
        annotations[annotation::REQUEST] = json!(token());
        self.patch("App", &self.name, json!({"metadata": {"annotations": annotations}, "spec": spec})).await.map(drop)
    }

    pub(crate) async fn deploy(&self, spec: Value) -> Result<()> {
        self.request(json!({annotation::DEPLOYED_AT: token()}), spec).await
    }

    pub(crate) async fn roll_back(&self, to: &str) -> Result<()> {
        self.request(json!({annotation::ROLLBACK_TO: format!("{to}@{}", token())}), json!({})).await
    }

    /// Sets one config var.
    pub(crate) async fn configure(&self, name: &str, value: &str) -> Result<()> {
        self.put("Secret", &project::config_secret(&self.name), json!({"stringData": {name: value}})).await?;
        self.request(json!({}), json!({})).await
    }

    /// Waits until the last request has led to this reason of `Ready`. Returns the status, with `message`.
    pub(crate) async fn reaches(&self, reason: &str) -> Result<Value> {
        let look = async || {
            let Value::Object(mut app) = self.get("App", &self.name).await? else { unreachable!() };
            let (mut status, metadata) = (app.remove("status").context("it has no status")?, &app["metadata"]);
            let is_current = status["observedGeneration"] == metadata["generation"]
                && status["observedRequest"] == metadata["annotations"][annotation::REQUEST];
            ensure!(is_current && status["conditions"][0]["reason"] == reason, "its status is {status}");
            status["message"] = status["conditions"][0]["message"].clone();
            Ok(status)
        };
        self.explained(eventually(&format!("{} is {reason}", self.name), look).await)
    }

    /// The same for a failure, whose message has these parts, and of which one Event tells.
    pub(crate) async fn fails(&self, reason: &str, parts: &[&str]) -> Result<Value> {
        let status = self.reaches(reason).await?;
        ensure!(parts.iter().all(|part| text(&status["message"]).contains(part)), "want {parts:?} in {status}");
        self.warns_once(reason).await?;
        Ok(status)
    }

    /// Waits for a warning about the App, which must be the only one of its reason.
    pub(crate) async fn warns_once(&self, reason: &str) -> Result<()> {
        let look = async || {
            let query = format!("fieldSelector=type=Warning,involvedObject.kind=App,reason={reason}");
            let events = self.list("Event", &query).await?;
            ensure!(!events.is_empty(), "there is none");
            Ok(events)
        };
        let events = eventually(&format!("an Event tells of {reason}"), look).await?;
        ensure!(events.len() == 1, "want one Event, found {}", json!(events));
        Ok(())
    }

    /// Waits until the last request has ended with this release as the latest and the live one. Returns it.
    pub(crate) async fn live(&self, number: u32) -> Result<Value> {
        let status = self.reaches("Running").await?;
        ensure!(status["liveRelease"] == number && status["latestRelease"] == number, "want v{number}: {status}");
        self.release_is(number, "Live").await
    }

    pub(crate) async fn release_is(&self, number: u32, phase: &str) -> Result<Value> {
        self.until("Release", &project::release(&self.name, number), "/status/phase", json!(phase)).await
    }

    pub(crate) fn workload(&self, process: &str) -> String {
        project::workload(&self.name, process)
    }

    /// Waits until all pods that are not ending are of this release, and there are so many.
    pub(crate) async fn runs_only(&self, number: u32, count: usize) -> Result<()> {
        let look = async || {
            let pods = self.pods(&format!("{0},{0}!=release", label::PROCESS)).await?;
            let releases: Vec<_> = pods.iter().map(|pod| text(&pod["metadata"]["labels"][label::RELEASE])).collect();
            ensure!(releases == vec![number.to_string(); count], "they are of {releases:?}");
            Ok(())
        };
        self.explained(eventually(&format!("{count} pods are of v{number}"), look).await)
    }

    pub(crate) async fn pods(&self, selector: &str) -> Result<Vec<Value>> {
        let mut pods = self.list("Pod", &format!("labelSelector={selector}")).await?;
        pods.retain(|pod| pod["metadata"]["deletionTimestamp"].is_null());
        Ok(pods)
    }

    /// Waits for a pod of a process and a release.
    pub(crate) async fn pod(&self, process: &str, release: u32) -> Result<Value> {
        let selector = format!("{}={process},{}={release}", label::PROCESS, label::RELEASE);
        self.explained(eventually(&selector, async || self.pods(&selector).await?.pop().context("no pod")).await)
    }

    pub(crate) async fn set_status(&self, pod: &Value, status: Value) -> Result<()> {
        let name = format!("{}/status", text(&pod["metadata"]["name"]));
        self.patch("Pod", &name, json!({"status": status})).await.map(drop)
    }

    pub(crate) async fn pod_of(&self, job: &str) -> Result<Value> {
        let query = format!("labelSelector=job-name={job}&fieldSelector=status.phase=Running");
        let pod = eventually(&query, async || self.list("Pod", &query).await?.pop().context("no pod runs")).await;
        self.explained(pod)
    }

    /// Ends the running pod of a Job, as its container would.
    pub(crate) async fn end(&self, job: &str, code: i32, message: &str) -> Result<()> {
        self.exit(&self.pod_of(job).await?, code, message).await
    }

    /// Lets only its container succeed. The pod is not torn down, so the Job does not end.
    pub(crate) async fn end_container(&self, job: &str, message: &str) -> Result<()> {
        let (pod, state) = (self.pod_of(job).await?, json!({"terminated": {"exitCode": 0, "message": message}}));
        let statuses = [container_status(&pod["spec"]["containers"][0], &state, 0)];
        self.set_status(&pod, json!({"containerStatuses": statuses})).await
    }

    pub(crate) async fn exit(&self, pod: &Value, code: i32, message: &str) -> Result<()> {
        let ended = |containers: &Value, code: i32, message: &str| -> Vec<Value> {
            let state = json!({"terminated": {"exitCode": code, "message": message}});
            containers
                .as_array()
                .into_iter()
                .flatten()
                .map(|container| container_status(container, &state, 0))
                .collect()
        };
        let status = json!({
            "phase": if code == 0 { "Succeeded" } else { "Failed" },
            "conditions": [{"type": "Ready", "status": "False"}],
            "containerStatuses": ended(&pod["spec"]["containers"], code, message),
            "initContainerStatuses": ended(&pod["spec"]["initContainers"], 0, ""),
        });
        self.set_status(pod, status).await
    }
}

pub(crate) fn container_status(container: &Value, state: &Value, restarts: u32) -> Value {
    let (name, image) = (&container["name"], &container["image"]);
    json!({"name": name, "image": image, "imageID": "", "ready": false, "restartCount": restarts, "state": state})
}
