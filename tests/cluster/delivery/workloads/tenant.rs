//! A cell with a place in a registry, and what a user and a kubelet do there.

use std::ops::Deref;
use std::sync::LazyLock;

use anyhow::{Context as _, Result, ensure};
use bko_delivery_core::api::{API_VERSION, label};
use bko_registry::{Blob, Client, Descriptor, IMAGE_MANIFEST, Manifest, Repository};
use bko_testkit::registries::{Kind, Registry};
use bko_testkit::{Cluster, eventually};
use kube::api::{ListParams, Patch, PatchParams};
use serde_json::{Value, json};

use bko_testkit::delivery::{Delivery, resource};

pub(crate) const KIND: &str = "PackageDeployment";
/// A data set `orders` in the store `warehouse`.
pub(crate) const ORDERS: [(&str, &str); 2] = [
    (
        "dataset/orders.yaml",
        "apiVersion: datakit.infoblox.dev/v1alpha1\nkind: DataSet\nmetadata: {name: orders}\n\
         spec: {store: warehouse, table: orders}\n",
    ),
    (
        "store/warehouse.yaml",
        "apiVersion: datakit.infoblox.dev/v1alpha1\nkind: Store\nmetadata: {name: warehouse}\n\
         spec: {connector: postgres}\n",
    ),
];

pub(crate) struct Tenant {
    delivery: Delivery,
    /// Of the cell, its namespace and its packages' namespace.
    pub(crate) name: &'static str,
}

impl Deref for Tenant {
    type Target = Delivery;

    fn deref(&self) -> &Delivery {
        &self.delivery
    }
}

pub(crate) fn registry() -> &'static Registry {
    Registry::shared(Kind::Referrers)
}

pub(crate) fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

impl Tenant {
    pub(crate) async fn shared(cluster: &Cluster, name: &'static str) -> Result<Self> {
        Self::of(Delivery::shared(cluster).await?, name).await
    }

    pub(crate) async fn of(delivery: Delivery, name: &'static str) -> Result<Self> {
        delivery.cell(name).await?;
        delivery.until("Cell", "", name, "ready", |cell| cell["status"]["ready"] == true).await?;
        Ok(Self { delivery, name })
    }

    pub(crate) fn repository(&self, name: &str) -> Result<Repository> {
        Ok(format!("{}/{}/{name}", registry().prefix(), self.name).parse()?)
    }

    /// Pushes an image without layers as `image:<user>`, and returns its reference by digest.
    pub(crate) async fn image(&self, user: &str) -> Result<String> {
        // Each new client parses all authorities of the system.
        static CLIENT: LazyLock<Client> = LazyLock::new(|| registry().client());
        let (client, repository) = (&*CLIENT, self.repository("image")?);
        let bytes = json!({"os": "linux", "architecture": "amd64", "config": {"User": user}}).to_string();
        let config = Descriptor::of("application/vnd.oci.image.config.v1+json", bytes.as_bytes());
        client.put_blob(&repository, &config, Blob::Bytes(bytes.into())).await?;
        let manifest =
            Manifest { media_type: Some(IMAGE_MANIFEST.into()), config: Some(config), ..Manifest::default() };
        let digest = client.put_manifest(&repository, Some(user), IMAGE_MANIFEST, manifest.to_bytes().into()).await?;
        Ok(repository.at(&digest).to_string())
    }

    /// Pushes a version of the package `totals`, and returns its digest.
    pub(crate) async fn push(&self, version: &str, mut spec: Value, files: &[(&str, &str)]) -> Result<String> {
        spec["runtime"] = "generic-go".into();
        if spec["image"].is_null() && spec["mode"] != "semantic" {
            spec["image"] = self.image("65532").await?.into();
        }
        let metadata = json!({"name": "totals", "namespace": self.name, "version": version});
        let root = json!({"apiVersion": API_VERSION, "kind": "Transform", "metadata": metadata, "spec": spec});
        let (folder, root) = (tempfile::tempdir()?, format!("{root:#}"));
        for (path, content) in files.iter().chain(&[("dk.yaml", root.as_str())]) {
            let path = folder.path().join(path);
            std::fs::create_dir_all(path.parent().unwrap())?;
            std::fs::write(path, content)?;
        }
        let folder = folder.path().to_str().unwrap();
        let run = self.bko(&["pkg", "push", folder, "-o", "json", "--registry", &registry().prefix()]).await?;
        ensure!(run.code == 0, "{}", run.err);
        Ok(text(&serde_json::from_str::<Value>(&run.out)?["digest"]).to_owned())
    }

    /// A PackageDeployment of `totals`, unless the spec says otherwise.
    pub(crate) fn object(&self, name: &str, version: &str, mut spec: Value) -> Value {
        let prefix = registry().prefix();
        for (field, value) in
            [("name", "totals"), ("namespace", self.name), ("version", version), ("registry", &prefix)]
        {
            if spec["package"][field].is_null() {
                spec["package"][field] = value.into();
            }
        }
        resource(KIND, name, spec)
    }

    pub(crate) async fn deploy(&self, name: &str, version: &str, spec: Value) -> Result<()> {
        self.put(self.name, &self.object(name, version, spec)).await.map(drop)
    }

    /// Waits until `Ready` has this reason, and returns the object.
    pub(crate) async fn reaches(&self, name: &str, reason: &str) -> Result<Value> {
        let wanted = |object: &Value| {
            object["status"]["observedGeneration"] == object["metadata"]["generation"]
                && bko_testkit::delivery::condition(object, "Ready")["reason"] == reason
        };
        self.until(KIND, self.name, name, reason, wanted).await
    }

    /// Waits until the history has runs in these states, newest first, and returns the newest.
    pub(crate) async fn has_run(&self, name: &str, states: &[&str]) -> Result<Value> {
        let wanted = |object: &Value| {
            let runs = object["status"]["history"].as_array().into_iter().flatten();
            runs.map(|run| text(&run["status"])).eq(states.iter().copied())
        };
        Ok(self.until(KIND, self.name, name, &format!("{states:?}"), wanted).await?["status"]["lastRun"].take())
    }

    pub(crate) async fn patch(&self, kind: &str, name: &str, fields: Value) -> Result<()> {
        let (api, params, patch) = (self.objects(kind, self.name), PatchParams::default(), Patch::Merge(&fields));
        match fields.get("status") {
            Some(_) => api.patch_status(name, &params, &patch).await?,
            None => api.patch(name, &params, &patch).await?,
        };
        Ok(())
    }

    pub(crate) async fn request_run(&self, name: &str, request: Option<&str>) -> Result<()> {
        self.patch(KIND, name, json!({"metadata": {"annotations": {"datakit.infoblox.dev/run": request}}})).await
    }

    async fn select(&self, kind: &str, params: ListParams) -> Result<Vec<Value>> {
        Ok(self.objects(kind, self.name).list(&params).await?.into_iter().map(|object| json!(object)).collect())
    }

    /// What was made for a PackageDeployment.
    pub(crate) async fn made(&self, kind: &str, name: &str) -> Result<Vec<Value>> {
        self.select(kind, ListParams::default().labels(&format!("{}={name}", label::DEPLOYMENT))).await
    }

    /// Waits until that is so many.
    pub(crate) async fn has(&self, count: usize, kind: &str, name: &str) -> Result<Vec<Value>> {
        eventually(&format!("{count} of {kind} for {name}"), async || {
            let made = self.made(kind, name).await?;
            ensure!(made.len() == count, "there are {}", json!(made));
            Ok(made)
        })
        .await
    }

    /// Waits for warnings of this reason, and counts them.
    pub(crate) async fn warnings(&self, name: &str, reason: &str) -> Result<usize> {
        let fields = format!("involvedObject.kind={KIND},involvedObject.name={name},type=Warning,reason={reason}");
        eventually(&fields, async || {
            Some(self.select("Event", ListParams::default().fields(&fields)).await?.len())
                .filter(|n| *n > 0)
                .context("none")
        })
        .await
    }

    /// Gives a status to a pending pod with these labels. `state` is its container's.
    pub(crate) async fn play(&self, labels: &str, phase: &str, state: Value) -> Result<()> {
        let ready = state.get("running").is_some();
        let status = json!({"status": {
            "phase": phase,
            "conditions": [{"type": "Ready", "status": if ready { "True" } else { "False" }}],
            "containerStatuses": [{
                "name": "pipeline", "image": "i", "imageID": "i", "ready": ready, "restartCount": 0, "state": state,
            }],
        }});
        eventually(labels, async || {
            let pods = self.select("Pod", ListParams::default().labels(labels).fields("status.phase=Pending")).await?;
            self.patch("Pod", text(&pods.first().context("no pod")?["metadata"]["name"]), status.clone()).await
        })
        .await
    }

    /// Ends the pod of a run, which reports 7 records.
    pub(crate) async fn exit(&self, run: &Value, code: i32) -> Result<()> {
        let state = json!({"terminated": {"exitCode": code, "message": "{\"records\": 7}"}});
        self.play(&format!("job-name={}", text(&run["id"])), if code == 0 { "Succeeded" } else { "Failed" }, state)
            .await
    }

    /// Makes one pod of a streaming version ready.
    pub(crate) async fn serve(&self, version: &str) -> Result<()> {
        self.play(&format!("{}={version},{}=streaming", label::VERSION, label::MODE), "Running", json!({"running": {}}))
            .await
    }

    /// [`Delivery::linger`] for PackageDeployments. The marker is in no cell, so nothing is made for it.
    pub(crate) async fn linger(&self) -> Result<()> {
        self.delivery.linger("default", self.object(self.name, "0.0.0", json!({"cell": "nowhere"}))).await
    }
}

/// A schedule that is months away.
pub(crate) fn distant() -> String {
    format!("0 0 1 {} *", (jiff::Timestamp::now().to_zoned(jiff::tz::TimeZone::UTC).month() + 5) % 12 + 1)
}
