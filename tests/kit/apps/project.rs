//! One project, as a client and a kubelet see it.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use crate::fake_kubelet::FakeKubelet;
use crate::{Cluster, eventually};
use anyhow::{Context as _, Result, ensure};
use bko_apps_core::api::DOMAINS_READY;
use bko_apps_core::api::{API_VERSION, annotation, label};
use bko_apps_core::project;
use serde_json::{Value, json};

use crate::apps::platform::{Platform, path};

pub struct Project {
    pub platform: &'static Platform,
    pub name: String,
    pub namespace: String,
    pub kubelet: FakeKubelet,
}

/// A text that no earlier request had.
pub fn token() -> String {
    static COUNT: AtomicUsize = AtomicUsize::new(1);
    format!("t{}", COUNT.fetch_add(1, Ordering::Relaxed))
}

pub fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

/// A web process and a worker.
pub fn two_processes() -> Value {
    json!({"web": {}, "worker": {"command": ["/work"]}})
}

impl Project {
    /// As `app create` makes it.
    pub async fn create(cluster: &Cluster, name: &str) -> Result<Self> {
        let project = Self::named(cluster, name).await?;
        project.grant(|_| true).await?;
        project.put("App", name, json!({"spec": {}})).await?;
        Ok(project)
    }

    /// With release 1 live.
    pub async fn running(cluster: &Cluster, name: &str, processes: Value) -> Result<Self> {
        let project = Self::create(cluster, name).await?;
        project.deploy(json!({"image": project.image("1").await?, "processes": processes})).await?;
        project.live(1).await?;
        Ok(project)
    }

    /// Nothing of it exists yet.
    pub async fn named(cluster: &Cluster, name: &str) -> Result<Self> {
        let (platform, namespace) = (Platform::shared(cluster).await?, project::namespace(name));
        let kubelet = FakeKubelet::start(cluster.client(), &namespace, Duration::ZERO);
        Ok(Self { platform, name: name.into(), namespace, kubelet })
    }

    /// Applies some of the objects that come before the App.
    pub async fn grant(&self, kinds: fn(&str) -> bool) -> Result<()> {
        for object in project::objects(&self.name, &self.platform.config) {
            if kinds(text(&object["kind"])) {
                self.platform.put(&object).await?;
            }
        }
        Ok(())
    }

    pub async fn image(&self, tag: &str) -> Result<String> {
        self.platform.image(&self.name, tag).await
    }

    pub async fn put(&self, kind: &str, name: &str, mut object: Value) -> Result<Value> {
        let is_ours = path(kind, "").contains(API_VERSION);
        (object["apiVersion"], object["kind"]) = (json!(if is_ours { API_VERSION } else { "v1" }), json!(kind));
        object["metadata"] = json!({"name": name, "namespace": self.namespace});
        self.platform.put(&object).await
    }

    async fn send(&self, method: &str, kind: &str, name: &str, body: &Value) -> Result<Value> {
        self.platform.send(method, &format!("{}/{name}", path(kind, &self.namespace)), body).await
    }

    pub async fn get(&self, kind: &str, name: &str) -> Result<Value> {
        self.send("GET", kind, name, &Value::Null).await
    }

    pub async fn patch(&self, kind: &str, name: &str, patch: Value) -> Result<Value> {
        self.send("PATCH", kind, name, &patch).await
    }

    pub async fn delete(&self, kind: &str, name: &str) -> Result<()> {
        self.send("DELETE", kind, name, &Value::Null).await.map(drop)
    }

    pub async fn list(&self, kind: &str, query: &str) -> Result<Vec<Value>> {
        let mut list = self.platform.get(&format!("{}?{query}", path(kind, &self.namespace))).await?;
        Ok(serde_json::from_value(list["items"].take())?)
    }

    /// Waits until a field of an object has a value, and returns the object.
    pub async fn until(&self, kind: &str, name: &str, pointer: &str, wanted: Value) -> Result<Value> {
        let look = async || {
            let object = self.get(kind, name).await?;
            ensure!(object.pointer(pointer) == Some(&wanted), "its status is {}", object["status"]);
            Ok(object)
        };
        self.explained(eventually(&format!("{kind} {name} has {pointer} = {wanted}"), look).await)
    }

    /// Waits until there is no object of a kind.
    pub async fn has_no(&self, kind: &str) -> Result<()> {
        let look = async || self.list(kind, "").await?.is_empty().then_some(()).context("there is one");
        self.explained(eventually(&format!("no {kind}"), look).await)
    }

    pub fn explained<T>(&self, outcome: Result<T>) -> Result<T> {
        outcome.with_context(|| {
            let log = self.platform.log(&format!("{}/", self.namespace)).unwrap_or_default();
            let lines: Vec<_> = log.lines().collect();
            format!("the controller's last lines:\n{}", lines[lines.len().saturating_sub(12)..].join("\n"))
        })
    }

    /// Changes the App in one write, with a new request.
    pub async fn request(&self, mut annotations: Value, spec: Value) -> Result<()> {
        annotations[annotation::REQUEST] = json!(token());
        self.patch("App", &self.name, json!({"metadata": {"annotations": annotations}, "spec": spec})).await.map(drop)
    }

    pub async fn deploy(&self, spec: Value) -> Result<()> {
        self.request(json!({annotation::DEPLOYED_AT: token()}), spec).await
    }

    pub async fn roll_back(&self, to: &str) -> Result<()> {
        self.request(json!({annotation::ROLLBACK_TO: format!("{to}@{}", token())}), json!({})).await
    }

    /// Sets one config var.
    pub async fn configure(&self, name: &str, value: &str) -> Result<()> {
        self.put("Secret", &project::config_secret(&self.name), json!({"stringData": {name: value}})).await?;
        self.request(json!({}), json!({})).await
    }

    /// Waits until the last request has led to this reason of `Ready`. Returns the status, with `message`.
    pub async fn reaches(&self, reason: &str) -> Result<Value> {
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
    pub async fn fails(&self, reason: &str, parts: &[&str]) -> Result<Value> {
        let status = self.reaches(reason).await?;
        ensure!(parts.iter().all(|part| text(&status["message"]).contains(part)), "want {parts:?} in {status}");
        self.warns_once(reason).await?;
        Ok(status)
    }

    /// Waits for a warning about the App, which must be the only one of its reason.
    pub async fn warns_once(&self, reason: &str) -> Result<()> {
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
    pub async fn live(&self, number: u32) -> Result<Value> {
        let status = self.reaches("Running").await?;
        ensure!(status["liveRelease"] == number && status["latestRelease"] == number, "want v{number}: {status}");
        self.release_is(number, "Live").await
    }

    pub async fn release_is(&self, number: u32, phase: &str) -> Result<Value> {
        self.until("Release", &project::release(&self.name, number), "/status/phase", json!(phase)).await
    }

    pub fn workload(&self, process: &str) -> String {
        project::workload(&self.name, process)
    }

    /// Waits until all pods that are not ending are of this release, and there are so many.
    pub async fn runs_only(&self, number: u32, count: usize) -> Result<()> {
        let look = async || {
            let pods = self.pods(&format!("{0},{0}!=release", label::PROCESS)).await?;
            let releases: Vec<_> = pods.iter().map(|pod| text(&pod["metadata"]["labels"][label::RELEASE])).collect();
            ensure!(releases == vec![number.to_string(); count], "they are of {releases:?}");
            Ok(())
        };
        self.explained(eventually(&format!("{count} pods are of v{number}"), look).await)
    }

    pub async fn pods(&self, selector: &str) -> Result<Vec<Value>> {
        let mut pods = self.list("Pod", &format!("labelSelector={selector}")).await?;
        pods.retain(|pod| pod["metadata"]["deletionTimestamp"].is_null());
        Ok(pods)
    }

    /// Waits for a pod of a process and a release.
    pub async fn pod(&self, process: &str, release: u32) -> Result<Value> {
        let selector = format!("{}={process},{}={release}", label::PROCESS, label::RELEASE);
        self.explained(eventually(&selector, async || self.pods(&selector).await?.pop().context("no pod")).await)
    }

    pub async fn set_status(&self, pod: &Value, status: Value) -> Result<()> {
        let name = format!("{}/status", text(&pod["metadata"]["name"]));
        self.patch("Pod", &name, json!({"status": status})).await.map(drop)
    }

    pub async fn pod_of(&self, job: &str) -> Result<Value> {
        let query = format!("labelSelector=job-name={job}&fieldSelector=status.phase=Running");
        let pod = eventually(&query, async || self.list("Pod", &query).await?.pop().context("no pod runs")).await;
        self.explained(pod)
    }

    /// Ends the running pod of a Job, as its container would.
    pub async fn end(&self, job: &str, code: i32, message: &str) -> Result<()> {
        self.exit(&self.pod_of(job).await?, code, message).await
    }

    /// Lets only its container succeed. The pod is not torn down, so the Job does not end.
    pub async fn end_container(&self, job: &str, message: &str) -> Result<()> {
        let (pod, state) = (self.pod_of(job).await?, json!({"terminated": {"exitCode": 0, "message": message}}));
        let statuses = [container_status(&pod["spec"]["containers"][0], &state, 0)];
        self.set_status(&pod, json!({"containerStatuses": statuses})).await
    }

    pub async fn exit(&self, pod: &Value, code: i32, message: &str) -> Result<()> {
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

pub fn container_status(container: &Value, state: &Value, restarts: u32) -> Value {
    let (name, image) = (&container["name"], &container["image"]);
    json!({"name": name, "image": image, "imageID": "", "ready": false, "restartCount": restarts, "state": state})
}

impl Project {
    /// Waits until the entry of a host in `status.domains` has these fields. Returns the entry.
    pub async fn domain(&self, host: &str, fields: Value) -> Result<Value> {
        let look = async || {
            let status = self.get("App", &self.name).await?["status"].take();
            let entry = status["domains"].as_array().into_iter().flatten().find(|entry| entry["host"] == host);
            let entry = entry.with_context(|| format!("its status is {status}"))?;
            ensure!(fields.as_object().into_iter().flatten().all(|(name, value)| entry[name] == *value), "{entry}");
            Ok(entry.clone())
        };
        self.explained(eventually(&format!("{host} has {fields}"), look).await)
    }

    /// Waits until the condition `DomainsReady` has a field with this value. Returns the condition.
    pub async fn domains_ready(&self, field: &str, value: &str) -> Result<Value> {
        let look = async || {
            let status = self.get("App", &self.name).await?["status"].take();
            let mut conditions = status["conditions"].as_array().into_iter().flatten();
            let found = conditions.find(|it| it["type"] == DOMAINS_READY && it[field] == value);
            found.cloned().with_context(|| format!("its status is {status}"))
        };
        self.explained(eventually(&format!("{DOMAINS_READY} has the {field} {value}"), look).await)
    }
}
