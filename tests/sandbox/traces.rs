//! What a run could leave on a machine.

use std::collections::BTreeSet;
use std::path::Path;

/// What the programs of a cluster make when nobody stops them.
const FILES: &[&str] = &[
    "/etc/cni",
    "/opt/cni",
    "/opt/containerd",
    "/run/bko",
    "/run/containerd",
    "/run/netns",
    "/run/runc",
    "/tmp/hostpath_pv",
    "/var/lib/cni",
    "/var/lib/containerd",
    "/var/lib/kubelet",
    "/var/lib/kube-proxy",
    "/var/log/containers",
    "/var/log/pods",
];

/// Words in the mounts that they make.
const MOUNTS: &[&str] = &["/run/bko", "kubelet", "containerd", "hostpath_pv", "overlay"];

/// Beginnings of the names of the network devices that they make.
const DEVICES: &[&str] = &["eth0p", "cni", "veth"];

/// The beginning of the name of the file that holds a sandbox's disk.
const DISK: &str = "sandbox-disk.";

/// Mounts, cgroups, disks, network devices and files, as they are at one moment.
#[derive(Debug)]
pub(crate) struct Traces(BTreeSet<String>);

impl Traces {
    /// Looks at the machine, from outside of any sandbox.
    pub(crate) fn of_machine() -> Self {
        let mut found: BTreeSet<String> =
            FILES.iter().filter(|file| Path::new(file).exists()).map(|file| (*file).to_owned()).collect();
        let mounts = std::fs::read_to_string("/proc/self/mountinfo").unwrap_or_default();
        let ours = |mount: &&str| MOUNTS.iter().any(|word| mount.contains(word));
        found.extend(mounts.lines().filter(ours).map(|mount| format!("mount {mount}")));
        let ours = |device: &String| DEVICES.iter().any(|name| device.starts_with(name));
        found.extend(names("/sys/class/net").filter(ours).map(|device| format!("device {device}")));
        let file_of = |device: String| std::fs::read_to_string(format!("/sys/block/{device}/loop/backing_file")).ok();
        let files = names("/sys/block").filter_map(file_of).chain(names(bko_testkit::executable::target()));
        found.extend(files.filter(|file| file.contains(DISK)).map(|file| format!("disk {file}")));
        let hierarchies = names("/sys/fs/cgroup").map(|name| format!("/sys/fs/cgroup/{name}"));
        for folder in hierarchies.chain(["/sys/fs/cgroup".to_owned()]) {
            found.extend(names(&folder).filter(|name| is_orphan(name)).map(|name| format!("cgroup {folder}/{name}")));
        }
        Self(found)
    }

    /// What was not there before.
    pub(crate) fn beyond(&self, before: &Self) -> Vec<String> {
        self.0.difference(&before.0).cloned().collect()
    }
}

/// A cgroup of a sandbox whose keeper is gone; others may be running.
fn is_orphan(cgroup: &str) -> bool {
    let keeper = cgroup.strip_prefix("bko-test-");
    keeper.is_some_and(|keeper| !Path::new("/proc").join(keeper).exists())
}

fn names(folder: impl AsRef<Path>) -> impl Iterator<Item = String> {
    std::fs::read_dir(folder).into_iter().flatten().flatten().filter_map(|entry| entry.file_name().into_string().ok())
}
