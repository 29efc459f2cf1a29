//! The real controller as a process, with no rights but those of `project`, and two real registries.
//!
//! It serves the whole cluster, so tests share it. A test that ends it is `serial`.

use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::Mutex;

use crate::cluster::KUBECONFIG;
use crate::executable::executable;
use crate::registries::{Kind, Registry};
use crate::{Cluster, ROOT, eventually, fake_kubelet, process};
use anyhow::{Context as _, Result, ensure};
use bko_apps_core::api::{API_VERSION, MANAGER, definitions};
use bko_apps_core::config::{CONFIG_MAP, Config, NAMESPACE};
use bko_apps_core::project;
use bko_registry::{Blob, Descriptor, IMAGE_MANIFEST, Manifest};
use kube::Client;
use serde_json::{Value, json};
use tokio::sync::OnceCell;

const ADMIN: &str = "127.0.0.1:23000";
const RBAC: &str = "rbac.authorization.k8s.io/v1";

/// The path of the objects of a kind; with an empty namespace, those of the whole cluster.
pub fn path(kind: &str, namespace: &str) -> String {
    let version = match kind {
        "App" | "Build" | "Release" | "Volume" | "Postgres" | "MariaDB" | "Redis" | "ObjectBucket" | "LogDrain" => {
            API_VERSION
        }
        "Rehearsal" => API_VERSION,
        "Deployment" | "StatefulSet" => "apps/v1",
        "Cluster" => "postgresql.cnpg.io/v1",
        "Job" | "CronJob" => "batch/v1",
        "NetworkPolicy" | "Ingress" => "networking.k8s.io/v1",
        "HTTPRoute" => "gateway.networking.k8s.io/v1",
        "HorizontalPodAutoscaler" => "autoscaling/v2",
        "EndpointSlice" => "discovery.k8s.io/v1",
        "Lease" => "coordination.k8s.io/v1",
        "CustomResourceDefinition" => "apiextensions.k8s.io/v1",
        _ if kind.contains("Role") => RBAC,
        _ => "v1",
    };
    let root = if version == "v1" { "api" } else { "apis" };
    let scope = if namespace.is_empty() { String::new() } else { format!("/namespaces/{namespace}") };
    let stem = kind.to_lowercase().replace("policy", "policie").replace("ingress", "ingresse");
    format!("/{root}/{version}{scope}/{}s", stem.trim_end_matches('s'))
}

/// A cluster with apps.
pub struct Platform {
    pub client: Client,
    pub config: Config,
    /// Open and without TLS, for `spec.image`.
    pub public: Registry,
    /// With the platform's authority and a password, for builds.
    pub own: Registry,
    child: Mutex<Option<Child>>,
}

impl Platform {
    pub async fn shared(cluster: &Cluster) -> Result<&'static Self> {
        static SHARED: OnceCell<Platform> = OnceCell::const_new();
        SHARED.get_or_try_init(|| Box::pin(Self::install(cluster))).await
    }

    async fn install(cluster: &Cluster) -> Result<Self> {
        let (public, own) = (Registry::start(Kind::Distribution3)?, Registry::start(Kind::Distribution2)?);
        let config = Config {
            image: "r.example/bko-install:1".into(),
            buildctl_image: "r.example/buildkit:1".into(),
            farm_url: "http://farm.example".into(),
            console_url: "https://console.example".into(),
            farm_namespaces: vec!["farm".into()],
            external_registry: own.prefix(),
            http_registries: vec![public.host()],
            max_builds: 1,
            // The tests would take such a pod for that of a build.
            standby_seconds: 0,
            git_poll_seconds: 1,
            credential_networks: vec!["127.0.0.1/32".into()],
            watch_seconds: 0,
            ..Config::default()
        };
        let platform = Self { client: cluster.client(), config, public, own, child: Mutex::default() };
        let definitions = definitions::installed();
        for definition in &definitions {
            platform.put(definition).await?;
        }
        for object in rights() {
            platform.put(&object).await?;
        }
        for plural in definitions.iter().filter_map(|definition| definition["spec"]["names"]["plural"].as_str()) {
            eventually(plural, async || platform.get(&format!("/apis/{API_VERSION}/{plural}")).await).await?;
        }
        let labels = json!({"metadata": {"labels": {"kubernetes.io/arch": "amd64"}}});
        platform.send("PATCH", &format!("/api/v1/nodes/{}", fake_kubelet::NODE), &labels).await?;
        let token = format!("{}/{MANAGER}/token", path("ServiceAccount", NAMESPACE));
        let token = platform.send("POST", &token, &json!({"spec": {"expirationSeconds": 86_400}})).await?;
        let mut kubeconfig: Value = bko_base::yaml::from_str(&std::fs::read_to_string(KUBECONFIG)?)?;
        kubeconfig["users"][0]["user"] = json!({"token": token["status"]["token"]});
        std::fs::write(Self::account(), kubeconfig.to_string())?;
        Self::write_config(&platform.config)?;
        std::fs::write(format!("{ROOT}/apps.key"), "the key of credentials in tests")?;
        platform.spawn(&Self::account(), true)?;
        platform.ready().await?;
        Ok(platform)
    }

    /// The kubeconfig of the controller's ServiceAccount.
    pub fn account() -> PathBuf {
        format!("{ROOT}/apps.kubeconfig").into()
    }

    /// For the controllers that start from now on.
    pub fn write_config(config: &Config) -> Result<()> {
        Ok(std::fs::write(format!("{ROOT}/apps.json"), json!(config).to_string())?)
    }

    /// For clients, which read it from a ConfigMap.
    pub async fn publish_config(&self) -> Result<()> {
        let metadata = json!({"name": CONFIG_MAP, "namespace": NAMESPACE});
        let data = json!({"config.json": json!(self.config).to_string()});
        self.put(&json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata, "data": data})).await.map(drop)
    }

    /// The command line of a controller.
    pub fn command(&self, kubeconfig: &Path, elects: bool, admin: &str) -> Result<Command> {
        let mut command = Command::new(executable()?);
        command.args(["server", "--roles=apps-controller", "--metrics-addr", admin]);
        command.args([format!("--config={ROOT}/apps.json"), format!("--key-file={ROOT}/apps.key")]);
        command.arg("--ca-file").arg(self.own.ca().context("no authority")?);
        command.arg("--registry-credentials").arg(self.own.docker_config().join("config.json"));
        // A busy machine must not cost a leader its Lease.
        command.args(["--leader-elect-lease-duration=1h", "--leader-elect-renew-deadline=30m"]);
        command.arg(format!("--leader-elect={elects}")).arg("--kubeconfig").arg(kubeconfig);
        Ok(command)
    }

    pub fn spawn(&self, kubeconfig: &Path, elects: bool) -> Result<()> {
        let log = std::fs::File::options().create(true).append(true).open(format!("{ROOT}/logs/apps.log"))?;
        let mut command = self.command(kubeconfig, elects, ADMIN)?;
        *self.child.lock().unwrap() = Some(command.stdin(Stdio::null()).stdout(log.try_clone()?).stderr(log).spawn()?);
        Ok(())
    }

    pub async fn ready(&self) -> Result<()> {
        let look = async || {
            ensure!(process::answers(&format!("http://{ADMIN}/readyz")).await, "{}", self.log("")?);
            Ok(())
        };
        eventually("the controller is ready", look).await
    }

    /// By SIGKILL.
    pub fn kill(&self) {
        if let Some(mut child) = self.child.lock().unwrap().take() {
            child.kill().and_then(|()| child.wait()).unwrap();
        }
    }

    /// Without an election, so that it need not outwait the one that was killed.
    pub async fn restart(&self, kubeconfig: &Path) -> Result<()> {
        self.kill();
        self.spawn(kubeconfig, false)?;
        self.ready().await
    }

    /// The lines of the controller's log that hold a text.
    pub fn log(&self, part: &str) -> Result<String> {
        let log = std::fs::read_to_string(format!("{ROOT}/logs/apps.log"))?;
        Ok(log.split_inclusive('\n').filter(|line| line.contains(part)).collect())
    }

    /// The sum of the series that begin with this text.
    pub async fn metric(&self, name: &str) -> Result<f64> {
        let text = process::get(&format!("http://{ADMIN}/metrics")).await?;
        let series = text.lines().filter(|line| line.starts_with(name));
        Ok(series.filter_map(|line| line.rsplit(' ').next()?.parse::<f64>().ok()).sum())
    }

    /// A request as the administrator. A `PATCH` merges.
    pub async fn send(&self, method: &str, path: &str, body: &Value) -> Result<Value> {
        let kind = match method {
            "PATCH" if path.contains("fieldManager") => "application/apply-patch+yaml",
            "PATCH" => "application/merge-patch+json",
            _ => "application/json",
        };
        let request = http::Request::builder().method(method).uri(path).header("content-type", kind);
        let body = if body.is_null() { Vec::new() } else { body.to_string().into() };
        let answer = Box::pin(self.client.request_text(request.body(body)?)).await;
        Ok(serde_json::from_str(&answer.with_context(|| format!("{method} {path}"))?)?)
    }

    pub async fn get(&self, path: &str) -> Result<Value> {
        self.send("GET", path, &Value::Null).await
    }

    /// Applies an object.
    pub async fn put(&self, object: &Value) -> Result<Value> {
        let text = |pointer| object.pointer(pointer).and_then(Value::as_str).unwrap_or_default();
        let all = path(text("/kind"), text("/metadata/namespace"));
        self.send("PATCH", &format!("{all}/{}?fieldManager=test&force=true", text("/metadata/name")), object).await
    }

    /// Pushes an image that runs on the node to the public registry, and returns its reference by tag.
    pub async fn image(&self, name: &str, tag: &str) -> Result<String> {
        let repository = format!("{}/{name}", self.public.prefix());
        push(&self.public, &repository, tag, "amd64", "1000").await?;
        Ok(format!("{repository}:{tag}"))
    }
}

/// Pushes an image without layers, and returns its manifest's descriptor. Each tag has a digest of its own.
pub async fn push(to: &Registry, repository: &str, tag: &str, arch: &str, user: &str) -> Result<Descriptor> {
    push_config(to, repository, tag, arch, json!({"User": user, "Cmd": ["/serve"], "Labels": {"tag": tag}})).await
}

pub async fn push_config(to: &Registry, repository: &str, tag: &str, arch: &str, config: Value) -> Result<Descriptor> {
    let config = json!({"architecture": arch, "os": "linux", "config": config}).to_string().into_bytes();
    let (client, repository) = (to.client(), repository.parse()?);
    let described = Descriptor::of("application/vnd.oci.image.config.v1+json", &config);
    client.put_blob(&repository, &described, Blob::Bytes(config.into())).await?;
    let manifest = Manifest { media_type: Some(IMAGE_MANIFEST.into()), config: Some(described), ..Manifest::default() };
    client.put_manifest(&repository, Some(tag), IMAGE_MANIFEST, manifest.to_bytes().into()).await?;
    let platform = Some(json!({"os": "linux", "architecture": arch}));
    Ok(Descriptor { platform, ..Descriptor::of(IMAGE_MANIFEST, &manifest.to_bytes()) })
}

/// The controller's account, its ClusterRole, and the Role for its Lease.
fn rights() -> Vec<Value> {
    let own = json!({"name": MANAGER, "namespace": NAMESPACE});
    let mut objects = vec![
        json!({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": NAMESPACE}}),
        json!({"apiVersion": "v1", "kind": "ServiceAccount", "metadata": own}),
    ];
    let lease: &[project::Rule] = &[("coordination.k8s.io", "leases", &["get", "list", "watch", "create", "update"])];
    for (kind, metadata, rules) in [("ClusterRole", json!({"name": MANAGER}), project::CLUSTER), ("Role", own, lease)] {
        objects.push(json!({"apiVersion": RBAC, "kind": kind, "metadata": metadata, "rules": project::rules(rules)}));
        objects.push(json!({
            "apiVersion": RBAC, "kind": format!("{kind}Binding"), "metadata": metadata,
            "roleRef": {"apiGroup": "rbac.authorization.k8s.io", "kind": kind, "name": MANAGER},
            "subjects": [{"kind": "ServiceAccount", "name": MANAGER, "namespace": NAMESPACE}],
        }));
    }
    objects
}
