//! The tier that has a node: pods run, services and names resolve, images are
//! pulled from a local registry.

use std::ffi::OsStr;
use std::io::Write as _;
use std::net::IpAddr;
use std::ops::Deref;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};

use anyhow::{Context, ensure};
use futures::future::try_join_all;
use k8s_openapi::api::core::v1::Pod;
use kube::Api;
use kube::api::LogParams;
use kube::runtime::wait::conditions::is_pod_running;
use tokio::sync::OnceCell;

use crate::await_condition;
use crate::cluster::Cluster;
use crate::container_runtime::ContainerRuntime;
use crate::control_plane::Flags;
use crate::image::{Archive, references};
use crate::image_audit::ImageAudit;
use crate::machine::Machine;
use crate::process::output;
use crate::tools::Tools;
use crate::{
    ADDRESS, ROOT, Tier, container_runtime, control_plane, executable, k3s, kubelet, local_volumes, network, registry,
    volumes,
};

/// The name of the node.
pub const NAME: &str = "node1";

/// Unmodified upstream BuildKit, in its rootless flavour; already imported.
pub const BUILDKIT: &str = "docker.io/moby/buildkit:v0.34.2-rootless";

pub(crate) const CONTROLLERS: &str = "--controllers=*,-node-ipam-controller,-cloud-node-lifecycle-controller";

/// A cluster with one node; [`Nodes`](crate::Nodes) has more.
pub struct Node {
    cluster: Cluster,
    /// One for each node.
    runtimes: Mutex<Vec<Arc<ContainerRuntime>>>,
    /// The archives that a later node gets too.
    imported: Mutex<Vec<PathBuf>>,
    own_image: OnceCell<String>,
    image_audit: Arc<ImageAudit>,
}

impl Deref for Node {
    type Target = Cluster;

    fn deref(&self) -> &Cluster {
        &self.cluster
    }
}

impl Tier for Node {
    const NAME: &'static str = "node";
    const PROGRAMS: &'static [&'static str] = &[
        "etcd",
        "kube-apiserver",
        "kube-controller-manager",
        "kubectl",
        "kube-scheduler",
        "kubelet",
        "kube-proxy",
        "coredns",
        "containerd",
        "ctr",
        "runc",
        "docker-registry",
        "nft",
        "iptables",
        "conntrack",
        "buildctl",
        "buildx",
    ];

    async fn start(tools: Arc<Tools>) -> anyhow::Result<Self> {
        let flags = Flags { api_server: &[], controller_manager: &[CONTROLLERS] };
        if k3s::is_chosen() {
            Self::of_k3s(tools, &flags).await
        } else {
            Self::on(tools, vec![Machine::sandbox()], &flags).await
        }
    }

    async fn after_test(&self) -> anyhow::Result<()> {
        self.image_audit.check().await
    }
}

impl Node {
    fn new(cluster: Cluster, runtimes: Vec<Arc<ContainerRuntime>>) -> Self {
        let (runtimes, image_audit) = (Mutex::new(runtimes), ImageAudit::watch(&cluster.client()));
        Self { cluster, runtimes, imported: Mutex::default(), own_image: OnceCell::new(), image_audit }
    }

    /// Starts the server that is made of the parts of k3s.
    async fn of_k3s(tools: Arc<Tools>, flags: &Flags) -> anyhow::Result<Self> {
        k3s::furnish().await?;
        let (cluster, runtime, _) = tokio::try_join!(
            Cluster::with(Arc::clone(&tools), flags),
            ContainerRuntime::start(&tools, Arc::new(Machine::sandbox())),
            registry::start(&tools)
        )?;
        control_plane::start_scheduler(&tools)?;
        runtime.imported().await?;
        let node = Self::new(cluster, vec![Arc::new(runtime)]);
        k3s::start_agent(&node).await?;
        Ok(node)
    }

    /// Gives emptied nodes every archive that they have had.
    pub(crate) async fn import_again(&self) -> anyhow::Result<()> {
        let mut archives = self.imported.lock().unwrap().clone();
        archives.extend(container_runtime::IMAGES.into_iter().chain(["pause.tar"]).map(|name| self.tools().file(name)));
        for runtime in self.runtimes() {
            try_join_all(archives.iter().map(|archive| runtime.import(archive))).await?;
        }
        Ok(())
    }

    /// Starts a cluster that has a node on each machine.
    pub(crate) async fn on(tools: Arc<Tools>, machines: Vec<Machine>, flags: &Flags) -> anyhow::Result<Self> {
        volumes::loosen_in_background()?;
        // What does not need the API server starts beside it.
        let runtimes = machines.into_iter().map(|machine| ContainerRuntime::start(&tools, Arc::new(machine)));
        let (cluster, runtimes, _) = tokio::try_join!(
            Cluster::with(Arc::clone(&tools), flags),
            try_join_all(runtimes),
            registry::start(&tools)
        )?;
        local_volumes::provision_in_background(cluster.client()).await?;
        control_plane::start_scheduler(&tools)?;
        let node = Self::new(cluster, Vec::new());
        let added = try_join_all(runtimes.into_iter().map(|runtime| node.add(runtime)));
        tokio::try_join!(added, network::start_dns(&tools, node.client()))?;
        Ok(node)
    }

    /// Makes a node of the machine that has this runtime.
    pub(crate) async fn add(&self, runtime: ContainerRuntime) -> anyhow::Result<()> {
        let (runtime, tools) = (Arc::new(runtime), self.tools());
        self.runtimes.lock().unwrap().push(Arc::clone(&runtime));
        let archives = self.imported.lock().unwrap().clone();
        try_join_all(archives.iter().map(|archive| runtime.import(archive))).await?;
        let machine = &runtime.machine;
        tokio::try_join!(kubelet::start(tools, self.client(), machine), network::start_proxy(tools, machine))?;
        runtime.imported().await
    }

    /// The machines of its nodes, also of those that were killed.
    pub fn machines(&self) -> Vec<Arc<Machine>> {
        self.runtimes.lock().unwrap().iter().map(|runtime| Arc::clone(&runtime.machine)).collect()
    }

    fn runtimes(&self) -> Vec<Arc<ContainerRuntime>> {
        self.runtimes.lock().unwrap().iter().filter(|runtime| runtime.machine.runs()).cloned().collect()
    }

    /// Imports the images of an archive into every node, and returns their references.
    ///
    /// # Errors
    /// The archive cannot be read.
    pub async fn import(&self, archive: &Path) -> anyhow::Result<Vec<String>> {
        self.imported.lock().unwrap().push(archive.to_owned());
        try_join_all(self.runtimes().iter().map(|runtime| runtime.import(archive))).await?;
        references(archive)
    }

    /// The reference of the image of the executable under test, which it makes
    /// itself; imported when a test first asks.
    ///
    /// # Errors
    /// The executable is not built, or `bko-install image` fails.
    pub async fn own_image(&self) -> anyhow::Result<&str> {
        let import = async {
            let archive = PathBuf::from(ROOT).join("bko-install.tar");
            let mut image = std::process::Command::new(executable::executable()?);
            image.args(["image", "--output"]).arg(&archive);
            output(image).await?;
            let references = self.import(&archive).await?;
            references.into_iter().next().context("the image has no reference")
        };
        self.own_image.get_or_try_init(|| import).await.map(String::as_str)
    }

    /// An archive that `make tools` made: `busybox.tar`, `buildkit-rootless.tar`.
    ///
    /// # Errors
    /// It is not there.
    pub fn archive(&self, name: &str) -> anyhow::Result<Archive> {
        let path = self.tools().file(name);
        ensure!(path.is_file(), "\"{}\" does not exist\n\nhint: run `make tools`", path.display());
        Archive::open(path)
    }

    /// `address:port` of the local registry, the same from tests, node and
    /// pods. It speaks plain HTTP and needs no login.
    pub fn registry_address(&self) -> &'static str {
        registry::address()
    }

    /// What a `buildkitd.toml` must say for BuildKit to use that registry, as
    /// for any that has no TLS.
    pub fn buildkitd_toml(&self) -> String {
        format!("[registry.\"{}\"]\n  http = true\n", registry::address())
    }

    /// Makes the node believe an authority of the registry at `HOST:PORT`.
    ///
    /// # Errors
    /// The runtime's configuration cannot be written.
    pub fn trust_registry(&self, host: &str, authority: &Path) -> anyhow::Result<()> {
        for machine in self.machines() {
            let folder = format!("{}/{host}", container_runtime::registries(&machine));
            std::fs::create_dir_all(&folder)?;
            std::fs::write(format!("{folder}/hosts.toml"), format!("[host.\"https://{host}\"]\nca = {authority:?}\n"))?;
        }
        Ok(())
    }

    /// Pushes the image of an archive as `<registry>/<name>`, and returns that reference.
    ///
    /// # Errors
    /// The registry refuses.
    pub async fn push(&self, archive: &Archive, name: &str) -> anyhow::Result<String> {
        let reference = format!("{}/{name}", registry::address());
        self.runtimes().first().context("no node runs")?.push(archive, &reference).await?;
        Ok(reference)
    }

    /// Runs a command in a pod's first container and returns its standard output.
    ///
    /// # Errors
    /// The command fails; with its standard error.
    pub async fn exec(
        &self,
        namespace: &str,
        pod: &str,
        command: impl IntoIterator<Item = impl AsRef<OsStr>>,
    ) -> anyhow::Result<String> {
        let mut kubectl = self.tools().command("kubectl");
        kubectl.args(["--namespace", namespace, "exec", pod, "--"]).args(command);
        output(kubectl).await
    }

    /// Kills one container of a pod, as nothing that it runs can prevent.
    ///
    /// # Errors
    /// It does not run.
    pub async fn kill(&self, namespace: &str, pod: &str, container: &str) -> anyhow::Result<()> {
        let pod = Api::<Pod>::namespaced(self.client(), namespace).get(pod).await?;
        let node = pod.spec.and_then(|spec| spec.node_name).unwrap_or_default();
        let runtime = self.runtimes().into_iter().find(|runtime| runtime.machine.name() == node);
        let runtime = runtime.with_context(|| format!("the pod's node \"{node}\" does not run"))?;
        let statuses = pod.status.and_then(|status| status.container_statuses).unwrap_or_default();
        let id = statuses.into_iter().find(|status| status.name == container).and_then(|status| status.container_id);
        runtime.kill(&id.with_context(|| format!("container \"{container}\" does not run"))?).await
    }

    /// What a pod's default container printed, or else its first.
    ///
    /// # Errors
    /// There is no such pod.
    pub async fn logs(&self, namespace: &str, pod: &str) -> anyhow::Result<String> {
        let pods = Api::<Pod>::namespaced(self.client(), namespace);
        let Pod { metadata, spec, .. } = pods.get(pod).await?;
        let default = metadata.annotations.and_then(|mut all| all.remove("kubectl.kubernetes.io/default-container"));
        let container = default.or_else(|| Some(spec?.containers.into_iter().next()?.name));
        Ok(pods.logs(pod, &LogParams { container, ..LogParams::default() }).await?)
    }

    /// Waits until a pod runs and passes its probes.
    ///
    /// # Errors
    /// The watch ends.
    pub async fn wait_ready(&self, namespace: &str, pod: &str) -> anyhow::Result<Pod> {
        let pods: Api<Pod> = Api::namespaced(self.client(), namespace);
        let ready = |pod: Option<&Pod>| {
            let conditions = pod.and_then(|pod| pod.status.as_ref()).and_then(|status| status.conditions.as_ref());
            conditions.is_some_and(|all| all.iter().any(|c| c.type_ == "Ready" && c.status == "True"))
        };
        await_condition(pods.clone(), pod, is_pod_running()).await?;
        await_condition(pods, pod, ready).await?.with_context(|| format!("pod \"{pod}\" is gone"))
    }

    /// Gives an address names, for everything in the sandbox that is no pod:
    /// a test that plays an off-cluster client finds a gateway so.
    ///
    /// # Errors
    /// The file cannot be written.
    pub fn add_host(&self, address: IpAddr, names: &[&str]) -> anyhow::Result<()> {
        let mut hosts = std::fs::OpenOptions::new().append(true).open("/etc/hosts")?;
        hosts.write_all(format!("{address} {}\n", names.join(" ")).as_bytes())?;
        Ok(())
    }

    /// The address of the node.
    pub fn address(&self) -> &'static str {
        ADDRESS
    }
}
