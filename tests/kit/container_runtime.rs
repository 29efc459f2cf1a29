//! containerd, with a pod network of one bridge.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::{Arc, Mutex};

use anyhow::Context;
use serde_json::json;
use tokio::net::UnixStream;
use tokio::task::JoinHandle;

use crate::image::Archive;
use crate::machine::Machine;
use crate::process::{START, output};
use crate::tools::Tools;
use crate::{Family, k3s, registry};

/// Where containerd listens.
pub(crate) fn socket(machine: &Machine) -> String {
    format!("{}/containerd/containerd.sock", machine.folder())
}

/// Where it looks for registries, as the sandbox sees that.
pub(crate) fn registries(machine: &Machine) -> String {
    k3s::pick(format!("{}/containerd/registries", machine.folder()), k3s::REGISTRIES.to_owned())
}

/// `FOLDER` and `DISK` stand for the machine's, and `REGISTRIES` for the folder of each `hosts.toml`.
const CONFIG: &str = r#"
version = 2
root = "DISK/containerd/root"
state = "FOLDER/containerd/state"
[grpc]
  address = "FOLDER/containerd/containerd.sock"
[plugins."io.containerd.internal.v1.opt"]
  path = "FOLDER/containerd/opt"
[plugins."io.containerd.grpc.v1.cri"]
  # Raising the score of others is forbidden in most containers that tests run in.
  restrict_oom_score_adj = true
  sandbox_image = "registry.k8s.io/pause:3.10"
  [plugins."io.containerd.grpc.v1.cri".registry]
    config_path = "REGISTRIES"
  [plugins."io.containerd.grpc.v1.cri".cni]
    bin_dir = "/usr/lib/cni"
    conf_dir = "FOLDER/cni"
  [plugins."io.containerd.grpc.v1.cri".containerd.runtimes.runc]
    runtime_type = "io.containerd.runc.v2"
    [plugins."io.containerd.grpc.v1.cri".containerd.runtimes.runc.options]
      SystemdCgroup = false
"#;

/// The archives that every node gets beside the pause image.
pub(crate) const IMAGES: [&str; 2] = ["busybox.tar", "buildkit-rootless.tar"];

/// A running containerd.
pub struct ContainerRuntime {
    pub(crate) machine: Arc<Machine>,
    control: PathBuf,
    /// The images of every run, imported while the rest starts.
    importing: Mutex<Option<JoinHandle<anyhow::Result<()>>>>,
}

impl ContainerRuntime {
    /// Starts it, with the pause image; [`imported`](Self::imported) waits for the others.
    ///
    /// # Errors
    /// It does not listen; with the end of its log.
    pub async fn start(tools: &Tools, machine: Arc<Machine>) -> anyhow::Result<Self> {
        configure(&machine)?;
        let mut command = machine.command(tools, "containerd");
        if !k3s::is_chosen() {
            command.arg(format!("--config={}/containerd/config.toml", machine.folder()));
        }
        let listens = async || UnixStream::connect(socket(&machine)).await.is_ok();
        machine.spawn("containerd", command)?.wait_until(START, listens).await?;
        let control = k3s::pick(tools.command("ctr").get_program().into(), tools.file("../k3s/ctr"));
        let runtime = Self { machine, control, importing: Mutex::default() };
        runtime.import(&tools.file("pause.tar")).await?;
        let rest = IMAGES.map(|name| runtime.import_command(&tools.file(name)));
        let importing = tokio::spawn(async {
            for command in rest {
                output(command).await?;
            }
            Ok(())
        });
        *runtime.importing.lock().unwrap() = Some(importing);
        Ok(runtime)
    }

    /// Waits until the images of every run are there.
    ///
    /// # Errors
    /// One could not be imported.
    pub async fn imported(&self) -> anyhow::Result<()> {
        let importing = self.importing.lock().unwrap().take();
        if let Some(importing) = importing {
            importing.await?.context("importing images")?;
        }
        Ok(())
    }

    /// Imports the images of an archive.
    ///
    /// # Errors
    /// The archive cannot be read.
    pub async fn import(&self, archive: &Path) -> anyhow::Result<()> {
        output(self.import_command(archive)).await.map(drop)
    }

    /// Pushes the image of an archive to the local registry.
    ///
    /// # Errors
    /// The registry refuses.
    pub async fn push(&self, archive: &Archive, reference: &str) -> anyhow::Result<()> {
        self.import(archive.path()).await?;
        let mut push = self.control();
        push.args(["images", "push", "--plain-http", reference, archive.reference()]);
        output(push).await?;
        Ok(())
    }

    /// Ends a container's processes by SIGKILL, as its name in a pod's status says.
    ///
    /// # Errors
    /// There is no such container.
    pub async fn kill(&self, container_id: &str) -> anyhow::Result<()> {
        let mut kill = self.control();
        kill.args(["tasks", "kill", "--signal=SIGKILL", container_id.trim_start_matches("containerd://")]);
        output(kill).await?;
        Ok(())
    }

    fn import_command(&self, archive: &Path) -> Command {
        let mut command = self.control();
        command.args(["images", "import"]).args(k3s::import_flag(archive)).arg(archive);
        command
    }

    fn control(&self) -> Command {
        let mut command = Command::new(&self.control);
        command.args(["--address", &socket(&self.machine), "--namespace", "k8s.io"]);
        command
    }
}

pub(crate) fn configure(machine: &Machine) -> anyhow::Result<()> {
    let (folder, registry) = (machine.folder(), registry::address());
    let hosts = format!("{}/{registry}", registries(machine));
    std::fs::create_dir_all(&hosts)?;
    let plain_http = format!("[host.\"http://{registry}\"]\ncapabilities = [\"pull\", \"resolve\"]\n");
    std::fs::write(format!("{hosts}/hosts.toml"), plain_http)?;
    // Each machine has its own folder at the sandbox's path.
    let config = CONFIG.replace("REGISTRIES", &registries(&Machine::sandbox())).replace("DISK", &machine.disk());
    std::fs::create_dir_all(format!("{folder}/containerd"))?;
    std::fs::write(format!("{folder}/containerd/config.toml"), config.replace("FOLDER", &folder))?;
    let bridge = json!({
        "type": "bridge", "bridge": "cni0", "isGateway": true, "ipMasq": false, "hairpinMode": true,
        "ipam": {
            "type": "host-local", "dataDir": format!("{folder}/ipam"),
            "ranges": [[{"subnet": machine.pods()}]], "routes": [{"dst": Family::chosen().pick("0.0.0.0/0", "::/0")}],
        },
    });
    let ports = json!({"type": "portmap", "capabilities": {"portMappings": true}});
    let network = json!({"cniVersion": "0.4.0", "name": "pods", "plugins": [bridge, ports]});
    std::fs::create_dir_all(format!("{folder}/cni"))?;
    std::fs::write(format!("{folder}/cni/10-pods.conflist"), network.to_string())?;
    Ok(())
}
