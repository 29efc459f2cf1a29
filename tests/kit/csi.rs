//! Storage by CSI on real nodes: the stock snapshot controller, sidecars and registrar, around the driver of
//! `tests/tools/csi`. Its volumes are XFS on loop devices and are bound to a node; its snapshots outlive the node.

use std::process::Command;

use anyhow::{Result, ensure};
use k8s_openapi::api::storage::v1::CSINode;
use kube::Api;

use crate::machine::Machine;
use crate::process::{self, Process};
use crate::tools::Tools;
use crate::{Node, ROOT, eventually};

/// The name of the StorageClass, and of the VolumeSnapshotClass.
pub const CLASS: &str = "disks";

/// The driver's files: `pvc-UID@NODE` is a volume, `snapshot-UID` a snapshot.
pub const FOLDER: &str = "/run/bko/disks";

const DRIVER: &str = "disks.bko.test";
const PROGRAMS: [&str; 4] = ["csi-disks", "snapshot-controller", "csi-node-driver-registrar", "mkfs.xfs"];

const OBJECTS: &str = "
apiVersion: storage.k8s.io/v1
kind: CSIDriver
metadata: {name: disks.bko.test}
spec: {attachRequired: false, fsGroupPolicy: File}
---
apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata: {name: disks}
provisioner: disks.bko.test
volumeBindingMode: WaitForFirstConsumer
allowVolumeExpansion: true
---
apiVersion: snapshot.storage.k8s.io/v1
kind: VolumeSnapshotClass
metadata: {name: disks}
driver: disks.bko.test
deletionPolicy: Delete
";

/// Starts all of it on the nodes that there are, for the rest of the run.
///
/// # Errors
/// `tests/tools/install.sh csi` has not run, or a node does not register the driver.
pub async fn start(nodes: &Node) -> Result<()> {
    ensure!(nodes.tools().file("snapshot-crds").is_dir(), "not installed: run `tests/tools/install.sh csi`");
    let tools = Tools::locate(&PROGRAMS)?;
    let kubectl = |arguments: &[&str]| {
        let mut command = nodes.tools().command("kubectl");
        command.args(arguments).env("KUBECONFIG", nodes.kubeconfig());
        process::combined_output(command)
    };
    let (definitions, objects) = (tools.file("snapshot-crds").display().to_string(), format!("{ROOT}/csi.yaml"));
    kubectl(&["create", "--filename", &definitions]).await?;
    std::fs::write(&objects, OBJECTS)?;
    eventually("the classes are made", async || kubectl(&["apply", "--filename", &objects]).await).await?;

    std::fs::create_dir_all(FOLDER)?;
    let socket = format!("{ROOT}/csi-controller.sock");
    Process::spawn("csi-disks", serving(tools.command("csi-disks"), &socket))?;
    let address = format!("--csi-address={socket}");
    for (program, flags) in [
        ("snapshot-controller", vec![]),
        ("csi-snapshotter", vec![&*address]),
        ("csi-resizer", vec![&*address, "--timeout=2m"]),
        ("csi-provisioner", vec![&*address, "--timeout=2m", "--strict-topology"]),
    ] {
        let mut command = tools.command(program);
        command.args(flags).arg("--retry-interval-max=5s").arg("--kubeconfig").arg(nodes.kubeconfig());
        Process::spawn(program, command)?;
    }
    for machine in nodes.machines() {
        register(nodes, &tools, &machine).await?;
    }
    Ok(())
}

fn serving(mut driver: Command, socket: &str) -> Command {
    driver.args(["-socket", socket, "-folder", FOLDER]);
    driver
}

/// Runs the driver on a machine, so that its mounts end with that.
async fn register(nodes: &Node, tools: &Tools, machine: &Machine) -> Result<()> {
    let socket = format!("{}/csi.sock", machine.folder());
    let mut driver = serving(machine.command(tools, "csi-disks"), &socket);
    driver.args(["-node", machine.name()]);
    machine.spawn("csi-disks", driver)?;
    let mut registrar = machine.command(tools, "csi-node-driver-registrar");
    registrar.args(["--csi-address", &socket, "--kubelet-registration-path", &socket, "--timeout=2m"]);
    registrar.arg(format!("--plugin-registration-path={}/plugins_registry", machine.kubelet_folder()));
    machine.spawn("csi-node-driver-registrar", registrar)?;
    eventually(&format!("{} has the driver", machine.name()), async || {
        let known = Api::<CSINode>::all(nodes.client()).get(machine.name()).await?;
        ensure!(known.spec.drivers.iter().any(|driver| driver.name == DRIVER), "it has not");
        Ok(())
    })
    .await
}
