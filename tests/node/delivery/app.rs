//! A package whose program is a shell script, and its PackageDeployment.

use std::time::Duration;

use anyhow::{Result, ensure};
use bko_delivery_core::api::{annotation, label};
use bko_testkit::eventually;
use jiff::Timestamp;
use kube::api::{DeleteParams, Patch, PatchParams};
use serde_json::{Value, json};

use crate::delivery::world::{World, text, write};
use bko_testkit::delivery::{condition, resource};

/// Runs until [`App::release`].
pub(crate) const WAIT: &str = "trap 'exit 143' TERM; until [ -e /tmp/go ]; do sleep 1; done";

#[derive(Clone)]
pub(crate) struct App {
    pub(crate) world: &'static World,
    pub(crate) name: &'static str,
    pub(crate) package: &'static str,
    pub(crate) namespace: String,
    pub(crate) registry: String,
}

pub(crate) fn name(object: &Value) -> &str {
    text(&object["metadata"]["name"])
}

fn overlaid(mut base: Value, more: Value) -> Value {
    base.as_object_mut().unwrap().extend(more.as_object().unwrap().clone());
    base
}

impl App {
    pub(crate) fn new(world: &'static World, cell: &str, name: &'static str) -> Self {
        Self { world, name, package: name, namespace: format!("dk-{cell}"), registry: world.registry.prefix() }
    }

    /// Pushes version `1.0.PATCH`, and returns its digest.
    pub(crate) async fn push(&self, patch: usize, mode: &str, script: &str) -> Result<String> {
        self.push_with(patch, json!({"mode": mode, "command": ["sh", "-ec", script]})).await
    }

    pub(crate) async fn push_with(&self, patch: usize, spec: Value) -> Result<String> {
        let Self { world, package, registry, .. } = self;
        let base = json!({"runtime": "generic-go", "image": format!("{}/tools:1", world.registry.prefix())});
        let mut manifest = resource("Transform", package, overlaid(base, spec));
        manifest["metadata"]["version"] = json!(format!("1.0.{patch}"));
        write(&format!("{package}/dk.yaml"), manifest)?;
        let pushed = world.json(&format!("bko-install pkg push {package} --registry {registry}")).await?;
        Ok(text(&pushed["digest"]).to_owned())
    }

    pub(crate) async fn deploy(&self, patch: usize, spec: Value) -> Result<()> {
        let package = json!({"name": self.package, "version": format!("1.0.{patch}"), "registry": self.registry});
        let object = resource("PackageDeployment", self.name, overlaid(json!({"package": package}), spec));
        self.world.put(&self.namespace, &object).await.map(drop)
    }

    /// Waits for a status of the current spec, and returns the object.
    pub(crate) async fn until(&self, what: &str, wanted: &dyn Fn(&Value) -> bool) -> Result<Value> {
        let look = async || {
            let object = self.get("PackageDeployment").await?;
            ensure!(
                object["status"]["observedGeneration"] == object["metadata"]["generation"] && wanted(&object),
                "{object}"
            );
            Ok(object)
        };
        Box::pin(eventually(&format!("{} is {what}", self.name), look)).await
    }

    /// Waits for this reason of the condition `Ready`, and returns the status.
    pub(crate) async fn reaches(&self, reason: &str) -> Result<Value> {
        Ok(self.until(reason, &|object| condition(object, "Ready")["reason"] == reason).await?["status"].take())
    }

    /// Spares the wait for the first minute of `* * * * *`: the CronJob controller is told that it has missed a start.
    pub(crate) async fn hasten(&self) -> Result<()> {
        let look = async || {
            let live = self.get("CronJob").await?;
            ensure!(live["spec"]["suspend"] == false, "{live}");
            if live["status"]["lastScheduleTime"].is_null() {
                let earlier = Patch::Merge(json!({
                    "metadata": {"resourceVersion": live["metadata"]["resourceVersion"]},
                    "status": {"lastScheduleTime": Timestamp::now() - Duration::from_secs(120)},
                }));
                let api = self.world.objects("CronJob", &self.namespace);
                api.patch_status(self.name, &PatchParams::default(), &earlier).await?;
            }
            Ok(())
        };
        Box::pin(eventually(&format!("{} has a schedule", self.name), look)).await
    }

    /// The object of its name, or null.
    pub(crate) async fn get(&self, kind: &str) -> Result<Value> {
        self.world.get(kind, &self.namespace, self.name).await
    }

    pub(crate) async fn owned(&self, kind: &str) -> Result<Vec<Value>> {
        self.world.all(kind, &self.namespace, &format!("{}={}", label::DEPLOYMENT, self.name)).await
    }

    /// Waits until exactly one pod runs, which has this digest and was never restarted. Returns its name.
    pub(crate) async fn pod(&self, digest: &str) -> Result<String> {
        let look = async || {
            let all = self.owned("Pod").await?;
            let pods: Vec<_> = all.iter().filter(|pod| pod["status"]["phase"] == "Running").collect();
            ensure!(
                pods.len() == 1 && pods[0]["metadata"]["annotations"][annotation::DIGEST] == digest,
                "{}",
                json!(all)
            );
            ensure!(pods[0]["status"]["containerStatuses"][0]["restartCount"] == 0, "{}", pods[0]);
            Ok(name(pods[0]).to_owned())
        };
        Box::pin(eventually(&format!("one pod of {} runs {digest}", self.name), look)).await
    }

    /// Ends a pod's [`WAIT`]. The pod may end before `exec` has reported, so only that end counts.
    pub(crate) async fn release(&self, pod: &str) -> Result<()> {
        let look = async || {
            let touched = self.world.node.exec(&self.namespace, pod, ["touch", "/tmp/go"]).await;
            ensure!(
                touched.is_ok() || self.world.get("Pod", &self.namespace, pod).await?["status"]["phase"] == "Succeeded",
                "{touched:?}"
            );
            Ok(())
        };
        Box::pin(eventually("the pod is released", look)).await
    }

    pub(crate) async fn evict(&self, pod: &str) -> Result<()> {
        let pods = self.world.api::<k8s_openapi::api::core::v1::Pod>(&self.namespace);
        Ok(pods.evict(pod, &Default::default()).await.map(drop)?)
    }

    /// The command line of `pkg run`, `logs` or `status`.
    pub(crate) fn verb(&self, verb: &str) -> String {
        format!("bko-install pkg {verb} {} -n {}", self.name, self.namespace)
    }

    /// Waits until `pkg logs` prints this.
    pub(crate) async fn prints(&self, wanted: &str) -> Result<()> {
        let look = async || {
            let log = self.world.sh(&self.verb("logs")).await?;
            ensure!(log.contains(wanted), "{log}");
            Ok(())
        };
        Box::pin(eventually(&format!("{} prints {wanted:?}", self.name), look)).await
    }

    pub(crate) async fn delete(&self) -> Result<()> {
        let api = self.world.objects("PackageDeployment", &self.namespace);
        Ok(api.delete(self.name, &DeleteParams::background()).await.map(drop)?)
    }
}
