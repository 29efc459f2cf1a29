//! A [`Node`] made of the parts of k3s, on a small server. `tests/k3s` has their settings, and lists the differences.
//!
//! One cgroup holds Kubernetes and its pods, and one disk all that they store. Tests, their servers and the local
//! registry are outside of both.

mod bare;
mod settings;
mod traefik;

use std::process::Command;
use std::sync::OnceLock;

use anyhow::{Context as _, Result, ensure};
use k8s_openapi::api::core::v1;
use kube::Api;
use kube::api::{Patch, PatchParams};
use serde_json::{Value, json};
use tokio::net::UnixStream;

pub use self::bare::{BareServer, RELEASE};
use self::settings::Settings;
pub use self::traefik::add_traefik;
use crate::machine::Machine;
use crate::node::NAME;
use crate::process::{Process, START, answers, output};
use crate::{ADDRESS, Family, Node, ROOT, container_runtime, control_plane, eventually, registry, repository, sandbox};

/// The size of the server's disk, unless a test chooses another [`Size`].
pub const DISK: u64 = 8 << 30;
/// Where the disk is mounted.
pub const DATA: &str = "/var/lib/rancher/k3s";
/// Where containerd looks for registries.
pub const REGISTRIES: &str = "/var/lib/rancher/k3s/agent/etc/containerd/certs.d";
/// Has a folder for each volume.
pub const STORAGE: &str = "/var/lib/rancher/k3s/storage";
pub const KUBECONFIG: &str = "/etc/rancher/k3s/k3s.yaml";
/// For a user's search path: `k3s`, and a `kubectl` that finds the kubeconfig.
pub const BIN: &str = "/run/bko/k3s/bin";
/// An address of the sandbox that policies take for one of the internet. The node's own is closed to users' code.
pub const OUTSIDE: &str = "198.51.100.1";

/// What k3s has in one process or starts itself, in the order of a start.
const PROGRAMS: [&str; 8] = [
    "kine",
    "kube-apiserver",
    "containerd",
    "kube-controller-manager",
    "kube-scheduler",
    "kubelet",
    "kube-proxy",
    "kube-router",
];
/// Where the programs of the node begin in [`PROGRAMS`].
const AGENT: usize = 5;

/// A server's memory and disk, in bytes.
#[derive(Clone, Copy, Debug)]
pub struct Size {
    pub memory: u64,
    pub disk: u64,
}

impl Default for Size {
    fn default() -> Self {
        Self { memory: 4 << 30, disk: DISK }
    }
}

static CHOSEN: OnceLock<Size> = OnceLock::new();

/// Makes the node of this program the k3s node. Call it before [`enter`](crate::enter); a test says
/// [`on_k3s`](crate::Test::on_k3s) instead.
pub fn choose() {
    choose_size(Size::default());
}

/// Chooses the k3s node with a server of this size. The first choice stays.
pub fn choose_size(size: Size) {
    CHOSEN.get_or_init(|| size);
}

pub fn is_chosen() -> bool {
    CHOSEN.get().is_some()
}

/// The one of two things that suits the node.
pub(crate) fn pick<T>(plain: T, k3s: T) -> T {
    if is_chosen() { k3s } else { plain }
}

fn script(arguments: &[&str]) -> Command {
    let mut command = Command::new(repository().join("tests/k3s/server.sh"));
    command.args(arguments);
    command
}

/// Prepares the sandbox, before any program starts.
pub(crate) async fn furnish() -> Result<()> {
    ensure!(Family::chosen() == Family::V4, "the k3s node has only IPv4");
    let Size { memory, disk } = CHOSEN.get().context("the k3s node is not chosen")?;
    output(script(&["furnish", &memory.to_string(), &disk.to_string()])).await?;
    configure()
}

/// Writes what the server's owner would have set before k3s first starts.
fn configure() -> Result<()> {
    std::fs::write(settings::FILE, "disable: [traefik]\n")?;
    mirror_docker_hub()
}

/// An image that the kubelet has collected comes back, if a test has pushed it to the local registry.
fn mirror_docker_hub() -> Result<()> {
    std::fs::create_dir_all(format!("{REGISTRIES}/docker.io"))?;
    let mirror = format!("[host.\"http://{}\"]\ncapabilities = [\"pull\", \"resolve\"]\n", registry::address());
    Ok(std::fs::write(format!("{REGISTRIES}/docker.io/hosts.toml"), mirror)?)
}

/// The flag of `ctr images import` that pins a stand-in for a stock image, which a real server would pull again.
/// Pinning the platform's own image is left to the product.
pub(crate) fn import_flag(archive: &std::path::Path) -> Option<&'static str> {
    let is_ours = || crate::image::references(archive).is_ok_and(|all| all.iter().any(|it| it.contains("bko-install")));
    (is_chosen() && !is_ours()).then_some("--label=io.cri-containerd.pinned=pinned")
}

/// The command for a program that belongs to the server, if this is one.
pub(crate) fn command(name: &str) -> Option<Command> {
    (is_chosen() && PROGRAMS.contains(&name)).then(|| script(&["run", name]))
}

/// Starts some of the [`PROGRAMS`] in turn, each with the flags that it had before.
async fn start(node: &Node, programs: &[&str]) -> Result<()> {
    let (client, socket) = (node.client(), container_runtime::socket(&Machine::sandbox()));
    for &name in programs {
        let mut command = script(&["run", name]);
        if name == "kubelet" {
            let settings = Settings::read()?;
            command.args(settings.values("kubelet-arg").map(|flag| format!("--{}", flag.trim_start_matches("--"))));
        } else {
            command.args(std::fs::read_to_string(format!("{ROOT}/k3s/{name}.flags")).unwrap_or_default().lines());
        }
        // The later programs would end without these.
        let serves = async || match name {
            "kube-apiserver" => control_plane::is_ready(&client).await,
            "containerd" => UnixStream::connect(&socket).await.is_ok(),
            "kubelet" => answers("http://127.0.0.1:10248/healthz").await && nodes(node).get(NAME).await.is_ok(),
            _ => true,
        };
        Process::spawn(name, command)?.wait_until(START, serves).await?;
    }
    Ok(())
}

/// Starts the node and the pods of k3s, once the control plane runs and containerd has its images.
pub(crate) async fn start_agent(node: &Node) -> Result<()> {
    write_kubeconfig(node)?;
    start(node, &PROGRAMS[AGENT..]).await?;
    let metadata = json!({
        "labels": {"node.kubernetes.io/instance-type": "k3s", "node-role.kubernetes.io/control-plane": "true"},
        "annotations": {"k3s.io/hostname": NAME, "k3s.io/internal-ip": ADDRESS},
    });
    patch(node, json!({"metadata": metadata, "spec": {"podCIDR": Machine::sandbox().pods()}})).await?;
    follow_settings(node).await?;
    output(script(&["deploy"])).await.map(drop)
}

/// A command may read the file meanwhile, so it is replaced by a rename.
fn write_kubeconfig(node: &Node) -> Result<()> {
    let new = format!("{KUBECONFIG}.new");
    std::fs::copy(node.kubeconfig(), &new)?;
    Ok(std::fs::rename(new, KUBECONFIG)?)
}

/// Does what k3s itself does with its configuration at a start.
async fn follow_settings(node: &Node) -> Result<()> {
    let settings = Settings::read()?;
    if settings.values("disable").any(|addon| addon == "traefik") {
        traefik::remove(node).await?;
    }
    let arguments = json!(settings.arguments()).to_string();
    patch(node, json!({"metadata": {"annotations": {"k3s.io/node-args": arguments}}})).await
}

fn nodes(node: &Node) -> Api<v1::Node> {
    Api::all(node.client())
}

async fn patch(node: &Node, change: Value) -> Result<()> {
    nodes(node).patch(NAME, &PatchParams::default(), &Patch::Merge(change)).await?;
    Ok(())
}

/// Kills every process of Kubernetes and of the pods, removes what only memory held, and starts Kubernetes again.
/// What was written counts as flushed. Afterwards [`control_plane`](crate::Cluster::control_plane) has no process.
///
/// # Errors
/// A program does not start.
pub async fn restart(node: &Node) -> Result<()> {
    ensure!(is_chosen(), "only the k3s node can be restarted");
    output(script(&["halt"])).await?;
    start(node, &PROGRAMS).await?;
    follow_settings(node).await
}

/// Starts the parts that have ended by themselves, as systemd restarts k3s. The pods keep running.
///
/// # Errors
/// A program does not start.
pub async fn restart_ended(node: &Node) -> Result<()> {
    for name in PROGRAMS {
        if output(script(&["runs", name])).await.is_err() {
            start(node, &[name]).await?;
        }
    }
    Ok(())
}

/// Lets changed settings take effect, as `systemctl restart k3s` does. The pods keep running.
///
/// # Errors
/// The kubelet refuses its settings.
pub async fn reload(node: &Node) -> Result<()> {
    let heartbeat = async || {
        let conditions = nodes(node).get(NAME).await?.status.and_then(|status| status.conditions).unwrap_or_default();
        let ready = conditions.into_iter().find(|it| it.type_ == "Ready" && it.status == "True");
        ready.and_then(|it| it.last_heartbeat_time).context("the node is not ready")
    };
    output(script(&["stop", "kubelet"])).await?;
    let before = heartbeat().await?;
    start(node, &["kubelet"]).await?;
    follow_settings(node).await?;
    eventually("the new kubelet has reported its capacity", async || {
        ensure!(heartbeat().await? != before, "the report is the old one");
        Ok(())
    })
    .await
}

/// Replaces the server by an empty one with the same address and kubeconfig. It gets the images that tests imported.
///
/// # Errors
/// A program does not start.
pub async fn reinstall(node: &Node) -> Result<()> {
    ensure!(is_chosen(), "only the k3s node can be reinstalled");
    output(script(&["halt"])).await?;
    output(script(&["erase"])).await?;
    configure()?;
    start_on_an_empty_disk(node).await?;
    start_agent(node).await
}

/// Starts the control plane and containerd, which gets the images that tests imported.
async fn start_on_an_empty_disk(node: &Node) -> Result<()> {
    container_runtime::configure(&Machine::sandbox())?;
    start(node, &PROGRAMS[..AGENT]).await?;
    node.import_again().await
}

/// The cgroups of the server in which the kernel has killed a process for lack of memory. That of a pod has the pod's
/// UID in its path, and ends with the pod.
///
/// # Errors
/// The node is another.
pub async fn oom_kills() -> Result<Vec<String>> {
    Ok(output(script(&["oom-kills"])).await?.lines().map(str::to_owned).collect())
}

/// In bytes.
#[derive(Clone, Copy, Debug)]
pub struct Usage {
    /// What Kubernetes and the pods hold, without the cache of files.
    pub memory: u64,
    pub free_disk: u64,
}

/// What the server uses now.
///
/// # Errors
/// The node is another.
pub fn usage() -> Result<Usage> {
    let read = |hierarchy| std::fs::read_to_string(format!("{hierarchy}/{}/memory.stat", sandbox::cgroup()));
    let (table, keys) = match read("/sys/fs/cgroup") {
        Ok(table) => (table, ["anon", "shmem"]),
        Err(_) => (read("/sys/fs/cgroup/memory")?, ["total_rss", "total_shmem"]),
    };
    let rows = table.lines().filter_map(|line| line.split_once(' ')).filter(|(key, _)| keys.contains(key));
    let memory = rows.map(|(_, bytes)| bytes.parse::<u64>()).sum::<Result<u64, _>>()?;
    let disk = rustix::fs::statvfs(STORAGE).context("the node has no disk of its own")?;
    Ok(Usage { memory, free_disk: disk.f_bavail * disk.f_frsize })
}
