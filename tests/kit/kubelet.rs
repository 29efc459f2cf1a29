//! The kubelet.

use std::path::Path;
use std::process::Command;

use k8s_openapi::api::core::v1::Node;
use kube::{Api, Client};
use serde_json::json;

use crate::host::printed;
use crate::machine::Machine;
use crate::process::START;
use crate::tools::Tools;
use crate::{Family, ROOT, container_runtime};

/// Starts the kubelet, and returns when the node is Ready.
///
/// # Errors
/// It is not in time; with the end of its log.
pub(crate) async fn start(tools: &Tools, client: Client, machine: &Machine) -> anyhow::Result<()> {
    let (name, config) = (machine.name(), format!("{}/kubelet.yaml", machine.folder()));
    // Without loop devices they stay in memory, where only a build with an optimised executable has room.
    drop(give_pods_a_disk(machine));
    std::fs::write(&config, configuration(machine).to_string())?;
    let mut command = machine.command(tools, "kubelet");
    command.args([
        &format!("--config={config}"),
        &format!("--kubeconfig={ROOT}/{name}.kubeconfig"),
        &format!("--root-dir={}", machine.kubelet_folder()),
        &format!("--node-ip={}", machine.address()),
        &format!("--hostname-override={name}"),
    ]);
    let kubelet = machine.spawn("kubelet", command)?;
    kubelet.wait_until(START, async || is_ready(client.clone(), name).await.unwrap_or_default()).await
}

/// In memory, an `emptyDir` counts against its pod's limit, and a build's pod copies our executable into one.
/// The file loses its name once it is mounted, and so ends with the sandbox.
fn give_pods_a_disk(machine: &Machine) -> anyhow::Result<()> {
    let pods = Path::new(&machine.kubelet_folder()).join("pods");
    if pods.exists() {
        return Ok(());
    }
    std::fs::create_dir_all(&pods)?;
    // That folder is the machine's own.
    let image = format!("{ROOT}/keep/{}-pods.img", machine.name());
    let mount = || {
        std::fs::File::create(&image)?.set_len(16 << 30)?;
        printed(Command::new("mkfs.ext4").args(["-q", "-O", "^has_journal", &image]).output()?)?;
        printed(Command::new("mount").args(["-o", "loop,nobarrier,noinit_itable", &image]).arg(&pods).output()?)?;
        // The kubelet would take it for a pod.
        anyhow::Ok(std::fs::remove_dir(pods.join("lost+found"))?)
    };
    let mounted = mount();
    std::fs::remove_file(&image)?;
    mounted
}

pub(crate) async fn is_ready(client: Client, name: &str) -> kube::Result<bool> {
    let node = Api::<Node>::all(client).get_status(name).await?;
    let conditions = node.status.and_then(|status| status.conditions).unwrap_or_default();
    Ok(conditions.iter().any(|condition| condition.type_ == "Ready" && condition.status == "True"))
}

fn configuration(machine: &Machine) -> serde_json::Value {
    let (pki, name, folder) = (format!("{ROOT}/pki"), machine.name(), machine.folder());
    json!({
        "apiVersion": "kubelet.config.k8s.io/v1beta1",
        "kind": "KubeletConfiguration",
        // Kubernetes 1.34 takes two of the fields below only with these.
        "featureGates": {"KubeletCrashLoopBackOffMax": true, "KubeletEnsureSecretPulledImages": true},
        "address": machine.address(),
        "authentication": {
            "anonymous": {"enabled": false},
            "webhook": {"enabled": true},
            "x509": {"clientCAFile": format!("{pki}/ca.crt")},
        },
        "authorization": {"mode": "Webhook"},
        "tlsCertFile": format!("{pki}/{name}.crt"),
        "tlsPrivateKeyFile": format!("{pki}/{name}.key"),
        "clusterDNS": [Family::chosen().dns_service()],
        "clusterDomain": "cluster.local",
        "resolvConf": "",
        "containerRuntimeEndpoint": format!("unix://{}", container_runtime::socket(machine)),
        "volumePluginDir": format!("{folder}/volume-plugins"),
        "podLogsDir": format!("{}/pod-logs", machine.disk()),
        "cgroupRoot": machine.cgroup(),
        "cgroupDriver": "cgroupfs",
        "failCgroupV1": false,
        "singleProcessOOMKill": true,
        "enforceNodeAllocatable": [],
        "failSwapOn": false,
        // The machine's disk is not the cluster's to guard.
        "evictionHard": {
            "memory.available": "1Mi", "nodefs.available": "0%", "nodefs.inodesFree": "0%", "imagefs.available": "0%",
        },
        "imageGCHighThresholdPercent": 100,
        "imageGCLowThresholdPercent": 99,
        // Imported images would have to be pulled as soon as one with the same
        // content was pulled under another name.
        "imagePullCredentialsVerificationPolicy": "NeverVerify",
        "makeIPTablesUtilChains": false,
        // It is also how long the kubelet waits for an answer about its Lease, which it renews every four seconds.
        "nodeStatusUpdateFrequency": if machine.is_sandbox() { "2s" } else { "8s" },
        "nodeLeaseDurationSeconds": if machine.is_sandbox() { 40 } else { 16 },
        // Else the node is written at each update.
        "nodeStatusReportFrequency": "5m",
        // Tests kill containers; minutes of back-off would follow.
        "crashLoopBackOff": {"maxContainerRestartPeriod": "1s"},
    })
}
