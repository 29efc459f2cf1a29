//! The real server as a process, with no rights but those of its rendered roles.
//!
//! The server serves the whole cluster, so tests share one. A test that needs its own is `serial`.

use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::sync::Arc;
use std::sync::atomic::{AtomicU16, Ordering};
use std::time::Duration;

use crate::cluster::KUBECONFIG;
use crate::executable::executable;
use crate::{Cluster, ROOT, eventually, in_time, process};
use anyhow::{Context as _, Result, bail, ensure};
use bko_base::yaml;
use bko_delivery_core::api::{API_VERSION, MANAGER, definitions};
use bko_delivery_core::rights;
use kube::api::{ApiResource, DeleteParams, DynamicObject, GroupVersionKind, ListParams, Patch, PatchParams};
use kube::{Api, Client, ResourceExt as _};
use serde_json::{Value, json};
use tokio::process::{Child, Command};
use tokio::sync::{Mutex, OnceCell, Semaphore, SemaphorePermit};

/// The shared server speaks plain HTTP to this registry.
pub const REGISTRY: &str = "127.0.0.1:5000";
/// The server's own namespace.
pub const NAMESPACE: &str = rights::NAMESPACE;
const SEATS: u32 = 1024;

static TURN: Semaphore = Semaphore::const_new(SEATS as usize);
static SHARED: Mutex<Option<Arc<Server>>> = Mutex::const_new(None);

/// A server process. It ends with the value.
pub struct Server {
    port: u16,
    config: Value,
    child: Mutex<Option<Child>>,
}

impl Server {
    pub fn new(config: Value) -> Self {
        static PORT: AtomicU16 = AtomicU16::new(22_000);
        Self { port: PORT.fetch_add(1, Ordering::Relaxed), config, child: Mutex::default() }
    }

    /// Starts it, and does not wait for it.
    pub async fn spawn(&self, kubeconfig: &Path, flags: &[&str]) -> Result<()> {
        let [config, key] = ["json", "key"].map(|end| format!("{ROOT}/delivery-{}.{end}", self.port));
        std::fs::write(&config, self.config.to_string())?;
        std::fs::write(&key, "the key of the keyed hash in tests")?;
        let log = std::fs::File::options().create(true).append(true).open(self.log_file())?;
        let mut command = Command::new(executable()?);
        command
            .args(["server", "--roles=packages,migrations", "-v", "--config", &config, "--key-file", &key])
            .args(flags);
        // A busy machine must not cost a leader its Lease, and no test may pass by outwaiting one.
        command.args(["--leader-elect-lease-duration=1h", "--leader-elect-renew-deadline=30m"]);
        command.arg(format!("--metrics-addr=127.0.0.1:{}", self.port)).arg("--kubeconfig").arg(kubeconfig);
        command.stdin(Stdio::null()).stdout(log.try_clone()?).stderr(log).kill_on_drop(true);
        *self.child.lock().await = Some(command.spawn()?);
        Ok(())
    }

    pub async fn is_ready(&self) -> bool {
        process::answers(&format!("http://127.0.0.1:{}/readyz", self.port)).await
    }

    pub async fn ready(&self) -> Result<()> {
        let look = async || {
            let ended = self.child.lock().await.as_mut().context("it was not started")?.try_wait()?;
            ensure!(ended.is_some() || self.is_ready().await, "{}", self.log()?);
            Ok(ended)
        };
        let ended = eventually("the server is ready", look).await?;
        ensure!(ended.is_none(), "the server has ended:\n{}", self.log()?);
        Ok(())
    }

    pub async fn stop(&self, signal: rustix::process::Signal) -> Result<std::process::ExitStatus> {
        let mut child = self.child.lock().await.take().context("it does not run")?;
        if let Some(pid) = child.id().and_then(|id| rustix::process::Pid::from_raw(id.cast_signed())) {
            rustix::process::kill_process(pid, signal)?;
        }
        Ok(in_time("the server ends", child.wait()).await??)
    }

    pub fn log(&self) -> Result<String> {
        Ok(std::fs::read_to_string(self.log_file())?)
    }

    fn log_file(&self) -> String {
        format!("{ROOT}/logs/delivery-{}.log", self.port)
    }
}

/// What the executable left behind.
#[derive(Debug)]
pub struct Run {
    pub code: i32,
    pub out: String,
    pub err: String,
}

/// A cluster with delivery.
pub struct Delivery {
    client: Client,
    server: Arc<Server>,
    _turn: SemaphorePermit<'static>,
}

impl Delivery {
    /// With the server that tests share.
    pub async fn shared(cluster: &Cluster) -> Result<Self> {
        let _turn = TURN.acquire().await?;
        let mut shared = SHARED.lock().await;
        if let Some(server) = shared.clone() {
            return Ok(Self { client: cluster.client(), server, _turn });
        }
        let server = Arc::new(Server::new(json!({"registries": {"http": [REGISTRY]}})));
        let delivery = Self { client: cluster.client(), server, _turn };
        delivery.clear().await?;
        delivery.install().await?;
        delivery.start().await?;
        *shared = Some(Arc::clone(&delivery.server));
        Ok(delivery)
    }

    /// With a server of its own, and without the custom resources of earlier tests.
    pub async fn alone(cluster: &Cluster, config: Value) -> Result<Self> {
        let delivery = Self { server: Arc::new(Server::new(config)), ..Self::stopped(cluster).await? };
        delivery.install().await?;
        delivery.start().await?;
        Ok(delivery)
    }

    /// Without a server and without custom resources.
    pub async fn stopped(cluster: &Cluster) -> Result<Self> {
        let _turn = TURN.acquire_many(SEATS).await?;
        if let Some(server) = SHARED.lock().await.take() {
            server.stop(rustix::process::Signal::KILL).await?;
        }
        let delivery = Self { client: cluster.client(), server: Arc::new(Server::new(json!({}))), _turn };
        delivery.clear().await?;
        Ok(delivery)
    }

    async fn clear(&self) -> Result<()> {
        let free = Patch::Merge(json!({"metadata": {"finalizers": null}}));
        for kind in ["PackageDeployment", "PostgresMigration", "ClickHouseMigration", "DataSet", "Store", "Cell"] {
            // The kind may not be defined, and an object may go by itself.
            for object in self.objects(kind, "").list(&ListParams::default()).await.into_iter().flatten() {
                let api = self.objects(kind, &object.namespace().unwrap_or_default());
                let _ = api.delete(&object.name_any(), &DeleteParams::background()).await;
                if !object.finalizers().is_empty() {
                    let _ = api.patch(&object.name_any(), &PatchParams::default(), &free).await;
                }
            }
        }
        Ok(())
    }

    /// Applies the definitions, and the account and roles of the profile `delivery`.
    pub async fn install(&self) -> Result<()> {
        static RIGHTS: OnceCell<Vec<Value>> = OnceCell::const_new();
        for object in RIGHTS.get_or_try_init(|| Box::pin(self.exported_rights())).await? {
            self.put("", object).await?;
        }
        self.define(&definitions::installed()).await
    }

    async fn exported_rights(&self) -> Result<Vec<Value>> {
        let folder = format!("{ROOT}/delivery-export");
        let run =
            self.bko(&["export", "--format=plain", "--profile=delivery", "--image=i:1", "--dir", &folder]).await?;
        ensure!(run.code == 0, "{run:?}");
        let mut files = std::fs::read_dir(folder)?.map(|file| Ok(file?.path())).collect::<Result<Vec<_>>>()?;
        files.retain(|file| file.extension().is_some_and(|extension| extension == "yaml"));
        files.sort();
        let mut objects = Vec::new();
        for file in files {
            for object in yaml::documents::<Value>(&std::fs::read_to_string(file)?) {
                objects.push(object?);
            }
        }
        objects
            .retain(|it| it["metadata"]["name"] == MANAGER && it["kind"] != "Deployment" && it["kind"] != "ConfigMap");
        Ok(objects)
    }

    pub async fn define(&self, definitions: &[Value]) -> Result<()> {
        for definition in definitions {
            let name = definition["metadata"]["name"].as_str().context("no name")?;
            if self.get("CustomResourceDefinition", "", name).await?.is_null() {
                self.put("", definition).await?;
                let api = self.objects(definition["spec"]["names"]["kind"].as_str().context("no kind")?, "");
                eventually(name, async || Ok(api.list(&ListParams::default()).await?)).await?;
            }
        }
        Ok(())
    }

    /// A kubeconfig of the server's account in this namespace.
    pub async fn account(&self, namespace: &str) -> Result<PathBuf> {
        let path = format!("/api/v1/namespaces/{namespace}/serviceaccounts/{MANAGER}/token");
        let request = http::Request::post(path).header("content-type", "application/json");
        let token: Value = self.client.request(request.body(br#"{"spec":{}}"#.to_vec())?).await?;
        let mut config: Value = yaml::from_str(&std::fs::read_to_string(KUBECONFIG)?)?;
        config["users"][0]["user"] = json!({"token": token["status"]["token"]});
        let file = PathBuf::from(format!("{ROOT}/{namespace}.kubeconfig"));
        std::fs::write(&file, config.to_string())?;
        Ok(file)
    }

    /// Starts the server, without an election, so that it need not outwait a killed one.
    pub async fn start(&self) -> Result<()> {
        self.start_through(&self.account(NAMESPACE).await?).await
    }

    pub async fn start_through(&self, kubeconfig: &Path) -> Result<()> {
        self.server.spawn(kubeconfig, &["--leader-elect=false"]).await?;
        self.server.ready().await
    }

    pub async fn kill(&self) -> Result<()> {
        self.server.stop(rustix::process::Signal::KILL).await.map(drop)
    }

    pub fn log(&self) -> Result<String> {
        self.server.log()
    }

    pub async fn metrics(&self) -> Result<String> {
        process::get(&format!("http://127.0.0.1:{}/metrics", self.server.port)).await
    }

    pub fn client(&self) -> Client {
        self.client.clone()
    }

    pub fn api<K>(&self, namespace: &str) -> Api<K>
    where
        K: kube::Resource<Scope = k8s_openapi::NamespaceResourceScope, DynamicType = ()>,
    {
        Api::namespaced(self.client(), namespace)
    }

    /// The objects of a kind; with an empty namespace, those of the whole cluster.
    pub fn objects(&self, kind: &str, namespace: &str) -> Api<DynamicObject> {
        let version = match kind {
            "PackageDeployment" | "Cell" | "Store" | "DataSet" => API_VERSION,
            "ClickHouseMigration" | "PostgresMigration" => API_VERSION,
            "Job" | "CronJob" => "batch/v1",
            "Deployment" | "ReplicaSet" => "apps/v1",
            "HorizontalPodAutoscaler" => "autoscaling/v2",
            "Lease" => "coordination.k8s.io/v1",
            "CustomResourceDefinition" => "apiextensions.k8s.io/v1",
            _ if kind.contains("Role") => "rbac.authorization.k8s.io/v1",
            _ => "v1",
        };
        self.versioned(version, kind, namespace)
    }

    fn versioned(&self, version: &str, kind: &str, namespace: &str) -> Api<DynamicObject> {
        let (group, version) = version.split_once('/').unwrap_or(("", version));
        let resource = ApiResource::from_gvk(&GroupVersionKind::gvk(group, version, kind));
        let is_global =
            matches!(kind, "Cell" | "Namespace" | "CustomResourceDefinition") || kind.starts_with("Cluster");
        if namespace.is_empty() || is_global {
            Api::all_with(self.client(), &resource)
        } else {
            Api::namespaced_with(self.client(), namespace, &resource)
        }
    }

    /// A restricted namespace.
    pub async fn namespace(&self, name: &str) -> Result<()> {
        let metadata = json!({"name": name, "labels": {"pod-security.kubernetes.io/enforce": "restricted"}});
        self.put("", &json!({"apiVersion": "v1", "kind": "Namespace", "metadata": metadata})).await?;
        self.until("ServiceAccount", name, "default", "there", Value::is_object).await.map(drop)
    }

    /// A namespace, the server's rights in it, and a Cell of the same name.
    pub async fn cell(&self, name: &str) -> Result<()> {
        self.namespace(name).await?;
        for object in rights::grant(name, name, NAMESPACE) {
            self.put(name, &object).await?;
        }
        self.put("", &resource("Cell", name, json!({"namespace": name}))).await.map(drop)
    }

    /// Applies YAML documents. Those without a namespace go to this one.
    pub async fn apply(&self, namespace: &str, documents: &str) -> Result<()> {
        for document in yaml::documents::<Value>(documents) {
            match document? {
                Value::Null => {}
                object => drop(self.put(namespace, &object).await?),
            }
        }
        Ok(())
    }

    /// Applies one object, and returns what the API server has made of it.
    pub async fn put(&self, namespace: &str, object: &Value) -> Result<Value> {
        let text = |pointer| object.pointer(pointer).and_then(Value::as_str);
        let (Some(version), Some(kind), Some(name)) = (text("/apiVersion"), text("/kind"), text("/metadata/name"))
        else {
            bail!("no object: {object}");
        };
        let api = self.versioned(version, kind, text("/metadata/namespace").unwrap_or(namespace));
        Ok(json!(api.patch(name, &PatchParams::apply("test").force(), &Patch::Apply(object)).await?))
    }

    /// Deletes an object if it is there, and waits until it is gone.
    pub async fn remove(&self, kind: &str, namespace: &str, name: &str) -> Result<()> {
        if self.get(kind, namespace, name).await?.is_object() {
            self.objects(kind, namespace).delete(name, &DeleteParams::background()).await?;
        }
        self.until(kind, namespace, name, "gone", Value::is_null).await.map(drop)
    }

    /// The object, or null.
    pub async fn get(&self, kind: &str, namespace: &str, name: &str) -> Result<Value> {
        let mut object = self.objects(kind, namespace).get_opt(name).await?;
        object.iter_mut().for_each(|object| object.metadata.managed_fields = None);
        Ok(json!(object))
    }

    pub async fn until(
        &self,
        kind: &str,
        namespace: &str,
        name: &str,
        what: &str,
        wanted: impl Fn(&Value) -> bool,
    ) -> Result<Value> {
        self.poll([kind, namespace, name], what, &wanted).await
    }

    async fn poll(
        &self,
        [kind, namespace, name]: [&str; 3],
        what: &str,
        wanted: &dyn Fn(&Value) -> bool,
    ) -> Result<Value> {
        let look = async || {
            let object = self.get(kind, namespace, name).await?;
            ensure!(wanted(&object), "it is {object}");
            Ok(object)
        };
        Box::pin(eventually(&format!("{kind} {namespace}/{name} is {what}"), look)).await
    }

    /// Waits for a condition of the current generation, and returns its message.
    pub async fn until_condition(
        &self,
        kind: &str,
        namespace: &str,
        name: &str,
        type_: &str,
        reason: &str,
    ) -> Result<String> {
        let wanted = |object: &Value| {
            object["status"]["observedGeneration"] == object["metadata"]["generation"]
                && condition(object, type_)["reason"] == reason
        };
        let object = self.until(kind, namespace, name, &format!("{type_}/{reason}"), wanted).await?;
        Ok(condition(&object, type_)["message"].as_str().unwrap_or_default().to_owned())
    }

    /// Gives a wrong write the time to happen: a second, and until the controller of `marker`'s kind has made a pass
    /// over that new object.
    pub async fn linger(&self, namespace: &str, marker: Value) -> Result<()> {
        let second = tokio::time::sleep(Duration::from_secs(1));
        let kind = marker["kind"].as_str().context("no kind")?;
        let name = marker["metadata"]["name"].as_str().context("no name")?;
        self.put(namespace, &marker).await?;
        self.until(kind, namespace, name, "judged", |object| condition(object, "Ready").is_object()).await?;
        self.remove(kind, namespace, name).await?;
        second.await;
        Ok(())
    }

    /// Runs the executable as the cluster's administrator.
    pub async fn bko(&self, arguments: &[&str]) -> Result<Run> {
        let mut command = Command::new(executable()?);
        command.args(arguments).env("KUBECONFIG", KUBECONFIG).stdin(Stdio::null()).kill_on_drop(true);
        let output = in_time(&arguments.join(" "), command.output()).await??;
        let code = output.status.code().context("ended by a signal")?;
        Ok(Run { code, out: String::from_utf8(output.stdout)?, err: String::from_utf8(output.stderr)? })
    }
}

/// One of our custom resources.
pub fn resource(kind: &str, name: &str, spec: Value) -> Value {
    json!({"apiVersion": API_VERSION, "kind": kind, "metadata": {"name": name}, "spec": spec})
}

/// An object's condition of this type, or null.
pub fn condition<'a>(object: &'a Value, type_: &str) -> &'a Value {
    let mut conditions = object["status"]["conditions"].as_array().into_iter().flatten();
    conditions.find(|condition| condition["type"] == type_).unwrap_or(&Value::Null)
}
